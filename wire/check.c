/* See check.h. */
#include "wire/check.h"

#include "base/codec.h"

enum { ITEMS_SIZE_MAX = 1 << 20 };

static void request_codec(struct codec codec, struct check_request *request)
{
	codec_enum(codec, &request->step, CHECK_SHARD, CHECK_REOPEN);
	codec_u8(codec, &request->deletes);
	codec_u64(codec, &request->shard);
	codec_u64(codec, &request->range_epoch);
	codec_u64(codec, &request->ticket);
	codec_u32(codec, &request->pass);
	codec_bytes(codec, &request->key, CHECK_KEY_MAX);
	codec_bytes(codec, &request->items, ITEMS_SIZE_MAX);
	codec_tail_flag(codec, &request->reads_suspended);
	CODEC_CHECK(codec, request->deletes >> ROW_FAULTS == 0 && request->pass != 0);
}
CODEC_ENCODER(check_request_encode, request_codec, struct check_request)
CODEC_DECODER(check_request_decode, request_codec, struct check_request)

static void txns_codec(struct codec codec, struct check_txns *txns)
{
	codec_u64(codec, &txns->oldest);
	codec_u32(codec, &txns->stuck);
	codec_u64(codec, &txns->stuck_version);
	codec_u64(codec, &txns->awaited);
	codec_u32(codec, &txns->partial_count);
	codec_u64s(codec, txns->partial,
		txns->partial_count < CHECK_PARTIAL_MAX ? txns->partial_count : CHECK_PARTIAL_MAX);
}

static void answer_codec(struct codec codec, struct check_answer *answer)
{
	CODEC_CLEAR(codec, answer);
	codec_enum(codec, &answer->state, CHECK_READY, CHECK_OTHER_RANGE);
	codec_u64(codec, &answer->map_epoch);
	codec_u64(codec, &answer->leader);
	codec_u64(codec, &answer->loss.survived);
	codec_u64(codec, &answer->loss.resumed);
	codec_u64(codec, &answer->loss.earlier);
	codec_bool(codec, &answer->erasures_unread);
	txns_codec(codec, &answer->txns);
	codec_bool(codec, &answer->ended);
	for (unsigned i = 0; i < ROW_FAULTS; i++) {
		codec_u64(codec, &answer->rows[i]);
		codec_u64(codec, &answer->deleted[i]);
	}
	codec_u64(codec, &answer->written_since);
	codec_bytes(codec, &answer->items, ITEMS_SIZE_MAX);
	codec_tail_flag(codec, &answer->suspended);
}
CODEC_DECODER(check_answer_decode, answer_codec, struct check_answer)

/* K3: an entry that was only prepared is lost under an id that survived. The lost period that is sent therefore begins
 * before that id, so that no version of domctl takes the entry for an erased one. */
void check_answer_encode(const struct check_answer *answer, struct packer *packer)
{
	struct check_answer sent = *answer;

	if (sent.loss.entries_held != 0 && sent.loss.entries_held <= sent.loss.survived)
		sent.loss.survived = sent.loss.entries_held - 1;
	answer_codec(codec_writer(packer), &sent);
}

static void row_codec(struct codec codec, struct check_row *row)
{
	codec_u64(codec, &row->subject.low);
	codec_u64(codec, &row->subject.high);
	codec_u64(codec, &row->version);
	codec_bool(codec, &row->erased);
	codec_bytes(codec, &row->value, CHECK_VALUE_MAX);
	CODEC_CHECK(codec, row->version != 0);
}
CODEC_ENCODER(check_row_encode, row_codec, struct check_row)
CODEC_ITERATOR(check_row_next, row_codec, struct check_row)

static void write_codec(struct codec codec, struct check_write *write)
{
	codec_bytes(codec, &write->key, CHECK_KEY_MAX);
	codec_bytes(codec, &write->value, CHECK_INDEX_VALUE_MAX);
	codec_u64(codec, &write->version);
	codec_u64(codec, &write->job_version);
	codec_bool(codec, &write->excludes);
}
CODEC_ENCODER(check_write_encode, write_codec, struct check_write)
CODEC_ITERATOR(check_write_next, write_codec, struct check_write)

static void alias_codec(struct codec codec, struct check_alias *alias)
{
	codec_u64(codec, &alias->hash.low);
	codec_u64(codec, &alias->hash.high);
	codec_u64(codec, &alias->subject);
	codec_u64(codec, &alias->binding);
	codec_u64(codec, &alias->home);
	codec_u64(codec, &alias->version);
	codec_u64(codec, &alias->claimed);
	codec_bytes(codec, &alias->entry, CHECK_INDEX_VALUE_MAX);
}
CODEC_ENCODER(check_alias_encode, alias_codec, struct check_alias)
CODEC_ITERATOR(check_alias_next, alias_codec, struct check_alias)
