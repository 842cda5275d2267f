/* Removes the rows that a move left in a shard where they do not live: in the source after the switch, or in a
 * destination after an abort or reset. The leader proposes SWEEP commands, which describe the rows and let each replica
 * find them. At feature level 1, and for rows that no sweep can describe, it scans on the block pool and names them in
 * PURGE commands. Those carry the rows' versions, so a late one cannot remove anything written since. */
#include <stdlib.h>

#include "policy/map/feed.h"
#include "server/node/core.h"
#include "server/node/placement/move_read.h"
#include "server/node/placement/moves.h"
#include "server/node/placement/sweep_plan.h"
#include "server/replica/feed/queue.h"
#include "server/replica/placement/sweep.h"

enum {
	STEPS_MAX = 2,	       /* Sweep steps in flight. A client's write can queue behind all of them. */
	STEPS_PER_SECOND = 16, /* At the full rate. */
	SWEEP_PAUSE_MAX_MS = 1000,
	PROPOSALS_MAX = 16,
	ROW_COST = 1024, /* Bytes charged to the rate limit for removing a row. */
};

struct purge {
	struct move_task task;
	uint64_t phase_epoch;
	struct move_read *read;
	struct buffer *after; /* Rows up to this key have been proposed for removal. */
	bool ended;
	uint64_t steps; /* Of a sweep, proposed by this task. */
};

bool purge_is_due(const struct map_operation *operation, uint64_t shard)
{
	const bool resets = map_operation_copies_online(operation) && operation->stage == STAGE_RESET;

	return (operation->phase == PHASE_PURGE || operation->phase == PHASE_ABORT || resets) &&
	       map_operation_awaits(operation, shard);
}

struct move_task *purge_task_new(const struct map_operation *operation)
{
	struct purge *purge = calloc(1, sizeof(*purge));

	if (purge == NULL)
		return NULL;
	purge->task.type = &purge_task_type;
	purge->phase_epoch = operation->phase_epoch;
	return &purge->task;
}

static void purge_free(struct move_task *task)
{
	struct purge *purge = (struct purge *)task;

	move_read_free(purge->read);
	buffer_unref(purge->after);
	free(purge);
}

static bool propose_rows(struct node *node, struct purge *purge, struct packer *rows, unsigned *count)
{
	struct command command = { .kind = COMMAND_PURGE, .value = pack_result(rows) };
	bool proposed = *count == 0 || moves_propose(node, &purge->task, &command);

	moves_charge(node, (size_t)*count * ROW_COST);
	pack_init(rows, rows->data, rows->capacity);
	*count = 0;
	return proposed;
}

static bool stays(
	const struct cluster_map *map, const struct map_shard *shard, const struct driver *driver, struct bytes key)
{
	struct feed_key name;

	if (!feed_key_decode(key, &name))
		return map_lives_in(map, shard, key);
	const struct feed_queue *queue = driver_feed(driver, name.feed);

	return map_keeps_feed_row(map, shard, queue != NULL && queue->one_home, name.owner);
}

static bool propose_removals(struct node *node, struct purge *purge)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, purge->task.hosted->group);
	struct packer rows;
	unsigned count = 0;

	pack_init(&rows, moves_state(node)->removals, sizeof(moves_state(node)->removals));
	for (uint32_t i = 0; i < purge->read->reader.count; i++) {
		struct command_row row = { .key = buffer_bytes(purge->read->reader.rows[i].key) };
		struct stored_value stored;

		if (stays(map, shard, purge->task.hosted->driver, row.key))
			continue;
		if (stored_value_decode(buffer_bytes(purge->read->reader.rows[i].row), &stored) != STATUS_OK)
			return false;
		row.version = stored.version;
		while (count == COMMAND_ROWS_MAX || !command_row_add(COMMAND_PURGE, &rows, &row))
			if (!propose_rows(node, purge, &rows, &count))
				return false;
		count++;
	}
	return propose_rows(node, purge, &rows, &count);
}

