/* storage/engine_iter.c: rows in order, as of one moment: for scans, digests and verification. */
#include "storage/engine/engine_internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/feed_key.h"
#include "base/hash.h"
#include "storage/engine/engine_feed.h"

struct engine_iter {
	struct engine *engine;
	rocksdb_iterator_t *rocks;
	rocksdb_readoptions_t *read; /* Holds the upper bound, so it must outlive `rocks`. */
	bool started, cached, reverse;
	uint8_t *bounds;       /* Storage for the bounds of engine_iter_range(), or NULL. */
	bool skipped;	       /* `rocks` is at a row that has not been returned yet. */
	uint64_t steps;	       /* Entries stepped over; counted only if `cached`, or with `walk`. */
	uint64_t written;      /* The engine's count of written rows when it was opened. */
	struct gap_walk *walk; /* NULL unless it skips gaps. `started` is then about its current window. */
	struct bytes first, end;
	struct row_copies waiting; /* Feed rows that override those of `rocks`; sorted once it has started. */
	size_t waiting_passed;
	uint8_t keys[]; /* Storage for `first` and `end`. */
};

rocksdb_readoptions_t *engine_iter_options(void)
{
	rocksdb_readoptions_t *read = rocksdb_readoptions_create();
	/* Engines have no range deletions. While looking for them, RocksDB 7.8 drops a failure to read the first block
	 * of a level's next table, be it corruption or a cache miss, and silently skips the rest of that level. */
	rocksdb_readoptions_set_ignore_range_deletions(read, 1);
	return read;
}

rocksdb_perfcontext_t *engine_counters_start(void)
{
	rocksdb_perfcontext_t *counters = rocksdb_perfcontext_create();
	rocksdb_set_perf_level(rocksdb_enable_count);
	rocksdb_perfcontext_reset(counters);
	return counters;
}

void engine_counters_stop(rocksdb_perfcontext_t *counters)
{
	rocksdb_set_perf_level(rocksdb_disable);
	rocksdb_perfcontext_destroy(counters);
}

static size_t tag_key(uint8_t *out, enum engine_space space, struct bytes key)
{
	out[0] = (uint8_t)space;
	if (key.size > 0)
		memcpy(out + 1, key.data, key.size);
	return 1 + key.size;
}

static struct engine_iter *iter_new(enum engine_space space, struct bytes prefix, struct bytes after)
{
	bool resumes = after.size > 0 && bytes_compare(after, prefix) >= 0;
	struct bytes first = resumes ? after : prefix;
	struct engine_iter *iter = calloc(1, sizeof(*iter) + (first.size + 2) + (prefix.size + 1));
	if (!iter)
		return NULL;
	/* The smallest key above `after` is `after` followed by a zero byte. */
	iter->first = bytes_of(iter->keys, tag_key(iter->keys, space, first) + resumes);
	uint8_t *end = iter->keys + iter->first.size;
	size_t size = tag_key(end, space, prefix);
	while (end[size - 1] == UINT8_MAX) /* Stops at the tag. */
		size--;
	end[size - 1]++;
	iter->end = bytes_of(end, size);
	return iter;
}

enum iter_mode { ITER_PLAIN, ITER_CACHED, ITER_BULK, ITER_FEED };

/* The lock keeps both parts at one position. A batch in transit may be in both. */
static enum status open_with_waiting(struct engine_iter *iter)
{
	struct engine *engine = iter->engine;
	pthread_mutex_lock(&engine->shared->rows.lock);
	const bool copied = rows_copy_feed(&engine->ahead, iter->first, iter->end, &iter->waiting);
	iter->rocks = rocksdb_create_iterator(engine->db, iter->read);
	pthread_mutex_unlock(&engine->shared->rows.lock);
	return copied ? STATUS_OK : STATUS_NO_MEMORY;
}

static enum status hand_over(struct engine_iter *iter)
{
	struct engine *engine = iter->engine;

	pthread_mutex_lock(&engine->shared->rows.lock);
	const enum status status = engine_hand_over_locked(engine, true);
	iter->written = engine->ahead.written;
	pthread_mutex_unlock(&engine->shared->rows.lock);
	return status;
}

