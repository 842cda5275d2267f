/* See server/node/backup/link.h. */
#include "server/node/backup/link.h"

#include <stdlib.h>

#include "base/time_units.h"
#include "policy/backup/fence.h"
#include "server/node/backup/backup.h"
#include "server/node/backup/targets.h"
#include "server/node/core.h"
#include "server/node/node_job.h"
#include "storage/backup/cache.h"
#include "storage/backup/identity.h"

#define RECHECK_NS (BACKUP_RECHECK_S * SECOND_NS)

enum { RUNNING_MAX = 8 }; /* Threads that one hanging target can occupy. */

enum { CACHE_BYTES = 64 << 20, CACHE_IDLE_BACKUPS_PER_TARGET = 4 };

struct link_job {
	struct pool_job pool;
	struct list link;
	struct backup_link *owner;
	void (*job)(void *);
	void (*done)(void *);
	void *arg;
};

struct backup_link *backup_link_open(
	struct node *node, const struct backup_secrets *secrets, struct backup_error *error)
{
	struct backup_targets *targets = backup_targets_state(node);

	if (!node_io(node)->open_store) {
		backup_fail(error, STATUS_UNSUPPORTED, "this node cannot open backup targets");
		return NULL;
	}
	struct backup_store *store =
		node_io(node)->open_store(node_io(node)->arg, secrets->url, &secrets->credentials, error);

	if (!store)
		return NULL;
	if (backup_identity_is_known(secrets->identity))
		store = backup_identity_guard(store, &secrets->catalog, secrets->identity, RECHECK_NS);
	struct backup_link *link = store ? calloc(1, sizeof(*link)) : NULL;

	if (!link) {
		backup_store_close(store);
		backup_no_memory(error);
		return NULL;
	}
	store->cache = backup_cache_new(CACHE_BYTES); /* Without one, there are only more requests. */
	*link = (struct backup_link){ .node = node, .store = store, .refs = 1 };
	memcpy(link->target, secrets->target, sizeof(link->target));
	backup_key_fingerprint(&secrets->catalog, link->fingerprint);
	list_init(&link->link);
	list_init(&link->waiting);
	list_push_back(&targets->links, &link->link);
	if (targets->stopping)
		backup_store_cancel(store);
	return link;
}

void backup_link_unref(struct backup_link *link)
{
	if (!link || --link->refs > 0)
		return;
	assert(link->running == 0 && list_empty(&link->waiting));
	list_remove(&link->link);
	backup_store_close(link->store);
	free(link);
}

void backup_links_age_caches(struct node *node)
{
	struct backup_targets *targets = backup_targets_state(node);
	const struct backup_state *state = &node_map_in_force(node)->backup;

	if (state->result_count == 0 || state->results[state->result_count - 1].id == targets->aged_by)
		return;
	targets->aged_by = state->results[state->result_count - 1].id;
	for (struct list *at = targets->links.next; at != &targets->links; at = at->next)
		backup_cache_age(LIST_ENTRY(at, struct backup_link, link)->store->cache,
			CACHE_IDLE_BACKUPS_PER_TARGET * state->target_count);
}

static enum status run_job(void *arg)
{
	struct link_job *job = arg;

	job->job(job->arg);
	return STATUS_OK;
}

static void start_waiting(struct backup_link *link);

static void finish_job(void *arg)
{
	struct link_job *job = arg;
	struct backup_link *link = job->owner;

	/* The simulator skips the jobs of a node that crashes. This gives `done` a result without touching the target.
	 */
	if (job->pool.status == STATUS_CANCELLED) {
		backup_store_cancel(link->store);
		job->job(job->arg);
	}
	link->running--;
	job->done(job->arg);
	free(job);
	start_waiting(link);
	backup_link_unref(link);
}

static const struct pool_job_type job_type = { .run = run_job, .done = finish_job, .lane = POOL_TRANSFER };

static void start_waiting(struct backup_link *link)
{
	if (link->starting)
		return;
	link->starting = true;
	while (link->running < RUNNING_MAX && !list_empty(&link->waiting)) {
		struct link_job *job = LIST_ENTRY(list_pop_front(&link->waiting), struct link_job, link);

		assert(link->waiting.next != &job->link);
		link->running++;
		node_job_start(&job->pool, link->node, NULL, &job_type, job);
	}
	link->starting = false;
}

void backup_link_run(struct backup_link *link, void (*job)(void *), void (*done)(void *), void *arg)
{
	struct link_job *queued = malloc(sizeof(*queued));

	/* As in the block pool, a job that cannot be queued runs here. */
	if (!queued) {
		job(arg);
		done(arg);
		return;
	}
	*queued = (struct link_job){ .owner = link, .job = job, .done = done, .arg = arg };
	list_init(&queued->link);
	list_push_back(&link->waiting, &queued->link);
	link->refs += 2; /* One for the job, and one for this call in case it finishes inline. */
	start_waiting(link);
	backup_link_unref(link);
}
