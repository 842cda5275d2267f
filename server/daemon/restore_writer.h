/* Writes the rows of a restore through an embedded client: batched per shard, pipelined, and never over a key that it
 * has not compared. Blocks; runs on a restore's thread. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_WRITER_H
#define DOMICILE_SERVER_DAEMON_RESTORE_WRITER_H

#include <pthread.h>

#include "client/domicile.h"
#include "policy/restore.h"
#include "storage/backup/replay.h"

/* The event loop may close the client once it has set `client` to NULL. That also ends the calls that are waited for.
 */
struct restore_gate {
	pthread_mutex_t lock; /* Held while a call is started. */
	dom_client *client;
	atomic_bool stop; /* The job is cancelled, or the node is stopping. */
};

/* Identifies the keys that a job wrote. */
struct restore_written {
	uint64_t *versions; /* Of the acknowledged writes, sorted. Owned. */
	size_t count;
	bool incomplete; /* Other writes of the job may have taken effect. */
};

struct restore_writer;

/* Borrows its arguments. It adds to progress->counts, and puts the first refusal in progress->cause. */
enum status restore_writer_open(struct restore_gate *gate, const struct restore_request *request,
	const struct cluster_map *rules, struct restore_progress *progress, struct restore_writer **writer,
	struct backup_error *error) MUST;
/* Copies the row. Each key may be added once. `moved_to` names the home that its subject has moved to, or is empty. */
enum status restore_writer_add(struct restore_writer *writer, const struct backup_row *row, const char *moved_to) MUST;
/* Returns when all rows are durable and counted. Both calls explain a failure in the error given to open. */
enum status restore_writer_flush(struct restore_writer *writer) MUST;
/* Manifests of large values are held back. After the last row and a flush, each is taken and added again. The row is
 * valid until the next call. False: none is left. */
bool restore_writer_take_manifest(struct restore_writer *writer, struct backup_row *row);
/* Drops the rows that were not sent, waits for the others, and fills in `written`, which has no versions yet. The
 * writer can then only be closed. */
void restore_writer_end_writes(struct restore_writer *writer, struct restore_written *written);
/* For a new writer. A row that is added is deleted if its key is still as `written`, which is borrowed, left it. */
void restore_writer_begin_removal(struct restore_writer *writer, const struct restore_written *written);
/* How many of those rows exist, or may exist, although it cannot tell who wrote them. They are kept. */
uint64_t restore_writer_doubtful(const struct restore_writer *writer);
void restore_writer_close(struct restore_writer *writer); /* Waits for open calls. Accepts NULL. */

/* The cluster's current map; release it with backup_rules_free(). */
enum status restore_fetch_map(struct restore_gate *gate, struct cluster_map **map, struct backup_error *error) MUST;

#endif
