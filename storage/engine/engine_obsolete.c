/* Finds the key ranges that hold obsolete entries (tombstones and overwritten values), and compacts only those. Runs on
 * a pool thread.
 *
 * An iterator steps over every entry in the memtables and tables, and RocksDB counts the steps. A range is clean if
 * there is exactly one step per live row. This needs no bookkeeping, so it holds after a crash and for files written by
 * any version. The same test then verifies each compaction. All reads use one snapshot, so later writes do not count.
 */
#include "storage/engine/engine_internal.h"

#include <assert.h>
#include <string.h>

#include "base/feed_key.h"

enum {
	SEGMENT_BYTES = 1 << 20, /* Live data that is classified as a unit. */
	/* Each compaction also merges level 0, so ranges separated by little clean data are compacted together. */
	GAP_BYTES_MIN = 16 << 20,
	GAP_DIVISOR = 16,     /* The fraction of the engine's size that counts as little. */
	COMPACTIONS_MAX = 4,  /* Per range. A compaction may move a new file to the last level without rewriting it. */
	NARROW_TABLES = 2,    /* A range that holds more than this many tables' worth is left to CompactRange(). */
	TABLES_PER_RANGE = 2, /* What moving a range to the last level rewrites, at least. */
	FORCE_OPTIMIZED = 3,  /* BottommostLevelCompaction::kForceOptimized. */
};

struct bound {
	size_t size;
	char key[1 + ENGINE_KEY_MAX];
};

struct pass {
	struct engine *engine;
	const rocksdb_snapshot_t *snapshot;
	bool ignore_overwrites;
};

static bool precedes(const struct bound *a, const struct bound *b)
{
	return bytes_compare(bytes_of(a->key, a->size), bytes_of(b->key, b->size)) < 0;
}

/* Steps over one segment, and leaves *at on the first key of the next, or on `end`. Returns the number of live rows. */
static uint64_t walk_segment(rocksdb_iterator_t *iter, struct bound *at, const struct bound *end)
{
	uint64_t rows = 0, bytes = 0;

	for (rocksdb_iter_seek(iter, at->key, at->size); rocksdb_iter_valid(iter); rocksdb_iter_next(iter)) {
		size_t key_size, value_size;
		const char *key = rocksdb_iter_key(iter, &key_size);
		if (bytes >= SEGMENT_BYTES && key_size <= sizeof(at->key)) {
			memcpy(at->key, key, key_size);
			at->size = key_size;
			return rows;
		}
		rocksdb_iter_value(iter, &value_size);
		bytes += key_size + value_size;
		rows++;
	}
	*at = *end;
	return rows;
}

static enum status inspect_segment(const struct pass *pass, struct bound *at, const struct bound *end, bool *clean)
{
	char *message = NULL;

	*clean = false;
	if (pass->engine->compaction_cancelled)
		return STATUS_BUSY;
	rocksdb_readoptions_t *read = engine_iter_options();
	rocksdb_readoptions_set_snapshot(read, pass->snapshot);
	rocksdb_readoptions_set_fill_cache(read, 0);
	rocksdb_readoptions_set_iterate_upper_bound(read, end->key, end->size);
	rocksdb_iterator_t *iter = rocksdb_create_iterator(pass->engine->db, read);
	rocksdb_perfcontext_t *counters = engine_counters_start();
	uint64_t rows = walk_segment(iter, at, end);
	uint64_t values = rocksdb_perfcontext_metric(counters, rocksdb_internal_key_skipped_count);
	uint64_t tombstones = rocksdb_perfcontext_metric(counters, rocksdb_internal_delete_skipped_count);
	/* A RocksDB built without counters reports fewer values than rows, which never passes as clean. */
	*clean = tombstones == 0 && (pass->ignore_overwrites ? values >= rows : values == rows);
	engine_counters_stop(counters);
	rocksdb_iter_get_error(iter, &message);
	rocksdb_iter_destroy(iter);
	rocksdb_readoptions_destroy(read);
	return message ? engine_failed(pass->engine, message) : STATUS_OK;
}

void engine_compact_range(struct engine *engine, struct bytes first, struct bytes last)
{
	rocksdb_compactoptions_t *options = rocksdb_compactoptions_create();
	rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0);
	rocksdb_compactoptions_set_bottommost_level_compaction(options, FORCE_OPTIMIZED);
	rocksdb_compact_range_opt(engine->db, options, first.data, first.size, last.data, last.size);
	rocksdb_compactoptions_destroy(options);
}

