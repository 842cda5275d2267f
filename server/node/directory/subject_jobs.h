/* Runs the jobs that move and erase subjects, at the shards that this node leads, and takes the steps that other
 * leaders ask for. See docs/internals/subjects.md. The job rows and markers are the only durable state. Runs on the
 * event loop; rows are read on the block pool. */
#ifndef DOMICILE_SERVER_NODE_DIRECTORY_SUBJECT_JOBS_H
#define DOMICILE_SERVER_NODE_DIRECTORY_SUBJECT_JOBS_H

#include "base/list.h"
#include "policy/map.h"
#include "wire/command.h"
#include "wire/message.h"

struct node;
struct hosted;
struct pending;
struct metrics;
struct driver_outcome;

struct subject_jobs {
	struct list runners; /* Of shards with work to do. */
	struct list steps;   /* Requests whose row is being read. */
	uint64_t wake_ns;    /* UINT64_MAX if nothing is due. */
	uint64_t last_number;
	uint64_t map_epoch; /* Of `bindings`. */
	uint32_t *bindings; /* Positions of the subject bindings in the map. */
	uint32_t binding_count;
	uint32_t job_count;
	uint32_t reads;	    /* Running on the block pool for jobs. */
	size_t key_bytes;   /* Of keys that wait to be copied or deleted. */
	size_t batch_bytes; /* Of batches that are not acknowledged. */
	size_t step_bytes;  /* Of `steps`. */
	uint64_t queued, finished, retried;
};

void subject_jobs_init(struct subject_jobs *jobs);
void subject_jobs_close(struct node *node); /* After all replicas are freed. */
/* For a shard that is led here. Looks for job rows if the term or the hash range is new. */
void subject_jobs_plan(struct node *node, struct hosted *hosted, const struct map_shard *shard);
/* The leader has applied a guarded command or an EXPIRE. Does not call the driver. */
void subject_jobs_applied(struct hosted *hosted, const struct command *command);
void subject_jobs_run(struct node *node); /* When wake_ns is reached. */
void subject_jobs_drop(struct hosted *hosted);
void subject_jobs_metrics(const struct node *node, struct metrics *metrics);

void subject_step_received(struct node *node, uint64_t from, const struct message_subject_step *step);
void subject_reply_received(struct node *node, uint64_t from, const struct message_subject_reply *reply);
/* The outcome of a PENDING_SUBJECT_STEP. */
void subject_step_proposed(struct node *node, const struct hosted *hosted, const struct pending *pending,
	const struct driver_outcome *outcome);

#endif
