/* What the leaders' statuses say about the background comparison of copies (docs/operations/cluster-check.md). A group
 * is a shard or meta. A group without a known leader is left out. */
#ifndef DOMICILE_VIEW_COPY_CHECKS_H
#define DOMICILE_VIEW_COPY_CHECKS_H

#include "client/view/statuses.h"

struct copy_checks {
	uint32_t reported;  /* Groups whose leader reports on its checks. */
	uint32_t unchecked; /* Of those, the ones that have never had a complete check. */
	uint32_t overdue, undecided;
	uint64_t oldest_us, oldest_group; /* The oldest of the groups' latest complete checks; 0 if there is none. */
	uint64_t first_overdue, first_undecided; /* Group IDs; 0 if there is none. */
};
struct copy_checks copy_checks_of(const struct cluster_map *map, const struct statuses *statuses);
json_t *copy_checks_json(const struct copy_checks *checks); /* The member `copy_check` of Status. */
/* Appends items of AdviceList: one to `damaged` if any group is undecided, and one to `warnings` if any is overdue. */
void copy_checks_advise(
	const struct cluster_map *map, const struct statuses *statuses, json_t *damaged, json_t *warnings);

struct copy_group_name {
	char text[32];	   /* "shard 12" or "meta" */
	char argument[24]; /* For `domctl shard check`: "12" or "meta". */
};
struct copy_group_name copy_group_name(uint64_t group);
json_t *copy_choice_advice(
	uint64_t group, bool has_absent_copy); /* The commands that decide an undecided group, as text. */

#endif
