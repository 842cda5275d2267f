/* What a feature may ask in order to give a replica a whole new state: from a snapshot, a split or a forced recovery.
 * The engine always reaches the new state durably before the log is reset. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_REPLACE_H
#define DOMICILE_SERVER_REPLICA_REPLACE_H

#include "server/replica/core.h"

bool driver_replacing_engine(const struct driver *driver);

/* Sending a snapshot. */
bool driver_may_reseed(const struct driver *driver, uint64_t replica); /* It may ask for one, even as a non-member. */
/* True if this leader has none to send, and has told the group to try its oldest entry. */
/* Gives a damaged replica the state of a new one, in memory. The caller must flush a new position and then call
 * driver_restart_log(), or fail the driver. */
enum status driver_empty_damaged(struct driver *driver) MUST;
bool reseed_probes_instead(struct driver *driver, uint64_t replica);
enum status meta_checkpoint(struct driver *driver) MUST; /* Brings meta's engine to the applied index. */
void driver_snapshot_sent(struct driver *driver, uint64_t replica, uint64_t index, bool ok);

/* Installing a snapshot that has been received and sealed. */
struct received_snapshot {
	uint64_t from, sender_term, index, term;
	struct membership membership;
	struct engine_install *install; /* NULL for a witness. */
};
enum replace_outcome {
	REPLACE_PENDING, /* Call replace_continue. */
	REPLACE_DONE,	 /* The replica has the snapshot's state or a later one. */
	REPLACE_REFUSED,
};
bool replace_possible(const struct driver *driver, const struct received_snapshot *snapshot);
bool replace_blocked_by_full_disk(const struct driver *driver); /* The engine must be reopened first. */
/* The snapshot stays the caller's, and must live until the outcome is known. */
enum replace_outcome replace_begin(
	struct driver *driver, const struct received_snapshot *snapshot, struct node_time time) MUST;
enum replace_outcome replace_continue(struct driver *driver, struct node_time time) MUST;
bool replace_job_running(const struct driver *driver);
void replace_abandon(struct driver *driver);

/* Writing the core's rows of a new state. */
void state_put_birth(struct driver *driver, struct engine_batch *batch);
void state_put_membership(struct engine_batch *batch, const struct membership *membership);
void state_put_fence(struct engine_batch *batch, const struct command *range_fence);
void state_put_version(struct driver *driver, struct engine_batch *batch, uint64_t version); /* Never lowers it. */
enum status state_load(struct driver *driver) MUST; /* Reads the state anew, for the core and all features. */

/* Makes the parent's edited checkpoint the engine of an empty replica, whose log then begins after `base`. */
void driver_seed(struct driver *child, const struct driver *parent, struct log_position base, struct node_time time);
/* Discards the log and begins a new one after `base`, where the loaded state already is. */
void driver_restart_log(struct driver *driver, struct log_position base, struct node_time time);

#endif
