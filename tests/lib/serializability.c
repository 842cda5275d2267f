/* See serializability.h. The passes of list_history_check() run in order, and each relies on those before it. */
#include "tests/lib/serializability.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/dependency_graph.h"

struct element {
	bool appended, read;
	bool intermediate; /* Its transaction appends to the key again. */
	uint32_t key;
	const struct element *previous; /* Its transaction's preceding append to the key, or NULL. */
	size_t txn;
	size_t updater; /* Position + 1 of the transaction that read a list ending here and appended to it. */
};

struct key_order {
	const uint32_t *list; /* The longest read. */
	uint32_t length;
	size_t reader;	    /* Of `list`. */
	size_t updater;	    /* As in struct element, for the empty list. */
	bool may_be_longer; /* An append that was never read may have committed. */
};

struct analysis {
	const struct list_txn *txns;
	size_t count, element_count, key_count;
	struct element *elements;
	struct key_order *keys;
	bool *committed;    /* By transaction; includes unknown ones whose appends were read. */
	uint64_t *versions; /* By transaction; 0 if not known. */
	/* Node i < count is a transaction. Then come one node per key for the end of its longest read, and one per
	 * transaction for the moment of its return. These keep the number of edges linear. */
	struct dependency_graph graph;
	struct anomaly_report *report;
};

__attribute__((format(printf, 2, 3))) static void describe(struct anomaly_report *report, const char *format, ...)
{
	const size_t used = strlen(report->text);
	va_list list;

	va_start(list, format);
	vsnprintf(report->text + used, sizeof(report->text) - used, format, list);
	va_end(list);
}

static void add_witness(struct anomaly_report *report, size_t position)
{
	if (report->witness_count < ANOMALY_WITNESSES_MAX)
		report->witnesses[report->witness_count++] = position;
}

/* Reports an anomaly between two transactions, which may be the same. Returns false. */
static bool found(struct analysis *analysis, enum anomaly anomaly, const char *what, uint32_t key, size_t a, size_t b)
{
	analysis->report->anomaly = anomaly;
	add_witness(analysis->report, a);
	add_witness(analysis->report, b);
	describe(analysis->report, "%s: key %" PRIu32 ", T%zu and T%zu", what, key, a, b);
	return false;
}

static void allocate(struct analysis *analysis)
{
	for (const struct list_txn *txn = analysis->txns; txn < analysis->txns + analysis->count; txn++) {
		for (const struct list_op *op = txn->ops; op < txn->ops + txn->op_count; op++) {
			if (op->key >= analysis->key_count)
				analysis->key_count = (size_t)op->key + 1;
			if (op->kind == LIST_APPEND && op->element >= analysis->element_count)
				analysis->element_count = (size_t)op->element + 1;
		}
	}
	analysis->elements = checked_calloc(analysis->element_count, sizeof(*analysis->elements));
	analysis->keys = checked_calloc(analysis->key_count, sizeof(*analysis->keys));
	analysis->committed = checked_calloc(analysis->count, sizeof(*analysis->committed));
	analysis->versions = checked_calloc(analysis->count, sizeof(*analysis->versions));
	graph_init(&analysis->graph, 2 * analysis->count + analysis->key_count);
}

static bool index_append(struct analysis *analysis, size_t txn, const struct list_op *op)
{
	struct element *element = &analysis->elements[op->element], *previous = NULL;

	if (op->kind != LIST_APPEND)
		return true;
	if (element->appended)
		return found(analysis, ANOMALY_DUPLICATE, "the history reuses an element", op->key, element->txn, txn);
	for (const struct list_op *before = analysis->txns[txn].ops; before < op; before++)
		if (before->kind == LIST_APPEND && before->key == op->key)
			previous = &analysis->elements[before->element];
	if (previous != NULL)
		previous->intermediate = true;
	*element = (struct element){ .appended = true, .key = op->key, .previous = previous, .txn = txn };
	return true;
}

static bool has_repeat(const struct list_op *read, uint32_t position)
{
	for (uint32_t i = 0; i < position; i++)
		if (read->list[i] == read->list[position])
			return true;
	return false;
}

