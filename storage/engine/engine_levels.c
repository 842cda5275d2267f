/* Moves narrow key ranges to the last level, where their tombstones and the values under them are dropped, and rewrites
 * about one table per level for each. Runs on a pool thread. It only saves work: engine_obsolete.c checks the result.
 *
 * CompactRange() would merge level 0 into the whole base level, and then each table that it touches into about ten of
 * the next level. Here level 0 goes to an empty level above the base level, and each output is cut at the bounds of
 * the ranges, so that only their own rows move on. That extra level is merged away after more has been written. */
#include "storage/engine/engine_internal.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "storage/engine/engine_deletions.h"
#include "storage/engine/engine_tables.h"

enum {
	LEVELS = 7, /* RocksDB's default, like the ratio of their sizes. */
	LAST_LEVEL = LEVELS - 1,
	LEVEL_RATIO = 10,
	SMALL_TABLES = 2,	  /* Rewriting this many tables costs no more than avoiding it. */
	EXTRA_TABLE_DIVISOR = 4,  /* Tables made from level 0 are this much smaller, since later ranges pass through. */
	MERGE_AFTER_TABLES = 4,	  /* An extra level is merged once this many tables' worth has been flushed. */
	SMALL_TABLE_COUNT = 32,	  /* An engine with small tables has this many, which its descriptors always allow. */
	SMALL_TABLE_DIVISOR = 64, /* They are at most this much smaller than usual. */
	CONFLICT_PAUSE_NS = 20 * 1000 * 1000,
	CONFLICTS_MAX = 1500, /* In a row, with RocksDB's own compactions. */
};

struct span {
	struct bytes first, last; /* Both inclusive. */
};

/* The live tables at one moment, and a compaction that is planned from them. */
struct plan {
	const rocksdb_livefiles_t *live;
	int count;
	uint64_t table_size;
	struct table_job job; /* Without names there is nothing to do. */
	struct table_cut cuts[2 * KEY_RANGES_MAX];
};

static uint64_t usual_table_size(const struct engine *engine)
{
	return rocksdb_options_get_target_file_size_base(engine->shared->options);
}

void engine_use_small_tables(struct engine *engine)
{
	engine->levels.small_tables = true;
}

static void set_table_size(struct engine *engine, uint64_t size)
{
	char text[24], *message = NULL;

	snprintf(text, sizeof(text), "%" PRIu64, size);
	rocksdb_set_options(
		engine->db, 1, (const char *[]){ "target_file_size_base" }, (const char *[]){ text }, &message);
	rocksdb_free(message); /* Either size gives a correct result. */
}

uint64_t engine_table_size(struct engine *engine)
{
	const uint64_t usual = usual_table_size(engine), least = usual / SMALL_TABLE_DIVISOR;
	const uint64_t size = engine->levels.small_tables ? engine_size(engine) / SMALL_TABLE_COUNT : usual;

	return size < least ? least : size < usual ? size : usual;
}

/* RocksDB writes an OPTIONS file for each change. */
bool engine_table_size_apply(struct engine *engine)
{
	const uint64_t size = engine_table_size(engine);

	if (size == usual_table_size(engine) || engine_size(engine) <= SMALL_TABLES * size)
		return false;
	set_table_size(engine, size);
	return true;
}

void engine_table_size_restore(struct engine *engine)
{
	set_table_size(engine, usual_table_size(engine));
}

static struct span span_of(const rocksdb_livefiles_t *live, int table)
{
	struct span span;

	span.first.data = rocksdb_livefiles_smallestkey(live, table, &span.first.size);
	span.last.data = rocksdb_livefiles_largestkey(live, table, &span.last.size);
	return span;
}

/* A NULL span covers all keys. */
static bool overlaps(const rocksdb_livefiles_t *live, int table, int level, const struct span *span)
{
	const struct span own = span_of(live, table);

	return rocksdb_livefiles_level(live, table) == level &&
	       (!span || (bytes_compare(own.first, span->last) <= 0 && bytes_compare(own.last, span->first) >= 0));
}

