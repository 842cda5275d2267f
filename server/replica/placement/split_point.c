/* See split_point.h. */
#include "server/replica/placement/split_point.h"

#include <assert.h>

#include "base/log.h"
#include "base/time_units.h"
#include "server/replica/divergence.h"
#include "server/replica/feature.h"
#include "server/replica/replace.h"
#include "server/replica/snapshot/internal.h"
#include "storage/engine/engine_checkpoint.h"

enum { BASE_TERM = 1 }; /* Term of the child's log base. No replica ever leads in it. */
static const uint64_t PAUSE_MAX_NS = 2000000000;
static const uint64_t LIFETIME_NS = 10 * SECOND_NS; /* Of a checkpoint that no child claims. */

struct split_point {
	enum split_stage stage;
	struct command fence;	    /* The fence that was applied. */
	uint64_t index;		    /* Its log index, and the child's log base. */
	uint64_t deadline_ns;	    /* End of the pause in applying, and after that of the checkpoint's lifetime. */
	bool paused;		    /* The parent applies nothing. */
	struct engine_batch *edits; /* The child's own rows, while EDITING. */
	struct pool_job job;	    /* Runs while LINKING or EDITING. */
};

enum split_stage driver_split_stage(const struct driver *parent, uint64_t operation)
{
	return operation == 0 || replica_split(parent)->fence.operation == operation ? replica_split(parent)->stage
										     : SPLIT_NONE;
}

static void remove_checkpoint(struct driver *parent)
{
	enum status status = engine_checkpoint_remove(driver_options(parent)->engines, driver_replica_id(parent));
	*replica_split(parent) = (struct split_point){ 0 };
	if (status != STATUS_OK) /* The links would keep erased data on disk. */
		driver_fail(parent, status, "cannot delete the checkpoint of a shard split");
}

void driver_split_discard(struct driver *parent)
{
	if (replica_split(parent)->stage != SPLIT_NONE && !pool_job_running(&replica_split(parent)->job))
		remove_checkpoint(parent);
}

static void abandon(struct driver *parent, enum status status)
{
	log_warn("cannot split this replica in place; the new shard's replica here will need a snapshot",
		LOG_H("group", driver_group_id(parent)), LOG_U("operation", replica_split(parent)->fence.operation),
		LOG_S("status", status_name(status)));
	remove_checkpoint(parent);
}

/* --- the parent's checkpoint ---------------------------------------------------------------------- */

unsigned split_point_batch_bounds(struct bytes body)
{
	return command_is_split(body) ? BATCH_LAST : 0;
}

bool split_point_pauses(const struct driver *driver)
{
	return replica_split(driver)->paused;
}

/* S1: an operation has one split point, and a checkpoint is used only if it is at exactly that index, because all child
 * replicas must start with the same state. A repeated fence finds the first one, or comes after that was lifted, which
 * raised write_epoch above every map in which the operation could still fence. */
enum status split_point_admit(const struct driver *driver, const struct command *fence)
{
	if (driver_fence_of(driver, fence->operation))
		return STATUS_CONFLICT;
	return fence->map_epoch < driver_write_epoch(driver) ? STATUS_STALE_MAP : STATUS_OK;
}

void driver_split_expect(struct driver *parent)
{
	driver_flush_soon(parent);
}

void split_point_reached(struct driver *driver, const struct command *fence)
{
	if (!fence->split)
		return;
	if (pool_job_running(&replica_split(driver)->job))
		return; /* An earlier split's job owns the directory, so this child gets a snapshot. */
	driver_split_discard(driver);
	*replica_split(driver) = (struct split_point){ .stage = SPLIT_FLUSHING,
		.fence = *fence,
		.index = driver_applied(driver),
		.deadline_ns = driver_now_ns(driver) + PAUSE_MAX_NS,
		.paused = true };
	driver_flush_soon(driver);
}

static enum status link_run(void *arg)
{
	const struct driver *parent = arg;
	return engine_checkpoint_run(driver_engine(parent));
}

static void link_done(void *arg)
{
	struct driver *parent = arg;
	engine_checkpoint_end(driver_engine(parent));
	replica_split(parent)->stage = SPLIT_LINKED;
	replica_split(parent)->paused = false;
	replica_split(parent)->deadline_ns = driver_now_ns(parent) + LIFETIME_NS;
	if (replica_split(parent)->job.status != STATUS_OK)
		abandon(parent, replica_split(parent)->job.status);
}

static const struct pool_job_type link_type = { .run = link_run, .done = link_done };

static bool flushed(const struct driver *driver)
{
	return replica_split(driver)->stage == SPLIT_FLUSHING &&
	       engine_flushed(driver_engine(driver)) >= replica_split(driver)->index;
}

void split_point_expired(struct driver *driver, struct node_time time)
{
	struct split_point *split = replica_split(driver);
	if (driver_failed(driver) || split_point_deadline(driver) > time.now_ns)
		return;
	if (flushed(driver)) {
		enum status status =
			driver_rows_whole(driver) ? engine_checkpoint_begin(driver_engine(driver)) : STATUS_BUSY;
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
	const struct split_point *split = replica_split(driver);
	if (split->stage == SPLIT_NONE || (pool_job_running(&split->job) && !split->paused))
		return UINT64_MAX;
	return flushed(driver) ? driver_now_ns(driver) : split->deadline_ns;
}

/* --- the child's first state ---------------------------------------------------------------------- */

bool driver_is_empty(const struct driver *driver)
{
	return driver_rows_whole(driver) && !driver_is_witness(driver) && driver_applied(driver) == 0 &&
	       group_last_position(driver_group(driver)).index == 0 && !driver_install_is_active(driver);
}

static enum status edit_run(void *arg)
{
	const struct driver *parent = arg;
	return engine_checkpoint_edit(driver_options(parent)->engines, driver_replica_id(parent),
		replica_split(parent)->edits, replica_split(parent)->index, BASE_TERM);
}

static void edit_done(void *arg)
{
	struct driver *parent = arg;
	engine_batch_free(replica_split(parent)->edits);
	replica_split(parent)->edits = NULL;
	replica_split(parent)->stage = SPLIT_READY;
	if (replica_split(parent)->job.status != STATUS_OK)
		abandon(parent, replica_split(parent)->job.status);
}

static const struct pool_job_type edit_type = { .run = edit_run, .done = edit_done };

/* Each shard keeps a fence over the other's half, and purges it. Stale requests are thus rejected, and watches see
 * no expiry of a foreign row. The child also gets its own term history, since the parent's terms would look like a
 * divergence. */
void driver_split_prepare(struct driver *parent, struct driver *child, const struct membership *members)
{
	struct split_point *split = replica_split(parent);
	assert(split->stage == SPLIT_LINKED);
	assert(members->index == 0);
	split->edits = engine_batch_new();
	if (!split->edits) {
		abandon(parent, STATUS_NO_MEMORY);
		return;
	}
	/* This takes the place of the parent's fence. It covers the rows that the child holds only until its purge. */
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

void driver_split_seed(struct driver *parent, struct driver *child, struct node_time time)
{
	const uint64_t index = replica_split(parent)->index;
	assert(replica_split(parent)->stage == SPLIT_READY);
	assert(driver_is_empty(child));
	*replica_split(parent) = (struct split_point){ 0 };
	driver_seed(child, parent, (struct log_position){ index, BASE_TERM }, time);
}

const struct replica_feature split_feature = {
	.state_size = sizeof(struct split_point),
	.end = driver_split_discard,
};
