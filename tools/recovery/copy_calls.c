/* See copy_calls.h. The first pass skips each group that has no leader, and the second waits for all of them together,
 * so an outage of many shards costs one wait. */
#include "tools/recovery/copy_calls.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/view/states.h"
#include "tools/cli/wait.h"
#include "tools/recovery/call_status.h"
#include "wire/message.h"

enum {
	SLOTS = 8, /* Groups that are checked at a time. */
	TICK_MS = 10,
	POLL_MS_MAX = 500,
	CALL_TIMEOUT_MS = 5000,
	SILENCE_MS = 20000,  /* A node that has not answered is not asked again for so long. */
	ELECTION_MS = 4000,  /* The wait for groups that have had no leader from the start. */
	FAILOVER_MS = 30000, /* The wait for a leader's successor. The check itself may have deposed the leader. */
	STALL_MS = 600000,   /* Without --timeout. */
	AFTER_ANY_CHECK = 1, /* Every check begins after this log index. */
};

/* Times are in ms since the run began. */
struct slot {
	struct copy_task *task; /* NULL if the slot is free. */
	struct copy_check_request request;
	bool keeps;	 /* The verb is COPY_CHECK_VERB_KEEP. */
	dom_call *call;	 /* NULL between requests. */
	uint32_t node;	 /* Position in the map of the node that is asked. */
	uint32_t passed; /* Nodes of the map that were passed over since the last answer or pause. */
	uint64_t began_ms, due_ms;
	uint64_t leader_due_ms; /* The task fails if no leader answers until then. */
	uint64_t rows_read;
};

struct copy_run {
	const struct session *session;
	struct wait wait;
	uint64_t now_ms, progress_ms;
	uint64_t silent_until_ms[MAP_NODES_MAX]; /* By position in the map. */
	size_t done, count;
	bool stopped; /* No further request is sent. */
	struct slot slots[SLOTS];
};

static bool may_lead(const struct cluster_map *map, uint64_t group, const struct map_node *node)
{
	const struct map_shard *shard = map_shard_find(map, group);

	if (map_node_fenced(map, node->id))
		return false;
	if (shard == NULL)
		return node->meta_voting || node->meta_voter;
	return map_replica_on(shard->replicas, shard->replica_count, node->id) != NULL ||
	       map_replica_on(shard->wanted, shard->wanted_count, node->id) != NULL;
}

static void pass_over(const struct copy_run *run, struct slot *slot)
{
	slot->node = (slot->node + 1) % run->session->map->node_count;
	slot->passed++;
}

/* False if every node that may lead the group has been asked in vain. */
static bool choose_node(const struct copy_run *run, struct slot *slot)
{
	const struct cluster_map *map = run->session->map;

	for (; slot->passed < map->node_count; pass_over(run, slot))
		if (may_lead(map, slot->task->group, &map->nodes[slot->node]) &&
			run->silent_until_ms[slot->node] <= run->now_ms)
			return true;
	return false;
}

static void send_request(const struct copy_run *run, struct slot *slot)
{
	uint8_t body[COPY_CHECK_REQUEST_SIZE];
	struct packer packer;

	if (!choose_node(run, slot)) {
		slot->passed = 0;
		slot->due_ms = run->now_ms + POLL_MS_MAX / 2;
		if (run->now_ms >= slot->leader_due_ms)
			slot->task = NULL;
		return;
	}
	pack_init(&packer, body, sizeof(body));
	copy_check_request_encode(&slot->request, &packer);
	slot->call = client_admin(run->session->client, run->session->map->nodes[slot->node].id,
		slot->keeps ? COPY_CHECK_VERB_KEEP : COPY_CHECK_VERB_RUN, pack_result(&packer), CALL_TIMEOUT_MS);
	if (slot->call == NULL)
		abort();
}

static bool is_decided(const struct copy_check_result *result)
{
	for (unsigned i = 0; i < result->count; i++)
		if (result->copies[i].state == COPY_AGREES)
			return true;
	return false;
}

static void take_answer(struct copy_run *run, struct slot *slot, const struct copy_check_answer *answer)
{
	const uint64_t pause_ms = (run->now_ms - slot->began_ms) / 4;

	if (slot->request.after == 0)
		slot->request.after = answer->after;
	if (answer->rows_read != slot->rows_read)
		run->progress_ms = run->now_ms;
	slot->rows_read = answer->rows_read;
	slot->passed = 0;
	slot->leader_due_ms = run->now_ms + FAILOVER_MS;
	slot->due_ms = run->now_ms + (pause_ms < POLL_MS_MAX ? pause_ms : POLL_MS_MAX);
	if (slot->keeps ? !is_decided(&answer->result) : answer->result.index <= slot->request.after)
		return;
	slot->task->result = answer->result;
	slot->task->done = true;
	slot->task = NULL;
	run->done++;
	run->progress_ms = run->now_ms;
}

