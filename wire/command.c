/* wire/command.c: see wire/command.h. A body carries the fields of its kind only; the rest come back as zero. It is
 * on disk for as long as the log is: a change of layout is a new COMMAND_VERSION beside this one. */
#include "wire/command.h"

#include <assert.h>
#include <string.h>

#include "wire/command_archive.h"
#include "wire/command_copy.h"
#include "wire/command_sweep.h"
#include "wire/txn.h"

enum { COMMAND_VERSION = 3 };
enum { FLAG_RETRY = 1 << 0, FLAG_EXACT = 1 << 1, FLAG_RANGE = 1 << 2, FLAG_LIFE = 1 << 3, FLAG_EXPIRES = 1 << 4 };
enum { FLAG_SPLIT = 1 << 7 }; /* FEATURE_SPLIT_IN_PLACE */
enum { FLAG_ORDERED = 1 << 5 };
enum { FLAG_GUARD = 1 << 6 };	      /* Level 2. The guard follows the map epoch. */
enum { FLAG_STEP = FLAG_EXACT };      /* FEATURE_TRANSACTIONS, in a TXN. The step precedes the parts. */
enum { FLAG_FRONT_END = FLAG_RANGE }; /* FEATURE_TRANSACTIONS, in a CAS or TXN. */
enum { FLAG_BY_WRITER = FLAG_ORDERED, FLAG_OWN_RESERVATION = FLAG_SPLIT }; /* FEATURE_WATCH_TURNS, in a TXN. */
enum { RECORD_SIZE = 3 * 8 + 2 * 4 };

static bool command_has_value(uint8_t kind)
{
	return kind == COMMAND_PUT || kind == COMMAND_CAS || kind == COMMAND_TXN;
}

static size_t value_size_max(uint8_t kind)
{
	return kind == COMMAND_TXN ? TXN_SIZE_MAX : VALUE_SIZE_MAX;
}

static uint8_t flags_of(uint8_t kind)
{
	if (command_has_value(kind))
		return FLAG_RETRY | FLAG_LIFE | FLAG_EXPIRES | FLAG_GUARD |
		       (kind == COMMAND_TXN ? FLAG_STEP | FLAG_BY_WRITER | FLAG_OWN_RESERVATION : 0) |
		       (kind != COMMAND_PUT ? FLAG_FRONT_END : 0);
	if (kind == COMMAND_DELETE)
		return FLAG_RETRY | FLAG_GUARD;
	if (kind == COMMAND_ADOPT || kind == COMMAND_CLOSE || kind == COMMAND_INHERIT)
		return FLAG_RETRY;
	if (kind == COMMAND_IMPORT || kind == COMMAND_PURGE || kind == COMMAND_SWEEP) /* FLAG_RANGE needs level 2. */
		return FLAG_RANGE | (kind == COMMAND_IMPORT ? FLAG_RETRY : 0);
	if (kind == COMMAND_FENCE)
		return FLAG_EXACT | FLAG_RANGE | FLAG_ORDERED | FLAG_SPLIT;
	return kind == COMMAND_UNFENCE ? FLAG_ORDERED : 0;
}

static bool command_moves(uint8_t kind)
{
	return kind >= COMMAND_ADOPT && kind <= COMMAND_SWEEP;
}

static bool command_is_online(uint8_t kind)
{
	return kind == COMMAND_IMPORT || kind == COMMAND_CHECKPOINT || kind == COMMAND_SWEEP;
}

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
	row->value = kind == COMMAND_ADOPT ? unpack_bytes(rows, VALUE_SIZE_MAX) : bytes_of(NULL, 0);
	if (row->expires_us > LIFE_US_MAX)
		rows->bad = true;
	return !rows->bad;
}

bool command_record_add(struct packer *packer, const struct command_record *record)
{
	if (packer->size + RECORD_SIZE > COMMAND_ROWS_BYTES)
		return false;
	pack_u64(packer, record->client);
	pack_u64(packer, record->sequence);
	pack_u64(packer, record->version);
	pack_u32(packer, record->status);
	pack_u32(packer, record->part);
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
	if (record->client == 0 || record->sequence == 0)
		records->bad = true;
	return !records->bad;
}

