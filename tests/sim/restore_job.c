/* See restore_job.h. */
#include "tests/sim/restore_job.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/array.h"
#include "base/time_units.h"
#include "policy/erasure/request.h"
#include "server/daemon/restore/machine_check.h"
#include "tests/sim/backups.h"

enum { RESTART_POLL_MS = 100, PATIENCE_S = 400 }; /* A job gives up by itself after 300 s without progress. */

static struct {
	struct restore_job **at;
	size_t count;
	struct caller *restorers[WORLD_NODES_MAX]; /* The jobs of a node share its embedded client. */
	bool faulty;
} jobs;

static event_fn on_wake;

/* --- the machine's calls --- */

static void *own(struct restore_job *job, struct sim_call *call)
{
	call->wake = on_wake;
	call->arg = job;
	return call;
}

static void *start_request(void *arg, const struct restore_call *request)
{
	struct restore_job *job = arg;
	struct sim_call *call = caller_restore(job->caller, request);

	job->writes += operation_is_write(request->operation);
	call->held = job->holds_writes && operation_is_write(request->operation);
	return own(job, call);
}

static void *start_verb(void *arg, uint64_t node, const char *verb, struct bytes body, uint32_t timeout_ms)
{
	struct restore_job *job = arg;

	if (job->on_flush != NULL && strcmp(verb, ERASE_VERB_FLUSH) == 0) {
		job->on_flush(job->node->world);
		job->on_flush = NULL;
	}
	return own(job, caller_ask(job->caller, node, verb, body, timeout_ms));
}

static void *start_fetch(void *arg, uint32_t timeout_ms)
{
	struct restore_job *job = arg;

	return own(job, caller_fetch_map(job->caller, job->node->id, timeout_ms));
}

static void release_call(void *call)
{
	sim_call_free(call);
}

static bool publish(void *arg, const struct restore_progress *progress)
{
	(void)arg, (void)progress;
	return true;
}

static enum status checkpoint(void *arg, const struct restore_progress *progress, struct backup_error *error)
{
	(void)error;
	((struct restore_job *)arg)->checkpoint = *progress;
	return STATUS_OK;
}

/* False while a call is open. */
static bool take_replies(struct restore_job *job, struct restore_calls *calls)
{
	for (uint32_t i = 0; i < calls->count; i++)
		if (calls->at[i].call != NULL && !((struct sim_call *)calls->at[i].call)->ended)
			return false;
	for (struct restore_reply *reply = calls->at; reply < calls->at + calls->count; reply++) {
		struct sim_call *call = reply->call;

		if (call == NULL)
			continue;
		*reply = (struct restore_reply){ call, call->status, call->message,
			call->value != NULL ? buffer_bytes(call->value) : bytes_of(NULL, 0), call->version,
			call->expires_us, call->home, call->large, call->locked, call->yields };
		job->fenced += call->is_request && call->status == STATUS_ACCESS_DENIED;
		if (call->is_request)
			world_log(job->node->world, "restore of %s: operation %u: %s %s", job->request.source.policy,
				call->spec.operation, status_name(call->status), call->message);
	}
	calls->ended = true;
	return true;
}

/* --- steps --- */

static void start_machine(struct restore_job *job)
{
	struct world *world = job->node->world;
	const struct restore_source *source = &job->request.source;
	struct sim_target *target = world->backups->targets;

	while (strcmp(target->name, source->target) != 0)
		target++;
	job->key = backup_key_policy(&target->master, source->policy);
	job->incarnation = job->node->incarnation;
	job->action = (struct job_action){ .kind = JOB_CONTINUE };
	job->machine = (struct restore_machine){ .request = &job->request,
		.roster = &job->roster,
		.target = backup_target_by_name(&node_map(job->node->node)->backup, source->target)->id,
		.store = backup_memory_open(&target->memory),
		.catalog = &target->catalog,
		.key = &job->key,
		.node = job->node->id,
		.place = &job->node->who.place,
		.encrypts = node_encrypts(job->node->node),
		.scratch = job->scratch,
		.exclusion_scratch = job->exclusion_scratch,
		.seed = prng_next(&world->load),
		.progress = job->checkpoint,
		.port.io = { job, start_request, start_verb, start_fetch, release_call, publish, checkpoint } };
	if (job->machine.store == NULL)
		abort();
}

static bool has_crashed(const struct restore_job *job)
{
	return job->node->node == NULL || job->node->incarnation != job->incarnation;
}

