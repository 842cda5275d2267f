/* See reading.h. */
#include "server/replica/check/reading.h"

#include <assert.h>
#include <stdlib.h>

#include "server/replica/core.h"

static void cursor_copy(struct slice_cursor *to, const struct slice_cursor *from)
{
	buffer_unref(to->after);
	*to = *from;
	if (to->after != NULL)
		to->after = buffer_ref(to->after);
}

static void reading_free(void *arg)
{
	struct copy_reading *reading = arg;

	buffer_unref(reading->before.after);
	buffer_unref(reading->cursor.after);
	free(reading);
}

void reading_drop(struct copy_reading **reading)
{
	if (*reading == NULL)
		return;
	atomic_store(&(*reading)->stop, true);
	pool_job_release(&(*reading)->job, reading_free, *reading);
	*reading = NULL;
}

static enum status slice_run(void *arg)
{
	struct copy_reading *reading = arg;
	enum status status = reading->map != NULL ? slice_read_map(buffer_bytes(reading->map), &reading->cursor)
						  : slice_read(&reading->slice, &reading->cursor, reading->slice_size,
							    &reading->stop);

	slice_close(&reading->slice);
	for (uint64_t bytes = 0; status == STATUS_OK && !reading->files_verified && bytes < reading->slice_size;) {
		if (atomic_load(&reading->stop))
			break;
		status = engine_scrub_next(reading->job.engine, &reading->files, &bytes);
		reading->files_verified = status == STATUS_END;
	}
	return status == STATUS_END ? STATUS_OK : status;
}

static void notify_owner(struct driver *driver, const struct copy_reading *reading)
{
	const struct driver_owner *owner = driver_owner(driver);

	if (owner->slice_ended != NULL)
		owner->slice_ended(owner->arg, driver, reading->entry, reading->started_ns);
}

static void slice_done(void *arg)
{
	struct copy_reading *reading = arg;

	slice_close(&reading->slice); /* Still open if the job never ran. */
	buffer_unref(reading->map);
	reading->map = NULL;
	if (!pool_job_released(&reading->job))
		notify_owner(reading->job.driver, reading);
}

static const struct pool_job_type slice_type = { .run = slice_run, .done = slice_done };

/* Meta's state is the map in memory. Its engine has only a checkpoint, whose index differs between copies. */
static enum status open_map(const struct driver *driver, struct copy_reading *reading)
{
	if (reading->cursor.space == SLICE_SPACES)
		return STATUS_OK;
	reading->map = map_packed(driver_options(driver)->map);
	return reading->map != NULL ? STATUS_OK : STATUS_NO_MEMORY;
}

/* An open slice would keep the files that an erasure's compaction replaces, or keep a snapshot from being installed. */
static bool must_yield(const struct driver *driver)
{
	return engine_compacting(driver_engine(driver)) || engine_install_pending(driver_engine(driver));
}

static void start_slice(struct driver *driver, struct copy_reading *reading, uint32_t size)
{
	enum status status = STATUS_BUSY;

	assert(!pool_job_running(&reading->job));
	reading->entry = driver_applied(driver);
	reading->started_ns = driver_now_ns(driver);
	reading->slice_size = size;
	atomic_store(&reading->stop, false);
	if (!must_yield(driver))
		status = driver_is_meta(driver) ? open_map(driver, reading)
						: slice_open(&reading->slice, driver_engine(driver), &reading->cursor);
	if (status == STATUS_OK) {
		driver_job_start(&reading->job, driver, &slice_type, reading);
		return;
	}
	slice_close(&reading->slice);
	pool_job_end(&reading->job, status);
	notify_owner(driver, reading);
}

/* Copies are compared only if they have opened their slices at the same indexes. Each step therefore names the one
 * before it, and a copy that has missed a step, or has not finished its slice, leaves the check. */
void reading_advance(struct driver *driver, struct copy_reading **slot, const struct copy_check_step *step)
{
	struct copy_reading *reading = *slot;

	assert(step->kind == COPY_CHECK_BEGIN || step->kind == COPY_CHECK_NEXT || step->kind == COPY_CHECK_REPEAT);
	if (step->kind == COPY_CHECK_BEGIN) {
		reading_drop(slot);
		*slot = reading = calloc(1, sizeof(*reading));
		if (reading == NULL)
			return;
		reading->index = driver_applied(driver);
		reading->began_us = step->time_us;
	} else if (reading == NULL || step->previous != reading->entry) {
		return; /* Two leaders may both have proposed the step. */
	} else if (pool_job_running(&reading->job) ||
		   (step->kind == COPY_CHECK_NEXT && reading->job.status != STATUS_OK)) {
		reading_drop(slot);
		return;
	} else if (step->kind == COPY_CHECK_NEXT) {
		cursor_copy(&reading->before, &reading->cursor);
	} else {
		cursor_copy(&reading->cursor, &reading->before);
	}
	start_slice(driver, reading, step->slice_size);
}

bool reading_found_damage(const struct copy_reading *reading)
{
	return !pool_job_running(&reading->job) && reading->job.status == STATUS_CORRUPT;
}

void reading_report(const struct driver *driver, const struct copy_reading *reading, struct copy_report *report)
{
	report->rows = reading->before.rows;
	if (pool_job_running(&reading->job)) {
		report->state = SLICE_PENDING;
	} else if (reading->job.status == STATUS_BUSY || reading->job.status == STATUS_CANCELLED) {
		report->state = engine_compacting(driver_engine(driver)) ? SLICE_ERASING : SLICE_INTERRUPTED;
	} else if (reading->job.status != STATUS_OK) {
		report->state = SLICE_ABSENT;
	} else {
		report->state =
			reading->cursor.space == SLICE_SPACES && reading->files_verified ? SLICE_LAST : SLICE_READ;
		report->rows = reading->cursor.rows;
		report->digest = report->state == SLICE_LAST ? reading->cursor.digest : 0;
	}
}