static uint64_t bytes_at(const rocksdb_livefiles_t *live, int level, const struct span *span)
{
	uint64_t bytes = 0;

	for (int i = 0; i < rocksdb_livefiles_count(live); i++)
		bytes += overlaps(live, i, level, span) ? rocksdb_livefiles_size(live, i) : 0;
	return bytes;
}

/* The span together with that of the level's tables which overlap it. */
static struct span widened(const rocksdb_livefiles_t *live, int level, struct span span)
{
	struct span wide = span;

	for (int i = 0; i < rocksdb_livefiles_count(live); i++) {
		const struct span own = span_of(live, i);

		if (!overlaps(live, i, level, &span))
			continue;
		if (bytes_compare(own.first, wide.first) < 0)
			wide.first = own.first;
		if (bytes_compare(own.last, wide.last) > 0)
			wide.last = own.last;
	}
	return wide;
}

/* Whether moving all of `wide` down from this level would rewrite much more than moving `narrow`. A table is cut only
 * then, so that erasures cannot multiply the tables without limit. */
static bool is_worth_a_cut(const struct plan *plan, int level, const struct span *wide, const struct span *narrow)
{
	uint64_t extra = 0;

	while (++level < LEVELS)
		extra += bytes_at(plan->live, level, wide) - bytes_at(plan->live, level, narrow);
	return extra > plan->table_size / 2;
}

/* The first level after level 0 that has tables, or the last level. */
static int top_level(const rocksdb_livefiles_t *live)
{
	int level = 1;

	while (level < LAST_LEVEL && bytes_at(live, level, NULL) == 0)
		level++;
	return level;
}

/* The level into which RocksDB merges level 0 if those above it are empty. */
static int base_level(const struct engine *engine, const rocksdb_livefiles_t *live)
{
	const uint64_t limit = rocksdb_options_get_max_bytes_for_level_base(engine->shared->options);
	uint64_t size = 0;
	int level;

	for (level = 1; level < LEVELS; level++)
		if (bytes_at(live, level, NULL) > size)
			size = bytes_at(live, level, NULL);
	for (level = LAST_LEVEL; level > 1 && size > limit; level--)
		size /= LEVEL_RATIO;
	return level;
}

static void take_tables(struct plan *plan, int level, const struct span *span)
{
	for (int i = 0; i < plan->count; i++)
		if (overlaps(plan->live, i, level, span))
			plan->job.names[plan->job.name_count++] = rocksdb_livefiles_name(plan->live, i);
}

static void cut_around(struct plan *plan, const struct key_range *range)
{
	plan->cuts[plan->job.cut_count++] = (struct table_cut){ (const char *)range->first.key, range->first.size };
	plan->cuts[plan->job.cut_count++] = (struct table_cut){ (const char *)range->end.key, range->end.size };
}

typedef void plan_fn(const struct engine *engine, struct plan *plan, const void *arg);

/* BUSY: RocksDB refused the plan, which may be out of date by then. */
static enum status try_compaction(struct engine *engine, plan_fn *make_plan, const void *arg)
{
	struct plan plan = { .live = rocksdb_livefiles(engine->db), .table_size = engine_table_size(engine) };
	enum status status = STATUS_NO_MEMORY;
	char *message = NULL;

	plan.count = rocksdb_livefiles_count(plan.live);
	plan.job = (struct table_job){ .names = calloc((size_t)plan.count + 1, sizeof(*plan.job.names)),
		.table_size = plan.table_size,
		.cuts = plan.cuts };
	if (plan.job.names) {
		make_plan(engine, &plan, arg);
		status = plan.job.name_count == 0 || engine_tables_compact(engine->db, &plan.job, &message)
				 ? STATUS_OK
				 : STATUS_BUSY;
	}
	free(plan.job.names);
	rocksdb_livefiles_destroy(plan.live);
	return message ? engine_failed(engine, message) : status;
}

