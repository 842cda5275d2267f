/* Reads a feed's queue on the pool, and decides which of its rows belong to the shard. See feed.h. */
#include <stdlib.h>

#include "policy/map/operation_history.h"
#include "server/node/feed/internal.h"
#include "server/node/node_job.h"

enum { REPLICA_JOBS_MAX = 64 }; /* As for scans. Each job may hold a page. */

static enum status job_run(void *arg)
{
	const struct feed_job *job = arg;

	return feed_reader_run(job->reader);
}

static void job_done(void *arg)
{
	struct feed_job *job = arg;

	job->done(job, feed_reader_job(job->reader)->status);
	feed_reader_free(job->reader);
	free(job);
}

static const struct pool_job_type job_type = { .run = job_run, .done = job_done };

void feed_job_start(const struct feed_job *job)
{
	struct feed_job *copy = job->hosted->reading < REPLICA_JOBS_MAX ? malloc(sizeof(*copy)) : NULL;
	enum status status = STATUS_BUSY;

	if (copy != NULL) {
		*copy = *job;
		copy->started_ns = node_now_ns(job->node);
		status = feed_reader_open(job->hosted->driver, &job->query, &copy->reader);
	}
	if (status == STATUS_OK) {
		node_job_start(feed_reader_job(copy->reader), job->node, job->hosted, &job_type, copy);
		return;
	}
	free(copy);
	job->done(job, status);
}

/* The purge after an abort leaves an imported FILL. It is then delivered, which only repeats current values. */
static bool was_aborted(const struct map_operation *operation)
{
	return operation_moves_keys(operation->kind) && operation->state != OPERATION_RUNNING &&
	       !map_operation_has_switched(operation);
}

/* A full map forgets operations. The point from which it has all keeps an earlier sum from coming back. */
uint64_t feed_ownership(struct feed_owner owner)
{
	const struct cluster_map *map = owner.map;
	uint64_t rebinds = 0;

	for (const struct map_operation *at = map->operations; at < map->operations + map->operation_count; at++) {
		if (at->kind == OPERATION_BINDING && map_operation_has_switched(at) &&
			(map_operation_has_source(at, owner.shard) || map_operation_has_target(at, owner.shard)))
			rebinds += at->id;
		if (was_aborted(at) && map_operation_has_target(at, owner.shard))
			rebinds += at->id;
	}
	const uint64_t parts[] = { owner.shard->range_epoch, rebinds, map_operations_complete_from(map) };

	return hash64(bytes_of(parts, sizeof(parts)));
}

struct feed_owner feed_owner_of(const struct node *node, const struct hosted *hosted)
{
	const struct cluster_map *map = node_map_in_force(node);

	return (struct feed_owner){ map, map_shard_find(map, hosted->group) };
}

bool feed_row_is_owned(void *arg, struct bytes key, const struct feed_row *row)
{
	const struct feed_owner *owner = arg;
	const struct map_operation *import =
		row->operation != 0 ? map_operation_find(owner->map, row->operation) : NULL;
	const struct feed_definition *feed = map_feed_by_id(owner->map, row->feed);

	if (import != NULL && !map_operation_has_switched(import) && !was_aborted(import))
		return false;
	return map_keeps_feed_row(owner->map, owner->shard, feed != NULL && feed->home != 0, key);
}