/* Checks the elements of one read, and marks their transactions as committed. */
static bool check_elements(struct analysis *analysis, size_t txn, const struct list_op *read)
{
	const struct key_order *order = &analysis->keys[read->key];
	const struct element *before = NULL;
	bool known = true; /* The list so far is a prefix of one that has been checked. */

	for (uint32_t i = 0; i < read->length; i++) {
		struct element *element =
			read->list[i] < analysis->element_count ? &analysis->elements[read->list[i]] : NULL;

		known = known && i < order->length && order->list[i] == read->list[i];
		if (element == NULL || !element->appended || element->key != read->key)
			return found(analysis, ANOMALY_GARBAGE, "read of an element that nobody appended", read->key,
				txn, txn);
		if (!known && element->read && has_repeat(read, i))
			return found(analysis, ANOMALY_DUPLICATE, "append applied twice", read->key, element->txn, txn);
		if (analysis->txns[element->txn].outcome == LIST_ABORTED)
			return found(analysis, ANOMALY_G1A, "G1a (aborted read)", read->key, element->txn, txn);
		if ((element->previous != NULL && element->previous != before) ||
			(element->intermediate && i + 1 == read->length))
			return found(analysis, ANOMALY_G1B, "G1b (intermediate read)", read->key, element->txn, txn);
		element->read = analysis->committed[element->txn] = true;
		before = element;
	}
	return true;
}

static bool check_read(struct analysis *analysis, size_t txn, const struct list_op *op)
{
	struct key_order *order = &analysis->keys[op->key];

	if (op->kind != LIST_READ)
		return true;
	if (!check_elements(analysis, txn, op))
		return false;
	if (op->length > order->length)
		*order = (struct key_order){ .list = op->list, .length = op->length, .reader = txn };
	return true;
}

/* A read can show that an unknown transaction committed, whose own reads then count too. */
static bool check_reads(struct analysis *analysis)
{
	bool *checked = checked_calloc(analysis->count, sizeof(*checked));
	bool good = true;

	for (bool again = true; again && good;) {
		again = false;
		for (size_t i = analysis->count; i-- > 0 && good;) {
			if (!analysis->committed[i] || checked[i])
				continue;
			again = checked[i] = true;
			for (uint32_t op = 0; op < analysis->txns[i].op_count && good; op++)
				good = check_read(analysis, i, &analysis->txns[i].ops[op]);
		}
	}
	free(checked);
	return good;
}

static bool appends_to(const struct list_txn *txn, uint32_t key)
{
	for (uint32_t i = 0; i < txn->op_count; i++)
		if (txn->ops[i].kind == LIST_APPEND && txn->ops[i].key == key)
			return true;
	return false;
}

static bool check_lost_update(struct analysis *analysis, size_t txn, const struct list_op *op)
{
	if (op->kind != LIST_READ || !appends_to(&analysis->txns[txn], op->key))
		return true;
	size_t *updater = op->length == 0 ? &analysis->keys[op->key].updater
					  : &analysis->elements[op->list[op->length - 1]].updater;
	if (*updater != 0 && *updater != txn + 1)
		return found(analysis, ANOMALY_LOST_UPDATE, "lost update", op->key, *updater - 1, txn);
	*updater = txn + 1;
	return true;
}

static bool check_prefix(struct analysis *analysis, size_t txn, const struct list_op *op)
{
	const struct key_order *order = &analysis->keys[op->key];

	if (op->kind != LIST_READ || op->length == 0 ||
		memcmp(op->list, order->list, op->length * sizeof(*op->list)) == 0)
		return true;
	return found(analysis, ANOMALY_DIVERGED, "reads with incompatible orders", op->key, txn, order->reader);
}

static size_t writer_at(const struct analysis *analysis, uint32_t key, uint32_t position)
{
	return analysis->elements[analysis->keys[key].list[position]].txn;
}

static void add_write_edges(struct analysis *analysis)
{
	for (uint32_t key = 0; key < analysis->key_count; key++)
		for (uint32_t i = 1; i < analysis->keys[key].length; i++)
			graph_add(&analysis->graph, writer_at(analysis, key, i - 1), writer_at(analysis, key, i),
				DEPENDS_WW);
	for (const struct element *at = analysis->elements; at < analysis->elements + analysis->element_count; at++) {
		struct key_order *order = &analysis->keys[at->key];

		if (!at->appended || at->read || analysis->txns[at->txn].outcome == LIST_ABORTED)
			continue;
		order->may_be_longer = true;
		if (!analysis->committed[at->txn])
			continue;
		if (order->length > 0)
			graph_add(
				&analysis->graph, writer_at(analysis, at->key, order->length - 1), at->txn, DEPENDS_WW);
		graph_add(&analysis->graph, analysis->count + at->key, at->txn, DEPENDS_WW);
	}
}

