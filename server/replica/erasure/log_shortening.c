/* See log_shortening.h. */
#include "server/replica/erasure/log_shortening.h"

#include "base/time_units.h"
#include "server/replica/erasure/internal.h"
#include "server/replica/feature.h"
#include "server/replica/replace.h"
#include "server/replica/watch/changes.h"

enum {
	ENTRY_OVERHEAD = 80,   /* Bytes of a journal record's header. */
	KEPT_BYTES = 64 << 10, /* For a follower that is briefly behind when the leader changes. */
	WATCHED_FOR_S = 3600,  /* A watch may resume from a saved position. */
	/* Every eighth flush makes RocksDB rewrite the base level, so each costs an eighth of that. */
	BASE_LEVEL_BYTES = 128 << 20,
	FLUSHES_PER_COMPACTION = 8,
};

static uint64_t mean_entry_bytes(const struct driver *driver)
{
	const struct applied_totals totals = driver_applied_totals(driver);

	return ENTRY_OVERHEAD + (totals.count > 0 ? totals.size / totals.count : 0);
}

static uint64_t unflushed_bytes(const struct driver *driver)
{
	return (driver_applied(driver) - engine_flushed(driver_engine(driver))) * mean_entry_bytes(driver);
}

/* Only a leader knows how far the other replicas are. One that is unreachable may need any entry, from any successor.
 */
static bool may_shorten(const struct driver *driver, struct node_time time)
{
	if (!driver_rows_whole(driver) || driver_replacing_engine(driver))
		return false;
	const struct membership *membership = group_membership(driver_group(driver));

	for (unsigned i = 0; i < membership->count; i++)
		if (membership->at[i].node != driver_options(driver)->node &&
			!liveness_alive(driver_options(driver)->liveness, membership->at[i].node, time.now_ns))
			return false;
	return true;
}

/* Ordinary trimming gives up on a follower that is far behind. An erasure of another shard's key must not. */
static uint64_t held_by_all(const struct driver *driver, uint64_t index)
{
	const struct membership *membership = group_membership(driver_group(driver));
	struct group_progress progress;

	for (unsigned i = 0; driver_is_raft_leader(driver) && i < membership->count; i++)
		if (membership->at[i].replica != driver_replica_id(driver) &&
			group_progress(driver_group(driver), membership->at[i].replica, &progress) &&
			progress.match < index)
			index = progress.match;
	return index;
}

/* Copying goes on until it has cost as much as a flush, so the total is at most twice that of the better choice. */
uint64_t driver_flush_for_rewrite(struct driver *driver, struct node_time time)
{
	if (!may_shorten(driver, time) || unflushed_bytes(driver) <= 2 * KEPT_BYTES)
		return 0;
	const uint64_t size = engine_size(driver_engine(driver));
	const uint64_t flush_cost = (size < BASE_LEVEL_BYTES ? size : BASE_LEVEL_BYTES) / FLUSHES_PER_COMPACTION;
	const uint64_t lag = driver_applied(driver) - held_by_all(driver, driver_applied(driver));

	if (replica_erasure(driver)->copied + unflushed_bytes(driver) < flush_cost)
		return 0;
	/* Ordinary trimming follows a flush, and could pass that follower. */
	if (lag > KEEP_ENTRIES / 2 || lag * mean_entry_bytes(driver) > unflushed_bytes(driver) / 2)
		return 0;
	driver_set_time(driver, time);
	driver_flush_soon(driver);
	driver_flush_when_due(driver, time);
	return driver_applied(driver);
}

void driver_trim_for_rewrite(struct driver *driver, struct node_time time)
{
	if (!may_shorten(driver, time))
		return;
	const uint64_t read_ns = driver_changes_read_ns(driver);
	const bool watched = read_ns != 0 && time.now_ns < read_ns + WATCHED_FOR_S * SECOND_NS;
	const uint64_t kept = watched ? KEEP_ENTRIES_ALWAYS : KEPT_BYTES / mean_entry_bytes(driver);

	driver_set_time(driver, time);
	replica_erasure(driver)->copied += unflushed_bytes(driver);
	driver_log_drop(driver, held_by_all(driver, driver_log_unwanted(driver, kept)), time);
}

void erase_flush_begun(struct driver *driver)
{
	replica_erasure(driver)->copied = 0;
}
