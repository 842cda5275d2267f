/* storage/rows.c: see storage/rows.h. One table for all engines of a node: which of them is read or written most
 * changes, and the room goes with it. A new owner's number makes all rows of the old one unknown; they go when it is
 * their turn.
 */
#include "storage/engine/rows.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/feed_key.h"
#include "base/hash.h"
#include "base/prefetch.h"
#include "storage/engine/engine.h"

enum {
	ROW_SIZE_EXPECTED = 256,
	GROUP_MAX = 32,	 /* rows that are looked up together */
	KEPT_PART = 64,	 /* of all the room is the most that one row may take */
	CHANCES_MAX = 32 /* second ones, in one go */
};

bool rows_init(struct rows *rows, uint64_t size_max, uint64_t seed)
{
	uint64_t buckets = 64;
	while (buckets * ROW_SIZE_EXPECTED < size_max)
		buckets *= 2;
	*rows = (struct rows){ .buckets = calloc(buckets, sizeof(*rows->buckets)),
		.bucket_mask = buckets - 1,
		.size_max = size_max,
		.seed = seed };
	list_init(&rows->idle);
	pthread_mutex_init(&rows->lock, NULL);
	return rows->buckets != NULL;
}

struct row *row_new(uint8_t tag, struct bytes key, struct buffer *value)
{
	struct row *row = malloc(sizeof(*row) + 1 + key.size);
	if (!row)
		return NULL;
	*row = (struct row){ .value = value, .key_size = (uint16_t)(key.size + 1) };
	list_init(&row->link);
	row->key[0] = tag;
	if (key.size > 0)
		memcpy(row->key + 1, key.data, key.size);
	return row;
}

void row_free(struct row *row)
{
	buffer_unref(row->value);
	free(row);
}

static uint64_t row_size(const struct row *row)
{
	return sizeof(*row) + row->key_size + (row->value ? sizeof(*row->value) + row->value->size : 0);
}

/* --- the table ----------------------------------------------------------------------------------- */

static uint64_t hash_of(const struct rows *rows, uint64_t owner, struct bytes tagged)
{
	return hash64_seeded(tagged, rows->seed ^ owner);
}

/* Where the row is, or would be. */
static struct row **place_of(struct rows *rows, uint64_t owner, uint64_t hash, struct bytes tagged)
{
	struct row **at = &rows->buckets[hash & rows->bucket_mask];
	while (*at && ((*at)->hash != hash || (*at)->owner != owner ||
			      !bytes_equal(bytes_of((*at)->key, (*at)->key_size), tagged)))
		at = &(*at)->next;
	return at;
}

static struct row **place_of_row(struct rows *rows, const struct row *row)
{
	return place_of(rows, row->owner, row->hash, bytes_of(row->key, row->key_size));
}

/* It is in no list of rows that may go, nor ahead; and in no bucket. */
static void forget(struct rows *rows, struct row **at)
{
	struct row *row = *at;
	*at = row->next;
	if (!row->ahead)
		rows->size -= row_size(row);
	list_remove(&row->link);
	row_free(row);
}

static void make_room(struct rows *rows)
{
	unsigned passed = 0;
	while (rows->size > rows->size_max) {
		struct row *row = LIST_ENTRY(list_first(&rows->idle), struct row, link);
		if (!row->asked || passed++ == CHANCES_MAX) {
			forget(rows, place_of_row(rows, row));
			continue;
		}
		row->asked = false;
		list_remove(&row->link);
		list_push_back(&rows->idle, &row->link);
	}
}

static void forget_all(struct rows *rows, struct list *list)
{
	for (struct list *link; (link = list_pop_front(list));) {
		struct row *row = LIST_ENTRY(link, struct row, link);
		if (row->replaced)
			row_free(row);
		else
			forget(rows, place_of_row(rows, row));
	}
}

void rows_begin(struct rows *rows, struct rows_ahead *ahead)
{
	if (ahead->owner != 0) {
		forget_all(rows, &ahead->rows);
		forget_all(rows, &ahead->sealed);
		key_gaps_clear(&ahead->gaps);
	}
	key_gaps_init(&ahead->gaps);
	ahead->owner = ++rows->owners;
	ahead->count = ahead->sealed_count = ahead->sealed_size = 0;
	ahead->size = 0;
	list_init(&ahead->rows);
	list_init(&ahead->sealed);
}

void rows_forget_idle(struct rows *rows, struct rows_ahead *ahead)
{
	assert(ahead->count == 0);
	assert(ahead->sealed_count == 0);
	ahead->owner = ++rows->owners; /* Nothing finds the old rows any more, so they are evicted first. */
}

static bool is_of_feed(const struct row *row)
{
	return row->key[0] == ENGINE_SPACE_KEYS && key_is_feed_row(bytes_of(row->key + 1, row->key_size - 1U));
}

