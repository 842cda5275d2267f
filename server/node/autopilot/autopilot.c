/* See autopilot.h. The leader sends the ADMIN verb "load.poll" to every node, which answers with "load.report". */
#include "server/node/autopilot/autopilot.h"

#include <stdlib.h>

#include "base/buffer.h"
#include "base/log.h"
#include "policy/autopilot/controller.h"
#include "policy/autopilot/describe.h"
#include "policy/autopilot/replace.h"
#include "policy/autopilot/room.h"
#include "policy/map/outage.h"
#include "replication/meta/autopilot/room.h"
#include "server/metrics/metrics.h"
#include "server/node/gateway/gateway.h"
#include "server/node/meta_change.h"
#include "server/node/core.h"
#include "server/node/health/disk_space.h"
#include "server/node/placement/move_room.h"
#include "server/node/verbs.h"
#include "server/replica/feed/queue.h"
#include "server/replica/large/upload_tracker.h"
#include "storage/disk.h"

/* Per node; all zeros is the initial state. */
struct autopilot {
	struct controller *controller;		    /* NULL unless this node leads meta. */
	uint64_t term;				    /* Meta's term in which the controller was started. */
	uint64_t tick_ns;			    /* The next tick; valid while there is a controller. */
	bool proposed;				    /* The last tick added entries to meta's log. */
	uint64_t barrier;			    /* No decisions until meta has applied this index. */
	uint64_t reported_ns;			    /* When this node last answered a poll. */
	uint64_t decisions[DECISION_KIND_LAST + 1]; /* Proposed by this process, by kind. */
};

/* Rates are never taken over a shorter time, which polls that were delayed and arrive together would give. */
enum { RATE_INTERVAL_MIN_MS = 200 };

/* --- reports --- */

static uint32_t saturate(uint64_t value)
{
	return value > UINT32_MAX ? UINT32_MAX : (uint32_t)value;
}

/* A split would also halve each backlog, so that no feed would ever reach its size limit. The files may still have rows
 * that feeds have dropped, and the queues count rows that are not in files yet. */
static bool is_large_only_with_feeds(const struct node *node, const struct hosted *hosted, uint64_t size)
{
	const struct feed_queues *queues = driver_feeds(hosted->driver);
	const uint64_t split_size = node_options(node)->autopilot.split_size;
	struct engine *engine = driver_engine(hosted->driver);
	uint64_t queued = 0;

	if (queues->map_epoch == 0 || size <= split_size)
		return false;
	const uint64_t files = engine_size_after(engine, bytes_of(NULL, 0), bytes_of(NULL, 0));
	const uint64_t unflushed = size > files ? size - files : 0;

	for (uint32_t i = 0; i < queues->count; i++)
		queued += queues->at[i].bytes;
	return size <= split_size + engine_size_after(engine, bytes_text(FEED_KEY_MAGIC), bytes_of(NULL, 0)) +
			       (queued < unflushed ? queued : unflushed);
}

static struct shard_load take_load(const struct node *node, struct hosted *hosted, uint64_t interval_ms)
{
	struct shard_load load = { .shard = hosted->group, .leader = driver_leads(hosted->driver) };
	const uint64_t applied = load.leader ? driver_applied(hosted->driver) : 0, before = hosted->load->applied;
	const uint64_t writes = before != 0 && applied > before ? applied - before : 0;

	load.rate = saturate((hosted->gateway->reads + writes) * 1000 / interval_ms);
	if (load.leader)
		load.size_kib = saturate((engine_size(driver_engine(hosted->driver)) + 512) >> 10);
	load.bloated = engine_reclaim_due(driver_engine(hosted->driver));
	load.indivisible =
		upload_tracker_dominates(driver_upload_tracker(hosted->driver), (uint64_t)load.size_kib << 10) ||
		is_large_only_with_feeds(node, hosted, (uint64_t)load.size_kib << 10);
	hosted->load->applied = applied;
	hosted->gateway->reads = 0;
	return load;
}

static_assert((int)ROOM_COMPACTION_MAX == (int)DISK_COMPACTION_MAX, "the controller predicts when a disk is full");

