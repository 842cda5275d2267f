/* server/node/erasure/erasure.c: see server/erasure.h. Two replicas are compacted at a time, and the journal is emptied
 * once for all that wait for it: the work is bounded by the slowest disk, not by how many shards there are. */
#include "server/node/erasure/erasure.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/json_writer.h"
#include "base/log.h"
#include "base/text.h"
#include "base/time_units.h"
#include "policy/map/subject_binding.h"
#include "server/node/closed.h"
#include "server/node/erasure/demand.h"
#include "server/node/erasure/journal.h"
#include "server/node/erasure/kept_copy.h"
#include "server/node/ledger/node_ledger.h"
#include "server/node/core.h"
#include "server/node/node_job.h"
#include "server/node/replica_batch.h"
#include "server/replica/erasure/erase.h"
#include "server/replica/erasure/records.h"
#include "server/replica/feed/queue.h"
#include "server/replica/erasure/obsolete.h"
#include "server/replica/placement/split_point.h"
#include "storage/disk.h"
#include "storage/engine/engine_deletions.h"
#include "storage/journal/journal.h"
#include "storage/salvage.h"

enum { LOOK_MS = 500, FLUSH_POLL_MS = 10, STORE_MS = 1000, COMPACTING_MAX = 2, PERIODIC_SOON_S = 600 };

static int64_t now_of(const struct node *node)
{
	return (int64_t)node_now_ns(node);
}

/* By the rules in force; of a policy that is gone, or while the map of before a start is not back yet or comes back by
 * older ones, by the last that the ledger has. */
static uint32_t within_s(const struct node *node, uint64_t policy_id)
{
	const struct policy *policy = map_policy_find(node_map_in_force(node), policy_id);
	uint64_t recorded_epoch;
	uint32_t recorded_s = node_ledger_erase_within_s(node, policy_id, &recorded_epoch);

	if (policy != NULL && (recorded_s == 0 || policy->epoch >= recorded_epoch))
		return policy->erase_within_s;
	return recorded_s != 0 ? recorded_s : ERASE_WITHIN_S_DEFAULT;
}

static void look_by(struct node *node, int64_t at_ns)
{
	uint64_t at = at_ns < now_of(node) ? node_now_ns(node) : (uint64_t)at_ns;

	if (at < erasure_state(node)->next_ns)
		erasure_state(node)->next_ns = at;
}

static void check_store(struct node *node, enum status status)
{
	erasure_state(node)->dirty |= status != STATUS_OK;
	if (status == STATUS_OK || status == STATUS_NO_SPACE || status == STATUS_CANCELLED)
		return; /* without room: tried again; what is owed is done meanwhile */
	node_fail(node, status, "cannot write the list of pending erasures (file ERASURES)");
}

/* Hands the records to the writer. They are durable after the next store_posted(). */
static void post(struct node *node)
{
	check_store(node, erasures_post(&erasure_state(node)->writer, &erasure_state(node)->owed));
}

/* Blocks. Any thread may call it. */
static enum status store_posted(void *node)
{
	return erasures_store_posted(&erasure_state(node)->writer);
}

static void begin_store(struct node *node)
{
	erasure_state(node)->stored_ns = node_now_ns(node);
	erasure_state(node)->dirty = false;
	post(node);
}

static void store(struct node *node)
{
	begin_store(node);
	check_store(node, store_posted(node));
}

/* The records reach the disk soon, and before any replica is flushed, created or removed. */
static void store_in_background(struct node *node)
{
	post(node);
	erasure_state(node)->dirty = true;
	look_by(node, now_of(node));
}

static void store_done(void *arg)
{
	struct node *node = arg;

	check_store(node, erasure_state(node)->storing.status);
	if (!erasure_state(node)->dirty)
		return;
	look_by(node, now_of(node));
	node_flush_wanted(node); /* The deadline has changed. */
}

static const struct pool_job_type store_type = { .run = store_posted, .done = store_done };

/* --- replicas that left ---------------------------------------------------------------------------------------------
 */

/* Notes the removal before it begins, so that it is never forgotten. */
static void erasure_leaving(struct node *node, const struct stored_replica *stored)
{
	struct erasure *erasure;

	if (erasures_get(&erasure_state(node)->owed, stored->replica, &erasure) != STATUS_OK) {
		log_warn("cannot record a replica's removal: too many erasures are pending",
			LOG_U("replica", stored->replica));
		return;
	}
	if (erasure->left)
		return; /* its removal was cut short by the end of a process: it counts from then */
	*erasure = (struct erasure){ .replica = stored->replica,
		.group = stored->group,
		.policy = stored->policy,
		.since_us = node_time(node).wall_us,
		.within_s = within_s(node, stored->policy),
		.size = stored->size,
		.left = true };
	store_in_background(node);
}

/* What the ledger has as removed and not as purged is owed, whoever removed it: a replica that was recorded and never
 * made; a record of a purge that was cut off by a crash, when ERASURES did not have the replica any more. */
void erasure_take_gone(struct node *node)
{
	struct ledger_gone gone;
	struct erasure *erasure;
	bool taken = false;

	for (uint32_t at = 0; node_ledger_gone(node, &at, &gone);) {
		erasure = erasures_find(&erasure_state(node)->owed, gone.replica);
		if (erasure != NULL && erasure->left)
			continue;
		if (erasures_get(&erasure_state(node)->owed, gone.replica, &erasure) != STATUS_OK)
			continue; /* the next start takes it */
		*erasure = (struct erasure){ .replica = gone.replica,
			.group = gone.group,
			.policy = gone.policy,
			.since_us = gone.removed_us,
			.within_s = within_s(node, gone.policy),
			.left = true };
		taken = true;
	}
	if (!taken)
		return;
	erasure_state(node)->dirty = true;
	look_by(node, now_of(node));
}