static bool finish_read(struct node *node, struct purge *purge)
{
	struct move_read *read = purge->read;

	if (read->reader.job.status != STATUS_OK || !propose_removals(node, purge))
		return false;
	buffer_unref(purge->after);
	purge->after = read->reader.last;
	read->reader.last = NULL;
	purge->ended = read->reader.ended;
	move_read_free(read);
	purge->read = NULL;
	return true;
}

static bool start_read(struct node *node, struct purge *purge, const struct map_operation *operation)
{
	purge->read = move_read_new();
	if (purge->read == NULL)
		return false;
	purge->read->scan = (struct move_scan){ .space = ENGINE_SPACE_KEYS, .after = purge->after, .keys_only = true };
	move_read_start(purge->read, node, purge->task.hosted, operation);
	return true;
}

/* One shard of a node sweeps at a time. Several would fill their memtables together, and then compact together. */
static bool is_turn_of(const struct node *node, const struct move_task *task)
{
	return moves_state(node)->sweeper == task->id || moves_state(node)->sweeper_until_ns <= node_now_ns(node);
}

/* Most sweeps end with their first step, which therefore goes alone, out of turn and free of charge. */
static bool run_sweep(
	struct node *node, struct purge *purge, const struct map_operation *operation, struct sweep_step *step)
{
	uint8_t packed[SWEEP_STEP_SIZE_MAX];
	struct move_task *task = &purge->task;
	const struct driver *driver = task->hosted->driver;
	const uint64_t budget = moves_rate(node) / STEPS_PER_SECOND + 1;
	struct packer packer;

	if (driver_swept(driver, operation->id, operation->phase_epoch)) {
		if (moves_state(node)->sweeper == task->id) {
			moves_state(node)->sweeper = moves_state(node)->sweeper_until_ns = 0;
			moves_wake(node, 0);
		}
		moves_report(node, task, operation, COPY_STEP_DONE, 0);
		return true;
	}
	if (task->proposals >= (purge->steps > 1 ? STEPS_MAX : 1) || (purge->steps > 0 && !is_turn_of(node, task)) ||
		!moves_may_scan(node))
		return true;
	step->budget = budget < SWEEP_BUDGET_MAX ? (uint32_t)budget : SWEEP_BUDGET_MAX;
	pack_init(&packer, packed, sizeof(packed));
	sweep_step_encode(step, &packer);
	if (purge->steps++ > 0) {
		moves_charge(node, step->budget);
		moves_state(node)->sweeper = task->id;
		moves_state(node)->sweeper_until_ns = node_now_ns(node) + (uint64_t)SWEEP_PAUSE_MAX_MS * 1000000;
	}
	moves_wake(node, 0);
	return moves_propose(node, task, &(struct command){ .kind = COMMAND_SWEEP, .value = pack_result(&packer) });
}

/* After any failure the task ends. The next one resumes a sweep, or scans from the start. */
static bool purge_run(struct node *node, struct move_task *task, const struct map_operation *operation)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct purge *purge = (struct purge *)task;
	struct sweep_step step;

	if (task->failed || operation->phase_epoch != purge->phase_epoch ||
		!purge_is_due(operation, task->hosted->group))
		return false;
	if (map_feature(map, FEATURE_ONLINE_MOVES) &&
		sweep_plan(map, operation, map_shard_find(map, task->hosted->group), &step))
		return run_sweep(node, purge, operation, &step);
	/* An empty PURGE first: once it is applied, every row that came in time is here and no other can follow. */
	if (driver_move_epoch(task->hosted->driver) < operation->phase_epoch)
		return task->proposals > 0 || moves_propose(node, task, &(struct command){ .kind = COMMAND_PURGE });
	if (purge->read != NULL && pool_job_ended(&purge->read->reader.job) && !finish_read(node, purge))
		return false;
	if (purge->ended) {
		if (task->proposals == 0)
			moves_report(node, task, operation, COPY_STEP_DONE, 0);
		return true;
	}
	if (purge->read != NULL || task->proposals >= PROPOSALS_MAX || !moves_may_scan(node))
		return true;
	return start_read(node, purge, operation);
}

const struct move_task_type purge_task_type = { .run = purge_run, .free = purge_free };
