/* Snapshot state of one replica, and the functions that its features share for it:
 *
 *   send.c           sends snapshots
 *   window.c         sizes a sender's window
 *   log_retention.c  keeps the log that a receiver will need
 *   install.c        receives snapshots, and has the core put them in place (server/replica/replace.h) */
#ifndef DOMICILE_SERVER_REPLICA_SNAPSHOT_INTERNAL_H
#define DOMICILE_SERVER_REPLICA_SNAPSHOT_INTERNAL_H

#include "server/replica/replace.h"
#include "server/replica/snapshot/snapshot.h"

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
	struct snapshot_in *in; /* NULL if nothing is being received or deleted. */
	struct snapshot_result result;
	bool awaits_append;   /* None has arrived since the last install. */
	uint64_t backlog_end; /* The commit index in the first append after an install. */
	uint64_t transfers;   /* Started by this replica; makes their IDs unique. */
};

/* send.c */
uint64_t snapshot_timeout_ns(const struct driver *driver);
bool driver_snapshot_runs(const struct driver *driver, uint64_t to);
bool driver_snapshot_pins_engine(const struct driver *driver); /* A stream is open, so no file can be erased. */
/* For erasure: ends transfers and holds below `index`, or with 0 the transfers that pin the engine. */
void driver_snapshots_yield(struct driver *driver, uint64_t index);

/* log_retention.c */
enum status log_retention_hold(struct driver *driver, uint64_t replica, uint64_t index) MUST;
bool log_retention_is_active(const struct driver *driver);
void log_retention_size(struct driver *driver, uint64_t replica, uint64_t snapshot_bytes);
void log_retention_release(struct driver *driver, uint64_t replica);
void log_retention_release_below(struct driver *driver, uint64_t index);
void log_retention_expired(struct driver *driver, struct node_time time);
uint64_t log_retention_deadline(const struct driver *driver);

/* install.c */
void driver_install_received(struct driver *driver, const struct message *message, struct node_time time);
void driver_install_note_append(struct driver *driver, const struct message *message);
void driver_install_expired(struct driver *driver, struct node_time time);
uint64_t driver_install_deadline(const struct driver *driver);
bool driver_install_is_active(const struct driver *driver); /* A snapshot is being received, or its files deleted. */
bool driver_install_job_running(const struct driver *driver);
bool driver_install_below(const struct driver *driver, uint64_t index); /* Files of an older snapshot may exist. */
void driver_install_drop(struct driver *driver);
void driver_install_free(struct driver *driver);

#endif
