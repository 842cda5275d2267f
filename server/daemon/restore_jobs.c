/* See restore_jobs.h. The directory restore/ exists only on a node that has run a job. A timer runs only while a job
 * is queued, running or unsettled. */
#define _GNU_SOURCE /* pthread_timedjoin_np */
#include "server/daemon/restore_jobs.h"

#include <event2/event.h>
#include <stdio.h>

#include "base/list.h"
#include "base/log.h"
#include "server/daemon/listener.h"
#include "server/daemon/own_client.h"
#include "server/daemon/restore_run.h"
#include "server/daemon/server_internal.h"
#include "server/daemon/worker_thread.h"
#include "server/node/backup/restore.h"
#include "storage/backup/scratch.h"

enum {
	RUNNING_MAX = 3,
	JOBS_MAX = 2 * MAP_POLICIES_MAX + 48,
	TICK_MS = 20,
	IDLE_TICK_MS = 500, /* While jobs only wait for their next attempt to settle. */
	SETTLE_PAUSE_MIN_S = 2,
	SETTLE_PAUSE_MAX_S = 600,
	KEY_WAIT_S =
		60, /* How long a resumed job waits for the map and the keys, since its peers may be starting too. */
	STOP_WAIT_S = 3,
	CHECK_KEPT_S = 3600,
	WRITE_KEPT_S = 7 * 24 * 3600,
};

struct job_entry {
	struct list link;
	struct restore_job job;
	bool active; /* Queued or unsettled, or its thread has not been joined. */
	bool ended;  /* Only settling may be left. */
	int slot;    /* Its position in `running`; -1 if it has no thread. */
	pthread_t thread;
	uint64_t patient_until_ns;   /* Until then, a failure to open its target is retried. */
	uint64_t settle_ns, pause_s; /* The next attempt to settle, and the pause before it. */
};

struct restore_jobs {
	struct server *server;
	char dir[DISK_PATH_MAX - 32];
	struct list all; /* Oldest first. */
	size_t count;
	struct job_entry *running[RUNNING_MAX];
	struct event *timer;
	bool stopping;
};

static struct job_entry *entry_at(const struct restore_jobs *jobs, struct list *link)
{
	assert(link != NULL);
	return link == &jobs->all ? NULL : LIST_ENTRY(link, struct job_entry, link);
}

static struct job_entry *next_entry(const struct restore_jobs *jobs, const struct job_entry *entry)
{
	return entry_at(jobs, entry != NULL ? entry->link.next : jobs->all.next);
}

static void wake(struct restore_jobs *jobs, unsigned delay_ms)
{
	const struct timeval delay = { 0, (suseconds_t)delay_ms * 1000 };

	event_add(jobs->timer, &delay);
}

static struct job_entry *add(
	struct restore_jobs *jobs, const struct restore_request *request, const struct restore_progress *progress)
{
	struct job_entry *entry = calloc(1, sizeof(*entry));

	if (entry == NULL)
		return NULL;
	entry->job.request = *request;
	entry->job.progress = *progress;
	entry->job.place = jobs->server->config.place;
	snprintf(entry->job.dir, sizeof(entry->job.dir), "%s", jobs->dir);
	pthread_mutex_init(&entry->job.gate.lock, NULL);
	entry->ended = restore_has_ended(progress);
	entry->active = !entry->ended;
	entry->slot = -1;
	list_init(&entry->link);
	list_push_back(&jobs->all, &entry->link);
	jobs->count++;
	if (entry->active && request->mode == RESTORE_WRITE)
		node_restore_set_writing(server_node(jobs->server), true);
	wake(jobs, 0);
	return entry;
}

static void drop(struct restore_jobs *jobs, struct job_entry *entry)
{
	list_remove(&entry->link);
	jobs->count--;
	backup_access_close(entry->job.access);
	buffer_unref(entry->job.rehashes);
	free(entry->job.written.versions);
	pthread_mutex_destroy(&entry->job.gate.lock);
	free(entry);
}

static void log_end(const struct restore_job *job)
{
	const struct restore_progress *progress = &job->progress;

	if (progress->state == RESTORE_FAILED)
		log_warn("restore failed", LOG_H("restore", job->request.id),
			LOG_S("policy", job->request.source.policy), LOG_S("cause", progress->cause));
	else if (job->request.mode == RESTORE_WRITE)
		log_info("restore ended", LOG_H("restore", job->request.id),
			LOG_S("policy", job->request.source.policy),
			LOG_B("cancelled", progress->state == RESTORE_CANCELLED),
			LOG_U("written", progress->counts[RESTORE_WRITTEN]),
			LOG_U("replaced", progress->counts[RESTORE_REPLACED]));
}

