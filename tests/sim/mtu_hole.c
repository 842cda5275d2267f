/* See mtu_hole.h. */
#include "tests/sim/mtu_hole.h"

#include "base/time_units.h"

enum { PACKET_BYTES_MAX = 1300, TCP_TIMEOUT_S = 4 };

static struct mtu_hole {
	const struct world_node *from, *to;
	bool uses_tcp_timeout;
	uint64_t blocked_until_ns[WORLD_NODES_MAX]; /* Of the bulk connection, by the receiver's slot. */
} hole;

void mtu_hole_open(const struct world_node *from, const struct world_node *to)
{
	hole = (struct mtu_hole){ .from = from, .to = to };
}

void mtu_hole_use_tcp_timeout(void)
{
	hole.uses_tcp_timeout = true;
}

void mtu_hole_close(void)
{
	hole.from = hole.to = NULL;
}

bool mtu_hole_drops(const struct world_node *from, const struct world_node *to, bool bulk, size_t size)
{
	if (from != hole.from || (hole.to != NULL && to != hole.to))
		return false;
	if (!bulk || !hole.uses_tcp_timeout)
		return bulk || size > PACKET_BYTES_MAX;
	const uint64_t now_ns = from->world->now_ns;

	if (size > PACKET_BYTES_MAX && now_ns >= hole.blocked_until_ns[to->slot])
		hole.blocked_until_ns[to->slot] = now_ns + TCP_TIMEOUT_S * SECOND_NS;
	return now_ns < hole.blocked_until_ns[to->slot];
}
