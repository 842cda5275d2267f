/* Sums the nodes' answers to the verb access.refusals into the status of access control. */
#ifndef DOMICILE_VIEW_REFUSALS_H
#define DOMICILE_VIEW_REFUSALS_H

#include <jansson.h>

#include "policy/access/refusals.h"
#include "policy/map/map.h"

struct refusal_survey {
	const struct cluster_map *map;
	struct access_refusal *refusals; /* Summed over the nodes. */
	uint32_t count;
	json_t *silent; /* Places of the nodes that did not answer. */
};

bool refusal_survey_begin(struct refusal_survey *survey, const struct cluster_map *map) MUST; /* False: no memory. */
/* At most once for each position `at` in the map's nodes. `why` is NULL if the node has answered. */
void refusal_survey_take(void *arg, uint32_t at, struct bytes answer, const char *why);
/* Frees the survey, and returns an item of docs/schema/AccessStatus.json without the principal `except`, if given. */
json_t *refusal_survey_end(struct refusal_survey *survey, const char *except);

#endif
