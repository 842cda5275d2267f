/* Schedules the tasks described in moves.h. */
#include "server/node/placement/moves.h"

#include "server/node/meta_change.h"
#include "server/node/core.h"
#include "server/node/placement/mover.h"
#include "server/replica/check/copy_check.h"

enum {
	SCANS_MAX = 2, /* Leaves the rest of the block pool to clients' reads and to flushes. */
	QUEUED_BYTES_MAX = 32 << 20,
	MOVE_RATE_DEFAULT = 32 << 20,
	BURST_MS = 20,
	REPORT_PERIOD_MS = 1000,
	UNREAD_KEY_HASH = 1, /* An entry without a key hash would hold every local read of the shard. */
};

void moves_wake(struct node *node, uint64_t at_ns)
{
	node_wake(node, SERVICE_ID(moves), at_ns);
}

static uint64_t term_of(const struct node *node, const struct hosted *hosted)
{
	return group_status(driver_group(hosted->driver), node_now_ns(node)).term;
}

static void end_task(struct move_task *task)
{
	struct move_task **at = &task->hosted->move_tasks;

	while (*at != task)
		at = &(*at)->next;
	*at = task->next;
	list_remove(&task->link);
	task->type->free(task);
}

static void moves_drop(struct hosted *hosted)
{
	while (hosted->move_tasks != NULL)
		end_task(hosted->move_tasks);
}

struct move_task *moves_find_task(const struct hosted *hosted, uint64_t operation, const struct move_task_type *type)
{
	for (struct move_task *task = hosted->move_tasks; task != NULL; task = task->next)
		if (task->operation == operation && task->type == type)
			return task;
	return NULL;
}

void moves_add_task(struct node *node, struct hosted *hosted, uint64_t operation, struct move_task *task)
{
	if (task == NULL)
		return; /* The mover tries again. */
	task->hosted = hosted;
	task->id = ++moves_state(node)->last_id;
	task->operation = operation;
	task->term = term_of(node, hosted);
	task->next = hosted->move_tasks;
	hosted->move_tasks = task;
	list_init(&task->link);
	list_push_back(&moves_state(node)->tasks, &task->link);
}

/* The move would keep only the leader's rows. A handover must go on, since its keys are fenced. */
static bool awaits_choice(const struct hosted *hosted, const struct map_operation *operation)
{
	return operation->stage != STAGE_HANDOVER && driver_copies_undecided(hosted->driver);
}

bool moves_plan(struct node *node, struct hosted *hosted, const struct map_shard *shard)
{
	const struct cluster_map *map = node_map_in_force(node);
	bool wanted = false;

	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];
		const bool purges = purge_is_due(operation, shard->id);
		const bool copies = map_operation_copies_online(operation) && operation->stage != STAGE_RESET &&
				    map_operation_has_source(operation, shard);

		wanted = wanted || purges || copies;
		if (purges && moves_find_task(hosted, operation->id, &purge_task_type) == NULL)
			moves_add_task(node, hosted, operation->id, purge_task_new(operation));
		if (copies && moves_find_task(hosted, operation->id, &copy_task_type) == NULL &&
			!awaits_choice(hosted, operation))
			moves_add_task(node, hosted, operation->id, copy_task_new(node, operation, shard));
	}
	if (hosted->move_tasks != NULL)
		moves_wake(node, 0);
	return !wanted;
}

static bool run_task(struct node *node, struct move_task *task)
{
	const struct map_operation *operation = map_operation_find(node_map_in_force(node), task->operation);
	const struct hosted *hosted = task->hosted;

	if (operation == NULL || hosted->doomed || !driver_leads(hosted->driver) || term_of(node, hosted) != task->term)
		return false;
	/* After a full disk or damage, the engine lacks rows that the applied index implies. */
	if (!driver_rows_whole(hosted->driver))
		return false;
	moves_wake(node, node_now_ns(node) + (uint64_t)RECONCILE_PERIOD_MS * 1000000);
	return task->type->run(node, task, operation);
}

static void moves_run(struct node *node)
{
	struct list scanned; /* These go to the back, so that tasks take turns at the rate limit. */

	list_init(&scanned);
	LIST_EACH_SAFE(at, &moves_state(node)->tasks)
	{
		struct move_task *task = LIST_ENTRY(at, struct move_task, link);
		const uint32_t scans_before = moves_state(node)->scans;

		if (!run_task(node, task)) {
			end_task(task);
		} else if (moves_state(node)->scans > scans_before) {
			list_remove(&task->link);
			list_push_back(&scanned, &task->link);
		}
	}
	while (!list_empty(&scanned))
		list_push_back(&moves_state(node)->tasks, list_pop_front(&scanned));
}

