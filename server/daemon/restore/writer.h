/* Writes the rows of a restore: judged by the exclusions, batched per shard, pipelined, and never over a key that it
 * has not compared. A part of the state machine in machine.h. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_WRITER_H
#define DOMICILE_SERVER_DAEMON_RESTORE_WRITER_H

#include "base/large_key.h"
#include "server/daemon/restore/port.h"
#include "storage/backup/exclusion_set.h"

struct restore_writer;
struct restore_writer_options { /* Everything is borrowed until the writer is closed. */
	struct restore_port *port;
	uint64_t node; /* ID of the node that runs the job. */
	uint64_t seed; /* Of its tickets. */
	const struct restore_request *request;
	const struct cluster_map *rules;
	uint64_t target;		      /* ID. */
	struct backup_exclusions *exclusions; /* The writer refreshes them with each ticket. */
	struct restore_progress *progress;    /* It adds to the counts, and puts the first refusal in `cause`. */
	struct backup_error *error;	      /* Explains the failure of any call. */
};

struct restore_writer *restore_writer_new(const struct restore_writer_options *options) MUST; /* NULL: no memory. */
/* A new writer is busy, and each command can make it so. Until it is idle, it takes only steps. After a failure it
 * takes only restore_writer_close(). */
bool restore_writer_is_busy(const struct restore_writer *writer);
enum status restore_writer_step(struct restore_writer *writer) MUST;

/* Borrows the row until the writer is idle. Each key may be added once. The manifests of large values are held back,
 * and a chunk is left out unless its manifest came first. */
enum status restore_writer_add(struct restore_writer *writer, const struct backup_row *row) MUST;
/* Once the writer is idle, all rows are durable and counted. */
void restore_writer_flush(struct restore_writer *writer);
/* Call it after the last row. If it is true, chunks came before their manifests, and all chunks must be added again. */
bool restore_writer_wants_chunks(struct restore_writer *writer);
/* After a flush: writes the manifests, so that each large value becomes visible whole, and flushes again. */
void restore_writer_finish(struct restore_writer *writer);
/* Waits for open calls, and deletes the leases of large values. These steps do not fail. */
void restore_writer_close(struct restore_writer *writer);
void restore_writer_free(struct restore_writer *writer); /* It is closed and idle, or NULL. */

/* The text row of an alias and a hold row are internal too, but are selected and counted like a key. */
static inline bool restore_is_upload_row(struct bytes key)
{
	return key_is_internal(key) && large_row_of(key) != LARGE_ROW_ALIAS && large_row_of(key) != LARGE_ROW_HOLD;
}

#endif
