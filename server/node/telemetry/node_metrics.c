/* server/node_metrics.c: a node's own families of metrics: of its replicas, its clients, its peers, its disk. Whole
 * families: server/shell_metrics.c adds others. */
#include "server/node/consent/metrics.h"
#include "server/node/health/disk_space.h"
#include "server/node/node_internal.h"
#include "server/node/signed/report.h"
#include "storage/journal/journal_limit.h"

#include <string.h>

#include "base/time_units.h"
#include "policy/placement/latency.h"
#include "server/node/access/gate.h"
#include "server/node/erasure/demand.h"
#include "server/node/erasure/erasure.h"
#include "server/node/ledger/node_ledger.h"
#include "server/node/outside.h"
#include "server/node/subject/subject_jobs.h"
#include "server/node/hold/keeper.h"
#include "server/node/large/collector.h"
#include "server/node/placement/rtt.h"
#include "server/node/telemetry/lag.h"
#include "server/node/counts.h"
#include "server/node/telemetry/trace.h"
#include "server/node/txn/txn.h"
#include "server/replica/snapshot/snapshot.h"

enum { ELECTION_MS = 600 };

static void operations(const struct node *node, struct metrics *metrics)
{
	static const char *const results[COUNTS_RESULTS] = { "ok", "refused", "failed" };
	const struct node_counts *counts = node->counts;
	const unsigned rows = COUNTS_LEVELS * COUNTS_PATHS * COUNTS_RESULTS;

	metrics_family(metrics, METRIC_OP);
	for (unsigned i = 0; i < COUNTS_OPS * rows; i++) {
		unsigned op = i / rows, level = i % rows / (COUNTS_PATHS * COUNTS_RESULTS);
		unsigned path = i / COUNTS_RESULTS % COUNTS_PATHS, result = i % COUNTS_RESULTS;
		const struct histogram *histogram = &counts->ops[op][level][path][result];

		if (histogram->count > 0)
			metrics_histogram(metrics, histogram, &histogram_times, "op", counts_op_name(op), "read",
				counts_level_name(level), "path", counts_path_name((enum count_path)path), "result",
				results[result], NULL);
	}
	metrics_family(metrics, METRIC_OP_RATIO);
	for (unsigned op = 0; op < COUNTS_OPS; op++) {
		if (counts->ratios[op].count > 0)
			metrics_histogram(
				metrics, &counts->ratios[op], &histogram_ratios, "op", counts_op_name(op), NULL);
	}
	metrics_family(metrics, METRIC_STALENESS);
	for (unsigned i = 0; i < METRICS_POLICIES_MAX; i++) {
		const struct policy *policy = map_policy_find(node_map_in_force(node), counts->staleness[i].policy);

		if (counts->staleness[i].histogram.count > 0 && (policy != NULL || i + 1 == METRICS_POLICIES_MAX))
			metrics_histogram(metrics, &counts->staleness[i].histogram, &histogram_times, "policy",
				i + 1 == METRICS_POLICIES_MAX ? "others" : policy->name, NULL);
	}
	metrics_family(metrics, METRIC_HOLD);
	metrics_histogram(metrics, &counts->hold, &histogram_times, NULL);
	metrics_family(metrics, METRIC_SPANS);
	metrics_add(metrics, (double)(node->spans->all - node->spans->lost), "state", "kept", NULL);
	metrics_add(metrics, (double)node->spans->lost, "state", "lost", NULL);
}

/* --- replicas -------------------------------------------------------------------------------------------- */

/* Numbers by policy, in the map's order; the last place is for all that have none of their own. */
static unsigned policy_slot(const struct cluster_map *map, uint64_t policy)
{
	for (uint32_t i = 0; i < map->policy_count && i + 1 < METRICS_POLICIES_MAX; i++) {
		if (map->policies[i].id == policy)
			return i;
	}
	return METRICS_POLICIES_MAX - 1;
}

static void by_policy(const struct node *node, struct metrics *metrics, enum metric metric,
	const uint64_t numbers[METRICS_POLICIES_MAX])
{
	const struct cluster_map *map = node_map_in_force(node);

	metrics_family(metrics, metric);
	for (uint32_t i = 0; i + 1 < METRICS_POLICIES_MAX && i < map->policy_count; i++)
		metrics_add(metrics, (double)numbers[i], "policy", map->policies[i].name, NULL);
	if (map->policy_count >= METRICS_POLICIES_MAX || numbers[METRICS_POLICIES_MAX - 1] > 0)
		metrics_add(metrics, (double)numbers[METRICS_POLICIES_MAX - 1], "policy", "others", NULL);
}