/* Returns OK also if the range is not clean. */
static enum status inspect_range(
	const struct pass *pass, const struct bound *first, const struct bound *end, bool *clean)
{
	struct bound at = *first;
	enum status status = engine_health(pass->engine);

	*clean = true;
	while (status == STATUS_OK && *clean && precedes(&at, end))
		status = inspect_segment(pass, &at, end, clean);
	return status;
}

/* CompactRange() stops at the last level that has a key in the range, and keeps a tombstone if a table below that spans
 * its key. A range that starts with such a table's first key reaches its level. */
static void compact_from_deepest_table(struct engine *engine, struct bytes first, struct bytes end)
{
	const rocksdb_livefiles_t *live = rocksdb_livefiles(engine->db);
	struct bytes from = first, smallest, largest;
	int deepest = 0;

	for (int i = 0; i < rocksdb_livefiles_count(live); i++) {
		smallest.data = rocksdb_livefiles_smallestkey(live, i, &smallest.size);
		largest.data = rocksdb_livefiles_largestkey(live, i, &largest.size);
		if (rocksdb_livefiles_level(live, i) > deepest && bytes_compare(smallest, first) < 0 &&
			bytes_compare(largest, first) >= 0) {
			deepest = rocksdb_livefiles_level(live, i);
			from = smallest;
		}
	}
	engine_compact_range(engine, from, end);
	rocksdb_livefiles_destroy(live);
}

/* BUSY: obsolete entries remain, for example because an older snapshot needs them. */
static enum status compact_and_verify(const struct pass *pass, const struct bound *first, const struct bound *end)
{
	for (unsigned i = 0; i < COMPACTIONS_MAX; i++) {
		if (!engine_room_to_compact(pass->engine))
			return STATUS_NO_SPACE;
		(i < COMPACTIONS_MAX / 2 ? engine_compact_range : compact_from_deepest_table)(
			pass->engine, bytes_of(first->key, first->size), bytes_of(end->key, end->size));

		bool clean;
		const enum status status = inspect_range(pass, first, end, &clean);
		if (status != STATUS_OK || clean)
			return status;
	}
	return STATUS_BUSY;
}

static enum status clean_range(const struct pass *pass, const struct bound *first, const struct bound *end)
{
	const uint64_t gap_max = GAP_BYTES_MIN + engine_size(pass->engine) / GAP_DIVISOR;
	struct bound at = *first, dirty_first = at, dirty_end = at;
	uint64_t gap = 0;
	enum status status = STATUS_OK;

	while (status == STATUS_OK && precedes(&at, end)) {
		bool clean;
		status = inspect_segment(pass, &at, end, &clean);
		if (status != STATUS_OK)
			break;
		gap = clean ? gap + SEGMENT_BYTES : 0;
		if (!clean)
			dirty_end = at;
		if (precedes(&dirty_first, &dirty_end)) {
			if (gap < gap_max && precedes(&at, end))
				continue;
			status = compact_and_verify(pass, &dirty_first, &dirty_end);
		}
		dirty_first = dirty_end = at;
	}
	return status;
}

/* The marks that begin with "record-" or "record/" are erasure records. They have only hashes and stay for 30 days or
 * more, so counting them would make every pass dearer with each erasure. */
#define RECORDS_FIRST                                                                                                  \
	{                                                                                                              \
		8, "mrecord-"                                                                                          \
	}
#define RECORDS_END                                                                                                    \
	{                                                                                                              \
		8, "mrecord0"                                                                                          \
	}
static_assert(ENGINE_SPACE_MARKS == 'm', "these bounds begin with the tag");

/* Every write overwrites session records and marks, which hold no user keys or values, so RocksDB compacts those in its
 * own time. A deleted mark is erased, because a fence names a prefix. */
enum status engine_drop_obsolete(struct engine *engine)
{
	struct pass pass = { .engine = engine, .snapshot = rocksdb_create_snapshot(engine->db) };
	struct bound first = { 1, { ENGINE_SPACE_ENDS } }, end = { 1, { ENGINE_SPACE_KEYS + 1 } };
	const bool resized = engine_table_size_apply(engine);
	enum status status = clean_range(&pass, &first, &end);

	first = (struct bound){ 2, { ENGINE_SPACE_MARKS, 1 } }; /* After the tombstone that restarts the MANIFEST. */
	end.key[0] = ENGINE_SPACE_MARKS + 1;
	pass.ignore_overwrites = true;
	if (status == STATUS_OK)
		status = clean_range(&pass, &first, &(struct bound)RECORDS_FIRST);
	if (status == STATUS_OK)
		status = clean_range(&pass, &(struct bound)RECORDS_END, &end);
	if (resized)
		engine_table_size_restore(engine);
	rocksdb_release_snapshot(engine->db, pass.snapshot);
	return status;
}

