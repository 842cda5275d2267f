/* See meta_finalization.h. */
#include "replication/meta/meta_finalization.h"

#include "policy/upgrade/steps.h"
#include "replication/meta/meta_internal.h"

/* Starts the first step from `step` on that the cluster needs, or ends the finalization. */
static void start_from(struct cluster_map *map, uint8_t step)
{
	for (; step < FINALIZATION_STEPS && finalization_rows[step].level <= map->feature_level; step++) {
		const struct finalization_row *row = &finalization_rows[step];

		map->finalization = (struct finalization){ .step = step };
		if ((row->is_needed == NULL || row->is_needed(map)) && finalization_awaited_unit(map) != 0)
			return;
	}
	map->finalization = (struct finalization){ .step = FINALIZATION_DONE };
}

void meta_finalization_begin(struct cluster_map *map, uint8_t old_level)
{
	uint8_t step = FINALIZATION_DONE + 1;

	assert(old_level < map->feature_level);
	while (step < FINALIZATION_STEPS && finalization_rows[step].level <= old_level)
		step++;
	if (map->finalization.step == FINALIZATION_DONE) /* Otherwise the new steps follow the running one. */
		start_from(map, step);
}

/* A report that is late, early or repeated changes nothing. Its sender repeats it for as long as it is awaited. */
static bool apply_report(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	const struct change_finalized *report = &change->finalized;

	*changed = report->step != FINALIZATION_DONE && report->step == map->finalization.step &&
		   report->unit == finalization_awaited_unit(map);
	if (*changed && !finalization_may_work(map, report->node, report->unit))
		return meta_refuse(result, STATUS_DENIED, 0,
			TEXTS("node ", meta_number(report->node).text, " has no part in this step of the finalization"),
			TEXTS("decide again from the current map"));
	if (*changed && !change->dry_run)
		map->finalization.next = report->unit + 1;
	return true;
}

void meta_finalization_observe(struct cluster_map *map)
{
	if (map->finalization.step != FINALIZATION_DONE && finalization_awaited_unit(map) == 0)
		start_from(map, (uint8_t)(map->finalization.step + 1));
}

static void after_change(struct cluster_map *map, const struct change *change, const struct meta_memo *memo)
{
	(void)change;
	(void)memo;
	meta_finalization_observe(map);
}

static void assert_invariants(const struct cluster_map *map)
{
	const struct finalization *finalization = &map->finalization;

	assert(finalization->step < FINALIZATION_STEPS);
	assert(finalization_rows[finalization->step].level <= map->feature_level);
	assert((finalization->step == FINALIZATION_DONE) == (finalization_awaited_unit(map) == 0));
	assert(finalization->step != FINALIZATION_DONE || finalization->next == 0);
}

static const struct level_refusal below_level = {
	.status = STATUS_CONFLICT,
	.reason = "finalization steps require feature level 5",
	.fix = META_FINALIZE_UPGRADE,
};

META_HANDLER(CHANGE_UNIT_FINALIZED, apply_report, .below_level = &below_level);

const struct meta_hooks meta_finalization_hooks = {
	.after = after_change,
	.assert_invariants = assert_invariants,
};