static enum status iter_open(struct engine *engine, enum engine_space space, struct bytes prefix, struct bytes after,
	enum iter_mode mode, struct engine_iter **out)
{
	const bool cached = mode == ITER_CACHED;
	*out = NULL;
	assert(engine_space_known((uint8_t)space));
	if (prefix.size > ENGINE_KEY_MAX || after.size > ENGINE_KEY_MAX)
		return STATUS_TOO_LARGE;
	struct engine_iter *iter = iter_new(space, prefix, after);
	if (!iter)
		return STATUS_NO_MEMORY;
	iter->engine = engine;
	iter->cached = cached;
	pthread_rwlock_rdlock(&engine->swap);
	enum status status = engine_usable(engine);
	if (status == STATUS_OK && mode != ITER_FEED)
		status = hand_over(iter);
	if (status != STATUS_OK) {
		pthread_rwlock_unlock(&engine->swap);
		free(iter);
		return status;
	}
	engine->users++;
	iter->read = engine_iter_options();
	rocksdb_readoptions_set_verify_checksums(iter->read, 1);
	rocksdb_readoptions_set_iterate_upper_bound(iter->read, iter->end.data, iter->end.size);
	rocksdb_readoptions_set_fill_cache(iter->read, mode != ITER_BULK && mode != ITER_FEED);
	if (cached) {
		rocksdb_readoptions_set_read_tier(iter->read, 1); /* kBlockCacheTier */
		rocksdb_readoptions_set_max_skippable_internal_keys(iter->read, ENGINE_ITER_STEPS - 1);
	}
	if (mode == ITER_FEED)
		status = open_with_waiting(iter);
	else
		iter->rocks = rocksdb_create_iterator(engine->db, iter->read);
	pthread_rwlock_unlock(&engine->swap);
	if (status == STATUS_OK)
		*out = iter;
	else
		engine_iter_close(iter);
	return status;
}

enum status engine_iter_open_feed(
	struct engine *engine, struct bytes prefix, struct bytes after, struct engine_iter **out)
{
	assert(key_is_feed_row(prefix));
	return iter_open(engine, ENGINE_SPACE_KEYS, prefix, after, ITER_FEED, out);
}

enum status engine_iter_open(struct engine *engine, enum engine_space space, struct bytes prefix, struct bytes after,
	struct engine_iter **out)
{
	return iter_open(engine, space, prefix, after, ITER_PLAIN, out);
}

enum status engine_iter_open_bulk(struct engine *engine, struct bytes after, struct engine_iter **out)
{
	return iter_open(engine, ENGINE_SPACE_KEYS, bytes_of(NULL, 0), after, ITER_BULK, out);
}

enum status engine_iter_open_cached(struct engine *engine, enum engine_space space, struct bytes prefix,
	struct bytes after, struct engine_iter **out)
{
	return iter_open(engine, space, prefix, after, ITER_CACHED, out);
}

enum status engine_iter_range(struct engine_iter *iter, struct bytes from, struct bytes before, bool reverse)
{
	const enum engine_space space = (enum engine_space)iter->keys[0];
	assert(!iter->started);
	assert(!iter->bounds);
	iter->bounds = malloc(from.size + before.size + 2);
	if (!iter->bounds)
		return STATUS_NO_MEMORY;
	const struct bytes first = bytes_of(iter->bounds, tag_key(iter->bounds, space, from));
	const struct bytes end = bytes_of(iter->bounds + first.size, tag_key(iter->bounds + first.size, space, before));
	if (bytes_compare(first, iter->first) > 0)
		iter->first = first;
	if (before.size > 0 && bytes_compare(end, iter->end) < 0)
		iter->end = end;
	if (bytes_compare(iter->first, iter->end) > 0)
		iter->first = iter->end;
	iter->reverse = reverse;
	/* RocksDB takes bounds only at creation. They keep it from stepping over the tombstones beyond them. */
	rocksdb_iter_destroy(iter->rocks);
	rocksdb_readoptions_set_iterate_lower_bound(iter->read, iter->first.data, iter->first.size);
	rocksdb_readoptions_set_iterate_upper_bound(iter->read, iter->end.data, iter->end.size);
	iter->rocks = rocksdb_create_iterator(iter->engine->db, iter->read);
	return STATUS_OK;
}

void engine_iter_skip_gaps(struct engine_iter *iter)
{
	struct engine *engine = iter->engine;

	assert(!iter->started && !iter->walk);
	pthread_mutex_lock(&engine->shared->rows.lock);
	if (engine->ahead.written == iter->written) /* Otherwise the gaps are of a later state than its rows. */
		iter->walk = gap_walk_open(&engine->ahead.gaps, iter->first, iter->end, iter->reverse);
	pthread_mutex_unlock(&engine->shared->rows.lock);
}