bool erasure_owed(const struct node *node)
{
	for (uint32_t i = 0; i < erasure_state(node)->owed.count; i++)
		if (erasure_pending(node, &erasure_state(node)->owed.at[i]))
			return true;
	return false;
}

static void erasure_left(struct node *node, uint64_t replica)
{
	struct erasure *erasure = erasures_find(&erasure_state(node)->owed, replica);

	if (erasure == NULL)
		return;
	erasure->removed = journal_erase(node_journal(node), &erasure->mark) == STATUS_OK;
	node_flush_wanted(node);
	look_by(node, now_of(node));
}

/* The one place where a purge ends: searched for, and not found. */
static void purge_finished(struct node *node, const struct erasure *erasure)
{
	uint64_t took_us =
		node_time(node).wall_us > erasure->since_us ? node_time(node).wall_us - erasure->since_us : 0;

	erasure_state(node)->finished++;
	erasure_state(node)->last_us = node_time(node).wall_us;
	erasure_state(node)->last_ms = took_us / 1000;
	log_info("purge finished", LOG_H("group", erasure->group), LOG_U("replica", erasure->replica),
		LOG_U("took_ms", took_us / 1000));
	node_ledger_purged(node, erasure->group, erasure->replica);
}

enum { SEARCH_MAX = 64 };

struct purge_search { /* a look at the files, on a thread that may block */
	struct pool_job pool;
	struct engine_shared *engines;
	char journal[DISK_PATH_MAX];
	uint64_t incarnation, replicas[SEARCH_MAX], files[SEARCH_MAX];
	struct journal_trace traces[SEARCH_MAX]; /* by rising group */
	uint32_t count, trace_count;
};

static enum status search_run(void *arg)
{
	struct purge_search *search = arg;

	for (uint32_t i = 0; i < search->count; i++) {
		const enum status status = engine_leftovers(search->engines, search->replicas[i], &search->files[i]);

		if (status != STATUS_OK)
			return status;
	}
	return journal_search(search->journal, search->incarnation, search->traces, search->trace_count);
}

static uint64_t records_found(const struct purge_search *search, uint64_t group)
{
	for (uint32_t i = 0; i < search->trace_count; i++) {
		if (search->traces[i].group == group)
			return search->traces[i].found;
	}
	return 0;
}

static void search_judge(struct node *node, const struct purge_search *search, uint32_t at)
{
	struct erasure *erasure = erasures_find(&erasure_state(node)->owed, search->replicas[at]);
	uint64_t records;

	if (erasure == NULL)
		return;
	records = records_found(search, erasure->group);
	if (search->pool.status == STATUS_OK && search->files[at] == 0 && records == 0) {
		purge_finished(node, erasure);
		erasures_drop(&erasure_state(node)->owed, search->replicas[at]);
		return;
	}
	log_warn("data of a removed replica is still on disk", LOG_H("group", erasure->group),
		LOG_U("replica", erasure->replica), LOG_U("files", search->files[at]), LOG_U("records", records),
		LOG_S("status", status_name(search->pool.status)));
	erasure->removed = false; /* once more */
}

/* It is judged in the next turn: when that is, is told of the purge. */
static void search_done(void *arg)
{
	struct purge_search *search = arg;
	struct node *node = search->pool.node;

	erasure_state(node)->ended = search;
	erasure_state(node)->next_ns = 0;
	node_flush_wanted(node); /* whoever owns the loop looks at the deadline anew */
}

static const struct pool_job_type search_type = { .run = search_run, .done = search_done };

static void search_end(struct node *node)
{
	struct purge_search *search = erasure_state(node)->ended;

	if (search == NULL)
		return;
	erasure_state(node)->checking = false;
	erasure_state(node)->ended = NULL;
	for (uint32_t i = 0; i < search->count; i++)
		search_judge(node, search, i);
	free(search);
	store_in_background(node);
}

static void search_add(struct node *node, struct purge_search *search, const struct erasure *erasure)
{
	uint32_t at = search->trace_count;

	search->replicas[search->count++] = erasure->replica;
	for (uint32_t i = 0; i < search->trace_count; i++) {
		if (search->traces[i].group == erasure->group)
			return; /* it was here twice */
	}
	for (; at > 0 && search->traces[at - 1].group > erasure->group; at--)
		search->traces[at] = search->traces[at - 1];
	/* While the group lives here again, what was written since is another replica's. */
	const bool is_back = node_replica_of(node, erasure->group) != 0 || replica_batch_has(node, erasure->group);

	search->traces[at] = (struct journal_trace){ .group = erasure->group,
		.upto = is_back ? journal_erased_segment(node_journal(node)) : UINT64_MAX };
	search->trace_count++;
}

/* For all whose segments are gone, as the journal says. */
static void search_begin(struct node *node)
{
	const struct erasures *owed = &erasure_state(node)->owed;
	struct purge_search *search = calloc(1, sizeof(*search));
	struct text path;

	if (search == NULL)
		return;
	search->engines = node_engines(node);
	search->incarnation = node_identity(node)->incarnation;
	text_init(&path, search->journal, sizeof(search->journal));
	text_add(&path, node_data_path(node));
	text_add(&path, "/journal");
	for (uint32_t i = 0; i < owed->count && search->count < SEARCH_MAX; i++) {
		if (owed->at[i].left && owed->at[i].removed && journal_erased(node_journal(node), owed->at[i].mark))
			search_add(node, search, &owed->at[i]);
	}
	if (search->count == 0) {
		free(search);
		return;
	}
	erasure_state(node)->checking = true;
	node_job_start(&search->pool, node, NULL, &search_type, search);
}

