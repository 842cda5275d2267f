/* Keeps this node's jobs in line with the restores in the map, from feature level 3 on. See queue.h.
 *
 * A job runs from its own copy of the request, which either came from an administrator or passed RP8 when the job was
 * created. Later maps can only stop it. */
#include <stdio.h>

#include "policy/backup/secrets.h"
#include "server/daemon/restore/queue.h"
#include "server/daemon/server_internal.h"
#include "server/node/restore/restore.h"

enum { REPEAT_MS = 1000, STEPS_PER_PASS_MAX = 16 };
enum { WRITES_PER_PASS_MAX = 8 }; /* New WRITE jobs. Each blocks the event loop until its file is durable. */

struct pass {
	struct restore_jobs *jobs;
	const struct cluster_map *map;
	uint64_t self;
	uint64_t now_ns;
	/* Sent at the end, since sending can change the map. */
	struct restore_change steps[STEPS_PER_PASS_MAX];
	unsigned step_count, write_count;
	bool repeats;
};

/* NULL if the entry has sent a step too recently, or the pass is full. */
static struct restore_change *add_step(struct pass *pass, struct job_entry *entry, enum restore_action action)
{
	const struct restore_request *request = &entry->job.request;

	pass->repeats = true;
	if (pass->step_count == STEPS_PER_PASS_MAX ||
		(entry->sent_ns != 0 && pass->now_ns < entry->sent_ns + UINT64_C(1000000) * REPEAT_MS))
		return NULL;
	struct restore_change *step = &pass->steps[pass->step_count++];

	entry->sent_ns = pass->now_ns;
	*step = (struct restore_change){ (uint8_t)action, pass->self, .id = request->id, .request = *request };
	step->task.source = request->source;
	step->task.epoch = entry->job.epoch;
	step->task.progress = restore_queue_progress(entry);
	return step;
}

static void set_epoch(struct job_entry *entry, uint64_t epoch)
{
	entry->job.epoch = epoch;
	entry->sent_ns = 0;
	/* A thread stores the file at its next checkpoint. With the old file, a restart only asks meta again. */
	if (entry->slot < 0 && restore_file_store(&entry->job, &entry->job.progress) != STATUS_OK && entry->active)
		restore_queue_end(entry, STATUS_IO, "cannot write to the node's data directory; check its free space");
}

/* This node has not read the backup's rules, so it offers the nearest nodes that today's allow. A job checks both. */
static void list_candidates(const struct pass *pass, struct restore_task *task)
{
	const struct cluster_map *map = pass->map;

	for (unsigned nearness = PLACE_DEPTH_MAX + 1; nearness-- > 0;)
		for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++)
			if (task->candidate_count < RESTORE_CANDIDATES_MAX &&
				backup_nearness(&node->place, &pass->jobs->server->config.place) == nearness &&
				restore_node_refusal(map, node->id, task->source.policy) == NULL)
				task->candidates[task->candidate_count++] = node->id;
}

/* A WRITE that came with restore.start, or that is older than level 3. */
static void adopt(struct pass *pass, struct job_entry *entry, const struct restore_record *record,
	const struct restore_task *task)
{
	if (record != NULL && !(record->adopted && restore_same_options(&record->request, &entry->job.request))) {
		restore_queue_cancel(entry); /* Another restore has its ID. */
		return;
	}
	if (task != NULL) {
		set_epoch(entry, task->epoch);
		return;
	}
	struct restore_change *step = add_step(pass, entry, RESTORE_ADOPT);

	if (step != NULL)
		list_candidates(pass, &step->task);
}

static void report(struct pass *pass, struct job_entry *entry, const struct restore_task *task)
{
	const bool checks = entry->job.request.mode == RESTORE_CHECK, cancelled = entry->job.cancelled;

	if (checks && task->verified && entry->job.progress.state == RESTORE_COMPLETE && !cancelled)
		return;
	struct restore_change *step = add_step(pass, entry, RESTORE_REPORT);

	if (step != NULL && checks && cancelled) {
		step->task.progress.state = RESTORE_CANCELLED;
		snprintf(step->task.progress.cause, sizeof(step->task.progress.cause), "it was cancelled");
	}
}

