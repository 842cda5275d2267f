/* See split_point.h. */
#include "server/replica/placement/split_point.h"

#include <assert.h>

#include "base/log.h"
#include "base/time_units.h"
#include "server/replica/group_driver_internal.h"
#include "storage/engine/engine_checkpoint.h"

enum { BASE_TERM = 1 }; /* Term of the child's log base. No replica ever leads in it. */
static const uint64_t PAUSE_MAX_NS = 2000000000;
static const uint64_t LIFETIME_NS = 10 * SECOND_NS; /* Of a checkpoint that no child claims. */

enum split_stage driver_split_stage(const struct driver *parent, uint64_t operation)
{
	return operation == 0 || parent->split.fence.operation == operation ? parent->split.stage : SPLIT_NONE;
}

static void remove_checkpoint(struct driver *parent)
{
	enum status status = engine_checkpoint_remove(parent->options.engines, parent->options.replica);
	parent->split = (struct split_point){ 0 };
	if (status != STATUS_OK) /* The links would keep erased data on disk. */
		driver_fail(parent, status, "cannot delete the checkpoint of a shard split");
}

void driver_split_discard(struct driver *parent)
{
	if (parent->split.stage != SPLIT_NONE && !pool_job_running(&parent->split.job))
		remove_checkpoint(parent);
}

static void abandon(struct driver *parent, enum status status)
{
	log_warn("cannot split this replica in place; the new shard's replica here will need a snapshot",
		LOG_H("group", parent->options.group), LOG_U("operation", parent->split.fence.operation),
		LOG_S("status", status_name(status)));
	remove_checkpoint(parent);
}

/* --- the parent's checkpoint ---------------------------------------------------------------------- */

bool split_point_ends_batch(const struct entry *entry, struct bytes body)
{
	return entry->kind == ENTRY_COMMAND && command_is_split(body);
}

/* S1: an operation has one split point. A repeated fence finds the first one, or comes after that was lifted, which
 * raised write_epoch above every map in which the operation could still fence. */
enum status split_point_admit(const struct driver *driver, const struct command *fence)
{
	if (driver_fence_of(driver, fence->operation))
		return STATUS_CONFLICT;
	return fence->map_epoch < driver->write_epoch ? STATUS_STALE_MAP : STATUS_OK;
}

void driver_split_expect(struct driver *parent)
{
	parent->flush_due = true;
}

void split_point_reached(struct driver *driver, const struct command *fence)
{
	if (pool_job_running(&driver->split.job))
		return; /* An earlier split's job owns the directory, so this child gets a snapshot. */
	driver_split_discard(driver);
	driver->split = (struct split_point){ .stage = SPLIT_FLUSHING,
		.fence = *fence,
		.index = driver->applied,
		.deadline_ns = driver->now_ns + PAUSE_MAX_NS,
		.paused = true };
	driver->flush_due = true;
}

static enum status link_run(void *arg)
{
	const struct driver *parent = arg;
	return engine_checkpoint_run(parent->engine);
}

static void link_done(void *arg)
{
	struct driver *parent = arg;
	engine_checkpoint_end(parent->engine);
	parent->split.stage = SPLIT_LINKED;
	parent->split.paused = false;
	parent->split.deadline_ns = parent->now_ns + LIFETIME_NS;
	if (parent->split.job.status != STATUS_OK)
		abandon(parent, parent->split.job.status);
}

static const struct pool_job_type link_type = { .run = link_run, .done = link_done };

static bool flushed(const struct driver *driver)
{
	return driver->split.stage == SPLIT_FLUSHING && engine_flushed(driver->engine) >= driver->split.index;
}

void split_point_expired(struct driver *driver)
{
	struct split_point *split = &driver->split;
	if (driver->failed || split_point_deadline(driver) > driver->now_ns)
		return;
	if (flushed(driver)) {
		enum status status = driver_rows_whole(driver) ? engine_checkpoint_begin(driver->engine) : STATUS_BUSY;
		if (status != STATUS_OK) {
			abandon(driver, status);
			return;
		}
		split->stage = SPLIT_LINKING;
		driver_job_start(&split->job, driver, &link_type, driver);
	} else if (split->stage == SPLIT_LINKING) {
		split->paused =
			false; /* If the job now sees a later flush, engine_checkpoint_edit rejects its result. */
	} else {
		abandon(driver, STATUS_TIMED_OUT);
	}
}

