/* See copy_check.h. */
#include "server/replica/check/copy_check.h"

#include <assert.h>

#include "replication/check/verdict.h"
#include "server/replica/check/reading.h"
#include "server/replica/feature.h"

#define HISTORY_MARK "check"

struct copy_check {
	struct buffer *history; /* Encoded, which is a fraction of the struct's size. NULL before the first check. */
	struct copy_reading *reading;
	uint64_t damaged_entry; /* The slice that last found damage. A new leader may ask about it after the repair. */
};

/* --- the history -------------------------------------------------------------------------------------------- */

void driver_check_history(const struct driver *driver, struct copy_check_history *history)
{
	const struct buffer *row = replica_copy_check(driver)->history;

	*history = (struct copy_check_history){ 0 };
	const bool valid = row == NULL || copy_check_history_parse(buffer_bytes(row), history);

	assert(valid);
	if (history->group != driver_group_id(driver))
		copy_check_inherit(history, driver_group_id(driver));
}

bool driver_copies_undecided(const struct driver *driver)
{
	struct copy_check_history history;

	driver_check_history(driver, &history);
	return history.undecided.index != 0;
}

static enum status set_history(struct driver *driver, const struct copy_check_history *history)
{
	uint8_t row[COPY_CHECK_HISTORY_SIZE_MAX];
	struct packer packer = { .data = row, .capacity = sizeof(row) };

	copy_check_history_encode(history, &packer);
	assert(!packer.overflow);
	struct buffer *encoded = buffer_copy(pack_result(&packer));

	if (encoded == NULL)
		return STATUS_NO_MEMORY;
	buffer_unref(replica_copy_check(driver)->history);
	replica_copy_check(driver)->history = encoded;
	return STATUS_OK;
}

void copy_check_store(const struct driver *driver, struct engine_batch *batch)
{
	const struct buffer *row = replica_copy_check(driver)->history;

	if (row != NULL)
		engine_batch_put(batch, ENGINE_SPACE_MARKS, bytes_text(HISTORY_MARK), buffer_bytes(row));
}

enum status copy_check_load(struct driver *driver)
{
	struct copy_check_history history;
	struct buffer *row = NULL;
	enum status status = engine_get(driver_engine(driver), ENGINE_SPACE_MARKS, bytes_text(HISTORY_MARK), &row);

	if (status == STATUS_OK)
		status = copy_check_history_parse(buffer_bytes(row), &history) ? set_history(driver, &history)
									       : STATUS_CORRUPT;
	buffer_unref(row);
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

static void copy_check_forget(struct driver *driver)
{
	struct copy_check *check = replica_copy_check(driver);

	if (check->reading != NULL && reading_found_damage(check->reading))
		check->damaged_entry = check->reading->entry;
	reading_drop(&check->reading);
	buffer_unref(check->history);
	check->history = NULL;
}

/* --- applying ----------------------------------------------------------------------------------------------- */

static enum status condemn(struct driver *driver, uint64_t clean_us)
{
	const struct driver_owner *owner = driver_owner(driver);

	engine_condemn(driver_engine(driver));
	if (owner->condemned != NULL)
		owner->condemned(owner->arg, driver, clean_us);
	return STATUS_CORRUPT;
}

static bool is_result(const struct copy_check_step *step)
{
	return step->kind == COPY_CHECK_END || step->kind == COPY_CHECK_CHOOSE;
}

/* The step's effect on the replicated state. */
static enum status record_step(struct driver *driver, const struct copy_check_step *step, uint64_t index)
{
	struct copy_check_history history;

	driver_check_history(driver, &history);
	const uint64_t clean_us = history.checked_us;

	if (step->kind == COPY_CHECK_BEGIN && history.first_us == 0) {
		history.first_us = step->time_us;
		return set_history(driver, &history);
	}
	if (!is_result(step) || !copy_check_record(&history, step, index))
		return STATUS_OK;
	const struct copy_result *own = copy_check_find(&step->result, driver_replica_id(driver));

