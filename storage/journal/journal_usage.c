/* See journal_usage.h. */
#include "storage/journal/journal_usage.h"

#include <string.h>

#include "base/array.h"
#include "storage/journal/journal_internal.h"

enum { SCAN_STEP = 1 << 20, ENVELOPE_ALIGNMENT = 8 };

struct key_in_segment {
	uint64_t segment;
	uint32_t key;
	uint64_t bytes;		/* Written under the file's present name, or found at open. */
	uint64_t earlier_bytes; /* The most under any earlier name. A sum would grow, though they are overwritten. */
};

void journal_usage_deinit(struct journal_usage *usage)
{
	free(usage->items);
	*usage = (struct journal_usage){ 0 };
}

static int compare_items(const void *left, const void *right)
{
	const struct key_in_segment *a = left, *b = right;

	return a->segment != b->segment ? ARRAY_ORDER(a->segment, b->segment) : ARRAY_ORDER(a->key, b->key);
}

/* The position of the first item that is not below this one. */
static size_t position_of(const struct journal_usage *usage, const struct key_in_segment *item)
{
	size_t low = 0, high = usage->count;

	while (low < high) {
		const size_t middle = low + (high - low) / 2;

		if (compare_items(&usage->items[middle], item) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

bool journal_usage_add(struct journal_usage *usage, uint64_t segment, uint32_t key, uint64_t bytes)
{
	const struct key_in_segment item = { .segment = segment, .key = key, .bytes = bytes };

	if (key == DATA_KEY_NONE)
		return true;
	const size_t at = position_of(usage, &item);
	if (at < usage->count && compare_items(&usage->items[at], &item) == 0) {
		usage->items[at].bytes += bytes;
		return true;
	}
	if (!ARRAY_MAKE_ROOM(usage->items, usage->count))
		return false;
	memmove(&usage->items[at + 1], &usage->items[at], (usage->count - at) * sizeof(item));
	usage->items[at] = item;
	usage->count++;
	return true;
}

struct scan {
	struct journal_usage *usage;
	uint64_t segment;
	struct data_keys *keys;
	bool known_only;
};

/* It does not skip an envelope's text, since a later batch may have been written over it. */
static bool scan_window(const struct scan *scan, const uint8_t *window, size_t size)
{
	struct envelope envelope;
	struct data_key known;

	for (size_t at = 0; at < SCAN_STEP && at + ENVELOPE_HEADER_SIZE <= size; at += ENVELOPE_ALIGNMENT) {
		if (memcmp(window + at, ENVELOPE_MAGIC, ENVELOPE_MAGIC_SIZE) != 0 ||
			!envelope_parse(bytes_of(window + at, size - at), &envelope))
			continue;
		if (scan->known_only && !data_keys_find(scan->keys, envelope.key, &known))
			continue;
		if (!journal_usage_add(scan->usage, scan->segment, envelope.key,
			    record_size((uint64_t)ENVELOPE_HEADER_SIZE + envelope.size)))
			return false;
	}
	return true;
}

enum status journal_usage_scan(
	struct journal_usage *usage, uint64_t segment, struct disk_file *file, struct data_keys *keys, bool known_only)
{
	const struct scan scan = { usage, segment, keys, known_only };
	const size_t capacity = SCAN_STEP + ENVELOPE_HEADER_SIZE;
	uint8_t *window = malloc(capacity);
	enum status status = window ? STATUS_OK : STATUS_NO_MEMORY;
	size_t got = capacity;

	for (uint64_t offset = 0; status == STATUS_OK && got == capacity; offset += SCAN_STEP) {
		status = journal_read_around(file, offset, window, capacity, &got, NULL);
		if (status == STATUS_OK && !scan_window(&scan, window, got))
			status = STATUS_NO_MEMORY;
	}
	free(window);
	return status;
}

void journal_usage_rename(struct journal_usage *usage, uint64_t from, uint64_t to)
{
	for (size_t i = 0; i < usage->count; i++) {
		struct key_in_segment *item = &usage->items[i];

		if (item->segment != from)
			continue;
		item->segment = to;
		if (item->bytes > item->earlier_bytes)
			item->earlier_bytes = item->bytes;
		item->bytes = 0;
	}
	ARRAY_SORT(usage->items, usage->count, compare_items);
}

void journal_usage_drop(struct journal_usage *usage, uint64_t segment)
{
	size_t kept = 0;

	for (size_t i = 0; i < usage->count; i++) {
		if (usage->items[i].segment != segment)
			usage->items[kept++] = usage->items[i];
	}
	usage->count = kept;
}

void journal_usage_report(const struct journal_usage *usage, key_usage_fn *fn, void *arg)
{
	for (size_t i = 0; i < usage->count; i++)
		fn(arg, usage->items[i].key, usage->items[i].bytes + usage->items[i].earlier_bytes);
}