static enum status compact(struct engine *engine, plan_fn *make_plan, const void *arg)
{
	for (unsigned i = 0; i < CONFLICTS_MAX && !engine->compaction_cancelled; i++) {
		enum status status = engine_room_to_compact(engine) ? engine_health(engine) : STATUS_NO_SPACE;

		if (status == STATUS_OK)
			status = try_compaction(engine, make_plan, arg);
		if (status != STATUS_BUSY)
			return status;
		nanosleep(&(struct timespec){ .tv_nsec = CONFLICT_PAUSE_NS }, NULL);
	}
	return STATUS_BUSY;
}

/* --- moving ranges down --------------------------------------------------------------------------- */

/* Older tables of level 0 span the ranges too, and no table may pass them. */
static void plan_level0(const struct engine *engine, struct plan *plan, const void *arg)
{
	const struct key_ranges *ranges = arg;
	const int top = top_level(plan->live);
	const bool large = bytes_at(plan->live, top, NULL) > SMALL_TABLES * plan->table_size;

	(void)engine;
	take_tables(plan, 0, NULL);
	plan->job.level = large && top > 1 ? top - 1 : top;
	if (plan->job.level == LAST_LEVEL)
		return;
	plan->job.table_size /= EXTRA_TABLE_DIVISOR;
	for (unsigned i = 0; i < ranges->count; i++)
		cut_around(plan, &ranges->at[i]);
}

struct step {
	const struct key_range *range;
	struct span span; /* Of the range. */
	int level;
};

/* For rows that were in this level already: RocksDB has mixed them with many others. */
static void plan_cut(const struct engine *engine, struct plan *plan, const void *arg)
{
	const struct step *step = arg;
	const struct span wide = widened(plan->live, step->level, step->span);

	(void)engine;
	if (!is_worth_a_cut(plan, step->level, &wide, &step->span))
		return;
	take_tables(plan, step->level, &step->span);
	plan->job.level = step->level;
	cut_around(plan, step->range);
}

static void plan_move(const struct engine *engine, struct plan *plan, const void *arg)
{
	const struct step *step = arg;
	const int next = step->level + 1;
	const struct span output = widened(plan->live, next, widened(plan->live, step->level, step->span));

	(void)engine;
	take_tables(plan, step->level, &step->span);
	plan->job.level = next;
	if (is_worth_a_cut(plan, next, &output, &step->span))
		cut_around(plan, step->range);
}

enum status engine_levels_sink(struct engine *engine, const struct key_ranges *ranges)
{
	enum status status = compact(engine, plan_level0, ranges);

	for (const struct key_range *range = ranges->at; range < ranges->at + ranges->count; range++) {
		struct step step = { range, { key_bound_bytes(&range->first), key_bound_bytes(&range->end) }, 1 };

		for (; status == STATUS_OK && step.level < LAST_LEVEL; step.level++) {
			status = compact(engine, plan_cut, &step);
			if (status == STATUS_OK)
				status = compact(engine, plan_move, &step);
		}
	}
	return status;
}

/* --- extra levels --------------------------------------------------------------------------------- */

void engine_levels_flushed(struct engine *engine, uint64_t bytes)
{
	engine->levels.flushed += bytes;
	if (engine->levels.flushed < MERGE_AFTER_TABLES * usual_table_size(engine))
		return;
	const rocksdb_livefiles_t *live = rocksdb_livefiles(engine->db);

	engine->levels.flushed = 0;
	engine->levels.merge_due = top_level(live) < base_level(engine, live);
	rocksdb_livefiles_destroy(live);
}

static void plan_merge(const struct engine *engine, struct plan *plan, const void *arg)
{
	(void)arg;
	plan->job.level = base_level(engine, plan->live);
	for (int level = 1; level < plan->job.level; level++)
		take_tables(plan, level, NULL);
}

bool engine_merge_due(const struct engine *engine)
{
	return engine->levels.merge_due;
}

/* After a failure, it is due again when more has been flushed. */
enum status engine_merge_run(struct engine *engine)
{
	assert(engine->compacting);
	engine->levels.merge_due = false;
	return compact(engine, plan_merge, NULL);
}
