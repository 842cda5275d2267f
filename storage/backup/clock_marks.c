/* See clock_marks.h. */
#include "storage/backup/clock_marks.h"

#include "base/array.h"
#include "storage/backup/object.h"

enum status backup_clock_mark_put(struct backup_store *store, const struct backup_key *catalog,
	const struct backup_salt *salt, const struct backup_stream_id *stream, struct clock_doubt doubt,
	struct backup_error *error)
{
	return backup_blob_put(store, backup_name_clock_mark(stream, doubt).text, catalog, salt, bytes_text(""), error);
}

const struct clock_doubt *backup_doubt_at(const struct backup_doubts *doubts, uint64_t wall_us)
{
	for (size_t i = 0; i < doubts->count; i++)
		if (clock_doubt_has(&doubts->at[i], wall_us))
			return &doubts->at[i];
	return NULL;
}

static int by_start(const void *a, const void *b)
{
	const struct clock_doubt *x = a, *y = b;

	return x->from_us != y->from_us ? ARRAY_ORDER(x->from_us, y->from_us) : ARRAY_ORDER(y->exact, x->exact);
}

static void merge(struct backup_doubts *doubts)
{
	size_t kept = 0;

	ARRAY_SORT(doubts->at, doubts->count, by_start);
	for (size_t i = 0; i < doubts->count; i++) {
		if (kept > 0 && doubts->at[i].from_us <= doubts->at[kept - 1].through_us)
			clock_doubt_join(&doubts->at[kept - 1], doubts->at[i]);
		else
			doubts->at[kept++] = doubts->at[i];
	}
	doubts->count = kept;
}

/* Notes that a version existed at `seen_us`. The doubt begins at `from_us`, unless a mark knows better. */
static bool add_sighting(struct backup_doubts *doubts, uint64_t version, uint64_t seen_us, uint64_t from_us)
{
	struct clock_doubt doubt = clock_doubt_of_version(backup_version_us(version), seen_us);

	if (doubt.through_us == 0)
		return true;
	const struct clock_doubt *known = backup_doubt_at(doubts, backup_version_us(version));

	if (known != NULL && (known->exact || known->from_us <= from_us))
		return true;
	doubt.from_us = from_us < seen_us ? from_us : seen_us;
	return ARRAY_APPEND(doubts->at, doubts->count, doubt);
}

/* How far the store's clock is behind the nodes', by the manifest that shows it least. */
static uint64_t store_lag_us(const struct backup_listing *listing)
{
	uint64_t lag_us = listing->count > 0 ? UINT64_MAX : 0;

	for (size_t i = 0; i < listing->count; i++) {
		const struct backup_manifest *manifest = &listing->manifests[i];

		if (manifest->ended_us <= manifest->stored_us)
			return 0;
		if (manifest->ended_us - manifest->stored_us < lag_us)
			lag_us = manifest->ended_us - manifest->stored_us;
	}
	return lag_us;
}

static bool add_sightings(const struct backup_archive *archive, const struct backup_listing *listing, uint64_t now_us,
	struct backup_doubts *doubts)
{
	const uint64_t lag_us = store_lag_us(listing);
	bool added = true;

	for (size_t i = 0; added && i < archive->segment_count; i++) {
		const struct backup_segment *segment = &archive->segments[i];
		const bool dated = segment->stored_us != 0 && segment->stored_us + lag_us < now_us;
		const uint64_t seen_us = dated ? segment->stored_us + lag_us : now_us;
		const uint64_t span_us =
			segment->joined ? backup_version_us(segment->rect.through - segment->rect.after) : 0;

		added = add_sighting(doubts, segment->rect.through, seen_us, seen_us > span_us ? seen_us - span_us : 0);
	}
	for (size_t i = 0; added && i < archive->idle_count; i++)
		added = add_sighting(
			doubts, archive->idle[i].through, now_us, backup_version_us(archive->idle[i].after));
	for (size_t i = 0; added && i < listing->count; i++) {
		const struct backup_manifest *manifest = &listing->manifests[i];
		const struct backup_manifest_policy *policy = backup_manifest_find(manifest, archive->id.policy);

		if (policy != NULL && backup_stream_id_equal(&policy->stream, &archive->id))
			added = add_sighting(doubts, manifest->cut, manifest->ended_us, manifest->started_us);
	}
	return added;
}

/* A shard whose versions leap into the period may have made those changes at any time since its previous segment. */
static uint64_t earliest_start_us(const struct backup_archive *archive, const struct clock_doubt *doubt)
{
	uint64_t from_us = doubt->from_us;

	for (size_t i = 0; i < archive->segment_count; i++) {
		const struct backup_rect *rect = &archive->segments[i].rect;

		if (!archive->segments[i].joined && clock_doubt_has(doubt, backup_version_us(rect->through)) &&
			backup_version_us(rect->after) < from_us)
			from_us = backup_version_us(rect->after) + 1;
	}
	return from_us;
}

bool backup_doubts_find(const struct backup_archive *archive, const struct backup_listing *listing, uint64_t now_us,
	struct backup_doubts *doubts)
{
	*doubts = (struct backup_doubts){ 0 };
	for (size_t i = 0; i < archive->mark_count; i++)
		if (!ARRAY_APPEND(doubts->at, doubts->count, archive->marks[i]))
			return false;
	merge(doubts);
	if (!add_sightings(archive, listing, now_us, doubts))
		return false;
	merge(doubts);
	for (size_t i = 0; i < doubts->count; i++)
		if (!doubts->at[i].exact)
			doubts->at[i].from_us = earliest_start_us(archive, &doubts->at[i]);
	merge(doubts);
	return true;
}
