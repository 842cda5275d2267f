/* dom_txn_scan(): reads a range page by page, lays the transaction's own writes over it, and makes one condition of
 * each page (wire/txn_range.h). The dom_* functions run on any thread, and the rest on the loop. */
#include "client/txn/scan.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/buffer.h"
#include "base/number.h"
#include "client/client_internal.h"
#include "client/scan/listing.h"
#include "client/txn/builder.h"
#include "client/txn/txn.h"
#include "client/unavailable.h"
#include "wire/command_add.h"
#include "wire/txn_range.h"

enum { PLANS_MAX = 8 }; /* For one page, while nodes answer that the same map is stale. */

struct bound {
	size_t size; /* 0: there is none. */
	uint8_t data[TXN_RANGE_BOUND_MAX];
};

struct txn_scan {
	struct bound start, end; /* Of what is left to read. */
	uint8_t flags;		 /* enum listing_flag */
	bool is_empty;		 /* The bounds exclude every key with the prefix. */
	uint32_t pages;
	/* The transaction's writes in the range, in the scan's order and then in their own. They borrow from `parts`.
	 */
	struct txn_part *writes;
	size_t write_count, writes_done;
	struct buffer *parts;
	struct part result;	  /* Only its rows, size and pages are used. */
	struct packer conditions; /* Owns its data. */
};

static const char too_large[] =
	"the range exceeds a transaction's limits of 10,000 keys and 16 MiB; set bounds or a limit";

static struct bytes bound_bytes(const struct bound *bound)
{
	return bytes_of(bound->data, bound->size);
}

/* With `after`, the bound is the next possible key. */
static void set_bound(struct bound *bound, struct bytes key, bool after)
{
	memmove(bound->data, key.data, key.size);
	bound->size = key.size;
	if (after)
		bound->data[bound->size++] = 0;
}

static bool is_reverse(const struct txn_scan *scan)
{
	return (scan->flags & LISTING_REVERSE) != 0;
}

/* Negative: `a` comes first. */
static int compare_keys(const struct txn_scan *scan, struct bytes a, struct bytes b)
{
	return is_reverse(scan) ? bytes_compare(b, a) : bytes_compare(a, b);
}

static struct txn_range range_left(const struct dom_call *call)
{
	const struct txn_scan *scan = call->state;

	return (struct txn_range){
		.prefix = call->key, .start = bound_bytes(&scan->start), .end = bound_bytes(&scan->end)
	};
}

static bool append_part(struct packer *parts, const struct txn_part *part)
{
	if (!ARRAY_RESERVE(
		    parts->data, parts->capacity, parts->size, TXN_PART_HEAD_MAX + part->key.size + part->value.size))
		return false;
	txn_part_pack(part, parts);
	return true;
}

static bool add_request(struct txn_scan *scan, const struct txn_range *wanted, const dom_range *range)
{
	uint8_t value[TXN_SCAN_REQUEST_MAX];
	const struct txn_part part = txn_scan_request_part(wanted, range, value);

	return append_part(&scan->conditions, &part);
}

/* --- one page ----------------------------------------------------------------------------------------------- */

static bool is_full(const struct dom_call *call)
{
	return call->limit != 0 && ((const struct txn_scan *)call->state)->result.row_count == call->limit;
}

/* Applies a write to the row. `exists` says whether there is one. False: the row has no integer to add to. */
static bool overwrite(struct reply_row *row, bool *exists, const struct txn_part *write, char text[NUMBER_SIZE_MAX])
{
	struct addition addition;
	int64_t counter = 0;

	row->version = 0;
	if (write->kind != TXN_ADD) {
		row->value = write->value;
		row->large = false;
		if (write->expires_us != TXN_KEEP_TTL)
			row->expires_us = write->expires_us;
	} else if ((*exists && (row->large || !number_parse(row->value, &counter))) ||
		   !addition_decode(write->value, &addition)) {
		return false;
	} else { /* The commit checks the bounds. */
		row->value =
			bytes_of(text, number_write(text, (int64_t)((uint64_t)counter + (uint64_t)addition.amount)));
	}
	*exists = write->kind != TXN_DELETE;
	return true;
}

/* Adds the next key to the result, unless the transaction has deleted it. `stored` is NULL if the shard has no row. */
static enum status take_key(struct txn_scan *scan, struct bytes key, const struct reply_row *stored, const char **why)
{
	const bool keys_only = (scan->flags & LISTING_KEYS_ONLY) != 0;
	struct reply_row row = stored != NULL ? *stored : (struct reply_row){ .key = key };
	char text[NUMBER_SIZE_MAX];
	bool exists = stored != NULL;

