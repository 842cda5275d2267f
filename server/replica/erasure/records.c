/* See records.h. Besides its row, a record has an index row under its ID. One more mark has struct shard_records. */
#include "server/replica/erasure/records.h"

#include <assert.h>

#include "policy/map/subject.h"
#include "server/replica/erasure/absences.h"
#include "server/replica/feature.h"
#include "wire/txn.h"

#define STATE_MARK   "records"
#define INDEX_PREFIX "record-id/" /* Erasure passes skip these rows and the records, by their prefixes. */
enum { PREFIX_SIZE = RECORD_KEY_SIZE - 8, INDEX_KEY_SIZE = sizeof(INDEX_PREFIX) - 1 + 16 };

struct bytes record_key(uint64_t position, uint8_t out[RECORD_KEY_SIZE])
{
	memcpy(out, RECORD_KEY_PREFIX, PREFIX_SIZE);
	for (unsigned i = RECORD_KEY_SIZE; i-- > PREFIX_SIZE; position >>= 8)
		out[i] = (uint8_t)position;
	return bytes_of(out, RECORD_KEY_SIZE);
}

uint64_t record_key_position(struct bytes key)
{
	uint64_t position = 0;

	assert(key.size == RECORD_KEY_SIZE);
	for (unsigned i = PREFIX_SIZE; i < RECORD_KEY_SIZE; i++)
		position = position << 8 | ((const uint8_t *)key.data)[i];
	return position;
}

static struct bytes index_key(struct hash128 id, uint8_t out[INDEX_KEY_SIZE])
{
	struct packer packer;

	pack_init(&packer, out, INDEX_KEY_SIZE);
	pack_raw(&packer, INDEX_PREFIX, sizeof(INDEX_PREFIX) - 1);
	pack_u64(&packer, id.low);
	pack_u64(&packer, id.high);
	return pack_result(&packer);
}

const struct shard_records *driver_records(const struct driver *driver)
{
	return replica_records(driver);
}

enum status driver_record_find(const struct driver *driver, struct hash128 id, struct record_found *found)
{
	uint8_t key[INDEX_KEY_SIZE];
	struct buffer *row = NULL;
	struct unpacker unpacker;
	enum status status = engine_get(driver_engine(driver), ENGINE_SPACE_MARKS, index_key(id, key), &row);

	unpack_init(&unpacker, buffer_bytes(row));
	found->position = unpack_u64(&unpacker);
	found->version = unpack_u64(&unpacker);
	if (status == STATUS_OK && !unpack_end(&unpacker))
		status = STATUS_CORRUPT;
	buffer_unref(row);
	return status;
}

enum status driver_record_find_low(const struct driver *driver, uint64_t low)
{
	uint8_t memory[INDEX_KEY_SIZE];
	struct bytes prefix = index_key((struct hash128){ .low = low }, memory), key, value;
	struct engine_iter *iter;

	prefix.size -= sizeof(uint64_t);
	enum status status =
		engine_iter_open(driver_engine(driver), ENGINE_SPACE_MARKS, prefix, bytes_of(NULL, 0), &iter);

	if (status != STATUS_OK)
		return status;
	status = engine_iter_next(iter, &key, &value);
	engine_iter_close(iter);
	return status == STATUS_END ? STATUS_NOT_FOUND : status;
}

/* --- the state ---------------------------------------------------------------------------------------------- */

static void put_state(const struct shard_records *records, struct engine_batch *batch)
{
	uint8_t value[sizeof(*records)];
	struct packer packer;

	pack_init(&packer, value, sizeof(value));
	pack_u64(&packer, records->count);
	pack_u64(&packer, records->last);
	for (uint32_t i = 0; i < records->cursor_count; i++)
		record_cursor_encode(&records->cursors[i], &packer);
	assert(!packer.overflow);
	engine_batch_put(batch, ENGINE_SPACE_MARKS, bytes_text(STATE_MARK), pack_result(&packer));
}

static void take_cursors(struct shard_records *records, struct unpacker *cursors)
{
	records->cursor_count = 0;
	while (records->cursor_count < RECORD_CURSORS_MAX &&
		record_cursor_next(cursors, &records->cursors[records->cursor_count]))
		records->cursor_count++;
}

static enum status records_load(struct driver *driver)
{
	struct shard_records *records = replica_records(driver);
	struct buffer *row = NULL;
	struct unpacker unpacker;
	enum status status = engine_get(driver_engine(driver), ENGINE_SPACE_MARKS, bytes_text(STATE_MARK), &row);

	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? STATUS_OK : status;
	unpack_init(&unpacker, buffer_bytes(row));
	records->count = unpack_u64(&unpacker);
	records->last = unpack_u64(&unpacker);
	take_cursors(records, &unpacker);
	status = unpack_end(&unpacker) ? STATUS_OK : STATUS_CORRUPT;
	buffer_unref(row);
	return status;
}

static void records_forget(struct driver *driver)
{
	*replica_records(driver) = (struct shard_records){ 0 };
}

/* --- applying ----------------------------------------------------------------------------------------------- */

