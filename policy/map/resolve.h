/* Compares a policy's selectors with the places and tags of a cluster.
 *
 * A stored selector is always evaluated as a path prefix or a tag, by every version of node and client. Region names
 * are therefore replaced with full places before a change is proposed, never while it is applied. Pure. */
#ifndef DOMICILE_POLICY_RESOLVE_H
#define DOMICILE_POLICY_RESOLVE_H

#include "policy/map/map.h"

enum selector_problem {
	SELECTOR_OK,
	SELECTOR_REGION_NAME, /* Matches nothing as a path, but starts with the name of a region. */
	SELECTOR_AMBIGUOUS,   /* Matches as a path, and is also the name of a region outside that path. */
	SELECTOR_RESEMBLES,   /* Matches nothing and is probably a mistake for a known place or tag. */
	SELECTOR_UNMATCHED,   /* Matches nothing; it may be meant for a region that is added later. */
};

struct selector_finding {
	enum selector_problem problem;
	const char *field;		 /* As spelled in a policy file. */
	const struct selector *selector; /* Points into the policy. */
	struct place suggestion;	 /* The place or tag that was probably meant; "" if there is none. */
	bool unsafe;			 /* A never_in rule that does not keep data out of the suggestion. */
	struct flaw flaw;		 /* Message and suggested fix. */
};

/* The index-th selector across all fields, or NULL past the last. `field` receives its field's name. */
const struct selector *policy_selector_at(const struct policy *policy, unsigned index, const char **field);

/* Replaces region names ("us-east-1", "us-east-1/a") with full places. A selector that matches as a path is kept, and
 * so is a name whose full place is too long for a selector. */
void policy_resolve_names(const struct cluster_map *map, struct policy *policy);

/* Like map_site(), but also accepts a place that starts with a region name. */
bool map_resolve_site(const struct cluster_map *map, const struct place *place, struct site *site);

/* Iterates over the selectors that have a problem; start with *cursor = 0. If `added` is not NULL, reports only
 * selectors that seem to mean that new region but would not match it. */
bool policy_next_finding(const struct cluster_map *map, const struct map_region *added, const struct policy *policy,
	unsigned *cursor, struct selector_finding *finding);

/* For use without a cluster: whether text reads as a region name ("frankfurt", "eu-west-1/a") rather than as a path
 * ("eu", "asia/jp"). */
bool place_may_be_region_name(const char *text);

/* Like policy_check(), but assumes that a possible region name can be located anywhere. */
bool policy_check_unresolved(const struct policy *policy, struct flaw *flaw);

#endif
