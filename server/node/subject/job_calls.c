/* Delivers the calls of a job's phase. A step is sent until it is acknowledged, and a command in the job's own shard is
 * proposed until it enters the log. Either fails if the job makes no progress for too long. */
#include "base/time_units.h"
#include "policy/map/reach.h"
#include "server/node/ledger/moved_rows.h"
#include "server/node/subject/runner.h"
#include "server/node/subject/subject_jobs.h"
#include "server/replica/feed/queue.h"
#include "wire/txn.h"

enum {
	TIMEOUT_MS = 1000,
	RETRY_MS = 5,
	STALL_MS = 8000,
	STALL_COPYING_MS = 30000, /* Once rows have arrived, starting again costs more than waiting. */
	FROZEN_MS = 3000,	  /* In all, whatever the progress. */
	BULK_BYTES_MIN = 32 << 10,
	HEAD_SIZE_MAX = SUBJECT_ROW_KEY_MAX + TXN_PART_HEAD_MAX,
};

static const struct shard_call_rules call_rules = {
	.timeout_ms = TIMEOUT_MS, .pause_ms = RETRY_MS, .shares_hint = true
};

void job_calls_add(struct job *job, struct buffer *data)
{
	assert(job->call_count < JOB_CALLS_MAX);
	job->calls[job->call_count++] = (struct job_call){ .data = data, .attempts.rules = &call_rules };
	subject_jobs_state(job->runner->node)->batch_bytes += buffer_bytes(data).size;
	job->progress_ns = node_now_ns(job->runner->node);
}

void job_calls_clear(struct job *job)
{
	while (job->call_count > 0) {
		struct buffer *data = job->calls[--job->call_count].data;

		subject_jobs_state(job->runner->node)->batch_bytes -= buffer_bytes(data).size;
		buffer_unref(data);
		if (data != NULL) /* Other jobs may be waiting for the memory. */
			subject_jobs_wake(job->runner->node, 0);
	}
}

static bool is_local(const struct job *job)
{
	return job->progress.phase < JOB_PIN || (job->progress.phase == JOB_DELETE_KEYS && !job->updates_index);
}

/* Starts at a random number, so that a reply to an earlier process matches nothing. */
static uint64_t new_number(const struct job *job)
{
	struct node *node = job->runner->node;
	const uint64_t serial = (node_boot(node) >> 16) + ++subject_jobs_state(node)->last_number;

	return serial * RUNNER_BUCKETS + job->hash.low % RUNNER_BUCKETS;
}

/* SR9: a watch reports no copy or leftover, and has a gap where a subject leaves or arrives. It goes by this kind. */
static uint8_t guard_kind(const struct job_progress *progress)
{
	if (progress->only_aliases) /* LH1: the subject stays, so a hold must be able to refuse the deletion. */
		return GUARD_CLIENT;
	if (progress->phase == JOB_LEAVE || progress->phase == JOB_CONCEDE || progress->phase == JOB_BEGIN_ERASE)
		return GUARD_LEAVES;
	return progress->phase == JOB_ABANDON && progress->marker.state == SUBJECT_LEFT ? GUARD_ARRIVES : GUARD_SILENT;
}

/* FQ8: a step with which a subject leaves or arrives carries its name, and the versions of its events rise from home to
 * home through the directory. See feed_check_command() for a step without a name. */
static bool serves_feeds(const struct job *job)
{
	return node_map_in_force(job->runner->node)->feed_count > 0 && !job->progress.only_aliases;
}

/* The command is applied only if neither the marker nor the job row has changed. An erasure may have replaced the
 * job.
 *
 * J9: the command carries the map epoch at which the job was loaded. If the shard's hash range has left and come back
 * since, a scan may have missed rows. */
static void propose(struct job *job, struct job_call *call, const struct subject *subject)
{
	struct node *node = job->runner->node;
	const struct bytes data = buffer_bytes(call->data);
	struct buffer *body = buffer_new(HEAD_SIZE_MAX + data.size);
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	struct packer parts;

	if (body == NULL) {
		job->failed = true;
		return;
	}
	pack_init(&parts, body->data, body->size);
	txn_part_pack(
		&(struct txn_part){ .kind = TXN_EXPECT, .key = buffer_bytes(job->key), .version = job->job_version },
		&parts);
	pack_raw(&parts, data.data, data.size);
	call->number = new_number(job);
	call->attempts.node = node_self(node);
	call->in_flight = true;
	call->resend_ns = UINT64_MAX; /* The driver always reports an outcome. */
	const struct step_origin origin = { node_self(node), job->runner->hosted->group, call->number, STATUS_OK };
	const struct command command = { .kind = COMMAND_TXN,
		.map_epoch = job->map_epoch,
		.value = pack_result(&parts),
		.guard = { .kind = guard_kind(&job->progress),
			.marker = subject_row_key(subject, SUBJECT_ROW_MARKER, key),
			.version = job->marker_version,
			.name = buffer_bytes(serves_feeds(job) ? job->name : NULL),
			.version_floor =
				job->progress.phase == JOB_RELEASE || serves_feeds(job) ? job->answer_version : 0 } };
	if (job->progress.only_aliases) /* Other jobs have one access record, for the subject as a whole. */
		subject_propose_deletion(node, job->runner->hosted, &origin, &command);
	else
		subject_propose(node, job->runner->hosted, &origin, &command);
	buffer_unref(body);
}

