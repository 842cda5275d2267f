/* See replace.h.
 *
 * Offers a received snapshot to the group and, if it is needed, puts it in place of the engine. The block pool swaps
 * the files, or flushes a witness's new position. Meanwhile the replica applies nothing and ignores its group's
 * messages, so that its log stays as the group judged it.
 *
 * The new engine is durable before the journal's RESET(index, term) is appended. A restart therefore finds one of:
 *   - old engine, old log: nothing happened, and the leader sends again;
 *   - new engine, old log: if the log ends below the engine's index or has another term there, driver_started writes
 *     the missing RESET; otherwise the log continues above that index, as after any flush;
 *   - new engine, RESET: the install is complete.
 * A RESET above the engine's index means that engine files were lost (group_driver_reseed.c). */
#include <assert.h>
#include <stdlib.h>

#include "server/replica/group_driver_internal.h"
#include "storage/engine/engine_checkpoint.h"
#include "storage/engine/engine_snapshot.h"

struct replacement {
	struct pool_job job;
	const struct received_snapshot *snapshot;
	bool keeps_log; /* The log covers the snapshot, which replaces a corrupt engine or lost entry bodies. */
	const struct driver_owner *owner;
	struct engine_shared *engines;
	uint64_t replica;
	struct buffer *label; /* Written after the swap. NULL leaves that to label_check. */
};

static enum status replacement_run(void *arg)
{
	const struct replacement *replacement = arg;
	struct engine_install *install = replacement->snapshot->install;
	if (replacement->owner->persist_barrier != NULL)
		(void)replacement->owner->persist_barrier(replacement->owner->arg);
	const enum status stored = install ? engine_install_swap(install) : engine_flush_run(replacement->job.engine);
	if (stored != STATUS_OK || !replacement->label)
		return stored;
	enum status status =
		engine_label_write(replacement->engines, replacement->replica, buffer_bytes(replacement->label));
	(void)status; /* label_check notices and tries again. */
	return STATUS_OK;
}

static const struct pool_job_type replacement_type = { .run = replacement_run };

/* The engine may hold a position that is not durable. Reopening it drops that. */
static void position_failed(struct driver *driver, enum status status, struct node_time time)
{
	if (status != STATUS_NO_SPACE) {
		driver_engine_failed(driver, status, "cannot install a snapshot");
		return;
	}
	driver_reopen_engine(driver);
	driver_flush_settle(driver, time);
}

static enum status position_flush_end(struct driver *driver, enum status ran)
{
	uint64_t flushed;
	return engine_flush_end(driver->engine, ran, &flushed);
}

/* False: the witness cannot take a position now. */
static bool position_prepare(struct driver *driver, struct engine_batch *batch)
{
	if (driver->reseed.running)
		return reseed_recreate_engine(driver, batch) == STATUS_OK;
	/* This first flush only checks for space, before the engine is changed. */
	const enum status status = engine_flush_begin(driver->engine);
	if (status == STATUS_OK)
		(void)position_flush_end(driver, STATUS_CANCELLED);
	return status != STATUS_NO_SPACE || engine_health(driver->engine) != STATUS_OK;
}

/* A witness has no rows. It writes the snapshot's position and membership as if it had applied them, and begins a
 * flush. */
static bool position_write(struct driver *driver, const struct received_snapshot *snapshot, struct node_time time)
{
	struct engine_batch *batch = engine_batch_new();
	if (!batch || !position_prepare(driver, batch)) {
		engine_batch_free(batch);
		return false;
	}
	state_put_membership(batch, &snapshot->membership);
	enum status status = engine_apply(driver->engine, batch, snapshot->index, snapshot->term);
	engine_batch_free(batch);
	if (status == STATUS_OK)
		status = engine_flush_begin(driver->engine);
	if (status != STATUS_OK)
		position_failed(driver, status, time);
	return status == STATUS_OK;
}

/* False: the replica keeps its state. */
static bool replacement_start(
	struct driver *driver, const struct received_snapshot *snapshot, bool keeps_log, struct node_time time)
{
	const bool witness = driver->options.witness;
	assert(witness == (snapshot->install == NULL));
	assert(snapshot->index > driver->applied || (driver->reseed.running && snapshot->index == driver->applied));
	struct replacement *replacement = malloc(sizeof(*replacement));
	if (!replacement)
		return false;
	if (witness ? !position_write(driver, snapshot, time) : engine_install_detach(snapshot->install) != STATUS_OK) {
		free(replacement);
		return false;
	}
	*replacement = (struct replacement){ .snapshot = snapshot,
		.keeps_log = keeps_log,
		.owner = driver->owner,
		.engines = driver->options.engines,
		.replica = driver->options.replica };
	if (!driver_is_meta(driver)) /* Meta's label holds the map, which is known only after loading. */
		replacement->label = label_with_membership(driver, &snapshot->membership);
	/* The old log may hold values that the snapshot no longer has. */
	if (!witness && (driver->applied > 0 || keeps_log))
		HOOKS_RUN(on_log_replaced, driver, snapshot->index);
	driver_announce_persisting(driver);
	driver->replacement = replacement;
	driver_engine_suspend(driver, true);
	driver_job_start(&replacement->job, driver, &replacement_type, replacement);
	return true;
}

