/* Decides which rows of a subject can be restored while another home or the directory is unavailable. Such rows first
 * go into a probe, a batch that only reads, and are routed again with its result.
 *
 * F7: a subject is written only if the leader of its shard in every home of its binding has completed the ticket.
 * Closed homes and read-only targets are exempt.
 *
 * F8: the exception is a subject whose marker is OPEN with the backup's id and generation, in a strong read after the
 * ticket was taken.
 *
 * F9: the restore of a lost policy skips a subject that has moved since the backup, if it is open in its new home and
 * no home on the way can have lost its keys. Writing them would undo deletions in a policy that was not lost. */
#include "base/time_units.h"
#include "policy/subject/alias.h"
#include "policy/backup/need.h"
#include "policy/map/inventory.h"
#include "policy/map/versions.h"
#include "policy/map/restore_waiting.h"
#include "policy/restore/unfilled.h"
#include "server/daemon/restore/writer_internal.h"
#include "server/node/residency.h"
#include "wire/alias.h"
#include "wire/subject.h"

enum { CLOCK_SLACK_S = 60 }; /* A subject's id has the directory's time, and the map has meta's. */

/* --- what a row needs --------------------------------------------------------------------------------------- */

static bool awaits(struct restore_writer *writer, uint64_t policy, uint64_t hash_first, uint64_t hash_last)
{
	for (size_t i = 0; i < writer->ticket.uncollected_count; i++) {
		const struct uncollected_shard *shard = &writer->ticket.uncollected[i];

		if (shard->policy == policy && shard->hash_first <= hash_last && hash_first <= shard->hash_last) {
			writer->awaited = *shard;
			return true;
		}
	}
	return false;
}

/* F7: the subject may have moved to any of its binding's homes, and been erased there. */
static bool awaits_home(struct restore_writer *writer, const struct map_binding *binding, uint64_t hash)
{
	for (unsigned i = 0; !writer->request->skips_lost_exclusions && i < binding->among_count; i++)
		if (awaits(writer, binding->among[i], hash, hash))
			return true;
	return false;
}

/* A claim of an alias checks the index of every subject binding. */
static bool awaits_alias_index(struct restore_writer *writer)
{
	for (const struct map_binding *at = NULL; (at = alias_next_binding(writer->map, at)) != NULL;)
		if (awaits(writer, at->directory, 0, UINT64_MAX))
			return true;
	return false;
}

static bool is_confirmed(const struct restore_writer *writer, const struct policy *home, struct hash128 subject)
{
	return writer->confirmed_ticket == writer->ticket.id && writer->confirmed.policy == home->id &&
	       hash128_equal(writer->confirmed.hash, subject);
}

static enum restore_probe marker_probe(struct restore_writer *writer, const struct map_binding *binding,
	const struct policy *home, struct hash128 subject)
{
	if (strcmp(home->name, writer->origin->name) != 0 && awaits(writer, home->id, subject.low, subject.low))
		return PROBE_IMPOSSIBLE;
	/* Without the fence, the subject could move and be erased between the probe and the write. */
	if (awaits_home(writer, binding, subject.low))
		return map_feature(writer->map, FEATURE_RESTORE_FENCE) ? PROBE_SAME_MARKER : PROBE_IMPOSSIBLE;
	return awaits(writer, binding->directory, subject.low, subject.low) ? PROBE_OPEN_MARKER : PROBE_NONE;
}

enum restore_probe restore_probe_for_key(struct restore_writer *writer, const struct map_binding *binding,
	const struct policy *home, struct hash128 subject, const struct restore_row *row)
{
	if (binding->subject == SUBJECT_NONE)
		return PROBE_NONE;
	enum restore_probe probe =
		is_confirmed(writer, home, subject) ? PROBE_NONE : marker_probe(writer, binding, home, subject);

	if (probe == PROBE_NONE && key_is_alias_row(row->key) && awaits_alias_index(writer))
		probe = PROBE_ROWS;
	return probe != PROBE_NONE && row->history.probe_failed ? PROBE_IMPOSSIBLE : probe;
}

enum restore_probe restore_probe_for_entry(struct restore_writer *writer, const struct map_binding *binding,
	const struct policy *home, struct hash128 subject, const struct restore_row *row)
{
	const bool from_home = row->history.subject_id != 0;
	enum restore_probe probe = PROBE_NONE;

	if (from_home)
		probe = marker_probe(writer, binding, home, subject);
	else if (awaits(writer, binding->directory, subject.low, subject.low))
		probe = PROBE_IMPOSSIBLE;
	else if (awaits_home(writer, binding, subject.low))
		probe = PROBE_ROWS;
	return probe != PROBE_NONE && row->history.probe_failed ? PROBE_IMPOSSIBLE : probe;
}

/* With --overwrite, --prefix or --subject, the operator asks for the backup's state. */
static bool fills_lost_policy(const struct restore_writer *writer)
{
	return writer->request->selection.scope == RESTORE_ALL && !writer->request->overwrite &&
	       memcmp(writer->map->cluster, writer->rules->cluster, sizeof(writer->map->cluster)) == 0 &&
	       policy_is_lost(writer->map, writer->origin->name);
}

