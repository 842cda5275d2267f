/* Writes the rows of a restore through an embedded client: judged by the exclusions, batched per shard, pipelined, and
 * never over a key that it has not compared. Blocks; runs on a restore's thread. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_WRITER_H
#define DOMICILE_SERVER_DAEMON_RESTORE_WRITER_H

#include <pthread.h>

#include "base/large_key.h"
#include "client/domicile.h"
#include "policy/map/restore.h"
#include "storage/backup/exclusion_set.h"

/* The event loop may close the client once it has set `client` to NULL. That also ends the calls that are waited for.
 */
struct restore_gate {
	pthread_mutex_t lock; /* Held while a call is started. */
	dom_client *client;
	uint64_t node;		     /* ID of the client's node. */
	atomic_bool stop;	     /* The job is cancelled, or the node is stopping. */
	_Atomic uint64_t resumed_ns; /* When a read last stopped waiting for the target; 0: none has waited. */
};

struct restore_writer;
struct restore_writer_options { /* Everything is borrowed until the writer is closed. */
	struct restore_gate *gate;
	const struct restore_request *request;
	const struct cluster_map *rules;
	uint64_t target;		      /* ID. */
	struct backup_exclusions *exclusions; /* The writer refreshes them with each ticket. */
	struct restore_progress *progress;    /* It adds to the counts, and puts the first refusal in `cause`. */
	struct backup_error *error;	      /* Explains the failure of any call. */
};

/* *writer must be closed even after a failure. */
enum status restore_writer_open(const struct restore_writer_options *options, struct restore_writer **writer) MUST;
/* Copies the row. Each key may be added once. The manifests of large values are held back, and a chunk is left out
 * unless its manifest came first. */
enum status restore_writer_add(struct restore_writer *writer, const struct backup_row *row) MUST;
/* Returns when all rows are durable and counted. */
enum status restore_writer_flush(struct restore_writer *writer) MUST;
/* Call it after the last row. If it is true, chunks came before their manifests, and all chunks must be added again. */
bool restore_writer_wants_chunks(struct restore_writer *writer);
/* Writes the manifests, so that each large value becomes visible whole, and flushes. */
enum status restore_writer_finish(struct restore_writer *writer) MUST;
void restore_writer_close(struct restore_writer *writer); /* Waits for open calls. Accepts NULL. */

/* The map of the gate's node, which has checked its signatures; release it with backup_rules_free(). */
enum status restore_fetch_map(struct restore_gate *gate, struct cluster_map **map, struct backup_error *error) MUST;
enum status restore_cancelled(struct backup_error *error);

/* The text row of an alias is internal too, but is selected and counted like a key. */
static inline bool restore_is_upload_row(struct bytes key)
{
	return key_is_internal(key) && large_row_of(key) != LARGE_ROW_ALIAS;
}

#endif