uint64_t split_point_deadline(const struct driver *driver)
{
	const struct split_point *split = &driver->split;
	if (split->stage == SPLIT_NONE || (pool_job_running(&split->job) && !split->paused))
		return UINT64_MAX;
	return flushed(driver) ? driver->now_ns : split->deadline_ns;
}

/* --- the child's first state ---------------------------------------------------------------------- */

bool driver_is_empty(const struct driver *driver)
{
	return driver_rows_whole(driver) && !driver->options.witness && driver->applied == 0 &&
	       group_last_position(driver->group).index == 0 && !driver->snapshots.in;
}

static enum status edit_run(void *arg)
{
	const struct driver *parent = arg;
	return engine_checkpoint_edit(
		parent->options.engines, parent->options.replica, parent->split.edits, parent->split.index, BASE_TERM);
}

static void edit_done(void *arg)
{
	struct driver *parent = arg;
	engine_batch_free(parent->split.edits);
	parent->split.edits = NULL;
	parent->split.stage = SPLIT_READY;
	if (parent->split.job.status != STATUS_OK)
		abandon(parent, parent->split.job.status);
}

static const struct pool_job_type edit_type = { .run = edit_run, .done = edit_done };

void driver_split_prepare(struct driver *parent, struct driver *child, const struct membership *members)
{
	struct split_point *split = &parent->split;
	assert(split->stage == SPLIT_LINKED);
	assert(members->index == 0);
	split->edits = engine_batch_new();
	if (!split->edits) {
		abandon(parent, STATUS_NO_MEMORY);
		return;
	}
	/* S4: this takes the place of the parent's fence. It covers the rows that the child holds only until its purge.
	 */
	struct command other_half = split->fence;
	other_half.split = false;
	other_half.hash_first = 0;
	other_half.hash_last = split->fence.hash_first - 1;
	state_put_fence(split->edits, &other_half);
	state_put_birth(child, split->edits);
	state_put_membership(split->edits, members);
	divergence_delete_terms(split->edits);
	split->stage = SPLIT_EDITING;
	driver_job_start(&split->job, parent, &edit_type, parent);
}

/* The parent's files were damaged. The child stays without a log, and is repaired by a snapshot. */
static void seed_damaged(struct driver *child)
{
	if (child->engine)
		engine_close(child->engine);
	child->applied = child->engine_applied = child->applied_term = 0;
	child->membership = (struct membership){ 0 };
	enum status status = engine_open_damaged(child->options.engines, child->options.replica, &child->engine);
	if (status == STATUS_OK)
		driver_engine_failed(child, STATUS_CORRUPT, "in the checkpoint of a shard split");
	else
		driver_fail(child, status, "cannot open the checkpoint of a shard split");
}

/* As with a snapshot, the engine is replaced durably before the journal's reset is appended. */
void driver_split_seed(struct driver *parent, struct driver *child, struct node_time time)
{
	struct engine_shared *engines = child->options.engines;
	const uint64_t index = parent->split.index;
	assert(parent->split.stage == SPLIT_READY);
	assert(driver_is_empty(child));
	parent->split = (struct split_point){ 0 };
	driver_flush_drop(child);
	driver_erase_drop(child);
	engine_close(child->engine);
	child->engine = NULL;
	enum status status = engine_checkpoint_install(engines, parent->options.replica, child->options.replica);
	if (status == STATUS_OK)
		status = engine_open(engines, child->options.replica, false, &child->engine);
	if (status == STATUS_OK)
		status = state_load(child);
	if (status != STATUS_OK) {
		if (status != STATUS_CORRUPT)
			driver_fail(child, status, "cannot open the checkpoint of a shard split");
		seed_damaged(child);
		return;
	}
	assert(child->applied == index);
	label_write(child);
	child->commit = index;
	driver_log_reset(child, index, BASE_TERM);
	struct group_event event = { .kind = GROUP_SEEDED,
		.installed = { .index = index,
			.term = BASE_TERM,
			.version_max = child->version_max,
			.membership = child->membership,
			.campaign = parent->leads } };
	if (!child->failed)
		driver_step(child, &event, time);
	driver_expire_arm(child, time);
}
