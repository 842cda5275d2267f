/* Judges each row of a restore by the exclusions, and chooses its batch by today's map. A row passes through here again
 * whenever its batch fails. */
#include "base/large_key.h"
#include "base/time_units.h"
#include "client/routing/router.h"
#include "policy/map/reach.h"
#include "replication/subject/hold_edit.h"
#include "server/daemon/restore/writer_internal.h"
#include "storage/backup/rules.h"
#include "wire/alias.h"
#include "wire/subject.h"
#include "wire/txn.h"

enum { OPEN_BYTES_MAX = 16 << 20 }; /* In batches that are still filling. */
/* The pause doubles with each ticket, so a row waits 6.3 s for an election. It gives up on a shard whose nodes do not
 * answer at the first ticket after HOME_DOWN_S. */
enum { HOME_PAUSE_MS = 100, HOME_TICKETS_MAX = 6, HOME_DOWN_S = 2, HOME_RECHECK_S = 5 };

enum status restore_adopt_map(struct restore_writer *writer, struct cluster_map *map)
{
	const size_t count = 2 * (size_t)map->shard_count + 1;
	struct restore_batch **open = calloc(count, sizeof(*open));
	if (open == NULL) {
		backup_rules_free(map);
		return backup_no_memory(writer->error);
	}
	restore_send_all_open(writer);
	free(writer->open);
	backup_rules_free(writer->map);
	writer->open = open;
	writer->open_count = count;
	writer->map = map;
	writer->maps++;
	backup_exclusions_set_destination(writer->exclusions, map);
	writer->same_secret = memcmp(map->hash_secret, writer->rules->hash_secret, sizeof(map->hash_secret)) == 0;
	const struct policy *namesake = map_policy_by_name(map, writer->origin->name);
	writer->has_owners = writer->origin->owners.count > 0 || (namesake != NULL && namesake->owners.count > 0);
	writer->closed = namesake != NULL && policy_is_closed(map, namesake) ? namesake->id : 0;
	memset(writer->verdicts, VERDICT_UNKNOWN, sizeof(writer->verdicts));
	return STATUS_OK;
}

/* A chunk never changes, so it is written by itself and without a comparison. */
static enum status send_chunk(
	struct restore_writer *writer, const struct restore_route *route, const struct restore_row *row)
{
	struct restore_batch *batch = restore_batch_new(route, writer->ticket.id);

	if (batch == NULL || !restore_batch_append(batch, row)) {
		restore_batch_free(writer, batch);
		return backup_no_memory(writer->error);
	}
	restore_large_note_lease(writer, row->key, route);
	restore_send_write(writer, batch);
	return STATUS_OK;
}

static enum status put_in_batch(
	struct restore_writer *writer, struct restore_route route, uint64_t hash, const struct restore_row *row)
{
	size_t slot = writer->open_count - 1;

	assert(route.probe != PROBE_IMPOSSIBLE); /* F7 */
	if (route.shard != 0) {
		const struct map_shard *shard = router_shard_at(writer->map, route.policy, hash);

		if (shard == NULL)
			return backup_fail(writer->error, STATUS_QUORUM_UNAVAILABLE, "a policy has no shards");
		route.shard = shard->id;
		slot = 2 * (size_t)(shard - writer->map->shards) + route.entries;
	}
	struct restore_batch *batch = writer->open[slot];
	if (batch != NULL &&
		(batch->count == TXN_KEYS_MAX || row->history.alone || batch->histories[0].alone ||
			batch->parts.size + restore_row_size(row) > writer->window.batch_bytes ||
			batch->route.policy != route.policy || batch->route.probe != route.probe ||
			batch->route.entries != route.entries || !hash128_equal(batch->route.hash, route.hash)))
		restore_send_open(writer, slot);
	if (writer->open[slot] == NULL)
		writer->open[slot] = restore_batch_new(&route, writer->ticket.id);
	batch = writer->open[slot];
	const size_t before = batch != NULL ? batch->parts.size : 0;
	if (batch == NULL || !restore_batch_append(batch, row))
		return backup_no_memory(writer->error);
	writer->open_bytes += batch->parts.size - before;
	if (writer->open_bytes > OPEN_BYTES_MAX)
		restore_send_all_open(writer);
	return STATUS_OK;
}