	*why = addition_not_integer;
	while (scan->writes_done < scan->write_count && bytes_equal(scan->writes[scan->writes_done].key, key))
		if (!overwrite(&row, &exists, &scan->writes[scan->writes_done++], text) && !keys_only)
			return STATUS_INVALID;
	if (keys_only)
		row.value.size = 0;
	*why = NULL;
	if (exists && !part_keep(&scan->result, &row))
		return STATUS_NO_MEMORY;
	*why = too_large;
	return scan->result.row_count > DOM_TXN_KEYS_MAX || scan->result.size > DOM_TXN_BYTES_MAX ? STATUS_TOO_LARGE
												  : STATUS_OK;
}

/* Takes the page's rows and the own writes among them, until the limit. *last is the last key taken. */
static enum status merge_page(struct dom_call *call, const struct message_reply *page, struct txn_range *range,
	struct bytes *last, const char **why)
{
	struct txn_scan *scan = call->state;
	enum status status = STATUS_OK;

	while (status == STATUS_OK && !is_full(call)) {
		const struct reply_row *row = range->rows < page->row_count ? &page->rows[range->rows] : NULL;
		const struct txn_part *write =
			scan->writes_done < scan->write_count ? &scan->writes[scan->writes_done] : NULL;

		if (row == NULL && (write == NULL || page->more))
			break;
		if (row != NULL && write != NULL && compare_keys(scan, write->key, row->key) < 0)
			row = NULL;
		*why = "the node's reply is malformed";
		if (row != NULL && (row->key.size > KEY_SIZE_MAX || !txn_range_has(range, row->key)))
			return STATUS_INVALID;
		if (row != NULL)
			txn_range_add_row(range, row->key, row->version);
		*last = row != NULL ? row->key : write->key;
		status = take_key(scan, *last, row, why);
	}
	return status;
}

static bool add_condition(struct txn_scan *scan, const struct txn_range *range)
{
	uint8_t value[TXN_RANGE_VALUE_MAX];
	const struct txn_part part = txn_range_part(range, value);

	return append_part(&scan->conditions, &part);
}

/* A page's condition ends at the last key that was taken, unless the range has ended. The rest is left to read. */
static enum status take_page(struct dom_call *call, const struct message_reply *page, const char **why)
{
	struct txn_scan *scan = call->state;
	struct txn_range range = range_left(call);
	struct bytes last = { 0 };
	struct bound border;
	const enum status status = merge_page(call, page, &range, &last, why);
	const bool is_cut = page->more || is_full(call);

	if (status == STATUS_INVALID && *why == addition_not_integer &&
		!call_copy_row(call, &(struct call_row){ .key = last })) {
		*why = NULL;
		return STATUS_NO_MEMORY;
	}
	if (status != STATUS_OK)
		return status;
	*why = "the node's reply is malformed";
	if (is_cut && last.size == 0)
		return STATUS_INVALID;
	if (is_cut) {
		set_bound(&border, last, !is_reverse(scan));
		*(is_reverse(scan) ? &range.start : &range.end) = bound_bytes(&border);
	}
	*why = NULL;
	if (!add_condition(scan, &range))
		return STATUS_NO_MEMORY;
	if (is_cut)
		set_bound(is_reverse(scan) ? &scan->end : &scan->start, bound_bytes(&border), false);
	*why = too_large;
	return ++scan->pages == DOM_TXN_RANGES_MAX && page->more && !is_full(call) ? STATUS_TOO_LARGE : STATUS_OK;
}

/* --- requests ----------------------------------------------------------------------------------------------- */

static void succeed(struct dom_call *call)
{
	struct txn_scan *scan = call->state;

	call->rows = scan->result.rows;
	call->row_count = scan->result.row_count;
	scan->result.rows = NULL;
	call_end(call, STATUS_OK, "");
}

static void ask_page(struct dom_call *call)
{
	const struct txn_scan *scan = call->state;
	/* Each own write may hide a row. */
	const size_t wanted = call->limit != 0
				      ? call->limit - scan->result.row_count + scan->write_count - scan->writes_done
				      : SCAN_ROWS_MAX;
	/* No key lies between a longer start and its beginning. */
	const bool inclusive = scan->start.size <= KEY_SIZE_MAX;

	part_start(call, call->parts->at,
		&(struct operation_spec){ .operation = OPERATION_SCAN,
			.level = READ_STRONG,
			.limit = wanted < SCAN_ROWS_MAX ? (uint32_t)wanted : SCAN_ROWS_MAX,
			.after = bytes_of(scan->start.data, inclusive ? scan->start.size : KEY_SIZE_MAX),
			.after_is_own = true,
			.before_is_own = true,
			.listing = { .before = bound_bytes(&scan->end),
				.flags = (uint8_t)(scan->flags | (inclusive ? LISTING_INCLUSIVE : 0)) },
			.deadline_ns = call->parts->deadline_ns,
			.trace = call->trace });
}

