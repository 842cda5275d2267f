/* See client/scan/pace.h. */
#include "client/scan/pace.h"

#include <stdlib.h>

#include "base/time_units.h"
#include "client/routing/downlink.h"
#include "client/scan/listing.h"
#include "client/scan/range.h"

enum {
	PREFIXES_MAX = 64,
	SURVEY_ROW_SIZE_MIN = 512, /* The keys of smaller rows would cost more than the rows that they save. */
	SURVEY_PAGE_MS = 250,	   /* A page that arrives sooner is not worth another round trip. */
	QUICK_SHARE = 16,	   /* A round within this part of the timeout can be repeated, */
	WIDENING = 8,		   /* with so many times its bytes. */
};

struct scan_sizes {
	struct scan_size {
		uint64_t prefix_hash;
		uint32_t row_size; /* Mean bytes of key and value in the last page. */
	} at[PREFIXES_MAX];
};

static void free_sizes(struct dom_client *client)
{
	free(client->services.scan_pace);
}

/* The state is NULL until a scan has a second page. */
const struct client_service client_scan_pace_service = { .close = free_sizes };

static uint64_t smaller(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static bool has_values(const struct dom_call *call)
{
	return (listing_of(call)->flags & (LISTING_KEYS_ONLY | LISTING_SUBJECTS)) == 0 && !call->erases;
}

void scan_pace_note_page(const struct dom_call *call)
{
	struct scan_sizes **sizes = &call->client->services.scan_pace;
	const uint64_t hash = hash64(call->key);
	size_t size = 0;

	assert(call->row_count > 0);
	if (*sizes == NULL)
		*sizes = calloc(1, sizeof(**sizes));
	if (*sizes == NULL || !has_values(call))
		return;
	for (size_t i = 0; i < call->row_count; i++)
		size += call->rows[i].key.size + call->rows[i].value.size;
	(*sizes)->at[hash % PREFIXES_MAX] = (struct scan_size){ hash, (uint32_t)(size / call->row_count) };
}

/* 0 unless the call continues a scan whose last page is remembered. */
static uint32_t row_size_of(const struct dom_call *call)
{
	const struct scan_sizes *sizes = call->client->services.scan_pace;
	const uint64_t hash = hash64(call->key);

	if (sizes == NULL || call->after.size == 0 || sizes->at[hash % PREFIXES_MAX].prefix_hash != hash)
		return 0;
	return sizes->at[hash % PREFIXES_MAX].row_size;
}

static bool may_survey(const struct dom_call *call, uint64_t row_size)
{
	return !call->parts->surveyed && row_size >= SURVEY_ROW_SIZE_MIN && has_values(call) &&
	       map_feature(router_map(call->client->router), FEATURE_LISTING);
}

static void begin_survey(struct dom_call *call, uint64_t row_size)
{
	struct parts *parts = call->parts;
	const uint32_t page_bytes = endpoints_page_bytes(call->client, call->timeout_ns, parts->count);
	const uint64_t window = (uint64_t)(page_bytes != 0 ? page_bytes : SCAN_BYTES_MAX) * parts->count;

	parts->surveying = parts->surveyed = true;
	parts->survey_rows = (uint32_t)smaller(call->limit, window > row_size ? window / row_size : 1);
	parts->row_size = (uint32_t)row_size;
}

static bool needs_survey(const struct dom_call *call, uint64_t row_size)
{
	const struct parts *parts = call->parts;
	const uint64_t size = smaller(call->limit * row_size, (uint64_t)parts->count * SCAN_BYTES_MAX);

	return parts->count > 1 && may_survey(call, row_size) &&
	       downlink_transfer_ns(router_downlink(call->client->router), size) > SURVEY_PAGE_MS * MS_NS;
}

void scan_pace_plan(struct dom_call *call)
{
	struct parts *parts = call->parts;
	const uint64_t row_size = row_size_of(call);
	const uint32_t page_bytes = endpoints_page_bytes(call->client, call->timeout_ns, parts->count);

	parts->round_ns = client_now();
	parts->bound = bytes_of(NULL, 0);
	parts->surveying = false;
	for (uint32_t i = 0; i < parts->count; i++)
		parts->at[i].page_bytes = page_bytes;
	if (!needs_survey(call, row_size))
		return;
	begin_survey(call, row_size);
	const uint64_t rows_in_reply = SCAN_BYTES_MAX * 7 / 8 / row_size;
	const uint64_t share =
		smaller(scan_share_of(parts->survey_rows, 1, parts->count), rows_in_reply > 0 ? rows_in_reply : 1);

	for (uint32_t i = 0; i < parts->count; i++) /* One more key tells where the rows before it end. */
		parts->at[i].limit = (uint32_t)smaller(share + 1, SCAN_ROWS_MAX);
}

void scan_pace_skip(struct dom_call *call)
{
	if (may_survey(call, call->parts->row_size) &&
		downlink_is_full(router_downlink(call->client->router), client_now()))
		begin_survey(call, call->parts->row_size);
}

/* A rewind frees a part's pages, so the bound is kept in the call's. Without memory the page has no bound. */
static void set_bound(struct dom_call *call, struct bytes key)
{
	struct parts *parts = call->parts;
	struct part holder = { .pages = call->pages };

	if (part_copy(&holder, key, &parts->bound))
		call->pages = holder.pages;
	for (uint32_t i = 0; i < parts->count; i++)
		for (size_t j = 0; j < parts->at[i].row_count; j++)
			if (parts->at[i].rows[j].key.data == key.data)
				parts->bound_policy = parts->at[i].policy;
}

static void prepare_part(const struct dom_call *call, struct part *part)
{
	uint32_t rows = 0;

	while (rows < part->row_count && scan_place_of(call, part->rows[rows].key) == SCAN_WANTED)
		rows++;
	const uint64_t size = (uint64_t)rows * call->parts->row_size * 3 / 2;

	/* If the part's nodes may not see the bound, a row beyond it shows that there is no gap. */
	part->limit = (uint32_t)smaller(rows + 1, SCAN_ROWS_MAX);
	if (part->page_bytes != 0 && size > part->page_bytes)
		part->page_bytes = (uint32_t)smaller(size, SCAN_BYTES_MAX);
	part->cursor = part->skipped;
	part->row_count = part->size = 0;
}

void scan_pace_end_survey(struct dom_call *call, size_t complete, bool more)
{
	struct parts *parts = call->parts;
	const size_t rows = smaller(more && complete > 0 ? complete - 1 : complete, parts->survey_rows);
	const bool reverse = (listing_of(call)->flags & LISTING_REVERSE) != 0;

	parts->surveying = false;
	parts->round_ns = client_now();
	if (rows > 0 && rows < complete)
		set_bound(call, call->rows[reverse ? rows - 1 : rows].key);
	for (uint32_t i = 0; i < parts->count; i++)
		prepare_part(call, &parts->at[i]);
}

static bool was_quick(const struct dom_call *call)
{
	return client_now() - call->parts->round_ns < call->timeout_ns / QUICK_SHARE;
}

bool scan_pace_is_slow(const struct dom_call *call)
{
	return call->parts->bound.size > 0 ||
	       (!was_quick(call) && downlink_is_full(router_downlink(call->client->router), client_now()));
}

/* A caller whose limit is more than the shards can ever return must already expect short pages. */
bool scan_pace_was_too_careful(const struct dom_call *call, const struct part *part)
{
	return part->at_page_bytes && call->limit <= (uint64_t)call->parts->count * SCAN_ROWS_MAX && was_quick(call);
}

void scan_pace_widen(const struct dom_call *call, struct part *part)
{
	if (!scan_pace_was_too_careful(call, part))
		return;
	const uint32_t measured = endpoints_page_bytes(call->client, call->timeout_ns, call->parts->count);
	const uint32_t widened = part->page_bytes * WIDENING;

	if (measured == 0 || widened >= SCAN_BYTES_MAX)
		part->page_bytes = 0;
	else
		part->page_bytes = measured > widened ? measured : widened;
}