/* Returns the job's status. */
static enum status replacement_end(struct driver *driver)
{
	const enum status status = driver->replacement->job.status;
	buffer_unref(driver->replacement->label);
	free(driver->replacement);
	driver->replacement = NULL;
	return driver->options.witness ? position_flush_end(driver, status) : status;
}

/* Answers the group's GROUP_INSTALL. If the state was replaced, the log restarts above the snapshot. */
static enum replace_outcome report_installed(
	struct driver *driver, const struct received_snapshot *snapshot, bool replaced, struct node_time time)
{
	struct group_event event = { .kind = GROUP_INSTALLED };
	event.installed.index = snapshot->index;
	event.installed.term = snapshot->term;
	event.installed.failed = !replaced;
	if (replaced) {
		assert(!driver->leads);
		assert(driver->commit < snapshot->index);
		event.installed.version_max = driver->version_max;
		event.installed.membership = driver->membership;
		driver->commit = snapshot->index;
		driver_waiters_lost(driver, 0);
		driver_log_reset(driver, snapshot->index, snapshot->term);
		driver_rounds_applied(driver);
		driver_answer_duplicates(driver);
	}
	if (!driver->failed)
		driver_step(driver, &event, time);
	return replaced ? REPLACE_DONE : REPLACE_REFUSED;
}

/* The state has jumped to `index` and the log is unchanged, so no acknowledgement is taken back. */
static enum replace_outcome report_applied(struct driver *driver, uint64_t index, struct node_time time)
{
	for (struct waiter *first; (first = waiters_first(&driver->waiters)) && first->index <= index;) {
		struct driver_outcome outcome = { .status = STATUS_UNKNOWN_OUTCOME, .index = first->index };
		driver_answer(driver, first->index, first->term, &outcome);
	}
	repair_release(driver, index);
	struct group_event event = { .kind = GROUP_APPLIED };
	event.applied.index = index;
	event.applied.membership = &driver->membership;
	driver_step(driver, &event, time);
	driver_rounds_applied(driver);
	driver_answer_duplicates(driver);
	return REPLACE_DONE;
}

/* The group did not ask for an install. The snapshot is still used if the replica cannot apply its own log. */
static enum replace_outcome replace_under_log(
	struct driver *driver, const struct received_snapshot *snapshot, struct node_time time)
{
	const uint64_t index = snapshot->index;
	if (group_status(driver->group, time.now_ns).commit < index)
		return REPLACE_REFUSED;
	if (!driver->reseed.running && (!repair_awaits_upto(driver, index) || index <= driver->applied))
		return REPLACE_DONE;
	if (index < driver->applied || index > driver->commit)
		return REPLACE_REFUSED; /* A new leader may not have applied yet what this replica had. */
	return replacement_start(driver, snapshot, true, time) ? REPLACE_PENDING : REPLACE_REFUSED;
}

/* A damaged engine is never reopened, so its replacement must not wait for that. */
bool replace_blocked_by_full_disk(const struct driver *driver)
{
	return driver->flush.restore_due && !driver->reseed.running;
}

bool replace_possible(const struct driver *driver, const struct received_snapshot *snapshot)
{
	if (pool_job_started(&driver->flush.job) || HOOKS_ANY(blocks_replacement, driver) ||
		replace_blocked_by_full_disk(driver))
		return false;
	if (!snapshot->install) /* A compaction could flush a position that the witness then refuses. */
		return !engine_compacting(driver->engine);
	return engine_install_request(snapshot->install);
}

enum replace_outcome replace_begin(
	struct driver *driver, const struct received_snapshot *snapshot, struct node_time time)
{
	if (driver_diverged(driver))
		return REPLACE_REFUSED; /* It diverged after the last chunk arrived, and must keep its state. */
	struct message message = { .kind = MESSAGE_SNAPSHOT,
		.group = driver->options.group,
		.from = snapshot->from,
		.to = driver->options.replica,
		.term = snapshot->sender_term };
	message.snapshot.index = snapshot->index;
	message.snapshot.term = snapshot->term;
	message.snapshot.membership = snapshot->membership;
	struct group_event event = { .kind = GROUP_RECEIVED };
	event.received.message = &message;
	driver_step(driver, &event, time);
	if (driver->failed)
		return REPLACE_REFUSED;
	if (driver->install_index == 0)
		return replace_under_log(driver, snapshot, time);
	assert(driver->install_index == snapshot->index);
	driver->install_index = 0;
	if (replacement_start(driver, snapshot, false, time))
		return REPLACE_PENDING;
	return report_installed(driver, snapshot, false, time);
}

