/* See wire/command.h. One encoder and one decoder serve all kinds: fields have a fixed order, and a kind's row says
 * which are present. Bodies stay on disk as long as the log does, so a released layout needs a new COMMAND_VERSION to
 * change. */
#include "wire/command.h"

#include <assert.h>
#include <string.h>

#include "base/hash.h"
#include "wire/command_add.h"
#include "wire/command_archive.h"
#include "wire/command_copy.h"
#include "wire/command_feed.h"
#include "wire/command_keys.h"
#include "wire/command_records.h"
#include "wire/command_retain.h"
#include "wire/command_sweep.h"
#include "wire/copy_check_step.h"
#include "wire/txn.h"

enum { COMMAND_VERSION = 3, COMMAND_VERSION_WITH_START = 4 }; /* The second needs FEATURE_SESSION_FLOOR. */
enum { VERSION_CLOCK_STEP = 2 }; /* Added to either if the body ends with `clock_us`. Needs FEATURE_LEADER_CLOCK. */
enum { KIND_OFFSET = 1, FLAGS_OFFSET = 2, GUARD_OFFSET = 3 + 8 }; /* The map epoch precedes the guard. */
enum { RECORD_HAS_SUM = 1 << 30 }; /* In a record's status. Only the record of an ADD has it. */

/* --- rows and records --------------------------------------------------------------------------------------- */

bool command_row_add(uint8_t kind, struct packer *packer, const struct command_row *row)
{
	size_t value = kind == COMMAND_ADOPT ? 8 + 4 + row->value.size : 0;
	size_t size = 8 + 4 + row->key.size + value;
	bool first = packer->size == 0;
	assert(kind == COMMAND_ADOPT || kind == COMMAND_PURGE);
	if (size > packer->capacity - packer->size || (!first && packer->size + size > COMMAND_ROWS_BYTES))
		return false;
	pack_u64(packer, row->version);
	pack_bytes(packer, row->key);
	if (kind != COMMAND_ADOPT)
		return true;
	assert(row->expires_us <= LIFE_US_MAX);
	pack_row_expiry(packer, row->expires_us, row->large);
	pack_bytes(packer, row->value);
	return true;
}

bool command_row_next(uint8_t kind, struct unpacker *rows, struct command_row *row)
{
	if (rows->bad || rows->at == rows->size)
		return false;
	row->version = unpack_u64(rows);
	row->key = unpack_row_key(rows);
	row->large = false;
	row->expires_us = kind == COMMAND_ADOPT ? unpack_row_expiry(rows, &row->large) : 0;
	const size_t value_max = VALUE_SIZE_MAX + (key_is_feed_row(row->key) ? FEED_ROW_HEAD_MAX : 0);
	row->value = kind == COMMAND_ADOPT ? unpack_bytes(rows, value_max) : bytes_of(NULL, 0);
	if (row->expires_us > LIFE_US_MAX)
		rows->bad = true;
	return !rows->bad;
}

bool command_record_add(struct packer *packer, const struct command_record *record)
{
	if (packer->size + command_record_size(record) > COMMAND_ROWS_BYTES)
		return false;
	pack_u64(packer, record->client);
	pack_u64(packer, record->sequence);
	pack_u64(packer, record->version);
	pack_u32(packer, record->status | (record->masked_sum != 0 ? RECORD_HAS_SUM : 0U));
	pack_u32(packer, record->part);
	if (record->masked_sum != 0)
		pack_u64(packer, record->masked_sum);
	return true;
}

bool command_record_next(struct unpacker *records, struct command_record *record)
{
	if (records->bad || records->at == records->size)
		return false;
	record->client = unpack_u64(records);
	record->sequence = unpack_u64(records);
	record->version = unpack_u64(records);
	record->status = unpack_u32(records);
	record->part = unpack_u32(records);
	record->masked_sum = record->status & RECORD_HAS_SUM ? unpack_u64(records) : 0;
	if (record->masked_sum != 0)
		record->status -= RECORD_HAS_SUM;
	if (record->client == 0 || record->sequence == 0)
		records->bad = true;
	return !records->bad;
}