static bool add_read_edges(struct analysis *analysis, size_t txn, const struct list_op *op)
{
	const struct key_order *order = &analysis->keys[op->key];
	struct dependency_graph *graph = &analysis->graph;

	if (op->kind == LIST_CONFLICT && op->length < order->length)
		graph_add(graph, writer_at(analysis, op->key, op->length), txn, DEPENDS_WR);
	else if (op->kind == LIST_CONFLICT && !order->may_be_longer)
		return found(analysis, ANOMALY_FALSE_CONFLICT, "conflict on an unchanged key", op->key, txn, txn);
	if (op->kind != LIST_READ)
		return true;
	if (op->length > 0)
		graph_add(graph, writer_at(analysis, op->key, op->length - 1), txn, DEPENDS_WR);
	if (op->length < order->length)
		graph_add(graph, txn, writer_at(analysis, op->key, op->length), DEPENDS_RW);
	else if (!appends_to(&analysis->txns[txn], op->key))
		graph_add(graph, txn, analysis->count + op->key, DEPENDS_RW);
	else /* Its own append directly follows the longest read, so all other unread appends follow it. */
		for (const struct element *at = analysis->elements; at < analysis->elements + analysis->element_count;
			at++)
			if (at->appended && at->key == op->key && !at->read && analysis->committed[at->txn])
				graph_add(graph, txn, at->txn, DEPENDS_RW);
	return true;
}

struct moment {
	uint64_t time;
	size_t txn;
};

static int compare_moments(const void *a, const void *b)
{
	const struct moment *x = a, *y = b;

	return x->time != y->time ? (x->time > y->time) - (x->time < y->time) : (x->txn > y->txn) - (x->txn < y->txn);
}

static size_t count_before(const struct moment *moments, size_t count, uint64_t time)
{
	size_t low = 0;

	while (low < count) {
		const size_t middle = low + (count - low) / 2;

		if (moments[middle].time < time)
			low = middle + 1;
		else
			count = middle;
	}
	return low;
}

/* Returns form a chain in time order, and each transaction follows the last return before its invocation. */
static void add_real_time_edges(struct analysis *analysis)
{
	struct moment *returns = checked_calloc(analysis->count, sizeof(*returns));
	const size_t chain = analysis->count + analysis->key_count;
	size_t count = 0;

	for (size_t i = 0; i < analysis->count; i++)
		if (analysis->txns[i].outcome == LIST_COMMITTED)
			returns[count++] = (struct moment){ analysis->txns[i].returned, i };
	qsort(returns, count, sizeof(*returns), compare_moments);
	for (size_t i = 0; i < count; i++) {
		graph_add(&analysis->graph, returns[i].txn, chain + i, DEPENDS_REAL_TIME);
		if (i > 0)
			graph_add(&analysis->graph, chain + i - 1, chain + i, DEPENDS_REAL_TIME);
	}
	for (size_t i = 0; i < analysis->count; i++) {
		const size_t before = count_before(returns, count, analysis->txns[i].invoked);

		if (analysis->committed[i] && before > 0)
			graph_add(&analysis->graph, chain + before - 1, i, DEPENDS_REAL_TIME);
	}
	free(returns);
}

static bool report_cycle(struct analysis *analysis, enum anomaly anomaly, const char *what)
{
	static const char *const names[] = {
		[DEPENDS_WW] = "ww", [DEPENDS_WR] = "wr", [DEPENDS_RW] = "rw", [DEPENDS_REAL_TIME] = "before"
	};
	struct anomaly_report *report = analysis->report;

	report->anomaly = anomaly;
	describe(report, "%s:", what);
	for (size_t i = 0; i < analysis->graph.path_length; i++) {
		const struct dependency *edge = &analysis->graph.path[i];

		if (edge->from < analysis->count) {
			add_witness(report, edge->from);
			describe(report, " T%zu -%s->", edge->from, names[edge->kind]);
		}
	}
	describe(report, " T%zu", report->witnesses[0]);
	return false;
}

/* Whether one rw edge of the cycle just found makes a cycle without other rw edges. That then replaces it. */
static bool reduce_to_single(struct dependency_graph *graph)
{
	for (size_t i = 0; i < graph->path_length; i++)
		if (graph->path[i].kind == DEPENDS_RW &&
			graph_close_cycle(graph, graph->path[i], DEPENDS_WW | DEPENDS_WR))
			return true;
	return false;
}