/* --- the queue ---------------------------------------------------------------------------------------------- */

/* E9: an unsettled job stays active for as long as its record is kept. */
static void after_attempt(struct job_entry *entry)
{
	const struct node_time time = server_time();

	backup_access_close(entry->job.access);
	entry->job.access = NULL;
	entry->ended = true;
	entry->active =
		entry->job.unsettled && time.wall_us < entry->job.progress.ended_us + UINT64_C(1000000) * WRITE_KEPT_S;
	entry->pause_s = entry->pause_s == 0 ? SETTLE_PAUSE_MIN_S : entry->pause_s * 3 / 2;
	entry->pause_s = entry->pause_s < SETTLE_PAUSE_MAX_S ? entry->pause_s : SETTLE_PAUSE_MAX_S;
	entry->settle_ns = time.now_ns + UINT64_C(1000000000) * entry->pause_s;
	if (!entry->active) {
		free(entry->job.written.versions);
		entry->job.written = (struct restore_written){ 0 };
	}
}

static void end_queued(struct job_entry *entry, enum status status, const char *cause)
{
	struct restore_progress *progress = &entry->job.progress;

	if (entry->ended) {
		after_attempt(entry);
		return;
	}
	progress->state = status == STATUS_CANCELLED ? RESTORE_CANCELLED : RESTORE_FAILED;
	progress->status = (uint8_t)status;
	progress->ended_us = server_time().wall_us;
	snprintf(progress->cause, sizeof(progress->cause), "%s", cause);
	restore_job_warn(&entry->job, progress);
	after_attempt(entry);
	if (restore_file_store(&entry->job, progress) != STATUS_OK)
		log_warn("cannot record the end of a queued restore", LOG_H("restore", entry->job.request.id));
	log_end(&entry->job);
}

static void name_scratch(const struct restore_jobs *jobs, int slot, char path[DISK_PATH_MAX])
{
	snprintf(path, DISK_PATH_MAX, "%s/scratch-%d", jobs->dir, slot);
}

static void launch(struct restore_jobs *jobs, struct job_entry *entry, int slot)
{
	struct server *server = jobs->server;
	struct restore_job *job = &entry->job;
	struct backup_error error;
	const struct node_time time = server_time();
	const enum status status = node_restore_begin(server_node(server), &job->request, time, &job->access, &error);

	server_after(server);
	if (status == STATUS_BUSY || (status != STATUS_OK && time.now_ns < entry->patient_until_ns))
		return;
	if (status != STATUS_OK) {
		end_queued(entry, status, error.text);
		return;
	}
	name_scratch(jobs, slot, job->scratch);
	job->gate.client = own_client_restorer(server, job->request.source.version);
	job->gate.stop = false;
	job->target = backup_target_by_name(&node_map(server->node)->backup, job->request.source.target)->id;
	if (!entry->ended)
		job->progress.state = RESTORE_RUNNING;
	name_scratch(jobs, RUNNING_MAX + slot, job->exclusion_scratch);
	if (disk_make_dir(job->scratch) != STATUS_OK || disk_make_dir(job->exclusion_scratch) != STATUS_OK) {
		end_queued(entry, STATUS_IO, "cannot create scratch space in the node's data directory");
	} else if (job->gate.client == NULL || !worker_thread_start(&entry->thread, restore_run, job)) {
		end_queued(entry, STATUS_NO_MEMORY, "cannot start a thread; check the node's memory and thread limits");
	} else {
		entry->slot = slot;
		jobs->running[slot] = entry;
	}
}

static void reap(struct restore_jobs *jobs, struct job_entry *entry)
{
	if (entry == NULL || pthread_tryjoin_np(entry->thread, NULL) != 0)
		return;
	jobs->running[entry->slot] = NULL;
	entry->slot = -1;
	after_attempt(entry);
	log_end(&entry->job);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct restore_jobs *jobs = arg;
	const bool ready = !jobs->stopping && node_map(jobs->server->node)->epoch != 0;
	const uint64_t now_ns = server_time().now_ns;
	bool active = false, waiting = false, writing = false;
	int slot = 0;

	(void)fd;
	(void)what;
	for (int i = 0; i < RUNNING_MAX; i++) {
		reap(jobs, jobs->running[i]);
	}
	for (struct job_entry *entry = NULL; (entry = next_entry(jobs, entry)) != NULL;) {
		while (slot < RUNNING_MAX && jobs->running[slot] != NULL) {
			slot++;
		}
		writing = writing || (!entry->ended && entry->job.request.mode == RESTORE_WRITE);
		if (entry->active && now_ns < entry->settle_ns) {
			waiting = true;
			continue;
		}
		if (ready && entry->active && entry->slot < 0 && slot < RUNNING_MAX)
			launch(jobs, entry, slot);
		active = active || entry->active;
	}
	node_restore_set_writing(server_node(jobs->server), writing);
	if (active || waiting)
		wake(jobs, active ? TICK_MS : IDLE_TICK_MS);
}

