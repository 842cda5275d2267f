/* The admin verbs that start, list and cancel this node's restore jobs. Below feature level 3 they are all that domctl
 * has. From level 3 on they serve dry runs, live progress and a domctl of level 2. See queue.h. */
#include "policy/map/restore_table.h"
#include "server/daemon/listener.h"
#include "server/daemon/restore/outage.h"
#include "server/daemon/restore/queue.h"
#include "server/daemon/server_internal.h"

static enum status start(struct restore_jobs *jobs, struct bytes body, const char **why)
{
	struct restore_request request;
	struct unpacker unpacker;

	unpack_init(&unpacker, body);
	restore_request_decode(&unpacker, &request);
	history_ids_decode(&unpacker, &request.ancestors);
	*why = "the request is malformed; check that domctl and the node have the same version";
	if (!unpack_end(&unpacker))
		return STATUS_INVALID;
	if (restore_queue_find(jobs, &request) != NULL)
		return STATUS_OK;
	*why = "this node has too many restore jobs; wait for some, or run `domctl restore cancel`";
	struct job_entry *entry = restore_queue_add(jobs, &request, 0);
	if (entry == NULL)
		return STATUS_BUSY;
	*why = "cannot record the restore in the node's data directory; check its free space";
	if (restore_queue_store(jobs, entry))
		return STATUS_OK;
	restore_queue_drop(jobs, entry);
	return STATUS_BUSY;
}

/* A STATUS or CANCEL. */
struct query {
	uint64_t id;   /* 0: every restore. */
	bool own_jobs; /* RESTORE_OWN_JOBS */
	bool brief;    /* Without rehashes. */
};

static bool matches(const struct job_entry *entry, uint64_t id)
{
	return id == 0 ? entry->job.request.mode == RESTORE_WRITE || entry->job.epoch != 0
		       : entry->job.request.id == id;
}

/* At level 3 meta learns of it from the jobs' reports. */
static void cancel(struct restore_jobs *jobs, uint64_t id)
{
	for (struct job_entry *entry = NULL; (entry = restore_queue_next(jobs, entry)) != NULL;)
		if (matches(entry, id))
			restore_queue_cancel(entry);
	restore_jobs_map_changed(jobs);
}

static void encode_part(struct restore_jobs *jobs, const struct restore_record *record, const struct restore_task *task,
	struct packer *packer)
{
	struct restore_request request = restore_task_request(record, task);
	struct restore_progress progress = task->progress;

	request.mode = RESTORE_WRITE;
	struct job_entry *entry = restore_has_ended(&progress) ? NULL : restore_queue_find(jobs, &request);
	if (entry != NULL && entry->assigned) {
		pthread_mutex_lock(&entry->job.gate.lock);
		progress = restore_outage_progress(&entry->job);
		pthread_mutex_unlock(&entry->job.gate.lock);
	}
	if (restore_has_ended(&progress) && !restore_has_ended(&task->progress)) { /* Only the record ends a part. */
		progress.state = RESTORE_RUNNING;
		progress.ended_us = 0;
	}
	restore_request_encode(&request, packer);
	restore_progress_encode(&progress, packer);
	pack_bytes(packer, bytes_of(NULL, 0));
}

static void encode_parts(struct restore_jobs *jobs, uint64_t id, struct packer *packer)
{
	const struct cluster_map *map = node_map(jobs->server->node);
	const struct restore_table *table = map->restores;

	for (const struct restore_record *record = table->records; record < table->records + table->count; record++) {
		const struct restore_task *tasks = restore_tasks_of(table, record);

		for (uint32_t i = 0; (id == 0 || id == record->request.id) && i < record->task_count; i++)
			if (restore_task_speaker(map, &tasks[i]) == node_id(jobs->server->node))
				encode_part(jobs, record, &tasks[i], packer);
	}
}