static void hold_metrics(const struct node *node, struct metrics *metrics)
{
	uint64_t subjects[METRICS_POLICIES_MAX] = { 0 }, erasures[METRICS_POLICIES_MAX] = { 0 };
	bool has_holds = false;

	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (hosted == NULL || hosted->hold_keeper == NULL)
			continue;
		const unsigned slot = policy_slot(node_map_in_force(node), hosted->policy);
		subjects[slot] += hold_keeper_counts(hosted).subjects;
		erasures[slot] += hold_keeper_counts(hosted).erasures;
		has_holds = true;
	}
	if (has_holds) {
		by_policy(node, metrics, METRIC_HELD_SUBJECTS, subjects);
		by_policy(node, metrics, METRIC_DEFERRED_ERASURES, erasures);
	} else { /* Other nodes are spared the series. */
		metrics_family(metrics, METRIC_HELD_SUBJECTS);
		metrics_family(metrics, METRIC_DEFERRED_ERASURES);
	}
}

static bool heard(const struct node *node, uint64_t other)
{
	return other == node->identity.node || liveness_alive(node->liveness, other, node->time.now_ns);
}

static bool under_copied(const struct node *node, const struct hosted *hosted)
{
	const struct policy *policy = map_policy_find(node_map_in_force(node), hosted->policy);
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	unsigned copies = 0;

	for (unsigned i = 0; i < membership->count; i++)
		copies += membership->at[i].role_new == ROLE_VOTER && heard(node, membership->at[i].node) &&
			  !lag_is_behind(node, hosted, membership->at[i].replica);
	return policy != NULL && copies < policy->copies;
}

static unsigned voters_behind(const struct node *node, const struct hosted *hosted)
{
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	unsigned behind = 0;

	for (unsigned i = 0; i < membership->count; i++)
		behind += membership->at[i].role_new == ROLE_VOTER &&
			  lag_is_behind(node, hosted, membership->at[i].replica);
	return behind;
}

static void replicas(const struct node *node, struct metrics *metrics)
{
	static const char *const roles[] = { "leader", "follower", "learner", "witness" };
	const struct cluster_map *map = node_map_in_force(node);
	uint64_t under[METRICS_POLICIES_MAX] = { 0 }, sizes[METRICS_POLICIES_MAX] = { 0 };
	uint32_t counts[4] = { 0 }, leaderless = 0, leads = 0, reads = 0, behind = 0;

	for (size_t i = 0; i < node->table_size; i++) {
		const struct hosted *hosted = node->table[i];
		const struct membership *membership;
		int own;

		if (hosted == NULL)
			continue;
		membership = group_membership(driver_group(hosted->driver));
		own = membership_find(membership, driver_replica_id(hosted->driver));
		counts[driver_leads(hosted->driver)				 ? 0
			: driver_is_witness(hosted->driver)			 ? 3
			: own >= 0 && membership->at[own].role_new == ROLE_VOTER ? 1
										 : 2]++;
		behind += driver_leads(hosted->driver) ? voters_behind(node, hosted) : 0;
		leaderless += !node_leader_heard(node, hosted);
		leads += driver_leads(hosted->driver) && driver_may_read(hosted->driver, node->time.now_ns);
		reads += !driver_leads(hosted->driver) && driver_may_read(hosted->driver, node->time.now_ns);
		if (hosted->policy == 0)
			continue;
		under[policy_slot(map, hosted->policy)] += driver_leads(hosted->driver) && under_copied(node, hosted);
		sizes[policy_slot(map, hosted->policy)] += engine_size(driver_engine(hosted->driver));
	}
	metrics_family(metrics, METRIC_REPLICAS);
	for (unsigned i = 0; i < 4; i++)
		metrics_add(metrics, counts[i], "role", roles[i], NULL);
	metrics_family(metrics, METRIC_LEADERLESS);
	metrics_add(metrics, leaderless, NULL);
	metrics_family(metrics, METRIC_LEADER_CHANGES);
	metrics_add(metrics, (double)node->leader_changes, NULL);
	metrics_family(metrics, METRIC_BEHIND);
	metrics_add(metrics, behind, NULL);
	by_policy(node, metrics, METRIC_UNDER_COPIED, under);
	by_policy(node, metrics, METRIC_ENGINE_SIZE, sizes);
	metrics_family(metrics, METRIC_LEASE_HELD);
	metrics_add(metrics, leads, "kind", "lead", NULL);
	metrics_add(metrics, reads, "kind", "read", NULL);
	metrics_family(metrics, METRIC_LEASE_EXPIRED);
	metrics_add(metrics, (double)node->lease_expired, NULL);
}

