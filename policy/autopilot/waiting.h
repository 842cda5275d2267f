/* Why something on a dead node has not been replaced, as far as the map tells. Any node or client can work this out, so
 * it is neither stored nor asked of meta's leader. */
#ifndef DOMICILE_POLICY_CONTROLLER_WAITING_H
#define DOMICILE_POLICY_CONTROLLER_WAITING_H

#include "policy/autopilot/replace.h"

enum wait_reason {
	WAIT_NO_NODE,	/* No other node satisfies the policy. */
	WAIT_NO_QUORUM, /* Half or more of the shard's voters are dead. */
	WAIT_PAUSED,
	WAIT_HOLDING,
	WAIT_QUEUED, /* For a reachable destination with a free slot. */
	WAIT_REASONS,
};

/* For shard->wanted[replica] of the selected shard. */
enum wait_reason replica_wait_reason(struct replacer *replacer, unsigned replica);
enum wait_reason vote_wait_reason(const struct cluster_map *map);
bool spare_voter_exists(const struct cluster_map *map);

#endif
