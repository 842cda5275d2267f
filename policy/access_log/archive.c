/* See policy/access_log/archive.h. */
#include "policy/access_log/archive.h"

#include <string.h>

enum { INDEX_VERSION = 1, PART_MAX = 1024 };

static void start_codec(struct codec codec, struct log_index *index)
{
	codec_constant(codec, INDEX_VERSION);
	CODEC_RAW(codec, index->cluster);
	codec_u64(codec, &index->node);
	codec_u64(codec, &index->incarnation);
	place_codec(codec, &index->place);
	codec_u64(codec, &index->map_epoch);
	codec_u64(codec, &index->altered_us);
	ledger_head_codec(codec, &index->ledger);
	CODEC_COUNT(codec, uint32_t, index->count, LOG_INDEX_MAX);
}

static void log_codec(struct codec codec, struct archived_log *log)
{
	CODEC_CLEAR(codec, log);
	log_anchor_codec(codec, &log->end);
	CODEC_CHECK(codec, log->end.policy != CHECKPOINT_LOG);
	codec_u64(codec, &log->base);
	codec_u64(codec, &log->through_us);
	codec_u32(codec, &log->keep_s);
	CODEC_TEXT(codec, log->policy);
}

static void index_codec(struct codec codec, struct log_index *index)
{
	start_codec(codec, index);
	for (uint32_t i = 0; i < index->count; i++)
		log_codec(codec, &index->logs[i]);
	CODEC_BLOB(codec, index->signature, index->signature_size);
}
CODEC_ENCODER(log_index_encode, index_codec, struct log_index)
CODEC_PARSER(log_index_decode, index_codec, struct log_index)

struct bytes log_index_text(const struct log_index *index, uint8_t out[SHA256_SIZE])
{
	uint8_t part[PART_MAX + PLACE_TEXT_MAX];
	struct sha256 sha256;
	struct packer packer;

	sha256_init(&sha256);
	sha256_add(&sha256, bytes_text("domicile log archive"));
	for (uint32_t i = 0; i <= index->count; i++) {
		pack_init(&packer, part, sizeof(part));
		if (i == 0)
			start_codec(codec_writer(&packer), (struct log_index *)index);
		else
			log_codec(codec_writer(&packer), (struct archived_log *)&index->logs[i - 1]);
		assert(!packer.overflow);
		sha256_add(&sha256, pack_result(&packer));
	}
	sha256_end(&sha256, out);
	return bytes_of(out, SHA256_SIZE);
}

const struct archived_log *log_index_find(const struct log_index *index, uint64_t policy)
{
	for (uint32_t i = 0; i < index->count; i++)
		if (index->logs[i].end.policy == policy)
			return &index->logs[i];
	return NULL;
}

struct archived_log *log_index_entry(struct log_index *index, uint64_t policy)
{
	struct archived_log *entry = index->logs;

	for (struct archived_log *log = index->logs; log < index->logs + index->count; log++) {
		if (log->end.policy == policy)
			return log;
		if (log->through_us < entry->through_us)
			entry = log;
	}
	if (index->count < LOG_INDEX_MAX)
		entry = &index->logs[index->count++];
	*entry = (struct archived_log){ .end.policy = policy, .base = 1 };
	return entry;
}

enum log_verdict log_archive_verdict(
	const struct log_verifier *verifier, const struct archived_log *log, uint64_t expired_us)
{
	assert(verifier->anchor.at.sequence == log->end.at.sequence);
	if (verifier->rewritten)
		return LOG_REWRITTEN;
	if (verifier->has_tail)
		return LOG_DAMAGED;
	if (verifier->last.after.sequence < log->end.at.sequence && log->end.time_us > expired_us)
		return LOG_TRUNCATED;
	if (verifier->absent_sequence >= log->base && verifier->absent_until_us > expired_us)
		return LOG_MISSING;
	return LOG_INTACT;
}

static void request_codec(struct codec codec, struct log_archive_request *request)
{
	codec_u64(codec, &request->target);
	CODEC_RAW(codec, request->cluster);
	codec_u64(codec, &request->node);
	codec_u64(codec, &request->policy);
	CODEC_TEXT(codec, request->policy_name);
	codec_u64(codec, &request->sequence);
	codec_u64(codec, &request->since_us);
}
CODEC_ENCODER(log_archive_request_encode, request_codec, struct log_archive_request)
CODEC_PARSER(log_archive_request_decode, request_codec, struct log_archive_request)
