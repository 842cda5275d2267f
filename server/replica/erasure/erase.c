/* server/replica/erasure/erase.c: what was deleted or overwritten up to an index leaves this replica's files:
 *
 *   what the ENDS have of values that are gone goes -> flush what was applied up to it -> every file of the engine is
 * written anew (a job of the owner's) -> the log is cut up to it, whoever lacks it: who does gets a snapshot -> the
 * segments go by the owner's journal_erase.
 *
 * Snapshots delay these steps until the owner calls driver_erase_urgently. Then those in the way are aborted.
 * Whatever cannot be done yet (a full disk, a reader, a flush) is tried again. */
#include <assert.h>

#include "server/replica/backup/archive_log.h"
#include "server/replica/check/copy_check.h"
#include "server/replica/erasure/internal.h"
#include "server/replica/expiry/expire.h"
#include "server/replica/feature.h"
#include "server/replica/placement/move_marks.h"
#include "server/replica/replace.h"
#include "server/replica/snapshot/internal.h"
#include "storage/engine/engine_deletions.h"

enum { ERASE_RETRY_MS = 250, COMPACTIONS_MAX = 2 };

static enum status compact_run(void *arg)
{
	const struct driver *driver = arg;
	return replica_erasure(driver)->only_deleted ? engine_compact_deleted_run(driver_engine(driver))
						     : engine_compact_run(driver_engine(driver));
}

static const struct pool_job_type compact_type = { .run = compact_run };

static void sweep_drop(struct erasing *erase)
{
	buffer_unref(erase->after);
	erase->after = NULL;
	expiry_page_release(&erase->page);
}

static void erase_reset(struct erasing *erase, uint64_t index, uint64_t retry_ns)
{
	*erase = (struct erasing){ .index = index, .retry_ns = retry_ns, .copied = erase->copied };
}

void driver_erase(struct driver *driver, uint64_t index)
{
	assert(index <= driver_applied(driver));
	assert(!pool_job_started(&replica_erasure(driver)->job));
	sweep_drop(replica_erasure(driver));
	erase_reset(replica_erasure(driver), index, driver_now_ns(driver));
}

void driver_erase_deleted(struct driver *driver, uint64_t index)
{
	driver_erase(driver, index);
	replica_erasure(driver)->only_deleted = true;
}

bool driver_erased(const struct driver *driver)
{
	return replica_erasure(driver)->index == 0;
}

uint64_t erase_index(const struct driver *driver)
{
	return replica_erasure(driver)->index;
}

bool erase_is_compacting(const struct driver *driver)
{
	return pool_job_started(&replica_erasure(driver)->job);
}

void driver_erase_urgently(struct driver *driver)
{
	replica_erasure(driver)->urgent = replica_erasure(driver)->index != 0;
}

bool driver_erase_deferred(const struct driver *driver)
{
	const struct erasing *erase = replica_erasure(driver);
	if (erase->index == 0 || erase->urgent || pool_job_started(&erase->job))
		return false;
	if (!erase->compacted)
		return driver_snapshot_pins_engine(driver);
	return driver_log_limit(driver, erase->index) < erase->index || driver_install_below(driver, erase->index) ||
	       move_marks_hold_log(driver, erase->index, driver_now_ns(driver));
}

/* On a full disk the compaction cannot run anyway, and moving the replica away may be the only fix. */
bool driver_erase_excludes_snapshots(const struct driver *driver)
{
	const struct erasing *erase = replica_erasure(driver);
	/* The status belongs to the pool thread while the job runs. */
	const bool found_no_space = !pool_job_running(&erase->job) && erase->job.status == STATUS_NO_SPACE;

	return erase->urgent && !erase->compacted && !found_no_space && !driver_disk_full(driver);
}

void driver_erase_cancel(struct driver *driver)
{
	engine_compact_cancel(driver_engine(driver));
}

static void job_begin(struct driver *driver)
{
	if (driver_erase_excludes_snapshots(driver))
		driver_snapshots_yield(driver, 0);
	if (driver_snapshot_pins_engine(driver) ||
		driver_options(driver)->snapshots.totals->compactions >= COMPACTIONS_MAX)
		return;
	enum status status = engine_compact_begin(driver_engine(driver));
	if (status == STATUS_NO_SPACE || status == STATUS_BUSY)
		return;
	if (status != STATUS_OK) {
		driver_engine_failed(driver, status, "the engine could not be compacted");
		return;
	}
	driver_options(driver)->snapshots.totals->compactions++;
	copy_check_yield(driver);
	driver_job_start(&replica_erasure(driver)->job, driver, &compact_type, driver);
}

static void compaction_end(struct driver *driver)
{
	engine_compact_end(driver_engine(driver));
	driver_options(driver)->snapshots.totals->compactions--;
}

