/* See upload_tracker.h. A tracked key costs 40 bytes; only queued keys are kept in full. */
#include "server/replica/upload_tracker.h"

#include "base/hash.h"
#include "base/large_key.h"
#include "server/replica/group_driver_internal.h"
#include "wire/large.h"

enum { BUCKETS_MIN = 16, COPIES_ON_DISK = 3 };

struct tracked_key {
	struct tracked_key *next, *next_queued;
	uint64_t hash;
	struct buffer *key; /* NULL unless it is queued. */
};

struct upload_tracker *driver_upload_tracker(struct driver *driver)
{
	return &driver->uploads;
}

struct bytes upload_index_prefix(void)
{
	static const uint8_t big_endian[8] = { UPLOAD_INDEX_US >> 56 };

	return bytes_of(big_endian, sizeof(big_endian));
}

void upload_tracker_reset(struct upload_tracker *tracker, bool active)
{
	for (uint32_t i = 0; i < tracker->bucket_count; i++) {
		for (struct tracked_key *tracked; (tracked = tracker->buckets[i]) != NULL;) {
			tracker->buckets[i] = tracked->next;
			buffer_unref(tracked->key);
			free(tracked);
		}
	}
	free((void *)tracker->buckets);
	*tracker = (struct upload_tracker){ .needed = tracker->needed, .active = active };
}

/* Where the entry is linked, or would be. */
static struct tracked_key **find(const struct upload_tracker *tracker, uint64_t hash)
{
	struct tracked_key **at = &tracker->buckets[hash % tracker->bucket_count];

	while (*at != NULL && (*at)->hash != hash)
		at = &(*at)->next;
	return at;
}

/* Without memory the chains get longer. */
static void grow(struct upload_tracker *tracker)
{
	const uint32_t count = tracker->bucket_count == 0 ? BUCKETS_MIN : 2 * tracker->bucket_count;
	struct tracked_key **buckets = (struct tracked_key **)calloc(count, sizeof(struct tracked_key *));

	if (buckets == NULL)
		return;
	for (uint32_t i = 0; i < tracker->bucket_count; i++) {
		for (struct tracked_key *tracked; (tracked = tracker->buckets[i]) != NULL;) {
			tracker->buckets[i] = tracked->next;
			tracked->next = buckets[tracked->hash % count];
			buckets[tracked->hash % count] = tracked;
		}
	}
	free((void *)tracker->buckets);
	tracker->buckets = buckets;
	tracker->bucket_count = count;
}

static void enqueue(struct upload_tracker *tracker, struct tracked_key *tracked, struct bytes owner)
{
	if (tracked->key != NULL) {
		tracker->missed |= !bytes_equal(buffer_bytes(tracked->key), owner); /* Two keys have one hash. */
		return;
	}
	tracked->key = tracker->queued < UPLOAD_QUEUE_MAX ? buffer_copy(owner) : NULL;
	if (tracked->key == NULL) {
		tracker->missed = true;
		return;
	}
	tracked->next_queued = NULL;
	*(tracker->queued++ == 0 ? &tracker->first : &tracker->last->next_queued) = tracked;
	tracker->last = tracked;
}

void upload_tracker_add(struct upload_tracker *tracker, struct bytes owner)
{
	const uint64_t hash = hash64(owner);

	if (tracker->count >= tracker->bucket_count)
		grow(tracker);
	struct tracked_key **at = tracker->buckets != NULL ? find(tracker, hash) : NULL;
	if (at != NULL && *at == NULL && (*at = calloc(1, sizeof(**at))) != NULL) {
		(*at)->hash = hash;
		tracker->count++;
	}
	if (at != NULL && *at != NULL)
		enqueue(tracker, *at, owner);
	else
		tracker->missed = true;
}

void upload_tracker_note_size(struct upload_tracker *tracker, uint64_t size)
{
	if (size > tracker->largest)
		tracker->largest = size;
}

bool upload_tracker_dominates(const struct upload_tracker *tracker, uint64_t shard_size)
{
	return shard_size < COPIES_ON_DISK * tracker->largest;
}

void upload_tracker_written(struct upload_tracker *tracker, struct bytes key, bool deleted)
{
	const enum large_row row = large_row_of(key);
	struct large_key chunk;

	if (row == LARGE_ROW_CHUNK && !deleted && large_key_decode(key, &chunk))
		upload_tracker_note_size(tracker, ((uint64_t)chunk.index + 1) * LARGE_CHUNK_SIZE);
	tracker->key_writes += row == LARGE_ROW_NONE;
	tracker->needed = tracker->needed || row == LARGE_ROW_UPLOAD;
	if (row == LARGE_ROW_NONE && tracker->count > 0) {
		struct tracked_key *tracked = *find(tracker, hash64(key));

		if (tracked != NULL)
			enqueue(tracker, tracked, key);
	} else if (tracker->active && (row == LARGE_ROW_UPLOAD || (row == LARGE_ROW_LEASE && deleted))) {
		upload_tracker_add(tracker, key_owner(key));
	}
}

struct buffer *upload_tracker_take(struct upload_tracker *tracker)
{
	if (tracker->queued == 0)
		return NULL;
	struct tracked_key *tracked = tracker->first;
	struct buffer *key = tracked->key;

	tracker->first = tracked->next_queued;
	tracker->queued--;
	tracked->key = NULL;
	return key;
}

void upload_tracker_forget(struct upload_tracker *tracker, struct bytes owner)
{
	struct tracked_key **at = tracker->count > 0 ? find(tracker, hash64(owner)) : NULL;
	struct tracked_key *tracked = at != NULL ? *at : NULL;

	if (tracked == NULL || tracked->key != NULL)
		return;
	*at = tracked->next;
	tracker->count--;
	free(tracked);
}
