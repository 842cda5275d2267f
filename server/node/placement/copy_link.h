/* The queue of batches from the source of an online move to one destination shard. Batches are sent in order, several
 * at once, and kept until the destination has applied them. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_COPY_LINK_H
#define DOMICILE_SERVER_NODE_PLACEMENT_COPY_LINK_H

#include "base/flow_window.h"
#include "server/node/placement/moves.h"
#include "server/node/shard_call.h"

struct copy_batch {
	struct list link;
	uint64_t round, position;
	struct packer rows, records; /* Both own their memory. */
	uint32_t row_count;
	/* Of the send in flight: */
	uint64_t number; /* 0: not in flight. */
	uint64_t node, stage_epoch, sent_ns;
	size_t queued_bytes; /* Of the link, when it was sent. */
	bool closes;
};

struct copy_link {
	uint64_t shard;
	struct list batches; /* Oldest first. */
	size_t queued_bytes; /* Of their rows and records. */
	struct shard_call call;
	struct leader_hint hint;
	uint64_t deadline_ns;	 /* For the next acknowledgement; 0 if nothing is in flight. */
	uint64_t resume_ns;	 /* Nothing is sent before this time. */
	uint32_t window;	 /* Rounds that may be in flight. One after a conflict, then growing as they arrive. */
	struct flow_window pace; /* Limits the scan's bytes in flight by the measured delay. */
	bool reached;		 /* The last answer was an acknowledgement. Until then one batch is sent at a time. */
	bool closed;		 /* The destination has everything, as of the current handover. */
};

/* What the source says in each batch that it sends now. */
struct copy_sender {
	struct move_task *task;
	uint64_t stage_epoch;
	bool urgent;		      /* The keys are fenced. */
	bool drained;		      /* They are fenced, and all rows are queued or delivered. */
	bool records_lost;	      /* The destination will not have every deduplication record. */
	uint64_t floor_us, newest_us; /* As in struct import_batch. */
};

enum copy_answer {
	COPY_ANSWER_UNKNOWN, /* Not for a batch of this link. */
	COPY_ANSWER_HANDLED,
	COPY_ANSWER_OVERTAKEN, /* A newer batch was applied first, so this one's keys must be read again. */
	COPY_ANSWER_REFUSED,   /* The destination will never take it. */
};

void copy_link_init(struct copy_link *link, uint64_t shard);
void copy_link_clear(struct copy_link *link, struct moves *moves); /* Drops all batches. */
/* Each appends to the last batch of this round, or starts one. `position` is as in struct import_batch. A NULL row and
 * record only make sure that a batch exists. Returns false if out of memory. */
bool copy_link_add(struct copy_link *link, struct moves *moves, uint64_t round, uint64_t position,
	const struct command_row *row, const struct command_record *record) MUST;
uint64_t copy_link_oldest_round(const struct copy_link *link); /* UINT64_MAX if the queue is empty. */
bool copy_link_has_unsent(const struct copy_link *link);
bool copy_link_is_congested(const struct copy_link *link); /* More rows would only wait in queues. */
void copy_link_send(struct node *node, struct copy_link *link, const struct copy_sender *sender);
/* `handover_epoch` is the stage epoch if the operation is in its handover, else 0. */
enum copy_answer copy_link_answered(struct node *node, struct copy_link *link, uint64_t from,
	const struct message_adopt_reply *reply, uint64_t handover_epoch);

#endif
