/* dom_txn_snapshot(): reads a transaction's keys and ranges again, as of one instant. It is a composite that locks
 * them, reads them and checks what it has read. The locks only keep writers from starving it; the check decides. The
 * dom_* function runs on any thread, and the rest on the loop. See docs/internals/transactions.md. */
#include <stdlib.h>

#include "base/time_units.h"
#include "client/composite.h"
#include "client/txn/builder.h"
#include "client/txn/check.h"
#include "client/txn/coordination.h"
#include "client/txn/scan.h"
#include "client/txn/txn.h"
#include "wire/txn_range.h"

enum { LOCK, CHECK, KEYS, FIRST_SCAN }; /* The children. */
enum { RETRY_MS = 10 };			/* For the writers that the locks have kept waiting. */
static_assert(FIRST_SCAN + DOM_TXN_RANGES_MAX <= COMPOSITE_CHILDREN_MAX, "a child for each scan");

/* The call's `value` has the keys as TXN_EXPECT parts, and then the scan requests. */
struct txn_snapshot {
	struct composite composite;
	uint32_t key_count, scan_count;
	struct dom_call *lock; /* A second reference to the child, since a composite frees those before it stops. */
};

static struct txn_snapshot *snapshot_of(const struct dom_call *call)
{
	return (struct txn_snapshot *)call->composite;
}

static void unlock(struct dom_call *call)
{
	struct txn_snapshot *snapshot = snapshot_of(call);

	if (snapshot->lock == NULL)
		return;
	coordination_unlock(snapshot->lock);
	call_unref(snapshot->lock);
	snapshot->lock = NULL;
}

/* A scan's whole prefix is locked, because its limit may end at another key this time. */
static void start_lock(struct dom_call *call)
{
	dom_txn *txn = dom_txn_new(call->client);
	uint8_t bounds[TXN_RANGE_VALUE_MAX];
	struct unpacker parts;
	struct txn_part part;

	for (unpack_init(&parts, call->value); txn != NULL && txn_part_next(&parts, &part);) {
		if (part.kind == TXN_SCAN_REQUEST)
			part = txn_range_part(&(struct txn_range){ .prefix = part.key }, bounds);
		client_txn_add(txn, &part);
	}
	struct dom_call *lock = txn != NULL ? txn_check_child(call, txn) : NULL;
	if (lock != NULL) {
		lock->operation = OPERATION_GET_MANY;
		call_ref(lock);
		snapshot_of(call)->lock = lock;
		(void)call_submit(lock);
	}
	(void)!composite_adopt(call, LOCK, lock);
}

static dom_call *start_keys(const struct dom_call *call, const dom_options *options)
{
	const uint32_t count = snapshot_of(call)->key_count;
	dom_bytes *keys = calloc(count, sizeof(*keys));
	struct unpacker parts;
	struct txn_part part;

	if (keys == NULL)
		return NULL;
	unpack_init(&parts, call->value);
	for (uint32_t i = 0; i < count && txn_part_next(&parts, &part); i++)
		keys[i] = (dom_bytes){ part.key.data, part.key.size };
	dom_call *read = dom_txn_read(call->client, keys, count, options);
	free(keys);
	return read;
}

static void start_reads(struct dom_call *call)
{
	const dom_txn without_writes = { .client = call->client };
	const dom_options options = txn_check_read_options(call);
	uint32_t slot = FIRST_SCAN;
	struct unpacker parts;
	struct txn_part part;
	dom_range range;

	if (snapshot_of(call)->key_count > 0 && !composite_adopt(call, KEYS, start_keys(call, &options)))
		return;
	for (unpack_init(&parts, call->value); txn_part_next(&parts, &part);)
		if (txn_scan_request_of(&part, &range) &&
			!composite_adopt(call, slot++, dom_txn_scan(&without_writes, &range, &options)))
			return;
}

static void start_check(struct dom_call *call)
{
	const struct txn_snapshot *snapshot = snapshot_of(call);
	dom_call *const *children = snapshot->composite.children;
	dom_txn *txn = dom_txn_new(call->client);

	for (uint32_t i = 0; txn != NULL && i < snapshot->key_count; i++)
		dom_txn_expect(txn, dom_call_key(children[KEYS], i), children[KEYS]->rows[i].version);
	for (uint32_t i = 0; txn != NULL && i < snapshot->scan_count; i++)
		dom_txn_expect_range(txn, dom_call_condition(children[FIRST_SCAN + i]));
	struct dom_call *check = txn != NULL ? txn_check_child(call, txn) : NULL;
	if (check != NULL) {
		check->under_lock = true;
		(void)call_submit(check);
	}
	(void)!composite_adopt(call, CHECK, check);
}

