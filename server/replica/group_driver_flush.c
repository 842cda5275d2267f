/* server/group_driver_flush.c: what is applied goes to the disk. A flush waits for the disk, so it is a job of the
 * owner's (driver_owner.block): begun here, run elsewhere, and what it made durable is known when it has ended. The
 * index that counts is the one applied when it began. Until it ends the engine is written and read as ever, and no
 * install replaces it.
 *
 * A full disk. Found before the flush: it is tried again in a while; memory holds what is applied, and when the engine
 * calls itself full no proposal and no append is taken. Found by the flush: the engine can only be read. It is reopened
 * with what it had flushed, and the journal, which is never trimmed above that, has the rest: it is applied again, in
 * one go, and nobody notices. Meta's state is in memory and is only written again. */
#include "server/replica/group_driver_internal.h"

#include <assert.h>

#include "base/log.h"

enum { FLUSH_RETRY_MS = 500 };

static enum status flush_run(void *arg)
{
	struct driver *driver = arg;
	if (driver->owner->persist_barrier != NULL)
		(void)driver->owner->persist_barrier(driver->owner->arg);
	const enum status status = engine_flush_run(driver->engine);
	if (status == STATUS_OK && driver->flush.label)
		driver->flush.label_ran = engine_label_write(
			driver->options.engines, driver->options.replica, buffer_bytes(driver->flush.label));
	return status;
}

static const struct pool_job_type flush_type = { .run = flush_run };

/* A label goes with the flush when a membership was applied since the last one; meta's, which holds the map, always. */
static void label_take(struct driver *driver)
{
	driver->flush.label = driver->label_due || driver_is_meta(driver) ? label_of(driver) : NULL;
	driver->flush.label_ran = STATUS_CANCELLED;
	driver->label_due = driver->label_due && !driver->flush.label;
}

static void label_settle(struct driver *driver)
{
	if (driver->flush.label && driver->flush.label_ran != STATUS_OK)
		driver->label_due = true;
	buffer_unref(driver->flush.label);
	driver->flush.label = NULL;
}

static void no_space(struct driver *driver, struct node_time time)
{
	driver->flush.retry_ns = time.now_ns + (uint64_t)FLUSH_RETRY_MS * 1000000;
	if (!driver->flush.no_space)
		log_warn("a replica's disk is full", LOG_H("group", driver->options.group),
			LOG_S("effect", "reads continue; writes continue until the memtable is full"));
	driver->flush.no_space = true;
}

static void flushed_again(struct driver *driver)
{
	driver->flush.retry_ns = 0;
	if (driver->flush.no_space)
		log_info("a replica's disk has free space again", LOG_H("group", driver->options.group));
	driver->flush.no_space = false;
}

static void restore(struct driver *driver, struct node_time time)
{
	assert(!pool_job_started(&driver->flush.job));
	uint64_t applied = driver->applied, term;
	HOOKS_RUN(on_source_lost, driver, true);
	enum status status = HOOKS_ANY(blocks_reopening, driver) ? STATUS_BUSY : engine_reopen(driver->engine);
	if (status == STATUS_BUSY) {
		no_space(driver, time);
		return;
	}
	HOOKS_RUN(on_engine_reopened, driver);
	if (status == STATUS_OK && driver_is_meta(driver)) {
		engine_applied(driver->engine, &driver->engine_applied, &term);
		status = meta_checkpoint(driver);
	} else if (status == STATUS_OK) {
		status = state_load(driver);
		if (status == STATUS_OK && driver->applied > applied)
			status = STATUS_IO; /* A witness's refused snapshot is durable. A restart resets the log. */
		if (status == STATUS_OK)
			status = driver_apply_again(driver, applied);
	}
	if (status != STATUS_OK) {
		driver_engine_failed(driver, status, "cannot resume the engine after a full disk");
		return;
	}
	assert(driver->applied == applied);
	driver->flush.restore_due = false;
}

void driver_flush_settle(struct driver *driver, struct node_time time)
{
	struct flushing *flush = &driver->flush;
	if (pool_job_running(&flush->job) || driver->failed || driver_replacing_engine(driver))
		return;
	if (pool_job_started(&flush->job)) {
		uint64_t flushed;
		enum status status = engine_flush_end(driver->engine, flush->job.status, &flushed);
		pool_job_reset(&flush->job);
		label_settle(driver);
		if (status == STATUS_OK) {
			flushed_again(driver);
		} else if (status == STATUS_NO_SPACE) {
			flush->restore_due = true;
			no_space(driver, time);
		} else {
			driver_engine_failed(driver, status, "the engine could not be flushed");
			return;
		}
	}
	if (flush->restore_due && !driver->reseed.running)
		restore(driver, time);
}

void driver_engine_suspend(struct driver *driver, bool suspend)
{
	assert(!pool_job_started(&driver->flush.job));
	driver->flush.restore_due = suspend;
	driver->flush.retry_ns = suspend ? UINT64_MAX : 0;
}

void driver_reopen_engine(struct driver *driver)
{
	driver->flush.restore_due = true;
}

