/* See kept_copy.h. One copy is deleted at a time, on the block pool. That needs no key, so it works for a locked
 * replica too. */
#include "server/node/erasure/kept_copy.h"

#include "base/log.h"
#include "base/time_units.h"
#include "server/node/closed.h"
#include "server/node/core.h"
#include "server/node/erasure/erasure.h"
#include "server/node/health/damage.h"
#include "server/node/health/disk_space.h"
#include "server/node/node_job.h"
#include "storage/disk.h"
#include "storage/disk_budget.h"
#include "storage/engine/engine_kept.h"

enum { HEADROOM_DIVISOR = 8, HEADROOM_MAX = 2 * DISK_COMPACTION_MAX }; /* Of the disk, and in bytes. */

struct kept_copies {
	struct pool_job job;
	struct engine_shared *engines; /* These three are the job's arguments. */
	uint64_t replica;
	const char *reason;
	uint64_t retry_ns; /* After a failure, no deletion begins earlier. */
};

static enum status remove_files(void *arg)
{
	const struct kept_copies *kept = arg;

	return engine_kept_remove(kept->engines, kept->replica, kept->reason);
}

static void removal_done(void *arg)
{
	struct kept_copies *kept = arg;
	struct node *node = kept->job.node;

	if (kept->job.status != STATUS_OK) {
		kept->retry_ns = node_now_ns(node) + TICK_MS * MS_NS;
		if (kept->job.status != STATUS_CANCELLED)
			log_warn("cannot delete the kept files of a differing copy", LOG_H("replica", kept->replica),
				LOG_S("status", status_name(kept->job.status)));
		return;
	}
	node_wake(node, SERVICE_ID(kept_copies), 0);
	erasure_wake(node);
	node_flush_wanted(node); /* The deadline has changed. */
}

static void start_removal(struct node *node, uint64_t replica, const char *reason)
{
	static const struct pool_job_type type = { .run = remove_files, .done = removal_done };
	struct kept_copies *kept = kept_copies_state(node);

	if (pool_job_running(&kept->job) || node_now_ns(node) < kept->retry_ns)
		return;
	kept->engines = node_engines(node);
	kept->replica = replica;
	kept->reason = reason;
	node_job_start(&kept->job, node, NULL, &type, kept);
}

bool kept_copy_exists(const struct hosted *hosted)
{
	return engine_has_kept_copy(driver_engine(hosted->driver));
}

void kept_copy_discard(struct node *node, const struct hosted *hosted, const char *reason)
{
	start_removal(node, driver_replica_id(hosted->driver), reason);
}

/* The headroom lets the files go before the node has to refuse writes. */
static bool disk_is_short(const struct node *node)
{
	uint64_t size, free_bytes;

	if (disk_space_level(node) != DISK_HAS_SPACE)
		return true;
	if (disk_total_bytes(node_data_path(node), &size) != STATUS_OK || size == 0 ||
		disk_free_bytes(node_data_path(node), &free_bytes) != STATUS_OK)
		return false;
	return disk_space_usable(node, free_bytes) <
	       (size / HEADROOM_DIVISOR < HEADROOM_MAX ? size / HEADROOM_DIVISOR : HEADROOM_MAX);
}

/* 0 if the node does not have the replica. */
static uint64_t group_of(const struct node *node, uint64_t replica)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (hosted != NULL && driver_replica_id(hosted->driver) == replica)
			return hosted->group;
	}
	for (size_t i = 0; i < node_closed_count(node); i++) {
		if (node_closed_at(node, i)->replica == replica)
			return node_closed_at(node, i)->group;
	}
	return 0;
}

/* NULL if the copy may stay. */
static const char *reason_to_remove(const struct node *node, uint64_t replica)
{
	const uint64_t group = group_of(node, replica);

	if (group == 0)
		return "the replica has left the node";
	if (!damage_unacknowledged(node, DAMAGE_MISMATCH, group))
		return "the finding was acknowledged";
	return disk_is_short(node) ? "the disk is nearly full" : NULL;
}

static void review(struct node *node)
{
	if (!node_running(node))
		return;
	for (uint64_t replica = 0; (replica = engine_kept_next(node_engines(node), replica)) != 0;) {
		const char *reason = reason_to_remove(node, replica);

		if (reason != NULL)
			start_removal(node, replica, reason);
	}
}

const struct service kept_copies_service = {
	.state_size = sizeof(struct kept_copies),
	.woken = review,
	.on[NODE_DISK_MEASURED] = review, /* At least once per tick. */
	.on[NODE_DAMAGE_ACKNOWLEDGED] = review,
};
