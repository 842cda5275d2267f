/* See server/replica/duplicates.h. */
#include "server/replica/duplicates.h"

#include "replication/group/hlc.h"
#include "server/replica/group_driver_internal.h"
#include "server/replica/rows/session_rows.h"
#include "wire/txn.h"

static bool session_outcome(
	const struct driver *driver, const struct command *write, bool retry, struct driver_outcome *outcome)
{
	struct session_write copy = session_write_of(write);
	struct session_result result;
	struct txn_part part = { 0 };

	if (write->client == 0)
		return false;
	copy.retry = retry;
	const enum session_verdict verdict = session_check(driver->sessions, &copy, &result);
	if (verdict == SESSION_NEW)
		return false;
	if (verdict == SESSION_UNKNOWN) {
		*outcome = (struct driver_outcome){ .status = STATUS_UNKNOWN_OUTCOME };
		return true;
	}
	if (write->kind == COMMAND_TXN && result.status == STATUS_CONFLICT)
		(void)txn_part_at(write->value, result.part, &part);
	*outcome = (struct driver_outcome){ .status = (enum status)result.status,
		.version = result.version,
		.index = result.index,
		.part = result.part,
		.masked_sum = result.masked_sum,
		.key = part.key,
		.duplicate = true,
		.degraded = result.index <= driver->degraded };
	return true;
}

bool driver_recorded_outcome(const struct driver *driver, const struct command *write, struct driver_outcome *outcome)
{
	return session_outcome(driver, write, write->retry, outcome);
}

/* The steps after PREPARE have no session record. */
static bool piece_is_resolved(const struct driver *driver, const struct command *write, struct driver_outcome *outcome)
{
	if (!HOOKS_ANY(has_applied_step, driver, write))
		return false;
	*outcome = (struct driver_outcome){ .status = STATUS_OK,
		.index = driver->applied,
		.duplicate = true,
		.degraded = driver->applied <= driver->degraded };
	return true;
}

/* The floor only rises, so the log would not apply this copy either, however far this replica lags. */
static bool starts_below_floor(const struct driver *driver, const struct command *write)
{
	return write->client != 0 && write->start_us != 0 && write->start_us <= driver_session_bounds(driver).floor_us;
}

bool driver_has_applied(const struct driver *driver, const struct command *write, struct driver_outcome *outcome)
{
	if (!driver_rows_whole(driver))
		return false;
	if (txn_step_kind(write->txn_step) >= TXN_STEP_COMMIT)
		return piece_is_resolved(driver, write, outcome);
	/* Only the log can decide about any other retry without a record, since its first copy may be on the way. */
	if (!starts_below_floor(driver, write))
		return session_outcome(driver, write, false, outcome);
	if (!driver_recorded_outcome(driver, write, outcome))
		*outcome = (struct driver_outcome){ .status = STATUS_STALE_MAP,
			.version = driver_session_start_us(driver) };
	return true;
}

bool driver_write_is_stale(const struct driver *driver, const struct command *write)
{
	return write->map_epoch < driver->write_epoch && txn_step_kind(write->txn_step) < TXN_STEP_COMMIT;
}

enum status driver_screen_forward(const struct driver *driver, const struct command *write)
{
	const struct driver_owner *owner = driver->owner;
	struct driver_outcome outcome;

	if (driver_has_applied(driver, write, &outcome)) {
		/* An older origin passes the refusal on. That is harmless only if a retry has got the result. */
		const bool overtaken = !write->retry && write->txn_step.size == 0;

		return overtaken || owner->has_feature == NULL || owner->has_feature(owner->arg, FEATURE_DUPLICATES)
			       ? STATUS_UNKNOWN_OUTCOME
			       : STATUS_OK;
	}
	/* Another copy may have been applied in the shard that the keys have moved to. */
	return driver_write_is_stale(driver, write) ? STATUS_STALE_MAP : STATUS_OK;
}

struct session_bounds driver_session_bounds(const struct driver *driver)
{
	return driver->sessions != NULL ? session_bounds(driver->sessions) : (struct session_bounds){ 0 };
}

uint64_t driver_session_start_us(const struct driver *driver)
{
	return driver->sessions != NULL ? session_start_us(driver->sessions, hlc_wall_us(driver->version_max)) : 0;
}
