/* Encodes and decodes the payloads in command_copy.h. Both are stored in shard logs. */
#include "wire/command_copy.h"

#include "base/codec.h"

static bool rows_valid(struct bytes bytes)
{
	struct unpacker rows;
	struct command_row row;
	unsigned count = 0;

	unpack_init(&rows, bytes);
	while (command_row_next(COMMAND_ADOPT, &rows, &row))
		count++;
	return !rows.bad && count <= COMMAND_ROWS_MAX;
}

static bool records_valid(struct bytes bytes)
{
	struct unpacker records;
	struct command_record record;

	unpack_init(&records, bytes);
	while (command_record_next(&records, &record))
		if (!status_known(record.status))
			return false;
	return !records.bad;
}

static void batch_codec(struct codec codec, struct import_batch *batch)
{
	CODEC_CLEAR(codec, batch);
	codec_u64(codec, &batch->source);
	codec_u64(codec, &batch->position);
	codec_u64(codec, &batch->stage_epoch);
	CODEC_CHECK(codec, batch->source != 0 && batch->stage_epoch != 0);
	codec_bool(codec, &batch->closes);
	codec_bytes(codec, &batch->rows, COMMAND_ROWS_BYTES_MAX);
	codec_bytes(codec, &batch->records, COMMAND_ROWS_BYTES);
	CODEC_CHECK(codec, rows_valid(batch->rows) && records_valid(batch->records));
	if (CODEC_TAIL(codec, batch->newest_us != 0)) {
		codec_u64(codec, &batch->floor_us);
		codec_u64(codec, &batch->newest_us);
		CODEC_CHECK(codec, batch->newest_us != 0 && batch->floor_us <= batch->newest_us);
	}
}
CODEC_ENCODER(import_batch_encode, batch_codec, struct import_batch)
CODEC_PARSER(import_batch_decode, batch_codec, struct import_batch)

static void checkpoint_codec(struct codec codec, struct copy_checkpoint *checkpoint)
{
	codec_u64(codec, &checkpoint->copy_epoch);
	codec_u64(codec, &checkpoint->position);
	codec_u64(codec, &checkpoint->keys);
	codec_u64(codec, &checkpoint->bytes);
	codec_u64(codec, &checkpoint->cursor.high);
	codec_u64(codec, &checkpoint->cursor.low);
	codec_enum(codec, &checkpoint->part, COPY_KEYS, COPY_SCANNED);
	codec_bool(codec, &checkpoint->sent_rows);
	codec_bool(codec, &checkpoint->has_cursor);
}
CODEC_ENCODER(copy_checkpoint_encode, checkpoint_codec, struct copy_checkpoint)
CODEC_PARSER(copy_checkpoint_decode, checkpoint_codec, struct copy_checkpoint)