/* --- only where rows were deleted ----------------------------------------------------------------- */

static void set_bound(struct bound *bound, const struct key_bound *from)
{
	bound->size = from->size;
	memcpy(bound->key, from->key, from->size);
}

/* Estimated from the tables' indexes. */
static uint64_t bytes_between(struct engine *engine, const struct key_bound *first, const struct key_bound *end)
{
	const char *const keys[] = { (const char *)first->key, (const char *)end->key };
	const size_t sizes[] = { first->size, end->size };
	char *message = NULL;
	uint64_t bytes = 0;

	rocksdb_approximate_sizes(engine->db, 1, &keys[0], &sizes[0], &keys[1], &sizes[1], &bytes, &message);
	rocksdb_free(message);
	return bytes;
}

/* Rows of the feeds and the MARKS repeat keys and values, and their deletions are not noted. */
static void list_ranges(struct engine *engine, struct key_ranges *ranges)
{
	static const struct key_range always[] = {
		{ { 1 + FEED_MAGIC_SIZE, "k" FEED_KEY_MAGIC }, { 1 + FEED_MAGIC_SIZE, "k" FEED_KEY_END } },
		{ { 2, { ENGINE_SPACE_MARKS, 1 } }, RECORDS_FIRST },
		{ RECORDS_END, { 1, { ENGINE_SPACE_MARKS + 1 } } },
	};
	static_assert(ENGINE_SPACE_KEYS == 'k', "the feeds' bounds begin with the tag");

	*ranges = engine->tombstones.taken;
	for (unsigned i = ranges->count; i-- > 1;)
		if (bytes_between(engine, &ranges->at[i - 1].end, &ranges->at[i].first) < engine_table_size(engine) / 4)
			key_ranges_join(ranges, i - 1);
	for (size_t i = 0; i < sizeof(always) / sizeof(*always); i++)
		key_ranges_add(ranges, &always[i]);
	if (engine->tombstones.taken_ends.end.size != 0)
		key_ranges_add(ranges, &engine->tombstones.taken_ends);
}

static void select_range(struct pass *pass, const struct key_range *range, struct bound *first, struct bound *end)
{
	set_bound(first, &range->first);
	set_bound(end, &range->end);
	pass->ignore_overwrites = range->first.key[0] == ENGINE_SPACE_MARKS;
}

static enum status find_narrow(struct pass *pass, const struct key_ranges *ranges, struct key_ranges *narrow)
{
	enum status status = STATUS_OK;
	struct bound first, end;

	for (const struct key_range *at = ranges->at; status == STATUS_OK && at < ranges->at + ranges->count; at++) {
		bool clean = true;

		select_range(pass, at, &first, &end);
		if (bytes_between(pass->engine, &at->first, &at->end) <=
			NARROW_TABLES * engine_table_size(pass->engine))
			status = inspect_range(pass, &first, &end, &clean);
		if (!clean)
			key_ranges_add(narrow, at);
	}
	return status;
}

static enum status clean_ranges(struct pass *pass, const struct key_ranges *ranges, const struct key_ranges *narrow)
{
	enum status status = narrow->count > 0 ? engine_levels_sink(pass->engine, narrow) : STATUS_OK;
	struct bound first, end;

	if (status == STATUS_BUSY) /* clean_range() does the work instead. */
		status = STATUS_OK;
	for (unsigned i = 0; status == STATUS_OK && i < ranges->count; i++) {
		select_range(pass, &ranges->at[i], &first, &end);
		status = clean_range(pass, &first, &end);
	}
	return status;
}

enum status engine_drop_deleted(struct engine *engine)
{
	struct pass pass = { .engine = engine, .snapshot = rocksdb_create_snapshot(engine->db) };
	struct key_ranges ranges, narrow = { 0 };
	char *message = NULL;

	rocksdb_flush(engine->db, engine->shared->flush, &message);
	enum status status = message ? engine_failed(engine, message) : STATUS_OK;

	list_ranges(engine, &ranges);
	if (status == STATUS_OK)
		status = find_narrow(&pass, &ranges, &narrow);
	const bool scattered = narrow.count * engine_table_size(engine) * TABLES_PER_RANGE > engine_size(engine);

	if (status == STATUS_OK && !scattered)
		status = clean_ranges(&pass, &ranges, &narrow);
	rocksdb_release_snapshot(engine->db, pass.snapshot);
	return status == STATUS_OK && scattered ? engine_drop_obsolete(engine) : status;
}
