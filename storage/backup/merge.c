/* See merge.h. BM1: a merged bundle holds every record of a run of consecutive bundles of one series, so its name alone
 * says which ones it supersedes. Those are deleted one round later, when no listing in progress can have missed it. */
#include "storage/backup/merge.h"

#include "policy/map/backup.h"
#include "storage/backup/bundle_set.h"
#include "storage/backup/cache.h"

enum {
	RUN_BYTES = 2 * BACKUP_BUNDLE_FINAL_BYTES, /* A run of this size is merged, however short it is. */
	RUN_BUNDLES_MAX = 1024,
	MERGES_MAX = 64, /* In one round. */
	INDEX_BUNDLES_MAX = 1024,
};

struct round {
	const struct backup_merge *merge;
	struct backup_bundle_set set;
	const struct backup_bundle **run; /* Space for RUN_BUNDLES_MAX. */
	unsigned fan_in;
	uint64_t salts; /* Used so far. */
	struct backup_merged *merged;
	struct backup_error *error;
};

static struct backup_salt next_salt(struct round *round)
{
	return backup_salt_numbered(&round->merge->salt, round->salts++);
}

/* Either clock may have been ahead. */
static bool is_older(const struct round *round, const struct backup_bundle *bundle, uint64_t age_us)
{
	const uint64_t version_us = backup_version_us(bundle->through);

	return (bundle->stored_us < version_us ? bundle->stored_us : version_us) + age_us < round->merge->now_us;
}

static bool is_ours(const struct round *round, const struct backup_bundle *bundle)
{
	return bundle->node == round->merge->node ||
	       (round->merge->caretaker && is_older(round, bundle, BACKUP_SERIES_ABANDONED_US));
}

/* --- deleting ----------------------------------------------------------------------------------------------- */

static enum status remove_superseded(struct round *round)
{
	const struct backup_stream_access *access = &round->merge->access;
	struct backup_name *names = calloc(RUN_BUNDLES_MAX, sizeof(*names));
	const char *texts[RUN_BUNDLES_MAX];
	enum status status = names != NULL ? STATUS_OK : backup_no_memory(round->error);

	for (size_t next = 0; next < round->set.count && status == STATUS_OK;) {
		size_t count = 0;

		for (; next < round->set.count && count < RUN_BUNDLES_MAX; next++) {
			if (!round->set.at[next].superseded || !is_ours(round, &round->set.at[next].bundle))
				continue;
			names[count] = backup_name_bundle(access->stream, &round->set.at[next].bundle);
			texts[count] = names[count].text;
			backup_cache_forget(access->store->cache, texts[count++]);
		}
		status = backup_store_remove_many(access->store, texts, count, round->error);
		round->merged->removed += status == STATUS_OK ? count : 0;
	}
	free(names);
	return status;
}

/* --- merging ------------------------------------------------------------------------------------------------ */

static void describe_source(const void *arg, size_t position, struct backup_wanted *wanted)
{
	const struct round *round = arg;

	*wanted = backup_bundle_wanted(round->merge->access.stream, round->run[position], false);
	wanted->cached = true;
}

static enum status copy_bundle(const struct round *round, const struct backup_bundle *source, struct bytes object,
	struct backup_segments *segments, struct backup_writer *body)
{
	struct backup_reader *reader = NULL;
	struct backup_record record;
	struct backup_view view;
	enum status status = backup_bundle_read_head(&round->merge->access, source, object, segments, round->error);

	if (status == STATUS_OK)
		status = backup_bundle_open_body(&round->merge->access, source, object, &view, &reader, round->error);
	while (status == STATUS_OK && (status = backup_reader_next(reader, &record, round->error)) == STATUS_OK)
		backup_writer_add(body, &record);
	backup_reader_close(reader);
	return status == STATUS_END ? STATUS_OK : status;
}

/* Merges the first `count` bundles of round->run. If one is damaged or gone, it merges nothing and sets *bad to it. */
static enum status merge_run(struct round *round, size_t count, size_t *bad)
{
	const struct backup_stream_access *access = &round->merge->access;
	struct backup_fetch *fetch = backup_fetch_start(access->store, count, describe_source, round);
	struct backup_writer *body = backup_writer_new();
	struct backup_segments segments = { 0 };
	struct backup_bundle merged = *round->run[0];
	struct backup_salt salt = next_salt(round);
	enum status status = fetch != NULL && body != NULL ? STATUS_OK : backup_no_memory(round->error);

	*bad = count;
	merged.after = UINT64_MAX;
	if (status == STATUS_OK)
		backup_writer_begin(body, access->key, &salt);
	for (size_t i = 0; i < count && status == STATUS_OK; i++) {
		const struct backup_bundle *source = round->run[i];
		struct bytes object;

		assert(source->series == merged.series && source->first <= merged.last + 1 &&
			source->last >= merged.last);
		merged.last = source->last;
		if (source->after < source->through && source->after < merged.after)
			merged.after = source->after;
		status = backup_fetch_next(fetch, &object, round->error);
		if (status == STATUS_OK &&
			(status = copy_bundle(round, source, object, &segments, body)) == STATUS_DENIED)
			status = STATUS_CORRUPT; /* It has no key of this target. */
		if (status == STATUS_CORRUPT || status == STATUS_NOT_FOUND)
			*bad = i;
	}
	backup_fetch_close(fetch);
	if (status == STATUS_OK) {
		backup_segments_join(&segments);
		salt = next_salt(round);
		status = backup_bundle_finish(access, &salt, &merged, &segments, body, round->error);
		round->merged->written += status == STATUS_OK;
	}
	backup_writer_free(body);
	free(segments.at);
	return *bad < count ? STATUS_OK : status;
}

