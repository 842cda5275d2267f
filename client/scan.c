/* client/scan.c: the keys with a prefix, in order, over all shards of all policies whose keys may have it.
 *
 * Each part of the plan (parts.c) asks its shard for a page behind where it is. When all pages are there, everything up
 * to the horizon is complete: the horizon is the least last key of the parts that have more. Rows up to it are the
 * answer; the rest is left for the next scan (`more`). When that is no row at all (the page held only rows that the
 * filter dropped) the parts at the horizon fetch their next page.
 *
 * Residency: the prefix and the place to resume are beginnings of keys too. A node whose place the policy of those
 * bytes does not allow gets only what a binding says anyway (router_sendable), and the rows that come too many are
 * dropped here.
 *
 * All or nothing: a part that is refused refuses the scan, naming its policy. A newer map makes a new plan. */
#include <stdlib.h>

#include "client/client_internal.h"
#include "client/scan_subjects.h"

enum { PLANS_MAX = 8 };

static void conclude(struct dom_call *call);
static void plan(struct dom_call *call);

/* The page's rows that were asked for. The page goes on behind where the part was, or is malformed. */
static enum status take_page(struct dom_call *call, struct part *part, const struct message_reply *reply)
{
	struct bytes last = part->cursor, skipped = { 0 };
	if (part->first_index == 0)
		part->first_index = reply->index;
	part->more = reply->more;
	for (uint32_t i = 0; i < reply->row_count; i++) {
		const struct reply_row *row = &reply->rows[i];
		if (last.size > 0 && bytes_compare(row->key, last) <= 0)
			return STATUS_INVALID;
		last = row->key;
		if (!bytes_starts_with(row->key, call->key)) {
			if (bytes_compare(row->key, call->key) > 0)
				part->more = false; /* beyond all that begin with the prefix */
			else
				skipped = row->key;
			continue;
		}
		if (call->after.size > 0 && bytes_compare(row->key, call->after) <= 0) {
			skipped = row->key;
			continue;
		}
		if (!part_keep(part, row))
			return STATUS_NO_MEMORY;
	}
	if (part->more && reply->row_count == 0)
		return STATUS_INVALID;
	if (reply->row_count > 0 && !part_copy(part, last, &part->cursor))
		return STATUS_NO_MEMORY;
	if (part->in_home && skipped.size > 0 && !part_copy(part, skipped, &part->skipped))
		return STATUS_NO_MEMORY;
	return STATUS_OK;
}

/* Hashing spreads a policy's keys over its shards, so each of many shards contributes few rows to the answer. Asking
 * all of them for a full page would fetch millions of rows to return a thousand. */
static uint32_t page_limit(const struct dom_call *call, const struct part *part)
{
	enum { FULL_PAGES = 64, PAGE_ROWS_MIN = 16 };
	const uint32_t limit = call->limit < SCAN_ROWS_MAX ? call->limit : SCAN_ROWS_MAX;
	uint32_t shards;
	if (part->in_home && part->first_index != 0)
		return SCAN_ROWS_MAX;
	map_shards_of(router_map(call->client->router), part->policy, &shards);
	if (shards > call->parts->count) /* The prefix has a hash tag. */
		shards = call->parts->count;
	if (shards <= FULL_PAGES || part->cursor.size > 0) /* A second page means that rows are being filtered out. */
		return limit;
	const uint32_t share = limit * FULL_PAGES / shards;
	return share > PAGE_ROWS_MIN ? share : limit < PAGE_ROWS_MIN ? limit : PAGE_ROWS_MIN;
}

static void next_page(struct dom_call *call, struct part *part)
{
	struct operation_spec spec = {
		.operation = OPERATION_SCAN,
		.level = call->level,
		.staleness_max_ms = call->staleness_max_ms,
		.after = part->cursor.size > 0 ? part->cursor : call->after,
		.limit = page_limit(call, part),
		.deadline_ns = call->parts->deadline_ns,
		.map_epoch_min = call_map_epoch_min(call),
		.trace = call->trace,
	};
	if (part->of_subject && !bytes_starts_with(spec.after, call->key))
		spec.after = bytes_of(NULL, 0); /* It may name a subject with another home. */
	if (part->in_home) {
		spec.level = READ_STRONG;
		spec.staleness_max_ms = 0;
		spec.after_is_own = part->cursor.size > 0;
	}
	if (call->parts->checking)
		spec.limit = 1;
	else
		scan_subjects_reading(call->parts, part);
	part_start(call, part, &spec);
}

void scan_part_done(
	struct run *run, const struct operation_action *action, const struct message_reply *reply, uint64_t node)
{
	struct dom_call *call = run->call;
	struct parts *parts = call->parts;
	struct part *part = run->part;
	enum status status = action->status;
	part_ended(call, part);
	if (part->of_subject && status == STATUS_NOT_FOUND) {
		part->more = false;
	} else if (action->answered && status == STATUS_OK && parts->checking) {
		part->arrived = reply->version > part->first_index;
	} else if (action->answered && status == STATUS_OK) {
		status = take_page(call, part, reply);
		if (call->session) {
			session_advance(call->session, action->shard, reply->index);
			session_saw_map(
				call->session, run->operation.target.map_epoch, router_map(call->client->router));
		}
		if (reply->staleness_ms > call->staleness_ms)
			call->staleness_ms = reply->staleness_ms;
		call_set_served_by(call, node);
		if (status != STATUS_OK)
			parts_fail(call, part, status, "the node's reply is malformed");
	} else {
		parts_fail(call, part, status, run->operation.text);
	}
	if (!parts->starting && (parts->running == 0 || parts->failed != STATUS_OK))
		conclude(call);
}