uint64_t engine_size_after(struct engine *engine, struct bytes prefix, struct bytes after)
{
	struct engine_iter *bounds = iter_new(ENGINE_SPACE_KEYS, prefix, after);
	uint64_t size = 0;
	char *message = NULL;
	if (!bounds)
		return 0;
	const char *first = bounds->first.data, *end = bounds->end.data;
	pthread_rwlock_rdlock(&engine->swap);
	if (engine_usable(engine) == STATUS_OK) {
		rocksdb_approximate_sizes(
			engine->db, 1, &first, &bounds->first.size, &end, &bounds->end.size, &size, &message);
		size += engine_blobs_share(engine, size);
	}
	pthread_rwlock_unlock(&engine->swap);
	rocksdb_free(message);
	free(bounds);
	return size;
}

static enum status iter_ended(struct engine_iter *iter)
{
	char *message = NULL;
	rocksdb_iter_get_error(iter->rocks, &message);
	if (message && iter->cached && bytes_starts_with(bytes_text(message), bytes_text("Result incomplete"))) {
		rocksdb_free(message);
		return STATUS_BUSY;
	}
	return message ? engine_failed(iter->engine, message) : STATUS_END;
}

/* `first` is where an iterator that has not started begins. */
static void iter_advance(struct engine_iter *iter, struct bytes first)
{
	rocksdb_perfcontext_t *counters = iter->cached || iter->walk ? engine_counters_start() : NULL;
	if (!iter->started && iter->reverse)
		rocksdb_iter_seek_to_last(iter->rocks);
	else if (!iter->started)
		rocksdb_iter_seek(iter->rocks, first.data, first.size);
	else if (!iter->skipped && rocksdb_iter_valid(iter->rocks))
		(iter->reverse ? rocksdb_iter_prev : rocksdb_iter_next)(iter->rocks);
	iter->skipped = false;
	iter->started = true;
	if (!counters)
		return;
	iter->steps += rocksdb_perfcontext_metric(counters, rocksdb_internal_key_skipped_count) +
		       rocksdb_perfcontext_metric(counters, rocksdb_internal_delete_skipped_count);
	engine_counters_stop(counters);
}

static bool out_of_steps(const struct engine_iter *iter)
{
	return iter->cached && iter->steps >= ENGINE_ITER_STEPS;
}

static enum status iter_step(struct engine_iter *iter, struct bytes first)
{
	iter_advance(iter, first);
	return rocksdb_iter_valid(iter->rocks) ? STATUS_OK : iter_ended(iter);
}

/* RocksDB keeps pointers to the bounds that it was created with, and lets their values change before a seek. */
static enum status step_through_windows(struct engine_iter *iter)
{
	enum status status = iter->started ? iter_step(iter, iter->first) : STATUS_END;
	struct bytes first, end;

	while (status == STATUS_END && gap_walk_next_window(iter->walk, &first, &end)) {
		if (out_of_steps(iter))
			return STATUS_BUSY;
		if (iter->reverse)
			rocksdb_readoptions_set_iterate_lower_bound(iter->read, first.data, first.size);
		rocksdb_readoptions_set_iterate_upper_bound(iter->read, end.data, end.size);
		iter->started = false;
		status = iter_step(iter, first);
	}
	return status;
}

static enum status step_over_gaps(struct engine_iter *iter)
{
	const uint64_t steps_before = iter->steps;
	const enum status status = step_through_windows(iter);
	struct bytes found = { 0 };

	if (status != STATUS_OK && status != STATUS_END)
		return status;
	if (status == STATUS_OK)
		found.data = rocksdb_iter_key(iter->rocks, &found.size);
	if (gap_walk_count(iter->walk, iter->steps - steps_before)) {
		pthread_mutex_lock(&iter->engine->shared->rows.lock);
		gap_walk_learn(iter->walk, status == STATUS_OK ? &found : NULL);
		pthread_mutex_unlock(&iter->engine->shared->rows.lock);
	}
	if (status == STATUS_OK)
		gap_walk_pass(iter->walk, found);
	return status;
}