/* How many times the bundle's records have been merged, if each time it was with `fan_in` others. */
static unsigned level_of(const struct round *round, const struct backup_bundle *bundle)
{
	unsigned level = 0;

	for (uint64_t span = bundle->last - bundle->first + 1; span >= round->fan_in; span /= round->fan_in)
		level++;
	return level;
}

/* Collects the run that begins at *next, and moves *next past it. Returns its length, or 0 if it is not due. Merging
 * only bundles of one level copies each record a few times in all. */
static size_t find_run(struct round *round, size_t *next, size_t end, bool quiet)
{
	size_t count = 0;
	uint64_t bytes = 0;

	for (; *next < end && count < RUN_BUNDLES_MAX && bytes < RUN_BYTES; ++*next) {
		const struct backup_listed_bundle *listed = &round->set.at[*next];
		const struct backup_bundle *bundle = &listed->bundle;
		const bool stays = listed->damaged || bundle->size >= BACKUP_BUNDLE_FINAL_BYTES;

		if (listed->superseded || (stays && count == 0))
			continue;
		if (stays ||
			(count > 0 && (bundle->first > round->run[count - 1]->last + 1 ||
					      (!quiet && level_of(round, bundle) != level_of(round, round->run[0])))))
			break;
		round->run[count++] = bundle;
		bytes += bundle->size;
	}
	round->merged->unfinished |= count > 1;
	return count > 1 && (quiet || count >= round->fan_in || bytes >= RUN_BYTES) ? count : 0;
}

static enum status merge_series(struct round *round, size_t next, size_t end)
{
	const struct backup_bundle *newest = &round->set.at[end - 1].bundle;
	const bool quiet = is_older(round, newest, BACKUP_SERIES_QUIET_US);
	enum status status = STATUS_OK;

	while (is_ours(round, newest) && next < end && status == STATUS_OK && round->merged->written < MERGES_MAX) {
		const size_t start = next, count = find_run(round, &next, end, quiet);
		size_t bad = count;

		if (count > 0)
			status = merge_run(round, count, &bad);
		for (size_t i = start; bad < count && i < end; i++)
			round->set.at[i].damaged |= &round->set.at[i].bundle == round->run[bad];
		if (bad < count)
			next = start;
	}
	return status;
}

/* --- indexing ----------------------------------------------------------------------------------------------- */

/* Selects the bundles that are unlikely to be merged again and have no index. Returns their number. */
static size_t select_settled(const struct round *round, bool *selected)
{
	size_t count = 0;

	for (size_t i = 0; i < round->set.count; i++) {
		const struct backup_listed_bundle *listed = &round->set.at[i];

		selected[i] = count < INDEX_BUNDLES_MAX && !listed->superseded && !listed->indexed &&
			      (listed->bundle.size >= BACKUP_BUNDLE_FINAL_BYTES ||
				      is_older(round, &listed->bundle, BACKUP_SERIES_ABANDONED_US));
		count += selected[i];
	}
	return count;
}

static enum status write_index(struct round *round)
{
	const struct backup_stream_access *access = &round->merge->access;
	bool *selected = calloc(round->set.count + 1, sizeof(*selected));
	struct backup_segments segments = { 0 };
	struct backup_error damage;
	enum status status = selected != NULL ? STATUS_OK : backup_no_memory(round->error);

	if (status == STATUS_OK && select_settled(round, selected) >= round->fan_in / 2)
		status = backup_bundle_set_read_indexes(access, &round->set, &segments, &damage, round->error);
	segments.count = 0;
	if (status == STATUS_OK && select_settled(round, selected) >= round->fan_in / 2)
		status = backup_bundle_set_read_heads(access, &round->set, selected, &segments, &damage, round->error);
	if (status == STATUS_OK && segments.count > 0) {
		const struct backup_salt salt = next_salt(round);

		status = backup_index_put(access, &salt, &round->set, &segments, round->error);
		round->merged->written += status == STATUS_OK;
	}
	free(segments.at);
	free(selected);
	return status == STATUS_NOT_FOUND ? STATUS_OK : status;
}

enum status backup_merge_round(
	const struct backup_merge *merge, struct backup_merged *merged, struct backup_error *error)
{
	const uint64_t since_us = merge->thorough || merge->now_us < BACKUP_SERIES_ABANDONED_US
					  ? 0
					  : merge->now_us - BACKUP_SERIES_ABANDONED_US;
	struct round round = { .merge = merge,
		.run = calloc(RUN_BUNDLES_MAX, sizeof(*round.run)),
		.fan_in = merge->access.store->fan_in,
		.merged = merged,
		.error = error };

	assert(round.fan_in >= 2);
	*merged = (struct backup_merged){ 0 };
	enum status status = round.run != NULL ? backup_bundle_set_list(&merge->access,
							 since_us << BACKUP_VERSION_SHIFT, &round.set, error)
					       : backup_no_memory(error);

	for (size_t from = 0, to = 0; from < round.set.count && status == STATUS_OK; from = to) {
		while (to < round.set.count && round.set.at[to].bundle.series == round.set.at[from].bundle.series)
			to++;
		status = merge_series(&round, from, to);
	}
	if (status == STATUS_OK && merge->caretaker)
		status = write_index(&round);
	if (status == STATUS_OK)
		status = remove_superseded(&round);
	merged->unfinished |= status != STATUS_OK;
	backup_bundle_set_clear(&round.set);
	free(round.run);
	return status;
}
