/* Turns the workload's finished calls into the histories that the checkers take, and runs them. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/dependency_graph.h"
#include "tests/lib/txn_workload_internal.h"

struct stored_txn {
	struct list_op ops[3 * WORKLOAD_KEYS_MAX]; /* First, so that freeing it frees the lists. */
	uint32_t lists[WORKLOAD_KEYS_MAX][WORKLOAD_LIST_MAX];
};

static bool is_read(const struct workload_call *call)
{
	return call->operation <= WORKLOAD_GET_MANY;
}

static uint32_t list_key(const struct workload_call *call, const struct workload_key *key)
{
	return call->generation * WORKLOAD_SLOTS + key->slot;
}

static struct list_txn *add_txn(
	struct txn_history *history, const struct workload_call *call, uint8_t outcome, uint64_t now)
{
	history->txns = checked_grow(history->txns, history->txn_count, &history->txn_capacity, sizeof(*history->txns));
	history->txns[history->txn_count] = (struct list_txn){
		.outcome = outcome, .client = call->client, .invoked = call->invoked, .returned = now
	};
	return &history->txns[history->txn_count++];
}

static void record_lists(
	struct txn_history *history, const struct workload_call *call, struct workload_result result, uint64_t now)
{
	struct stored_txn *stored = checked_calloc(1, sizeof(*stored));
	struct list_txn *txn = add_txn(history, call,
		result.outcome == WORKLOAD_OK	     ? LIST_COMMITTED
		: result.outcome == WORKLOAD_UNKNOWN ? LIST_UNKNOWN
						     : LIST_ABORTED,
		now);

	txn->ops = stored->ops;
	txn->version = result.outcome == WORKLOAD_OK && !is_read(call) ? result.version : 0;
	for (unsigned i = 0; i < call->key_count && slot_is_list(call->keys[i].slot); i++) {
		const struct workload_key *key = &call->keys[i];

		memcpy(stored->lists[i], key->before.numbers, sizeof(stored->lists[i]));
		stored->ops[txn->op_count++] = (struct list_op){ LIST_READ, list_key(call, key),
			.list = stored->lists[i], .length = key->before.length, .version = key->before.version };
		for (uint32_t at = key->before.length; key->puts && at < key->after.length; at++)
			stored->ops[txn->op_count++] =
				(struct list_op){ LIST_APPEND, list_key(call, key), .element = key->after.numbers[at] };
	}
}

/* The refusal is itself a read, which says that the key has changed. */
static void record_conflict(
	struct txn_history *history, const struct workload_call *call, struct bytes name, uint64_t now)
{
	for (const struct workload_key *key = call->keys; key < call->keys + call->key_count; key++) {
		if (call->operation != WORKLOAD_CAS && !(key->expects && bytes_equal(bytes_text(key->name), name)))
			continue;
		struct list_op *op = checked_calloc(1, sizeof(*op));
		struct list_txn *txn = add_txn(history, call, LIST_COMMITTED, now);

		*op = (struct list_op){ LIST_CONFLICT, list_key(call, key), .length = key->before.length };
		txn->ops = op;
		txn->op_count = 1;
	}
}

static void record_audit(struct txn_history *history, const struct workload_call *call)
{
	history->balances = checked_grow(history->balances, history->audit_count, &history->audit_capacity,
		WORKLOAD_ACCOUNTS * sizeof(*history->balances));
	int64_t *row = history->balances + WORKLOAD_ACCOUNTS * history->audit_count++;
	for (unsigned i = 0; i < WORKLOAD_ACCOUNTS; i++)
		row[i] = call->keys[i].before.length == 0 ? 0 : call->keys[i].before.numbers[0];
}

