/* See fitness.h. */
#include "server/node/health/fitness.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/time_units.h"
#include "server/node/health/disk_loss.h"
#include "server/node/health/disk_space.h"
#include "server/node/health/failing_disk.h"
#include "server/node/health/probes.h"
#include "server/node/node_internal.h"
#include "server/replica/recovery/polling.h"

struct fitness {
	uint64_t flush_began_ns; /* Of the journal flush under way. */
	bool flushing;
	unsigned flush_checks;		/* Calls of fitness_update() during that flush. */
	unsigned slow_flushes;		/* How many of the latest flushes were slow, without a fast one between. */
	uint64_t slow_flush_ms;		/* Duration of the last slow flush. */
	uint64_t slow_until_ns;		/* The disk counts as slow until then. */
	uint64_t clock_agreed_ns;	/* When the system clock was last seen in use. */
	uint64_t links_broken_until_ns; /* The node is impaired until then, because a leader here was cut off. */
};

enum {
	SLOW_FLUSH_MS = 200,
	SLOW_FLUSHES = 5,	/* In a row: a single stall is no reason to move every leader. */
	STUCK_FLUSH_MS = 3000,	/* One flush that takes this long is enough, */
	STUCK_FLUSH_CHECKS = 4, /* if the process has been running meanwhile. */
	SLOW_HOLD_MS = 10000,	/* A slow disk counts as healthy again after this long without a slow flush. */
	SKEW_GRACE_MS = 1200,	/* If all clocks step together, the next two rounds of probes show it. */
	LINKS_HOLD_S = 600, /* Only leading again shows whether the links are repaired, and may stop writes again. */
};

static void fitness_flush_began(struct node *node)
{
	node->fitness->flush_began_ns = node->io.now(node->io.arg);
	node->fitness->flushing = true;
	node->fitness->flush_checks = 0;
}

static void fitness_flush_ended(struct node *node)
{
	struct fitness *fitness = node->fitness;
	const uint64_t now_ns = node->time.now_ns;
	fitness->flushing = false;
	if (now_ns < fitness->flush_began_ns + SLOW_FLUSH_MS * MS_NS) {
		fitness->slow_flushes = 0;
		return;
	}
	fitness->slow_flush_ms = (now_ns - fitness->flush_began_ns) / MS_NS;
	if (++fitness->slow_flushes >= SLOW_FLUSHES)
		fitness->slow_until_ns = now_ns + SLOW_HOLD_MS * MS_NS;
}

/* A disk that hangs never completes the flushes that would show it to be slow. */
static void notice_stuck_flush(struct fitness *fitness, uint64_t now_ns)
{
	if (!fitness->flushing || ++fitness->flush_checks < STUCK_FLUSH_CHECKS ||
		now_ns < fitness->flush_began_ns + STUCK_FLUSH_MS * MS_NS)
		return;
	fitness->slow_flush_ms = (now_ns - fitness->flush_began_ns) / MS_NS;
	fitness->slow_until_ns = now_ns + SLOW_HOLD_MS * MS_NS;
}

struct replica_counts {
	unsigned recovering, quorum_lost, entries_lost, diverged, full;
};

static struct replica_counts count_replicas(const struct node *node)
{
	struct replica_counts counts = { 0 };
	for (size_t i = 0; i < node->table_size; i++) {
		const struct hosted *hosted = node->table[i];
		if (hosted == NULL)
			continue;
		counts.recovering += hosted_recovering(node, hosted);
		counts.quorum_lost += hosted_recovering(node, hosted) && driver_quorum_lost(hosted->driver);
		counts.entries_lost += driver_repair_is_stuck(hosted->driver);
		counts.diverged += driver_diverged(hosted->driver);
		counts.full += engine_full(driver_engine(hosted->driver));
	}
	return counts;
}

/* Each of these returns whether it has raised a condition. */