	return own != NULL && own->state == COPY_DIFFERS ? condemn(driver, clean_us) : set_history(driver, &history);
}

/* The state is now exactly that of the step's entry. */
static void follow_step(struct driver *driver, const struct copy_check_step *step)
{
	struct copy_reading **reading = &replica_copy_check(driver)->reading;

	if (!is_result(step)) {
		reading_advance(driver, reading, step);
		return;
	}
	/* A choice replaces copies, so digests from before it say nothing about them. */
	if (*reading != NULL && (step->kind == COPY_CHECK_CHOOSE || (*reading)->index <= step->result.index))
		reading_drop(reading);
	engine_forget_cached_rows(driver_engine(driver)); /* The slices have read past them. */
	driver_flush_soon(driver); /* Or a restart would replay the check, and read its first slice again. */
}

static struct copy_check_step step_of(const struct command *command)
{
	struct copy_check_step step;
	const bool valid = copy_check_step_parse(command->value, &step);

	assert(valid); /* command_decode() has checked it. */
	return step;
}

unsigned copy_check_batch_bounds(struct bytes body)
{
	return command_peek_kind(body) == COMMAND_COPY_CHECK ? BATCH_FIRST | BATCH_LAST : 0;
}

enum status copy_check_apply(struct driver *driver, struct change_record *change)
{
	const struct copy_check_step step = step_of(&change->command);
	const enum status status = record_step(driver, &step, change->entry.index);

	if (step.kind == COPY_CHECK_BEGIN || is_result(&step))
		copy_check_store(driver, change->batch);
	return status;
}

void copy_check_applied(struct driver *driver, const struct command *command)
{
	if (command->kind != COMMAND_COPY_CHECK)
		return;
	const struct copy_check_step step = step_of(command);

	follow_step(driver, &step);
}

enum status copy_check_apply_to_meta(struct driver *driver, struct bytes encoded)
{
	struct copy_check_step step;

	assert(driver_is_meta(driver));
	if (!copy_check_step_parse(encoded, &step))
		return STATUS_OK; /* All copies ignore it alike. */
	const enum status status = record_step(driver, &step, driver_applied(driver));

	if (status == STATUS_OK)
		follow_step(driver, &step);
	return status;
}

/* --- for the node ------------------------------------------------------------------------------------------- */

struct copy_check_position driver_check_position(const struct driver *driver)
{
	const struct copy_reading *reading = replica_copy_check(driver)->reading;

	if (reading == NULL)
		return (struct copy_check_position){ 0 };
	return (struct copy_check_position){ reading->index, reading->began_us, reading->entry };
}

struct copy_report driver_check_report(const struct driver *driver, uint64_t entry)
{
	const struct copy_reading *reading = replica_copy_check(driver)->reading;
	struct copy_report report = { .group = driver_group_id(driver),
		.replica = driver_replica_id(driver),
		.entry = entry,
		.state = SLICE_ABSENT };

	if (driver_engine_damaged(driver) || engine_damaged(driver_engine(driver)) ||
		(entry != 0 && entry == replica_copy_check(driver)->damaged_entry))
		report.state = SLICE_DAMAGED;
	else if (reading != NULL && reading->entry == entry)
		reading_report(driver, reading, &report);
	else if (driver_applied(driver) < entry && driver_rows_whole(driver) && !driver_diverged(driver) &&
		 !driver_is_catching_up(driver))
		report.state = SLICE_PENDING;
	return report;
}

void copy_check_yield(struct driver *driver)
{
	struct copy_reading *reading = replica_copy_check(driver)->reading;

	if (reading != NULL)
		atomic_store(&reading->stop, true);
}

bool copy_check_is_yielding(const struct driver *driver)
{
	const struct copy_reading *reading = replica_copy_check(driver)->reading;

	return reading != NULL && pool_job_running(&reading->job) && atomic_load(&reading->stop);
}

const struct replica_feature copy_check_feature = {
	.state_size = sizeof(struct copy_check),
	.load = copy_check_load,
	.forget = copy_check_forget,
};
