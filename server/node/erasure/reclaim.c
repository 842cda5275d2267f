/* A failed compaction leaves the engine due, so it is retried after the other replicas. */
#include "server/node/erasure/reclaim.h"

#include "server/node/erasure/erasure.h"
#include "server/node/core.h"
#include "server/node/health/disk_space.h"
#include "server/node/node_job.h"
#include "server/replica/check/copy_check.h"
#include "server/replica/erasure/erase.h"
#include "server/replica/placement/sweep.h"
#include "storage/engine/engine_deletions.h"
#include "storage/engine/engine_encryption.h"

static const uint64_t DELAY_NS = 5000000000; /* Lets a burst of deletions share one compaction. */
static const uint64_t PAUSE_NS = 200000000;  /* Between jobs, at least. */
enum { REST_FACTOR = 4 };		     /* Jobs run for at most a fifth of the time. */

/* The engine keeps a lasting failure, and its driver handles it. */
static enum status job_run(void *arg)
{
	const struct reclaim *reclaim = arg;

	if (reclaim->merges)
		return engine_merge_run(reclaim->job.engine);
	return reclaim->reencrypts ? engine_reencrypt_run(reclaim->job.engine)
				   : engine_compact_run(reclaim->job.engine);
}

static void job_done(void *arg)
{
	struct reclaim *reclaim = arg;
	struct node *node = reclaim->job.node;
	uint64_t now_ns = node_clock_ns(node);

	engine_compact_end(reclaim->job.engine);
	*reclaim = (struct reclaim){ .rest_until_ns = now_ns + REST_FACTOR * (now_ns - reclaim->start_ns),
		.start_ns = now_ns + PAUSE_NS,
		.slot = reclaim->slot };
	erasure_state(node)->next_ns = 0;
}

static const struct pool_job_type job_type = { .run = job_run, .done = job_done };

static bool is_queued(const struct hosted *hosted)
{
	return hosted->clean->reclaim_queued || hosted->clean->reencrypt_queued || hosted->clean->merge_queued;
}

static bool start_next_job(struct node *node)
{
	struct reclaim *reclaim = &erasure_state(node)->reclaim;

	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		reclaim->slot = (reclaim->slot + 1) % node_hosted_slots(node);
		struct hosted *hosted = node_hosted_at(node, reclaim->slot);
		if (hosted == NULL || !is_queued(hosted) || hosted->doomed || !driver_rows_whole(hosted->driver) ||
			!driver_erased(hosted->driver))
			continue;
		if (driver_is_sweeping(hosted->driver, node_now_ns(node)))
			continue; /* It would rewrite rows that are about to be deleted. */
		struct engine *engine = driver_engine(hosted->driver);
		if (engine_install_pending(engine) || engine_compact_begin(engine) != STATUS_OK) {
			if (engine_damaged(engine)) /* An idle replica would not notice. */
				node_touch(node, hosted);
			continue;
		}
		copy_check_yield(hosted->driver);
		reclaim->start_ns = node_now_ns(node);
		/* One that keeps failing must not keep the replica from its compaction. */
		reclaim->reencrypts = hosted->clean->reencrypt_queued &&
				      !(hosted->clean->reclaim_queued && hosted->clean->reencrypted_last);
		hosted->clean->reencrypted_last = reclaim->reencrypts;
		hosted->clean->reencrypt_queued &= !reclaim->reencrypts;
		reclaim->merges = !reclaim->reencrypts && !hosted->clean->reclaim_queued;
		node_job_start(&reclaim->job, node, hosted, &job_type, reclaim);
		return true;
	}
	return false;
}

uint64_t reclaim_run(struct node *node)
{
	struct reclaim *reclaim = &erasure_state(node)->reclaim;
	const bool full = disk_space_level(node) != DISK_HAS_SPACE;
	bool queued = false;

	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);
		if (hosted == NULL)
			continue;
		const struct engine *engine = driver_engine(hosted->driver);
		hosted->clean->reclaim_queued = full ? engine_has_deletions(engine) : engine_reclaim_due(engine);
		hosted->clean->merge_queued = engine_merge_due(engine);
		queued = queued || is_queued(hosted);
	}
	if (pool_job_running(&reclaim->job))
		return UINT64_MAX;
	if (!queued) {
		reclaim->start_ns = 0;
		return UINT64_MAX;
	}
	if (node_now_ns(node) < reclaim->rest_until_ns)
		return reclaim->rest_until_ns;
	if (node_now_ns(node) < reclaim->start_ns)
		return reclaim->start_ns;
	if (reclaim->start_ns != 0 && start_next_job(node))
		return UINT64_MAX;
	reclaim->start_ns = node_now_ns(node) + DELAY_NS;
	return reclaim->start_ns;
}

void reclaim_reencrypt(struct node *node, struct hosted *hosted, uint64_t pause_max_ns)
{
	struct reclaim *reclaim = &erasure_state(node)->reclaim;

	if (pool_job_running(&reclaim->job) && reclaim->job.hosted == hosted && reclaim->reencrypts)
		return;
	hosted->clean->reencrypt_queued = true;
	if (reclaim->start_ns == 0)
		reclaim->start_ns = node_now_ns(node);
	if (reclaim->rest_until_ns > node_now_ns(node) + pause_max_ns)
		reclaim->rest_until_ns = node_now_ns(node) + pause_max_ns;
	erasure_wake(node);
}

void reclaim_cancel(struct node *node)
{
	if (pool_job_running(&erasure_state(node)->reclaim.job))
		engine_compact_cancel(erasure_state(node)->reclaim.job.engine);
}
