/* The invariant of a replica's marker cache: each slot in use equals the engine's row, or stands for a row that is
 * absent. Guards are checked against the cache, so SR1 (markers.c) depends on it. */
#include <assert.h>

#include "base/feed_key.h"
#include "server/replica/feature.h"
#include "server/replica/subject/marker_slot.h"
#include "server/replica/subject/markers.h"

/* Slots in use whose row exists. */
static uint32_t count_cached_rows(const struct hash_slots *cache)
{
	const struct marker_slot *slots = (const void *)cache->slots;
	uint32_t count = 0;

	for (uint32_t i = 0; i < cache->count; i++)
		count += slots[i].used && slots[i].version != 0;
	return count;
}

/* Returns whether the key is that of a cached marker. */
static bool check_row(struct driver *driver, struct bytes key)
{
	struct hash128 subject;
	struct marker_row row;

	if (key_is_feed_row(key) || !guard_is_marker_key(key))
		return false;
	(void)guard_parse_key(key, &subject);
	const struct marker_slot *slot = hash_slots_find(&replica_markers(driver)->cache, subject);
	if (slot == NULL || !slot->used)
		return false;
	if (marker_read(driver_engine(driver), key, true, &row) != STATUS_OK)
		return true;
	assert(slot->version == row.version);
	assert(slot->state == row.marker.state && slot->id == row.marker.id);
	assert(slot->generation == row.marker.generation && slot->peer == row.marker.peer);
	assert(slot->keep_until_us == row.marker.keep_until_us);
	assert(row.marker.round == 0 && row.marker.recoveries == 0); /* A slot has no room for these. */
	return true;
}

void markers_check(struct driver *driver)
{
	const struct markers *markers = replica_markers(driver);
	const struct bytes none = bytes_of(NULL, 0);
	struct engine_iter *iter;
	struct bytes key, value;
	uint32_t found = 0;
	enum status status;

	/* A cache for another index is emptied before its next use. */
	assert(markers->applied != driver_applied(driver) || markers->arrival_index <= markers->applied);
	if (markers->cache.count == 0 || markers->applied != driver_applied(driver) ||
		engine_iter_open(driver_engine(driver), ENGINE_SPACE_KEYS, none, none, &iter) != STATUS_OK)
		return;
	while ((status = engine_iter_next(iter, &key, &value)) == STATUS_OK)
		found += check_row(driver, key);
	engine_iter_close(iter);
	assert(status != STATUS_END || found == count_cached_rows(&markers->cache));
}