static bool still_hosted(const struct node *node, const struct erasure *erasure)
{
	return node_replica_of(node, erasure->group) == erasure->replica;
}

bool erasure_pending(const struct node *node, const struct erasure *erasure)
{
	return erasure->left && !still_hosted(node, erasure);
}

static void look_at_left(struct node *node)
{
	struct erasures *owed = &erasure_state(node)->owed;

	search_end(node);
	for (uint32_t i = 0; i < owed->count && !node_failed(node); i++) {
		struct erasure *erasure = &owed->at[i];
		uint64_t due_us = erasure->since_us + (uint64_t)erasure->within_s * 1000000;

		if (!erasure_pending(node, erasure))
			continue;
		look_by(node, now_of(node) + LOOK_MS * SIGNED_MS_NS);
		if (!erasure->late && node_time(node).wall_us > due_us) {
			erasure->late = true;
			erasure_state(node)->late++;
			log_warn("purge is overdue", LOG_H("group", erasure->group), LOG_U("replica", erasure->replica),
				LOG_U("within_s", erasure->within_s));
		}
		erasure_state(node)->awaits_journal = true;
		if (!erasure->removed && !replica_batch_has(node, erasure->group))
			erasure_left(node, erasure->replica); /* without memory before, or by an earlier process */
	}
	if (!erasure_state(node)->checking)
		search_begin(node);
}

/* --- what was deleted in those that stay -----------------------------------------------------------------------------
 */

static uint64_t last_of(const struct node *node, const struct hosted *hosted)
{
	return group_status(driver_group(hosted->driver), node_now_ns(node)).last;
}

/* What is there was deleted under rules that left it longer: until then it may stay, or as long as it may by the new
 * ones if that is sooner. */
static void shorten(struct node *node, struct cleanliness *clean, uint32_t before_s, uint32_t after_s)
{
	int64_t since_ns = clean->since_ns + ((int64_t)before_s - (int64_t)after_s) * SIGNED_SECOND_NS;

	clean->within_s = after_s;
	if (after_s >= before_s)
		return;
	const int64_t owed_ns = clean->debt.since_ns + (since_ns - clean->since_ns);
	clean->debt.since_ns = owed_ns < now_of(node) ? owed_ns : now_of(node);
	clean->since_ns = since_ns < now_of(node) ? since_ns : now_of(node);
	erasure_state(node)->dirty = true;
}

/* A debt that a crash kept out of ERASURES matters only if it becomes overdue before its entry is replayed. */
static void search_tail_if_overdue(struct node *node, struct hosted *hosted)
{
	struct cleanliness *clean = hosted->clean;

	if (clean->debt.owed || clean->tail_searched ||
		now_of(node) <= clean->since_ns + clean->within_s * SIGNED_SECOND_NS)
		return;
	const uint64_t last = last_of(node, hosted);

	clean->tail_searched = true;
	clean->debt.owed =
		driver_tail_makes_obsolete(hosted->driver, clean->found_index < last ? clean->found_index : last);
	erasure_state(node)->dirty |= clean->debt.owed;
}

static void clean_begin(struct node *node, struct hosted *hosted)
{
	const struct erasure *erasure = erasures_find(&erasure_state(node)->owed, driver_replica_id(hosted->driver));
	uint64_t ago_us = 0;

	if (erasure != NULL && !erasure->left && node_time(node).wall_us > erasure->since_us)
		ago_us = node_time(node).wall_us - erasure->since_us;
	if (ago_us > (uint64_t)ERASE_WITHIN_S_MAX * 1000000)
		ago_us = (uint64_t)ERASE_WITHIN_S_MAX * 1000000;
	*hosted->clean = (struct cleanliness){ .known = true,
		.since_ns = now_of(node) - (int64_t)ago_us * 1000,
		.clean_index = UINT64_MAX,
		.found_index = last_of(node, hosted),
		.newcomer = hosted->clean->newcomer };
	hosted->clean->debt = (struct erase_debt){ .owed = erasure != NULL ? !erasure->owes_nothing
									   : erasure_state(node)->records_lost,
		.since_ns = hosted->clean->since_ns };
	shorten(node, hosted->clean, erasure != NULL && !erasure->left ? erasure->within_s : 0,
		within_s(node, hosted->policy));
	search_tail_if_overdue(node, hosted);
	if (erasure == NULL)
		erasure_state(node)->dirty = true; /* from now on there is a record of it */
}

/* Since when it is clean, as a record for the next process. */
static void clean_record(struct node *node, const struct hosted *hosted)
{
	struct erasure *erasure;
	int64_t ago_us = (now_of(node) - erase_debt_start_ns(hosted)) / 1000;

	if (erasures_get(&erasure_state(node)->owed, driver_replica_id(hosted->driver), &erasure) != STATUS_OK ||
		erasure->left)
		return;
	erasure->group = hosted->group;
	erasure->policy = hosted->policy;
	erasure->within_s = hosted->clean->within_s;
	erasure->owes_nothing = !hosted->clean->debt.owed && node_identity(node)->feature_level >= FEATURE_ERASE_DEBT;
	erasure->since_us = node_time(node).wall_us > (uint64_t)ago_us ? node_time(node).wall_us - (uint64_t)ago_us : 0;
}