/* The free bytes leave out the node's overhead. The controller subtracts the space for compactions, which moves change.
 */
static struct disk_report measure_disk(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct disk_report disk = { .full = move_room_reports_refusal(node) ||
					    node_condition_active(node, CONDITION_DISK_FULL),
		.failing = node_condition_active(node, CONDITION_DISK_FAILING) };

	disk.measured = map_feature(map, FEATURE_CAPACITY) &&
			disk_free_bytes(node_options(node)->data, &disk.free_bytes) == STATUS_OK;
	disk.free_bytes = disk_space_usable(node, disk.free_bytes);
	for (size_t i = 0; disk.measured && i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted == NULL || hosted == node_meta(node) || hosted->doomed)
			continue;
		const struct map_shard *shard = map_shard_find(map, hosted->group);
		const uint64_t bytes = engine_size(driver_engine(hosted->driver));

		disk.data_bytes += bytes;
		if (shard != NULL && !shard_has_member(shard, node_self(node)))
			disk.learner_bytes += bytes;
	}
	return disk;
}

/* NULL: out of memory. */
static struct buffer *make_report(struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	const uint64_t elapsed_ms = (node_now_ns(node) - autopilot_state(node)->reported_ns) / 1000000;
	const struct disk_report disk = measure_disk(node);
	struct buffer *report = buffer_new(load_report_size(disk.measured, map->node_count, node_hosted_count(node)));
	uint64_t heard[MAP_NODES_MAX];
	uint16_t heard_count = 0;
	struct packer packer;

	if (report == NULL)
		return NULL;
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (liveness_alive(node_liveness(node), map->nodes[i].id, node_now_ns(node)))
			heard[heard_count++] = map->nodes[i].id;
	}
	pack_init(&packer, report->data, report->size);
	load_report_begin(&packer, &disk, heard, heard_count);
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);

		if (hosted == NULL || hosted == node_meta(node) || hosted->doomed || driver_is_witness(hosted->driver))
			continue;
		const struct shard_load load =
			take_load(node, hosted, elapsed_ms < RATE_INTERVAL_MIN_MS ? RATE_INTERVAL_MIN_MS : elapsed_ms);
		if (load.leader || load.rate > 0)
			load_report_add(&packer, &load);
	}
	assert(!packer.overflow);
	report->size = packer.size;
	autopilot_state(node)->reported_ns = node_now_ns(node);
	return report;
}

void autopilot_load_reported(struct node *node, uint64_t from, struct bytes body)
{
	struct controller *controller = autopilot_state(node)->controller;
	struct load_report report;
	struct shard_load load;
	uint64_t heard;

	if (controller == NULL || !load_report_open(body, &report)) {
		node_count_dropped(node);
		return;
	}
	controller_disk_reported(controller, from, &report.disk);
	controller_heard(controller, from, true);
	while (load_report_next_heard(&report, &heard))
		controller_heard(controller, heard, false);
	while (load_report_next_shard(&report, &load))
		controller_measured(controller, node_meta_map(node), from, &load);
}

void autopilot_load_polled(struct node *node, uint64_t leader, struct bytes body)
{
	struct buffer *report = make_report(node);

	(void)body;
	if (report == NULL)
		return;
	if (leader == node_self(node))
		autopilot_load_reported(node, leader, buffer_bytes(report));
	else
		verb_send(node, leader, "load.report", buffer_bytes(report));
	buffer_unref(report);
}

/* --- the controller --- */

static void poll_nodes(struct node *node)
{
	for (uint32_t i = 0; i < node_meta_map(node)->node_count; i++) {
		if (node_meta_map(node)->nodes[i].id != node_self(node))
			verb_send(node, node_meta_map(node)->nodes[i].id, "load.poll", bytes_of(NULL, 0));
	}
	autopilot_load_polled(node, node_self(node), bytes_of(NULL, 0));
}