static struct leader_hint *hint_for(const struct job *job, uint64_t shard)
{
	return leader_hint_of(job->runner->hints, RUNNER_HINTS, shard);
}

static uint64_t newest_feed(const struct hosted *hosted)
{
	const struct feed_queues *queues = driver_feeds(hosted->driver);

	return queues->count > 0 ? queues->at[queues->count - 1].id : 0;
}

/* Completes the step and returns the shard that takes it, or NULL if the map has none. The probe with which a move
 * begins has no name, because a closed home sends it too. */
static const struct map_shard *address_step(const struct job *job, const struct subject *subject,
	struct message_subject_step *step, uint8_t key[SUBJECT_ROW_KEY_MAX])
{
	const struct hosted *hosted = job->runner->hosted;
	const struct cluster_map *map = node_map_in_force(job->runner->node);
	const struct policy *source = map_policy_find(map, hosted->policy);
	const uint64_t home = job_step(&job->progress, step);

	step->source = hosted->group;
	step->key = subject_row_key(subject, home != 0 ? SUBJECT_ROW_MARKER : SUBJECT_ROW_ENTRY, key);
	if (step->kind == SUBJECT_STEP_COPY || step->kind == SUBJECT_STEP_OPEN)
		step->version = driver_version_max(hosted->driver);
	if (step->kind == SUBJECT_STEP_COPY) {
		step->round = job->round;
		step->home = recovered_homes_last_epoch(&map->recovered_homes);
	}
	if (step->kind == SUBJECT_STEP_OPEN)
		step->home = newest_feed(hosted);
	if (step->kind == SUBJECT_STEP_REMOVE && serves_feeds(job))
		step->version = driver_version_max(hosted->driver);
	/* A10: a probe is an OPEN too, but even a closed home sends it. */
	if (step->kind == SUBJECT_STEP_DISCARD || (job->progress.phase == JOB_OPEN && serves_feeds(job)))
		step->data = buffer_bytes(job->name);
	if (home != 0 && !subject_may_live_in(subject->binding, home))
		return NULL;
	if (step->kind == SUBJECT_STEP_COPY && (source == NULL || policy_is_closed(map, source))) /* A10 */
		return NULL;
	return map_shard_of(map, home != 0 ? home : subject->binding->directory, step->key);
}

static void send_step(struct job *job, struct job_call *call, const struct subject *subject)
{
	struct node *node = job->runner->node;
	struct message message = { .kind = MESSAGE_SUBJECT_STEP };
	struct message_subject_step *step = &message.subject_step;
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	const struct map_shard *shard =
		job->updates_index ? job_aliases_step(job, (uint32_t)(call - job->calls), subject, step, key)
				   : address_step(job, subject, step, key);

	call->resend_ns = node_now_ns(node) + TIMEOUT_MS * MS_NS;
	if (shard == NULL || (call->in_flight && shard_call_is_delivering(node, &call->attempts)))
		return;
	struct leader_hint *hint = hint_for(job, shard->id);
	if (call->in_flight)
		shard_call_timed_out(&call->attempts, hint);
	call->in_flight = false;
	const uint64_t to = shard_call_route(node, &call->attempts, hint, shard);
	if (to == 0)
		return;
	if (step->kind == SUBJECT_STEP_COPY)
		step->data = buffer_bytes(call->data);
	if (call != job->calls) /* J14: a later batch must not recreate a marker that was forgotten. */
		step->until_us = 0;
	if (step->data.size > 0 &&
		!shard_call_record_rows(node, &call->attempts, hint, shard, to, job->runner->hosted, 0)) {
		call->resend_ns = node_now_ns(node) + RETRY_MS * MS_NS;
		return;
	}
	if (call->number == 0) /* Kept, so that a late acknowledgement of an earlier send counts. */
		call->number = new_number(job);
	step->number = call->number;
	call->shard = step->shard = shard->id;
	call->in_flight = true;
	call->resend_ns = node_now_ns(node) + shard_call_timeout_ns(&call->attempts);
	message.bulk = job->progress.phase == JOB_COPY && step->data.size >= BULK_BYTES_MIN;
	shard_call_send(node, &call->attempts, to, &message);
}