enum replace_outcome replace_continue(struct driver *driver, struct node_time time)
{
	if (replace_job_running(driver))
		return REPLACE_PENDING;
	const struct received_snapshot *snapshot = driver->replacement->snapshot;
	const bool keeps_log = driver->replacement->keeps_log;
	enum status status = replacement_end(driver);
	if (status != STATUS_OK && driver->options.witness) {
		driver_engine_suspend(driver, false);
		position_failed(driver, status, time);
		return keeps_log ? REPLACE_REFUSED : report_installed(driver, snapshot, false, time);
	}
	if (status == STATUS_OK) {
		if (snapshot->install)
			engine_install_attach(snapshot->install);
		driver_engine_suspend(driver, false);
		status = state_load(driver);
	}
	if (status == STATUS_OK && (driver->applied != snapshot->index || driver->applied_term != snapshot->term))
		status = STATUS_IO;
	if (status != STATUS_OK) {
		driver_fail(driver, status, "cannot install a snapshot");
		return REPLACE_REFUSED;
	}
	if (snapshot->install)
		driver->installed = true;
	label_check(driver);
	reseed_ended(driver);
	return keeps_log ? report_applied(driver, snapshot->index, time)
			 : report_installed(driver, snapshot, true, time);
}

bool replace_job_running(const struct driver *driver)
{
	return driver->replacement && pool_job_running(&driver->replacement->job);
}

/* The driver is closing without an engine, so it must not write to one. A restart recovers as after a crash. */
void replace_abandon(struct driver *driver)
{
	if (!driver_replacing_engine(driver))
		return;
	assert(!replace_job_running(driver));
	(void)replacement_end(driver);
	driver->failed = true;
}

bool driver_replacing_engine(const struct driver *driver)
{
	return driver->replacement != NULL;
}

/* --- splits and forced recoveries --------------------------------------------------------------------------- */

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

void driver_seed(struct driver *child, const struct driver *parent, struct log_position base, struct node_time time)
{
	struct engine_shared *engines = child->options.engines;
	driver_flush_drop(child);
	HOOKS_RUN(on_seeding, child);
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
	assert(child->applied == base.index);
	label_write(child);
	child->commit = base.index;
	driver_log_reset(child, base.index, base.term);
	struct group_event event = { .kind = GROUP_SEEDED,
		.installed = { .index = base.index,
			.term = base.term,
			.version_max = child->version_max,
			.membership = child->membership,
			.campaign = parent->leads } };
	if (!child->failed)
		driver_step(child, &event, time);
	HOOKS_RUN(on_rearm, child, time);
}

enum status driver_discard_damaged(struct driver *driver)
{
	if (driver->failed || driver_blocked(driver) || driver_flushing(driver) || driver_replacing_engine(driver) ||
		HOOKS_ANY(blocks_replacement, driver))
		return STATUS_BUSY;
	return reseed_discard_engine(driver);
}

enum status driver_empty_damaged(struct driver *driver)
{
	struct engine_batch *batch = engine_batch_new();
	driver->version_max = group_version_max(driver->group);
	enum status status = batch ? reseed_recreate_engine(driver, batch) : STATUS_NO_MEMORY;
	if (status != STATUS_OK) {
		engine_batch_free(batch);
		return status;
	}
	status = engine_apply(driver->engine, batch, 0, 0);
	engine_batch_free(batch);
	if (status == STATUS_OK)
		status = state_load(driver);
	if (status != STATUS_OK)
		driver_fail(driver, status, "cannot create an empty engine for a recovered shard");
	return status;
}

void driver_restart_log(struct driver *driver, struct log_position base, struct node_time time)
{
	struct group_event event = { .kind = GROUP_REBUILT,
		.installed = { .index = base.index,
			.term = base.term,
			.version_max = driver->version_max,
			.membership = driver->membership } };
	HOOKS_RUN(on_log_replaced, driver, base.index);
	driver_engine_suspend(driver, false);
	reseed_ended(driver);
	label_write(driver);
	driver->commit = base.index;
	driver_waiters_lost(driver, 0);
	driver_log_reset(driver, base.index, base.term);
	driver_rounds_refuse(driver);
	if (!driver->failed)
		driver_step(driver, &event, time);
	HOOKS_RUN(on_rearm, driver, time);
}
