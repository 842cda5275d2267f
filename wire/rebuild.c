/* See rebuild.h. */
#include "wire/rebuild.h"

#include "wire/codec.h"

/* Groups ignore terms and indexes above half the range. This bound leaves room for the jumps and for growth. */
static const uint64_t COUNTER_MAX = UINT64_C(1) << 60;

static uint64_t unpack_counter(struct unpacker *unpacker)
{
	const uint64_t value = unpack_u64(unpacker);
	unpacker->bad |= value > COUNTER_MAX;
	return value;
}

static uint8_t unpack_at_most(struct unpacker *unpacker, uint8_t max)
{
	const uint8_t value = unpack_u8(unpacker);
	unpacker->bad |= value > max;
	return value;
}

bool node_set_has(const struct node_set *set, uint64_t node)
{
	for (unsigned i = 0; i < set->count; i++) {
		if (set->ids[i] == node)
			return true;
	}
	return false;
}

bool node_set_add(struct node_set *set, uint64_t node)
{
	if (node_set_has(set, node))
		return true;
	if (set->count == NODE_SET_MAX)
		return false;
	set->ids[set->count++] = node;
	return true;
}

void node_set_encode(const struct node_set *set, struct packer *packer)
{
	pack_u16(packer, set->count);
	for (unsigned i = 0; i < set->count; i++)
		pack_u64(packer, set->ids[i]);
}

void node_set_decode(struct unpacker *unpacker, struct node_set *set)
{
	const uint16_t count = unpack_u16(unpacker);
	set->count = 0;
	while (set->count < count && !unpacker->bad) {
		const uint64_t node = unpack_u64(unpacker);
		if (node == 0 || node_set_has(set, node) || !node_set_add(set, node))
			unpacker->bad = true;
	}
}

const char *replica_condition_name(uint8_t condition)
{
	static const char *const names[] = {
		[REPLICA_USABLE] = "usable",
		[REPLICA_IS_WITNESS] = "witness",
		[REPLICA_OUTSIDE_POLICY] = "outside the policy",
		[REPLICA_IS_EMPTY] = "empty",
		[REPLICA_IS_DAMAGED] = "damaged",
		[REPLICA_HAS_DIVERGED] = "diverged",
	};
	assert(condition <= REPLICA_HAS_DIVERGED);
	return names[condition];
}

void survey_node_encode(const struct survey_node *node, struct packer *packer)
{
	pack_u64(packer, node->map_epoch);
	pack_u64(packer, node->epoch_seen);
	pack_u64(packer, node->id_next);
	node_set_encode(&node->known, packer);
	node_set_encode(&node->heard, packer);
	node_set_encode(&node->fenced, packer);
}

void survey_node_decode(struct unpacker *unpacker, struct survey_node *node)
{
	node->map_epoch = unpack_counter(unpacker);
	node->epoch_seen = unpack_counter(unpacker);
	node->id_next = unpack_counter(unpacker);
	node_set_decode(unpacker, &node->known);
	node_set_decode(unpacker, &node->heard);
	node_set_decode(unpacker, &node->fenced);
}

void survey_replica_encode(const struct survey_replica *replica, struct packer *packer)
{
	pack_u64(packer, replica->group);
	pack_u64(packer, replica->replica);
	pack_u64(packer, replica->term);
	pack_u64(packer, replica->last.index);
	pack_u64(packer, replica->last.term);
	pack_u64(packer, replica->version);
	pack_u8(packer, replica->condition);
	pack_u8(packer, replica->serving);
	pack_u8(packer, replica->recovering);
	membership_encode(&replica->membership, packer);
}

void survey_replica_decode(struct unpacker *unpacker, struct survey_replica *replica)
{
	replica->group = unpack_u64(unpacker);
	replica->replica = unpack_u64(unpacker);
	replica->term = unpack_counter(unpacker);
	replica->last.index = unpack_counter(unpacker);
	replica->last.term = unpack_counter(unpacker);
	replica->version = unpack_u64(unpacker);
	replica->condition = unpack_at_most(unpacker, REPLICA_HAS_DIVERGED);
	replica->serving = unpack_at_most(unpacker, 1);
	replica->recovering = unpack_at_most(unpacker, 1);
	if (membership_decode(unpacker, &replica->membership) != STATUS_OK)
		unpacker->bad = true;
}

void rebuild_order_encode(const struct rebuild_order *order, struct packer *packer)
{
	pack_u64(packer, order->group);
	pack_u64(packer, order->replica);
	pack_u64(packer, order->base.index);
	pack_u64(packer, order->base.term);
	pack_u64(packer, order->map_epoch);
	pack_u64(packer, order->id_next);
	node_set_encode(&order->lost, packer);
	pack_u8(packer, order->empty);
	pack_u64(packer, order->version);
}

void rebuild_order_decode(struct unpacker *unpacker, struct rebuild_order *order)
{
	order->group = unpack_u64(unpacker);
	order->replica = unpack_u64(unpacker);
	order->base.index = unpack_counter(unpacker);
	order->base.term = unpack_counter(unpacker);
	order->map_epoch = unpack_counter(unpacker);
	order->id_next = unpack_counter(unpacker);
	node_set_decode(unpacker, &order->lost);
	const uint8_t empty = unpack_u8(unpacker);
	order->empty = empty != 0;
	order->version = unpack_u64(unpacker);
	unpacker->bad |= empty > 1;
}