static void end_machine(struct restore_job *job)
{
	const uint64_t *counts = job->machine.progress.counts;
	struct world *world = job->node->world;

	backup_store_close(job->machine.store);
	job->status = job->action.status;
	job->ended = job->status == STATUS_OK || !has_crashed(job);
	world->stats.restored_keys += job->ended ? counts[RESTORE_WRITTEN] : 0;
	world_log(world, "restore of %s: %s, %" PRIu64 " written, %" PRIu64 " excluded, %" PRIu64 " refused: %s",
		job->request.source.policy, status_name(job->status), counts[RESTORE_WRITTEN], counts[RESTORE_EXCLUDED],
		counts[RESTORE_REFUSED],
		job->status == STATUS_OK ? job->machine.progress.cause : job->machine.error.text);
}

static bool may_step(struct restore_job *job)
{
	if (job->pauses_at_refusal && job->machine.progress.counts[RESTORE_REFUSED] > 0)
		return false;
	if (job->action.kind == JOB_AWAIT)
		return take_replies(job, job->action.calls);
	return job->action.kind == JOB_CONTINUE ||
	       (job->action.kind == JOB_PAUSE && job->node->world->now_ns >= job->action.until_ns);
}

static void on_wake(struct world *world, void *arg, uint64_t value, struct buffer *bytes)
{
	struct restore_job *job = arg;

	(void)value, (void)bytes;
	if (job->ended)
		return;
	if (job->action.kind == JOB_FINISHED && job->node->node != NULL)
		start_machine(job);
	while (may_step(job)) {
		job->action = restore_machine_step(&job->machine,
			(struct restore_moment){ world->now_ns,
				world_wall_us(world) + (uint64_t)job->node->wall_error_us, .stop = has_crashed(job) });
		if (job->action.kind == JOB_PAUSE)
			world_at(world, job->action.until_ns, on_wake, job, 0, NULL);
		if (job->action.kind == JOB_FINISHED)
			end_machine(job);
		else
			restore_machine_check(&job->machine);
	}
	if (job->action.kind == JOB_FINISHED && !job->ended)
		world_at(world, world->now_ns + RESTART_POLL_MS * MS_NS, on_wake, job, 0, NULL);
}

/* --- jobs --- */

struct restore_job *restore_job_start(struct world *world, const struct planned_restore *planned, uint32_t part)
{
	struct world_node *node = world_node_by_id(world, planned->roster.parts[part].node);
	struct restore_job *job = malloc(sizeof(*job));

	if (job == NULL || !ARRAY_APPEND(jobs.at, jobs.count, job))
		abort();
	if (jobs.restorers[node->slot] == NULL)
		jobs.restorers[node->slot] = caller_new(world, node->region, &node->who, true);
	*job = (struct restore_job){ .caller = jobs.restorers[node->slot],
		.node = node,
		.request = planned->requests[part],
		.roster = planned->roster,
		.checkpoint.started_us = world_wall_us(world) + (uint64_t)node->wall_error_us,
		.action.kind = JOB_FINISHED };
	snprintf(job->scratch, sizeof(job->scratch), "/restore%u.rows", (unsigned)jobs.count);
	snprintf(job->exclusion_scratch, sizeof(job->exclusion_scratch), "/restore%u.names", (unsigned)jobs.count);
	router_set_restore(job->caller->client.shared.router, job->request.source.version);
	restore_jobs_set_faulty(jobs.faulty);
	world_at(world, world->now_ns, on_wake, job, 0, NULL);
	return job;
}

void restore_job_resume(struct restore_job *job)
{
	job->holds_writes = job->pauses_at_refusal = false;
	caller_release(job->caller, job);
	world_at(job->node->world, job->node->world->now_ns, on_wake, job, 0, NULL);
}

bool restore_job_wait(struct restore_job *job)
{
	struct world *world = job->node->world;
	const uint64_t end_ns = world->now_ns + PATIENCE_S * SECOND_NS;

	while (!job->ended && world_step(world))
		if (world->now_ns > end_ns)
			world_fail(world, "the restore of policy %s does not end", job->request.source.policy);
	return job->ended && job->status == STATUS_OK;
}

void restore_jobs_set_faulty(bool faulty)
{
	jobs.faulty = faulty;
	for (unsigned slot = 0; slot < WORLD_NODES_MAX; slot++)
		if (jobs.restorers[slot] != NULL)
			jobs.restorers[slot]->client.faulty = jobs.restorers[slot]->client.stalls = faulty;
}

void restore_jobs_free(void)
{
	while (jobs.count > 0)
		free(jobs.at[--jobs.count]);
	free(jobs.at);
	memset(&jobs, 0, sizeof(jobs));
}