/* --- the table ---------------------------------------------------------------------------------------------- */

static bool step_is_valid(const struct command *command)
{
	struct txn_step step;

	if (!txn_step_decode(command->txn_step, &step) || guard_is_job_step(&command->guard))
		return false;
	if (step.kind >= TXN_STEP_ABORT || (step.kind == TXN_STEP_COMMIT && command->value.size == 0))
		return command->value.size == 0 && command->guard.kind == GUARD_NONE;
	if (txn_check(command->value) != STATUS_OK)
		return false;
	if (step.kind == TXN_STEP_COMMIT)
		return command->guard.claim.size == 0;
	return command->client != 0 && (step.kind == TXN_STEP_PREPARE || txn_write_count(command->value) == 0);
}

static bool txn_is_valid(const struct command *command)
{
	if (command->txn_step.size > 0)
		return step_is_valid(command);
	if (guard_is_job_step(&command->guard))
		return txn_check_copy(command->value) == STATUS_OK;
	/* From level 5, a restore's puts may keep their versions. */
	return txn_check_large(command->value) == STATUS_OK || txn_check_copy(command->value) == STATUS_OK;
}

static bool fence_is_valid(const struct command *command)
{
	if (command->range && (command->exact || command->hash_first > command->hash_last))
		return false;
	return !command->split ||
	       command->hash_first != 0; /* A split is of a range, and leaves the parent something. */
}

static bool rows_are_valid(const struct command *command)
{
	struct unpacker rows;
	struct command_row row;
	unsigned count = 0;

	for (unpack_init(&rows, command->value); command_row_next(command->kind, &rows, &row);)
		count++;
	return !rows.bad && count <= COMMAND_ROWS_MAX;
}

static bool records_are_valid(const struct command *command)
{
	struct unpacker records;
	struct command_record record;

	for (unpack_init(&records, command->value); command_record_next(&records, &record);)
		;
	return !records.bad;
}

static bool import_is_valid(const struct command *command)
{
	struct import_batch batch;

	return import_batch_decode(command->value, &batch);
}

static bool checkpoint_is_valid(const struct command *command)
{
	struct copy_checkpoint checkpoint;

	return copy_checkpoint_decode(command->value, &checkpoint);
}

static bool sweep_is_valid(const struct command *command)
{
	struct sweep_step step;

	return sweep_step_decode(command->value, &step);
}

static bool archive_is_valid(const struct command *command)
{
	struct archive_step step;

	return archive_step_decode(command->value, &step);
}

static bool feed_is_valid(const struct command *command)
{
	struct feed_step step;

	return feed_step_decode(command->value, &step);
}

static bool add_is_valid(const struct command *command)
{
	struct addition addition;

	return addition_decode(command->value, &addition);
}

static bool copy_check_is_valid(const struct command *command)
{
	struct copy_check_step step;

	return copy_check_step_parse(command->value, &step);
}

static bool retain_is_valid(const struct command *command)
{
	struct retain_step step;

	return retain_step_decode(command->value, &step);
}

static bool records_step_is_valid(const struct command *command)
{
	return records_step_kind(command->value) != 0;
}

const struct command_info command_kinds[COMMAND_KIND_LAST + 1] = {
#define X(name, number, ...) [name] = { __VA_ARGS__ },
	COMMAND_KIND_LIST(X)
#undef X
};

/* --- encoding ----------------------------------------------------------------------------------------------- */

