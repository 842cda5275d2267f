/* The bodies of the messages between nodes. Pure. */
#include "wire/codec_internal.h"
#include "wire/command.h"
#include "wire/command_txn.h"
#include "wire/txn.h"

static void features_codec(struct codec codec, struct feature_range *features)
{
	codec_u8(codec, &features->oldest);
	codec_u8(codec, &features->newest);
	CODEC_REQUIRE(codec, feature_range_valid(*features));
}

static void hello_codec(struct codec codec, struct message_hello *hello)
{
	codec_u8(codec, &hello->feature_level);
	features_codec(codec, &hello->features);
	CODEC_RAW(codec, hello->cluster);
	codec_u64(codec, &hello->node);
	codec_u64(codec, &hello->boot);
	codec_u64(codec, &hello->map_epoch);
	limited_codec(codec, &hello->place, PLACE_SIZE_MAX - 1);
}

static void ping_codec(struct codec codec, struct message_ping *ping)
{
	codec_u64(codec, &ping->sent_ns);
	codec_u64(codec, &ping->boot);
	codec_u64(codec, &ping->heard_boot);
	codec_u64(codec, &ping->map_epoch);
	codec_u32(codec, &ping->rtt_us);
}

static void pong_codec(struct codec codec, struct codec_scratch *scratch, struct message_pong *pong)
{
	codec_u64(codec, &pong->echo_ns);
	codec_u64(codec, &pong->boot);
	codec_u64(codec, &pong->echo_boot);
	codec_u64(codec, &pong->support_epoch);
	codec_u64(codec, &pong->support_us);
	codec_u64(codec, &pong->map_epoch);
	codec_u64(codec, &pong->lent_epoch);
	codec_u64(codec, &pong->lent_us);
	CODEC_COUNT(codec, uint32_t, pong->relay_count, RELAYS_MAX);
	CODEC_SET(codec, pong->relays, scratch->relays);
	for (uint32_t i = 0; i < pong->relay_count; i++) {
		struct relay *relay = (struct relay *)&pong->relays[i];

		codec_u64(codec, &relay->node);
		codec_u64(codec, &relay->epoch);
		codec_u64(codec, &relay->remaining_us);
	}
}

static void map_reply_codec(struct codec codec, struct message_map_reply *reply)
{
	codec_u64(codec, &reply->epoch);
	codec_u64(codec, &reply->leader_node);
	codec_u64(codec, &reply->head_sequence);
	codec_u64(codec, &reply->head_us);
	codec_bytes(codec, &reply->map, UINT32_MAX);
}

static void join_codec(struct codec codec, struct message_join *join)
{
	limited_codec(codec, &join->place, PLACE_SIZE_MAX - 1);
	codec_u64(codec, &join->incarnation);
	limited_codec(codec, &join->addresses, ADDRESSES_SIZE_MAX);
	features_codec(codec, &join->features);
}

static void adopt_codec(struct codec codec, struct message_adopt *adopt)
{
	codec_u64(codec, &adopt->operation);
	codec_u64(codec, &adopt->source);
	codec_u64(codec, &adopt->shard);
	codec_u64(codec, &adopt->map_epoch);
	codec_u64(codec, &adopt->version);
	codec_u64(codec, &adopt->number);
	codec_bool(codec, &adopt->records);
	codec_bool(codec, &adopt->evicted);
	limited_codec(codec, &adopt->rows, COMMAND_ROWS_BYTES_MAX);
	codec_tail_flag(codec, &adopt->online);
}

static void adopt_reply_codec(struct codec codec, struct message_adopt_reply *reply)
{
	codec_u64(codec, &reply->source);
	codec_u64(codec, &reply->number);
	codec_u64(codec, &reply->leader_node);
	status_codec(codec, &reply->status);
}

static void health_codec(struct codec codec, struct message_health *health)
{
	codec_u64(codec, &health->boot);
	codec_u64(codec, &health->sent_ns);
	disk_mark_codec(codec, &health->held);
}

static void health_reply_codec(struct codec codec, struct message_health_reply *reply)
{
	enum { HEALTHY, IMPAIRED, IMPAIRED_DISK_FULL /* Level 3. */, LOW_SPACE /* Level 4. */, IMPAIRED_LOW_SPACE };
	uint8_t state = !reply->impaired ? HEALTHY : reply->disk_full ? IMPAIRED_DISK_FULL : IMPAIRED;

	if (reply->low_space)
		state = reply->impaired ? IMPAIRED_LOW_SPACE : LOW_SPACE;
	health_codec(codec, &reply->echo);
	health_codec(codec, &reply->own);
	disk_mark_codec(codec, &reply->mark);
	codec_u64(codec, &reply->system_us);
	codec_u64(codec, &reply->confirmed_us);
	codec_u64(codec, &reply->current_epoch);
	codec_enum(codec, &state, HEALTHY, IMPAIRED_LOW_SPACE);
	CODEC_SET(codec, reply->impaired, state != HEALTHY && state != LOW_SPACE);
	CODEC_SET(codec, reply->low_space, state >= LOW_SPACE);
	CODEC_SET(codec, reply->disk_full, state == IMPAIRED_DISK_FULL);
	CODEC_SET(codec, reply->txn_room, TXN_ROOM_ALL);
	if (CODEC_TAIL(codec, reply->txn_room != TXN_ROOM_ALL)) {
		codec_enum(codec, &reply->txn_room, 0, TXN_ROOM_NONE);
		CODEC_CHECK(codec, reply->txn_room != TXN_ROOM_ALL);
	}
}

