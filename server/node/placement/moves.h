/* The background work of moving keys at the shards that this node leads: online copies and purges. The mover creates a
 * task when the map asks for one. A task ends when its operation has moved on or the shard's term changes, and keeps
 * nothing that its successor needs. All tasks share one rate limit. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_MOVES_H
#define DOMICILE_SERVER_NODE_PLACEMENT_MOVES_H

#include "base/list.h"
#include "policy/map/change.h"
#include "wire/command.h"
#include "wire/message.h"

struct node;
struct hosted;
struct import_batch;
struct move_task;
struct pending;

struct move_task_type {
	/* Does what can be done now. Returns false if the operation no longer needs this task. */
	bool (*run)(struct node *node, struct move_task *task, const struct map_operation *operation);
	void (*free)(struct move_task *task);
};

/* The first member of each type's own struct. */
struct move_task {
	const struct move_task_type *type;
	struct list link;	/* In moves.tasks. */
	struct move_task *next; /* Of the same replica. */
	struct hosted *hosted;
	uint64_t id; /* Unique on this node. */
	uint64_t operation, term;
	uint32_t proposals;   /* Without an outcome yet. */
	bool failed;	      /* A proposal was refused or lost. */
	uint64_t reported_ns; /* Last report to meta, or 0. */
};

struct moves {
	struct list tasks; /* The one that has waited longest for the rate limit comes first. */
	uint64_t paced_ns; /* The rate limit allows no scan before this time. */
	uint64_t last_id;
	uint64_t sweeper, sweeper_until_ns;	 /* The task whose turn it is to sweep, unless it pauses until then. */
	uint32_t scans;				 /* Running on the block pool. */
	size_t queued_bytes;			 /* Of batches that destinations have not acknowledged. */
	uint8_t payload[COMMAND_ROWS_BYTES_MAX]; /* Scratch space for a batch that is being sent. */
	uint8_t removals[COMMAND_ROWS_BYTES];	 /* Scratch space for a PURGE that is being proposed. */
};

/* Starts the tasks that the map wants of a shard led here. Returns false while it has any. */
bool moves_plan(struct node *node, struct hosted *hosted, const struct map_shard *shard);
void moves_wake(struct node *node, uint64_t at_ns); /* Runs the tasks at that time or earlier. */

struct move_task *moves_find_task(const struct hosted *hosted, uint64_t operation, const struct move_task_type *type);
/* Takes ownership of the task, of which only the type must be set. Accepts NULL. */
void moves_add_task(struct node *node, struct hosted *hosted, uint64_t operation, struct move_task *task);

/* For tasks. True if the task may start a scan now; if not, it is woken when it may. */
bool moves_may_scan(struct node *node);
uint64_t moves_rate(const struct node *node); /* Bytes per second. */
void moves_charge(struct node *node, size_t bytes);
/* Fills in the operation and map epoch, and proposes the command. Returns false if the node is too busy. */
bool moves_propose(struct node *node, struct move_task *task, struct command *command);
/* Proposes a command about keys that no client reads in this shard, so that reads need not wait for it. */
void moves_propose_unread(struct node *node, struct hosted *hosted, const struct command *command, uint64_t token);
uint64_t moves_operation_floor(const struct cluster_map *map);
/* Reports to meta, at most once a second. */
void moves_report(struct node *node, struct move_task *task, const struct map_operation *operation,
	enum copy_outcome outcome, uint64_t keys);

/* copy_source.c and purge.c. The constructors return NULL if out of memory. */
extern const struct move_task_type copy_task_type, purge_task_type;
struct move_task *copy_task_new(
	struct node *node, const struct map_operation *operation, const struct map_shard *shard);
void copy_acknowledged(
	struct node *node, struct hosted *hosted, uint64_t from, const struct message_adopt_reply *reply);
/* Bytes that the scan has delivered, and an estimate of the rest. Returns false if the task is not a started copy. */
bool copy_task_progress(const struct node *node, const struct move_task *task, uint64_t *sent, uint64_t *left);
bool purge_is_due(const struct map_operation *operation, uint64_t shard);
struct move_task *purge_task_new(const struct map_operation *operation);

/* copy_acks.c. Returns the operation's ID if the batch's acknowledgement should wait for the followers, otherwise 0. */
uint64_t copy_acks_operation(const struct node *node, uint64_t operation, const struct import_batch *batch);
/* The shard has applied the batch at this index. Returns false if the caller must acknowledge it itself. */
bool copy_acks_hold(
	struct node *node, const struct pending *pending, uint64_t operation, uint64_t shard, uint64_t index);

#endif