/* Before a replica is closed: notes what it owes, which it takes up again when it is reopened. */
static void erasure_closing(struct node *node, struct hosted *hosted)
{
	if (driver_is_witness(hosted->driver) || hosted->policy == 0)
		return;
	if (!hosted->clean->known)
		clean_begin(node, hosted);
	(void)erase_debt_update(hosted, now_of(node));
	clean_record(node, hosted);
	erasure_state(node)->dirty = true;
	look_by(node, now_of(node));
}

void erasure_store(struct node *node)
{
	if (!erasure_state(node)->dirty)
		return;
	store(node);
	erasure_state(node)->dirty = true; /* The records of the other replicas are still to be updated. */
}

/* NULL unless the closed replica may hold deleted or overwritten data. */
static struct erasure *closed_debt(const struct node *node, const struct closed_replica *closed)
{
	struct erasure *erasure = erasures_find(&erasure_state(node)->owed, closed->replica);

	return erasure != NULL && !erasure->left && !erasure->owes_nothing ? erasure : NULL;
}

/* Nothing can be erased in a closed replica, but its deadline runs. */
static void look_at_closed(struct node *node)
{
	for (size_t i = 0; i < node_closed_count(node); i++) {
		struct closed_replica *closed = node_closed_at(node, i);
		const struct erasure *erasure = closed_debt(node, closed);

		if (erasure == NULL || closed->late)
			continue;
		if (node_time(node).wall_us <= erasure->since_us + (uint64_t)erasure->within_s * 1000000) {
			look_by(node, now_of(node) + LOOK_MS * SIGNED_MS_NS);
			continue;
		}
		closed->late = true;
		erasure_state(node)->late++;
		log_warn("deleted values in a locked replica have stayed on disk for longer than erase_within",
			LOG_H("group", closed->group), LOG_U("within_s", erasure->within_s));
		node_ledger_overdue(node, closed->group, closed->replica);
	}
}

/* Any cleaning of the child that is under way concerns its empty engine, and must not count. */
bool erasure_inherit(struct node *node, struct hosted *child, struct hosted *parent)
{
	if (!parent->clean->known)
		clean_begin(node, parent);
	erasure_state(node)->dirty |= erase_debt_update(parent, now_of(node));
	*child->clean = (struct cleanliness){ .known = true,
		.since_ns = parent->clean->since_ns,
		.within_s = parent->clean->within_s,
		.debt = { .owed = parent->clean->debt.owed, .since_ns = parent->clean->debt.since_ns },
		.clean_index = UINT64_MAX };
	clean_record(node, child);
	const bool others_dirty = erasure_state(node)->dirty;
	store(node);
	const bool stored = !erasure_state(node)->dirty;
	erasure_state(node)->dirty = others_dirty || !stored;
	look_by(node, now_of(node));
	return stored;
}

static void clean_ended(struct node *node, struct hosted *hosted)
{
	struct cleanliness *clean = hosted->clean;

	if (!clean->doubtful && !clean->only_deleted)
		erase_debt_settle(hosted, now_of(node));
	clean->debt.owed_next = false;
	clean->deleted_index = clean->marked_index;
	clean->state = CLEANING_IDLE;
	clean->hurry = clean->on_demand = false;
	erasure_state(node)->cleaned++;
	if (clean->only_deleted) {
		look_by(node, now_of(node)); /* The periodic pass is still due at its time. */
		return;
	}
	clean->clean_index = clean->marked_index;
	if (clean->doubtful)
		return; /* not all that had been deleted before the mark */
	clean->since_ns = clean->marked_ns;
	clean->late = false;
	node_ledger_erased(node, hosted->group, driver_replica_id(hosted->driver));
	erasure_state(node)->dirty = true;
}

/* The end of a log at rest may not be known to be committed: whoever leads is asked. */
static void ask_leader(struct node *node, struct hosted *hosted)
{
	hosted->clean->asking = true;
	driver_refresh(hosted->driver);
	node_touch(node, hosted);
}

/* What an earlier process had in its log it may have applied: deletions that were known here, and are not again until
 * they are applied once more. */
static bool in_doubt(const struct node *node, const struct hosted *hosted)
{
	uint64_t last = last_of(node, hosted), found = hosted->clean->found_index;

	return driver_applied(hosted->driver) < (found < last ? found : last);
}

/* All that was in the log when it was marked is to be applied. What nobody says in time is committed is no deletion
 * here yet, unless it may have been one before a start: then what is applied is cleaned, and the rest goes on being
 * owed from when it was. */
static bool clean_engine(struct node *node, struct hosted *hosted, int64_t patience_ends_ns)
{
	struct cleanliness *clean = hosted->clean;
	uint64_t applied = driver_applied(hosted->driver), last = last_of(node, hosted);

	if (driver_engine_damaged(hosted->driver))
		return false; /* The pass follows the repair. */
	if (clean->marked_index > last)
		clean->marked_index = last; /* it was cut since */
	clean->doubtful = in_doubt(node, hosted);
	if (applied < clean->marked_index &&
		(now_of(node) < patience_ends_ns || (clean->doubtful && applied == clean->clean_index))) {
		ask_leader(node, hosted);
		return false;
	}
	clean->asking = false;
	if (applied < clean->marked_index)
		clean->marked_index = applied; /* what is cleaned; not all, when in doubt */
	(clean->only_deleted ? driver_erase_deleted : driver_erase)(hosted->driver, clean->marked_index);
	node_touch(node, hosted);
	return true;
}

static void mark(struct node *node, struct hosted *hosted)
{
	struct cleanliness *clean = hosted->clean;

	clean->marked_ns = now_of(node);
	clean->marked_index = last_of(node, hosted);
	clean->state = CLEANING_MARKED;
	if (driver_applied(hosted->driver) < clean->marked_index)
		ask_leader(node, hosted);
}