static void finish_call(struct copy_run *run, struct slot *slot)
{
	const enum dom_status outcome = dom_call_wait(slot->call);
	const enum status status = status_of_answer(outcome, dom_call_served_by(slot->call));
	const dom_bytes body = outcome == DOM_OK ? dom_call_value(slot->call, 0) : (dom_bytes){ 0 };
	struct copy_task *task = slot->task;
	struct copy_check_answer answer;

	if (status == STATUS_OK && copy_check_answer_parse(bytes_of(body.data, body.size), &answer)) {
		take_answer(run, slot, &answer);
	} else if (status == STATUS_CONFLICT && slot->keeps) { /* An earlier request may have succeeded. */
		slot->keeps = false;
		slot->request = (struct copy_check_request){ .shard = task->group, .after = AFTER_ANY_CHECK };
	} else if (status == STATUS_DENIED || status == STATUS_INVALID || outcome == DOM_ACCESS_DENIED) {
		snprintf(task->why, sizeof(task->why), "%s", dom_call_message(slot->call));
		task->refusal = status == STATUS_INVALID ? STATUS_INVALID : STATUS_DENIED;
		run->stopped = run->stopped || task->refusal == STATUS_DENIED || slot->keeps;
		pass_over(run, slot);
	} else {
		if (status == STATUS_TIMED_OUT && run->now_ms >= slot->due_ms + CALL_TIMEOUT_MS / 2)
			run->silent_until_ms[slot->node] = run->now_ms + SILENCE_MS;
		pass_over(run, slot);
	}
	dom_call_free(slot->call);
	slot->call = NULL;
}

static void start_task(const struct copy_run *run, struct slot *slot, struct copy_task *task, uint64_t leader_due_ms)
{
	*slot = (struct slot){ .task = task,
		.request = { .shard = task->group, .node = task->keep_node },
		.keeps = task->goal == COPY_GOAL_KEEP,
		.began_ms = run->now_ms,
		.leader_due_ms = leader_due_ms };
	if (task->goal != COPY_GOAL_CHECK)
		slot->request.after = slot->keeps ? task->result.index : AFTER_ANY_CHECK;
	snprintf(task->why, sizeof(task->why), "no leader answers");
}

static void advance(struct copy_run *run, struct slot *slot)
{
	if (slot->call != NULL && dom_call_wait_for(slot->call, 0))
		finish_call(run, slot);
	if (slot->task == NULL || slot->call != NULL || run->now_ms < slot->due_ms)
		return;
	slot->due_ms = run->now_ms;
	if (run->stopped)
		slot->task = NULL;
	else
		send_request(run, slot);
}

static void show_progress(struct copy_run *run)
{
	uint64_t rows = 0;

	if (!wait_progress_due(&run->wait))
		return;
	for (const struct slot *slot = run->slots; slot < run->slots + SLOTS; slot++)
		rows += slot->task != NULL ? slot->rows_read : 0;
	wait_progress(&run->wait, "comparing copies: %zu of %zu done, %" PRIu64 " rows read in those under way",
		run->done, run->count, rows);
}

static void stop_if_stalled(struct copy_run *run)
{
	if (run->stopped || run->now_ms - run->progress_ms < wait_timeout_ms(run->session->invocation, STALL_MS))
		return;
	run->stopped = true;
	for (const struct slot *slot = run->slots; slot < run->slots + SLOTS; slot++)
		if (slot->task != NULL && slot->passed == 0)
			snprintf(slot->task->why, sizeof(slot->task->why), "no progress within --timeout");
}

static void run_pass(struct copy_run *run, struct copy_task tasks[], uint64_t leader_due_ms)
{
	size_t next = 0;

	for (bool busy = true; busy;) {
		busy = false;
		run->now_ms = wait_elapsed_ms(&run->wait);
		for (struct slot *slot = run->slots; slot < run->slots + SLOTS; slot++) {
			advance(run, slot);
			for (; slot->task == NULL && next < run->count && !run->stopped; next++) {
				if (tasks[next].done)
					continue;
				start_task(run, slot, &tasks[next], leader_due_ms);
				advance(run, slot);
			}
			busy = busy || slot->task != NULL;
		}
		stop_if_stalled(run);
		show_progress(run);
		if (busy)
			wait_pause(&run->wait);
	}
}

/* Such a group has no leader that could report it, so the nodes' statuses must tell. */
static void find_all_damaged(const struct session *session, struct copy_task tasks[], size_t count)
{
	static struct statuses statuses;

	session_statuses(session, CALL_TIMEOUT_MS, &statuses);
	for (struct copy_task *task = tasks; task < tasks + count; task++) {
		const struct map_shard *shard = map_shard_find(session->map, task->group);

		task->all_damaged = !task->done && task->refusal == STATUS_OK &&
				    (shard != NULL || task->group == META_GROUP) &&
				    group_is_damaged_everywhere(session->map, &statuses, shard);
	}
	statuses_free(&statuses);
}

void copy_tasks_run(const struct session *session, struct copy_task tasks[], size_t count)
{
	struct copy_run run = {
		.session = session, .wait = wait_begin(session->invocation, WAIT_FOREVER, TICK_MS), .count = count
	};

	for (struct copy_task *task = tasks; task < tasks + count; task++) {
		task->done = task->all_damaged = false;
		task->refusal = STATUS_OK;
		snprintf(task->why, sizeof(task->why), "the comparison had stopped before its turn");
	}
	run_pass(&run, tasks, 0);
	run_pass(&run, tasks, run.now_ms + ELECTION_MS);
	wait_end(&run.wait);
	if (run.done < count)
		find_all_damaged(session, tasks, count);
}
