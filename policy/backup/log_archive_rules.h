/* Where archived ledgers and access logs may go, who may read them, and how long they are kept. Pure. */
#ifndef DOMICILE_POLICY_LOG_ARCHIVE_RULES_H
#define DOMICILE_POLICY_LOG_ARCHIVE_RULES_H

#include "policy/access_log/archive.h"
#include "policy/map/map.h"

/* Whether nodes archive their ledgers to the target now: it is writable, and some policy is being archived to it. */
bool log_archive_takes_ledgers(const struct cluster_map *map, const struct backup_target *target);
/* The stream with which a node at `place` may archive the policy's access log to the target; NULL if it may not. */
const struct backup_stream *log_archive_stream(
	const struct cluster_map *map, const struct place *place, uint64_t policy, const struct backup_target *target);
/* Whether a node at `place` may decrypt an archived access log. Without a policy of that name it must be inside the
 * target's place, which complied with the policy when the log was written. */
bool log_archive_may_read(const struct cluster_map *map, const struct place *place, const char *policy,
	const struct backup_target *target);

/* What the map says about `keep`, copied for use on another thread. */
struct log_retention {
	uint64_t now_us;
	uint8_t cluster[16];
	struct lineage lineage;
	uint32_t count;
	struct {
		char policy[POLICY_NAME_MAX];
		uint32_t keep_s;     /* 0: the log is off. */
		uint32_t shortest_s; /* Of all versions that the map has. */
	} policies[MAP_POLICIES_MAX];
};
void log_retention_init(struct log_retention *retention, const struct cluster_map *map, uint64_t now_us);

/* Unix times; 0 if nothing is that old. */
struct log_expiry {
	uint64_t due_us;     /* Blocks up to here have passed `keep`. They are not served, and a prune deletes them. */
	uint64_t allowed_us; /* Blocks up to here may have been pruned, perhaps under a shorter `keep`. */
};
/* A cluster can lengthen the `keep` of another's logs but not shorten it, because that one may be alive. */
struct log_expiry log_retention_expiry(
	const struct log_retention *retention, const uint8_t cluster[16], const struct archived_log *log);

#endif