/* Finds the shard by the newest map, and asks it for the next page. */
static void plan(struct dom_call *call)
{
	const struct txn_scan *scan = call->state;
	const struct cluster_map *map = router_map(call->client->router);
	const bool has_level = map_feature(map, FEATURE_TXN_RANGES);

	parts_drop(call->parts);
	if (!has_level || !map_prefix_is_together(map, call->key)) {
		fetch_doubted(call->client);
		call_end(call, STATUS_INVALID, has_level ? txn_range_too_wide : txn_needs_level_5);
	} else if (!parts_plan(call)) {
		call_end(call, call->parts->failed, call->parts->why);
	} else if (call->parts->count != 1) {
		call_end(call, STATUS_QUORUM_UNAVAILABLE, "the policy of this prefix has no shards yet");
	} else if (scan->is_empty) {
		call->is_snapshot = true;
		succeed(call);
	} else {
		ask_page(call);
	}
}

static void page_finished(
	struct run *run, const struct operation_action *action, const struct message_reply *reply, uint64_t node)
{
	static const struct message_reply keyless = { .version = 1 };
	struct dom_call *call = run->call;
	struct parts *parts = call->parts;
	const struct txn_scan *scan = call->state;
	const bool has_no_keys = run->part->of_subject && action->status == STATUS_NOT_FOUND;
	const char *why = run->operation.text;
	enum status status = action->status;

	part_ended(call, run->part);
	if (status == STATUS_STALE_MAP &&
		(router_epoch(call->client->router) > parts->map_epoch || ++parts->plans < PLANS_MAX)) {
		plan(call);
		return;
	}
	if (status == STATUS_OK)
		call_saw(call, node, action->shard, reply->index, run->operation.target.map_epoch);
	if (has_no_keys)
		reply = &keyless;
	if (status == STATUS_OK || has_no_keys)
		status = take_page(call, reply, &why);
	if (status != STATUS_OK) {
		call_end(call, status, why);
	} else if (reply->more && !is_full(call)) {
		plan(call);
	} else {
		call->is_snapshot = scan->pages == 1 && reply->version == 1;
		succeed(call);
	}
}

static void txn_scan_start(struct dom_call *call)
{
	call->parts = calloc(1, sizeof(*call->parts));
	if (call->parts == NULL) {
		call_end(call, STATUS_NO_MEMORY, NULL);
		return;
	}
	call->parts->deadline_ns = client_now() + call->timeout_ns;
	if (!unavailable_end_without_map(call))
		plan(call);
}

static void txn_scan_release(struct dom_call *call)
{
	struct txn_scan *scan = call->state;

	if (scan == NULL)
		return;
	free(scan->writes);
	buffer_unref(scan->parts);
	free(scan->result.rows);
	rows_free(scan->result.pages);
	free(scan->conditions.data);
	free(scan);
}

static const struct call_kind txn_scan_kind = {
	.start = txn_scan_start, .finished = page_finished, .release = txn_scan_release
};

/* --- the caller's side -------------------------------------------------------------------------------------- */

/* A bound that lacks the prefix excludes all keys or none. It is not sent, because it may name another subject. */
static void clamp_bounds(struct txn_scan *scan, struct bytes prefix, struct bytes start, struct bytes end)
{
	if (bytes_starts_with(start, prefix))
		set_bound(&scan->start, start, false);
	else if (bytes_compare(start, prefix) > 0)
		scan->is_empty = true;
	if (bytes_starts_with(end, prefix))
		set_bound(&scan->end, end, false);
	if (end.size > 0 && (bytes_compare(end, prefix) <= 0 || bytes_compare(end, start) <= 0))
		scan->is_empty = true;
}

/* Keys point into one buffer, in the order in which they were written. */
static int compare_writes(const void *a, const void *b)
{
	const struct txn_part *first = a, *second = b;
	const int order = bytes_compare(first->key, second->key);

	return order != 0 ? order : ARRAY_ORDER((const uint8_t *)first->key.data, (const uint8_t *)second->key.data);
}

static int compare_writes_reversed(const void *a, const void *b)
{
	const int order = bytes_compare(((const struct txn_part *)b)->key, ((const struct txn_part *)a)->key);

	return order != 0 ? order : compare_writes(a, b);
}

static void pack_writes(const dom_txn *txn, const struct txn_range *range, struct packer *packer)
{
	struct unpacker parts;
	struct txn_part part;

	for (unpack_init(&parts, bytes_of(txn->parts.data, txn->parts.size)); txn_part_next(&parts, &part);)
		if (part.kind != TXN_EXPECT && txn_range_has(range, part.key))
			txn_part_pack(&part, packer);
}

