/* Meta's rules for subject bindings. Folder-internal.
 *
 * Meta never moves a subject's rows, so it accepts only changes that need no move:
 *  - No prefix binding lies inside a subject binding. Exact bindings inside it have no effect (map_binding_of).
 *  - Its kind and directory are fixed, and `among` only grows.
 *  - It is created or removed by an OPERATION_BINDING that fences the prefix in every policy that could hold rows
 *    under it, and fails if there are any. No overlapping binding changes meanwhile.
 * That operation's binding_policy is 0. Its `policy` is 0 for a removal and a source for a creation, which is how
 * map_binding_in_force() tells them apart. */
#ifndef DOMICILE_REPLICATION_META_META_SUBJECTS_H
#define DOMICILE_REPLICATION_META_META_SUBJECTS_H

#include "policy/map/subject_binding.h"
#include "replication/meta/meta.h"

/* Refuses a change with subject bindings below feature level 2. */
bool meta_subjects_supported(const struct cluster_map *map, const struct change *change, struct meta_result *result);
/* Checks a change of rules against the list above, before any binding is marked. */
bool meta_subjects_validate(const struct cluster_map *map, const struct change *change, struct meta_result *result);
/* Whether applying `from` would leave the subject binding as it is. */
bool meta_subject_unchanged(
	const struct cluster_map *map, const struct change_binding *from, const struct map_binding *binding);
/* The policies in which to count rows before a marked subject binding changes. A policy that the change has yet to
 * create is given as 0. */
unsigned meta_subject_sources(const struct cluster_map *map, const struct change *change,
	const struct map_binding *binding, uint64_t sources[OPERATION_POLICIES_MAX]);
/* Copies the subject fields of `from`, once the change's policies are in the map. */
void meta_subject_assign(const struct cluster_map *map, const struct change_binding *from, struct map_binding *binding);
/* Asserts the invariants of one subject binding. */
void meta_subject_check(const struct cluster_map *map, const struct map_binding *binding);

#endif