/* A planned binding takes over the keys that are under today's, so a dry run compares them where they are now. */
static enum status compare_planned(
	struct restore_writer *writer, const struct map_binding *planned, const struct restore_row *row)
{
	const struct map_binding *now = map_binding_of(writer->map, row->key);
	const struct policy *policy =
		now != NULL && now->subject == SUBJECT_NONE ? map_policy_find(writer->map, now->policy) : NULL;

	if (policy != NULL && planned->subject == SUBJECT_NONE && restore_approves(writer, policy))
		return put_in_batch(
			writer, (struct restore_route){ .policy = policy->id, .shard = 1 }, hash_key(row->key), row);
	restore_count_written(writer, false, row);
	return STATUS_OK;
}

static enum status route_key(struct restore_writer *writer, const struct restore_row *row, const char *moved_to)
{
	bool planned;
	const struct map_binding *binding = restore_binding_of(writer, row->key, &planned);
	struct subject subject = { 0 };

	if (binding == NULL) {
		restore_count_refused(writer, row, "no binding covers a key; bind its prefix to a policy");
		return STATUS_OK;
	}
	if (binding->subject != SUBJECT_NONE &&
		subject_in_binding(writer->map, binding, row->key, &subject) != SUBJECT_KEY_USER) {
		restore_count_refused(writer, row, "a key is now under a subject binding, but names no subject");
		return STATUS_OK;
	}
	const struct policy *policy = restore_choose_policy(writer, binding, planned, row, moved_to);

	if (policy == NULL)
		return STATUS_OK;
	if (planned)
		return compare_planned(writer, binding, row);
	const struct restore_route route = { .policy = policy->id,
		.shard = binding->subject == SUBJECT_NONE,
		.hash = subject.hash,
		.probe = restore_probe_for_key(writer, binding, policy, subject.hash, row) };
	struct restore_row dated = *row;

	dated.keeps_version = policy->retain_s != 0 && !key_is_internal(row->key); /* RT4 */
	if (route.probe != PROBE_NONE)
		return route.probe == PROBE_IMPOSSIBLE ? STATUS_NOT_LEADER : put_in_batch(writer, route, 0, &dated);
	if (key_is_alias_row(row->key))
		return restore_alias_start(writer, &route, row);
	return restore_is_upload_row(row->key) ? send_chunk(writer, &route, row)
					       : put_in_batch(writer, route, hash_key(row->key), &dated);
}

/* An entry is named by a hash, so it can be copied only between equal bindings and secrets. Otherwise the subject's
 * first key creates it. A cluster without policies adopts the backup's secret. */
static enum status route_subject(
	struct restore_writer *writer, const struct subject *subject, struct restore_row row, const char *moved_to)
{
	const struct map_binding *then = subject->binding;
	const struct policy *former = map_policy_find(writer->rules, row.history.home);
	bool planned;
	const struct map_binding *now = restore_binding_of(writer, row.key, &planned);
	uint8_t key[SUBJECT_ROW_KEY_MAX], value[SUBJECT_ENTRY_SIZE];

	if ((!writer->same_secret && writer->map->policy_count > 0) || former == NULL || now == NULL ||
		now->subject != then->subject || now->prefix_size != then->prefix_size)
		return STATUS_OK;
	const struct policy *home =
		restore_listed_home(writer, now, planned, moved_to[0] != '\0' ? moved_to : former->name);

