/* See jobs.h. The directory restore/ exists only on a node that has run a job. A timer runs only while a job
 * is queued or running, or has something to tell meta. */
#define _GNU_SOURCE /* pthread_timedjoin_np */
#include "server/daemon/restore/jobs.h"

#include <event2/event.h>
#include <stdio.h>

#include "base/log.h"
#include "base/time_units.h"
#include "server/daemon/own_client.h"
#include "server/daemon/restore/queue.h"
#include "server/daemon/server_internal.h"
#include "server/daemon/thread/worker_thread.h"
#include "server/node/restore/restore.h"
#include "storage/backup/scratch.h"

enum {
	JOBS_MAX = 2 * MAP_POLICIES_MAX + 48,
	TICK_MS = 20,
	FOLLOW_MS = 250, /* Between passes over the map while meta has yet to take a step. */
	KEY_WAIT_S =
		60, /* How long a resumed job waits for the map and the keys, since its peers may be starting too. */
	STOP_WAIT_S = 3,
	CHECK_KEPT_S = 3600,
};

static struct job_entry *entry_at(const struct restore_jobs *jobs, struct list *link)
{
	assert(link != NULL);
	return link == &jobs->all ? NULL : LIST_ENTRY(link, struct job_entry, link);
}

struct job_entry *restore_queue_next(const struct restore_jobs *jobs, const struct job_entry *entry)
{
	return entry_at(jobs, entry != NULL ? entry->link.next : jobs->all.next);
}

static void wake(struct restore_jobs *jobs, unsigned delay_ms)
{
	const struct timeval delay = { 0, (suseconds_t)delay_ms * 1000 };

	event_add(jobs->timer, &delay);
}

static void set_writing(struct restore_jobs *jobs, bool writing)
{
	if (writing != jobs->writing)
		node_restore_set_writing(server_node(jobs->server), writing);
	jobs->writing = writing;
}

static struct job_entry *add(
	struct restore_jobs *jobs, const struct restore_request *request, const struct restore_progress *progress)
{
	struct job_entry *entry = calloc(1, sizeof(*entry));

	if (entry == NULL)
		return NULL;
	entry->job.request = *request;
	entry->job.progress = *progress;
	entry->job.data_keys = node_data_keys(jobs->server->node);
	entry->job.place = jobs->server->config.place;
	snprintf(entry->job.dir, sizeof(entry->job.dir), "%s", jobs->dir);
	pthread_mutex_init(&entry->job.gate.lock, NULL);
	entry->active = !restore_has_ended(progress);
	entry->slot = -1;
	list_init(&entry->link);
	list_push_back(&jobs->all, &entry->link);
	jobs->count++;
	if (entry->active && request->mode == RESTORE_WRITE)
		set_writing(jobs, true);
	jobs->follow_ns = 0;
	wake(jobs, 0);
	return entry;
}

