/* Notices that a target is an old copy of itself, because it lacks a backup that was written to it. Pure. */
#ifndef DOMICILE_TOOLS_RESTORE_OUTDATED_H
#define DOMICILE_TOOLS_RESTORE_OUTDATED_H

#include "tools/restore/choice.h"

enum { OUTDATED_TEXT_MAX = 320 };

/* Whether a readable target should have a backup of the policy that is newer than any state in the choice's points.
 * If so, `why` says that. `rules` is a map of the cluster that made the points; the newer it is, the more it knows. */
bool choice_is_outdated(
	const struct choice *choice, const struct cluster_map *rules, const char *policy, char why[OUTDATED_TEXT_MAX]);
/* The attached target that `rules` knows by that name, or NULL. */
const struct backup_target *choice_attached_target(
	const struct choice *choice, const struct cluster_map *rules, const char *name);

#endif
