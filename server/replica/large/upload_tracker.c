/* See upload_tracker.h. A tracked key costs 48 bytes; only queued keys are kept in full. */
#include "server/replica/large/upload_tracker.h"

#include "base/hash.h"
#include "base/large_key.h"
#include "server/replica/feature.h"
#include "wire/large.h"

enum { COPIES_ON_DISK = 3 };

struct tracked_key {
	struct hash_link by_hash;
	struct tracked_key *next_queued;
	struct buffer *key; /* NULL unless it is queued. */
};

struct upload_tracker *driver_upload_tracker(struct driver *driver)
{
	return replica_uploads(driver);
}

struct bytes upload_index_prefix(void)
{
	static const uint8_t big_endian[8] = { UPLOAD_INDEX_US >> 56 };

	return bytes_of(big_endian, sizeof(big_endian));
}

void upload_tracker_reset(struct upload_tracker *tracker, bool active)
{
	HASH_TABLE_EACH_SAFE(link, &tracker->keys)
	{
		struct tracked_key *tracked = LIST_ENTRY(link, struct tracked_key, by_hash);

		buffer_unref(tracked->key);
		free(tracked);
	}
	hash_table_deinit(&tracker->keys);
	*tracker = (struct upload_tracker){ .needed = tracker->needed, .active = active };
}

static struct tracked_key *find(const struct upload_tracker *tracker, struct bytes key)
{
	struct hash_link *link = tracker->keys.count > 0 ? hash_table_find(&tracker->keys, hash64(key)) : NULL;

	return link != NULL ? LIST_ENTRY(link, struct tracked_key, by_hash) : NULL;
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
	struct tracked_key *tracked = find(tracker, owner);

	if (tracked == NULL && hash_table_reserve(&tracker->keys, 1) && (tracked = calloc(1, sizeof(*tracked))) != NULL)
		hash_table_add(&tracker->keys, &tracked->by_hash, hash64(owner));
	if (tracked != NULL)
		enqueue(tracker, tracked, owner);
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

static __attribute__((noinline)) void chunk_written(struct upload_tracker *tracker, struct bytes key, size_t size)
{
	struct large_key chunk;

	if (large_key_decode(key, &chunk))
		upload_tracker_note_size(
			tracker, ((uint64_t)chunk.index + 1) * (size > LARGE_CHUNK_SIZE ? size : LARGE_CHUNK_SIZE));
}

static void row_changed(struct upload_tracker *tracker, struct bytes key, enum large_row row, bool deleted)
{
	tracker->key_writes += row == LARGE_ROW_NONE;
	tracker->needed = tracker->needed || row == LARGE_ROW_UPLOAD;
	if (row == LARGE_ROW_NONE && tracker->keys.count > 0) {
		struct tracked_key *tracked = find(tracker, key);

		if (tracked != NULL)
			enqueue(tracker, tracked, key);
	} else if (tracker->active && (row == LARGE_ROW_UPLOAD || (row == LARGE_ROW_LEASE && deleted))) {
		upload_tracker_add(tracker, key_owner(key));
	}
}

void uploads_row_written(struct driver *driver, struct change_record *change, const struct row_change *row)
{
	const enum large_row kind = large_row_of(row->key);

	if (change->entry.origin != 0)
		replica_uploads(driver)->forwarded_writes++;
	if (kind == LARGE_ROW_CHUNK)
		chunk_written(replica_uploads(driver), row->key, row->value.size);
	row_changed(replica_uploads(driver), row->key, kind, false);
}

void uploads_row_deleted(struct driver *driver, struct change_record *change, const struct row_change *row)
{
	(void)change;
	row_changed(replica_uploads(driver), row->key, large_row_of(row->key), true);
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
	struct tracked_key *tracked = find(tracker, owner);

	if (tracked == NULL || tracked->key != NULL)
		return;
	hash_table_remove(&tracker->keys, &tracked->by_hash);
	free(tracked);
}

static void uploads_free(struct driver *driver)
{
	upload_tracker_reset(replica_uploads(driver), false);
}

const struct replica_feature uploads_feature = {
	.state_size = sizeof(struct upload_tracker),
	.free = uploads_free,
};