static bool keep_rows(struct part *result, const struct dom_call *read, bool is_scan)
{
	const dom_bytes condition = dom_call_condition(read);

	for (size_t i = 0; i < read->row_count; i++) {
		const struct call_row *row = &read->rows[i];

		if (!part_keep(result, &(struct reply_row){ .key = row->key,
					       .value = row->value,
					       .version = row->version,
					       .expires_us = row->expires_us,
					       .large = row->large }))
			return false;
	}
	return !is_scan || part_keep(result, &(struct reply_row){ .value = bytes_of(condition.data, condition.size) });
}

static void succeed(struct dom_call *call, const struct dom_call *last_read)
{
	const struct txn_snapshot *snapshot = snapshot_of(call);
	struct part result = { 0 };
	bool kept = true;

	for (uint32_t i = KEYS; kept && i < FIRST_SCAN + snapshot->scan_count; i++)
		if (snapshot->composite.children[i] != NULL)
			kept = keep_rows(&result, snapshot->composite.children[i], i != KEYS);
	call->rows = result.rows;
	call->pages = result.pages;
	if (!kept) {
		call_end(call, STATUS_NO_MEMORY, NULL);
		return;
	}
	call->row_count = result.row_count;
	call->is_snapshot = true;
	composite_end_like(call, last_read, NULL);
}

static void try_again(struct dom_call *call)
{
	const uint64_t retry_ns = client_now() + RETRY_MS * MS_NS;

	if (retry_ns >= call->composite->deadline_ns) {
		call_end(call, STATUS_BUSY, "other clients kept changing the keys until the timeout");
		return;
	}
	composite_stop(call);
	composite_wake_at(call, retry_ns);
}

static void snapshot_step(struct dom_call *call)
{
	const struct txn_snapshot *snapshot = snapshot_of(call);
	dom_call *const *children = snapshot->composite.children;
	const struct dom_call *last_read = NULL;
	uint32_t read_count = 0;

	for (uint32_t i = 0; i < FIRST_SCAN + snapshot->scan_count; i++) {
		if (children[i] == NULL)
			continue;
		if (!children[i]->done)
			return;
		if (children[i]->status == DOM_CONFLICT) {
			try_again(call);
			return;
		}
		if (children[i]->status != DOM_OK) {
			txn_check_end_like(call, children[i]);
			return;
		}
		if (i >= KEYS) {
			last_read = children[i];
			read_count++;
		}
	}
	if (children[LOCK] == NULL)
		start_lock(call);
	else if (last_read == NULL)
		start_reads(call);
	else if (children[CHECK] == NULL && !(read_count == 1 && last_read->is_snapshot))
		start_check(call);
	else
		succeed(call, last_read);
}

/* Moves the keys and then the scan requests into a transaction of their own. */
static void list_reads(const dom_txn *txn, dom_txn *reads, struct txn_snapshot *snapshot)
{
	struct unpacker parts;
	struct txn_part part;

	for (unpack_init(&parts, bytes_of(txn->parts.data, txn->parts.size)); txn_part_next(&parts, &part);)
		if (!part.is_range)
			client_txn_add(reads, &(struct txn_part){ .kind = TXN_EXPECT, .key = part.key });
	for (unpack_init(&parts, bytes_of(txn->scans.data, txn->scans.size)); txn_part_next(&parts, &part);)
		client_txn_add(reads, &part);
	snapshot->key_count = reads->sum.expected;
	snapshot->scan_count = reads->sum.written;
	if (reads->status == DOM_OK && snapshot->scan_count == 0)
		txn_builder_refuse(reads, DOM_INVALID, "the transaction expects no range; use dom_get_many");
	else if (reads->status == DOM_OK && snapshot->scan_count > DOM_TXN_RANGES_MAX)
		txn_builder_refuse(reads, DOM_TOO_LARGE, "the transaction exceeds its limit of 100 ranges");
}

dom_call *dom_txn_snapshot(dom_txn *txn, const dom_options *options)
{
	static const struct bytes none;
	struct txn_snapshot *snapshot = calloc(1, sizeof(*snapshot));
	dom_txn reads = { .status = txn->status, .flaw = txn->flaw };

	if (reads.status == DOM_OK && txn->sum.written > 0)
		txn_builder_refuse(&reads, DOM_INVALID, "the transaction writes, so it must be committed");
	else if (snapshot == NULL)
		txn_builder_refuse(&reads, DOM_NO_MEMORY, NULL);
	else
		list_reads(txn, &reads, snapshot);
	dom_call *call = client_call(txn->client, OPERATION_GET, none,
		reads.status == DOM_OK ? pack_result(&reads.parts) : none, none, options);
	free(reads.parts.data);
	dom_txn_free(txn);
	if (call != NULL && snapshot != NULL && reads.status == DOM_OK) {
		snapshot->composite.step = snapshot_step;
		snapshot->composite.stop = unlock;
		return composite_submit(call, &snapshot->composite);
	}
	free(snapshot);
	if (call == NULL)
		return NULL;
	call_refuse(call, reads.status, reads.flaw);
	return call_submit(call);
}
