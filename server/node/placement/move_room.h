/* Stops a running move before it fills a disk. The controller's polls are too far apart for that, so each node measures
 * its own room while it receives data, and tells its peers with its health replies. A node has room while it could lose
 * its reserve (policy/autopilot/room.h) without refusing writes. Needs FEATURE_MOVE_ROOM. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_PLACEMENT_MOVE_ROOM_H
#define DOMICILE_SERVER_NODE_PLACEMENT_MOVE_ROOM_H

#include <stdbool.h>
#include <stdint.h>

struct node;
struct hosted;

/* When that was last found to be so; 0 if never. The room returns once the move has been abandoned. */
uint64_t move_room_last_low_ns(const struct node *node);

/* At a shard's leader: the ID of a node that keeps the shard from taking moved keys, or 0. Full disks count only if the
 * quorum needs them: they are sent no data, and one sick node must not stop a move. A step without keys needs only that
 * quorum. */
uint64_t move_room_lacking_node(struct node *node, const struct hosted *hosted, bool has_keys);

/* Call once per load report. True if it must show a full disk, so that the controller abandons a refused copy. */
bool move_room_reports_refusal(struct node *node);

#endif