static uint8_t flags_of(const struct command *command)
{
	const int flags = (command->retry ? BODY_RETRY : 0) | (command->life_us != 0 ? BODY_LIFE : 0) |
			  (command->expires_us != 0 ? BODY_EXPIRES : 0) |
			  (command->guard.kind != GUARD_NONE ? BODY_GUARD : 0);

	if (command_is_write(command->kind))
		return (uint8_t)(flags | (command->txn_step.size > 0 ? BODY_TXN_STEP : 0) |
				 (command->front_end ? BODY_FRONT_END : 0) | (command->by_writer ? BODY_BY_WRITER : 0) |
				 (command->knows_own_reservation ? BODY_OWN_RESERVATION : 0));
	return (uint8_t)(flags | (command->exact ? BODY_EXACT : 0) | (command->range ? BODY_RANGE : 0) |
			 (command->ordered ? BODY_ORDERED : 0) | (command->split ? BODY_SPLIT : 0));
}

/* The enum command_body bits of what a body with these flags holds. */
static uint32_t present_in(const struct command_info *info, uint8_t flags)
{
	return info->body & (flags | ~(uint32_t)BODY_FLAGS);
}

static void key_encode(struct bytes key, struct packer *packer)
{
	assert(key.size <= KEY_SIZE_MAX);
	pack_bytes(packer, key);
}

static void fence_encode(const struct command *command, struct packer *packer)
{
	if (command->exact) {
		pack_u64(packer, command->exact_hash[0]);
		pack_u64(packer, command->exact_hash[1]);
	} else if (command->range) {
		pack_u64(packer, command->hash_first);
		pack_u64(packer, command->hash_last);
	} else {
		key_encode(command->key, packer);
	}
}

/* A body is u8 version, u8 kind, u8 flags (the low byte of enum command_body) and u64 map_epoch, followed by those of
 * the fields below that are present. Version 4 has the start time in place of low_water. Versions 5 and 6 are 3 and 4
 * followed by the leader's clock. */
void command_encode(const struct command *command, struct packer *packer)
{
	const struct command_info *info = command_info(command->kind);
	const uint32_t present = present_in(info, flags_of(command));
	const bool has_start = (present & BODY_SESSION) != 0 && command->start_us != 0;
	const uint8_t version = has_start ? COMMAND_VERSION_WITH_START : COMMAND_VERSION;

	assert(command->kind >= COMMAND_PUT);
	assert(command->kind <= COMMAND_KIND_LAST);
	assert(!command->exact || !command->range);
	assert(command->life_us == 0 || command->expires_us == 0);
	assert((command->life_us | command->expires_us) <= LIFE_US_MAX);
	assert(command->clock_us == 0 || command_takes_clock(command->kind));
	pack_u8(packer, command->clock_us != 0 ? (uint8_t)(version + VERSION_CLOCK_STEP) : version);
	pack_u8(packer, command->kind);
	pack_u8(packer, (uint8_t)(present & BODY_FLAGS));
	pack_u64(packer, command->map_epoch);
	if (present & BODY_GUARD)
		guard_encode(&command->guard, packer);
	if (present & BODY_SESSION) {
		pack_u64(packer, command->client);
		pack_u64(packer, command->sequence);
		pack_u64(packer, has_start ? command->start_us : command->low_water);
	}
	if (present & BODY_OPERATION)
		pack_u64(packer, command->operation);
	if (present & BODY_VERSION)
		pack_u64(packer, command->version);
	if (present & (BODY_LIFE | BODY_EXPIRES))
		pack_u64(packer, command->life_us | command->expires_us);
	if (present & BODY_KEY)
		key_encode(command->key, packer);
	if (present & BODY_ROW_KEY)
		pack_bytes(packer, command->key);
	if (present & BODY_FENCE)
		fence_encode(command, packer);
	else if (present & BODY_TXN_STEP) /* In a fence that bit is BODY_EXACT. */
		pack_bytes(packer, command->txn_step);
	if (present & BODY_VALUE) {
		assert(command->value.size <= info->value_max);
		pack_bytes(packer, command->value);
	}
	if (present & BODY_OPERATION_FLOOR)
		pack_u64(packer, command->operation_floor);
	if (command->clock_us != 0)
		pack_u64(packer, command->clock_us);
}

