/* Connects admission control to the node, and reports an overload. See internal.h. */
#include "base/text.h"
#include "base/time_units.h"
#include "server/node/admission/internal.h"
#include "server/node/conditions.h"

enum { OVERLOAD_REFUSALS = 10 }; /* In one tick. */

static enum status open_admission(struct node *node, const char **why)
{
	(void)why;
	list_init(&admission_state(node)->policies);
	list_init(&admission_state(node)->waiting);
	return STATUS_OK;
}

static void close_admission(struct node *node)
{
	admission_drop_queues(admission_state(node));
	admission_free_unused(admission_state(node), true);
}

static void close_replica(struct hosted *hosted)
{
	if (hosted->admission != NULL)
		hosted->admission->closed = true;
	hosted->admission = NULL;
}

static void attach(struct driver_owner *owner)
{
	owner->parked = admission_write_parked;
}

/* A short burst is no overload. */
static bool is_overloaded(const struct policy_admission *policy)
{
	return policy->refused >= OVERLOAD_REFUSALS || policy->full_ns >= TICK_MS * MS_NS / 2;
}

static void describe(const struct node *node, const struct policy_admission *policy, char detail[CONDITION_DETAIL_MAX])
{
	const struct policy *rules = map_policy_find(node_map_in_force(node), policy->policy);
	struct text text;

	text_init(&text, detail, CONDITION_DETAIL_MAX);
	text_add(&text, "writes to policy ");
	text_add(&text, rules != NULL ? rules->name : "(deleted)");
	text_add(&text, " arrive faster than they commit: ");
	text_add_u64(&text, policy->refusals.count);
	text_add(&text, " are waiting, and ");
	text_add_u64(&text, policy->refused);
	text_add(&text, " were refused in the last 5 s");
}

static void tick(struct node *node)
{
	char detail[CONDITION_DETAIL_MAX] = "";

	LIST_EACH_SAFE(link, &admission_state(node)->policies)
	{
		struct policy_admission *policy = LIST_ENTRY(link, struct policy_admission, link);

		admission_count_full_time(policy, node_now_ns(node));
		if (detail[0] == '\0' && is_overloaded(policy))
			describe(node, policy, detail);
		policy->full_ns = policy->refused = 0;
	}
	node_condition_set(node, CONDITION_OVERLOADED, detail[0] != '\0' ? detail : NULL);
	admission_free_unused(admission_state(node), false);
}

static void add_metrics(const struct node *node, struct metrics *metrics)
{
	const struct admission *admission = admission_state(node);
	size_t queued = 0;

	LIST_EACH_SAFE(link, &admission->waiting)
	{
		queued += LIST_ENTRY(link, struct policy_admission, waiting)->refusals.count;
	}
	metrics_family(metrics, METRIC_QUEUED_WRITES);
	metrics_add(metrics, (double)queued, NULL);
	metrics_family(metrics, METRIC_WRITE_QUEUE_WAIT);
	metrics_histogram(metrics, &admission->waits, &histogram_times, NULL);
}

const struct service admission_service = {
	.state_size = sizeof(struct admission),
	.open = open_admission,
	.close = close_admission,
	.woken = admission_serve_queues,
	.tick = tick,
	.metrics = add_metrics,
	.replica_close = close_replica,
	.attach = attach,
};