static void log_decision(const struct node *node, const struct decision *decision)
{
	char action[DECISION_TEXT_MAX], reason[DECISION_TEXT_MAX];
	struct text text;

	text_init(&text, action, sizeof(action));
	decision_action(node_meta_map(node), decision, &text);
	text_init(&text, reason, sizeof(reason));
	decision_reason(node_meta_map(node), decision, &text);
	log_info("autopilot", LOG_S("decision", decision_name(decision->kind)), LOG_S("action", action),
		LOG_S("reason", reason));
}

/* A decision that meta would refuse stays out of the log. */
static void propose(struct node *node, const struct decision *decision)
{
	struct change change = { .kind = CHANGE_AUTOPILOT_DECISION, .dry_run = true, .decision = *decision };
	struct meta_result result;

	meta_apply(node_meta_map(node), &change, &result);
	if (result.status != STATUS_OK) {
		log_debug("autopilot decision refused", LOG_S("decision", decision_name(decision->kind)),
			LOG_U("shard", decision->shard), LOG_S("reason", result.flaw.reason));
		return;
	}
	change.dry_run = false;
	meta_send_change(node, &change);
	log_decision(node, decision);
	autopilot_state(node)->decisions[decision->kind]++;
	autopilot_state(node)->proposed = true;
}

/* Does what `domctl node drain` would, and avoids silent nodes and failing disks if there is a choice. */
static void drain_failing_node(struct node *node, uint64_t id)
{
	struct cluster_map *map = node_meta_map(node);
	struct change change = { .kind = CHANGE_NODE_STATE,
		.now_us = node_time(node).wall_us,
		.drain = { .node = id, .state = NODE_DRAINING } };
	struct meta_result result = { .status = STATUS_OK };

	for (uint32_t i = 0; i < map->node_count; i++) {
		const uint64_t other = map->nodes[i].id;

		if (other != id && (autopilot_is_silent(node, other) ||
					   controller_disk_is_failing(autopilot_state(node)->controller, other)))
			change.away[change.away_count++] = other;
	}
	if (autopilot_check_room(node, &change, &result)) {
		change.dry_run = true;
		meta_apply(map, &change, &result);
		change.dry_run = false;
	}
	if (result.status != STATUS_OK) {
		log_warn("cannot drain a node with a failing disk", LOG_S("node", map_node_name(map, id)),
			LOG_S("reason", result.flaw.reason));
		return;
	}
	log_warn("draining a node with a failing disk", LOG_S("node", map_node_name(map, id)));
	meta_send_change(node, &change);
	autopilot_state(node)->proposed = true;
}

static void tick(struct node *node, uint64_t last_index)
{
	struct autopilot *autopilot = autopilot_state(node);
	const struct cluster_map *map = node_meta_map(node);
	struct decision_batch batch;

	autopilot->tick_ns = node_now_ns(node) + controller_tick_us(autopilot->controller) * 1000;
	for (uint32_t i = 0; i < map->node_count; i++) {
		const uint64_t id = map->nodes[i].id;

		if (id == node_self(node) || liveness_alive(node_liveness(node), id, node_now_ns(node)))
			controller_heard(autopilot->controller, id, true);
	}
	if (controller_observe(autopilot->controller, map, node_now_ns(node) / 1000))
		poll_nodes(node);
	if (autopilot->proposed)
		autopilot->barrier = last_index;
	autopilot->proposed = false;
	if (driver_applied(node_meta(node)->driver) < autopilot->barrier || node_resigning(node))
		return;
	controller_decide(autopilot->controller, map, node_time(node).wall_us, &batch);
	for (unsigned i = 0; i < batch.count; i++)
		propose(node, &batch.at[i]);
	const uint64_t failing = batch.count == 0 ? controller_choose_drain(autopilot->controller, map) : 0;

	if (failing != 0)
		drain_failing_node(node, failing);
}

/* Evidence from an earlier term has a gap of unknown length, so each term gets a new controller. */
static bool start(struct node *node, uint64_t term)
{
	struct autopilot *autopilot = autopilot_state(node);
	void *memory = malloc(controller_size(node_meta_map(node)->shard_max));

	if (memory == NULL)
		return false;
	autopilot->controller = controller_init(
		memory, node_meta_map(node)->shard_max, &node_options(node)->autopilot, node_now_ns(node) / 1000);
	autopilot->term = term;
	autopilot->tick_ns = node_now_ns(node);
	autopilot->proposed = true; /* The last leader may have. */
	return true;
}