/* A replica that has just come was given the log from its beginning, if there still was one, and in it what was deleted
 * long before: by its own clock that would go a whole erase_within from now. So it is cleaned as soon as it has caught
 * up; by then it has little. What came as a snapshot has nothing of the kind. */
static void newcomer_look(struct node *node, struct hosted *hosted)
{
	struct cleanliness *clean = hosted->clean;

	if (driver_installed(hosted->driver)) {
		clean->newcomer = false;
	} else if (driver_fresh_ns(hosted->driver) == 0) {
		driver_refresh(hosted->driver);
		node_touch(node, hosted);
	} else {
		clean->newcomer = false;
		clean->hurry = true;
		mark(node, hosted);
	}
}

void erasure_hurry(struct node *node, struct hosted *hosted, uint64_t index, uint64_t before_ns)
{
	struct cleanliness *clean = hosted->clean;

	if (!clean->known || (clean->state != CLEANING_IDLE && clean->state != CLEANING_MARKED))
		return;
	if (clean->state == CLEANING_IDLE || clean->marked_index < index) {
		clean->marked_index = index;
		clean->marked_ns = (int64_t)before_ns > clean->since_ns ? (int64_t)before_ns : clean->since_ns;
	}
	if (!clean->hurry) {
		clean->on_demand = true;
		look_by(node, now_of(node));
	}
	clean->state = CLEANING_MARKED;
	clean->hurry = true;
}

/* A damaged engine cannot tell what it still holds, or what the entries that it no longer applies have deleted. So it
 * owes an erasure, unless nothing has been logged since its last pass. Only its repair can delete its files. */
static void note_damaged(struct node *node, struct hosted *hosted)
{
	struct cleanliness *clean = hosted->clean;

	if (clean->state != CLEANING_IDLE || erase_demand_is_pending(hosted))
		driver_hurry_repair(hosted->driver);
	if (clean->debt.owed || last_of(node, hosted) == clean->clean_index)
		return;
	clean->debt.owed = true;
	clean->debt.since_ns = now_of(node);
	erasure_state(node)->dirty = true;
}

/* The checkpoint of a split keeps the files that a compaction has replaced. */
static bool live_files_clean(const struct hosted *hosted)
{
	return driver_erased(hosted->driver) && driver_split_stage(hosted->driver, 0) == SPLIT_NONE;
}

/* Nobody knows what a differing copy holds, so no pass ends while its files are kept. */
static bool engine_clean(const struct hosted *hosted)
{
	return live_files_clean(hosted) && !kept_copy_exists(hosted);
}

/* Whether something that the replica waited for has happened. */
static bool erasure_goes_on(const struct hosted *hosted)
{
	const struct cleanliness *clean = hosted->clean;

	if (!clean->reclaim_queued && engine_reclaim_due(driver_engine(hosted->driver)))
		return true;
	if (!clean->merge_queued && engine_merge_due(driver_engine(hosted->driver)))
		return true;
	if (erase_debt_is_stale(hosted))
		return true;
	if (clean->state == CLEANING_ENGINE)
		return engine_clean(hosted); /* another may begin */
	return clean->state == CLEANING_MARKED && clean->asking &&
	       driver_applied(hosted->driver) >= clean->marked_index;
}

/* The time on which passes are scheduled. A feed's rows keep deleted values, and so use up a part of erase_within. */
static int64_t schedule_ns(const struct node *node, const struct hosted *hosted)
{
	const struct cleanliness *clean = hosted->clean;
	const int64_t within_ns = (int64_t)within_s(node, hosted->policy) * SIGNED_SECOND_NS;

	return clean->feeds_ns != 0 && clean->feeds_ns >= clean->since_ns ? within_ns - within_ns / FEED_AGE_DIVISOR
									  : within_ns;
}

/* A subject's erasure rewrites tables in its home, and in a shard of the directory for each alias. */
static bool may_have_aliases(const struct cluster_map *map, uint64_t policy)
{
	return map->has_alias_secret && map_stores_subjects_in(map, policy);
}

/* A request needs only the deleted rows to go. If the periodic pass starts soon, the request starts that one, and so
 * requests cannot delay it. */
static bool erases_only_deleted(const struct node *node, const struct hosted *hosted, int64_t periodic_ns)
{
	return hosted->clean->on_demand && now_of(node) + PERIODIC_SOON_S * SIGNED_SECOND_NS < periodic_ns &&
	       engine_compact_deleted_is_cheaper(driver_engine(hosted->driver));
}

/* Whether much of a small replica may be rows that an erasure leaves alone, and need not rewrite. */
static bool has_bystanders(const struct node *node, const struct hosted *hosted)
{
	enum { MANY_RECORDS = 4096 };

	return driver_records(hosted->driver)->count >= MANY_RECORDS ||
	       may_have_aliases(node_map_in_force(node), hosted->policy);
}

