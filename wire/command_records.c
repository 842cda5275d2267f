/* See command_records.h. */
#include "wire/command_records.h"

#include "base/codec.h"
#include "base/large_key.h"

static void row_codec(struct codec codec, struct record_row *row)
{
	codec_u64(codec, &row->id.low);
	codec_u64(codec, &row->id.high);
	codec_u64(codec, &row->version);
	codec_bytes(codec, &row->body, RECORD_BODY_MAX);
}
CODEC_ENCODER(record_row_encode, row_codec, struct record_row)
CODEC_ITERATOR(record_row_next, row_codec, struct record_row)

static void cursor_codec(struct codec codec, struct record_cursor *cursor)
{
	codec_u64(codec, &cursor->target);
	codec_u64(codec, &cursor->store);
	codec_u64(codec, &cursor->position);
}
CODEC_ENCODER(record_cursor_encode, cursor_codec, struct record_cursor)
CODEC_ITERATOR(record_cursor_next, cursor_codec, struct record_cursor)

static void watch_codec(struct codec codec, struct record_watch *watch)
{
	CODEC_RAW(codec, watch->hash_secret);
	codec_u32(codec, &watch->prefix_size);
	codec_u64(codec, &watch->name.low);
	codec_u64(codec, &watch->name.high);
}
CODEC_ENCODER(record_watch_encode, watch_codec, struct record_watch)
CODEC_ITERATOR(record_watch_next, watch_codec, struct record_watch)

void records_begin_add_if(const struct record_condition *condition, struct packer *step)
{
	pack_u8(step, RECORDS_ADD_IF);
	pack_bytes(step, condition->key);
	pack_u64(step, condition->version);
}

struct bytes records_step_split(struct bytes step, struct record_condition *condition)
{
	struct record_condition found = { 0 };
	struct unpacker items;

	unpack_init(&items, step);
	if (unpack_u8(&items) == RECORDS_ADD_IF) {
		found.key = unpack_bytes(&items, LARGE_KEY_SIZE);
		found.version = unpack_u64(&items);
		struct unpacker inner = items;

		step = unpack_raw(&items, items.size - items.at);
		if (items.bad || found.key.size == 0 || unpack_u8(&inner) != RECORDS_ADD)
			step = bytes_of(NULL, 0);
	}
	if (condition != NULL)
		*condition = found;
	return step;
}

uint8_t records_step_kind(struct bytes step)
{
	struct record_condition condition;
	struct unpacker items;
	struct record_row row;
	struct record_cursor cursor;
	struct record_watch watch;
	unsigned count = 0;

	unpack_init(&items, records_step_split(step, &condition));
	const uint8_t kind = unpack_u8(&items);

	while (kind == RECORDS_ADD && record_row_next(&items, &row))
		count++;
	while (kind == RECORDS_DELIVERED && record_cursor_next(&items, &cursor))
		count++;
	if (kind == RECORDS_WATCH && record_watch_next(&items, &watch))
		count++;
	for (uint64_t last = 0; kind == RECORDS_PRUNE && !items.bad && !unpack_end(&items); count++) {
		const uint64_t position = unpack_u64(&items);

		items.bad |= position <= last;
		last = position;
	}
	const unsigned count_max = kind == RECORDS_DELIVERED ? RECORD_CURSORS_MAX : RECORDS_PER_STEP_MAX;

	if (!unpack_end(&items) || count == 0 || count > count_max)
		return 0;
	return condition.key.size > 0 ? RECORDS_ADD_IF : kind;
}