/* --- decoding ----------------------------------------------------------------------------------------------- */

static void flags_decode(uint8_t flags, struct command *command)
{
	command->retry = flags & BODY_RETRY;
	if (command_is_write(command->kind)) {
		command->front_end = flags & BODY_FRONT_END;
		command->by_writer = flags & BODY_BY_WRITER;
		command->knows_own_reservation = flags & BODY_OWN_RESERVATION;
	} else {
		command->exact = flags & BODY_EXACT;
		command->range = flags & BODY_RANGE;
		command->ordered = flags & BODY_ORDERED;
		command->split = flags & BODY_SPLIT;
	}
}

/* A TTL or a Unix time. The encoder omits 0. */
static uint64_t expiry_decode(struct unpacker *unpacker)
{
	const uint64_t us = unpack_u64(unpacker);

	unpacker->bad |= us == 0 || us > LIFE_US_MAX;
	return us;
}

static void fence_decode(struct unpacker *unpacker, struct command *command)
{
	if (command->exact) {
		command->exact_hash[0] = unpack_u64(unpacker);
		command->exact_hash[1] = unpack_u64(unpacker);
	} else if (command->range) {
		command->hash_first = unpack_u64(unpacker);
		command->hash_last = unpack_u64(unpacker);
	} else {
		command->key = unpack_bytes(unpacker, KEY_SIZE_MAX);
	}
}

static void fields_decode(
	struct unpacker *unpacker, const struct command_info *info, uint32_t present, struct command *command)
{
	command->map_epoch = unpack_u64(unpacker);
	if (present & BODY_GUARD) {
		guard_decode(unpacker, &command->guard);
		unpacker->bad |= guard_is_job_step(&command->guard) && info->scope != COMMAND_ON_PARTS;
	}
	if (present & BODY_SESSION) {
		command->client = unpack_u64(unpacker);
		command->sequence = unpack_u64(unpacker);
		command->low_water = unpack_u64(unpacker);
	}
	if (present & BODY_OPERATION)
		command->operation = unpack_u64(unpacker);
	if (present & BODY_VERSION)
		command->version = unpack_u64(unpacker);
	if (present & BODY_LIFE)
		command->life_us = expiry_decode(unpacker);
	if (present & BODY_EXPIRES)
		command->expires_us = expiry_decode(unpacker);
	if (present & BODY_KEY)
		command->key = unpack_bytes(unpacker, KEY_SIZE_MAX);
	if (present & BODY_ROW_KEY)
		command->key = unpack_row_key(unpacker);
	if (present & BODY_FENCE) {
		fence_decode(unpacker, command);
	} else if (present & BODY_TXN_STEP) {
		command->txn_step = unpack_bytes(unpacker, TXN_STEP_SIZE_MAX);
		unpacker->bad |= command->txn_step.size == 0;
	}
	if (present & BODY_VALUE)
		command->value = unpack_bytes(unpacker, info->value_max);
	if (present & BODY_OPERATION_FLOOR)
		command->operation_floor = unpack_u64(unpacker);
}

enum status command_decode(struct bytes body, struct command *command)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, body);
	memset(command, 0, sizeof(*command));
	uint8_t version = unpack_u8(&unpacker);
	const uint8_t kind = unpack_u8(&unpacker);
	const uint8_t flags = unpack_u8(&unpacker);
	const struct command_info *info = command_info(kind);
	if (unpacker.bad || version == 0)
		return STATUS_CORRUPT;
	const bool has_clock = version > COMMAND_VERSION_WITH_START && command_takes_clock(kind);
	if (has_clock)
		version -= VERSION_CLOCK_STEP;
	const bool has_start = version == COMMAND_VERSION_WITH_START && (info->body & BODY_SESSION) != 0;
	if ((version != COMMAND_VERSION && !has_start) || kind < COMMAND_PUT || kind > COMMAND_KIND_LAST)
		return STATUS_UNSUPPORTED;
	if (flags & ~info->body || (flags & BODY_LIFE && flags & BODY_EXPIRES))
		return STATUS_CORRUPT;
	command->kind = kind;
	flags_decode(flags, command);
	fields_decode(&unpacker, info, present_in(info, flags), command);
	if (has_clock)
		command->clock_us = expiry_decode(&unpacker);
	if (has_start) {
		command->start_us = command->low_water;
		command->low_water = 0;
		unpacker.bad |= command->start_us == 0;
	}
	if (unpack_end(&unpacker) && (info->is_valid == NULL || info->is_valid(command)))
		return STATUS_OK;
	memset(command, 0, sizeof(*command));
	return STATUS_CORRUPT;
}

