/* Starts the background checks of the groups that this node leads, one at a time, and shows their state in the node's
 * status and metrics. Runs on the event loop. */
#include "base/json_writer.h"
#include "base/time_units.h"
#include "replication/check/verdict.h"
#include "server/metrics/metrics.h"
#include "server/node/check/check.h"
#include "server/node/check/internal.h"
#include "server/replica/check/copy_check.h"

/* A replica that was never checked is left alone for this long after it opens, so that a new cluster, an upgrade or a
 * restore settles first. */
enum { SETTLE_S = 600 };
enum { STALLED_S = 300 }; /* A check that has not advanced for this long does not keep others from starting. */

static uint64_t interval_us(const struct node *node)
{
	return node_options(node)->settings.check_interval_us;
}

static bool is_due(const struct node *node, const struct hosted *hosted, const struct copy_check_history *history)
{
	const uint64_t open_us = (node_now_ns(node) - hosted->copy_check->opened_ns) / 1000;

	if (driver_check_position(hosted->driver).index != 0) /* Another leader has begun it. */
		return true;
	if (history->latest.index == 0)
		return open_us >= SETTLE_S * SECOND_US || open_us >= copy_check_retry_us(interval_us(node));
	return copy_check_due(history, node_time(node).wall_us, interval_us(node));
}

static bool has_active_check(const struct node *node)
{
	LIST_EACH_SAFE(link, &copy_checks_state(node)->coordinators)
	{
		if (node_now_ns(node) - LIST_ENTRY(link, struct coordinator, link)->advanced_ns < STALLED_S * SECOND_NS)
			return true;
	}
	return false;
}

/* Of the groups that are due, it takes the one whose last check is oldest. */
static void start_next(struct node *node)
{
	struct copy_check_history history;
	struct hosted *next = NULL;
	uint64_t next_began_us = UINT64_MAX, next_index = 0;

	if (interval_us(node) == 0 || !node_running(node) || has_active_check(node))
		return;
	if (node_now_ns(node) < copy_checks_state(node)->rested_ns) {
		node_wake(node, SERVICE_ID(copy_checks), copy_checks_state(node)->rested_ns);
		return;
	}
	for (size_t slot = 0; slot < node_hosted_slots(node); slot++) {
		struct hosted *hosted = node_hosted_at(node, slot);

		if (hosted == NULL || !driver_leads(hosted->driver) || hosted->copy_check->coordinator != NULL)
			continue;
		driver_check_history(hosted->driver, &history);
		if (history.latest.began_us >= next_began_us || !is_due(node, hosted, &history) ||
			!check_can_lead(node, hosted))
			continue;
		next = hosted;
		next_began_us = history.latest.began_us;
		next_index = history.latest.index;
	}
	if (next != NULL)
		coordinator_start(node, next, next_index);
}

static void run_checks(struct node *node)
{
	LIST_EACH_SAFE(link, &copy_checks_state(node)->coordinators)
	{
		coordinator_run(node, LIST_ENTRY(link, struct coordinator, link));
	}
	start_next(node);
}

/* --- status and metrics ------------------------------------------------------------------------------------- */

static bool is_overdue(const struct node *node, const struct copy_check_history *history)
{
	return interval_us(node) != 0 && copy_check_overdue(history, node_time(node).wall_us, interval_us(node));
}

void copy_check_json(const struct node *node, const struct hosted *hosted, struct json_writer *json)
{
	struct copy_check_history history;

	if (!map_feature(node_map_in_force(node), FEATURE_COPY_CHECK))
		return;
	driver_check_history(hosted->driver, &history);
	json_write_u64(json, "checked_us", history.checked_us);
	if (is_overdue(node, &history))
		json_write_bool(json, "check_overdue", true);
	if (history.undecided.index == 0)
		return;
	json_begin_array(json, "check_undecided");
	for (unsigned i = 0; i < history.undecided.count; i++) {
		const struct copy_result *copy = &history.undecided.copies[i];

		json_begin_object(json, NULL);
		json_write_id(json, "node", copy->node);
		json_write_u64(json, "variant", copy->variant);
		json_write_u64(json, "rows", copy->rows);
		json_end(json);
	}
	json_end(json);
}

static void write_metrics(const struct node *node, struct metrics *metrics)
{
	static const char *const verdicts[] = { [COPIES_CLEAN] = "clean",
		[COPIES_INCOMPLETE] = "incomplete",
		[COPIES_REPLACED] = "replaced",
		[COPIES_NO_MAJORITY] = "undecided" };
	struct copy_check_history history;
	unsigned overdue = 0, undecided = 0;

	for (size_t slot = 0; slot < node_hosted_slots(node); slot++) {
		const struct hosted *hosted = node_hosted_at(node, slot);

		if (hosted == NULL || !driver_leads(hosted->driver))
			continue;
		driver_check_history(hosted->driver, &history);
		overdue += is_overdue(node, &history);
		undecided += history.undecided.index != 0;
	}
	metrics_family(metrics, METRIC_COPY_CHECKS);
	for (unsigned verdict = COPIES_CLEAN; verdict <= COPIES_NO_MAJORITY; verdict++)
		metrics_add(
			metrics, (double)copy_checks_state(node)->results[verdict], "result", verdicts[verdict], NULL);
	metrics_family(metrics, METRIC_COPY_CHECK_OVERDUE);
	metrics_add(metrics, overdue, NULL);
	metrics_family(metrics, METRIC_COPY_CHECK_UNDECIDED);
	metrics_add(metrics, undecided, NULL);
}

static enum status open_checks(struct node *node, const char **why)
{
	(void)why;
	list_init(&copy_checks_state(node)->coordinators);
	return STATUS_OK;
}

static void replica_opened(struct node *node, struct hosted *hosted)
{
	hosted->copy_check->opened_ns = node_now_ns(node);
}

const struct service copy_checks_service = {
	.state_size = sizeof(struct copy_checks),
	.replica_size = sizeof(struct check_replica),
	.open = open_checks,
	.attach = check_attach,
	.woken = run_checks,
	.tick = start_next,
	.metrics = write_metrics,
	.replica_open = replica_opened,
	.replica_close = coordinator_drop,
};
