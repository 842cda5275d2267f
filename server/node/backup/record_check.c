/* The invariants of a node's erasure records, and of the queues that bring them to the targets. See records.h. */
#include <assert.h>

#include "server/node/backup/records.h"
#include "server/node/core.h"

void erasure_shard_check(const struct driver *driver)
{
	const struct shard_records *records = driver_records(driver);

	if (records->last == 0) {
		assert(records->count == 0);
		return;
	}
	assert(!driver_is_witness(driver));
	for (uint32_t i = 0; i < records->cursor_count; i++) {
		/* E4: no cursor covers a record that has yet to be added. */
		assert(records->cursors[i].position <= records->last);
		for (uint32_t j = 0; j < i; j++)
			assert(records->cursors[j].target != records->cursors[i].target);
	}
}

static void check_queue(const struct exclusion_file *file, const struct exclusion_target *target)
{
	const bool is_saved = file->has_items || file->due_ns != 0;

	for (size_t i = 0; i < target->queued; i++) {
		assert(target->queue[i].version != 0); /* E1: a restore would never apply it. */
		/* E10: a shard has the exclusion, or the file has it or is about to. */
		assert(target->queue[i].in_outbox || is_saved);
	}
}

static void check_targets(const struct node *node)
{
	const struct backup_exclusions_state *state = backup_exclusions_state(node);
	const struct backup_state *listed = &node_map_in_force(node)->backup;

	/* The slots are taken from the end. */
	for (unsigned i = BACKUP_TARGETS_MAX; i-- > 0 && state->targets[i].id != 0;) {
		const struct exclusion_target *target = &state->targets[i];

		for (unsigned j = i + 1; j < BACKUP_TARGETS_MAX; j++)
			assert(state->targets[j].id != target->id); /* E4: one queue answers for the target. */
		if (target->queued > 0 && backup_target_find(listed, target->id) != NULL)
			check_queue(&state->file, target);
		record_conversion_check(target);
	}
}

void erasure_records_check(const struct node *node)
{
	check_targets(node);
	exclusion_outboxes_check(node);
	LIST_EACH_SAFE(at, &backup_exclusions_state(node)->walks)
	{
		record_delivery_check(LIST_ENTRY(at, struct record_walk, link));
		record_handover_check(LIST_ENTRY(at, struct record_walk, link));
	}
}

static void check_row(const struct driver *driver, struct bytes key, struct bytes value)
{
	const uint64_t position = record_key_position(key);
	struct exclusion_record record;
	struct record_found found;
	struct unpacker unpacker;
	struct record_row row;

	unpack_init(&unpacker, value);
	const bool decodes = record_row_next(&unpacker, &row) && exclusion_record_decode(row.body, &record);
	const enum status status = decodes ? driver_record_find(driver, row.id, &found) : STATUS_CORRUPT;

	assert(decodes);				  /* Otherwise every restore would fail. */
	assert(row.version != 0);			  /* E1 */
	assert(position <= driver_records(driver)->last); /* E4, E13: a reader that reaches `last` has seen it. */
	/* The index row belongs to the newest record with this ID, unless that one has been pruned. */
	assert(status != STATUS_OK || found.position >= position);
}

void erasure_record_rows_check(struct driver *driver)
{
	struct engine_iter *iter;
	struct bytes key, value;
	uint64_t count = 0;
	enum status status;

	if (driver_records(driver)->last == 0 ||
		engine_iter_open(driver_engine(driver), ENGINE_SPACE_MARKS, bytes_text(RECORD_KEY_PREFIX),
			bytes_of(NULL, 0), &iter) != STATUS_OK)
		return;
	for (; (status = engine_iter_next(iter, &key, &value)) == STATUS_OK; count++)
		check_row(driver, key, value);
	engine_iter_close(iter);
	/* E4, E14: with a count of 0, a shard would neither deliver its records nor hand them over. */
	assert(status != STATUS_END || count == driver_records(driver)->count);
}