/* --- questions about a command ------------------------------------------------------------------------------ */

uint8_t command_peek_kind(struct bytes body)
{
	return body.size > KIND_OFFSET ? ((const uint8_t *)body.data)[KIND_OFFSET] : 0;
}

static uint8_t peek_flags(struct bytes body)
{
	return body.size > FLAGS_OFFSET ? ((const uint8_t *)body.data)[FLAGS_OFFSET] : 0;
}

struct command_head command_peek_head(struct bytes body)
{
	enum { SESSION_END = GUARD_OFFSET + 3 * 8 };
	struct unpacker unpacker;

	if (body.size < SESSION_END || (peek_flags(body) & BODY_GUARD) || !command_is_write(command_peek_kind(body)))
		return (struct command_head){ .size = body.size < GUARD_OFFSET ? 0 : GUARD_OFFSET };
	unpack_init(&unpacker, bytes_of((const uint8_t *)body.data + GUARD_OFFSET, 2 * 8));
	const uint64_t client = unpack_u64(&unpacker);
	return (struct command_head){ .size = SESSION_END, .client = client, .sequence = unpack_u64(&unpacker) };
}

bool command_peek_guard(struct bytes body, struct command_guard *guard)
{
	struct unpacker unpacker;

	if (body.size < GUARD_OFFSET || (peek_flags(body) & BODY_GUARD) == 0 ||
		!command_is_write(command_peek_kind(body)))
		return false;
	unpack_init(&unpacker, bytes_of((const uint8_t *)body.data + GUARD_OFFSET, body.size - GUARD_OFFSET));
	guard_decode(&unpacker, guard);
	return !unpacker.bad;
}

bool command_is_split(struct bytes body)
{
	return command_peek_kind(body) == COMMAND_FENCE && (peek_flags(body) & BODY_SPLIT) != 0;
}

uint64_t command_key_hash(const struct command *command)
{
	return command_scope(command->kind) == COMMAND_ON_KEY ? hash64(command->key) : 0;
}

uint64_t command_row_version(const struct command *command, uint64_t entry_version)
{
	struct txn_step step;
	if (txn_step_kind(command->txn_step) != TXN_STEP_COMMIT || !txn_step_decode(command->txn_step, &step))
		return entry_version;
	return step.version;
}

uint32_t command_rows(struct bytes body)
{
	const uint8_t kind = command_peek_kind(body);
	struct command command;
	struct txn_part part;
	uint32_t count = 0;

	if (command_scope(kind) != COMMAND_ON_PARTS && command_scope(kind) != COMMAND_ON_ROWS &&
		!command_has_trait(kind, COMMAND_MOVES))
		return command_peek_guard(body, &command.guard) && command.guard.claim.size > 0 ? 2 : 1;
	if (command_decode(body, &command) != STATUS_OK)
		return 0;
	if (command_scope(kind) == COMMAND_ON_PARTS)
		return txn_write_count(command.value) + (command.guard.claim.size > 0 ? 1U : 0U);
	for (struct command_parts rows = command_parts_of(&command); command_parts_next(&rows, &part);)
		count++;
	return count;
}