static uint64_t deadline_ns(const struct job *job)
{
	const bool rows_arrived = job->progress.phase == JOB_COPY && (job->round > 1 || job->calls[0].acknowledged);

	if (job->progress.phase == JOB_COPY_FROZEN)
		return job->frozen_ns + FROZEN_MS * MS_NS;
	return job->progress_ns + (rows_arrived ? STALL_COPYING_MS : STALL_MS) * MS_NS;
}

static void send_due_calls(struct job *job, const struct subject *subject)
{
	struct node *node = job->runner->node;
	const uint64_t limit_ns = deadline_ns(job);

	if (node_now_ns(node) >= limit_ns) {
		job->failed = true;
		return;
	}
	job->idle_until_ns = limit_ns;
	/* The first batch of a copy's round rewrites the marker, which the others would expect unchanged. */
	for (uint32_t i = 0; i < job->call_count && (i == 0 || is_local(job) || job->calls[0].acknowledged); i++) {
		struct job_call *call = &job->calls[i];

		if (!call->acknowledged && call->resend_ns <= node_now_ns(node))
			(is_local(job) ? propose : send_step)(job, call, subject);
		if (!call->acknowledged && call->resend_ns < job->idle_until_ns)
			job->idle_until_ns = call->resend_ns;
	}
	subject_jobs_wake(node, job->idle_until_ns);
}

bool job_calls_run(struct job *job, const struct subject *subject)
{
	bool acknowledged = true;

	for (uint32_t i = 0; i < job->call_count; i++)
		acknowledged = acknowledged && job->calls[i].acknowledged;
	if (!acknowledged)
		send_due_calls(job, subject);
	return acknowledged;
}

static void answered(struct job *job, struct job_call *call, uint64_t from, const struct message_subject_reply *reply)
{
	struct node *node = job->runner->node;
	const enum job_phase phase = job->progress.phase;
	const bool may_decline =
		phase == JOB_REVOKE || phase == JOB_LOCATE || (phase == JOB_OPEN && job->progress.marker.intact);

	if (reply->status == STATUS_OK || (reply->status == STATUS_END && may_decline)) {
		job->progress.declined = reply->status == STATUS_END;
		call->acknowledged = true;
		job->progress_ns = node_now_ns(node);
		job->answer_version = reply->version;
		if (!is_local(job))
			shard_call_succeeded(&call->attempts, hint_for(job, call->shard), from);
	} else if (is_local(job) && reply->status == STATUS_BUSY) { /* It never entered the log. */
		call->resend_ns = node_now_ns(node) + shard_call_refused(&call->attempts, NULL, from, STATUS_BUSY, 0);
	} else if (is_local(job)) {
		job->failed = true;
	} else if (reply->status == STATUS_NO_SPACE && reply->leader_node != 0 &&
		   (phase == JOB_COPY || phase == JOB_COPY_FROZEN)) {
		job->full_node = reply->leader_node;
		job->failed = true;
	} else if (call->in_flight && call->attempts.node == from) {
		struct leader_hint *hint = hint_for(job, call->shard);

		call->in_flight = false;
		call->resend_ns = node_now_ns(node) +
				  shard_call_refused(&call->attempts, hint, from, reply->status, reply->leader_node);
	}
	job->idle_until_ns = 0;
	subject_jobs_wake(node, 0);
}

/* SO2: only a node of the shard that a step went to can answer it, because call numbers can be guessed. A late reply
 * may come from another node than the one asked last. */
static bool may_answer(const struct job *job, const struct job_call *call, uint64_t from)
{
	const struct node *node = job->runner->node;
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, call->shard);

	if (from == call->attempts.node)
		return true;
	return !is_local(job) && shard != NULL && shard_has_copy_on(shard, from);
}

void subject_reply_received(struct node *node, uint64_t from, const struct message_subject_reply *reply)
{
	const struct hosted *hosted = node_hosted(node, reply->source);
	const struct subject_runner *runner = hosted != NULL ? hosted->subject_runner : NULL;

	if (runner == NULL || runner->buckets == NULL || reply->number == 0)
		return;
	for (struct job *job = runner->buckets[reply->number % RUNNER_BUCKETS]; job != NULL; job = job->next)
		for (uint32_t i = 0; i < job->call_count; i++)
			if (job->calls[i].number == reply->number && !job->calls[i].acknowledged &&
				may_answer(job, &job->calls[i], from))
				answered(job, &job->calls[i], from, reply);
}