/* Drops ended jobs that are old, or that keep a new one out. */
static void forget_ended(struct restore_jobs *jobs)
{
	const uint64_t now_us = server_time().wall_us;

	for (struct job_entry *entry = entry_at(jobs, jobs->all.next), *next; entry != NULL; entry = next) {
		const uint64_t kept_s = entry->job.request.mode == RESTORE_WRITE ? WRITE_KEPT_S : CHECK_KEPT_S;

		next = entry_at(jobs, entry->link.next);
		if (!entry->active &&
			(jobs->count >= JOBS_MAX || entry->job.progress.ended_us + kept_s * 1000000 < now_us) &&
			restore_file_remove(&entry->job) != STATUS_IO)
			drop(jobs, entry);
	}
}

/* --- verbs -------------------------------------------------------------------------------------------------- */

static enum status start(struct restore_jobs *jobs, struct bytes body, const char **why)
{
	const struct restore_progress queued = { .state = RESTORE_QUEUED, .started_us = server_time().wall_us };
	struct restore_request request;
	struct unpacker unpacker;

	unpack_init(&unpacker, body);
	restore_request_decode(&unpacker, &request);
	history_ids_decode(&unpacker, &request.ancestors);
	*why = "the request is malformed; check that domctl and the node have the same version";
	if (!unpack_end(&unpacker))
		return STATUS_INVALID;
	for (struct job_entry *entry = NULL; (entry = next_entry(jobs, entry)) != NULL;) {
		const struct restore_request *known = &entry->job.request;

		if (known->id == request.id && known->mode == request.mode &&
			strcmp(known->source.policy, request.source.policy) == 0)
			return STATUS_OK;
	}
	forget_ended(jobs);
	*why = "this node has too many restore jobs; wait for some, or run `domctl restore cancel`";
	struct job_entry *entry = jobs->count < JOBS_MAX ? add(jobs, &request, &queued) : NULL;
	if (entry == NULL)
		return STATUS_BUSY;
	*why = "cannot record the restore in the node's data directory; check its free space";
	if (disk_make_dir(jobs->dir) == STATUS_OK && disk_sync_dir(jobs->server->config.data) == STATUS_OK &&
		restore_file_store(&entry->job, &queued) == STATUS_OK)
		return STATUS_OK;
	drop(jobs, entry);
	return STATUS_BUSY;
}

static bool matches(const struct job_entry *entry, uint64_t id)
{
	return id == 0 ? entry->job.request.mode == RESTORE_WRITE : entry->job.request.id == id;
}

static void cancel(struct restore_jobs *jobs, uint64_t id)
{
	for (struct job_entry *entry = NULL; (entry = next_entry(jobs, entry)) != NULL;) {
		if (entry->ended || !matches(entry, id))
			continue;
		entry->job.cancelled = true;
		entry->job.gate.stop = true;
		if (entry->slot < 0)
			end_queued(entry, STATUS_CANCELLED, "it was cancelled");
	}
}

static void encode_jobs(struct restore_jobs *jobs, uint64_t id, struct packer *packer)
{
	for (struct job_entry *entry = NULL; (entry = next_entry(jobs, entry)) != NULL;) {
		if (!matches(entry, id))
			continue;
		restore_request_encode(&entry->job.request, packer);
		pthread_mutex_lock(&entry->job.gate.lock);
		restore_progress_encode(&entry->job.progress, packer);
		pack_bytes(packer, buffer_bytes(entry->job.rehashes));
		pthread_mutex_unlock(&entry->job.gate.lock);
	}
}

/* NULL: out of memory. The threads can lengthen the answer between two passes. */
static struct buffer *describe(struct restore_jobs *jobs, uint64_t id)
{
	struct packer packer = { 0 };