static size_t step_data_size_max(uint8_t kind)
{
	if (kind == SUBJECT_STEP_COPY)
		return TXN_SIZE_MAX;
	return kind == SUBJECT_STEP_DISCARD || kind == SUBJECT_STEP_OPEN ? KEY_SIZE_MAX : 0;
}

static void subject_step_codec(struct codec codec, struct message_subject_step *step)
{
	codec_enum(codec, &step->kind, SUBJECT_STEP_PIN, SUBJECT_STEP_ALIAS);
	codec_u64(codec, &step->source);
	codec_u64(codec, &step->shard);
	codec_u64(codec, &step->number);
	codec_u64(codec, &step->id);
	codec_u32(codec, &step->generation);
	codec_u32(codec, &step->round);
	codec_u64(codec, &step->home);
	codec_u64(codec, &step->until_us);
	codec_u64(codec, &step->version);
	limited_codec(codec, &step->key, KEY_SIZE_MAX);
	limited_codec(codec, &step->data, step_data_size_max(step->kind));
}

static void subject_reply_codec(struct codec codec, struct message_subject_reply *reply)
{
	codec_u64(codec, &reply->source);
	codec_u64(codec, &reply->number);
	codec_u64(codec, &reply->leader_node);
	codec_u64(codec, &reply->version);
	status_codec(codec, &reply->status);
}

static void txn_query_codec(struct codec codec, struct message_txn_query *query)
{
	codec_enum(codec, &query->kind, TXN_QUERY_STATE, TXN_QUERY_RESOLVED);
	codec_u64(codec, &query->source);
	codec_u64(codec, &query->shard);
	codec_u64(codec, &query->leader_node);
	limited_codec(codec, &query->items, (size_t)TXN_ITEMS_MAX * TXN_ITEM_SIZE);
	CODEC_CHECK(codec, txn_items_valid(query->items));
}

static void fragment_codec(struct codec codec, struct message_fragment *fragment)
{
	codec_u64(codec, &fragment->number);
	codec_u32(codec, &fragment->offset);
	codec_u32(codec, &fragment->total);
	codec_enum(codec, &fragment->stream, 0, FRAGMENT_STREAMS - 1);
	limited_codec(codec, &fragment->data, FRAGMENTED_MAX);
	CODEC_CHECK(codec, fragment->total <= FRAGMENTED_MAX && fragment->data.size > 0 &&
				   (uint64_t)fragment->offset + fragment->data.size <= fragment->total);
}

static void mark_codec(struct codec codec, struct message_mark *mark)
{
	codec_u64(codec, &mark->epoch);
	codec_u64(codec, &mark->position);
	codec_u64(codec, &mark->in_flight);
	codec_u64(codec, &mark->sent_ns);
	codec_bool(codec, &mark->is_bulk);
	codec_u64(codec, &mark->received_ns);
}

void node_message_codec(struct codec codec, struct codec_scratch *scratch, struct message *message)
{
	switch (message->kind) {
	case MESSAGE_HELLO:
		hello_codec(codec, &message->hello);
		break;
	case MESSAGE_PING:
		ping_codec(codec, &message->ping);
		break;
	case MESSAGE_PONG:
		pong_codec(codec, scratch, &message->pong);
		break;
	case MESSAGE_MAP_REQUEST:
		codec_u64(codec, &message->map_request.epoch);
		codec_tail_flag(codec, &message->map_request.delta);
		break;
	case MESSAGE_MAP_REPLY:
		map_reply_codec(codec, &message->map_reply);
		break;
	case MESSAGE_JOIN:
		join_codec(codec, &message->join);
		break;
	case MESSAGE_ADOPT:
		adopt_codec(codec, &message->adopt);
		break;
	case MESSAGE_ADOPT_REPLY:
		adopt_reply_codec(codec, &message->adopt_reply);
		break;
	case MESSAGE_HEALTH:
		health_codec(codec, &message->health);
		break;
	case MESSAGE_HEALTH_REPLY:
		health_reply_codec(codec, &message->health_reply);
		break;
	case MESSAGE_SUBJECT_STEP:
		subject_step_codec(codec, &message->subject_step);
		break;
	case MESSAGE_SUBJECT_REPLY:
		subject_reply_codec(codec, &message->subject_reply);
		break;
	case MESSAGE_TXN_QUERY:
	case MESSAGE_TXN_ANSWER:
		txn_query_codec(codec, &message->txn_query);
		break;
	case MESSAGE_FRAGMENT:
		fragment_codec(codec, &message->fragment);
		break;
	case MESSAGE_MARK:
	case MESSAGE_MARK_REPLY:
		mark_codec(codec, &message->mark);
		break;
	default:
		assert(false);
	}
}