	if (home == NULL && moved_to[0] != '\0')
		restore_count_refused(writer, &row,
			"a subject has moved since the backup to policy %s; add it to the binding's among", moved_to);
	if (home != NULL && planned && subject_row_of(then, row.key) == SUBJECT_ROW_ENTRY)
		restore_count_written(writer, true, &row);
	if (home == NULL || planned)
		return STATUS_OK;
	struct restore_route route = { .entries = true,
		.probe = restore_probe_for_entry(writer, now, home, subject->hash, &row) };

	if (route.probe == PROBE_IMPOSSIBLE)
		return STATUS_NOT_LEADER;
	if (route.probe == PROBE_SAME_MARKER || route.probe == PROBE_OPEN_MARKER) {
		route.policy = home->id;
		route.hash = subject->hash;
	} else {
		route.policy = now->directory;
		route.shard = 1;
	}
	row.key = subject_row_key(subject, SUBJECT_ROW_ENTRY, key);
	row.value = subject_entry_encode(&(struct subject_entry){ .generation = 1, .home = home->id }, value);
	return put_in_batch(writer, route, subject->hash.low, &row);
}

/* LH6: an erasure that has run would otherwise run again, and delete the keys that were written since. One that had
 * begun has left none of its keys in the backup. Any other has run if an exclusion covers it. */
static enum status drop_finished_erasures(
	struct restore_writer *writer, struct backup_row stored, const char *home, struct hold_row *holds)
{
	for (uint32_t i = holds->erasure_count; i-- > 0;) {
		const struct deferred_erasure *erasure = &holds->erasures[i];
		struct backup_verdict verdict;

		if (erasure->kind == DEFERRED_SUBJECT) /* Its exclusion covers the hold row too. */
			continue;
		stored.key = erasure->name;
		const enum status status = (erasure->kind == DEFERRED_PREFIX ? backup_exclusions_judge_prefix
									     : backup_exclusions_judge_in)(
			writer->exclusions, &stored, home, &verdict, writer->error);

		if (status != STATUS_OK)
			return status;
		if (erasure->stage != DEFERRED_DUE || verdict.fate == BACKUP_FATE_ERASED)
			hold_drop_erasure(holds, i);
	}
	return STATUS_OK;
}

static __attribute__((noinline)) enum status route_holds(struct restore_writer *writer, const struct backup_row *stored,
	struct restore_row row, const char *home, const char *moved_to)
{
	uint8_t value[HOLD_ROW_SIZE_MAX];
	struct hold_row holds;

	if (!hold_row_decode(row.value, &holds)) {
		restore_count_refused(writer, &row, "a legal hold has an unknown format; upgrade this cluster");
		return STATUS_OK;
	}
	const enum status status = drop_finished_erasures(writer, *stored, home, &holds);

	if (status != STATUS_OK || holds.hold_count + holds.erasure_count == 0)
		return status;
	holds.restore = writer->request->overwrite && holds.hold_count > 0 ? writer->request->id : 0;
	row.value = hold_row_encode(&holds, value);
	return route_key(writer, &row, moved_to);
}

/* STATUS_NOT_LEADER: the row must wait for the shard `writer->awaited`. */
static enum status try_route(
	struct restore_writer *writer, const struct backup_row *stored, const struct restore_row *row)
{
	const struct policy *found = map_policy_find(writer->map, row->history.found_home);
	const char *home = found != NULL && restore_approves(writer, found) ? found->name : NULL;
	struct backup_verdict verdict;
	const enum status status =
		backup_exclusions_judge_in(writer->exclusions, stored, home, &verdict, writer->error);

	if (status != STATUS_OK)
		return status;
	if (verdict.fate == BACKUP_FATE_ERASED && stored->kind == BACKUP_ROW_KEY && !restore_is_upload_row(row->key))
		writer->progress->counts[RESTORE_EXCLUDED]++;
	if (verdict.fate != BACKUP_FATE_KEPT)
		return STATUS_OK;
	const bool has_moved =
		verdict.arrived != 0 && stored->kind == BACKUP_ROW_KEY && stored->subject.binding != NULL;
	const struct policy *new_home = has_moved ? map_policy_by_name(writer->map, verdict.home) : NULL;
	const enum restore_probe probe =
		new_home != NULL ? restore_probe_for_move(writer, new_home, stored->subject.hash, row) : PROBE_NONE;