/* True: from now on this one is being compacted. */
static bool clean_step(struct node *node, struct hosted *hosted, bool full)
{
	struct cleanliness *clean = hosted->clean;
	const int64_t limit_ns = (int64_t)within_s(node, hosted->policy) * SIGNED_SECOND_NS;
	int64_t within_ns, due_ns;
	bool begun = false;

	if (!clean->known)
		clean_begin(node, hosted);
	erasure_state(node)->dirty |= erase_debt_update(hosted, now_of(node));
	if (driver_engine_damaged(hosted->driver))
		note_damaged(node, hosted);
	if (erasure_goes_on(hosted))
		clean->asking = false;
	if (within_s(node, hosted->policy) != clean->within_s)
		shorten(node, clean, clean->within_s, within_s(node, hosted->policy));
	if (driver_feeds(hosted->driver)->count > 0)
		clean->feeds_ns = now_of(node);
	within_ns = schedule_ns(node, hosted);
	due_ns = clean->since_ns + within_ns;
	if (clean->state == CLEANING_IDLE && clean->newcomer)
		newcomer_look(node, hosted);
	if (clean->state == CLEANING_IDLE && now_of(node) >= due_ns - within_ns / 2) {
		if (driver_applied(hosted->driver) == clean->clean_index && !in_doubt(node, hosted) &&
			!(driver_engine_damaged(hosted->driver) && clean->debt.owed)) {
			clean->since_ns = now_of(node); /* nothing was written: nothing was deleted */
			/* A snapshot that is being installed has already been noted. */
			clean->debt.owed = driver_obsolete(hosted->driver)->last > driver_applied(hosted->driver);
			due_ns = clean->since_ns + within_ns;
			erasure_state(node)->dirty = true;
		} else {
			mark(node, hosted);
		}
	}
	if (clean->state == CLEANING_MARKED && (clean->hurry || now_of(node) >= due_ns - within_ns / 4) && !full) {
		if (clean->on_demand && has_bystanders(node, hosted))
			engine_use_small_tables(driver_engine(hosted->driver));
		clean->only_deleted = erases_only_deleted(node, hosted, due_ns - within_ns / 4);
		begun = clean_engine(node, hosted, due_ns - within_ns / 8);
	}
	if (begun)
		clean->state = CLEANING_ENGINE;
	if (clean->state != CLEANING_IDLE)
		driver_obsolete_watch(hosted->driver, clean->marked_index);
	if (driver_rows_whole(hosted->driver))
		search_tail_if_overdue(node, hosted);
	if (!clean->late && clean->debt.owed && now_of(node) > erase_debt_start_ns(hosted) + limit_ns) {
		clean->late = true;
		erasure_state(node)->late++;
		log_warn("deleted values have stayed on disk for longer than the policy's erase_within",
			LOG_H("group", hosted->group), LOG_U("within_s", (uint64_t)(limit_ns / SIGNED_SECOND_NS)));
		node_ledger_overdue(node, hosted->group, driver_replica_id(hosted->driver));
	}
	if (clean->state == CLEANING_IDLE && !clean->newcomer)
		look_by(node, due_ns - within_ns / 2);
	else if (clean->state == CLEANING_MARKED && !clean->hurry && now_of(node) < due_ns - within_ns / 4)
		look_by(node, due_ns - within_ns / 4);
	else
		look_by(node, now_of(node) + LOOK_MS * SIGNED_MS_NS);
	return begun;
}

static int64_t pressed_ns(const struct node *node, const struct hosted *hosted)
{
	int64_t within_ns = schedule_ns(node, hosted);

	return hosted->clean->since_ns + within_ns - within_ns / 8;
}

static bool pressed(const struct node *node, const struct hosted *hosted)
{
	return now_of(node) >= pressed_ns(node, hosted);
}

/* A scheduled pass leaves the kept copy for as long as it can. */
static void discard_kept_copy_when_due(struct node *node, const struct hosted *hosted)
{
	if ((hosted->clean->state != CLEANING_MARKED && hosted->clean->state != CLEANING_ENGINE) ||
		!kept_copy_exists(hosted))
		return;
	if (pressed(node, hosted) || hosted->clean->hurry || erase_demand_is_pending(hosted))
		kept_copy_discard(node, hosted, "an erasure is due");
	else
		look_by(node, pressed_ns(node, hosted));
}

/* Once for all whose engines and logs are clean, when no other is being compacted, or one of them has no more time:
 * where there are many, some always are. */
static void empty_journal(struct node *node, unsigned compacting)
{
	bool wanted = false, waits = false, on_demand = false, urgent = false;

	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted == NULL)
			continue;
		if (hosted->clean->state == CLEANING_JOURNAL &&
			journal_erased(node_journal(node), erasure_state(node)->mark))
			clean_ended(node, hosted);
		waits = waits || hosted->clean->state == CLEANING_JOURNAL;
		if (hosted->clean->state != CLEANING_LOG_DONE)
			continue;
		wanted = true;
		on_demand = on_demand || hosted->clean->on_demand;
		urgent = urgent || pressed(node, hosted);
	}
	erasure_state(node)->awaits_journal = erasure_state(node)->awaits_journal || waits;
	if (!wanted || waits || (compacting > 0 && !urgent))
		return;
	if (on_demand && !erase_journal_prepare(node, urgent)) {
		look_by(node, now_of(node) + FLUSH_POLL_MS * SIGNED_MS_NS);
		return;
	}
	if (journal_erase(node_journal(node), &erasure_state(node)->mark) != STATUS_OK)
		return;
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		if (node_hosted_at(node, i) != NULL && node_hosted_at(node, i)->clean->state == CLEANING_LOG_DONE)
			node_hosted_at(node, i)->clean->state = CLEANING_JOURNAL;
	}
	erasure_state(node)->awaits_journal = true;
	node_flush_wanted(node);
}

