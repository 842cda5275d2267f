/* Stores the node's conditions and reports them in the log, the node status and the metrics. */
#include "server/node/conditions.h"

#include <assert.h>

#include "base/json_writer.h"
#include "base/log.h"
#include "base/text.h"
#include "server/metrics/metrics.h"
#include "server/node/core.h"

/* These names are an interface: client/view/ and the alert rules match them. */
static const char *const names[CONDITION_COUNT] = {
	[CONDITION_RECOVERING] = "recovering",
	[CONDITION_DIVERGED] = "diverged",
	[CONDITION_CLOCK_SKEW] = "clock_skew",
	[CONDITION_DISK_FULL] = "disk_full",
	[CONDITION_DISK_SLOW] = "disk_slow",
	[CONDITION_LOG_BLOCKED] = "log_blocked",
	[CONDITION_CONNECTION_LIMIT] = "connection_limit",
	[CONDITION_TRACE_EXPORT] = "trace_export",
	[CONDITION_BACKUP_TARGET] = "backup_target",
	[CONDITION_MAP_REJECTED] = "map_rejected",
	[CONDITION_KEY_LOCKED] = "key_locked",
	[CONDITION_KEY_UNREACHABLE] = "key_unreachable",
	[CONDITION_KEY_UNUSED] = "key_unused",
	[CONDITION_REWRITE_OVERDUE] = "rewrite_overdue",
	[CONDITION_BBR_UNAVAILABLE] = "bbr_unavailable",
	[CONDITION_DISK_FAILING] = "disk_failing",
	[CONDITION_LINK_FULL] = "link_full",
	[CONDITION_OVERLOADED] = "overloaded",
	[CONDITION_LINK_BROKEN] = "link_broken",
};

void node_condition_set(struct node *node, enum node_condition condition, const char *detail)
{
	bool was_active = node_condition_active(node, condition);

	conditions_state(node)->active[condition] = detail != NULL;
	if (detail == NULL) {
		if (was_active)
			log_info("node condition cleared", LOG_S("condition", names[condition]));
		return;
	}
	/* A detail may quote outside text, such as a collector's error, and ends up on terminals. */
	text_escape(conditions_state(node)->detail[condition], CONDITION_DETAIL_MAX, bytes_text(detail));
	if (!was_active)
		log_warn("node condition raised", LOG_S("condition", names[condition]), LOG_S("detail", detail));
}

bool node_condition_active(const struct node *node, enum node_condition condition)
{
	assert(condition < CONDITION_COUNT);
	return conditions_state(node)->active[condition];
}

static void write_condition(const char *name, const char *detail, struct json_writer *json)
{
	json_begin_object(json, NULL);
	json_write_string(json, "name", name);
	json_write_string(json, "detail", detail);
	json_end(json);
}

void node_conditions_json(const struct node *node, const char *truncation, struct json_writer *json)
{
	json_begin_array(json, "conditions");
	for (unsigned i = 0; i < CONDITION_COUNT; i++)
		if (conditions_state(node)->active[i])
			write_condition(names[i], conditions_state(node)->detail[i], json);
	if (truncation != NULL)
		write_condition("status_truncated", truncation, json);
	json_end(json);
}

void node_conditions_metrics(const struct node *node, struct metrics *metrics)
{
	metrics_family(metrics, METRIC_CONDITION);
	for (unsigned i = 0; i < CONDITION_COUNT; i++)
		metrics_add(metrics, conditions_state(node)->active[i], "condition", names[i], NULL);
}

const struct service conditions_service = {
	.state_size = sizeof(struct node_conditions),
};
