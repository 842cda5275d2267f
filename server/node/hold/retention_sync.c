/* At each shard's leader: logs the policy's `retain` before any entry that it proposes under that rule, and the
 * confirmed time at intervals. A shard whose policy never had `retain` logs nothing. Runs on the event loop.
 * See docs/internals/holds.md. */
#include "base/time_units.h"
#include "replication/cluster_clock.h"
#include "server/node/core.h"
#include "server/node/health/probes.h"
#include "server/replica/hold/retention.h"
#include "wire/command_retain.h"

enum {
	INTERVALS = 16, /* The time is logged this often per retention period, within these bounds: */
	INTERVAL_MIN_S = 1,
	INTERVAL_MAX_S = 3600,
};

struct retention_sync {
	uint64_t map_epoch; /* Of the map that `wanted_s` is from. */
	uint32_t wanted_s;
	uint32_t logged_s; /* The rule that this leader last proposed. */
	uint64_t term;	   /* In which it did so; 0 if it has not, or if that failed. */
	uint64_t next_ns;  /* When to log the time again. */
};

static void step_proposed(
	struct node *node, struct hosted *hosted, struct pending *pending, const struct driver_outcome *outcome)
{
	if (outcome->status != STATUS_OK && hosted->retention_sync != NULL) {
		hosted->retention_sync->term = 0;
		hosted->retention_sync->next_ns = node_now_ns(node) + INTERVAL_MIN_S * SECOND_NS;
	}
	pending_release(node, pending);
}

static const struct pending_type step_type = { .kind = PENDING_INTERNAL, .proposed = step_proposed };

/* Brings `wanted_s` up to the map. False if neither the map nor the log has a rule. */
static bool has_rule(const struct node *node, struct hosted *hosted)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct retention_sync *sync = hosted->retention_sync;

	if (sync->map_epoch != map->epoch) {
		const struct policy *policy = map_policy_find(map, hosted->policy);

		if (policy == NULL) /* Meta, or a shard that this map lacks. */
			return false;
		sync->map_epoch = map->epoch;
		sync->wanted_s = policy->retain_s;
	}
	return (sync->wanted_s | sync->logged_s | driver_retention(hosted->driver)->retain_s) != 0;
}

static uint64_t term_of(const struct node *node, const struct hosted *hosted)
{
	return group_status(driver_group(hosted->driver), node_now_ns(node)).term;
}

/* A new leader does not rely on the applied rule, because an unapplied entry may be about to change it. */
static bool is_logged(const struct node *node, const struct hosted *hosted)
{
	const struct retention_sync *sync = hosted->retention_sync;

	return sync->logged_s == sync->wanted_s && sync->term == term_of(node, hosted);
}

static bool propose(struct node *node, struct hosted *hosted)
{
	struct retention_sync *sync = hosted->retention_sync;
	const bool confirmed = probes_clock_is_confirmed(node);
	uint32_t interval_s = confirmed ? sync->wanted_s / INTERVALS : 0;
	uint8_t step[RETAIN_STEP_SIZE];
	struct packer packer;
	uint64_t token;

	interval_s = interval_s < INTERVAL_MIN_S ? INTERVAL_MIN_S : interval_s;
	interval_s = interval_s > INTERVAL_MAX_S ? INTERVAL_MAX_S : interval_s;
	sync->next_ns = node_now_ns(node) + INTERVAL_MIN_S * SECOND_NS;
	pack_init(&packer, step, sizeof(step));
	retain_step_encode(&(struct retain_step){ sync->wanted_s, confirmed ? node_time(node).wall_us : 0 }, &packer);
	const struct command command = {
		.kind = COMMAND_RETAIN, .map_epoch = sync->map_epoch, .value = pack_result(&packer)
	};

	if (pending_take(node, &step_type, &token) == NULL || !driver_propose_first(hosted->driver, &command, token))
		return false;
	sync->logged_s = sync->wanted_s;
	sync->term = term_of(node, hosted);
	sync->next_ns = node_now_ns(node) + interval_s * SECOND_NS;
	return true;
}

/* RT2: such a clock would date keys too early. A majority of the nodes may be out of reach, so it is enough that no
 * peer is ahead. The skew is zero until one has answered. */
static bool clock_may_be_slow(const struct node *node)
{
	if (probes_clock_is_confirmed(node))
		return false;
	const struct clock_skew skew = probes_clock_skew(node);

	return skew.behind_us > CLOCK_TOLERANCE_US || (skew.ahead_us | skew.behind_us) == 0;
}

/* RT1 */
static bool log_rule_first(struct node *node, struct hosted *hosted)
{
	if (!has_rule(node, hosted))
		return true;
	if (hosted->retention_sync->wanted_s != 0 && clock_may_be_slow(node))
		return false;
	return is_logged(node, hosted) || propose(node, hosted);
}

/* When an entry is needed although the shard is idle; UINT64_MAX: never. */
static uint64_t due_ns(const struct node *node, struct hosted *hosted)
{
	const struct retention_sync *sync = hosted->retention_sync;

	if (!has_rule(node, hosted) || !driver_leads(hosted->driver))
		return UINT64_MAX;
	return sync->term == 0 || is_logged(node, hosted) ? sync->next_ns : 0;
}

static void schedule(struct node *node, struct hosted *hosted)
{
	const uint64_t at_ns = due_ns(node, hosted);

	if (at_ns != UINT64_MAX)
		node_wake(node, SERVICE_ID(retention_sync), at_ns);
}

static void log_if_due(struct node *node, struct hosted *hosted)
{
	struct retention_sync *sync = hosted->retention_sync;

	if (due_ns(node, hosted) > node_now_ns(node))
		return;
	if (!is_logged(node, hosted))
		sync->term = 0;
	sync->next_ns = node_now_ns(node) + INTERVAL_MIN_S * SECOND_NS;
	if ((sync->term == 0 || probes_clock_is_confirmed(node)) && propose(node, hosted))
		node_touch(node, hosted);
}

static void sync_all(struct node *node)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted == NULL || hosted->closing || hosted == node_meta(node))
			continue;
		log_if_due(node, hosted);
		schedule(node, hosted);
	}
}

static void notice_map(struct node *node)
{
	node_wake(node, SERVICE_ID(retention_sync), 0);
}

const struct service retention_sync_service = {
	.replica_size = sizeof(struct retention_sync),
	.woken = sync_all,
	.map_changed = notice_map,
	.replica_turned = schedule,
	.proposing = log_rule_first,
};