static void look_at_hosted(struct node *node)
{
	unsigned compacting = 0, reclaiming = pool_job_running(&erasure_state(node)->reclaim.job);

	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted != NULL)
			discard_kept_copy_when_due(node, hosted);
		if (hosted == NULL || hosted->clean->state != CLEANING_ENGINE)
			continue;
		if (pressed(node, hosted))
			driver_erase_urgently(hosted->driver);
		if (driver_erased(hosted->driver) && pressed(node, hosted)) {
			driver_split_discard(hosted->driver);
			node_touch(node, hosted);
		}
		if (engine_clean(hosted))
			hosted->clean->state = CLEANING_LOG_DONE;
		else if (!live_files_clean(hosted) && !driver_erase_deferred(hosted->driver) &&
			 !driver_engine_damaged(hosted->driver))
			compacting++;
	}
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted == NULL || hosted == node_meta(node) || hosted->doomed || hosted->policy == 0)
			continue;
		if (driver_is_witness(hosted->driver))
			continue; /* nothing was ever written that could be deleted (docs/internals/replication.md) */
		compacting += clean_step(node, hosted, compacting + reclaiming >= COMPACTING_MAX);
	}
	empty_journal(node, compacting);
}

static void records_update(struct node *node)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		if (node_hosted_at(node, i) != NULL && node_hosted_at(node, i)->clean->known)
			clean_record(node, node_hosted_at(node, i));
	}
}

/* Once a deletion is in the engine's files, a restart would not find it in the log. So a new debt is posted here, and
 * erasure_persist_barrier() stores it first. The other replicas' records go with it, so that many flushes cost one
 * write. */
static void erasure_persisting(struct node *node, struct hosted *hosted)
{
	struct erasure *record = erasures_find(&erasure_state(node)->owed, driver_replica_id(hosted->driver));

	if (hosted->doomed || (record != NULL && !record->owes_nothing))
		return;
	if (hosted->clean->known) {
		(void)erase_debt_update(hosted, now_of(node));
		if (!hosted->clean->debt.owed)
			return;
	} else if (record != NULL && driver_obsolete(hosted->driver)->last != 0) {
		record->owes_nothing = false; /* It replays its log before the node knows its policy. */
	} else {
		return;
	}
	records_update(node);
	post(node);
	erasure_state(node)->dirty = true;
	erasure_wake(node);
}

/* records_store() repeats a write that fails. */
static enum status erasure_persist_barrier(void *node)
{
	return store_posted(node);
}

static void records_store(struct node *node)
{
	int64_t at_ns = (int64_t)erasure_state(node)->stored_ns + STORE_MS * SIGNED_MS_NS;

	if (!erasure_state(node)->dirty || (pool_job_running(&erasure_state(node)->storing) && !node_resigning(node)))
		return;
	if (erasure_state(node)->stored_ns != 0 && !node_resigning(node) && now_of(node) < at_ns) {
		look_by(node, at_ns);
		return;
	}
	records_update(node);
	for (uint32_t i = erasure_state(node)->owed.count; i-- > 0;) {
		const struct erasure *erasure = &erasure_state(node)->owed.at[i];

		if (!erasure->left && !still_hosted(node, erasure))
			erasures_drop(&erasure_state(node)->owed, erasure->replica); /* its birth was never durable */
	}
	if (node_resigning(node)) {
		store(node);
	} else {
		begin_store(node);
		node_job_start(&erasure_state(node)->storing, node, NULL, &store_type, node);
	}
	if (erasure_state(node)->dirty)
		look_by(node, at_ns);
}

static void erasure_run(struct node *node)
{
	if (node_failed(node) || erasure_state(node)->next_ns > node_now_ns(node))
		return;
	erasure_state(node)->next_ns = reclaim_run(node);
	erasure_state(node)->awaits_journal = false;
	look_at_left(node);
	look_at_hosted(node);
	look_at_closed(node);
	const uint64_t demand_ns = erase_demand_run(node);
	if (demand_ns < erasure_state(node)->next_ns)
		erasure_state(node)->next_ns = demand_ns;
	records_store(node);
}

/* --- life -----------------------------------------------------------------------------------------------------------
 */

static void erasure_end(struct node *node)
{
	free(erasure_state(node)->ended);
	erasure_state(node)->ended = NULL;
	erasures_deinit(&erasure_state(node)->owed);
}

/* Resumes the erasures that an earlier process owed. */
static enum status erasure_begin(struct node *node, const char **why)
{
	struct erasures *owed = &erasure_state(node)->owed;

	erasure_end(node); /* This may be the second attempt at admission. */
	enum status status = erasures_load(node_data_path(node), owed);
	bool unknown = status_is_damage(status);
	uint64_t mark;

	if (unknown) {
		log_warn("the file ERASURES is corrupt; erasing all deleted data as a precaution");
		status = STATUS_OK;
	}
	if (status != STATUS_OK) {
		*why = status == STATUS_UNSUPPORTED ? "the file ERASURES was written by a newer version"
						    : "the file ERASURES could not be read";
		return status;
	}
	erasure_state(node)->records_lost = unknown;
	erasure_state(node)->next_ns = node_now_ns(node);
	erasure_take_gone(node);
	if (unknown)
		status = journal_erase(node_journal(node), &mark); /* leftovers of engines went when they were opened */
	if (status != STATUS_OK)
		*why = "out of memory";
	return status;
}

static void erasure_cancel(struct node *node)
{
	reclaim_cancel(node);
	records_store(node); /* Closing flushes the engines, after which a replay would not find a new debt. */
	check_store(node, store_posted(node)); /* A job that was to do this may be skipped. */
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		if (node_hosted_at(node, i) != NULL && node_hosted_at(node, i)->clean->state == CLEANING_ENGINE)
			driver_erase_cancel(node_hosted_at(node, i)->driver);
	}
}

/* --- for people ------------------------------------------------------------------------------------------------------
 */