/* --- the rest -------------------------------------------------------------------------------------------- */

static void round_trips(struct node *node, struct metrics *metrics)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_region *own = map_region_of(map, &node->options.place);
	uint32_t row_us[MAP_REGIONS_MAX];

	rtt_own_row(node, row_us);
	metrics_family(metrics, METRIC_RTT);
	for (uint32_t i = 0; i < map->region_count; i++) {
		if (row_us[i] != LATENCY_UNKNOWN)
			metrics_add(metrics, (double)row_us[i] / SECOND_US, "peer_region", map->regions[i].name, NULL);
	}
	metrics_family(metrics, METRIC_RTT_EXPECTED);
	for (uint32_t i = 0; i < map->region_count && own != NULL; i++) {
		const struct map_region *other = &map->regions[i];
		uint32_t us = other == own
				      ? LATENCY_UNKNOWN
				      : latency_fibre(own->latitude, own->longitude, other->latitude, other->longitude);

		if (us != LATENCY_UNKNOWN)
			metrics_add(metrics, (double)us / SECOND_US, "peer_region", other->name, NULL);
	}
}

static void clocks(const struct node *node, struct metrics *metrics)
{
	const struct cluster_map *map = node_map_in_force(node);

	metrics_family(metrics, METRIC_DRIFT);
	for (uint32_t region = 0; region < map->region_count; region++) {
		double most = 0, ratio;
		bool known = false;

		for (uint32_t i = 0; i < map->node_count; i++) {
			if (map->nodes[i].region != region ||
				!liveness_drift(node->liveness, map->nodes[i].id, node->time.now_ns, &ratio))
				continue;
			known = true;
			most = ratio * ratio > most * most ? ratio : most;
		}
		if (known)
			metrics_add(metrics, most, "peer_region", map->regions[region].name, NULL);
	}
}

static void residency(const struct node *node, struct metrics *metrics)
{
	metrics_family(metrics, METRIC_REFUSED);
	for (unsigned i = 0; i < RESIDENCY_LAYERS; i++)
		metrics_add(metrics, (double)node->residency.refused[i], "layer",
			residency_layer_name((enum residency_layer)i), NULL);
	metrics_family(metrics, METRIC_VIOLATION);
	for (unsigned i = 0; i < RESIDENCY_LAYERS; i++)
		metrics_add(metrics, (double)node->residency.violation[i], "layer",
			residency_layer_name((enum residency_layer)i), NULL);
}

static void erasure(const struct node *node, struct metrics *metrics)
{
	uint64_t pending[METRICS_POLICIES_MAX] = { 0 }, sizes[METRICS_POLICIES_MAX] = { 0 };
	struct erasure_numbers numbers;

	erasure_numbers(node, &numbers);
	for (uint32_t i = 0; i < node->erasure->owed.count; i++) {
		const struct erasure *owed = &node->erasure->owed.at[i];
		unsigned slot;

		if (!erasure_pending(node, owed))
			continue;
		slot = policy_slot(node_map_in_force(node), owed->policy);
		pending[slot]++;
		sizes[slot] += owed->size;
	}
	by_policy(node, metrics, METRIC_ERASE_PENDING, pending);
	const struct erase_backlog backlog = erase_backlog(node);
	metrics_family(metrics, METRIC_ERASE_DELETIONS);
	metrics_add(metrics, (double)backlog.deletions, NULL);
	metrics_family(metrics, METRIC_ERASE_REQUESTS);
	metrics_add(metrics, (double)backlog.demands, NULL);
	by_policy(node, metrics, METRIC_ERASE_BYTES, sizes);
	metrics_family(metrics, METRIC_ERASE_OLDEST);
	metrics_add(metrics, (double)numbers.oldest_s, NULL);
	metrics_family(metrics, METRIC_ERASE_LATE);
	metrics_add(metrics, (double)numbers.late, NULL);
	metrics_family(metrics, METRIC_ERASED);
	metrics_add(metrics, (double)node->erasure->finished, NULL);
}

