/* The access log's job on the block pool: it writes UNFORWARDED and buffered chunks, trims, writes a checkpoint and
 * loads segments for auditors, in that order, so that an auditor sees every record that was buffered when it asked. */
#include <stdlib.h>

#include "base/log.h"
#include "server/node/access_log/internal.h"
#include "server/node/health/damage.h"
#include "server/node/health/file_check.h"
#include "server/node/node_job.h"

static const uint64_t REENCRYPT_RETRY_NS = UINT64_C(30000000000);
static const uint64_t CHECK_STEP_NS = 250 * MS_NS; /* Between two segments, so a check reads about 4 MiB/s. */

struct log_work {
	struct policy_log *log;
	struct log_append append; /* Nothing is written if its count is 0. */
	struct bytes *bodies;
	size_t chunks, written;
	bool removes; /* Deletes the whole log, which has expired. */
	bool copies;  /* Loads the segment that holds copy_from. */
	uint64_t copy_from;
	struct log_segment segment;
	enum status status;
};

struct writer_job {
	struct pool_job pool;
	const char *data;
	struct buffer *unforwarded; /* The new content of UNFORWARDED; NULL if it stays. */
	enum status unforwarded_status;
	struct anchor_work anchor;
	struct list fetches;
	const struct log_store **stores; /* Those that a checkpoint names. */
	uint32_t store_count;
	struct log_store *outdated; /* Has segments that lack the active data key; may be NULL. */
	enum status reencrypted;
	struct log_store *checked; /* One of its segments is checked for damage; may be NULL. */
	uint64_t checked_policy;
	bool check_ended; /* It had no segment left. */
	uint32_t count;
	struct log_work work[];
};

/* A node outside the policy's places writes no records. It hands over those that it has, then deletes them. */
static bool plan_departure(const struct node *node, struct log_work *work)
{
	const struct policy_log *log = work->log;
	const struct log_forwarding *forwarding = &log->forwarding;

	if (log->stored.state == 0)
		return false;
	if (log->stored.state != LOG_AWAY)
		return true;
	if (!log->has_records)
		return false;
	work->append.header.handed_over = forwarding->copied && log->chunk_count == 0;
	work->append.trim_all = work->append.header.handed_over || node_time(node).wall_us >= forwarding->evict_at_us;
	work->copies = !work->append.trim_all && !forwarding->copied && log->chunk_count == 0;
	work->copy_from = forwarding->copy_from;
	return work->append.trim_all;
}

static bool needs_block(const struct node *node, const struct policy_log *log, uint8_t state)
{
	if (log->chunk_count > 0 || (state == LOG_OPEN && !log->ready))
		return true;
	return log->stored.state != 0 && !log_awaits_expiry(node, log) &&
	       (log->stored.state != state || log->stored.keep_s != log->keep_s ||
		       log->stored.size_mib != log->size_mib ||
		       log_store_expiry_us(log->store, log->keep_s) <= node_time(node).wall_us);
}

/* Returns whether there is anything to do. */
static bool plan_log(const struct node *node, struct policy_log *log, uint8_t state, struct log_work *work)
{
	static const struct bytes empty_body;
	const uint64_t epoch = access_logs_state(node)->map_epoch;

	*work = (struct log_work){ .log = log, .removes = log_may_be_removed(node, log) };
	if (work->removes)
		return true;
	work->append.header = (struct log_header){ /* The node's time is stale after direct reads. */
		.time_us = node_time(node).wall_us + (node_clock_ns(node) - node_now_ns(node)) / 1000,
		.map_epoch = epoch > log->stored.map_epoch ? epoch : log->stored.map_epoch,
		.keep_s = log->keep_s,
		.size_mib = log->size_mib,
		.state = state,
		.handed_over = log->stored.handed_over && !log->has_records && state == LOG_AWAY
	};
	if (!(state == LOG_AWAY ? plan_departure(node, work) : needs_block(node, log, state)))
		return work->copies;
	work->append.bodies = &empty_body;
	work->append.count = 1;
	if (state == LOG_AWAY || log->chunk_count == 0)
		return true;
	work->bodies = calloc(log->chunk_count, sizeof(*work->bodies));
	if (work->bodies == NULL) {
		work->append.count = 0;
		return false;
	}
	LIST_EACH_SAFE(link, &log->chunks)
	{
		struct log_chunk *chunk = LIST_ENTRY(link, struct log_chunk, link);

		chunk->sealed = true;
		work->bodies[work->chunks++] = pack_result(&chunk->encoder.body);
	}
	work->append.bodies = work->bodies;
	work->append.count = work->chunks;
	return true;
}