static bool command_has_floor(uint8_t kind)
{
	return kind == COMMAND_ADOPT || kind == COMMAND_CLOSE || kind == COMMAND_IMPORT;
}

static bool online_payload_valid(const struct command *command)
{
	struct import_batch batch;
	struct copy_checkpoint checkpoint;
	struct sweep_step step;
	if (command->kind == COMMAND_SWEEP)
		return sweep_step_decode(command->value, &step);
	return command->kind == COMMAND_IMPORT ? import_batch_decode(command->value, &batch)
					       : copy_checkpoint_decode(command->value, &checkpoint);
}

static void move_encode(const struct command *command, struct packer *packer)
{
	pack_u64(packer, command->operation);
	if (command_has_floor(command->kind))
		pack_u64(packer, command->version);
	if (command->kind == COMMAND_CLOSE)
		return;
	assert(command->value.size <= COMMAND_ROWS_BYTES_MAX);
	pack_bytes(packer, command->value);
	if (command_is_online(command->kind))
		pack_u64(packer, command->operation_floor);
}

static void move_decode(struct unpacker *unpacker, struct command *command)
{
	struct unpacker rows;
	struct command_record record;
	struct command_row row;
	unsigned count = 0;
	command->operation = unpack_u64(unpacker);
	if (command_has_floor(command->kind))
		command->version = unpack_u64(unpacker);
	if (command->kind == COMMAND_CLOSE)
		return;
	command->value = unpack_bytes(unpacker, COMMAND_ROWS_BYTES_MAX);
	if (command_is_online(command->kind)) {
		command->operation_floor = unpack_u64(unpacker);
		if (!online_payload_valid(command))
			unpacker->bad = true;
		return;
	}
	unpack_init(&rows, command->value);
	if (command->kind == COMMAND_INHERIT)
		while (command_record_next(&rows, &record))
			;
	else
		while (command_row_next(command->kind, &rows, &row))
			count++;
	if (rows.bad || count > COMMAND_ROWS_MAX)
		unpacker->bad = true;
}

static void write_encode(const struct command *command, struct packer *packer)
{
	assert(command->key.size <= KEY_SIZE_MAX);
	if (command->guard.kind != GUARD_NONE)
		guard_encode(&command->guard, packer);
	pack_u64(packer, command->client);
	pack_u64(packer, command->sequence);
	pack_u64(packer, command->low_water);
	if (command->kind == COMMAND_CAS)
		pack_u64(packer, command->version);
	if (command_has_value(command->kind) && (command->life_us != 0 || command->expires_us != 0))
		pack_u64(packer, command->life_us | command->expires_us); /* one of them is 0 */
	if (command->kind != COMMAND_TXN)
		pack_bytes(packer, command->key);
	else if (command->txn_step.size > 0)
		pack_bytes(packer, command->txn_step);
	if (command_has_value(command->kind)) {
		assert(command->value.size <= value_size_max(command->kind));
		pack_bytes(packer, command->value);
	}
}

static void fence_encode(const struct command *command, struct packer *packer)
{
	pack_u64(packer, command->operation);
	if (command->kind == COMMAND_UNFENCE)
		return;
	if (command->exact) {
		pack_u64(packer, command->exact_hash[0]);
		pack_u64(packer, command->exact_hash[1]);
	} else if (command->range) {
		pack_u64(packer, command->hash_first);
		pack_u64(packer, command->hash_last);
	} else {
		assert(command->key.size <= KEY_SIZE_MAX);
		pack_bytes(packer, command->key);
	}
}

static int flags_set(const struct command *command)
{
	const bool step = command->kind == COMMAND_TXN && command->txn_step.size > 0;
	const bool exact = command->kind == COMMAND_FENCE && command->exact;

	return (command->retry ? FLAG_RETRY : 0) | (step ? FLAG_STEP : 0) | (exact ? FLAG_EXACT : 0) |
	       ((command_is_write(command->kind) ? command->front_end : command->range) ? FLAG_RANGE : 0) |
	       (command->life_us != 0 ? FLAG_LIFE : 0) | (command->expires_us != 0 ? FLAG_EXPIRES : 0) |
	       ((command->kind == COMMAND_TXN ? command->knows_own_reservation : command->split) ? FLAG_SPLIT : 0) |
	       ((command->kind == COMMAND_TXN ? command->by_writer : command->ordered) ? FLAG_ORDERED : 0) |
	       (command->guard.kind != GUARD_NONE ? FLAG_GUARD : 0);
}