	for (;;) {
		struct buffer *answer = buffer_new(packer.size + RESTORE_CAUSE_MAX);

		if (answer == NULL)
			return NULL;
		pack_init(&packer, answer->data, answer->size);
		encode_jobs(jobs, id, &packer);
		if (!packer.overflow) {
			answer->size = packer.size;
			return answer;
		}
		buffer_unref(answer);
	}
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
	const uint64_t id = unpack_u64(&unpacker);
	if (who->role != PEER_ADMIN) {
		status = STATUS_DENIED;
		why = "only an administrator can restore a backup; use an admin certificate";
	} else if (starts && (map->epoch == 0 || !map_feature(map, FEATURE_BACKUP))) {
		why = "a restore needs feature level 2; run `domctl cluster upgrade finalize`";
	} else if (starts) {
		status = start(jobs, message->admin.body, &why);
	} else if (unpack_end(&unpacker)) {
		if (cancels)
			cancel(jobs, id);
		answer = describe(jobs, id);
		status = answer != NULL ? STATUS_OK : STATUS_BUSY;
		why = "this node is out of memory";
	}
	reply.reply.status = (uint32_t)status;
	reply.reply.detail = status == STATUS_OK ? buffer_bytes(answer) : bytes_text(why);
	listener_reply(jobs->server->listener, connection, &reply);
	buffer_unref(answer);
	return true;
}

/* --- start and stop ----------------------------------------------------------------------------------------- */

static bool load_file(void *arg, const char *name)
{
	struct restore_jobs *jobs = arg;
	struct restore_job stored = { 0 };
	const enum status status = restore_file_load(jobs->dir, name, &stored);
	struct job_entry *entry = status == STATUS_OK ? add(jobs, &stored.request, &stored.progress) : NULL;

	if (entry == NULL) {
		if (status != STATUS_NOT_FOUND)
			log_warn("cannot load a restore job; run the restore again", LOG_S("file", name),
				LOG_S("status", status_text(status)));
		free(stored.written.versions);
		return true;
	}
	entry->job.unsettled = stored.unsettled;
	entry->job.written = stored.written;
	entry->job.reached = stored.reached;
	if (entry->ended) {
		after_attempt(entry);
		return true;
	}
	entry->job.progress.state = RESTORE_QUEUED;
	restore_job_interrupted(&entry->job);
	entry->patient_until_ns = server_time().now_ns + UINT64_C(1000000000) * KEY_WAIT_S;
	log_info("resuming a restore", LOG_H("restore", stored.request.id),
		LOG_S("policy", stored.request.source.policy), LOG_U("rows", stored.progress.position));
	return true;
}

struct restore_jobs *restore_jobs_new(struct server *server)
{
	struct restore_jobs *jobs = calloc(1, sizeof(*jobs));
	char scratch[DISK_PATH_MAX];
	enum disk_kind kind;

	if (jobs == NULL)
		return NULL;
	jobs->server = server;
	list_init(&jobs->all);
	snprintf(jobs->dir, sizeof(jobs->dir), "%.900s/restore", server->config.data);
	jobs->timer = event_new(server->base, -1, 0, on_timer, jobs);
	if (jobs->timer == NULL) {
		free(jobs);
		return NULL;
	}
	for (int slot = 0; slot < 2 * RUNNING_MAX; slot++) {
		name_scratch(jobs, slot, scratch);
		if (disk_kind(scratch, &kind) == STATUS_OK && backup_scratch_remove(scratch) != STATUS_OK)
			log_warn("cannot remove a restore's scratch space", LOG_S("path", scratch));
	}
	const enum status status = disk_list(jobs->dir, load_file, jobs);
	if (status != STATUS_OK && status != STATUS_NOT_FOUND)
		log_warn(
			"cannot list the restore jobs", LOG_S("path", jobs->dir), LOG_S("status", status_text(status)));
	return jobs;
}

void restore_jobs_stop(struct restore_jobs *jobs)
{
	for (int slot = 0; jobs != NULL && slot < RUNNING_MAX; slot++) {
		struct restore_job *job = jobs->running[slot] != NULL ? &jobs->running[slot]->job : NULL;

		if (job == NULL)
			continue;
		pthread_mutex_lock(&job->gate.lock);
		job->gate.stop = true;
		job->gate.client = NULL;
		pthread_mutex_unlock(&job->gate.lock);
		backup_store_cancel(job->access->store);
	}
	if (jobs != NULL)
		jobs->stopping = true;
}

void restore_jobs_free(struct restore_jobs *jobs)
{
	struct timespec deadline;

	if (jobs == NULL)
		return;
	clock_gettime(CLOCK_REALTIME, &deadline);
	deadline.tv_sec += STOP_WAIT_S;
	LIST_EACH_SAFE(at, &jobs->all)
	{
		struct job_entry *entry = LIST_ENTRY(at, struct job_entry, link);

		if (entry->slot < 0 || pthread_timedjoin_np(entry->thread, NULL, &deadline) == 0)
			drop(jobs, entry);
		else /* It hangs in its target, and keeps its memory until the process ends. */
			list_remove(&entry->link);
	}
	event_free(jobs->timer);
	free(jobs);
}
