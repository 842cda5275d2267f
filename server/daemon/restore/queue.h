/* What the files behind jobs.h share: jobs.c has the queue and the threads, follow.c keeps the queue in line with the
 * map, and verbs.c answers domctl. Runs on the event loop. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_QUEUE_H
#define DOMICILE_SERVER_DAEMON_RESTORE_QUEUE_H

#include "base/list.h"
#include "server/daemon/restore/jobs.h"
#include "server/daemon/restore/run.h"

enum { RESTORE_THREADS_MAX = 3 };

struct job_entry {
	struct list link;
	struct restore_job job;
	bool active; /* Queued, or its thread has not been joined. */
	int slot;    /* Its position in `running`; -1 if it has no thread. */
	pthread_t thread;
	uint64_t patient_until_ns; /* Until then, a failure to open its target is retried. */
	uint64_t ledger_sequence;  /* Of its record in the ledger; 0 before that is appended. */
	/* From level 3 on: */
	bool assigned;	  /* The map has its part on this node, with job.epoch, and the part has not ended. */
	bool resuming;	  /* It was loaded from its file, and meta has yet to confirm that the part is still here. */
	uint64_t sent_ns; /* When it last sent a step to meta; 0 if it has something new to send. */
};

struct restore_jobs {
	struct server *server;
	char dir[DISK_PATH_MAX - 32];
	struct list all; /* Oldest first. */
	size_t count;
	struct job_entry *running[RESTORE_THREADS_MAX];
	struct event *timer;
	uint64_t follow_ns; /* When restore_follow_map() is due; UINT64_MAX: not before the next map. */
	bool writing;	    /* As last told to the node. */
	bool stopping;
};

/* The first entry if `entry` is NULL. NULL after the last. */
struct job_entry *restore_queue_next(const struct restore_jobs *jobs, const struct job_entry *entry);
struct job_entry *restore_queue_find(const struct restore_jobs *jobs, const struct restore_request *request);
/* Queues a job, which has no file yet. NULL if there is no room. Drops old entries. */
struct job_entry *restore_queue_add(struct restore_jobs *jobs, const struct restore_request *request, uint64_t epoch);
bool restore_queue_store(const struct restore_jobs *jobs, const struct job_entry *entry) MUST;
void restore_queue_drop(struct restore_jobs *jobs, struct job_entry *entry);		/* It has no thread. */
void restore_queue_end(struct job_entry *entry, enum status status, const char *cause); /* It is queued. */
void restore_queue_cancel(struct job_entry *entry);
void restore_queue_be_patient(struct job_entry *entry); /* Its node may have to fetch the keys first. */
struct restore_progress restore_queue_progress(struct job_entry *entry);

/* Starts and stops jobs as the map says, and tells meta what it lacks. Returns whether a step is to be repeated. */
bool restore_follow_map(struct restore_jobs *jobs);

#endif
