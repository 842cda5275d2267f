/* Turns one replica into the only member of its group (docs/internals/recovery.md). The caller must have fenced the
 * lost members and waited for their leases. Runs on the event loop and blocks it for two engine flushes. */
#ifndef DOMICILE_SERVER_REPLICA_REBUILD_H
#define DOMICILE_SERVER_REPLICA_REBUILD_H

#include "server/replica/group_driver.h"
#include "server/replica/txn/intents.h"
#include "wire/check.h"

/* The engine is corrupt or the log lacks entry bodies, so the replica cannot reach the end of its log by itself. */
bool driver_is_damaged(const struct driver *driver);
/* Ends this replica's leadership. False if it did not lead. */
bool driver_resign(struct driver *driver, struct node_time time);
/* Declares the whole log committed. Returns true once it is applied. */
bool driver_replay_log(struct driver *driver, struct node_time time);
/* False while background work uses the engine. */
bool driver_can_rebuild(const struct driver *driver);

struct driver_rebuild {
	struct log_position base; /* Above the replica's term and last index. */
	uint64_t map_epoch;	  /* Of the map that the new membership is based on. */
	uint64_t write_epoch;	  /* Every replica refuses requests by older maps from now on. May be 0. */
	uint64_t version;	  /* New versions are above this one. */
	struct bytes map;	  /* Meta only: the encoded map that replaces its state. */
	bool reconciles;	  /* The cluster has FEATURE_RECONCILE. */
	bool suspends;		  /* The shard serves no client until a cluster check reopens it. */
	struct bytes feeds;	  /* The FEED_STEP_SYNC of that map, or empty. */
};
/* Discards the log, keeps the applied state, and restarts the log after `base`. Atomic across crashes. NO_SPACE and
 * NO_MEMORY leave the replica unchanged; other errors are fatal to it. */
enum status driver_rebuild(struct driver *driver, const struct driver_rebuild *rebuild, struct node_time time) MUST;

/* The shard is a directory that has started empty, and may still lack rows. Reactors may call it. */
bool driver_is_suspended(const struct driver *driver);
/* Changes with every rebuild, and differs between shards, so that rows which a split or merge has moved cannot match
 * it by accident. Never UINT32_MAX. */
uint32_t driver_recovery_stamp(const struct driver *driver);
/* Whether the latest rebuild may have discarded a write with this version. Reads one row, and may block. */
bool driver_may_have_lost(const struct driver *driver, uint64_t version);
/* The versions between which that holds. False: there was no rebuild. */
bool driver_lost_versions(const struct driver *driver, uint64_t *survived, uint64_t *resumed);
struct shard_loss driver_loss(const struct driver *driver); /* The same, with what earlier rebuilds lost. */

#endif