/* The policy then served without its backed-up keys, so a move need not have taken them along. */
static bool was_emptied_before_loss(const struct restore_writer *writer)
{
	const struct inherited_policy *entry = inventory_policy_by_name(writer->map, writer->origin->name);

	return entry->emptied && entry->intact_backup < entry->lost_backup;
}

enum restore_probe restore_probe_for_move(
	struct restore_writer *writer, const struct policy *home, struct hash128 subject, const struct restore_row *row)
{
	struct subject today;

	if (row->history.new_home_may_lack || !fills_lost_policy(writer) || was_emptied_before_loss(writer))
		return PROBE_NONE;
	if (subject_of_key(writer->map, row->key, &today) != SUBJECT_KEY_USER || !hash128_equal(today.hash, subject))
		return PROBE_NONE; /* The binding has been removed or replaced. */
	return awaits(writer, home->id, subject.low, subject.low) ? PROBE_IMPOSSIBLE : PROBE_NEW_HOME;
}

void restore_hold_back(struct restore_writer *writer, const struct restore_row *row)
{
	const struct uncollected_shard *shard = &writer->awaited;
	struct restore_progress *progress = writer->progress;
	struct text cause;

	if (row->history.alias_exists) {
		progress->counts[RESTORE_UNCHANGED]++;
		return;
	}
	restore_count_refused(writer, row, "%s", "");
	if (restore_held_back(progress))
		return;
	progress->status = STATUS_QUORUM_UNAVAILABLE;
	text_init(&cause, progress->cause, sizeof(progress->cause));
	text_add(&cause, backup_need_of(writer->map, shard->policy) != BACKUP_NEED_DIRECTORY
				 ? "some subjects are waiting for a home that may have moved or erased them: "
				 : "some subjects or aliases are waiting for their directory: ");
	outage_describe(&writer->ticket.outage, writer->map, (struct outage_group){ shard->policy, shard->id }, &cause);
}

/* --- probes ------------------------------------------------------------------------------------------------- */

/* Addressed like a directory entry, so that it goes straight to the home's shard. */
static void read_marker(struct restore_writer *writer, struct restore_batch *batch, struct bytes row_key)
{
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct subject subject;
	const enum subject_match match = subject_of_key(writer->map, row_key, &subject);

	assert(match == SUBJECT_KEY_USER || match == SUBJECT_KEY_RESERVED);
	restore_start_call(writer, &batch->calls,
		&(struct restore_route){ .policy = batch->route.policy, .entries = true }, 0,
		(struct restore_call){
			.operation = OPERATION_GET, .key = subject_row_key(&subject, SUBJECT_ROW_MARKER, key) });
}

void restore_send_probe(struct restore_writer *writer, struct restore_batch *batch)
{
	struct restore_cursor rows = restore_batch_rows(batch);
	struct restore_row row;

	if (batch->route.probe == PROBE_ROWS) {
		restore_send_reads(writer, batch);
		return;
	}
	batch->reads = true;
	if (restore_batch_next(&rows, &row))
		read_marker(writer, batch, row.key);
	restore_enqueue(writer, batch);
}

/* Whether any version of the home's rules may have allowed a replica in this place. `then` is its backed-up version, or
 * NULL. */
static bool may_have_served(
	const struct cluster_map *map, const struct policy *home, const struct policy *then, const struct place *place)
{
	struct site site;

	if (!map_site(map, place, &site))
		return true;
	return policy_may_have_stored(map, home, &site) || (then != NULL && residency_allows_disk(then, &site, true));
}

/* A shard that was recovered from a lost quorum may have forgotten a move, before the backup or after it. Its own
 * record of that survives neither a split nor a merge, but every recovery marks a node as lost. Only a subject that was
 * created after that node had left the cluster is known to be unaffected. */
static bool may_have_been_recovered(
	const struct cluster_map *map, uint64_t home_id, const struct policy *then, uint64_t subject_id)
{
	const struct policy *home = map_policy_find(map, home_id);
	bool found = home == NULL;

	for (uint32_t i = 0; !found && i < map->node_count; i++)
		found = map->nodes[i].lost && may_have_served(map, home, then, &map->nodes[i].place);
	for (uint32_t i = 0; !found && i < map->former_count; i++) {
		const struct map_former *former = &map->formers[i];
		const bool follows_dropped_records = i == 0 && map->former_count == MAP_FORMERS_MAX;

		if (backup_cut_us(subject_id) > former->gone_us + CLOCK_SLACK_S * SECOND_US)
			continue;
		found = follows_dropped_records ||
			(!former->never_lost && may_have_served(map, home, then, &former->place));
	}
	return found;
}

