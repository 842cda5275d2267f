/* Follows every group's log at the replica that applies an entry first, and checks what must hold at all times. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "server/node/node_internal.h"
#include "server/replica/group_driver_internal.h"
#include "server/replica/subject/markers.h"
#include "server/replica/txn/intents.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/subjects_internal.h"
#include "wire/command_keys.h"

enum { GROUPS_MAX = 128 };

struct subject_logs {
	struct followed_log logs[GROUPS_MAX]; /* Open addressing by group. */
};

void subject_logs_new(struct subjects *run)
{
	run->logs = calloc(1, sizeof(*run->logs));
	if (run->logs == NULL)
		abort();
}

void subject_logs_free(struct subjects *run)
{
	free(run->logs);
}

struct followed_log *subject_log_of(struct subjects *run, uint64_t group)
{
	for (unsigned i = 0; i < GROUPS_MAX; i++) {
		struct followed_log *log = &run->logs->logs[(group + i) % GROUPS_MAX];

		if (log->group == 0)
			log->group = group;
		if (log->group == group)
			return log;
	}
	abort();
}

/* A node that has just restarted may not know it yet. 0 for meta. */
static uint64_t policy_of(const struct subjects *run, const struct hosted *hosted)
{
	const struct map_shard *shard =
		hosted->policy == 0 ? map_shard_find(world_newest_map(run->world), hosted->group) : NULL;

	return shard != NULL ? shard->policy : hosted->policy;
}

static struct subject_truth *truth_of(struct subjects *run, struct bytes reserved_key)
{
	struct hash128 hash;

	(void)guard_parse_key(reserved_key, &hash);
	for (unsigned i = 0; i < SUBJECTS; i++)
		if (hash128_equal(run->truth[i].hash, hash))
			return &run->truth[i];
	abort();
}

static void entries_written(struct subjects *run, const struct hosted *hosted, const struct command *command)
{
	struct command_keys keys;
	struct bytes key;

	command_keys_begin(&keys, command);
	while (command_keys_next(&keys, &key)) {
		struct buffer *row = NULL;
		struct stored_value stored;
		struct subject_entry entry;

		if (engine_get(driver_engine(hosted->driver), ENGINE_SPACE_KEYS, key, &row) == STATUS_OK &&
			stored_value_decode(buffer_bytes(row), &stored) == STATUS_OK &&
			subject_entry_decode(stored.value, stored.version, &entry) == STATUS_OK)
			truth_of(run, key)->allowed |= 1U << subject_home_number(run, entry.home);
		buffer_unref(row);
	}
}

/* A sign-up's bytes go to the home that its prepared entry names, also if it then aborts (C8). */
static void entry_prepared(struct subjects *run, const struct hosted *hosted, const struct command *command)
{
	struct subject_entry entry;
	struct txn_step step;
	struct txn_part put;
	struct hash128 hash;

	if (txn_step_decode(command->txn_step, &step) && driver_holds_piece(hosted->driver, &step) &&
		txn_part_at(command->value, 1, &put) && guard_parse_key(put.key, &hash) == SUBJECT_ROW_ENTRY &&
		subject_entry_decode(put.value, 1, &entry) == STATUS_OK)
		truth_of(run, put.key)->allowed |= 1U << subject_home_number(run, entry.home);
}

static bool holds_keys(const struct subject_marker *marker)
{
	return marker->state == SUBJECT_OPEN || marker->state == SUBJECT_FROZEN;
}

/* The erasure takes effect now. */
static void erasure_began(struct subjects *run, struct subject_truth *truth, uint64_t id)
{
	const unsigned subject = (unsigned)(truth - run->truth);

	truth->erased_id = id;
	memset(truth->versions, 0, sizeof(truth->versions));
	for (unsigned key = 0; key < SUBJECT_KEYS; key++)
		subject_history_add(run, subject, key, HISTORY_WRITE)->value = HISTORY_ABSENT;
	if (++truth->erasures > truth->erasures_requested)
		world_fail(run->world, "subject %u was erased more often than requested", subject);
	run->world->stats.subjects_erased++;
}

static void marker_seen(struct subjects *run, struct subject_truth *truth, int home, const struct marker_row *row)
{
	const unsigned subject = (unsigned)(truth - run->truth);
	const struct subject_marker *marker = &row->marker, before = truth->markers[home];

	if (row->version <= truth->marker_versions[home])
		return;
	world_log(run->world,
		"subject %u in policy %" PRIu64 ": marker state %u id %" PRIx64 " generation %u peer %" PRIu64, subject,
		run->homes[home], marker->state, marker->id, marker->generation, marker->peer);
	truth->markers[home] = *marker;
	truth->marker_versions[home] = row->version;
	/* The marker is read some time after its entries were applied, so ERASING can go unseen. */
	const bool erased_unseen =
		marker->state == SUBJECT_TOMBSTONE && before.state == SUBJECT_OPEN && before.id == marker->id;

	if (erased_unseen ||
		(marker->state == SUBJECT_ERASING && (before.state != SUBJECT_ERASING || before.id != marker->id)))
		erasure_began(run, truth, marker->id);
	run->world->stats.subjects_moved += marker->state == SUBJECT_LEFT && before.state != SUBJECT_LEFT;
	if (holds_keys(marker) && marker->id == truth->erased_id)
		world_fail(run->world, "subject %u is open again after its erasure", subject);
	for (int other = 0; other < HOMES && holds_keys(marker); other++)
		if (other != home && holds_keys(&truth->markers[other]))
			world_fail(run->world, "subject %u is open in two homes", subject);
}