static int compare_rows(const void *a, const void *b)
{
	return bytes_compare(((const struct call_row *)a)->key, ((const struct call_row *)b)->key);
}

/* False: no part has more. */
static bool find_horizon(const struct parts *parts, struct bytes *horizon)
{
	bool more = false;
	for (uint32_t i = 0; i < parts->count; i++) {
		const struct part *part = &parts->at[i];
		if (!part->more)
			continue;
		if (!more || bytes_compare(part->cursor, *horizon) < 0)
			*horizon = part->cursor;
		more = true;
	}
	return more;
}

/* The rows up to the horizon, merged. False: no memory. */
static bool merge(struct dom_call *call, bool bounded, struct bytes horizon, bool *left)
{
	struct parts *parts = call->parts;
	size_t count = 0, at = 0;
	for (uint32_t i = 0; i < parts->count; i++)
		count += parts->at[i].row_count;
	struct call_row *rows = malloc((count == 0 ? 1 : count) * sizeof(*rows));
	if (!rows)
		return false;
	for (uint32_t i = 0; i < parts->count; i++)
		for (size_t j = 0; j < parts->at[i].row_count; j++) {
			const struct call_row *row = &parts->at[i].rows[j];
			if (!bounded || bytes_compare(row->key, horizon) <= 0)
				rows[at++] = *row;
		}
	qsort(rows, at, sizeof(*rows), compare_rows);
	if (parts->spans_subjects)
		at = scan_subjects_deduplicate(rows, at);
	*left = bounded || at > call->limit;
	free(call->rows);
	call->rows = rows;
	call->row_count = at < call->limit ? at : call->limit;
	return true;
}

static void next_pages(struct dom_call *call, struct bytes horizon)
{
	struct parts *parts = call->parts;
	parts->starting = true;
	for (uint32_t i = 0; i < parts->count && parts->failed == STATUS_OK; i++) {
		struct part *part = &parts->at[i];
		if (part->more && bytes_compare(part->cursor, horizon) == 0)
			next_page(call, part);
	}
	parts->starting = false;
}

/* False: the pages need no check. */
static bool check_arrivals(struct dom_call *call)
{
	struct parts *parts = call->parts;
	parts->starting = true;
	for (uint32_t i = 0; i < parts->count && parts->failed == STATUS_OK; i++) {
		if (!scan_subjects_must_check(parts, &parts->at[i]))
			continue;
		parts->checking = true;
		next_page(call, &parts->at[i]);
	}
	parts->starting = false;
	parts->policy_read = 0;
	return parts->checking;
}

static void read_arrivals(struct dom_call *call)
{
	struct parts *parts = call->parts;
	parts->checking = false;
	parts->starting = true;
	for (uint32_t i = 0; i < parts->count && parts->failed == STATUS_OK; i++) {
		struct part *part = &parts->at[i];
		if (!part->arrived)
			continue;
		parts->reread = true;
		if (scan_subjects_rewind(part))
			next_page(call, part);
		else
			parts_fail(call, NULL, STATUS_NO_MEMORY, "");
	}
	parts->starting = false;
}

static void give_up(struct dom_call *call)
{
	struct parts *parts = call->parts;
	bool replan = parts->failed == STATUS_STALE_MAP && parts->plans < PLANS_MAX;
	parts_stop(parts);
	if (replan) {
		parts_drop(parts);
		plan(call);
		return;
	}
	if (parts->failed == STATUS_TIMED_OUT && parts->reread) {
		call_end(call, STATUS_BUSY,
			"subjects kept moving between homes during the scan; retry later, or scan one subject at a "
			"time");
		return;
	}
	call_end(
		call, parts->failed, parts->failed == STATUS_STALE_MAP ? "the cluster map keeps changing" : parts->why);
}

/* All parts have ended, or one has failed. */
static void conclude(struct dom_call *call)
{
	struct parts *parts = call->parts;
	struct bytes horizon = { NULL, 0 };
	while (parts->failed == STATUS_OK && parts->running == 0) {
		if (parts->checking) {
			read_arrivals(call);
			continue;
		}
		bool left, more = find_horizon(parts, &horizon);
		if (!merge(call, more, horizon, &left)) {
			parts_fail(call, NULL, STATUS_NO_MEMORY, "");
			break;
		}
		if (call->row_count > 0 || !more) {
			if (parts->spans_subjects && check_arrivals(call))
				continue;
			if (parts->spans_subjects && left)
				scan_subjects_save_cursors(call);
			call->more = left;
			call_end(call, STATUS_OK, "");
			return;
		}
		next_pages(call, horizon);
	}
	if (parts->failed != STATUS_OK) {
		call->row_count = 0;
		give_up(call);
	}
}

static void plan(struct dom_call *call)
{
	struct parts *parts = call->parts;
	parts->plans++;
	if (parts_plan(call)) {
		scan_subjects_plan(call);
		parts->starting = true;
		for (uint32_t i = 0; i < parts->count && parts->failed == STATUS_OK; i++)
			next_page(call, &parts->at[i]);
		parts->starting = false;
	}
	if (parts->running == 0 || parts->failed != STATUS_OK)
		conclude(call);
}

void scan_start(struct dom_call *call)
{
	struct dom_client *client = call->client;
	if (call->limit == 0)
		call->limit = SCAN_ROWS_MAX;
	call->parts = calloc(1, sizeof(*call->parts));
	if (!call->parts) {
		call_end(call, STATUS_NO_MEMORY, NULL);
		return;
	}
	call->parts->deadline_ns = client_now() + call->timeout_ns;
	if (router_epoch(client->router) == 0) {
		call_end(call, STATUS_QUORUM_UNAVAILABLE, "no cluster map is known yet");
		return;
	}
	plan(call);
}