void restore_queue_drop(struct restore_jobs *jobs, struct job_entry *entry)
{
	list_remove(&entry->link);
	jobs->count--;
	backup_access_close(entry->job.access);
	buffer_unref(entry->job.rehashes);
	free(entry->job.roster);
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

static void after_attempt(struct job_entry *entry)
{
	backup_access_close(entry->job.access);
	entry->job.access = NULL;
	free(entry->job.roster);
	entry->job.roster = NULL;
	entry->active = false;
	entry->sent_ns = 0;
}

void restore_queue_end(struct job_entry *entry, enum status status, const char *cause)
{
	struct restore_progress *progress = &entry->job.progress;

	progress->state = status == STATUS_CANCELLED ? RESTORE_CANCELLED : RESTORE_FAILED;
	progress->status = (uint8_t)status;
	progress->ended_us = server_time().wall_us;
	snprintf(progress->cause, sizeof(progress->cause), "%s", cause);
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
	const enum status status = node_restore_begin(
		server_node(server), &job->request, time, &entry->ledger_sequence, &job->access, &error);

	job->encrypts = node_encrypts(server->node);
	server_after(server);
	if (status == STATUS_BUSY || (status != STATUS_OK && time.now_ns < entry->patient_until_ns))
		return;
	if (status != STATUS_OK) {
		restore_queue_end(entry, status, error.text);
		return;
	}
	name_scratch(jobs, slot, job->scratch);
	job->gate.client = own_client_restorer(server, job->request.source.version);
	job->roster = malloc(sizeof(*job->roster));
	if (job->roster != NULL)
		node_restore_find_roster(server->node, job->request.id, job->roster);
	job->gate.node = node_id(server->node);
	job->target = backup_target_by_name(&node_map(server->node)->backup, job->request.source.target)->id;
	job->progress.state = RESTORE_RUNNING;
	name_scratch(jobs, RESTORE_THREADS_MAX + slot, job->exclusion_scratch);
	if (disk_make_dir(job->scratch) != STATUS_OK || disk_make_dir(job->exclusion_scratch) != STATUS_OK) {
		restore_queue_end(entry, STATUS_IO, "cannot create scratch space in the node's data directory");
	} else if (job->gate.client == NULL || job->roster == NULL ||
		   !worker_thread_start(&entry->thread, restore_run, job)) {
		restore_queue_end(
			entry, STATUS_NO_MEMORY, "cannot start a thread; check the node's memory and thread limits");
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
	jobs->follow_ns = 0;
	entry->slot = -1;
	after_attempt(entry);
	log_end(&entry->job);
}

/* From level 3 on, a WRITE starts only as a part of a record in the map. */
static bool may_launch(const struct cluster_map *map, const struct job_entry *entry)
{
	if (entry->job.epoch != 0)
		return entry->assigned && !entry->resuming;
	return map->epoch != 0 && (entry->job.request.mode != RESTORE_WRITE || !map_feature(map, FEATURE_RESTORE_PLAN));
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct restore_jobs *jobs = arg;
	const uint64_t now_ns = server_time().now_ns;
	bool active = false, writing = false;
	int slot = 0;

	(void)fd;
	(void)what;
	if (jobs->stopping)
		return;
	for (int i = 0; i < RESTORE_THREADS_MAX; i++) {
		reap(jobs, jobs->running[i]);
	}
	if (now_ns >= jobs->follow_ns) {
		const bool repeats =
			map_feature(node_map(jobs->server->node), FEATURE_RESTORE_PLAN) && restore_follow_map(jobs);

		jobs->follow_ns = repeats ? now_ns + UINT64_C(1000000) * FOLLOW_MS : UINT64_MAX;
	}
	for (struct job_entry *entry = NULL; (entry = restore_queue_next(jobs, entry)) != NULL;) {
		while (slot < RESTORE_THREADS_MAX && jobs->running[slot] != NULL) {
			slot++;
		}
		if (entry->active && entry->slot < 0 && slot < RESTORE_THREADS_MAX &&
			may_launch(node_map(jobs->server->node), entry)) {
			launch(jobs, entry, slot);
			jobs->follow_ns = entry->active ? jobs->follow_ns : 0;
		}
		writing = writing || (entry->active && entry->job.request.mode == RESTORE_WRITE);
		active = active || entry->active;
	}
	set_writing(jobs, writing);
	if (active || jobs->follow_ns != UINT64_MAX)
		wake(jobs, TICK_MS);
}

void restore_jobs_map_changed(struct restore_jobs *jobs)
{
	if (jobs == NULL || jobs->count + node_map(jobs->server->node)->restores->count == 0)
		return;
	jobs->follow_ns = 0;
	wake(jobs, 0);
}

/* Drops ended jobs that are old, or that keep a new one out. */
static void forget_ended(struct restore_jobs *jobs)
{
	const uint64_t now_us = server_time().wall_us;

	for (struct job_entry *entry = entry_at(jobs, jobs->all.next), *next; entry != NULL; entry = next) {
		const uint64_t kept_s = entry->job.request.mode == RESTORE_WRITE ? RESTORE_KEPT_S : CHECK_KEPT_S;

		next = entry_at(jobs, entry->link.next);
		if (!entry->active && !entry->assigned &&
			(jobs->count >= JOBS_MAX || entry->job.progress.ended_us + kept_s * 1000000 < now_us) &&
			restore_file_remove(&entry->job) != STATUS_IO)
			restore_queue_drop(jobs, entry);
	}
}

struct job_entry *restore_queue_find(const struct restore_jobs *jobs, const struct restore_request *request)
{
	for (struct job_entry *entry = NULL; (entry = restore_queue_next(jobs, entry)) != NULL;) {
		const struct restore_request *known = &entry->job.request;

		if (known->id == request->id && known->mode == request->mode &&
			strcmp(known->source.policy, request->source.policy) == 0)
			return entry;
	}
	return NULL;
}

struct job_entry *restore_queue_add(struct restore_jobs *jobs, const struct restore_request *request, uint64_t epoch)
{
	const struct restore_progress queued = { .state = RESTORE_QUEUED, .started_us = server_time().wall_us };

	forget_ended(jobs);
	struct job_entry *entry = jobs->count < JOBS_MAX ? add(jobs, request, &queued) : NULL;
	if (entry != NULL)
		entry->job.epoch = epoch;
	return entry;
}

bool restore_queue_store(const struct restore_jobs *jobs, const struct job_entry *entry)
{
	assert(entry->slot < 0);
	return disk_make_dir(jobs->dir) == STATUS_OK && disk_sync_dir(jobs->server->config.data) == STATUS_OK &&
	       restore_file_store(&entry->job, &entry->job.progress) == STATUS_OK;
}

void restore_queue_cancel(struct job_entry *entry)
{
	entry->job.cancelled = true;
	entry->job.gate.stop = true;
	if (entry->active && entry->slot < 0)
		restore_queue_end(entry, STATUS_CANCELLED, "it was cancelled");
}

void restore_queue_be_patient(struct job_entry *entry)
{
	entry->patient_until_ns = server_time().now_ns + KEY_WAIT_S * SECOND_NS;
}

struct restore_progress restore_queue_progress(struct job_entry *entry)
{
	pthread_mutex_lock(&entry->job.gate.lock);
	const struct restore_progress progress = entry->job.progress;
	pthread_mutex_unlock(&entry->job.gate.lock);
	return progress;
}

/* --- start and stop ----------------------------------------------------------------------------------------- */

static bool load_file(void *arg, const char *name)
{
	struct restore_jobs *jobs = arg;
	struct restore_job stored = { .data_keys = node_data_keys(jobs->server->node) };
	const enum status status = restore_file_load(jobs->dir, name, &stored);
	struct job_entry *entry = status == STATUS_OK ? add(jobs, &stored.request, &stored.progress) : NULL;

	if (entry == NULL) {
		if (status != STATUS_NOT_FOUND)
			log_warn("cannot load a restore job; run the restore again", LOG_S("file", name),
				LOG_S("status", status_text(status)));
		return true;
	}
	entry->job.epoch = stored.epoch;
	if (!entry->active)
		return true;
	entry->job.progress.state = RESTORE_QUEUED;
	entry->resuming = stored.epoch != 0;
	restore_queue_be_patient(entry);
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
	for (int slot = 0; slot < 2 * RESTORE_THREADS_MAX; slot++) {
		name_scratch(jobs, slot, scratch);
		if (disk_kind(scratch, &kind) == STATUS_OK && backup_scratch_remove(scratch) != STATUS_OK)
			log_warn("cannot remove a restore's scratch space", LOG_S("path", scratch));
	}
	const enum status status = disk_list(jobs->dir, load_file, jobs);
	if (status != STATUS_OK && status != STATUS_NOT_FOUND)
		log_warn(
			"cannot list the restore jobs", LOG_S("path", jobs->dir), LOG_S("status", status_text(status)));
	forget_ended(jobs);
	restore_jobs_map_changed(jobs);
	return jobs;
}

void restore_jobs_stop(struct restore_jobs *jobs)
{
	for (int slot = 0; jobs != NULL && slot < RESTORE_THREADS_MAX; slot++) {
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
			restore_queue_drop(jobs, entry);
		else /* It hangs in its target, and keeps its memory until the process ends. */
			list_remove(&entry->link);
	}
	event_free(jobs->timer);
	free(jobs);
}
