/* tests/sim/history.c: the history judged twice by tests/lib/linearizability.h: by versions, which says which two
 * operations contradict each other, and by a search for a linearization that believes nothing but values and times.
 * Outcomes that clients do not know stay open: they may have taken effect at any time after, or never. A value that has
 * an end may go by itself from then on, once; that it has the end that its write asked for, every reader is told. */
#include "tests/sim/history.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/status.h"
#include "tests/lib/linearizability.h"
#include "tests/sim/load.h"
#include "tests/sim/ttl_starts.h"

enum { SEARCH_STEPS_MAX = 30000000 };

/* The value that was written, or seen, with this version of the record's key. Not told when there are two: versions
 * belong to a shard, and a key that was bound to another policy may meet one again. */
static uint64_t value_of(const struct load_record *history, size_t count, uint16_t key, uint64_t version)
{
	uint64_t value = HISTORY_NOT_TOLD;

	if (version == 0)
		return HISTORY_ABSENT;
	for (size_t i = 0; i < count; i++) {
		const struct load_record *record = &history[i];

		if (record->key != key || record->version != version || record->status != STATUS_OK || !record->done ||
			record->operation == OPERATION_DELETE)
			continue;
		if (value != HISTORY_NOT_TOLD && value != record->value)
			return HISTORY_NOT_TOLD;
		value = record->value;
	}
	return value;
}

static uint8_t kind_of(uint8_t operation)
{
	switch (operation) {
	case OPERATION_PUT:
		return HISTORY_WRITE;
	case OPERATION_DELETE:
		return HISTORY_DELETE;
	case OPERATION_CAS:
		return HISTORY_CAS;
	default:
		return HISTORY_READ;
	}
}

static uint8_t outcome_of(const struct load_record *record)
{
	if (!record->done || status_maybe_applied((enum status)record->status))
		return HISTORY_UNKNOWN;
	if (record->status == STATUS_OK)
		return HISTORY_DONE;
	/* Nothing of the transaction happened; only of a key that differs is it told what was there. */
	if (record->txn != 0 && record->status == STATUS_CONFLICT &&
		(!record->differs || record->operation != OPERATION_CAS))
		return HISTORY_FAILED;
	if (record->status == STATUS_NOT_FOUND)
		return record->operation == OPERATION_GET ? HISTORY_DONE : HISTORY_REFUSED;
	return record->status == STATUS_CONFLICT ? HISTORY_REFUSED : HISTORY_FAILED;
}

static struct history_operation converted(const struct load_record *history, size_t count, size_t at)
{
	const struct load_record *record = &history[at];
	struct history_operation operation = {
		.key = record->key,
		.client = record->client,
		.kind = kind_of(record->operation),
		.outcome = outcome_of(record),
		.value = record->value,
		.version = record->status == STATUS_OK && record->done ? record->version : 0,
		.invoked = record->invoked_ns,
		.returned = record->returned_ns,
	};

	/* A scan stands there key by key, as reads; what need not be the newest is judged in freshness.c. */
	if (record->operation == OPERATION_SCAN || (record->operation == OPERATION_GET && record->level != READ_STRONG))
		operation.outcome = HISTORY_FAILED;
	if (operation.kind == HISTORY_READ && operation.outcome == HISTORY_DONE)
		operation.seen = record->status == STATUS_OK ? record->value : HISTORY_ABSENT;
	if (operation.kind == HISTORY_CAS) {
		operation.expected = record->expected_value;
		if (operation.outcome == HISTORY_REFUSED) {
			operation.seen = value_of(history, count, record->key, record->version);
			operation.version = record->version;
		}
	}
	return operation;
}

/* Since when, by the world's clock, the value may have gone by itself. Clocks of nodes may stray. */
static uint64_t ends_ns(const struct world *world, const struct load_record *write)
{
	uint64_t error_ns = 2 * (uint64_t)world->knobs.wall_error_ms * 1000000, now_us = world_wall_us(world);
	uint64_t ends_ns = write->invoked_ns + write->life_us * 1000;

	if (world->knobs.clock_jumps || world->knobs.old_clock)
		return write->invoked_ns;
	if (write->expires_us != 0) { /* which may have been over when it was written */
		uint64_t ago_ns = now_us > write->expires_us ? (now_us - write->expires_us) * 1000 : 0;
		uint64_t left_ns = now_us > write->expires_us ? 0 : (write->expires_us - now_us) * 1000;

		ends_ns = world->now_ns + left_ns > ago_ns ? world->now_ns + left_ns - ago_ns : 0;
	}
	ends_ns = ends_ns > error_ns ? ends_ns - error_ns : 0;
	return ends_ns > write->invoked_ns ? ends_ns : write->invoked_ns;
}

