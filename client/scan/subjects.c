/* See client/scan/subjects.h.
 *
 * C6: a scan misses no subject that moves, and sends a name only to its home. */
#include "client/scan/subjects.h"

#include <stdlib.h>

#include "client/scan/listing.h"
#include "client/scan/range.h"

enum { CURSORS_MAX = 256 };
#define SEVERAL_POLICIES UINT64_MAX

struct scan_cursor {
	struct hash128 after; /* Of the last key that a scan returned. */
	uint64_t policy;
	uint8_t *key; /* Returned by that policy, and not after that key. NULL: the cursor is unused. */
	size_t size;
};

struct scan_cursors {
	uint32_t next; /* The oldest, which is replaced next. */
	struct scan_cursor at[CURSORS_MAX];
};

static void free_cursors(struct dom_client *client)
{
	struct scan_cursors *cursors = client->services.scan;

	for (unsigned i = 0; cursors && i < CURSORS_MAX; i++)
		free(cursors->at[i].key);
	free(cursors);
}

/* The state is NULL until a scan across subjects has more rows. */
const struct client_service client_scan_service = { .close = free_cursors };

static struct hash128 cursor_name(const struct dom_client *client, struct bytes after)
{
	return hash_keyed(after, router_map(client->router)->hash_secret);
}

static struct bytes saved_cursor(const struct dom_call *call, uint64_t policy)
{
	const struct scan_cursors *cursors = call->client->services.scan;
	const struct hash128 after = cursor_name(call->client, call->after);

	for (unsigned i = 0; cursors && i < CURSORS_MAX; i++) {
		const struct scan_cursor *cursor = &cursors->at[i];
		if (cursor->key && cursor->policy == policy && hash128_equal(cursor->after, after))
			return bytes_of(cursor->key, cursor->size);
	}
	return bytes_of(NULL, 0);
}

void scan_subjects_plan(struct dom_call *call)
{
	struct parts *parts = call->parts;
	struct bytes start = { 0 };
	bool home = false;

	parts->spans_subjects = parts->checking = false;
	parts->policy_read = 0;
	for (uint32_t i = 0; i < parts->count && !parts->at[i].of_subject; i++) {
		struct part *part = &parts->at[i];
		if (i == 0 || part->policy != part[-1].policy) {
			home = parts_is_home(router_map(call->client->router), call->key, part->policy);
			if (listing_has_cursor(call))
				start = cursor_resume_key(&listing_of(call)->from, part->policy);
			else
				start = home ? saved_cursor(call, part->policy) : bytes_of(NULL, 0);
		}
		part->in_home = home;
		parts->spans_subjects |= home;
		if (start.size > 0 && !part_copy(part, start, &part->start))
			parts_fail(call, NULL, STATUS_NO_MEMORY, "");
		part->cursor = part->skipped = part->start;
	}
}

void scan_subjects_reading(struct parts *parts, const struct part *part)
{
	if (part->in_home && parts->policy_read != part->policy)
		parts->policy_read = parts->policy_read == 0 ? part->policy : SEVERAL_POLICIES;
}

/* If only one policy was read since the last check, its arrivals do not matter: they come from policies that were read
 * earlier. A scan therefore ends even while subjects stream into one home. */
bool scan_subjects_must_check(const struct parts *parts, const struct part *part)
{
	return part->in_home && parts->policy_read != 0 && parts->policy_read != part->policy;
}

bool scan_subjects_rewind(struct part *part)
{
	struct page *pages = part->pages;

	part->pages = NULL;
	const bool copied = part_copy(part, part->start, &part->start);
	rows_free(pages);
	part->cursor = part->skipped = part->start;
	part->row_count = part->size = 0;
	part->first_index = 0;
	part->arrived = false;
	return copied;
}

size_t scan_subjects_deduplicate(struct call_row *rows, size_t count)
{
	size_t kept = 0;

	for (size_t i = 0; i < count; i++) {
		if (kept == 0 || !bytes_equal(rows[kept - 1].key, rows[i].key))
			rows[kept++] = rows[i];
		else if (rows[i].version > rows[kept - 1].version)
			rows[kept - 1] = rows[i];
	}
	return kept;
}

/* The last key that the part has returned up to `last`. */
static struct bytes resume_key(const struct dom_call *call, const struct part *part, struct bytes last)
{
	size_t count = part->row_count;

	while (count > 0 && scan_compare(call, part->rows[count - 1].key, last) > 0)
		count--;
	return count > 0 ? part->rows[count - 1].key : part->skipped;
}

/* Without memory, the next scan is slower and no less correct. */
static void save_cursor(struct dom_client *client, struct bytes after, uint64_t policy, struct bytes key)
{
	if (!client->services.scan)
		client->services.scan = calloc(1, sizeof(*client->services.scan));
	if (!client->services.scan)
		return;
	struct scan_cursor *cursor = &client->services.scan->at[client->services.scan->next++ % CURSORS_MAX];
	free(cursor->key);
	*cursor = (struct scan_cursor){
		.after = cursor_name(client, after), .policy = policy, .key = malloc(key.size), .size = key.size
	};
	if (cursor->key)
		memcpy(cursor->key, key.data, key.size);
}

bool scan_subjects_save_cursors(struct dom_call *call)
{
	const struct parts *parts = call->parts;
	struct cursor next = { .last = call->rows[call->row_count - 1].key };
	struct bytes furthest = { 0 };

	for (uint32_t i = 0; i < parts->count; i++) {
		const struct part *part = &parts->at[i];
		const struct bytes key = resume_key(call, part, next.last);
		if (key.size > 0 && (furthest.size == 0 || scan_compare(call, key, furthest) > 0))
			furthest = key;
		if (furthest.size == 0 || (i + 1 < parts->count && part[1].policy == part->policy))
			continue;
		if (!listing_has_cursor(call) && part->in_home)
			save_cursor(call->client, next.last, part->policy, furthest);
		else if (listing_has_cursor(call) && (part->in_home || !bytes_equal(furthest, next.last)))
			cursor_add_resume(&next, part->policy, furthest);
		furthest = bytes_of(NULL, 0);
	}
	return !listing_has_cursor(call) || listing_set_next(call, &next);
}
