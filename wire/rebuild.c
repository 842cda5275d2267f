/* See rebuild.h. */
#include "wire/rebuild.h"

#include "wire/codec_internal.h"

/* Groups ignore terms and indexes above half the range. This bound leaves room for the jumps and for growth. */
static const uint64_t COUNTER_MAX = UINT64_C(1) << 60;

static void counter_codec(struct codec codec, uint64_t *counter)
{
	codec_u64(codec, counter);
	CODEC_CHECK(codec, *counter <= COUNTER_MAX);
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

static void node_set_codec(struct codec codec, struct node_set *set)
{
	CODEC_COUNT(codec, uint16_t, set->count, NODE_SET_MAX);
	codec_ids(codec, set->ids, set->count);
}
CODEC_ENCODER(node_set_encode, node_set_codec, struct node_set)
CODEC_DECODER(node_set_decode, node_set_codec, struct node_set)

const char *replica_condition_name(uint8_t condition)
{
	static const char *const names[] = {
		[REPLICA_USABLE] = "usable",
		[REPLICA_IS_WITNESS] = "witness",
		[REPLICA_OUTSIDE_POLICY] = "outside the policy",
		[REPLICA_IS_EMPTY] = "empty",
		[REPLICA_IS_DAMAGED] = "damaged",
		[REPLICA_HAS_DIVERGED] = "diverged",
		[REPLICA_IS_LOCKED] = "locked",
	};
	assert(condition <= REPLICA_IS_LOCKED);
	return names[condition];
}

static void survey_node_codec(struct codec codec, struct survey_node *node)
{
	counter_codec(codec, &node->map_epoch);
	counter_codec(codec, &node->epoch_seen);
	counter_codec(codec, &node->id_next);
	node_set_codec(codec, &node->known);
	node_set_codec(codec, &node->heard);
	node_set_codec(codec, &node->fenced);
}
CODEC_ENCODER(survey_node_encode, survey_node_codec, struct survey_node)
CODEC_DECODER(survey_node_decode, survey_node_codec, struct survey_node)

static void survey_replica_codec(struct codec codec, struct survey_replica *replica)
{
	codec_u64(codec, &replica->group);
	codec_u64(codec, &replica->replica);
	counter_codec(codec, &replica->term);
	counter_codec(codec, &replica->last.index);
	counter_codec(codec, &replica->last.term);
	codec_u64(codec, &replica->version);
	codec_enum(codec, &replica->condition, REPLICA_USABLE, REPLICA_IS_LOCKED);
	codec_bool(codec, &replica->serving);
	codec_bool(codec, &replica->recovering);
	membership_codec(codec, &replica->membership);
}
CODEC_ENCODER(survey_replica_encode, survey_replica_codec, struct survey_replica)
CODEC_DECODER(survey_replica_decode, survey_replica_codec, struct survey_replica)

static void rebuild_order_codec(struct codec codec, struct rebuild_order *order)
{
	codec_u64(codec, &order->group);
	codec_u64(codec, &order->replica);
	counter_codec(codec, &order->base.index);
	counter_codec(codec, &order->base.term);
	counter_codec(codec, &order->map_epoch);
	counter_codec(codec, &order->id_next);
	node_set_codec(codec, &order->lost);
	codec_bool(codec, &order->empty);
	codec_u64(codec, &order->version);
}
CODEC_ENCODER(rebuild_order_encode, rebuild_order_codec, struct rebuild_order)
CODEC_DECODER(rebuild_order_decode, rebuild_order_codec, struct rebuild_order)
