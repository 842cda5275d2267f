/* server/replica/erasure/erase.c: what was deleted or overwritten up to an index leaves this replica's files:
 *
 *   what the ENDS have of values that are gone goes -> flush what was applied up to it -> every file of the engine is
 * written anew (a job of the owner's) -> the log is cut up to it, whoever lacks it: who does gets a snapshot -> the
 * segments go by the owner's journal_erase.
 *
 * Snapshots delay these steps until the owner calls driver_erase_urgently. Then those in the way are aborted.
 * Whatever cannot be done yet (a full disk, a reader, a flush) is tried again. */
#include "server/replica/group_driver_internal.h"

#include <assert.h>

#include "storage/engine/engine_deletions.h"

enum { ERASE_RETRY_MS = 250, COMPACTIONS_MAX = 2 };

static enum status compact_run(void *arg)
{
	const struct driver *driver = arg;
	return driver->erase.only_deleted ? engine_compact_deleted_run(driver->engine)
					  : engine_compact_run(driver->engine);
}

static const struct pool_job_type compact_type = { .run = compact_run };

static void sweep_drop(struct erasing *erase)
{
	buffer_unref(erase->after);
	erase->after = NULL;
	expiry_page_release(&erase->page);
}

void driver_erase(struct driver *driver, uint64_t index)
{
	assert(index <= driver->applied);
	assert(!pool_job_started(&driver->erase.job));
	sweep_drop(&driver->erase);
	driver->erase = (struct erasing){ .index = index, .retry_ns = driver->now_ns };
}

void driver_erase_deleted(struct driver *driver, uint64_t index)
{
	driver_erase(driver, index);
	driver->erase.only_deleted = true;
}

bool driver_erased(const struct driver *driver)
{
	return driver->erase.index == 0;
}

uint64_t driver_last_deletion(const struct driver *driver)
{
	return driver->last_deletion;
}

void driver_erase_urgently(struct driver *driver)
{
	driver->erase.urgent = driver->erase.index != 0;
}

bool driver_erase_deferred(const struct driver *driver)
{
	const struct erasing *erase = &driver->erase;
	if (erase->index == 0 || erase->urgent || pool_job_started(&erase->job))
		return false;
	if (!erase->compacted)
		return driver_snapshot_pins_engine(driver);
	return log_retention_limit(driver, erase->index) < erase->index || driver_install_below(driver, erase->index) ||
	       move_marks_hold_log(driver, erase->index, driver->now_ns);
}

/* On a full disk the compaction cannot run anyway, and moving the replica away may be the only fix. */
bool driver_erase_excludes_snapshots(const struct driver *driver)
{
	const struct erasing *erase = &driver->erase;
	/* The status belongs to the pool thread while the job runs. */
	const bool found_no_space = !pool_job_running(&erase->job) && erase->job.status == STATUS_NO_SPACE;

	return erase->urgent && !erase->compacted && !found_no_space && !driver->flush.no_space;
}

bool driver_installed(const struct driver *driver)
{
	return driver->installed;
}

void driver_erase_cancel(struct driver *driver)
{
	engine_compact_cancel(driver->engine);
}

static void job_begin(struct driver *driver)
{
	if (driver_erase_excludes_snapshots(driver))
		driver_snapshots_yield(driver, 0);
	if (driver_snapshot_pins_engine(driver) || driver->options.snapshots.totals->compactions >= COMPACTIONS_MAX)
		return;
	enum status status = engine_compact_begin(driver->engine);
	if (status == STATUS_NO_SPACE || status == STATUS_BUSY)
		return;
	if (status != STATUS_OK) {
		driver_engine_failed(driver, status, "the engine could not be compacted");
		return;
	}
	driver->options.snapshots.totals->compactions++;
	driver_job_start(&driver->erase.job, driver, &compact_type, driver);
}

static void compaction_end(struct driver *driver)
{
	engine_compact_end(driver->engine);
	driver->options.snapshots.totals->compactions--;
}