static void disk(const struct node *node, struct metrics *metrics)
{
	struct engine_memory memory = engine_shared_memory(node->engines);
	struct journal_stats stats;

	journal_stats(node->journal, &stats);
	metrics_family(metrics, METRIC_JOURNAL_BYTES);
	metrics_add(metrics, (double)journal_size(node->journal), NULL);
	metrics_family(metrics, METRIC_JOURNAL_RECORDS);
	metrics_add(metrics, (double)stats.records, NULL);
	metrics_family(metrics, METRIC_JOURNAL_FULL);
	metrics_add(metrics, disk_space_level(node) != DISK_HAS_SPACE, NULL);
	metrics_family(metrics, METRIC_ENGINE_CACHE);
	metrics_add(metrics, (double)memory.cache, NULL);
	metrics_family(metrics, METRIC_ENGINE_MEMTABLES);
	metrics_add(metrics, (double)memory.memtables, NULL);
}

static void by_direction(struct metrics *metrics, enum metric metric, uint64_t out, uint64_t in)
{
	metrics_family(metrics, metric);
	metrics_add(metrics, (double)out, "direction", "out", NULL);
	metrics_add(metrics, (double)in, "direction", "in", NULL);
}

static void snapshots(const struct node *node, struct metrics *metrics)
{
	const struct snapshot_counts *out = &node->snapshots.out, *in = &node->snapshots.in;
	uint64_t retained = 0;

	by_direction(metrics, METRIC_SNAPSHOTS_STARTED, out->started, in->started);
	by_direction(metrics, METRIC_SNAPSHOTS_FINISHED, out->finished, in->finished);
	by_direction(metrics, METRIC_SNAPSHOTS_FAILED, out->failed, in->failed);
	by_direction(metrics, METRIC_SNAPSHOTS_IN_FLIGHT, snapshots_in_flight(out), snapshots_in_flight(in));
	by_direction(metrics, METRIC_SNAPSHOT_BYTES, out->bytes, in->bytes);
	for (size_t i = 0; i < node->table_size; i++)
		retained += node->table[i] != NULL ? driver_log_retained(node->table[i]->driver) : 0;
	metrics_family(metrics, METRIC_LOG_RETAINED);
	metrics_add(metrics, (double)retained, NULL);
}

/* How long records have waited for a head that covers them; where there never was one, since the start. */
static double uncovered_s(const struct node *node)
{
	uint64_t kept_us, kept = node_ledger_kept(node, &kept_us);

	if (kept >= node_ledger_durable(node) || map_node_find(node_map_in_force(node), node->identity.node) == NULL)
		return 0;
	if (kept == 0)
		return (double)((node->time.now_ns - node->options.now_ns) / 1000) / SECOND_US;
	return kept_us < node->time.wall_us ? (double)(node->time.wall_us - kept_us) / SECOND_US : 0;
}

static void ledger(const struct node *node, struct metrics *metrics)
{
	metrics_family(metrics, METRIC_LEDGER_RECORDS);
	metrics_add(metrics, (double)node_ledger_durable(node), NULL);
	metrics_family(metrics, METRIC_LEDGER_HEAD);
	metrics_add(metrics, uncovered_s(node), NULL);
}

struct storage_counts node_storage_counts(const struct node *node)
{
	struct journal_stats stats = { 0 };

	if (node->journal != NULL)
		journal_stats(node->journal, &stats);
	return (struct storage_counts){ node->hosted_count, stats.segments, node->postponed_count };
}

const struct node_counts *node_counts(const struct node *node)
{
	return node->counts;
}

