/* Finds stored selectors and bindings that do not match what they appear to, for `doctor` and `policy verify`. */
#ifndef DOMICILE_VIEW_RULE_FINDINGS_H
#define DOMICILE_VIEW_RULE_FINDINGS_H

#include <jansson.h>

#include "policy/map/map.h"

struct rule_finding {
	uint64_t policy;
	bool mistake; /* The cluster has a place or tag that the rule was probably meant to match. */
	bool unsafe;  /* Data may be stored where the rule was meant to forbid it. */
	const struct flaw *flaw;
};

typedef void rule_finding_fn(void *arg, const struct rule_finding *finding);
void rule_findings_visit(const struct cluster_map *map, rule_finding_fn *visit, void *arg);

/* Appends doctor's advice items: unsafe findings to `degraded`, the others to `soon`. */
void rule_findings_advise(const struct cluster_map *map, json_t *degraded, json_t *soon);
/* Appends an item for each subject binding whose directory excludes a region from which one of its homes is used. */
void rule_findings_of_directories(const struct cluster_map *map, json_t *items);

#endif
