/* Decides the steps of backups from the map and the shards' reports. Meta's leader runs it. Its only state is the
 * latest reports, so a new leader starts with an empty one. Pure; times are monotonic unless they say otherwise. */
#ifndef DOMICILE_POLICY_BACKUP_COORDINATOR_H
#define DOMICILE_POLICY_BACKUP_COORDINATOR_H

#include "policy/backup/change.h"
#include "policy/backup/report.h"

enum {
	BACKUP_PERMANENT_ERROR_S = 2, /* How long a shard may report a permanent error before the backup fails. */
	BACKUP_ERROR_S = 20,	      /* The same for any other error. */
	BACKUP_UNREPORTED_S = 8,      /* How long a shard may go without a report, which means without a leader. */
	BACKUP_EVACUATION_S = 6,      /* How long a backup may make no progress while one of its shards evacuates. */
	BACKUP_STALL_S = 120,	      /* How long a backup may make no progress. A rate limit adds to it. */
	BACKUP_COMMIT_S = 600,	      /* How long one manifest may take. */
	/* These replace the last two for a backup that makes another target miss a scheduled one, or that an operator's
	 * backup waits for. The first also does while the policies of another target wait in the same backup. */
	BACKUP_YIELD_S = 20,
	BACKUP_COMMIT_YIELD_S = 60,
	BACKUP_REPAIR_PAUSE_S = 60, /* Between a failed or cancelled backup and an automatic one after a gap. */
	BACKUP_REPORT_FRESH_S = 15, /* An older report says nothing about its node or the target. */
};

struct backup_coordinator;

/* The number of reports that a coordinator must be able to keep for this map. */
uint32_t backup_coordinator_need(const struct cluster_map *map);
size_t backup_coordinator_size(uint32_t reports);
struct backup_coordinator *backup_coordinator_init(void *zeroed_memory, uint32_t reports);

struct backup_reporter {
	uint64_t node;
	uint64_t epoch; /* Of its map when it made the report. */
};
/* Ignores a report about an unknown shard or stream, or from a node that has no copy of the shard. */
void backup_coordinator_report(struct backup_coordinator *coordinator, const struct cluster_map *map,
	struct backup_reporter from, const struct backup_report *report, uint64_t now_us);

/* An operator cannot start a backup until the one with this ID has ended. */
void backup_coordinator_note_waiter(struct backup_coordinator *coordinator, uint64_t run);

struct backup_clock {
	uint64_t now_us, wall_us;
	uint64_t notice_us; /* How long it takes for every node to learn of a cut. */
	uint64_t lease_us;  /* A shard needs at least this long to replace its leader. */
};
/* False if nothing is to be proposed now. BACKUP_NOTE_MANIFEST is not decided here. The step borrows
 * from the coordinator until the next call. */
bool backup_coordinator_decide(struct backup_coordinator *coordinator, const struct cluster_map *map,
	struct backup_clock clock, struct backup_change *step);

/* A node that has recently reported on a stream to the target; `preferred` if it is one. 0 if there is none. */
uint64_t backup_coordinator_writer(const struct backup_coordinator *coordinator, const struct cluster_map *map,
	uint64_t target, uint64_t preferred, uint64_t now_us);

struct backup_progress backup_coordinator_progress(const struct backup_coordinator *coordinator,
	const struct cluster_map *map, const struct backup_stream *stream, uint64_t now_us);

/* Wall clock at which the target's next scheduled backup is due. The target must have a schedule. */
uint64_t backup_schedule_due_us(const struct backup_target *target, uint64_t wall_us);

#endif