static void job_settle(struct driver *driver)
{
	struct erasing *erase = &driver->erase;
	if (!pool_job_ended(&erase->job))
		return;
	compaction_end(driver);
	pool_job_reset(&erase->job);
	const enum status status = erase->job.status;
	erase->compacted = status == STATUS_OK;
	if (erase->compacted)
		erase->retry_ns = driver->now_ns; /* the log is left */
	if (status == STATUS_NO_SPACE && engine_health(driver->engine) == STATUS_NO_SPACE)
		driver->flush.restore_due = true; /* it was not the look before: the engine takes no writes now */
	else if (status != STATUS_OK && status != STATUS_BUSY && status != STATUS_NO_SPACE &&
		 status != STATUS_NO_MEMORY)
		driver_engine_failed(driver, status, "the engine could not be compacted");
}

static void cut(struct driver *driver, struct node_time time)
{
	struct erasing *erase = &driver->erase;
	uint64_t flushed = engine_flushed(driver->engine);
	if (erase->urgent)
		driver_snapshots_yield(driver, erase->index);
	if (driver_install_below(driver, erase->index))
		return;
	if (!erase->urgent && move_marks_hold_log(driver, erase->index, time.now_ns))
		return;
	if (archive_delays_erasure(driver))
		return;
	driver_log_trim_to(driver, flushed, flushed - erase->index, time);
	if (driver->failed || driver->trimmed < erase->index)
		return;
	/* After a start the log begins where the engine says; the journal may have more. */
	enum status status = journal_trim(driver->options.journal, driver->options.group, erase->index);
	if (status == STATUS_OK)
		*erase = (struct erasing){ 0 };
	else if (status != STATUS_BUSY)
		driver_fail(driver, status, "the journal could not be trimmed");
}

/* A part at a time. What it deletes is in memory, and a compaction takes that along. False: there is more. */
static bool sweep(struct driver *driver, struct node_time time)
{
	struct erasing *erase = &driver->erase;
	if (erase->swept)
		return true;
	enum status status = expire_sweep(driver, &erase->after, &erase->swept);
	if (status == STATUS_NO_SPACE) /* of a flush: the engine is brought back first */
		driver->flush.restore_due = true;
	else if (status != STATUS_OK && status != STATUS_NO_MEMORY && status != STATUS_BUSY)
		driver_engine_failed(driver, status, "cannot erase deleted data");
	if (status != STATUS_OK)
		erase->swept = false;
	else
		erase->retry_ns = time.now_ns;
	if (erase->swept)
		sweep_drop(erase);
	return erase->swept;
}

/* What was swept is of no entry: what is applied again does not bring it. */
void driver_erase_restored(struct driver *driver)
{
	struct erasing *erase = &driver->erase;
	if (erase->compacted) /* that was durable */
		return;
	erase->swept = false;
	sweep_drop(erase);
}

void driver_erase_settle(struct driver *driver, struct node_time time)
{
	struct erasing *erase = &driver->erase;
	job_settle(driver);
	if (erase->flush_awaited && engine_flushed(driver->engine) >= erase->index) {
		erase->flush_awaited = false;
		erase->retry_ns = time.now_ns;
	}
	if (erase->index == 0 || pool_job_started(&erase->job) || driver->failed || erase->retry_ns > time.now_ns)
		return;
	erase->retry_ns = time.now_ns + (uint64_t)ERASE_RETRY_MS * 1000000;
	if (driver->reseed.running || pool_job_started(&driver->flush.job) || driver->flush.restore_due)
		return;
	if (!sweep(driver, time))
		return;
	if (engine_flushed(driver->engine) < erase->index) {
		driver->flush_due = erase->flush_awaited = true;
		driver_flush_when_due(driver, time);
		return;
	}
	if (!erase->compacted)
		job_begin(driver);
	job_settle(driver); /* it may have run here */
	if (erase->compacted && !pool_job_started(&erase->job) && !driver->failed)
		cut(driver, time);
}

uint64_t driver_erase_deadline(const struct driver *driver)
{
	const struct erasing *erase = &driver->erase;
	if (pool_job_started(&erase->job))
		return pool_job_ended(&erase->job) ? driver->now_ns : UINT64_MAX;
	return erase->index != 0 ? erase->retry_ns : UINT64_MAX;
}

void driver_erase_drop(struct driver *driver)
{
	assert(!pool_job_running(&driver->erase.job));
	if (pool_job_started(&driver->erase.job))
		compaction_end(driver);
	sweep_drop(&driver->erase);
	driver->erase = (struct erasing){ 0 };
}
