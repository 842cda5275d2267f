/* The steps that follow a rise of the feature level, and convert what earlier levels left behind. They run in order, in
 * the background. Each is divided into units, which are nodes or backup targets. The work on a unit can be repeated, so
 * after a crash it starts again. Units may be worked on in parallel, but meta takes their reports in the order of their
 * IDs, so one number in the map tells which are done. See docs/development/formats.md. Pure. */
#ifndef DOMICILE_POLICY_UPGRADE_STEPS_H
#define DOMICILE_POLICY_UPGRADE_STEPS_H

#include "policy/map/map.h"

enum finalization_unit { FINALIZATION_OF_NODES, FINALIZATION_OF_TARGETS };

struct finalization_row {
	uint8_t level;				       /* The step runs when the cluster rises to or past this level. */
	uint8_t unit;				       /* enum finalization_unit */
	const char *activity;			       /* Completes "finalization is ...". */
	bool (*is_needed)(const struct cluster_map *); /* NULL: always. Meta asks once, when the step is due. */
};
/* By step, and by rising level. The row of FINALIZATION_DONE is empty. */
extern const struct finalization_row finalization_rows[FINALIZATION_STEPS];

/* The lowest ID among the running step's units that is at least `first`; 0 if there is none. */
uint64_t finalization_unit_from(const struct cluster_map *map, uint64_t first);
uint64_t finalization_awaited_unit(const struct cluster_map *map); /* 0 if no step is running. */
/* Whether the node may do the running step's work on the unit, and report it. */
bool finalization_may_work(const struct cluster_map *map, uint64_t node, uint64_t unit);

#endif
