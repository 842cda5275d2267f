/* See metrics.h. */
#include "server/node/consent/metrics.h"

#include "policy/consent/approval.h"
#include "server/metrics/metrics.h"
#include "server/node/core.h"

void consent_metrics(const struct node *node, struct metrics *metrics)
{
	const struct waiting_proposals waiting = proposals_waiting(node_map_in_force(node));
	const uint64_t now_us = node_time(node).wall_us;
	const uint64_t age_us = waiting.count > 0 && now_us > waiting.oldest_us ? now_us - waiting.oldest_us : 0;

	metrics_family(metrics, METRIC_PROPOSALS);
	metrics_add(metrics, waiting.count, NULL);
	metrics_family(metrics, METRIC_PROPOSAL_AGE);
	metrics_add(metrics, (double)age_us / 1e6, NULL);
}