/* The marker is read after the whole batch, so it held for an entry only if its version is lower. */
static enum visibility guarded_applied(
	struct subjects *run, const struct hosted *hosted, const struct entry *entry, const struct command_guard *guard)
{
	struct subject_truth *truth = truth_of(run, guard->marker);
	struct marker_row row;

	if (marker_read(driver_engine(hosted->driver), guard->marker, true, &row) == STATUS_OK)
		marker_seen(run, truth, subject_home_number(run, policy_of(run, hosted)), &row);
	if (guard->kind != GUARD_CLIENT)
		return guard->kind == GUARD_SILENT || row.version != entry->version ? HIDDEN
		       : guard->kind == GUARD_ARRIVES				    ? ARRIVAL
										    : DEPARTURE;
	if ((row.marker.state == SUBJECT_LEFT || row.marker.state == SUBJECT_TOMBSTONE) &&
		row.version < entry->version && row.version != guard->version)
		world_fail(run->world,
			"a write of subject %u entered the log of shard %" PRIx64 " after the subject left",
			(unsigned)(truth - run->truth), hosted->group);
	return VISIBLE;
}

static enum visibility expiry_applied(
	const struct subjects *run, const struct hosted *hosted, const struct entry *entry, struct bytes key)
{
	uint8_t marker[SUBJECT_ROW_KEY_MAX];
	struct subject subject;
	struct marker_row row;

	if (subject_of_key(world_newest_map(run->world), key, &subject) != SUBJECT_KEY_USER)
		return HIDDEN;
	if (marker_read(driver_engine(hosted->driver), subject_row_key(&subject, SUBJECT_ROW_MARKER, marker), true,
		    &row) != STATUS_OK)
		return VISIBLE;
	return row.version < entry->version && !holds_keys(&row.marker) ? HIDDEN : VISIBLE;
}

static void entry_applied(struct subjects *run, const struct hosted *hosted, struct followed_log *log)
{
	struct entry entry;
	struct buffer *body = NULL;
	struct command command;
	enum visibility visibility = HIDDEN;
	const struct subject_truth *subject = NULL;

	if (log->index <= hosted->driver->trimmed ||
		driver_log_entry(hosted->driver, log->index, &entry, &body) != STATUS_OK)
		return;
	subject_check_bytes(run, policy_of(run, hosted), buffer_bytes(body), "a log");
	if (policy_of(run, hosted) != 0 && entry.kind == ENTRY_COMMAND &&
		command_decode(buffer_bytes(body), &command) == STATUS_OK) {
		subject = guard_has_marker(&command.guard) ? truth_of(run, command.guard.marker) : NULL;
		if (command.guard.kind == GUARD_ENTRIES && txn_step_kind(command.txn_step) == TXN_STEP_PREPARE)
			entry_prepared(run, hosted, &command);
		else if (command.guard.kind == GUARD_ENTRIES)
			entries_written(run, hosted, &command);
		else if (guard_has_marker(&command.guard))
			visibility = guarded_applied(run, hosted, &entry, &command.guard);
		else if (command.kind == COMMAND_EXPIRE)
			visibility = expiry_applied(run, hosted, &entry, command.key);
	}
	if (visibility == ARRIVAL || visibility == DEPARTURE)
		world_log(run->world, "shard %" PRIx64 " has a gap at index %" PRIu64, log->group, log->index);
	log->recent[log->index % RECENT] = (struct followed_entry){ log->index, entry.version, visibility, subject };
	buffer_unref(body);
}

void subject_logs_observe(void *arg)
{
	struct subjects *run = arg;

	for (unsigned slot = 0; slot < run->world->node_count; slot++) {
		const struct world_node *node = &run->world->nodes[slot];

		/* Only a node that has just read its clock can have applied anything. */
		if (node->node == NULL ||
			node->last_local_ns < node->offset_ns + (uint64_t)((double)run->world->now_ns * node->rate))
			continue;
		for (size_t i = 0; i < node->node->table_size; i++) {
			const struct hosted *hosted = node->node->table[i];

			if (hosted == NULL || driver_is_witness(hosted->driver))
				continue;
			struct followed_log *log = subject_log_of(run, hosted->group);
			if (log->index >= driver_applied(hosted->driver) ||
				(hosted->group != META_GROUP && policy_of(run, hosted) == 0))
				continue;
			engine_model_inspect(true);
			while (log->index < driver_applied(hosted->driver)) {
				log->index++;
				entry_applied(run, hosted, log);
			}
			engine_model_inspect(false);
		}
	}
}
