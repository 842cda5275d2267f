/* See holds.h. */
#include "server/replica/hold/holds.h"

#include "server/replica/feature.h"
#include "wire/alias.h"
#include "wire/command_keys.h"

struct holds *driver_holds(const struct driver *driver)
{
	return replica_holds(driver);
}

struct bytes hold_index_prefix(void)
{
	static const uint8_t big_endian[8] = { HOLD_INDEX_US >> 56 };

	return bytes_of(big_endian, sizeof(big_endian));
}

/* --- shapes ------------------------------------------------------------------------------------------------- */

static __attribute__((noinline)) void note_row(struct holds *holds, struct bytes key)
{
	const uint16_t shape = subject_shape_of_hold_key(key);

	holds->changed = true;
	for (uint32_t i = 0; i < holds->shape_count; i++)
		if (holds->shapes[i] == shape)
			return;
	if (shape != 0)
		holds->shapes[holds->shape_count++] = shape;
}

void holds_row_changed(struct driver *driver, struct change_record *change, const struct row_change *row)
{
	(void)change;
	if (key_is_hold_row(row->key))
		note_row(replica_holds(driver), row->key);
}

static enum status holds_load(struct driver *driver)
{
	const struct bytes prefix = hold_index_prefix();
	struct engine_iter *iter;
	struct bytes entry, value;
	enum status status =
		engine_iter_open(driver_engine(driver), ENGINE_SPACE_ENDS, prefix, bytes_of(NULL, 0), &iter);

	if (status != STATUS_OK)
		return status;
	while ((status = engine_iter_next(iter, &entry, &value)) == STATUS_OK)
		note_row(replica_holds(driver),
			bytes_of((const uint8_t *)entry.data + prefix.size, entry.size - prefix.size));
	engine_iter_close(iter);
	return status == STATUS_END ? STATUS_OK : status;
}

const struct replica_feature holds_feature = { .state_size = sizeof(struct holds), .load = holds_load };

/* --- looking up a key --------------------------------------------------------------------------------------- */

static enum status level_of_row(
	struct driver *driver, const struct overlay *overlay, struct bytes key, enum hold_level *level)
{
	const struct overlay_slot *written = overlay != NULL ? overlay_slot_of(overlay, key) : NULL;
	struct stored_value stored;
	struct buffer *row = NULL;

	if (written != NULL) {
		*level = written->state.version != 0 ? hold_row_level(written->value) : HOLD_NONE;
		return STATUS_OK;
	}
	enum status status = engine_get(driver_engine(driver), ENGINE_SPACE_KEYS, key, &row);
	if (status == STATUS_OK && (status = stored_value_decode(buffer_bytes(row), &stored)) == STATUS_OK)
		*level = hold_row_level(stored.value);
	buffer_unref(row);
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

/* `overlay` is that of the batch being applied, or NULL. */
static enum status level_of_key(
	struct driver *driver, const struct overlay *overlay, struct bytes key, enum hold_level *level)
{
	const struct holds *holds = replica_holds(driver);
	enum status status = STATUS_OK;

	*level = HOLD_NONE;
	for (uint32_t i = 0; i < holds->shape_count && status == STATUS_OK; i++) {
		uint8_t memory[LARGE_KEY_SIZE];
		const struct bytes row = subject_hold_key(holds->shapes[i], key, memory);
		enum hold_level found = HOLD_NONE;

		if (row.size > 0)
			status = level_of_row(driver, overlay, row, &found);
		*level = found > *level ? found : *level;
	}
	return status;
}

enum status driver_hold_level(struct driver *driver, struct bytes key, enum hold_level *level)
{
	return level_of_key(driver, NULL, key, level);
}

enum status holds_preserve(struct driver *driver, const struct change_record *change, struct bytes key, bool *preserved)
{
	enum hold_level level = HOLD_NONE;
	const enum status status =
		key_is_internal(key)
			? STATUS_OK
			: level_of_key(driver, change != NULL ? &change->apply->overlay : NULL, key, &level);

	*preserved = level == HOLD_PRESERVES;
	return status;
}

/* --- clients' writes ---------------------------------------------------------------------------------------- */

/* Sets *version to the key's if the key is preserved, and otherwise *preserved to false. */
static enum status find_preserved(
	struct driver *driver, struct change_record *change, struct bytes key, bool *preserved, uint64_t *version)
{
	struct key_state state = { 0 };
	enum status status = holds_preserve(driver, change, key_owner(key), preserved);

	if (status == STATUS_OK && *preserved)
		status = apply_find(driver, change, key, &state);
	*version = state.version;
	return status;
}

/* Chunks are deleted only once no value refers to them, and claiming an alias again removes nothing. */
static bool may_remove_data(const struct txn_part *part)
{
	return !key_is_internal(part->key) || (key_is_alias_row(part->key) && part->kind == TXN_DELETE);
}

/* A command that expects another version of a preserved key is left to its handler, so that it conflicts as usual. */
static __attribute__((noinline)) enum status check_parts(struct driver *driver, struct change_record *change)
{
	const struct command *command = &change->command;
	const bool compares = command_has_trait(command->kind, COMMAND_COMPARES);
	struct txn_part part;
	bool removes = false;

	for (struct command_parts parts = command_parts_of(command); command_parts_next(&parts, &part);) {
		uint64_t version;
		bool preserved;

		if (part.is_range || !may_remove_data(&part)) /* A range's `version` is a digest. */
			continue;
		const enum status status = find_preserved(driver, change, part.key, &preserved, &version);
		if (status != STATUS_OK)
			return status;
		if (preserved && ((part.kind == TXN_EXPECT && part.version != version) ||
					 (compares && command->version != version)))
			return STATUS_OK;
		removes = removes || (part.kind != TXN_EXPECT && version != 0);
	}
	if (removes)
		change->outcome.status = STATUS_HELD;
	return STATUS_OK;
}

/* LH1: no client's write replaces or deletes a key that a hold preserves. A job's steps are exempt: they copy a
 * subject, delete a copy that is not the valid one, or erase a subject that has no hold (LH2). */
enum status holds_check_write(struct driver *driver, struct change_record *change)
{
	if (replica_holds(driver)->shape_count == 0 || guard_is_job_step(&change->command.guard))
		return STATUS_OK;
	return check_parts(driver, change);
}