static void record_register(struct txn_history *history, const struct workload_call *call,
	const struct workload_key *key, struct workload_result result, uint64_t now)
{
	static const uint8_t outcomes[WORKLOAD_OUTCOMES] = { [WORKLOAD_OK] = HISTORY_DONE,
		[WORKLOAD_CONFLICT] = HISTORY_FAILED,
		[WORKLOAD_ABSENT] = HISTORY_REFUSED,
		[WORKLOAD_FAILED] = HISTORY_FAILED,
		[WORKLOAD_UNKNOWN] = HISTORY_UNKNOWN };

	history->registers = checked_grow(
		history->registers, history->register_count, &history->register_capacity, sizeof(*history->registers));
	history->registers[history->register_count++] = (struct history_operation){ .key = key->slot,
		.client = call->client,
		.kind = key->puts      ? HISTORY_WRITE
			: key->deletes ? HISTORY_DELETE
				       : HISTORY_READ,
		.outcome = outcomes[result.outcome],
		.value = key->after.numbers[0],
		.seen = key->before.numbers[0],
		.version = is_read(call) ? key->before.version : result.version,
		.invoked = call->invoked,
		.returned = now };
}

static void record_counters(
	struct txn_history *history, const struct workload_call *call, struct workload_result result, uint64_t now)
{
	history->counter_calls = checked_grow(history->counter_calls, history->counter_count,
		&history->counter_capacity, sizeof(*history->counter_calls));
	struct counter_call *recorded = &history->counter_calls[history->counter_count++];

	*recorded = (struct counter_call){ .generation = call->generation,
		.invoked = call->invoked,
		.returned = now,
		.amount = (uint64_t)call->keys[0].amount,
		.result = result };
	for (const struct workload_key *key = call->keys;
		key < call->keys + call->key_count && slot_is_counter(key->slot); key++) {
		recorded->uses[key->slot - FIRST_COUNTER] = true;
		recorded->values[key->slot - FIRST_COUNTER] = key->before.counter;
		recorded->versions[key->slot - FIRST_COUNTER] = key->before.version;
	}
}

void txn_history_record(
	struct txn_history *history, const struct workload_call *call, struct workload_result result, uint64_t now)
{
	const unsigned first = call->keys[0].slot;

	if (is_read(call) && result.outcome != WORKLOAD_OK)
		return;
	if (slot_is_counter(first))
		record_counters(history, call, result, now);
	if (slot_is_list(first))
		record_lists(history, call, result, now);
	if (slot_is_list(first) && result.outcome == WORKLOAD_CONFLICT)
		record_conflict(history, call, result.conflict_key, now);
	if (first == FIRST_ACCOUNT && call->operation == WORKLOAD_GET_MANY)
		record_audit(history, call);
	for (const struct workload_key *key = call->keys; key < call->keys + call->key_count; key++)
		if (key->slot >= FIRST_REGISTER && key->slot < FIRST_COUNTER)
			record_register(history, call, key, result, now);
}

void txn_history_clear(struct txn_history *history)
{
	for (size_t i = 0; i < history->txn_count; i++)
		free((void *)history->txns[i].ops);
	free(history->txns);
	free(history->balances);
	free(history->registers);
	free(history->counter_calls);
}

static void print_txn(const struct txn_history *history, size_t position, FILE *out)
{
	static const char *const outcomes[] = {
		[LIST_COMMITTED] = "committed", [LIST_ABORTED] = "aborted", [LIST_UNKNOWN] = "unknown"
	};
	const struct list_txn *txn = &history->txns[position];

	fprintf(out, "T%zu: client %" PRIu32 ", %.6f to %.6f s, %s, version %" PRIx64 "\n", position, txn->client,
		(double)txn->invoked / 1e9, (double)txn->returned / 1e9, outcomes[txn->outcome], txn->version);
	for (const struct list_op *op = txn->ops; op < txn->ops + txn->op_count; op++) {
		fprintf(out, "    list %02" PRIu32 "-%" PRIu32, op->key % WORKLOAD_SLOTS, op->key / WORKLOAD_SLOTS);
		if (op->kind == LIST_APPEND)
			fprintf(out, " append %" PRIu32, op->element);
		else if (op->kind == LIST_CONFLICT)
			fprintf(out, " conflicts with length %" PRIu32, op->length);
		else
			fprintf(out, " read at version %" PRIx64 ":", op->version);
		for (uint32_t i = 0; op->kind == LIST_READ && i < op->length; i++)
			fprintf(out, " %" PRIu32, op->list[i]);
		fputc('\n', out);
	}
}