static void job_settle(struct driver *driver)
{
	struct erasing *erase = replica_erasure(driver);
	if (!pool_job_ended(&erase->job))
		return;
	compaction_end(driver);
	pool_job_reset(&erase->job);
	const enum status status = erase->job.status;
	erase->compacted = status == STATUS_OK;
	if (erase->compacted)
		erase->retry_ns = driver_now_ns(driver); /* the log is left */
	if (status == STATUS_NO_SPACE && engine_health(driver_engine(driver)) == STATUS_NO_SPACE)
		driver_reopen_engine(driver); /* it was not the look before: the engine takes no writes now */
	else if (status != STATUS_OK && status != STATUS_BUSY && status != STATUS_NO_SPACE &&
		 status != STATUS_NO_MEMORY)
		driver_engine_failed(driver, status, "the engine could not be compacted");
}

static void cut(struct driver *driver, struct node_time time)
{
	struct erasing *erase = replica_erasure(driver);
	uint64_t flushed = engine_flushed(driver_engine(driver));
	if (erase->urgent)
		driver_snapshots_yield(driver, erase->index);
	if (driver_install_below(driver, erase->index) || copy_check_is_yielding(driver))
		return;
	if (!erase->urgent && move_marks_hold_log(driver, erase->index, time.now_ns))
		return;
	if (archive_delays_erasure(driver, erase->index, erase->urgent))
		return;
	driver_log_trim_to(driver, flushed, flushed - erase->index, time);
	if (driver_failed(driver) || driver_log_trimmed(driver) < erase->index)
		return;
	/* After a start the log begins where the engine says; the journal may have more. */
	enum status status = journal_trim(driver_options(driver)->journal, driver_group_id(driver), erase->index);
	if (status == STATUS_OK)
		erase_reset(erase, 0, 0);
	else if (status != STATUS_BUSY)
		driver_fail(driver, status, "the journal could not be trimmed");
}

static void page_read(struct driver *driver)
{
	replica_erasure(driver)->retry_ns = driver_now_ns(driver);
}

/* A part at a time. What it deletes is in memory, and a compaction takes that along. False: there is more. */
static bool sweep(struct driver *driver, struct node_time time)
{
	struct erasing *erase = replica_erasure(driver);
	if (erase->swept)
		return true;
	enum status status =
		expire_sweep(driver, erase->only_deleted, &erase->page, page_read, &erase->after, &erase->swept);
	if (status == STATUS_NO_SPACE) /* of a flush: the engine is brought back first */
		driver_reopen_engine(driver);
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
void erase_reopened(struct driver *driver)
{
	struct erasing *erase = replica_erasure(driver);
	if (erase->compacted) /* that was durable */
		return;
	erase->swept = false;
	sweep_drop(erase);
}

void erase_settle(struct driver *driver, struct node_time time)
{
	struct erasing *erase = replica_erasure(driver);
	job_settle(driver);
	if (erase->flush_awaited && engine_flushed(driver_engine(driver)) >= erase->index) {
		erase->flush_awaited = false;
		erase->retry_ns = time.now_ns;
	}
	if (erase->index == 0 || pool_job_started(&erase->job) || driver_failed(driver) ||
		erase->retry_ns > time.now_ns)
		return;
	erase->retry_ns = time.now_ns + (uint64_t)ERASE_RETRY_MS * 1000000;
	if (!driver_rows_whole(driver) || driver_flushing(driver))
		return;
	if (!sweep(driver, time))
		return;
	if (engine_flushed(driver_engine(driver)) < erase->index) {
		erase->flush_awaited = true;
		driver_flush_soon(driver);
		driver_flush_when_due(driver, time);
		return;
	}
	if (!erase->compacted)
		job_begin(driver);
	job_settle(driver); /* it may have run here */
	if (erase->compacted && !pool_job_started(&erase->job) && !driver_failed(driver))
		cut(driver, time);
}

uint64_t erase_deadline(const struct driver *driver)
{
	const struct erasing *erase = replica_erasure(driver);
	if (pool_job_started(&erase->job))
		return pool_job_ended(&erase->job) ? driver_now_ns(driver) : UINT64_MAX;
	return erase->index != 0 ? erase->retry_ns : UINT64_MAX;
}

void erase_drop(struct driver *driver)
{
	assert(!pool_job_running(&replica_erasure(driver)->job));
	if (pool_job_started(&replica_erasure(driver)->job))
		compaction_end(driver);
	sweep_drop(replica_erasure(driver));
	erase_reset(replica_erasure(driver), 0, 0);
}

const struct replica_feature erasure_feature = {
	.state_size = sizeof(struct erasing),
	.end = erase_drop,
};