void command_encode(const struct command *command, struct packer *packer)
{
	assert(command->kind >= COMMAND_PUT);
	assert(command->kind <= COMMAND_KIND_LAST);
	assert(!command->exact || !command->range);
	assert(command->life_us == 0 || command->expires_us == 0);
	assert((command->life_us | command->expires_us) <= LIFE_US_MAX);
	pack_u8(packer, COMMAND_VERSION);
	pack_u8(packer, command->kind);
	pack_u8(packer, (uint8_t)(flags_set(command) & flags_of(command->kind)));
	pack_u64(packer, command->map_epoch);
	if (command_is_write(command->kind))
		write_encode(command, packer);
	else if (command->kind == COMMAND_EXPIRE)
		pack_bytes(packer, command->key);
	else if (command_moves(command->kind))
		move_encode(command, packer);
	else if (command->kind == COMMAND_ARCHIVE)
		pack_bytes(packer, command->value);
	else
		fence_encode(command, packer);
}

/* 0 would have been left out. */
static uint64_t life_decode(struct unpacker *unpacker)
{
	uint64_t us = unpack_u64(unpacker);
	if (us == 0 || us > LIFE_US_MAX)
		unpacker->bad = true;
	return us;
}

static bool step_valid(const struct command *command)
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

/* Parts and rows are looked at here, so that whoever applies them meets no malformed one half-way. */
static void write_decode(struct unpacker *unpacker, uint8_t flags, struct command *command)
{
	if (flags & FLAG_GUARD)
		guard_decode(unpacker, &command->guard);
	command->client = unpack_u64(unpacker);
	command->sequence = unpack_u64(unpacker);
	command->low_water = unpack_u64(unpacker);
	if (command->kind == COMMAND_CAS)
		command->version = unpack_u64(unpacker);
	if (flags & FLAG_LIFE)
		command->life_us = life_decode(unpacker);
	else if (flags & FLAG_EXPIRES)
		command->expires_us = life_decode(unpacker);
	if (command->kind != COMMAND_TXN)
		command->key = unpack_bytes(unpacker, KEY_SIZE_MAX);
	else if (flags & FLAG_STEP)
		command->txn_step = unpack_bytes(unpacker, TXN_STEP_SIZE_MAX);
	if (command_has_value(command->kind))
		command->value = unpack_bytes(unpacker, value_size_max(command->kind));
	if (flags & FLAG_STEP)
		unpacker->bad |= !step_valid(command);
	else if (guard_is_job_step(&command->guard))
		unpacker->bad |= command->kind != COMMAND_TXN || txn_check_copy(command->value) != STATUS_OK;
	else if (command->kind == COMMAND_TXN && txn_check_large(command->value) != STATUS_OK)
		unpacker->bad = true;
}

static void fence_decode(struct unpacker *unpacker, struct command *command)
{
	command->operation = unpack_u64(unpacker);
	if (command->kind == COMMAND_UNFENCE)
		return;
	if (command->exact && !command->range) {
		command->exact_hash[0] = unpack_u64(unpacker);
		command->exact_hash[1] = unpack_u64(unpacker);
	} else if (command->range) {
		command->hash_first = unpack_u64(unpacker);
		command->hash_last = unpack_u64(unpacker);
		if (command->exact || command->hash_first > command->hash_last)
			unpacker->bad = true;
	} else {
		command->key = unpack_bytes(unpacker, KEY_SIZE_MAX);
	}
	if (command->split && command->hash_first == 0) /* Not a range, or one that leaves the parent nothing. */
		unpacker->bad = true;
}

static void archive_decode(struct unpacker *unpacker, struct command *command)
{
	struct archive_step step;
	command->value = unpack_bytes(unpacker, ARCHIVE_STEP_SIZE);
	if (!archive_step_decode(command->value, &step))
		unpacker->bad = true;
}

