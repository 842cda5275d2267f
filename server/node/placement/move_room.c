/* See move_room.h. */
#include "server/node/placement/move_room.h"

#include "base/log.h"
#include "base/time_units.h"
#include "policy/autopilot/replace.h"
#include "policy/autopilot/room.h"
#include "policy/quorum.h"
#include "server/node/core.h"
#include "server/node/health/disk_space.h"
#include "server/node/health/probes.h"
#include "storage/disk.h"

enum {
	MEASURE_PERIOD_MS = 20,
	REFUSAL_POLLS = 6, /* The controller abandons a move after three. */
};
static const uint64_t AMPLE_BYTES = UINT64_C(3) << 30; /* More than the largest reserve and compaction together. */

struct move_room {
	uint64_t measured_ns;
	uint64_t last_low_ns;
	uint64_t free_bytes;	/* Usable by replicas and their compactions. */
	uint64_t data_bytes;	/* Of all replicas. 0 while free_bytes is ample. */
	uint64_t largest_bytes; /* Of one replica. 0 while free_bytes is ample. */
	bool announced;		/* The peers have been told that the room has run out. */
	uint8_t refusal_polls;	/* Load reports that are still to show the last refused snapshot. */
};

static bool is_enabled(const struct node *node)
{
	return map_feature(node_map_in_force(node), FEATURE_MOVE_ROOM);
}

static const struct move_room *measure(struct node *node)
{
	struct move_room *room = move_room_state(node);
	uint64_t free_bytes;

	if (!period_elapsed(node_now_ns(node), room->measured_ns, MEASURE_PERIOD_MS * MS_NS))
		return room;
	const bool known = disk_free_bytes(node_data_path(node), &free_bytes) == STATUS_OK;

	room->measured_ns = node_now_ns(node);
	room->free_bytes = known ? disk_space_usable(node, free_bytes) : AMPLE_BYTES;
	room->data_bytes = room->largest_bytes = 0;
	for (size_t i = 0; room->free_bytes < AMPLE_BYTES && i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);
		const uint64_t bytes = hosted != NULL ? engine_size(driver_engine(hosted->driver)) : 0;

		room->data_bytes += bytes;
		room->largest_bytes = bytes > room->largest_bytes ? bytes : room->largest_bytes;
	}
	return room;
}

/* `staged_bytes` are on the disk, and are about to become a replica. */
static bool has_room(const struct move_room *room, uint64_t staged_bytes)
{
	const uint64_t largest = staged_bytes > room->largest_bytes ? staged_bytes : room->largest_bytes;

	return room->free_bytes >= room_kept_bytes(room->data_bytes + room->free_bytes, largest);
}

/* Whether this node still takes writes, but has no room for moves. */
static bool move_room_is_low(struct node *node)
{
	const bool low = is_enabled(node) && disk_space_level(node) == DISK_HAS_SPACE && !has_room(measure(node), 0);

	if (low)
		move_room_state(node)->last_low_ns = node_now_ns(node);
	return low;
}

uint64_t move_room_last_low_ns(const struct node *node)
{
	return move_room_state(node) != NULL ? move_room_state(node)->last_low_ns : 0;
}

/* Measures the disk, and tells the peers at once if the room has just run out. */
static void move_room_check(struct node *node)
{
	const bool low = move_room_is_low(node), was_announced = move_room_state(node)->announced;

	move_room_state(node)->announced = low;
	if (low && !was_announced)
		probes_announce(node);
}

uint64_t move_room_lacking_node(struct node *node, const struct hosted *hosted, bool has_keys)
{
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	member_set with_space = 0;
	uint64_t full_node = 0;

	for (unsigned i = 0; is_enabled(node) && i < membership->count; i++) {
		const uint64_t id = membership->at[i].node;
		const bool own = id == node_self(node), stores = !member_is_witness(&membership->at[i]);

		if (has_keys && stores && (own ? move_room_is_low(node) : probes_low_space(node, id)))
			return id;
		if (stores && (own ? disk_space_level(node) != DISK_HAS_SPACE : probes_disk_full(node, id)))
			full_node = id;
		else
			with_space |= (member_set)1 << i;
	}
	return full_node != 0 && !quorum_commits(membership, with_space) ? full_node : 0;
}

static bool is_joining(const struct node *node, const struct hosted *hosted)
{
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), hosted->group);

	return shard != NULL && !shard_has_member(shard, node_self(node)) && !driver_is_witness(hosted->driver);
}

/* Whether a replica may go on receiving a snapshot, of which `received` bytes have arrived. Only one that is joining
 * its shard is refused. `*free_before` belongs to the transfer, and is set while `received` is 0. */
static bool move_room_takes_snapshot(
	struct node *node, const struct hosted *hosted, uint64_t received, uint64_t *free_before)
{
	if (!is_enabled(node) || !is_joining(node, hosted))
		return true;
	if (move_room_state(node)->refusal_polls > 0)
		return false;
	const struct move_room *room = measure(node);

	if (received == 0)
		*free_before = room->free_bytes;
	/* The rows are compressed on their way to the disk, and other writers use it too. */
	const uint64_t used = *free_before > room->free_bytes ? *free_before - room->free_bytes : 0;

	if (has_room(room, used < received ? used : received))
		return true;
	log_warn("refusing a new replica for lack of disk space", LOG_H("group", hosted->group),
		LOG_U("received_bytes", received), LOG_U("usable_bytes", room->free_bytes));
	move_room_state(node)->refusal_polls = REFUSAL_POLLS;
	return false;
}

/* At a leader: whether to send no entries to `peer`, whose replica is joining from the log and has run out of room. The
 * peer cannot drop them itself, since it may not know yet that it has become a voter. */
static bool move_room_holds_entries(
	struct node *node, struct hosted *hosted, uint64_t peer, const struct message *message)
{
	if (message->kind != MESSAGE_APPEND || message->append.last < message->append.first)
		return false;
	if (!probes_low_space(node, peer) || hosted->group == META_GROUP)
		return false;
	const struct membership *membership = group_membership(driver_group(hosted->driver));

	for (unsigned i = 0; i < membership->count; i++)
		if (membership->at[i].node == peer)
			return !(membership_voters(membership) >> i & 1) && !member_is_witness(&membership->at[i]);
	return false;
}

bool move_room_reports_refusal(struct node *node)
{
	struct move_room *room = move_room_state(node);
	bool joining = false;

	for (size_t i = 0; i < node_hosted_slots(node) && !joining; i++)
		joining = node_hosted_at(node, i) != NULL && is_joining(node, node_hosted_at(node, i));
	if (!joining)
		room->refusal_polls = 0;
	if (room->refusal_polls == 0)
		return joining && move_room_is_low(node);
	room->refusal_polls--;
	return true;
}

static bool on_takes_snapshot(void *arg, struct driver *driver, uint64_t received, uint64_t *kept)
{
	const struct hosted *hosted = node_hosted(arg, driver_group_id(driver));

	return hosted == NULL || move_room_takes_snapshot(arg, hosted, received, kept);
}

static void move_room_attach(struct driver_owner *owner)
{
	owner->takes_snapshot = on_takes_snapshot;
}

static void move_room_health(struct node *node, struct message_health_reply *reply)
{
	reply->low_space = move_room_is_low(node);
}

const struct service move_room_service = {
	.state_size = sizeof(struct move_room),
	.on[NODE_DISK_MEASURED] = move_room_check,
	.drops[OUTBOUND] = move_room_holds_entries,
	.attach = move_room_attach,
	.health = move_room_health,
};
