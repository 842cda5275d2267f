/* Checks that the copies and keys which an administrator's change would move fit on their destinations. Disk space is
 * not in the map, so meta's leader does this before it proposes the change, from the reports that its placement
 * controller has. */
#ifndef DOMICILE_REPLICATION_META_ROOM_H
#define DOMICILE_REPLICATION_META_ROOM_H

#include "policy/autopilot/controller.h"
#include "replication/meta/meta.h"

/* False if the change moves no copy, or if every node could take all that it might move. */
bool meta_room_in_doubt(
	const struct controller *controller, const struct cluster_map *map, const struct change *change);
/* Tries the change on `draft`, a scratch map that can hold `map`. Where meta chooses the destinations, this may
 * add nodes without room to change->away, so that it chooses others. False: the change is refused, and `result` says
 * why. */
bool meta_check_room(const struct controller *controller, const struct cluster_map *map, struct cluster_map *draft,
	struct change *change, struct meta_result *result);

#endif
