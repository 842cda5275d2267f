/* server/replica/watch/changes.c: what each of the last entries did to the shard's keys, for who follows them. The log
 * has the keys and the values; what it cannot tell is whether a compare held, whether a write was a retry, and whether
 * a value had ended before. That is kept beside it, two bits an entry, from the outcome of applying it.
 *
 * Every replica applies the same log and so tells the same changes. One that began in the middle of it (a crash, a
 * snapshot) knows nothing of the entries before, and says so. A clean stop keeps the bits in a mark. */
#include "server/replica/group_driver_internal.h"

#include <assert.h>
#include <stdlib.h>

#include "server/replica/rows/entry_rows.h"
#include "server/replica/row_reader.h"

#define EFFECTS_MARK "changes"
enum { EFFECTS_MAX = 16384, PER_BYTE = 4, CODES_SIZE = EFFECTS_MAX / PER_BYTE };

/* --- what came of an entry -------------------------------------------------------------------------------- */

void driver_effect_note(struct driver *driver, uint64_t index, enum effect effect)
{
	struct effects *effects = &driver->effects;
	if (effects->first == 0 || index != effects->last + 1)
		effects->first = index;
	effects->last = index;
	if (effects->last - effects->first >= EFFECTS_MAX)
		effects->first = effects->last - EFFECTS_MAX + 1;
	if (!effects->codes) { /* none had any yet */
		if (effect == EFFECT_NONE)
			return;
		effects->codes = calloc(CODES_SIZE, 1);
		if (!effects->codes) {
			effects->first = index + 1;
			return;
		}
	}
	uint64_t slot = index % EFFECTS_MAX;
	unsigned shift = 2 * (unsigned)(slot % PER_BYTE);
	uint8_t *code = &effects->codes[slot / PER_BYTE];
	*code = (uint8_t)((*code & ~(3u << shift)) | (unsigned)effect << shift);
}

/* False: it is not known any more, or never was. */
static bool effect_of(const struct effects *effects, uint64_t index, enum effect *effect)
{
	if (effects->first == 0 || index < effects->first || index > effects->last)
		return false;
	uint64_t slot = index % EFFECTS_MAX;
	*effect = !effects->codes
			  ? EFFECT_NONE
			  : (enum effect)(effects->codes[slot / PER_BYTE] >> (2 * (unsigned)(slot % PER_BYTE)) & 3);
	return true;
}

/* --- across a clean restart --------------------------------------------------------------------------------- */

enum status driver_effects_save(struct driver *driver)
{
	const struct effects *effects = &driver->effects;
	uint8_t head[3 * sizeof(uint64_t)];
	struct packer packer;

	if (effects->first == 0 || driver->options.witness || !driver_rows_whole(driver))
		return STATUS_OK;
	struct engine_batch *batch = engine_batch_new();
	if (batch == NULL)
		return STATUS_NO_MEMORY;
	pack_init(&packer, head, sizeof(head));
	pack_u64(&packer, driver->options.replica);
	pack_u64(&packer, effects->first);
	pack_u64(&packer, effects->last);
	engine_batch_put_two(batch, ENGINE_SPACE_MARKS, bytes_text(EFFECTS_MARK), pack_result(&packer),
		bytes_of(effects->codes, effects->codes != NULL ? CODES_SIZE : 0));
	const enum status status = engine_apply(driver->engine, batch, driver->applied, driver->applied_term);
	engine_batch_free(batch);
	return status;
}

/* The mark may be from an earlier stop, or from another replica by way of a snapshot or a split. */
static enum status restore_effects(void *arg, struct bytes key, struct bytes mark)
{
	(void)key;
	struct driver *driver = arg;
	struct unpacker fields;

	unpack_init(&fields, mark);
	const uint64_t replica = unpack_u64(&fields);
	struct effects effects = { .first = unpack_u64(&fields) };
	effects.last = unpack_u64(&fields);
	const struct bytes codes = unpack_raw(&fields, fields.at < fields.size ? CODES_SIZE : 0);
	if (!unpack_end(&fields) || replica != driver->options.replica || effects.last != driver->applied)
		return STATUS_OK;
	if (codes.size > 0) {
		effects.codes = malloc(codes.size);
		if (effects.codes == NULL)
			return STATUS_NO_MEMORY;
		memcpy(effects.codes, codes.data, codes.size);
	}
	driver->effects = effects;
	return STATUS_OK;
}

enum status driver_effects_load(struct driver *driver)
{
	assert(driver->effects.codes == NULL);
	return rows_load(driver->engine, ENGINE_SPACE_MARKS, bytes_text(EFFECTS_MARK), restore_effects, driver);
}

/* --- the changes of one ------------------------------------------------------------------------------------- */

static void of_command(struct driver_changes *changes, const struct command *command, enum effect effect)
{
	const bool moves = command_has_trait(command->kind, COMMAND_MOVES);
	struct entry_rows rows = entry_rows_of(command, changes->version);
	changes->moved = effect == EFFECT_UNTOLD || moves;
	changes->guard = command->guard;
	if (guard_is_job_step(&command->guard))
		return;
	if (command_scope(command->kind) == COMMAND_ON_SELECTION)
		changes->sweep = command->value;
	for (struct command_row row; entry_rows_next(&rows, &row);) {
		if (key_is_internal(row.key))
			continue;
		assert(changes->count < DRIVER_CHANGES_MAX);
		if (moves || effect == EFFECT_ENDED)
			row = (struct command_row){ .key = row.key };
		changes->at[changes->count++] =
			(struct driver_change){ row.key, row.value, row.expires_us, row.version == 0, row.large };
	}
}

enum status driver_changes(struct driver *driver, uint64_t index, struct driver_changes *changes)
{
	enum effect effect;
	struct entry entry;
	struct command command;
	changes->count = changes->size = 0;
	changes->moved = false;
	changes->guard.kind = GUARD_NONE;
	changes->sweep = bytes_of(NULL, 0);
	changes->body = NULL;
	assert(index <= driver->applied);
	driver->effects.read_ns = driver->now_ns;
	if (!effect_of(&driver->effects, index, &effect))
		return STATUS_NOT_FOUND;
	if (effect == EFFECT_NONE)
		return STATUS_OK;
	enum status status = driver_read_applied(driver, index, &entry, &changes->body);
	if (status == STATUS_OK)
		status = command_decode(buffer_bytes(changes->body), &command);
	if (status != STATUS_OK)
		return STATUS_NOT_FOUND;
	changes->version = command_row_version(&command, entry.version);
	changes->size = entry.size;
	of_command(changes, &command, effect);
	return STATUS_OK;
}
