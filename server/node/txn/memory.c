/* See server/node/txn/memory.h. */
#include "server/node/txn/memory.h"

enum {
	LIMIT_MIN = 64 << 20, /* The oldest transaction's share must hold the largest transaction. */
	SMALL_PIECE_MAX = 4 << 10,
	OLDEST_NS = 1000 * 1000 * 1000, /* Longer than a client waits between attempts. */
};

uint64_t txn_memory_limit(uint64_t memory_size)
{
	return memory_size / 4 > LIMIT_MIN ? memory_size / 4 : LIMIT_MIN;
}

enum txn_room txn_memory_room(uint64_t used, uint64_t memory_size)
{
	const uint64_t limit = txn_memory_limit(memory_size);

	if (used > limit)
		return TXN_ROOM_NONE;
	if (used > limit - limit / 8)
		return TXN_ROOM_SMALL;
	return used > limit / 2 ? TXN_ROOM_OLDEST : TXN_ROOM_ALL;
}

/* If all large transactions were treated alike, they could each get some pieces in and none all of them. Age gives the
 * same order on every node. */
static bool is_oldest(struct txn_memory *memory, const struct txn_step *step, uint64_t now_ns)
{
	if (now_ns < memory->oldest_until_ns && step->first_us > memory->oldest_first_us)
		return false;
	memory->oldest_first_us = step->first_us;
	memory->oldest_id = step->id;
	memory->oldest_until_ns = now_ns + OLDEST_NS;
	return true;
}

bool txn_memory_admits(
	struct txn_memory *memory, const struct txn_step *step, size_t size, enum txn_room room, uint64_t now_ns)
{
	if (size <= SMALL_PIECE_MAX)
		return room <= TXN_ROOM_SMALL;
	/* A LOCK has no age, and lasts for 2 s at most. */
	if (step->kind == TXN_STEP_LOCK || is_oldest(memory, step, now_ns))
		return room <= TXN_ROOM_OLDEST;
	return room == TXN_ROOM_ALL;
}

void txn_memory_committed(struct txn_memory *memory, struct txn_id id)
{
	if (txn_id_equal(id, memory->oldest_id))
		memory->oldest_until_ns = 0;
}
