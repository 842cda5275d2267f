/* See check.h. */
#include "wire/check.h"

enum { ITEMS_SIZE_MAX = 1 << 20 };

static bool unpack_flag(struct unpacker *unpacker)
{
	const uint8_t flag = unpack_u8(unpacker);

	unpacker->bad |= flag > 1;
	return flag == 1;
}

void check_request_encode(const struct check_request *request, struct packer *packer)
{
	pack_u8(packer, request->step);
	pack_u8(packer, request->deletes);
	pack_u64(packer, request->shard);
	pack_u64(packer, request->range_epoch);
	pack_u64(packer, request->ticket);
	pack_u32(packer, request->pass);
	pack_bytes(packer, request->key);
	pack_bytes(packer, request->items);
}

void check_request_decode(struct unpacker *unpacker, struct check_request *request)
{
	request->step = unpack_u8(unpacker);
	request->deletes = unpack_u8(unpacker);
	request->shard = unpack_u64(unpacker);
	request->range_epoch = unpack_u64(unpacker);
	request->ticket = unpack_u64(unpacker);
	request->pass = unpack_u32(unpacker);
	request->key = unpack_bytes(unpacker, CHECK_KEY_MAX);
	request->items = unpack_bytes(unpacker, ITEMS_SIZE_MAX);
	unpacker->bad |= request->step < CHECK_SHARD || request->step > CHECK_WRITE ||
			 request->deletes >> ROW_FAULTS != 0 || request->pass == 0;
}

static void txns_encode(const struct check_txns *txns, struct packer *packer)
{
	pack_u64(packer, txns->oldest);
	pack_u32(packer, txns->stuck);
	pack_u64(packer, txns->stuck_version);
	pack_u64(packer, txns->awaited);
	pack_u32(packer, txns->partial_count);
	for (uint32_t i = 0; i < txns->partial_count && i < CHECK_PARTIAL_MAX; i++)
		pack_u64(packer, txns->partial[i]);
}

static void txns_decode(struct unpacker *unpacker, struct check_txns *txns)
{
	txns->oldest = unpack_u64(unpacker);
	txns->stuck = unpack_u32(unpacker);
	txns->stuck_version = unpack_u64(unpacker);
	txns->awaited = unpack_u64(unpacker);
	txns->partial_count = unpack_u32(unpacker);
	for (uint32_t i = 0; i < txns->partial_count && i < CHECK_PARTIAL_MAX; i++)
		txns->partial[i] = unpack_u64(unpacker);
}

void check_answer_encode(const struct check_answer *answer, struct packer *packer)
{
	pack_u8(packer, answer->state);
	pack_u64(packer, answer->map_epoch);
	pack_u64(packer, answer->leader);
	pack_u64(packer, answer->loss.survived);
	pack_u64(packer, answer->loss.resumed);
	pack_u64(packer, answer->loss.earlier);
	pack_u8(packer, answer->erasures_unread);
	txns_encode(&answer->txns, packer);
	pack_u8(packer, answer->ended);
	for (unsigned i = 0; i < ROW_FAULTS; i++) {
		pack_u64(packer, answer->rows[i]);
		pack_u64(packer, answer->deleted[i]);
	}
	pack_u64(packer, answer->written_since);
	pack_bytes(packer, answer->items);
}

void check_answer_decode(struct unpacker *unpacker, struct check_answer *answer)
{
	*answer = (struct check_answer){ .state = unpack_u8(unpacker) };
	answer->map_epoch = unpack_u64(unpacker);
	answer->leader = unpack_u64(unpacker);
	answer->loss.survived = unpack_u64(unpacker);
	answer->loss.resumed = unpack_u64(unpacker);
	answer->loss.earlier = unpack_u64(unpacker);
	answer->erasures_unread = unpack_flag(unpacker);
	txns_decode(unpacker, &answer->txns);
	answer->ended = unpack_flag(unpacker);
	for (unsigned i = 0; i < ROW_FAULTS; i++) {
		answer->rows[i] = unpack_u64(unpacker);
		answer->deleted[i] = unpack_u64(unpacker);
	}
	answer->written_since = unpack_u64(unpacker);
	answer->items = unpack_bytes(unpacker, ITEMS_SIZE_MAX);
	unpacker->bad |= answer->state < CHECK_READY || answer->state > CHECK_OTHER_RANGE;
}

void check_row_encode(const struct check_row *row, struct packer *packer)
{
	pack_u64(packer, row->subject.low);
	pack_u64(packer, row->subject.high);
	pack_u64(packer, row->version);
	pack_u8(packer, row->erased);
	pack_bytes(packer, row->value);
}

bool check_row_next(struct unpacker *items, struct check_row *row)
{
	if (items->bad || items->at == items->size)
		return false;
	row->subject.low = unpack_u64(items);
	row->subject.high = unpack_u64(items);
	row->version = unpack_u64(items);
	row->erased = unpack_flag(items);
	row->value = unpack_bytes(items, CHECK_VALUE_MAX);
	items->bad |= row->version == 0;
	return !items->bad;
}

void check_write_encode(const struct check_write *write, struct packer *packer)
{
	pack_bytes(packer, write->key);
	pack_bytes(packer, write->value);
	pack_u64(packer, write->version);
	pack_u64(packer, write->job_version);
	pack_u8(packer, write->excludes);
}

bool check_write_next(struct unpacker *items, struct check_write *write)
{
	if (items->bad || items->at == items->size)
		return false;
	write->key = unpack_bytes(items, CHECK_KEY_MAX);
	write->value = unpack_bytes(items, CHECK_VALUE_MAX);
	write->version = unpack_u64(items);
	write->job_version = unpack_u64(items);
	write->excludes = unpack_flag(items);
	return !items->bad;
}