/* Positions follow the versions, so they keep rising when a lost quorum is recovered from a replica that was behind. */
static void add_row(struct shard_records *records, const struct change_record *change, struct record_row row)
{
	uint8_t key[INDEX_KEY_SIZE], value[RECORD_ROW_SIZE_MAX];
	struct packer packer;

	records->count++;
	records->last = records->last < change->entry.version ? change->entry.version : records->last + 1;
	row.version = row.version != 0 ? row.version : change->entry.version;
	pack_init(&packer, value, sizeof(value));
	record_row_encode(&row, &packer);
	assert(!packer.overflow);
	engine_batch_put(change->batch, ENGINE_SPACE_MARKS, record_key(records->last, key), pack_result(&packer));
	pack_init(&packer, value, sizeof(value));
	pack_u64(&packer, records->last);
	pack_u64(&packer, row.version);
	engine_batch_put(change->batch, ENGINE_SPACE_MARKS, index_key(row.id, key), pack_result(&packer));
}

static enum status add_new_rows(struct driver *driver, const struct change_record *change, struct unpacker *rows)
{
	struct record_found found;
	struct record_row row;

	while (record_row_next(rows, &row)) {
		const enum status status = driver_record_find(driver, row.id, &found);

		if (status != STATUS_OK && status != STATUS_NOT_FOUND)
			return status;
		if (status == STATUS_NOT_FOUND || found.version < row.version)
			add_row(replica_records(driver), change, row);
	}
	return STATUS_OK;
}

/* A later record may have taken over the index row. */
static enum status prune_row(struct driver *driver, struct engine_batch *batch, uint64_t position)
{
	uint8_t key[INDEX_KEY_SIZE];
	struct buffer *stored = NULL;
	struct unpacker unpacker;
	struct record_found found;
	struct record_row row;
	enum status status = engine_get(driver_engine(driver), ENGINE_SPACE_MARKS, record_key(position, key), &stored);

	unpack_init(&unpacker, buffer_bytes(stored));
	if (status == STATUS_OK)
		status = record_row_next(&unpacker, &row) ? STATUS_OK : STATUS_CORRUPT;
	if (status == STATUS_OK) {
		assert(replica_records(driver)->count > 0);
		replica_records(driver)->count--;
		engine_batch_delete(batch, ENGINE_SPACE_MARKS, record_key(position, key));
		status = driver_record_find(driver, row.id, &found);
	}
	if (status == STATUS_OK && found.position == position)
		engine_batch_delete(batch, ENGINE_SPACE_MARKS, index_key(row.id, key));
	buffer_unref(stored);
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

/* The command reads the engine, which has nothing of its batch yet. */
unsigned records_batch_bounds(struct bytes body)
{
	return command_peek_kind(body) == COMMAND_RECORDS ? BATCH_FIRST : 0;
}

enum status records_apply(struct driver *driver, struct change_record *change)
{
	enum status status = STATUS_OK;
	struct record_condition condition;
	struct key_state row = { 0 };
	struct record_watch watch;
	struct unpacker items;

	unpack_init(&items, records_step_split(change->command.value, &condition));
	if (condition.key.size > 0)
		status = apply_find(driver, change, condition.key, &row);
	if (status != STATUS_OK || row.version != condition.version)
		return status;
	const uint8_t step = unpack_u8(&items);

	if (step == RECORDS_WATCH && record_watch_next(&items, &watch))
		return absences_watch(driver, change, &watch);
	if (step == RECORDS_ADD)
		status = add_new_rows(driver, change, &items);
	else if (step == RECORDS_DELIVERED)
		take_cursors(replica_records(driver), &items);
	while (step == RECORDS_PRUNE && status == STATUS_OK && !unpack_end(&items))
		status = prune_row(driver, change->batch, unpack_u64(&items));
	put_state(replica_records(driver), change->batch);
	return status;
}

/* A user's key may end like an outbox row, but cannot also share the reserved prefix of the guard's marker. */
static bool is_outbox_row(struct bytes key, struct bytes marker, struct hash128 *id)
{
	struct hash128 subject;
	const uint8_t row = guard_parse_key(key, &subject);

	if ((row != SUBJECT_ROW_ERASED && row != SUBJECT_ROW_ARRIVED) || key.size != marker.size)
		return false;
	*id = record_id_of_subject(subject, row);
	return memcmp(key.data, marker.data, key.size - sizeof(subject) - 1) == 0;
}

static __attribute__((noinline)) void take_outbox_rows(struct driver *driver, const struct change_record *change)
{
	struct record_row row = { .version = change->entry.version };
	struct unpacker parts;
	struct txn_part part;

	if (change->effect != EFFECT_WHOLE || change->command.kind != COMMAND_TXN)
		return;
	for (unpack_init(&parts, change->command.value); txn_part_next(&parts, &part);) {
		if (part.kind != TXN_PUT || part.value.size == 0 || part.value.size > RECORD_BODY_MAX ||
			!is_outbox_row(part.key, change->command.guard.marker, &row.id))
			continue;
		row.body = part.value;
		add_row(replica_records(driver), change, row);
		put_state(replica_records(driver), change->batch);
		engine_batch_delete(change->batch, ENGINE_SPACE_KEYS, part.key);
	}
}

/* An outbox row that has a value is stored as a record, in the step that erases or opens its subject. */
enum status records_consume(struct driver *driver, const struct change_record *change)
{
	if (guard_is_job_step(&change->command.guard))
		take_outbox_rows(driver, change);
	return STATUS_OK;
}

const struct replica_feature records_feature = {
	.state_size = sizeof(struct shard_records),
	.load = records_load,
	.forget = records_forget,
};