static enum status next_stored(struct engine_iter *iter, struct bytes *key, struct bytes *value)
{
	if (out_of_steps(iter))
		return STATUS_BUSY;
	const enum status status = iter->walk ? step_over_gaps(iter) : iter_step(iter, iter->first);
	if (status != STATUS_OK)
		return status;
	size_t key_size, value_size;
	const char *key_data = rocksdb_iter_key(iter->rocks, &key_size);
	const char *value_data = rocksdb_iter_value(iter->rocks, &value_size);
	*key = bytes_of(key_data + 1, key_size - 1);
	*value = bytes_of(value_data, value_size);
	return STATUS_OK;
}

enum status engine_iter_next(struct engine_iter *iter, struct bytes *key, struct bytes *value)
{
	if (!iter->started)
		row_copies_sort(&iter->waiting);
	while (iter->waiting_passed < iter->waiting.count) {
		const struct row *row = iter->waiting.at[iter->waiting_passed];
		const struct bytes waiting = bytes_of(row->key + 1, row->key_size - 1U);
		const enum status status = next_stored(iter, key, value);
		const int order = status == STATUS_OK ? bytes_compare(*key, waiting) : 1;
		if (order < 0 || (status != STATUS_OK && status != STATUS_END))
			return status;
		iter->skipped = order > 0;
		iter->waiting_passed++;
		if (!row->value)
			continue;
		*key = waiting;
		*value = buffer_bytes(row->value);
		return STATUS_OK;
	}
	return next_stored(iter, key, value);
}

void engine_iter_skip_to(struct engine_iter *iter, struct bytes key)
{
	uint8_t tagged[1 + ENGINE_KEY_MAX];
	assert(key.size <= ENGINE_KEY_MAX);
	const size_t size = tag_key(tagged, (enum engine_space)iter->keys[0], key);
	if (iter->walk) {
		gap_walk_seek(iter->walk, bytes_of(tagged, size));
		iter->started = false;
		return;
	}
	(iter->reverse ? rocksdb_iter_seek_for_prev : rocksdb_iter_seek)(iter->rocks, (const char *)tagged, size);
	iter->started = iter->skipped = true;
}

void engine_iter_close(struct engine_iter *iter)
{
	if (!iter)
		return;
	rocksdb_iter_destroy(iter->rocks);
	rocksdb_readoptions_destroy(iter->read);
	if (iter->walk) {
		pthread_mutex_lock(&iter->engine->shared->rows.lock);
		gap_walk_close(iter->walk);
		pthread_mutex_unlock(&iter->engine->shared->rows.lock);
	}
	iter->engine->users--;
	row_copies_free(&iter->waiting);
	free(iter->bounds);
	free(iter);
}

enum status engine_scan(struct engine *engine, enum engine_space space, struct bytes prefix, struct bytes after,
	uint32_t limit, size_t size_max, engine_scan_fn *fn, void *arg, bool *more)
{
	struct engine_iter *iter;
	struct bytes key, value;
	uint32_t rows = 0;
	size_t size = 0;
	*more = false;
	enum status status = engine_iter_open(engine, space, prefix, after, &iter);
	if (status != STATUS_OK)
		return status;
	while ((status = engine_iter_next(iter, &key, &value)) == STATUS_OK) {
		if ((limit != 0 && rows == limit) || (size_max != 0 && size > size_max)) {
			*more = true;
			break;
		}
		rows++;
		size += key.size + value.size;
		if (!fn(arg, key, value)) {
			*more = true;
			break;
		}
	}
	engine_iter_close(iter);
	return status == STATUS_END ? STATUS_OK : status;
}

static enum status digest_space(struct engine *engine, enum engine_space space, uint64_t *digest)
{
	struct engine_iter *iter;
	struct bytes key, value;
	enum status status = engine_iter_open(engine, space, bytes_of(NULL, 0), bytes_of(NULL, 0), &iter);
	if (status != STATUS_OK)
		return status;
	while ((status = engine_iter_next(iter, &key, &value)) == STATUS_OK) {
		*digest = hash64_seeded(key, *digest ^ (uint64_t)space);
		*digest = hash64_seeded(value, *digest);
	}
	engine_iter_close(iter);
	return status == STATUS_END ? STATUS_OK : status;
}

enum status engine_digest(struct engine *engine, uint64_t *digest)
{
	*digest = 0;
	enum status status = digest_space(engine, ENGINE_SPACE_KEYS, digest);
	return status == STATUS_OK ? digest_space(engine, ENGINE_SPACE_SESSIONS, digest) : status;
}
