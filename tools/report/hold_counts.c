/* See hold_counts.h. */
#include "tools/report/hold_counts.h"

#include <stdlib.h>
#include <string.h>

struct counting {
	const struct cluster_map *map;
	struct report *report;
	json_t *counts;
};

static void add_sample(json_t *counts, const char *line)
{
	char gauge[32], policy[POLICY_NAME_MAX], value[32];

	static_assert(POLICY_NAME_MAX == 64, "the format has that size");
	if (sscanf(line, "domicile_%31[a-z_]{policy=\"%63[a-z0-9-]\"} %31s", gauge, policy, value) != 3)
		return;
	json_t *holds = json_object_get(counts, policy);

	if (json_object_get(holds, gauge) != NULL)
		set(holds, gauge, json_integer((json_int_t)field_u64(holds, gauge) + (json_int_t)strtod(value, NULL)));
}

static void take_metrics(void *arg, uint32_t at, struct bytes answer, const char *why)
{
	const struct counting *counting = arg;

	if (why != NULL) {
		report_add_gap(counting->report, (struct report_gap){ "holds", false, .detail = why },
			"Server %s did not report its legal holds, so there may be more.",
			counting->map->nodes[at].place.text);
		return;
	}
	char *text = strndup(answer.size > 0 ? answer.data : "", answer.size), *rest;

	if (text == NULL)
		abort();
	for (const char *line = strtok_r(text, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
		add_sample(counting->counts, line);
	free(text);
}

json_t *report_count_holds(const struct session *session, struct report *report)
{
	struct counting counting = { session->map, report, json_object() };

	for (uint32_t i = 0; i < session->map->policy_count; i++)
		set(counting.counts, session->map->policies[i].name,
			json_pack("{si si}", "held_subjects", 0, "deferred_erasures", 0));
	if (map_feature(session->map, FEATURE_HOLDS))
		session_ask_each(session, "metrics.read", session->invocation->timeout_ms, take_metrics, &counting);
	return counting.counts;
}