	if (probe == PROBE_IMPOSSIBLE)
		return STATUS_NOT_LEADER;
	if (probe == PROBE_NEW_HOME) {
		const struct restore_route route = {
			.policy = new_home->id, .hash = stored->subject.hash, .probe = probe
		};
		struct restore_row probed = *row;

		probed.history.arrived = verdict.arrived;
		return put_in_batch(writer, route, 0, &probed);
	}
	if (key_is_hold_row(row->key))
		return route_holds(writer, stored, *row, home, verdict.home);
	return stored->kind == BACKUP_ROW_SUBJECT ? route_subject(writer, &stored->subject, *row, verdict.home)
						  : route_key(writer, row, verdict.home);
}

/* An election or a split leaves a shard uncollected for a moment, so a row first waits for a few more tickets. Once one
 * has waited in vain, the rows after it only take a ticket now and then, to notice that the shard is back. */
static unsigned tickets_to_wait(const struct restore_writer *writer)
{
	if (writer->gave_up_ns == 0)
		return HOME_TICKETS_MAX;
	return restore_now(writer) - writer->gave_up_ns >= HOME_RECHECK_S * SECOND_NS;
}

enum status restore_route_waiting(struct restore_writer *writer)
{
	struct waiting_row *waiting = &writer->waiting;
	const uint64_t now_ns = restore_now(writer);

	if (!restore_knows_space(writer)) {
		restore_ask_for_space(writer);
		return STATUS_OK;
	}
	const enum status status = try_route(writer, &waiting->stored, &waiting->row);

	waiting->waits = false;
	if (waiting->taken > 0)
		writer->gave_up_ns = status == STATUS_NOT_LEADER ? now_ns : 0;
	if (status != STATUS_NOT_LEADER)
		return status;
	if (waiting->taken == 0) {
		waiting->tickets = tickets_to_wait(writer);
		waiting->down_ns = now_ns + HOME_DOWN_S * SECOND_NS;
	}
	if (waiting->taken == waiting->tickets || (writer->awaited.down && now_ns >= waiting->down_ns)) {
		restore_hold_back(writer, &waiting->row);
		return STATUS_OK;
	}
	writer->refresh.pause_until_ns = now_ns + (HOME_PAUSE_MS * MS_NS << waiting->taken++);
	writer->refresh.map = writer->refresh.ticket = waiting->waits = true;
	return STATUS_OK;
}

static enum status route(struct restore_writer *writer, const struct backup_row *stored, const struct restore_row *row)
{
	assert(!writer->waiting.waits && writer->ticket.id != 0);
	writer->waiting = (struct waiting_row){ true, *stored, *row, .taken = 0 };
	return restore_route_waiting(writer);
}

enum status restore_route_new(struct restore_writer *writer, const struct backup_row *row)
{
	return route(writer, row,
		&(struct restore_row){ .key = row->key,
			.value = row->value,
			.expires_us = row->expires_us,
			.large = row->large,
			.history = { row->version, row->home, row->left, row->destination,
				.subject_id = row->subject_id, .generation = row->generation } });
}

enum status restore_route_again(struct restore_writer *writer, const struct restore_row *row, bool entry)
{
	struct backup_row stored = { .kind = entry ? BACKUP_ROW_SUBJECT : BACKUP_ROW_KEY,
		.key = row->key,
		.version = row->history.version,
		.home = row->history.home,
		.left = row->history.left,
		.destination = row->history.destination };
	const enum subject_match match = subject_of_key(writer->rules, row->key, &stored.subject);

	assert(entry == (match == SUBJECT_KEY_RESERVED));
	return route(writer, &stored, row);
}
