/* See move_marks.h. A row's key is "move/", the operation and the source shard (0 for a checkpoint). Its value is the
 * encoded checkpoint, or the source's position and closed epoch. */
#include "server/replica/placement/move_marks.h"

#include <assert.h>
#include <stdlib.h>

#include "base/array.h"
#include "server/replica/feature.h"
#include "server/replica/row_reader.h"

#define MARK_PREFIX "move/"
enum { PREFIX_SIZE = sizeof(MARK_PREFIX) - 1, MARK_KEY_SIZE = PREFIX_SIZE + 2 * 8, RECENT_MS = 30000 };

struct move_mark {
	uint64_t operation;
	uint64_t source;       /* The sending shard, or 0 if this is the shard's own checkpoint. */
	uint64_t position;     /* Highest position of a batch applied from the source. */
	uint64_t closed_epoch; /* Batches with a stage epoch up to this one are refused. */
	struct copy_checkpoint checkpoint;
	uint64_t applied_ns; /* When this replica applied the checkpoint. Not stored. */
};

struct move_marks {
	struct move_mark *at;
	uint32_t count;
};

static struct bytes mark_key(const struct move_mark *mark, uint8_t key[MARK_KEY_SIZE])
{
	struct packer packer;

	pack_init(&packer, key, MARK_KEY_SIZE);
	pack_raw(&packer, MARK_PREFIX, PREFIX_SIZE);
	pack_u64(&packer, mark->operation);
	pack_u64(&packer, mark->source);
	return pack_result(&packer);
}

static void store_mark(const struct move_mark *mark, struct engine_batch *batch)
{
	uint8_t key[MARK_KEY_SIZE], value[COPY_CHECKPOINT_SIZE];
	struct packer packer;

	pack_init(&packer, value, sizeof(value));
	if (mark->source == 0) {
		copy_checkpoint_encode(&mark->checkpoint, &packer);
	} else {
		pack_u64(&packer, mark->position);
		pack_u64(&packer, mark->closed_epoch);
	}
	assert(!packer.overflow);
	engine_batch_put(batch, ENGINE_SPACE_MARKS, mark_key(mark, key), pack_result(&packer));
}

static struct move_mark *find_mark(const struct move_marks *marks, uint64_t operation, uint64_t source)
{
	for (uint32_t i = 0; i < marks->count; i++)
		if (marks->at[i].operation == operation && marks->at[i].source == source)
			return &marks->at[i];
	return NULL;
}

/* Returns NULL if out of memory. */
static struct move_mark *find_or_add_mark(struct move_marks *marks, uint64_t operation, uint64_t source)
{
	struct move_mark *mark = find_mark(marks, operation, source);

	if (mark != NULL)
		return mark;
	if (!ARRAY_APPEND(marks->at, marks->count, (struct move_mark){ .operation = operation, .source = source }))
		return NULL;
	return &marks->at[marks->count - 1];
}

/* The proposer's map shows that these operations have ended. Every later command that is applied comes from a map at
 * least as new, so none belongs to them. */
static void drop_ended(struct move_marks *marks, struct engine_batch *batch, const struct command *command)
{
	uint8_t key[MARK_KEY_SIZE];

	for (uint32_t i = marks->count; i-- > 0;) {
		if (marks->at[i].operation >= command->operation_floor)
			continue;
		engine_batch_delete(batch, ENGINE_SPACE_MARKS, mark_key(&marks->at[i], key));
		marks->at[i] = marks->at[--marks->count];
	}
}

/* M1: a destination rejects a batch below the source's last position, because a late batch would restore an old value
 * or a deleted key. Once it is closed, it also rejects all batches of that handover and of earlier stages, because
 * clients may already be writing here. */
enum status move_marks_admit(struct driver *driver, struct change_record *change, const struct import_batch *import)
{
	struct move_marks *marks = replica_move_marks(driver);
	const struct command *command = &change->command;
	struct engine_batch *batch = change->batch;
	enum status *verdict = &change->outcome.status;

	drop_ended(marks, batch, command);
	struct move_mark *mark = find_or_add_mark(marks, command->operation, import->source);
	if (mark == NULL)
		return STATUS_NO_MEMORY;
	*verdict = STATUS_OK;
	if (import->stage_epoch <= mark->closed_epoch)
		*verdict = STATUS_CLOSED;
	else if (import->position < mark->position)
		*verdict = STATUS_CONFLICT;
	if (*verdict != STATUS_OK)
		return STATUS_OK;
	mark->position = import->position;
	if (import->closes)
		mark->closed_epoch = import->stage_epoch;
	store_mark(mark, batch);
	return STATUS_OK;
}

enum status checkpoint_apply(struct driver *driver, struct change_record *change)
{
	const struct command *command = &change->command;