static bool check_recovery(struct node *node, struct replica_counts counts)
{
	char detail[CONDITION_DETAIL_MAX] = "waiting for the current cluster map";
	const bool active = counts.recovering > 0 || counts.entries_lost > 0 || disk_loss_unbounded(node);
	if (counts.quorum_lost > 0)
		snprintf(detail, sizeof(detail),
			"a whole write quorum lost state in %u of this node's groups; to continue from the best "
			"surviving copy, restart the recovering nodes with --accept-data-loss",
			counts.quorum_lost);
	else if (counts.entries_lost > 0)
		snprintf(detail, sizeof(detail),
			"no peer has sent the log entries that %u of this node's groups lost; if none can, restart the "
			"recovering nodes with --accept-data-loss",
			counts.entries_lost);
	else if (counts.recovering > 0)
		snprintf(detail, sizeof(detail), "replicas waiting for their peers: %u", counts.recovering);
	node_condition_set(node, CONDITION_RECOVERING, active ? detail : NULL);
	return active;
}

static bool check_divergence(struct node *node, struct replica_counts counts)
{
	char detail[CONDITION_DETAIL_MAX];
	snprintf(
		detail, sizeof(detail), "replicas with committed entries that their leader lacks: %u", counts.diverged);
	node_condition_set(node, CONDITION_DIVERGED, counts.diverged > 0 ? detail : NULL);
	return counts.diverged > 0;
}

static bool check_disk(struct node *node, struct replica_counts counts)
{
	char detail[CONDITION_DETAIL_MAX];
	const bool full = disk_space_level(node) != DISK_HAS_SPACE || counts.full > 0;
	const bool slow = node->time.now_ns < node->fitness->slow_until_ns;
	snprintf(detail, sizeof(detail), "journal syncs take %" PRIu64 " ms", node->fitness->slow_flush_ms);
	node_condition_set(node, CONDITION_DISK_SLOW, slow ? detail : NULL);
	node_condition_set(node, CONDITION_DISK_FULL, full ? disk_space_shortage(node) : NULL);
	return full || slow;
}

static bool check_clock(struct node *node, bool rate_differs)
{
	char detail[CONDITION_DETAIL_MAX] = "the clock's rate differs from the other nodes' by more than leases allow";
	const int64_t ahead_ms = (node->clock.system_offset_us - node->clock.offset_us) / 1000;
	if (node->clock.follows_system)
		node->fitness->clock_agreed_ns = node->time.now_ns;
	const bool skewed = node->time.now_ns - node->fitness->clock_agreed_ns > SKEW_GRACE_MS * MS_NS;
	if (skewed)
		snprintf(detail, sizeof(detail), "the system clock is %" PRId64 " ms %s the cluster's time",
			ahead_ms < 0 ? -ahead_ms : ahead_ms, ahead_ms < 0 ? "behind" : "ahead of");
	node_condition_set(node, CONDITION_CLOCK_SKEW, skewed || rate_differs ? detail : NULL);
	return skewed || rate_differs;
}

static bool check_links(struct node *node)
{
	const bool broken = node->time.now_ns < node->fitness->links_broken_until_ns;
	node_condition_set(node, CONDITION_LINK_BROKEN,
		broken ? "heartbeats reached the followers, but log entries did not" : NULL);
	return broken;
}

void fitness_note_broken_links(struct node *node)
{
	node->fitness->links_broken_until_ns = node->time.now_ns + LINKS_HOLD_S * SECOND_NS;
	if (!liveness_set_health(node->liveness, node->identity.node, true, false))
		return;
	node_reconcile_soon(node);
	probes_announce(node);
}

void fitness_update(struct node *node, bool rate_differs)
{
	const struct replica_counts counts = count_replicas(node);
	notice_stuck_flush(node->fitness, node->time.now_ns);
	bool impaired = check_recovery(node, counts);
	impaired |= check_divergence(node, counts);
	impaired |= check_disk(node, counts);
	impaired |= failing_disk_update(node);
	impaired |= check_clock(node, rate_differs);
	impaired |= check_links(node);
	/* Below level 2 peers cannot be told, and would transfer leadership straight back. */
	impaired &= node_recovery_enabled(node);
	if (liveness_set_health(node->liveness, node->identity.node, impaired, false) || impaired)
		node_reconcile_soon(node);
}

bool fitness_impaired(const struct node *node)
{
	return liveness_impaired(node->liveness, node->identity.node);
}

const struct service fitness_service = {
	.state_size = sizeof(struct fitness),
	.on[NODE_FLUSH_BEGAN] = fitness_flush_began,
	.on[NODE_FLUSH_ENDED] = fitness_flush_ended,
};