void driver_flush_soon(struct driver *driver)
{
	driver->flush_due = true;
}

bool driver_flushing(const struct driver *driver)
{
	return pool_job_started(&driver->flush.job);
}

bool driver_disk_full(const struct driver *driver)
{
	return driver->flush.no_space;
}

/* Too much of the journal, or of memory, hangs on it. */
static bool due(struct driver *driver)
{
	uint64_t flushed = engine_flushed(driver->engine);
	assert(flushed <= driver->applied);
	uint64_t behind = driver->applied - flushed;
	uint64_t mean = driver->applied_count > 0 ? driver->applied_size / driver->applied_count + 1 : 1;
	if (behind == 0) {
		driver->flush_due = false;
		driver->flush.chunks = 0;
	}
	return driver->flush_due || behind >= FLUSH_ENTRIES || behind > FLUSH_BYTES / mean ||
	       driver->flush.rows >= FLUSH_ROWS || driver->flush.chunks >= FLUSH_CHUNKS ||
	       engine_flush_wanted(driver->engine);
}

bool driver_takes_chunks(const struct driver *driver)
{
	/* With a full disk, engine_full() decides, and sends clients to the leader. */
	return driver->flush.no_space || driver->flush.chunks < FLUSH_CHUNKS + FLUSH_CHUNKS / 2;
}

void driver_announce_persisting(struct driver *driver)
{
	if (driver->owner->persisting != NULL)
		driver->owner->persisting(driver->owner->arg, driver);
}

static void begin(struct driver *driver, struct node_time time)
{
	struct flushing *flush = &driver->flush;
	enum status status = STATUS_OK;
	if (driver_is_meta(driver))
		status = meta_checkpoint(driver);
	if (status == STATUS_NO_SPACE) /* not the disk's word now, but a flush's before */
		flush->restore_due = true;
	if (status == STATUS_OK)
		status = engine_flush_begin(driver->engine);
	if (status == STATUS_NO_SPACE) {
		no_space(driver, time);
		return;
	}
	if (status != STATUS_OK) {
		driver_engine_failed(driver, status, "the engine could not be flushed");
		return;
	}
	driver->flush_due = false;
	*flush = (struct flushing){ .no_space = flush->no_space };
	HOOKS_RUN(on_flush_begun, driver);
	label_take(driver);
	driver_announce_persisting(driver);
	driver_job_start(&flush->job, driver, &flush_type, driver);
}

void driver_flush_when_due(struct driver *driver, struct node_time time)
{
	struct flushing *flush = &driver->flush;
	driver_flush_settle(driver, time);
	if (driver->failed || pool_job_started(&flush->job) || driver->reseed.running)
		return;
	if (!flush->restore_due && !due(driver)) {
		flush->retry_ns = 0;
		return;
	}
	if (flush->retry_ns > time.now_ns)
		return;
	if (!flush->restore_due)
		begin(driver, time);
	driver_flush_settle(driver, time);
}

uint64_t driver_flush_deadline(const struct driver *driver)
{
	const struct flushing *flush = &driver->flush;
	if (pool_job_started(&flush->job))
		return pool_job_ended(&flush->job) ? driver->now_ns : UINT64_MAX;
	return flush->retry_ns && !driver->reseed.running ? flush->retry_ns : UINT64_MAX;
}

enum status driver_flush(struct driver *driver, uint64_t keep, struct node_time time)
{
	if (driver->failed || !driver->started)
		return STATUS_CLOSED;
	driver_flush_settle(driver, time);
	if (pool_job_started(&driver->flush.job) || driver->reseed.running)
		return STATUS_BUSY;
	enum status status = driver->flush.restore_due ? STATUS_NO_SPACE : STATUS_OK;
	uint64_t flushed = 0;
	if (status == STATUS_OK && driver_is_meta(driver))
		status = meta_checkpoint(driver);
	if (status == STATUS_OK)
		status = engine_flush_begin(driver->engine);
	if (status == STATUS_NO_SPACE)
		return status;
	if (status == STATUS_OK) {
		label_take(driver);
		driver_announce_persisting(driver);
		status = flush_run(driver);
		pool_job_end(&driver->flush.job, status);
		driver_flush_settle(driver, time);
	}
	if (status == STATUS_OK)
		flushed = engine_flushed(driver->engine);
	else if (status != STATUS_NO_SPACE)
		driver_engine_failed(driver, status, "the engine could not be flushed");
	if (status != STATUS_OK)
		return status;
	driver_log_trim_to(driver, flushed, keep, time);
	return driver->failed ? STATUS_IO : STATUS_OK;
}

void driver_flush_drop(struct driver *driver)
{
	assert(!driver_blocked(driver));
	if (!pool_job_started(&driver->flush.job))
		return;
	uint64_t flushed;
	enum status status = engine_flush_end(driver->engine, driver->flush.job.status, &flushed);
	(void)status; /* the journal has what is missing */
	pool_job_reset(&driver->flush.job);
	label_settle(driver);
}