static void autopilot_close(struct node *node)
{
	free(autopilot_state(node)->controller);
	autopilot_state(node)->controller = NULL;
}

static bool should_run(const struct node *node)
{
	return node_meta(node) != NULL && driver_leads(node_meta(node)->driver) && node_meta_map(node)->epoch != 0 &&
	       map_feature(node_meta_map(node), FEATURE_AUTOPILOT);
}

/* Also starts and stops the controller as leadership changes. */
static void autopilot_expired(struct node *node)
{
	struct autopilot *autopilot = autopilot_state(node);

	if (!should_run(node)) {
		autopilot_close(node);
		return;
	}
	if (autopilot->controller != NULL && autopilot->tick_ns > node_now_ns(node))
		return;
	const struct group_status status = group_status(driver_group(node_meta(node)->driver), node_now_ns(node));

	if (status.term != autopilot->term)
		autopilot_close(node);
	if (autopilot->controller != NULL || start(node, status.term))
		tick(node, status.last);
}

bool autopilot_is_silent(const struct node *node, uint64_t id)
{
	const struct controller *controller = autopilot_state(node)->controller;

	return controller != NULL && controller_is_silent(controller, id);
}

bool autopilot_check_room(struct node *node, struct change *change, struct meta_result *result)
{
	const struct controller *controller = autopilot_state(node)->controller;

	if (controller == NULL || !map_feature(node_meta_map(node), FEATURE_CAPACITY) ||
		!meta_room_in_doubt(controller, node_meta_map(node), change))
		return true;
	void *memory = calloc(1, cluster_map_size(&map_limits_default));

	if (memory == NULL) {
		*result = (struct meta_result){ .status = STATUS_BUSY,
			.epoch = node_meta_map(node)->epoch,
			.flaw = { .reason = "meta's leader is out of memory", .cure = "try again" } };
		return false;
	}
	const bool fits = meta_check_room(
		controller, node_meta_map(node), cluster_map_init(memory, &map_limits_default), change, result);

	free(memory);
	return fits;
}

static uint64_t autopilot_deadline(const struct node *node)
{
	return autopilot_state(node)->controller != NULL ? autopilot_state(node)->tick_ns : UINT64_MAX;
}

static void autopilot_metrics(const struct node *node, struct metrics *metrics)
{
	const struct cluster_map *map = node_map_in_force(node);
	uint32_t damaged = 0;

	for (uint32_t i = 0; map->controller.dead_count > 0 && i < map->shard_count; i++)
		damaged += shard_on_dead_node(map, &map->shards[i]);
	metrics_family(metrics, METRIC_AUTOPILOT_PAUSED);
	metrics_add(metrics, map->controller.paused, NULL);
	metrics_family(metrics, METRIC_AUTOPILOT_HOLDING);
	metrics_add(metrics, map->controller.holding, NULL);
	metrics_family(metrics, METRIC_AUTOPILOT_DEAD);
	metrics_add(metrics, map->controller.dead_count, NULL);
	metrics_family(metrics, METRIC_AUTOPILOT_WAITING);
	metrics_add(metrics, damaged, NULL);
	metrics_family(metrics, METRIC_AUTOPILOT_DECISIONS);
	for (unsigned kind = 1; kind <= DECISION_KIND_LAST; kind++) {
		if (kind != DECISION_PAUSE && kind != DECISION_RESUME)
			metrics_add(metrics, (double)autopilot_state(node)->decisions[kind], "kind",
				decision_name((uint8_t)kind), NULL);
	}
}

const struct service autopilot_service = {
	.state_size = sizeof(struct autopilot),
	.replica_size = sizeof(struct load_counter),
	.close = autopilot_close,
	.deadline = autopilot_deadline,
	.expired = autopilot_expired,
	.metrics = autopilot_metrics,
};
