/* The replicas' part of an in-place split (docs/internals/placement.md). A parent replica checkpoints its engine at the
 * index of the split's fence; the node then turns that checkpoint into the first state of its child replica.
 *
 *   NONE --fence applied--> FLUSHING --> LINKING --> LINKED --prepare--> EDITING --> READY --seed--> NONE
 *
 * The parent applies nothing while FLUSHING or LINKING. Any failure or timeout leads back to NONE, and the child then
 * needs a snapshot. Runs on the event loop; LINKING and EDITING are jobs on the block pool. */
#ifndef DOMICILE_SERVER_REPLICA_SPLIT_POINT_H
#define DOMICILE_SERVER_REPLICA_SPLIT_POINT_H

#include "server/replica/group_driver.h"

enum split_stage { SPLIT_NONE = 0, SPLIT_FLUSHING, SPLIT_LINKING, SPLIT_LINKED, SPLIT_EDITING, SPLIT_READY };

/* For the node, on the parent's driver. */
enum split_stage driver_split_stage(const struct driver *parent, uint64_t operation); /* Operation 0 means any. */
/* The stage must be LINKED. `members` are the child group's first members. */
void driver_split_prepare(struct driver *parent, struct driver *child, const struct membership *members);
/* The stage must be READY, the child must be empty, and no job may use the child's engine. */
void driver_split_seed(struct driver *parent, struct driver *child, struct node_time time);
/* Flushes ahead of the fence, so that little is left to flush while keys are blocked. */
void driver_split_expect(struct driver *parent);
void driver_split_discard(struct driver *parent); /* Does nothing while a job runs. */
/* The replica has no state, no log and no incoming snapshot, and could hold data. */
bool driver_is_empty(const struct driver *driver);

/* For fence_apply(): OK, or the outcome of a split's fence that is refused. */
enum status split_point_admit(const struct driver *driver, const struct command *fence);

#endif