/* Whether a home of the batch's subject, other than the restored one, may have lost it. */
static bool another_home_may_have_lost(const struct restore_writer *writer, const struct restore_batch *batch)
{
	const struct cluster_map *map = writer->map;
	struct restore_cursor rows = restore_batch_rows(batch);
	struct restore_row row = { 0 };
	const struct map_binding *binding = restore_batch_next(&rows, &row) ? map_binding_of(map, row.key) : NULL;
	bool found = binding == NULL;

	for (unsigned i = 0; !found && i < binding->among_count; i++) {
		const struct policy *home = map_policy_find(map, binding->among[i]);

		found = home != NULL && strcmp(home->name, writer->origin->name) != 0 &&
			(policy_is_emptied(map, home->name) ||
				may_have_been_recovered(map, home->id, NULL, row.history.subject_id));
	}
	return found;
}

/* F9: a home that has lost a subject gets an open marker back from the cluster check, and may then move the subject on
 * without its keys. */
static bool new_home_has_keys(
	const struct restore_writer *writer, const struct restore_batch *batch, const struct subject_marker *marker)
{
	const struct restore_history *backed_up = &batch->histories[0];
	const uint32_t after_one_move = backed_up->left != 0 ? backed_up->generation : (backed_up->generation + 1) | 1;
	const bool is_same = marker->id == backed_up->subject_id;

	if ((!is_same || marker->generation != after_one_move) && another_home_may_have_lost(writer, batch))
		return false;
	if (batch->calls.at[0].version == backed_up->arrived)
		return true;
	/* A legal hold rewrites the marker unchanged, whereas the check renews its deadline (J8). That also shows a
	 * shard that started empty because of damage, without a lost node. */
	return is_same &&
	       marker->keep_until_us <=
		       backup_cut_us(backed_up->arrived) + SUBJECT_CLAIM_US + CLOCK_SLACK_S * SECOND_US &&
	       !may_have_been_recovered(writer->map, batch->route.policy, NULL, marker->id);
}

/* F8: an erasure changes the subject's id, and every attempt to move it raises the generation. */
static bool marker_confirms(
	const struct restore_writer *writer, const struct restore_batch *batch, const struct restore_history *backed_up)
{
	struct subject_marker marker;

	if (batch->calls.at[0].status != STATUS_OK ||
		subject_marker_decode(batch->calls.at[0].value, &marker) != STATUS_OK || marker.state != SUBJECT_OPEN)
		return false;
	if (batch->route.probe == PROBE_NEW_HOME)
		return new_home_has_keys(writer, batch, &marker);
	return batch->route.probe == PROBE_OPEN_MARKER ||
	       (marker.id == backed_up->subject_id && marker.generation == backed_up->generation &&
		       !may_have_been_recovered(writer->map, batch->route.policy, writer->origin, marker.id));
}

bool restore_finish_probe(struct restore_writer *writer, const struct restore_batch *batch)
{
	assert(batch->reads && batch->route.probe != PROBE_NONE); /* F8 */
	const bool confirmed = batch->route.probe != PROBE_ROWS && marker_confirms(writer, batch, &batch->histories[0]);

	if (batch->route.probe == PROBE_NEW_HOME) {
		writer->success_ns = restore_now(writer);
		return confirmed;
	}
	if (!confirmed || batch->route.entries) /* Otherwise the writes that follow show whether the job advances. */
		writer->success_ns = restore_now(writer);
	/* The read began after the batch's ticket was taken, so that ticket's fence covers every later change. */
	if (confirmed) {
		writer->confirmed = batch->route;
		writer->confirmed_ticket = batch->ticket;
	}
	return confirmed;
}

static bool is_from_job_time(const struct restore_writer *writer, uint64_t version)
{
	const uint64_t written_us = backup_cut_us(version);

	return written_us >= writer->progress->started_us && written_us <= writer->port->moment.wall_us;
}

/* A text row other than the backup's may come from a restore that stopped before the index row. So the alias waits for
 * the directory, and is held back if this job may have written the row. */
static enum status route_found_alias(struct restore_writer *writer, struct restore_row *row, uint64_t version)
{
	if (version == row->history.version) {
		writer->progress->counts[RESTORE_UNCHANGED]++;
		return STATUS_OK;
	}
	row->history.probe_failed = true;
	row->history.alias_exists = !is_from_job_time(writer, version);
	return restore_route_again(writer, row, false);
}

enum status restore_route_probed(struct restore_writer *writer, struct restore_row *row)
{
	const struct restore_review *review = &writer->review;
	const struct restore_batch *batch = review->batch;
	const bool of_rows = batch->route.probe == PROBE_ROWS;
	const bool found = of_rows ? batch->calls.at[review->rows.next - 1].status == STATUS_OK : review->confirmed;

	if (batch->route.probe == PROBE_NEW_HOME) { /* F9 */
		if (found && restore_is_upload_row(row->key))
			restore_large_give_up(writer, row->key);
		row->history.new_home_may_lack = !found;
		return found ? STATUS_OK : restore_route_again(writer, row, false);
	}
	if (found && batch->route.entries) /* The subject exists, so it needs no new entry. */
		return STATUS_OK;
	if (found && of_rows)
		return route_found_alias(writer, row, batch->calls.at[review->rows.next - 1].version);
	row->history.probe_failed = !found;
	return restore_route_again(writer, row, batch->route.entries);
}