bool moves_may_scan(struct node *node)
{
	struct moves *moves = moves_state(node);

	if (moves->paced_ns > node_now_ns(node)) {
		moves_wake(node, moves->paced_ns);
		return false;
	}
	return moves->scans < SCANS_MAX && moves->queued_bytes < QUEUED_BYTES_MAX;
}

uint64_t moves_rate(const struct node *node)
{
	return node_options(node)->settings.move_rate != 0 ? node_options(node)->settings.move_rate : MOVE_RATE_DEFAULT;
}

void moves_charge(struct node *node, size_t bytes)
{
	const uint64_t rate = moves_rate(node);
	const uint64_t burst_ns = (uint64_t)BURST_MS * 1000000;
	struct moves *moves = moves_state(node);

	if (moves->paced_ns + burst_ns < node_now_ns(node))
		moves->paced_ns = node_now_ns(node) - burst_ns;
	moves->paced_ns += (uint64_t)bytes * 1000000000 / rate;
}

uint64_t moves_operation_floor(const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->operation_count; i++)
		if (map->operations[i].state == OPERATION_RUNNING && operation_moves_keys(map->operations[i].kind))
			return map->operations[i].id;
	return 0;
}

void moves_propose_unread(struct node *node, struct hosted *hosted, const struct command *command, uint64_t token)
{
	driver_propose(hosted->driver, command, UNREAD_KEY_HASH, token, node_time(node));
}

/* The slot's `request` is the task's ID. */
static void task_proposed(
	struct node *node, struct hosted *hosted, struct pending *pending, const struct driver_outcome *outcome)
{
	for (struct move_task *task = hosted->move_tasks; task != NULL; task = task->next) {
		if (task->id != pending->request)
			continue;
		task->proposals--;
		task->failed = task->failed || outcome->status != STATUS_OK;
		if (outcome->status == STATUS_OK) /* A refusal waits for the next period. */
			moves_wake(node, 0);
	}
	pending_release(node, pending);
}

static const struct pending_type task_proposal_type = { .kind = PENDING_INTERNAL, .proposed = task_proposed };

bool moves_propose(struct node *node, struct move_task *task, struct command *command)
{
	const struct cluster_map *map = node_map_in_force(node);
	uint64_t token;
	struct pending *pending = pending_take(node, &task_proposal_type, &token);

	if (pending == NULL)
		return false;
	pending->request = task->id;
	command->operation = task->operation;
	command->map_epoch = map->epoch;
	command->operation_floor = moves_operation_floor(map);
	if (command->kind != COMMAND_FENCE && map_feature(map, FEATURE_BACKUP))
		command->range = operation_of_range(map_operation_find(map, task->operation)->kind);
	task->proposals++;
	if (command->kind == COMMAND_FENCE)
		driver_propose(task->hosted->driver, command, 0, token, node_time(node));
	else
		moves_propose_unread(node, task->hosted, command, token);
	node_touch(node, task->hosted);
	return true;
}

void moves_report(struct node *node, struct move_task *task, const struct map_operation *operation,
	enum copy_outcome outcome, uint64_t keys)
{
	struct change change = { .kind = CHANGE_MOVE_REPORT,
		.move.shard = task->hosted->group,
		.move.operation = operation->id,
		.move.phase = operation->phase,
		.move.keys_found = keys };

	if (task->reported_ns != 0 && node_now_ns(node) - task->reported_ns < (uint64_t)REPORT_PERIOD_MS * 1000000)
		return;
	task->reported_ns = node_now_ns(node);
	if (map_operation_copies_online(operation)) {
		change.move.phase_epoch = operation->phase_epoch;
		change.move.outcome = (uint8_t)outcome;
		change.move.version = driver_version_max(task->hosted->driver);
	}
	meta_send_change(node, &change);
}

static enum status moves_open(struct node *node, const char **why)
{
	(void)why;
	list_init(&moves_state(node)->tasks);
	return STATUS_OK;
}

const struct service moves_service = {
	.state_size = sizeof(struct moves),
	.open = moves_open,
	.woken = moves_run,
	.replica_close = moves_drop,
};
