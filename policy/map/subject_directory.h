/* The directory policy that is generated for a subject binding that names none. Pure. */
#ifndef DOMICILE_POLICY_SUBJECT_DIRECTORY_H
#define DOMICILE_POLICY_SUBJECT_DIRECTORY_H

#include "policy/map/map.h"

/* "cust-directory" for the prefix "cust/". Attempts after the first, number 1, add "-2", "-3" and so on. */
void subject_directory_name(struct bytes prefix, unsigned attempt, char name[POLICY_NAME_MAX]);

/* Fills in everything but the name. The policy has one copy in each region where a home may store, up to COPIES_MAX,
 * and three copies in all if fewer regions have enough nodes. It has fewer if its quorum then survives the loss of
 * any jurisdiction. It is accessible from wherever a home is.
 * `previous` is the directory that it replaces, or NULL. Returns false if no active node may store any of the homes. */
bool subject_directory_rules(const struct cluster_map *map, const struct policy *const homes[], unsigned count,
	const struct policy *previous, struct policy *policy) MUST;
/* Whether subject_directory_rules() made these rules for the homes, on whatever nodes the cluster had then. */
bool subject_directory_is_generated(const struct cluster_map *map, const struct policy *const homes[], unsigned count,
	const struct policy *directory);

/* Whether the region must be able to write to the home's directory, because it writes or stores the home's subjects. */
bool subject_directory_needs_writes(
	const struct cluster_map *map, const struct map_region *region, const struct policy *home);
/* A region where `home` stores or serves data but from which the directory cannot be used as it must be, or NULL. */
const struct map_region *subject_directory_gap(
	const struct cluster_map *map, const struct policy *directory, const struct policy *home);

#endif