static void put(struct rows *rows, struct rows_ahead *ahead, struct row *row)
{
	struct row **at = place_of_row(rows, row);
	if (row->value)
		key_gaps_note_put(&ahead->gaps, bytes_of(row->key, row->key_size));
	ahead->written++;
	ahead->size += row_size(row);
	if (*at && (*at)->ahead && (*at)->parity == ahead->parity) { /* the old row stays, and has the new value */
		struct buffer *value = (*at)->value;
		ahead->size -= row_size(*at);
		(*at)->value = row->value;
		row->value = value;
		row_free(row);
		if ((*at)->is_new && !(*at)->value) {
			ahead->size -= row_size(*at);
			ahead->count--;
			forget(rows, at);
		}
		return;
	}
	if (*at && (*at)->ahead) {
		row->is_new = false;
		(*at)->replaced = true;
		*at = (*at)->next;
	} else if (*at) {
		forget(rows, at);
	}
	row->next = *at;
	*at = row;
	row->ahead = true;
	row->parity = ahead->parity;
	if (is_of_feed(row))
		list_push_front(&ahead->rows, &row->link);
	else
		list_push_back(&ahead->rows, &row->link);
	ahead->count++;
}

static void prefetch_for_forget(const struct row *row)
{
	prefetch(row->value, sizeof(struct buffer));
	prefetch(row->link.next, sizeof(struct list));
	prefetch(row->link.prev, sizeof(struct list));
}

/* Bucket, old row and old value are three cache misses, each known only after the one before. So each is asked for for
 * several rows before the first is needed (group prefetching: Chen, Ailamaki, Gibbons, Mowry, ICDE 2004). */
void rows_put(struct rows *rows, struct rows_ahead *ahead, struct list *batch)
{
	while (!list_empty(batch)) {
		struct row *group[GROUP_MAX], **buckets[GROUP_MAX];
		unsigned count = 0;
		for (; count < GROUP_MAX && !list_empty(batch); count++) {
			struct row *row = group[count] = LIST_ENTRY(list_pop_front(batch), struct row, link);
			row->owner = ahead->owner;
			row->hash = hash_of(rows, row->owner, bytes_of(row->key, row->key_size));
			buckets[count] = &rows->buckets[row->hash & rows->bucket_mask];
			prefetch(buckets[count], sizeof(struct row *));
		}
		for (unsigned i = 0; i < count; i++)
			if (*buckets[i])
				prefetch(*buckets[i], sizeof(struct row) + group[i]->key_size);
		for (unsigned i = 0; i < count; i++)
			if (*buckets[i] && (*buckets[i])->hash == group[i]->hash)
				prefetch_for_forget(*buckets[i]);
		for (unsigned i = 0; i < count; i++)
			put(rows, ahead, group[i]);
	}
}

static void may_go(struct rows *rows, struct row *row)
{
	row->ahead = false;
	rows->size += row_size(row);
	list_push_back(&rows->idle, &row->link);
}

/* Every write adds a session row, and only a scan at startup reads them. Feed rows are only scanned too. */
static bool is_never_read(const struct row *row)
{
	return row->key[0] == ENGINE_SPACE_SESSIONS || is_of_feed(row);
}

static int by_key(const void *a, const void *b)
{
	const struct row *x = *(struct row *const *)a, *y = *(struct row *const *)b;
	return bytes_compare(bytes_of(x->key, x->key_size), bytes_of(y->key, y->key_size));
}

static bool copy_feed_rows(const struct list *list, struct bytes first, struct bytes end, struct row_copies *copies)
{
	LIST_EACH_SAFE(link, list)
	{
		const struct row *row = LIST_ENTRY(link, struct row, link);
		const struct bytes key = bytes_of(row->key, row->key_size);
		if (!is_of_feed(row))
			break;
		if (row->replaced || bytes_compare(key, first) < 0 || bytes_compare(key, end) >= 0)
			continue;
		struct row *copy = row_new(row->key[0], bytes_of(row->key + 1, row->key_size - 1U), NULL);
		if (!copy || !array_make_room((void *)&copies->at, sizeof(struct row *), copies->count)) {
			free(copy);
			return false;
		}
		copy->value = row->value ? buffer_ref(row->value) : NULL;
		copies->at[copies->count++] = copy;
	}
	return true;
}

bool rows_copy_feed(const struct rows_ahead *ahead, struct bytes first, struct bytes end, struct row_copies *copies)
{
	return copy_feed_rows(&ahead->rows, first, end, copies) && copy_feed_rows(&ahead->sealed, first, end, copies);
}

void row_copies_sort(struct row_copies *copies)
{
	array_sort((void *)copies->at, sizeof(struct row *), copies->count, by_key);
}

void row_copies_free(struct row_copies *copies)
{
	while (copies->count > 0)
		row_free(copies->at[--copies->count]);
	free((void *)copies->at);
}