void node_metrics(struct node *node, struct node_time time, struct metrics *metrics)
{
	node_enter(node, time);
	metrics_family(metrics, METRIC_MAP_EPOCH);
	metrics_add(metrics, (double)node_map_in_force(node)->epoch, NULL);
	signed_rules_metrics(node, metrics);
	consent_metrics(node, metrics);
	metrics_family(metrics, METRIC_MAP_SENT);
	metrics_add(metrics,
		(double)(node->map_feed->sent_bytes[MAP_FORM_FULL] +
			 node->access->admin_feed.sent_bytes[MAP_FORM_FULL] +
			 node->access->public_feed.sent_bytes[MAP_FORM_FULL]),
		"form", "full", NULL);
	metrics_add(metrics,
		(double)(node->map_feed->sent_bytes[MAP_FORM_DELTA] +
			 node->access->admin_feed.sent_bytes[MAP_FORM_DELTA] +
			 node->access->public_feed.sent_bytes[MAP_FORM_DELTA]),
		"form", "delta", NULL);
	node_conditions_metrics(node, metrics);
	operations(node, metrics);
	residency(node, metrics);
	if (!node->running) /* it belongs to no cluster yet */
		return;
	round_trips(node, metrics);
	clocks(node, metrics);
	replicas(node, metrics);
	erasure(node, metrics);
	disk(node, metrics);
	snapshots(node, metrics);
	ledger(node, metrics);
	services_metrics(node, metrics);
	/* The page has these three last, and not in the order of the services' table. */
	txn_metrics(node, metrics);
	subject_jobs_metrics(node, metrics);
	hold_metrics(node, metrics);
	collectors_metrics(node->collectors, metrics);
}

/* --- whether it serves ----------------------------------------------------------------------------------- */

/* The leader is heard, or was until just now: where it is lost to all, the others have another one before that is over,
 * and need not all be taken for lost. Who led itself, and does not any more, is cut off. */
static bool leader_of_late(const struct node *node, const struct hosted *hosted)
{
	uint64_t then_ns = node->time.now_ns - (uint64_t)ELECTION_MS * 1000000;

	/* The election has failed, although the former leader's node may be alive: both are cut off. */
	if (hosted != node->meta && driver_leader_node(hosted->driver) == 0 && !driver_takes_writes(hosted->driver))
		return false;
	return node_leader_heard(node, hosted) ||
	       (hosted->leader_seen != 0 && hosted->leader_seen != node->identity.node &&
		       liveness_alive(node->liveness, hosted->leader_seen, then_ns));
}

struct locked_count {
	const struct policy *only; /* NULL: all policies. */
	uint32_t replicas;
};

static void count_locked(void *arg, uint64_t group, uint64_t replica, uint64_t policy)
{
	struct locked_count *count = arg;

	(void)group, (void)replica;
	count->replicas += count->only == NULL || count->only->id == policy;
}

struct node_service node_service(struct node *node, struct node_time time, const char *policy_name)
{
	const struct policy *policy =
		policy_name == NULL ? NULL : map_policy_by_name(node_map_in_force(node), policy_name);
	struct node_service service = { 0 };

	node_enter(node, time);
	service.epoch = node_map_in_force(node)->epoch;
	if (!node->running || node->meta == NULL)
		return service;
	service.meta = node->outside->is && !driver_leads(node->meta->driver) ? outside_meta_leader(node) != 0
									      : leader_of_late(node, node->meta);
	for (size_t i = 0; i < node->table_size; i++) {
		const struct hosted *hosted = node->table[i];

		if (hosted == NULL || hosted == node->meta || hosted->doomed || driver_is_witness(hosted->driver))
			continue;
		if (policy_name != NULL && (policy == NULL || hosted->policy != policy->id))
			continue;
		service.replicas++;
		service.serving += leader_of_late(node, hosted);
	}
	struct locked_count locked = { .only = policy };

	if (policy_name == NULL || policy != NULL)
		node_each_closed_copy(node, count_locked, &locked);
	service.replicas += locked.replicas;
	return service;
}

bool node_has_locked_key(const struct node *node)
{
	return node_condition_active(node, CONDITION_KEY_LOCKED);
}

uint32_t node_replicas_behind(struct node *node, struct node_time time, uint64_t since_ns, bool leaderless)
{
	uint32_t behind = 0;

	node_enter(node, time);
	for (size_t i = 0; i < node->table_size; i++) {
		struct hosted *hosted = node->table[i];

		if (hosted == NULL || hosted == node->meta || hosted->doomed || driver_is_witness(hosted->driver) ||
			driver_leads(hosted->driver) || driver_fresh_ns(hosted->driver) >= since_ns)
			continue;
		const bool has_leader = node_leader_heard(node, hosted);

		behind += has_leader || leaderless;
		if (has_leader && !driver_awaits_round(hosted->driver)) {
			driver_refresh(hosted->driver);
			node_touch(node, hosted);
		}
	}
	return behind;
}