static bool may_end(const struct load_record *record)
{
	return record->operation != OPERATION_GET && (record->life_us != 0 || record->expires_us != 0) &&
	       (outcome_of(record) == HISTORY_DONE || outcome_of(record) == HISTORY_UNKNOWN);
}

/* To the microsecond, wherever the value has been meanwhile. */
static void check_ends(struct world *world, const struct load_record *history, size_t count)
{
	const struct load_record **writes = calloc(count + 1, sizeof(struct load_record *));

	if (writes == NULL)
		abort();
	for (size_t i = 0; i < count; i++) {
		if (history[i].operation != OPERATION_GET && history[i].value > 0 && history[i].value <= count)
			writes[history[i].value] = &history[i];
	}
	for (size_t i = 0; i < count && world->failure[0] == '\0'; i++) {
		const struct load_record *read = &history[i], *write;
		uint64_t expires_us;

		if (read->operation != OPERATION_GET || !read->done || read->status != STATUS_OK || read->txn != 0 ||
			read->value > count || writes[read->value] == NULL)
			continue;
		write = writes[read->value];
		expires_us = write->life_us != 0 ? ttl_start_us(read->version, read->value) + write->life_us
						 : write->expires_us;
		if (read->expires_us != expires_us)
			world_fail(world,
				"key %u: value %" PRIu64 " was to end at %" PRIu64
				" us, and its reader was told %" PRIu64,
				read->key, read->value, expires_us, read->expires_us);
	}
	free(writes);
}

void history_print(struct world *world, uint64_t key)
{
	size_t count;
	const struct load_record *history = load_history(world, &count);
	static const char *const names[] = { [OPERATION_GET] = "get",
		[OPERATION_PUT] = "put",
		[OPERATION_DELETE] = "delete",
		[OPERATION_CAS] = "cas",
		[OPERATION_SCAN] = "scan" };

	for (size_t i = 0; i < count; i++) {
		const struct load_record *record = &history[i];

		if (record->key == key)
			world_log(world,
				"client %u: %s of key %" PRIu64 ", level %u, %.6f..%.6f %s, value %" PRIu64
				", version %" PRIu64 ", expected %" PRIu64 ", %u ms old",
				record->client, names[record->operation], key, record->level,
				(double)record->invoked_ns / 1e9, (double)record->returned_ns / 1e9,
				record->done ? status_name((enum status)record->status) : "open", record->value,
				record->version, record->expected, record->staleness_ms);
	}
}

static void describe(struct world *world, const struct load_record *history, const struct history_report *report)
{
	const struct load_record *one = &history[report->operation], *other = &history[report->before];

	history_print(world, report->key);
	world_fail(world,
		"key %" PRIu64 ": %s: client %u, operation %u, %.6f..%.6f, %s, value %" PRIu64 ", version %" PRIu64
		" against client %u, operation %u, %.6f..%.6f, %s, value %" PRIu64 ", version %" PRIu64,
		report->key, report->why, one->client, one->operation, (double)one->invoked_ns / 1e9,
		(double)one->returned_ns / 1e9, status_name((enum status)one->status), one->value, one->version,
		other->client, other->operation, (double)other->invoked_ns / 1e9, (double)other->returned_ns / 1e9,
		status_name((enum status)other->status), other->value, other->version);
}

void history_check(struct world *world)
{
	size_t count;
	const struct load_record *history = load_history(world, &count);
	struct history_operation *operations = calloc(2 * count + 1, sizeof(*operations));
	struct history_report report = { 0 };
	size_t ends = 0;

	if (operations == NULL)
		abort();
	for (size_t i = 0; i < count; i++)
		operations[i] = converted(history, count, i);
	for (size_t i = 0; i < count; i++) { /* they are never what a report speaks of */
		if (may_end(&history[i]))
			operations[count + ends++] = (struct history_operation){ .key = history[i].key,
				.kind = HISTORY_END,
				.outcome = HISTORY_UNKNOWN,
				.expected = history[i].value,
				.invoked = ends_ns(world, &history[i]) };
	}
	check_ends(world, history, count);
	/* Of a key, also where it was bound to another policy meanwhile. */
	if (history_check_versions(operations, count + ends, &report) == HISTORY_VIOLATION) {
		describe(world, history, &report);
	} else {
		enum history_verdict verdict =
			history_check_search(operations, count + ends, SEARCH_STEPS_MAX, &report);

		if (verdict == HISTORY_VIOLATION)
			describe(world, history, &report);
		else if (verdict != HISTORY_LINEARIZABLE)
			world_fail(world,
				"key %" PRIu64 ": too many operations overlap: the history could not be judged",
				report.key);
	}
	free(operations);
}