static bool is_recorded(const struct restore_table *table, const struct restore_job *job)
{
	return job->epoch != 0 || (job->request.mode == RESTORE_WRITE &&
					  restore_task_find(table, restore_record_find(table, job->request.id),
						  job->request.source.policy));
}

static void encode_jobs(struct restore_jobs *jobs, struct query query, struct packer *packer)
{
	const struct restore_table *table = node_map(jobs->server->node)->restores;

	if (!query.own_jobs)
		encode_parts(jobs, query.id, packer);
	for (struct job_entry *entry = NULL; (entry = restore_queue_next(jobs, entry)) != NULL;) {
		if (!matches(entry, query.id) || (!query.own_jobs && is_recorded(table, &entry->job)))
			continue;
		restore_request_encode(&entry->job.request, packer);
		pthread_mutex_lock(&entry->job.gate.lock);
		const struct restore_progress progress = restore_outage_progress(&entry->job);

		restore_progress_encode(&progress, packer);
		pack_bytes(packer, buffer_bytes(query.brief ? NULL : entry->job.rehashes));
		pthread_mutex_unlock(&entry->job.gate.lock);
	}
}

/* NULL: out of memory. The threads can lengthen the answer between two passes. */
static struct buffer *describe(struct restore_jobs *jobs, struct query query)
{
	struct packer packer = { 0 };

	for (;;) {
		struct buffer *answer = buffer_new(packer.size + RESTORE_CAUSE_MAX);

		if (answer == NULL)
			return NULL;
		pack_init(&packer, answer->data, answer->size);
		encode_jobs(jobs, query, &packer);
		if (!packer.overflow) {
			answer->size = packer.size;
			return answer;
		}
		buffer_unref(answer);
	}
}

struct buffer *restore_jobs_describe(struct restore_jobs *jobs)
{
	return describe(jobs, (struct query){ .own_jobs = true, .brief = true });
}

bool restore_jobs_requested(
	struct restore_jobs *jobs, uint64_t connection, const struct peer_identity *who, const struct message *message)
{
	if (message->kind != MESSAGE_ADMIN)
		return false;
	const bool starts = bytes_equal(message->admin.verb, bytes_text(RESTORE_VERB_START));
	const bool cancels = bytes_equal(message->admin.verb, bytes_text(RESTORE_VERB_CANCEL));
	if (!starts && !cancels && !bytes_equal(message->admin.verb, bytes_text(RESTORE_VERB_STATUS)))
		return false;
	const struct cluster_map *map = node_map(jobs->server->node);
	struct message reply = { .kind = MESSAGE_REPLY, .request = message->request, .reply.map_epoch = map->epoch };
	struct buffer *answer = NULL;
	struct unpacker unpacker;
	const char *why = "the request is malformed";
	enum status status = STATUS_INVALID;

	unpack_init(&unpacker, message->admin.body);
	struct query query = { .id = unpack_u64(&unpacker) };
	query.own_jobs = !unpack_end(&unpacker);
	unpacker.bad |= query.own_jobs && unpack_u8(&unpacker) != RESTORE_OWN_JOBS;
	if (who->role != PEER_ADMIN) {
		status = STATUS_DENIED;
		why = "only an administrator can restore a backup; use an admin certificate";
	} else if (starts && (map->epoch == 0 || !map_feature(map, FEATURE_BACKUP))) {
		why = "a restore needs feature level 2; run `domctl cluster upgrade finalize`";
	} else if (starts) {
		status = start(jobs, message->admin.body, &why);
	} else if (unpack_end(&unpacker)) {
		if (cancels)
			cancel(jobs, query.id);
		answer = describe(jobs, query);
		status = answer != NULL ? STATUS_OK : STATUS_BUSY;
		why = "this node is out of memory";
	}
	reply.reply.status = (uint32_t)status;
	reply.reply.detail = status == STATUS_OK ? buffer_bytes(answer) : bytes_text(why);
	listener_reply(jobs->server->listener, connection, &reply);
	buffer_unref(answer);
	return true;
}