void rows_seal(struct rows_ahead *ahead)
{
	assert(list_empty(&ahead->sealed));
	if (!list_empty(&ahead->rows)) { /* The new head takes the old one's place in the ring. */
		ahead->sealed = ahead->rows;
		ahead->sealed.next->prev = ahead->sealed.prev->next = &ahead->sealed;
		list_init(&ahead->rows);
	}
	ahead->sealed_count = ahead->count;
	ahead->sealed_size = ahead->size;
	ahead->count = 0;
	ahead->parity = !ahead->parity;
}

/* The rows have left the CPU cache by now. What the hand-over needs of them is loaded while the list is walked. */
void rows_sort_sealed(const struct rows_ahead *ahead, struct row **sorted)
{
	size_t count = 0;
	LIST_EACH_SAFE(link, &ahead->sealed)
	{
		struct row *row = sorted[count++] = LIST_ENTRY(link, struct row, link);
		prefetch(row->key, CACHE_LINE_SIZE);
		if (row->value)
			prefetch(row->value, is_never_read(row) ? CACHE_LINE_SIZE : ROW_SIZE_EXPECTED / 2);
	}
	assert(count == ahead->sealed_count);
	qsort(sorted, count, sizeof(struct row *), by_key);
}

void rows_prefetch_sealed(struct row *const *sorted, size_t count)
{
	for (size_t i = 0; i < count; i++)
		prefetch(sorted[i], sizeof(struct row) + 1);
	for (size_t i = 0; i < count; i++)
		prefetch(sorted[i]->value, sizeof(struct buffer));
}

void rows_handed_over(struct rows *rows, struct rows_ahead *ahead)
{
	LIST_EACH_SAFE(link, &ahead->sealed)
	{
		const struct row *row = LIST_ENTRY(link, struct row, link);
		if (is_never_read(row))
			prefetch(&rows->buckets[row->hash & rows->bucket_mask], sizeof(struct row *));
	}
	for (struct list *link; (link = list_pop_front(&ahead->sealed));) {
		struct row *row = LIST_ENTRY(link, struct row, link);
		if (row->replaced) {
			row_free(row);
			continue;
		}
		may_go(rows, row);
		/* A bulk deletion would fill the cache with tiny rows, far more of them than it has buckets. */
		if (!row->value || row_size(row) > rows->size_max / KEPT_PART || is_never_read(row))
			forget(rows, place_of_row(rows, row));
	}
	ahead->size -= ahead->sealed_size;
	ahead->sealed_count = ahead->sealed_size = 0;
	make_room(rows);
}

void rows_keep(struct rows *rows, const struct rows_ahead *ahead, struct row *row, uint64_t written)
{
	struct bytes tagged = bytes_of(row->key, row->key_size);
	row->owner = ahead->owner;
	row->hash = hash_of(rows, row->owner, tagged);
	struct row **at = place_of(rows, row->owner, row->hash, tagged);
	if (*at || written != ahead->written || row_size(row) > rows->size_max / KEPT_PART) {
		row_free(row);
		return;
	}
	*at = row;
	may_go(rows, row);
	make_room(rows);
}

void rows_invalidate(struct rows *rows, struct rows_ahead *ahead, const struct bytes *keys, unsigned count)
{
	uint64_t hashes[ROWS_INVALIDATE_MAX];
	assert(count <= ROWS_INVALIDATE_MAX);
	ahead->written += count;
	for (unsigned i = 0; i < count; i++) {
		hashes[i] = hash_of(rows, ahead->owner, keys[i]);
		prefetch(&rows->buckets[hashes[i] & rows->bucket_mask], sizeof(struct row *));
	}
	for (unsigned i = 0; i < count; i++) {
		struct row **at = place_of(rows, ahead->owner, hashes[i], keys[i]);
		key_gaps_note_put(&ahead->gaps, keys[i]);
		if (*at)
			forget(rows, at);
	}
}

bool rows_find(struct rows *rows, const struct rows_ahead *ahead, struct bytes tagged, struct buffer **value)
{
	const uint64_t hash = hash_of(rows, ahead->owner, tagged);
	const struct row *likely = rows->buckets[hash & rows->bucket_mask];
	if (likely) { /* The row's key and the start of its value would each be one more cache miss in a series. */
		prefetch(likely->key, tagged.size);
		prefetch(likely->value, ROW_SIZE_EXPECTED - CACHE_LINE_SIZE);
	}
	struct row *row = *place_of(rows, ahead->owner, hash, tagged);
	if (!row)
		return false;
	row->asked = true;
	*value = row->value ? buffer_ref(row->value) : NULL;
	return true;
}

void rows_deinit(struct rows *rows)
{
	for (struct list *link; (link = list_first(&rows->idle));)
		forget(rows, place_of_row(rows, LIST_ENTRY(link, struct row, link)));
	free(rows->buckets);
	pthread_mutex_destroy(&rows->lock);
}