static bool check_cycles(struct analysis *analysis)
{
	const unsigned data = DEPENDS_WW | DEPENDS_WR | DEPENDS_RW;
	struct dependency_graph *graph = &analysis->graph;

	if (!graph_find_cycle(graph, data | DEPENDS_REAL_TIME))
		return true;
	if (graph_find_cycle(graph, DEPENDS_WW))
		return report_cycle(analysis, ANOMALY_G0, "G0 (write cycle)");
	if (graph_find_cycle(graph, DEPENDS_WW | DEPENDS_WR))
		return report_cycle(analysis, ANOMALY_G1C, "G1c (circular information flow)");
	if (!graph_find_cycle(graph, data))
		return report_cycle(analysis, ANOMALY_REAL_TIME, "real-time order violated");
	if (reduce_to_single(graph))
		return report_cycle(analysis, ANOMALY_G_SINGLE, "G-single (read skew)");
	return report_cycle(analysis, ANOMALY_G2, "G2 (anti-dependency cycle)");
}

static bool check_read_version(struct analysis *analysis, size_t txn, const struct list_op *op)
{
	if (op->kind != LIST_READ || op->length == 0 || op->version == 0)
		return true;
	const size_t writer = writer_at(analysis, op->key, op->length - 1);
	if (analysis->versions[writer] != 0 && analysis->versions[writer] != op->version)
		return found(analysis, ANOMALY_VERSION, "one commit has two versions", op->key, writer, txn);
	analysis->versions[writer] = op->version;
	return true;
}

static bool check_version_order(struct analysis *analysis)
{
	for (uint32_t key = 0; key < analysis->key_count; key++) {
		for (uint32_t i = 1; i < analysis->keys[key].length; i++) {
			const size_t a = writer_at(analysis, key, i - 1), b = writer_at(analysis, key, i);

			if (a != b && analysis->versions[b] != 0 && analysis->versions[b] <= analysis->versions[a])
				return found(analysis, ANOMALY_VERSION, "a version did not increase", key, a, b);
		}
	}
	return true;
}

typedef bool op_pass_fn(struct analysis *analysis, size_t txn, const struct list_op *op);

static bool each_op(struct analysis *analysis, bool committed_only, op_pass_fn *pass)
{
	for (size_t i = 0; i < analysis->count; i++)
		for (uint32_t op = 0; op < analysis->txns[i].op_count && (analysis->committed[i] || !committed_only);
			op++)
			if (!pass(analysis, i, &analysis->txns[i].ops[op]))
				return false;
	return true;
}

static bool analyze(struct analysis *analysis)
{
	for (size_t i = 0; i < analysis->count; i++) {
		analysis->committed[i] = analysis->txns[i].outcome == LIST_COMMITTED;
		analysis->versions[i] = analysis->txns[i].version;
	}
	if (!each_op(analysis, false, index_append) || !check_reads(analysis) ||
		!each_op(analysis, true, check_lost_update) || !each_op(analysis, true, check_prefix))
		return false;
	add_write_edges(analysis);
	add_real_time_edges(analysis);
	return each_op(analysis, true, add_read_edges) && check_cycles(analysis) &&
	       each_op(analysis, true, check_read_version) && check_version_order(analysis);
}

enum anomaly list_history_check(const struct list_txn *txns, size_t count, struct anomaly_report *report)
{
	struct analysis analysis = { .txns = txns, .count = count, .report = report };

	*report = (struct anomaly_report){ .anomaly = ANOMALY_NONE };
	if (count == 0)
		return ANOMALY_NONE;
	allocate(&analysis);
	(void)analyze(&analysis);
	graph_free(&analysis.graph);
	free(analysis.versions);
	free(analysis.committed);
	free(analysis.keys);
	free(analysis.elements);
	return report->anomaly;
}

enum anomaly bank_history_check(
	const int64_t *balances, size_t reads, size_t accounts, int64_t total, struct anomaly_report *report)
{
	*report = (struct anomaly_report){ .anomaly = ANOMALY_NONE };
	for (size_t read = 0; read < reads; read++) {
		const int64_t *row = balances + read * accounts;
		int64_t sum = 0;

		for (size_t i = 0; i < accounts; i++) {
			sum += row[i];
			if (row[i] < 0)
				report->anomaly = ANOMALY_OVERDRAFT;
		}
		if (sum != total)
			report->anomaly = ANOMALY_WRONG_TOTAL;
		if (report->anomaly == ANOMALY_NONE)
			continue;
		add_witness(report, read);
		describe(report, "%s: the total is %" PRId64 ", and read %zu has balances",
			sum != total ? "wrong total" : "overdraft", total, read);
		for (size_t i = 0; i < accounts; i++)
			describe(report, " %" PRId64, row[i]);
		break;
	}
	return report->anomaly;
}