static bool copy_writes(struct txn_scan *scan, const dom_txn *txn, const struct txn_range *range)
{
	struct unpacker parts;
	struct txn_part part;
	struct packer packer;

	pack_init(&packer, NULL, 0);
	pack_writes(txn, range, &packer);
	scan->parts = buffer_new(packer.size);
	if (scan->parts == NULL)
		return false;
	pack_init(&packer, scan->parts->data, scan->parts->size);
	pack_writes(txn, range, &packer);
	for (unpack_init(&parts, buffer_bytes(scan->parts)); txn_part_next(&parts, &part);)
		if (!ARRAY_APPEND(scan->writes, scan->write_count, part))
			return false;
	ARRAY_SORT(scan->writes, scan->write_count, is_reverse(scan) ? compare_writes_reversed : compare_writes);
	return true;
}

static bool attach_scan(struct dom_call *call, const dom_txn *txn, const dom_range *range)
{
	struct txn_scan *scan = calloc(1, sizeof(*scan));

	if (scan == NULL)
		return false;
	call->kind = &txn_scan_kind;
	call->state = scan;
	call->limit = range->limit;
	scan->flags = (uint8_t)(LISTING_TXN | range->flags);
	if (call->key.size > 0)
		clamp_bounds(scan, call->key, bytes_of(range->start.data, range->start.size),
			bytes_of(range->end.data, range->end.size));
	const struct txn_range wanted = range_left(call);
	return (scan->is_empty || add_request(scan, &wanted, range)) && copy_writes(scan, txn, &wanted);
}

dom_call *dom_txn_scan(const dom_txn *txn, const dom_range *range, const dom_options *options)
{
	static const struct bytes none;
	const char *why = txn->flaw;
	enum dom_status status = txn->status != DOM_OK ? txn->status : listing_check_range(range, none, 0, &why);

	if (status == DOM_OK && (range->cursor.size > 0 || range->home != NULL ||
					range->flags > (DOM_RANGE_REVERSE | DOM_RANGE_KEYS_ONLY))) {
		status = DOM_INVALID;
		why = "a range in a transaction takes only a prefix, bounds, a limit, a direction and keys only";
	}
	dom_call *call = client_call_checked(txn->client, OPERATION_SCAN,
		status == DOM_OK ? bytes_of(range->prefix.data, range->prefix.size) : none, none, none, options);
	if (call == NULL)
		return NULL;
	if (status != DOM_OK)
		call_refuse(call, status, why);
	else if (!attach_scan(call, txn, range))
		call_refuse(call, DOM_NO_MEMORY, NULL);
	return call_submit(call);
}

dom_call *client_txn_scan(const dom_txn *txn, const struct txn_range_query *query, const dom_options *options)
{
	const dom_range range = { .size = sizeof(range),
		.prefix = { query->prefix.data, query->prefix.size },
		.start = { query->start.data, query->start.size },
		.end = { query->end.data, query->end.size },
		.limit = query->limit,
		.flags = (query->reverse ? DOM_RANGE_REVERSE : 0) | (query->keys_only ? DOM_RANGE_KEYS_ONLY : 0) };

	return dom_txn_scan(txn, &range, options);
}

static const struct txn_scan *finished_scan(const dom_call *call)
{
	return dom_call_wait_for((dom_call *)call, 0) && call->status == DOM_OK && call->kind == &txn_scan_kind
		       ? call->state
		       : NULL;
}

dom_bytes dom_call_condition(const dom_call *call)
{
	const struct txn_scan *scan = finished_scan(call);

	if (scan == NULL)
		return (dom_bytes){ 0 };
	return scan->is_empty ? (dom_bytes){ "", 0 } : (dom_bytes){ scan->conditions.data, scan->conditions.size };
}

void dom_txn_expect_range(dom_txn *txn, dom_bytes condition)
{
	struct unpacker parts;
	struct txn_range range;
	struct txn_part part;
	dom_range request;

	for (unpack_init(&parts, bytes_of(condition.data, condition.size)); txn_part_next(&parts, &part);) {
		if (part.is_range && txn_range_of(&part, &range))
			client_txn_add(txn, &part);
		else if (!txn_scan_request_of(&part, &request))
			parts.bad = true;
		else if (txn->status == DOM_OK && !append_part(&txn->scans, &part))
			txn_builder_refuse(txn, DOM_NO_MEMORY, "out of memory for the transaction");
	}
	if ((parts.bad || condition.data == NULL) && txn->status == DOM_OK)
		txn_builder_refuse(txn, DOM_INVALID, "the condition is not that of a dom_txn_scan that has succeeded");
}

void dom_txn_delete_scanned(dom_txn *txn, const dom_call *call)
{
	if (finished_scan(call) == NULL && txn->status == DOM_OK)
		txn_builder_refuse(txn, DOM_INVALID, "the call is not a dom_txn_scan that has succeeded");
	dom_txn_expect_range(txn, dom_call_condition(call));
	for (size_t i = 0; i < dom_call_rows(call); i++)
		dom_txn_delete(txn, dom_call_key(call, i));
}