bool command_peek_guard(struct bytes body, struct command_guard *guard)
{
	enum { GUARD_OFFSET = 3 + 8 };
	const uint8_t *head = body.data;
	struct unpacker unpacker;
	if (body.size < GUARD_OFFSET || !command_is_write(head[1]) || (head[2] & FLAG_GUARD) == 0)
		return false;
	unpack_init(&unpacker, bytes_of(head + GUARD_OFFSET, body.size - GUARD_OFFSET));
	guard_decode(&unpacker, guard);
	return !unpacker.bad;
}

uint64_t command_row_version(const struct command *command, uint64_t entry_version)
{
	struct txn_step step;
	if (txn_step_kind(command->txn_step) != TXN_STEP_COMMIT || !txn_step_decode(command->txn_step, &step))
		return entry_version;
	return step.version;
}

bool command_is_split(struct bytes body)
{
	const uint8_t *head = body.data;
	return body.size >= 3 && head[1] == COMMAND_FENCE && (head[2] & FLAG_SPLIT) != 0;
}

enum status command_decode(struct bytes body, struct command *command)
{
	struct unpacker unpacker;
	unpack_init(&unpacker, body);
	memset(command, 0, sizeof(*command));
	uint8_t version = unpack_u8(&unpacker);
	uint8_t kind = unpack_u8(&unpacker);
	uint8_t flags = unpack_u8(&unpacker);
	if (unpacker.bad || version == 0)
		return STATUS_CORRUPT;
	if (version != COMMAND_VERSION || kind < COMMAND_PUT || kind > COMMAND_KIND_LAST)
		return STATUS_UNSUPPORTED;
	if (flags & ~flags_of(kind) || (flags & FLAG_LIFE && flags & FLAG_EXPIRES))
		return STATUS_CORRUPT;
	command->kind = kind;
	command->retry = flags & FLAG_RETRY;
	command->exact = kind == COMMAND_FENCE && flags & FLAG_EXACT;
	command->range = !command_is_write(kind) && flags & FLAG_RANGE;
	command->front_end = command_is_write(kind) && flags & FLAG_FRONT_END;
	command->split = kind != COMMAND_TXN && flags & FLAG_SPLIT;
	command->ordered = kind != COMMAND_TXN && flags & FLAG_ORDERED;
	command->by_writer = kind == COMMAND_TXN && flags & FLAG_BY_WRITER;
	command->knows_own_reservation = kind == COMMAND_TXN && flags & FLAG_OWN_RESERVATION;
	command->map_epoch = unpack_u64(&unpacker);
	if (command_is_write(kind))
		write_decode(&unpacker, flags, command);
	else if (kind == COMMAND_EXPIRE)
		command->key = unpack_row_key(&unpacker);
	else if (command_moves(kind))
		move_decode(&unpacker, command);
	else if (kind == COMMAND_ARCHIVE)
		archive_decode(&unpacker, command);
	else
		fence_decode(&unpacker, command);
	if (unpack_end(&unpacker))
		return STATUS_OK;
	memset(command, 0, sizeof(*command));
	return STATUS_CORRUPT;
}

struct bytes command_moved_rows(const struct command *command, uint8_t *kind)
{
	struct import_batch batch;
	*kind = command->kind == COMMAND_PURGE ? COMMAND_PURGE : COMMAND_ADOPT;
	if (command->kind == COMMAND_IMPORT && import_batch_decode(command->value, &batch))
		return batch.rows;
	return command->kind == *kind ? command->value : bytes_of(NULL, 0);
}

uint32_t command_rows(struct bytes body)
{
	struct command command;
	struct unpacker rows;
	struct command_row row;
	uint32_t count = 0;
	uint8_t kind = body.size < 2 ? 0 : ((const uint8_t *)body.data)[1];
	if (kind != COMMAND_TXN && !command_moves(kind))
		return command_peek_guard(body, &command.guard) && command.guard.claim.size > 0 ? 2 : 1;
	if (command_decode(body, &command) != STATUS_OK)
		return 0;
	if (command.kind == COMMAND_TXN)
		return txn_write_count(command.value) + (command.guard.claim.size > 0 ? 1U : 0U);
	unpack_init(&rows, command_moved_rows(&command, &kind));
	while (command_row_next(kind, &rows, &row))
		count++;
	return count;
}