static void follow_entry(struct pass *pass, struct job_entry *entry)
{
	const struct restore_request *request = &entry->job.request;
	const struct restore_record *record = restore_record_find(pass->map->restores, request->id);
	const struct restore_task *task = restore_task_find(pass->map->restores, record, request->source.policy);

	if (entry->job.epoch == 0 && request->mode == RESTORE_WRITE)
		adopt(pass, entry, record, task);
	if (entry->job.epoch == 0 || entry->job.epoch > pass->map->epoch)
		return; /* The map is older than the job after a restart. */
	const bool here = task != NULL && task->node == pass->self && !restore_has_ended(&task->progress);

	if (here && entry->resuming && task->epoch > entry->job.epoch) {
		entry->resuming = false;
		set_epoch(entry, task->epoch);
	}
	const bool assigned = here && task->epoch == entry->job.epoch;

	entry->assigned = assigned;
	if (entry->active && (!assigned || task->cancelling))
		restore_queue_cancel(entry);
	if (assigned && !entry->active)
		report(pass, entry, task);
	else if (assigned && entry->resuming)
		add_step(pass, entry, RESTORE_RESUME);
}

/* Whether the part lacks a job. One of another assignment makes room once its thread has ended. That can be a later
 * assignment, if meta was rebuilt without it. */
static bool needs_job(const struct pass *pass, const struct restore_request *request, const struct restore_task *task)
{
	struct job_entry *entry = restore_queue_find(pass->jobs, request);

	if (entry == NULL)
		return true;
	if (entry->active || entry->job.epoch == task->epoch || entry->job.epoch > pass->map->epoch)
		return false;
	restore_queue_drop(pass->jobs, entry);
	return true;
}

static void follow_record(struct pass *pass, const struct restore_record *record)
{
	const struct restore_task *tasks = restore_tasks_of(pass->map->restores, record);
	const char *refusal = NULL;
	bool checked = false;

	for (const struct restore_task *task = tasks; task < tasks + record->task_count; task++) {
		if (task->node != pass->self || restore_has_ended(&task->progress))
			continue;
		const struct restore_request request = restore_task_request(record, task);

		if (!needs_job(pass, &request, task))
			continue;
		const bool waits = request.mode == RESTORE_WRITE && pass->write_count++ >= WRITES_PER_PASS_MAX;
		struct job_entry *entry = waits ? NULL : restore_queue_add(pass->jobs, &request, task->epoch);

		pass->repeats |= entry == NULL;
		if (entry == NULL)
			continue;
		entry->job.progress.started_us = task->progress.started_us;
		refusal = checked ? refusal : node_restore_refusal(pass->jobs->server->node, record);
		checked = true;
		if (refusal != NULL)
			restore_queue_end(entry, STATUS_DENIED, refusal);
		else if (!restore_queue_store(pass->jobs, entry))
			restore_queue_end(
				entry, STATUS_IO, "cannot write to the node's data directory; check its free space");
		else if (task->node != task->first_node || (task->verified && request.mode == RESTORE_CHECK))
			restore_queue_be_patient(entry);
		follow_entry(pass, entry);
	}
}

bool restore_follow_map(struct restore_jobs *jobs)
{
	struct server *server = jobs->server;
	struct pass pass = { jobs, node_map(server->node), node_id(server->node), .now_ns = server_time().now_ns };
	const struct restore_table *table = pass.map->restores;

	assert(map_feature(pass.map, FEATURE_RESTORE_PLAN));
	for (struct job_entry *entry = NULL; (entry = restore_queue_next(jobs, entry)) != NULL;)
		follow_entry(&pass, entry);
	for (uint32_t i = 0; i < table->count; i++)
		follow_record(&pass, &table->records[i]);
	for (unsigned i = 0; i < pass.step_count; i++)
		node_restore_send(server_node(server), &pass.steps[i], server_time());
	server_after(server);
	return pass.repeats;
}
