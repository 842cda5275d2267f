/* See run.h. Drives the job's state machine (machine.h) with an embedded client and the real clocks. Blocks. */
#include "server/daemon/restore/run.h"

#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/random.h"
#include "client/admin.h"
#include "server/daemon/restore/outage.h"

enum { PAUSE_MAX_US = 50000 }; /* Then it looks for a stop. */

static void *start_request(void *arg, const struct restore_call *request)
{
	struct restore_gate *gate = &((struct restore_job *)arg)->gate;

	pthread_mutex_lock(&gate->lock);
	dom_call *call = gate->client != NULL ? client_restore_call(gate->client, request) : NULL;
	pthread_mutex_unlock(&gate->lock);
	return call;
}

static void *start_verb(void *arg, uint64_t node, const char *verb, struct bytes body, uint32_t timeout_ms)
{
	struct restore_gate *gate = &((struct restore_job *)arg)->gate;

	pthread_mutex_lock(&gate->lock);
	dom_call *call = gate->client != NULL ? client_admin(gate->client, node, verb, body, timeout_ms) : NULL;
	pthread_mutex_unlock(&gate->lock);
	return call;
}

static void *start_fetch(void *arg, uint32_t timeout_ms)
{
	struct restore_gate *gate = &((struct restore_job *)arg)->gate;

	pthread_mutex_lock(&gate->lock);
	dom_call *call = gate->client != NULL ? client_map_of(gate->client, gate->node, timeout_ms) : NULL;
	pthread_mutex_unlock(&gate->lock);
	return call;
}

static void release_call(void *call)
{
	dom_call_free(call);
}

static bool publish(void *arg, const struct restore_progress *progress)
{
	struct restore_job *job = arg;

	pthread_mutex_lock(&job->gate.lock);
	job->progress = *progress;
	pthread_mutex_unlock(&job->gate.lock);
	return !job->gate.stop;
}

static enum status checkpoint(void *arg, const struct restore_progress *progress, struct backup_error *error)
{
	struct restore_job *job = arg;

	(void)publish(job, progress);
	const enum status status = restore_file_store(job, progress);

	if (status != STATUS_OK)
		return backup_fail(error, status, "cannot write to %s: %s", job->dir, status_text(status));
	return STATUS_OK;
}

struct restore_io restore_job_io(struct restore_job *job)
{
	return (struct restore_io){ job, start_request, start_verb, start_fetch, release_call, publish, checkpoint };
}

static void await_reply(struct restore_reply *reply)
{
	dom_call *call = reply->call;

	reply->status = (enum status)dom_call_wait(call);
	reply->message = dom_call_message(call);
	reply->value = client_restore_value(call);
	reply->version = dom_call_version(call, 0);
	reply->expires_us = (uint64_t)dom_call_expires_ms(call, 0) * 1000;
	reply->large = dom_call_is_large(call, 0);
	reply->home = reply->status == STATUS_POLICY_MISMATCH ? client_restore_home(call) : 0;
	reply->locked = reply->status == STATUS_QUORUM_UNAVAILABLE && client_restore_met_lock(call);
	reply->yields = reply->status == STATUS_OK && dom_call_more(call);
}

struct restore_moment restore_job_wait(const struct restore_job *job, struct job_action action)
{
	if (action.kind == JOB_AWAIT) {
		for (uint32_t i = 0; i < action.calls->count; i++)
			if (action.calls->at[i].call != NULL)
				await_reply(&action.calls->at[i]);
		action.calls->ended = true;
	} else if (action.kind == JOB_PAUSE) {
		const uint64_t now_ns = clock_boot_ns();
		const uint64_t left_us = action.until_ns > now_ns ? (action.until_ns - now_ns) / 1000 + 1 : 0;

		usleep(left_us < PAUSE_MAX_US ? (useconds_t)left_us : PAUSE_MAX_US);
	}
	return (struct restore_moment){ clock_boot_ns(), clock_wall_us(), job->gate.resumed_ns, job->gate.stop };
}

static enum status drive(const struct restore_job *job, struct restore_machine *machine)
{
	struct job_action action = { .kind = JOB_CONTINUE };

	if (machine->store == NULL)
		return backup_no_memory(&machine->error);
	if (random_bytes(&machine->seed, sizeof(machine->seed)) != STATUS_OK)
		return backup_fail(&machine->error, STATUS_IO, "cannot get random bytes from the kernel");
	while (action.kind != JOB_FINISHED)
		action = restore_machine_step(machine, restore_job_wait(job, action));
	return action.status;
}

static void record_outcome(struct restore_job *job, struct restore_machine *machine, enum status status)
{
	struct restore_progress *progress = &machine->progress;

	progress->ended_us = clock_wall_us();
	if (status == STATUS_OK) {
		progress->state = RESTORE_COMPLETE;
		progress->done = progress->total;
	} else if (job->cancelled) {
		progress->state = RESTORE_CANCELLED;
		snprintf(progress->cause, sizeof(progress->cause), "it was cancelled");
	} else {
		progress->state = RESTORE_FAILED;
		progress->status = (uint8_t)status;
		snprintf(progress->cause, sizeof(progress->cause), "%s", machine->error.text);
	}
	const enum status stored = restore_file_store(job, progress);

	if (stored != STATUS_OK)
		log_warn("cannot record the end of a restore; it will run again after a restart",
			LOG_H("restore", job->request.id), LOG_S("status", status_text(stored)));
	(void)publish(job, progress);
}

void *restore_run(void *arg)
{
	struct restore_job *job = arg;
	struct restore_machine machine = { .request = &job->request,
		.roster = job->roster,
		.target = job->target,
		.store = restore_outage_store_open(job),
		.catalog = &job->access->catalog,
		.key = &job->access->policy,
		.node = job->gate.node,
		.place = &job->place,
		.encrypts = job->encrypts,
		.data_keys = job->data_keys,
		.scratch = job->scratch,
		.exclusion_scratch = job->exclusion_scratch,
		.progress = job->progress,
		.port.io = restore_job_io(job) };

	backup_cancel_thread_on(&job->gate.stop);
	const enum status status = drive(job, &machine);

	backup_store_close(machine.store);
	pthread_mutex_lock(&job->gate.lock);
	job->rehashes = machine.rehashes;
	pthread_mutex_unlock(&job->gate.lock);
	if (status == STATUS_OK || !job->gate.stop || job->cancelled) /* Otherwise the node is stopping. */
		record_outcome(job, &machine, status);
	return NULL;
}
