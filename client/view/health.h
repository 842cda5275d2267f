/* view/health.h: how a cluster is, from its map and what its nodes say: for domctl, the demo and a node's API. */
#ifndef DOMICILE_VIEW_HEALTH_H
#define DOMICILE_VIEW_HEALTH_H

#include "client/view/copy_checks.h"
#include "client/view/statuses.h"

enum verdict { VERDICT_WELL = 0, VERDICT_DEGRADED = 1, VERDICT_UNAVAILABLE = 2 };
struct region_health {
	uint32_t nodes, alive, down, shards, leaders, under_copied;
	bool is_down; /* It has nodes, and none responds. */
	const struct policy
		*awaited_by; /* It has no node, and this policy, which may store there, has no shards yet. */
};
struct health {
	enum verdict verdict;
	enum verdict verdict_if_filled; /* Without the unfilled policies, for which waiting does nothing. */
	uint32_t nodes, alive, shards, led, under_copied, operations;
	uint32_t
		dns_failures; /* Nodes whose names could not be resolved. No recovery is advised while there are any. */
	bool meta_unseen;     /* No node responded, but some may be running, so meta may have a leader. */
	uint32_t unreported;  /* Nodes that encrypt or are about to, which placement does not know yet. */
	uint32_t suspended;   /* Directory shards that have started empty and do not serve yet. */
	uint32_t blocked;     /* Shards that have a leader but no write quorum. They also count as led. */
	bool meta_blocked;    /* Meta has a leader but no write quorum. */
	uint32_t meta_voters, meta_voters_alive, meta_voters_wanted, meta_wanted_alive;
	uint64_t meta_leader; /* node; 0: none says so */
	uint64_t refused_total, violation_total;
	uint64_t deletions_pending, erase_requests_pending; /* Replicas. */
	uint64_t purges_pending, purges_total, erasures_late, erasures_late_total;
	struct copy_checks copy_checks;
	struct region_health regions[MAP_REGIONS_MAX];
	uint32_t unseen;   /* Nodes that sent no status. The totals above leave them out. */
	char absence[200]; /* Names the regions that are down or awaited; "" if there are none. */
	char problem[400]; /* The worst one, after `absence`; "" when well. */
};
void health_of(const struct cluster_map *map, const struct statuses *statuses, struct health *health);
json_t *health_item(
	const struct cluster_map *map, const struct statuses *statuses, const struct health *health); /* of Status */
const char *verdict_word(enum verdict verdict);							      /* "well" */
/* For human-readable output: "healthy". */
const char *verdict_text(enum verdict verdict);
/* Meta's voters are changing, and a majority of the old ones is available, but not of the new ones. */
bool health_lacks_new_voters(const struct health *health);

#endif