static void run_log(struct log_work *work)
{
	if (work->append.count > 0)
		work->status = log_store_append(work->log->store, &work->append, &work->written);
	else if (work->removes)
		work->status = log_store_remove(work->log->store);
	else if (work->copies)
		work->status = log_store_load(work->log->store, work->copy_from, 0, &work->segment);
}

static void report_status(struct policy_log *log, enum status status)
{
	if (status != STATUS_OK && !log->failing)
		log_error("cannot write an access log", LOG_U("policy", log->policy),
			LOG_S("status", status_name(status)),
			LOG_S("effect", "the policy's requests are refused once its buffer is full"));
	if (status == STATUS_OK && log->failing)
		log_info("an access log can be written again", LOG_U("policy", log->policy));
	log->failing = status != STATUS_OK;
}

static void report_write(struct node *node, enum status status)
{
	if (status == STATUS_OK)
		damage_repaired(node, DAMAGE_ACCESS_LOG, 0);
	else if (status == STATUS_IO)
		damage_found(node, &(struct damage){ .part = DAMAGE_ACCESS_LOG,
					   .cause = DAMAGE_WRITE_FAILED,
					   .detail = "a write or sync failed; the records are written again" });
}

static void finish_log(struct node *node, struct log_work *work)
{
	struct policy_log *log = work->log;

	if (work->append.count > 0 && (work->status != STATUS_OK || log->failing))
		report_write(node, work->status);
	if (work->append.count > 0 || work->copies || work->removes)
		report_status(log, work->status);
	for (size_t i = 0; i < work->chunks && i < work->written; i++) {
		forward_acknowledge(node, log, LIST_ENTRY(list_first(&log->chunks), struct log_chunk, link));
		policy_log_release_chunk(log);
	}
	free(work->bodies);
	if (work->copies && work->status == STATUS_OK && log->state == LOG_AWAY)
		forward_copy(node, log, &work->segment);
	buffer_unref(work->segment.bytes);
	log->stored_size = log_store_size(log->store);
	if (work->removes && work->status == STATUS_OK) {
		log->stored = (struct log_header){ 0 };
		log->has_records = false;
		log->omitted_from = 0;
	}
	if (work->written == 0)
		return;
	log->stored = log_store_last(log->store)->header;
	log->has_records = !log_store_is_empty(log->store);
	log->ready = log->state == LOG_OPEN && log->stored.state == LOG_OPEN;
	access_logs_state(node)->anchoring.stale = true;
	if (work->append.trim_all && !log->stored.handed_over)
		log_warn("deleted an access log that no permitted node took in time", LOG_U("policy", log->policy));
	if (log->state == LOG_AWAY)
		logs_wake(node, node_now_ns(node));
}

static enum status job_run(void *arg)
{
	struct writer_job *job = arg;

	if (job->unforwarded != NULL)
		job->unforwarded_status = unforwarded_run(job->data, job->unforwarded);
	for (uint32_t i = 0; i < job->count; i++)
		run_log(&job->work[i]);
	anchor_run(&job->anchor, job->stores, job->store_count);
	LIST_EACH_SAFE(link, &job->fetches)
	{
		verbs_run_fetch(LIST_ENTRY(link, struct log_fetch, link));
	}
	if (job->outdated != NULL)
		job->reencrypted = log_store_reencrypt(job->outdated);
	if (job->checked != NULL)
		job->check_ended = !log_store_check_next(job->checked);
	return STATUS_OK; /* Each part has its own status. */
}

static void plan_check(const struct node *node, struct writer_job *job)
{
	const struct access_logs *logs = access_logs_state(node);
	const struct policy_log *log = logs->check_at < logs->count ? logs->logs[logs->check_at] : NULL;

	if (node_now_ns(node) < logs->check_ns)
		return;
	job->checked = log != NULL ? log->store : logs->anchoring.store;
	job->checked_policy = log != NULL ? log->policy : CHECKPOINT_LOG;
}

static void finish_check(struct node *node, const struct writer_job *job)
{
	struct access_logs *logs = access_logs_state(node);
	const bool round_ended = job->check_ended && job->checked_policy == CHECKPOINT_LOG;

	logs_report_damage(node, job->checked, job->checked_policy);
	logs->check_at = round_ended ? 0 : logs->check_at + job->check_ended;
	logs->check_ns = node_now_ns(node) + (round_ended ? FILE_CHECK_PAUSE_NS : CHECK_STEP_NS);
	if (!round_ended)
		logs_wake(node, logs->check_ns);
}

