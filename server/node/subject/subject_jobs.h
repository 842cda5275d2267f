/* Runs the jobs that move and erase subjects, at the shards that this node leads, and takes the steps that other
 * leaders ask for. See docs/internals/subjects.md. The job rows and markers are the only durable state. Runs on the
 * event loop; rows are read on the block pool. */
#ifndef DOMICILE_SERVER_NODE_DIRECTORY_SUBJECT_JOBS_H
#define DOMICILE_SERVER_NODE_DIRECTORY_SUBJECT_JOBS_H

#include "base/list.h"
#include "policy/map/map.h"
#include "policy/map/subject.h"
#include "wire/command.h"
#include "wire/message.h"
#include "wire/subject.h"
#include "wire/txn.h"

struct node;
struct hosted;
struct pending;
struct metrics;
struct driver_outcome;

struct subject_jobs {
	uint64_t next_secret_ns; /* No alias secret is proposed before this time. */
	struct list runners;	 /* Of shards with work to do. */
	struct list steps;	 /* Requests whose row is being read. */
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
	uint64_t unrecorded_moves; /* Steps of moves that have found no row to update in a suspended directory. */
	/* Scratch space for the parts of a step that is being sent, and of one that is being taken. */
	uint8_t sent_parts[TXN_SIZE_MAX];
	uint8_t taken_parts[TXN_SIZE_MAX + SUBJECT_ROW_KEY_MAX + TXN_PART_HEAD_MAX + SUBJECT_MARKER_SIZE];
};

void subject_jobs_metrics(const struct node *node, struct metrics *metrics);

void subject_step_received(struct node *node, uint64_t from, const struct message_subject_step *step);
void subject_reply_received(struct node *node, uint64_t from, const struct message_subject_reply *reply);

#endif
