/* Tells watches what each recent log entry did to the shard's keys. Runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_WATCH_CHANGES_H
#define DOMICILE_SERVER_REPLICA_WATCH_CHANGES_H

#include "server/replica/group_driver.h"

/* What an applied entry did to the shard's keys, as its log and its outcome say; equal on every replica. */
enum { DRIVER_CHANGES_MAX = COMMAND_ROWS_MAX };
struct driver_change {
	struct bytes key, value;
	uint64_t expires_us; /* 0: never */
	bool gone;	     /* deleted, or its end had come; no value */
	bool large;	     /* The value is a manifest. */
};
struct driver_changes {
	struct buffer *body; /* what they borrow from; the caller's to drop */
	uint32_t size;	     /* bytes of the entry */
	uint64_t version;
	uint64_t map_epoch; /* Of the client's map, or the leader's for an EXPIRE. Before 0.4.0, an EXPIRE has 0. */
	bool is_expire;	    /* The leader proposed the entry, to delete keys whose TTL has passed. */
	bool moved; /* rows came from another shard or went to one, or it cannot be told: these keys may have changed */
	struct command_guard guard; /* Of the command. A job's step lists no changes. */
	struct bytes sweep; /* The encoded step of a SWEEP that deleted rows, which are not listed; otherwise empty. */
	uint32_t count;
	struct driver_change at[DRIVER_CHANGES_MAX];
};
/* NOT_FOUND: this replica does not know it, or not any more. */
enum status driver_changes(struct driver *driver, uint64_t index, struct driver_changes *changes) MUST;
uint64_t driver_changes_read_ns(const struct driver *driver); /* When that was last called; 0: never. */

#endif