static void job_done(void *arg)
{
	struct writer_job *job = arg;
	struct node *node = job->pool.node;

	if (job->unforwarded != NULL)
		unforwarded_finish(node, job->unforwarded, job->unforwarded_status);
	for (uint32_t i = 0; i < job->count; i++)
		finish_log(node, &job->work[i]);
	if (job->anchor.checkpoint)
		report_write(node, job->anchor.status);
	anchor_finish(node, &job->anchor);
	if (job->checked != NULL)
		finish_check(node, job);
	if (job->reencrypted != STATUS_OK)
		log_warn("cannot encrypt an access log with the active key",
			LOG_S("status", status_name(job->reencrypted)));
	if (job->outdated != NULL)
		access_logs_state(node)->reencrypt_ns =
			node_now_ns(node) + (job->reencrypted == STATUS_OK ? 0 : REENCRYPT_RETRY_NS);
	LIST_EACH_SAFE(link, &job->fetches)
	verbs_answer_fetch(node, LIST_ENTRY(link, struct log_fetch, link));
	free(job->stores);
	free(job);
	access_logs_state(node)->busy = false;
	node_flush_wanted(node);
}

static const struct pool_job_type job_type = { .run = job_run, .done = job_done };

static struct log_store *find_outdated(const struct node *node)
{
	const struct access_logs *logs = access_logs_state(node);

	if (node_now_ns(node) < logs->reencrypt_ns)
		return NULL;
	for (uint32_t i = 0; i < logs->count; i++)
		if (log_store_reencrypt_due(logs->logs[i]->store))
			return logs->logs[i]->store;
	return log_store_reencrypt_due(logs->anchoring.store) ? logs->anchoring.store : NULL;
}

void writer_start(struct node *node)
{
	struct access_logs *logs = access_logs_state(node);
	struct writer_job *job = calloc(1, sizeof(*job) + logs->count * sizeof(job->work[0]));
	const struct log_store **stores = calloc(logs->count + 1, sizeof(const struct log_store *));
	bool needed = job != NULL && stores != NULL;

	if (needed) {
		job->stores = stores;
		for (uint32_t i = 0; i < logs->count; i++)
			log_update_expiry(node, logs->logs[i]);
		job->outdated = find_outdated(node);
		needed = anchor_plan(node, &job->anchor) || !list_empty(&logs->fetches) || job->outdated != NULL;
		plan_check(node, job);
		needed |= job->checked != NULL;
		job->data = node_data_path(node);
		job->unforwarded = unforwarded_plan(node);
		needed |= job->unforwarded != NULL;
		for (; job->count < logs->count; job->count++) {
			struct policy_log *log = logs->logs[job->count];

			if (log->omitted_from == 0)
				stores[job->store_count++] = log->store;
			needed |= plan_log(node, log, log->state, &job->work[job->count]);
		}
	}
	if (!needed) {
		free(stores);
		free(job);
		return;
	}
	list_init(&job->fetches);
	while (!list_empty(&logs->fetches))
		list_push_back(&job->fetches, list_pop_front(&logs->fetches));
	logs->busy = true;
	node_job_start(&job->pool, node, NULL, &job_type, job);
}

/* Only the last block may say LOG_CLOSED, so it follows the records in a write of its own. */
void writer_close(struct node *node)
{
	const struct access_logs *logs = access_logs_state(node);
	struct log_work work;

	if (logs->busy || node_failed(node))
		return;
	for (uint32_t i = 0; i < logs->count; i++) {
		struct policy_log *log = logs->logs[i];

		if (log->state == LOG_AWAY && log->chunk_count > 0)
			log_warn("access records that no permitted node has taken are lost",
				LOG_U("policy", log->policy));
		if (log->state == LOG_AWAY || log->omitted_from != 0 || !plan_log(node, log, log->state, &work))
			work = (struct log_work){ .log = log };
		run_log(&work);
		free(work.bodies);
		if (work.status != STATUS_OK || work.chunks < log->chunk_count || log->state != LOG_OPEN ||
			log->dropped_ms != 0)
			continue;
		while (log->chunk_count > 0)
			policy_log_release_chunk(log);
		if (plan_log(node, log, LOG_CLOSED, &work))
			run_log(&work);
	}
	unforwarded_close(node);
}