	drop_ended(replica_move_marks(driver), change->batch, command);
	struct move_mark *mark = find_or_add_mark(replica_move_marks(driver), command->operation, 0);
	if (mark == NULL)
		return STATUS_NO_MEMORY;
	bool valid = copy_checkpoint_decode(command->value, &mark->checkpoint);
	assert(valid); /* command_decode has checked it. */
	mark->applied_ns = driver_now_ns(driver);
	store_mark(mark, change->batch);
	return STATUS_OK;
}

static enum status load_mark(void *arg, struct bytes key, struct bytes value)
{
	struct move_marks *marks = arg;
	struct unpacker unpacker;

	unpack_init(&unpacker, key);
	(void)unpack_raw(&unpacker, PREFIX_SIZE);
	uint64_t operation = unpack_u64(&unpacker);
	uint64_t source = unpack_u64(&unpacker);
	if (!unpack_end(&unpacker))
		return STATUS_CORRUPT;
	struct move_mark *mark = find_or_add_mark(marks, operation, source);
	if (mark == NULL)
		return STATUS_NO_MEMORY;
	if (source == 0)
		return copy_checkpoint_decode(value, &mark->checkpoint) ? STATUS_OK : STATUS_CORRUPT;
	unpack_init(&unpacker, value);
	mark->position = unpack_u64(&unpacker);
	mark->closed_epoch = unpack_u64(&unpacker);
	return unpack_end(&unpacker) ? STATUS_OK : STATUS_CORRUPT;
}

static enum status move_marks_load(struct driver *driver)
{
	return rows_load(driver_engine(driver), ENGINE_SPACE_MARKS, bytes_text(MARK_PREFIX), load_mark,
		replica_move_marks(driver));
}

static void move_marks_forget(struct driver *driver)
{
	struct move_marks *marks = replica_move_marks(driver);

	free(marks->at);
	*marks = (struct move_marks){ 0 };
}

/* A checkpoint outlives its move, because only a later move's command deletes it. */
static bool may_resume(const struct driver *driver, const struct move_mark *mark)
{
	const struct driver_owner *owner = driver_owner(driver);

	return mark->source == 0 && (owner->has_copied == NULL || !owner->has_copied(owner->arg, mark->operation));
}

/* The lowest checkpoint of a copying move, which needs the log after it. */
uint64_t move_marks_log_needed(const struct driver *driver, uint64_t floor)
{
	uint64_t lowest = UINT64_MAX;

	for (uint32_t i = 0; i < replica_move_marks(driver)->count; i++) {
		const struct move_mark *mark = &replica_move_marks(driver)->at[i];
		const uint64_t position = mark->checkpoint.position;

		if (position >= floor && position < lowest && may_resume(driver, mark))
			lowest = position;
	}
	return lowest;
}

bool move_marks_hold_log(const struct driver *driver, uint64_t index, uint64_t now_ns)
{
	for (uint32_t i = 0; i < replica_move_marks(driver)->count; i++) {
		const struct move_mark *mark = &replica_move_marks(driver)->at[i];

		if (mark->applied_ns != 0 && now_ns < mark->applied_ns + (uint64_t)RECENT_MS * 1000000 &&
			mark->checkpoint.position < index && may_resume(driver, mark))
			return true;
	}
	return false;
}

const struct copy_checkpoint *driver_copy_checkpoint(const struct driver *driver, uint64_t operation)
{
	const struct move_mark *mark = find_mark(replica_move_marks(driver), operation, 0);

	return mark == NULL ? NULL : &mark->checkpoint;
}

enum status driver_applied_command(
	struct driver *driver, uint64_t index, struct entry *entry, struct buffer **body, struct command *command)
{
	assert(index <= driver_applied(driver));
	*body = NULL;
	if (index <= driver_log_trimmed(driver))
		return STATUS_NOT_FOUND;
	enum status status = driver_log_entry(driver, index, entry, body);
	if (status != STATUS_OK)
		return status == STATUS_CORRUPT ? STATUS_NOT_FOUND : status;
	if (entry->kind != ENTRY_COMMAND || command_decode(buffer_bytes(*body), command) != STATUS_OK)
		*command = (struct command){ 0 };
	return STATUS_OK;
}

bool driver_session_record(const struct driver *driver, struct command_record *record)
{
	const struct session_write write = { .client = record->client, .sequence = record->sequence };
	struct session_result result;

	if (record->client == 0 || session_check(driver_sessions(driver), &write, &result) != SESSION_REPEAT)
		return false;
	record->version = result.version;
	record->status = result.status;
	record->part = result.part;
	record->masked_sum = result.masked_sum;
	return true;
}

const struct replica_feature move_marks_feature = {
	.state_size = sizeof(struct move_marks),
	.load = move_marks_load,
	.forget = move_marks_forget,
};
