/* Snapshot state of one replica, and the functions that the driver's files share for it:
 *
 *   snapshot/send.c  sends snapshots
 *   snapshot/window.c        sizes a sender's window
 *   log_retention.c          keeps the log that a receiver will need
 *   snapshot/install.c   receives snapshots
 *   snapshot/replace.c       puts a received snapshot in place of the engine */
#ifndef DOMICILE_SERVER_REPLICA_SNAPSHOT_INTERNAL_H
#define DOMICILE_SERVER_REPLICA_SNAPSHOT_INTERNAL_H

#include "server/replica/group_driver.h"
#include "server/replica/node_time.h"

enum {
	SNAPSHOT_CHUNK_BYTES = 256 << 10,
	SNAPSHOT_WINDOW_CHUNKS = 256, /* Limit on unacknowledged chunks, whatever their size. */
	SNAPSHOT_JOB_CHUNKS = 8,      /* Chunks read or written by one job of the block pool. */
	SNAPSHOT_RETRIES_MAX = 20,    /* Consecutive timeouts after which a sender gives up. */
};

/* The last incoming transfer that arrived in full, to repeat the answer if it is lost. */
struct snapshot_result {
	uint64_t transfer, last_sequence;
	bool installed;
};

struct snapshots {
	struct snapshot_out *out; /* List; includes ended transfers whose stream is still being closed. */
	struct log_hold *holds;	  /* List; at most one per follower. */
	uint64_t holds_check_ns;
	struct snapshot_in *in;		 /* NULL if nothing is being received or deleted. */
	struct replacement *replacement; /* NULL unless the engine is being replaced. */
	struct snapshot_result result;
	bool awaits_append;   /* None has arrived since the last install. */
	uint64_t backlog_end; /* The commit index in the first append after an install. */
	uint64_t transfers;   /* Started by this replica; makes their IDs unique. */
};

/* A snapshot that has been received and sealed. */
struct received_snapshot {
	uint64_t from, sender_term, index, term;
	struct membership membership;
	struct engine_install *install; /* NULL for a witness. */
};

/* snapshot/send.c */
uint64_t snapshot_timeout_ns(const struct driver *driver);
void driver_snapshot_start(struct driver *driver, uint64_t to, struct node_time time);
void driver_snapshot_acked(struct driver *driver, const struct message *message, struct node_time time);
void driver_snapshot_peer_restarted(struct driver *driver, uint64_t node);
bool driver_snapshot_runs(const struct driver *driver, uint64_t to);
bool driver_snapshot_pins_engine(const struct driver *driver); /* A stream is open, so no file can be erased. */
/* Aborts all outgoing transfers. `tell`: the group still leads and must hear of it. */
void driver_snapshots_drop(struct driver *driver, bool tell);
/* These five cover both directions and the log holds. */
void driver_snapshot_expired(struct driver *driver, struct node_time time);
uint64_t driver_snapshot_deadline(const struct driver *driver);
/* For erasure: ends transfers and holds below `index`, or with 0 the transfers that pin the engine. */
void driver_snapshots_yield(struct driver *driver, uint64_t index);
void driver_snapshots_free(struct driver *driver); /* No job may be running. */

/* log_retention.c */
enum status log_retention_hold(struct driver *driver, uint64_t replica, uint64_t index) MUST;
bool log_retention_holds(const struct driver *driver, uint64_t replica);
void log_retention_size(struct driver *driver, uint64_t replica, uint64_t snapshot_bytes);
void log_retention_release(struct driver *driver, uint64_t replica);
void log_retention_release_below(struct driver *driver, uint64_t index);
void log_retention_expired(struct driver *driver, struct node_time time);
uint64_t log_retention_deadline(const struct driver *driver);
/* Lowers `index` to the highest one up to which the log may be trimmed. */
uint64_t log_retention_limit(const struct driver *driver, uint64_t index);

/* snapshot/install.c */
void driver_install_received(struct driver *driver, const struct message *message, struct node_time time);
/* A follower is receiving a snapshot, applying the log written meanwhile, or not a member by its own log. Reads and
 * writes would wait for long, so they are redirected. */
bool driver_is_catching_up(const struct driver *driver);
void driver_install_note_append(struct driver *driver, const struct message *message);
void driver_install_expired(struct driver *driver, struct node_time time);
uint64_t driver_install_deadline(const struct driver *driver);
bool driver_install_job_running(const struct driver *driver);
bool driver_install_below(const struct driver *driver, uint64_t index); /* Files of an older snapshot may exist. */
void driver_install_drop(struct driver *driver);
void driver_install_free(struct driver *driver);

/* snapshot/replace.c */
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
bool driver_replacing_engine(const struct driver *driver);

/* group_driver_flush.c: stops or resumes applying, flushing and erasing, as for an engine that awaits reopening. */
void driver_engine_suspend(struct driver *driver, bool suspend);
/* group_driver_label.c */
struct buffer *label_with_membership(const struct driver *driver, const struct membership *members) MUST;

#endif