void erasure_numbers(const struct node *node, struct erasure_numbers *numbers)
{
	uint64_t oldest_us = 0;
	int64_t deleted_ns = 0;

	*numbers = (struct erasure_numbers){ 0 };
	for (uint32_t i = 0; i < erasure_state(node)->owed.count; i++) {
		const struct erasure *erasure = &erasure_state(node)->owed.at[i];

		if (!erasure_pending(node, erasure))
			continue;
		numbers->pending++;
		numbers->late += erasure->late;
		if (oldest_us == 0 || erasure->since_us < oldest_us)
			oldest_us = erasure->since_us;
	}
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (hosted == NULL || !hosted->clean->known)
			continue;
		numbers->late += hosted->clean->late;
		if (now_of(node) - hosted->clean->since_ns > deleted_ns)
			deleted_ns = now_of(node) - hosted->clean->since_ns;
	}
	for (size_t i = 0; i < node_closed_count(node); i++) {
		const struct erasure *erasure = closed_debt(node, node_closed_at(node, i));
		const int64_t age_ns =
			erasure == NULL ? 0 : (int64_t)(node_time(node).wall_us - erasure->since_us) * 1000;

		numbers->late += node_closed_at(node, i)->late;
		deleted_ns = age_ns > deleted_ns ? age_ns : deleted_ns;
	}
	if (numbers->pending > 0 && node_time(node).wall_us > oldest_us)
		numbers->oldest_s = (node_time(node).wall_us - oldest_us) / 1000000;
	numbers->oldest_deletion_s = (uint64_t)deleted_ns / 1000000000;
}

void erasure_json(const struct node *node, struct json_writer *json)
{
	struct erasure_numbers numbers;

	erasure_numbers(node, &numbers);
	const struct erase_backlog backlog = erase_backlog(node);
	json_begin_object(json, "erasure");
	json_write_u64(json, "deletions_pending", backlog.deletions);
	json_write_u64(json, "requests_pending", backlog.demands);
	json_write_u64(json, "purges_pending", numbers.pending);
	json_write_u64(json, "oldest_purge_s", numbers.oldest_s);
	json_write_u64(json, "late", numbers.late);
	json_write_u64(json, "late_total", erasure_state(node)->late);
	json_write_u64(json, "purges_total", erasure_state(node)->finished);
	json_write_u64(json, "last_purge_ms", erasure_state(node)->last_ms);
	json_write_u64(json, "cleanings_total", erasure_state(node)->cleaned);
	json_write_u64(json, "oldest_deletion_s", numbers.oldest_deletion_s);
	json_end(json);
}

void erasure_wake(struct node *node)
{
	erasure_state(node)->next_ns = node_now_ns(node);
}

static void erasure_journal_flushed(struct node *node)
{
	if (erasure_state(node)->awaits_journal)
		erasure_wake(node);
}

static enum status erasure_open(struct node *node, const char **why)
{
	(void)why;
	erasure_state(node)->next_ns = UINT64_MAX;
	erasures_writer_init(&erasure_state(node)->writer, node_data_path(node));
	return STATUS_OK;
}

static void erasure_close(struct node *node)
{
	erasure_end(node);
	erasures_writer_deinit(&erasure_state(node)->writer);
}

static void erasure_attach(struct driver_owner *owner)
{
	owner->persist_barrier = erasure_persist_barrier;
}

static uint64_t erasure_deadline(const struct node *node)
{
	return erasure_state(node)->next_ns;
}

static void erasure_replica_open(struct node *node, struct hosted *hosted)
{
	(void)hosted;
	erasure_wake(node);
}

static void erasure_joining(struct node *node, struct hosted *hosted)
{
	(void)node;
	hosted->clean->newcomer = true;
}

static void erasure_touched(struct node *node, struct hosted *hosted)
{
	if (erasure_goes_on(hosted))
		erasure_wake(node);
}

static void erasure_released(struct node *node, struct hosted *hosted)
{
	if (!hosted->closing)
		return;
	node_closed(node, hosted->group)->late = hosted->clean->late;
	erasure_wake(node);
}

/* An interrupted creation is purged, and repeated with the same ID. After another crash ERASURES may still list that
 * purge, which would then delete the new files. */
static enum status erasure_creating(struct node *node, const struct stored_replica *stored)
{
	const struct erasure *erasure = erasures_find(&erasure_state(node)->owed, stored->replica);

	return stored->group != META_GROUP && erasure != NULL && erasure->left ? STATUS_BUSY : STATUS_OK;
}

static void erasure_removed(struct node *node, const struct stored_replica *stored)
{
	erasure_left(node, stored->replica);
}

const struct service erasure_service = {
	.state_size = sizeof(struct node_erasure),
	.replica_size = sizeof(struct cleanliness),
	.open = erasure_open,
	.recovered = erasure_begin,
	.close = erasure_close,
	.attach = erasure_attach,
	.run = erasure_run,
	.deadline = erasure_deadline,
	.map_changed = erasure_wake, /* A policy may now promise an earlier erasure. */
	.replica_open = erasure_replica_open,
	.replica_creating = erasure_creating,
	.replica_removing = erasure_leaving,
	.replica_removed = erasure_removed,
	.on[NODE_FLUSH_DURABLE] = erasure_journal_flushed,
	.on[NODE_RECLAIM_WANTED] = erasure_wake,
	.on[NODE_RESIGNING] = erasure_cancel,
	.on_replica[REPLICA_JOINING] = erasure_joining,
	.on_replica[REPLICA_TOUCHED] = erasure_touched,
	.on_replica[REPLICA_PERSISTING] = erasure_persisting,
	.on_replica[REPLICA_STOPPING] = erasure_closing,
	.on_replica[REPLICA_LEAVING] = erasure_released,
};