static void check_registers(struct workload *workload)
{
	const struct txn_history *history = &workload->history;
	struct history_report report;

	if (history->register_count == 0 ||
		history_check_versions(history->registers, history->register_count, &report) != HISTORY_VIOLATION)
		return;
	snprintf(workload->failure, sizeof(workload->failure),
		"register %" PRIu64 " is not linearizable: %s; see the calls at %.6f and %.6f s", report.key,
		report.why, (double)history->registers[report.before].invoked / 1e9,
		(double)history->registers[report.operation].invoked / 1e9);
}

/* Returns what is wrong with one addition's part in a read, or NULL. By `present_ns` the read had begun, or an addition
 * that it includes had. */
static const char *check_addition(
	const struct counter_call *read, const struct counter_call *addition, uint64_t seen, uint64_t present_ns)
{
	const bool is_seen = (seen & addition->amount) != 0, succeeded = addition->result.outcome == WORKLOAD_OK;

	if (is_seen && !succeeded && addition->result.outcome != WORKLOAD_UNKNOWN)
		return "includes an addition that failed";
	for (unsigned i = 0; i < WORKLOAD_COUNTERS; i++) {
		if (!read->uses[i])
			continue;
		if (((read->values[i] & addition->amount) != 0) != (is_seen && addition->uses[i]))
			return "includes an addition in the wrong counters";
		if (!addition->uses[i] || !succeeded)
			continue;
		if (is_seen != (addition->result.version <= read->versions[i]))
			return "is not the sum of the additions up to its version";
		if (!is_seen && addition->returned < present_ns && read->returned != UINT64_MAX)
			return "lacks an addition that had been acknowledged";
	}
	return NULL;
}

static const char *check_counter_read(const struct txn_history *history, const struct counter_call *read)
{
	const struct counter_call *calls = history->counter_calls, *end = calls + history->counter_count;
	uint64_t seen = 0, known = 0, present_ns = read->invoked;
	const char *why = NULL;

	for (unsigned i = 0; i < WORKLOAD_COUNTERS; i++)
		seen |= read->values[i];
	for (const struct counter_call *call = calls; call < end; call++) {
		if (call->generation != read->generation || (seen & call->amount) == 0)
			continue;
		known |= call->amount;
		present_ns = call->invoked > present_ns ? call->invoked : present_ns;
	}
	for (const struct counter_call *call = calls; call < end && why == NULL; call++)
		if (call->generation == read->generation && call->amount != 0)
			why = check_addition(read, call, seen, present_ns);
	return seen != known ? "includes an addition twice" : why;
}

static void check_counters(struct workload *workload)
{
	const struct txn_history *history = &workload->history;

	for (const struct counter_call *read = history->counter_calls;
		read < history->counter_calls + history->counter_count; read++) {
		const char *why = read->amount == 0 ? check_counter_read(history, read) : NULL;

		if (why != NULL)
			snprintf(workload->failure, sizeof(workload->failure), "the read of counters at %.6f s %s",
				(double)read->invoked / 1e9, why);
	}
}

const char *workload_check(struct workload *workload, FILE *details)
{
	const struct txn_history *history = &workload->history;
	struct anomaly_report report;

	if (workload->failure[0] != '\0')
		return workload->failure;
	if (list_history_check(history->txns, history->txn_count, &report) != ANOMALY_NONE) {
		snprintf(workload->failure, sizeof(workload->failure), "%s", report.text);
		for (unsigned i = 0; details != NULL && i < report.witness_count; i++)
			print_txn(history, report.witnesses[i], details);
	} else if (bank_history_check(history->balances, history->audit_count, WORKLOAD_ACCOUNTS, WORKLOAD_TOTAL,
			   &report) != ANOMALY_NONE) {
		snprintf(workload->failure, sizeof(workload->failure), "%s", report.text);
	} else {
		check_registers(workload);
		check_counters(workload);
	}
	return workload->failure[0] != '\0' ? workload->failure : NULL;
}
