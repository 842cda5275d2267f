/* Keeps a leader's log above the index of a snapshot until its receiver has caught up, so that one snapshot is enough
 * under write load. Holds affect liveness only: releasing one early costs another snapshot. */
#include <stdlib.h>

#include "base/log.h"
#include "server/replica/feature.h"
#include "server/replica/snapshot/internal.h"

enum {
	CHECK_PERIOD_MS = 250,
	CAUGHT_UP_MS = 1000, /* A follower that lags by less needs no hold. Longer than any round trip. */
	STALL_MS = 60000,    /* Without progress after the transfer; long enough for the receiver to restart. */
	ENTRY_OVERHEAD = 96, /* Approximate bytes of a journal record besides its body. */
};

struct log_hold {
	struct log_hold *next;
	uint64_t replica;
	uint64_t index;		/* Entries above it are kept. Rises as the follower catches up. */
	uint64_t goal, goal_ns; /* A recent applied index, and when it was read. UINT64_MAX during the transfer. */
	uint64_t bytes_max;	/* Of kept entries. */
	uint64_t progress_ns;	/* When the transfer was last seen running, or `index` last rose. */
	struct applied_totals applied; /* The driver's counters when the hold began. */
};

static struct log_hold **hold_find(struct driver *driver, uint64_t replica)
{
	struct log_hold **at = &replica_snapshots(driver)->holds;
	while (*at && (*at)->replica != replica)
		at = &(*at)->next;
	return at;
}

static void hold_remove(struct log_hold **at)
{
	struct log_hold *hold = *at;
	*at = hold->next;
	free(hold);
}

enum status log_retention_hold(struct driver *driver, uint64_t replica, uint64_t index)
{
	log_retention_release(driver, replica);
	struct log_hold *hold = malloc(sizeof(*hold));
	if (!hold)
		return STATUS_NO_MEMORY;
	*hold = (struct log_hold){ .next = replica_snapshots(driver)->holds,
		.replica = replica,
		.index = index,
		.goal = UINT64_MAX,
		.bytes_max = driver_options(driver)->snapshots.retained_min,
		.progress_ns = driver_now_ns(driver),
		.applied = driver_applied_totals(driver) };
	replica_snapshots(driver)->holds = hold;
	return STATUS_OK;
}

bool log_retention_holds(const struct driver *driver, uint64_t replica)
{
	const struct log_hold *hold = replica_snapshots(driver)->holds;
	while (hold && hold->replica != replica)
		hold = hold->next;
	return hold != NULL;
}

/* A follower can catch up only if the link is faster than the writes. Then less than the snapshot's size is written
 * during the transfer; the factor leaves room for bursts. */
void log_retention_size(struct driver *driver, uint64_t replica, uint64_t snapshot_bytes)
{
	struct log_hold *hold = *hold_find(driver, replica);
	if (hold)
		hold->bytes_max = driver_options(driver)->snapshots.retained_min + 2 * snapshot_bytes;
}

void log_retention_release(struct driver *driver, uint64_t replica)
{
	struct log_hold **at = hold_find(driver, replica);
	if (*at)
		hold_remove(at);
}

void log_retention_release_below(struct driver *driver, uint64_t index)
{
	for (struct log_hold **at = &replica_snapshots(driver)->holds; *at;) {
		if ((*at)->index < index)
			hold_remove(at);
		else
			at = &(*at)->next;
	}
}

void log_retention_released(struct driver *driver, uint64_t index, bool for_space)
{
	(void)for_space;
	log_retention_release_below(driver, index);
}

bool log_retention_is_active(const struct driver *driver)
{
	return replica_snapshots(driver)->holds != NULL;
}

uint64_t log_retention_limit(const struct driver *driver, uint64_t index)
{
	for (const struct log_hold *hold = replica_snapshots(driver)->holds; hold; hold = hold->next)
		if (hold->index < index)
			index = hold->index;
	return index;
}

static uint64_t hold_bytes(const struct driver *driver, const struct log_hold *hold)
{
	const struct applied_totals applied = driver_applied_totals(driver);
	uint64_t count = applied.count - hold->applied.count;
	uint64_t mean = count > 0 ? (applied.size - hold->applied.size) / count : 0;
	return driver_applied(driver) > hold->index ? (driver_applied(driver) - hold->index) * (mean + ENTRY_OVERHEAD)
						    : 0;
}

uint64_t driver_log_retained(const struct driver *driver)
{
	uint64_t most = 0;
	for (const struct log_hold *hold = replica_snapshots(driver)->holds; hold; hold = hold->next)
		if (hold_bytes(driver, hold) > most)
			most = hold_bytes(driver, hold);
	return most;
}

/* Why the node cannot afford the hold; NULL if it can. A full journal index would block every shard's writes. */
static const char *hold_excess(const struct driver *driver, const struct log_hold *hold)
{
	struct journal_stats stats;
	if (hold_bytes(driver, hold) > hold->bytes_max)
		return "the shard is written faster than the replica receives it";
	if (journal_full(driver_options(driver)->journal) || driver_disk_full(driver))
		return "the disk is full";
	journal_stats(driver_options(driver)->journal, &stats);
	if (stats.index_size > JOURNAL_INDEX_BYTES / 2)
		return "the journal holds too many entries";
	if (driver_now_ns(driver) - hold->progress_ns > (uint64_t)STALL_MS * 1000000)
		return "the replica is not catching up";
	return NULL;
}

/* False: the hold is to be released. */
static bool hold_update(struct driver *driver, struct log_hold *hold)
{
	struct group_progress progress;
	if (!group_progress(driver_group(driver), hold->replica, &progress))
		return false;
	bool sending = driver_snapshot_runs(driver, hold->replica);
	if (sending || progress.match > hold->index)
		hold->progress_ns = driver_now_ns(driver);
	if (progress.match > hold->index)
		hold->index = progress.match;
	if (progress.match >= hold->goal)
		return false;
	if (!sending && (hold->goal == UINT64_MAX ||
				driver_now_ns(driver) - hold->goal_ns >= (uint64_t)CAUGHT_UP_MS * 1000000)) {
		hold->goal = driver_applied(driver);
		hold->goal_ns = driver_now_ns(driver);
	}
	const char *excess = hold_excess(driver, hold);
	if (excess)
		log_warn("no longer keeping the log for a replica; it may need another snapshot",
			LOG_H("group", driver_group_id(driver)), LOG_U("replica", hold->replica),
			LOG_U("retained_bytes", hold_bytes(driver, hold)), LOG_S("why", excess));
	return !excess;
}

void log_retention_expired(struct driver *driver, struct node_time time)
{
	if (driver_failed(driver) || log_retention_deadline(driver) > time.now_ns)
		return;
	replica_snapshots(driver)->holds_check_ns = time.now_ns + (uint64_t)CHECK_PERIOD_MS * 1000000;
	for (struct log_hold **at = &replica_snapshots(driver)->holds; *at;) {
		if (hold_update(driver, *at))
			at = &(*at)->next;
		else
			hold_remove(at);
	}
	driver_log_trim(driver, time);
}

uint64_t log_retention_deadline(const struct driver *driver)
{
	return replica_snapshots(driver)->holds ? replica_snapshots(driver)->holds_check_ns : UINT64_MAX;
}
