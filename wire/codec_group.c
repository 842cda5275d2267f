/* The bodies of the messages between replicas of a group, and memberships. Pure. */
#include "wire/codec_internal.h"

static void rule_codec(struct codec codec, struct quorum_rule *rule)
{
	codec_u8(codec, &rule->voters);
	codec_u8(codec, &rule->regions);
	codec_u8(codec, &rule->copies);
	codec_u8(codec, &rule->areas);
	codec_enum(codec, &rule->degrade, DEGRADE_NEVER, DEGRADED);
}

static void member_codec(struct codec codec, struct member *member)
{
	codec_u64(codec, &member->replica);
	codec_u64(codec, &member->node);
	codec_u8(codec, &member->role_old);
	codec_u8(codec, &member->role_new);
	codec_u8(codec, &member->region);
	codec_u8(codec, &member->zone);
	codec_u8(codec, &member->areas);
	CODEC_REQUIRE(codec, member->role_old <= ROLE_WITNESS && member->role_new <= ROLE_WITNESS);
}

void membership_codec(struct codec codec, struct membership *membership)
{
	uint16_t no_lease = 0; /* Level 2. Bit i is at[i].no_lease. It follows the members unless it is 0. */

	CODEC_CLEAR(codec, membership);
	codec_u64(codec, &membership->index);
	CODEC_COUNT(codec, uint8_t, membership->count, REPLICAS_MAX);
	for (unsigned i = 0; i < membership->count; i++)
		no_lease |= (uint16_t)(membership->at[i].no_lease << i);
	bool has_no_lease = no_lease != 0;

	CODEC_FLAGS(codec, &membership->joint, &membership->local_reads, &has_no_lease);
	rule_codec(codec, &membership->rule_old);
	rule_codec(codec, &membership->rule_new);
	codec_u64(codec, &membership->map_epoch);
	for (unsigned i = 0; i < membership->count; i++)
		member_codec(codec, &membership->at[i]);
	if (has_no_lease) {
		codec_u16(codec, &no_lease);
		CODEC_CHECK(codec, no_lease != 0 && no_lease >> membership->count == 0);
		for (unsigned i = 0; i < membership->count; i++)
			CODEC_SET(codec, membership->at[i].no_lease, no_lease >> i & 1);
	}
	if (codec_failed(codec))
		CODEC_CLEAR(codec, membership);
}
CODEC_ENCODER(membership_encode, membership_codec, struct membership)

enum status membership_decode(struct unpacker *unpacker, struct membership *membership)
{
	membership_codec(codec_reader(unpacker), membership);
	return unpacker->bad ? STATUS_INVALID : STATUS_OK;
}

/* A term history at the end of a level 1 message. An empty one is left out. */
static void optional_terms_codec(struct codec codec, struct bytes *terms)
{
	if (CODEC_TAIL(codec, terms->size > 0)) {
		codec_bytes(codec, terms, TERM_HISTORY_SIZE_MAX);
		CODEC_CHECK(codec, terms->size > 0);
	}
}

static void chunk_codec(struct codec codec, struct message_snapshot_chunk *chunk)
{
	codec_u64(codec, &chunk->transfer);
	codec_u64(codec, &chunk->index);
	codec_u64(codec, &chunk->term);
	codec_u64(codec, &chunk->sequence);
	codec_u64(codec, &chunk->count);
	codec_u64(codec, &chunk->hash);
	codec_bool(codec, &chunk->last);
	if (chunk->sequence == 0)
		membership_codec(codec, &chunk->membership);
	limited_codec(codec, &chunk->data, SNAPSHOT_CHUNK_SIZE_MAX);
	optional_terms_codec(codec, &chunk->terms);
}

static void grant_codec(struct codec codec, struct message_grant *grant)
{
	codec_u64(codec, &grant->number);
	codec_u64(codec, &grant->roster);
	codec_u64(codec, &grant->floor);
	codec_u64(codec, &grant->incarnation);
	codec_u64(codec, &grant->lent_epoch);
	CODEC_COUNT(codec, uint8_t, grant->count, REPLICAS_MAX);
	codec_u64s(codec, grant->support_epochs, grant->count);
}

static void recover_reply_codec(struct codec codec, struct message_recover_reply *reply)
{
	codec_u64(codec, &reply->nonce);
	codec_u64(codec, &reply->last.index);
	codec_u64(codec, &reply->last.term);
	codec_bool(codec, &reply->recovering);
	codec_bool(codec, &reply->unchecked);
	membership_codec(codec, &reply->membership);
	codec_bytes(codec, &reply->terms, TERM_HISTORY_SIZE_MAX);
}

void group_message_codec(struct codec codec, struct codec_scratch *scratch, struct message *message)
{
	switch (message->kind) {
	case MESSAGE_APPEND:
	case MESSAGE_APPEND_REPLY:
	case MESSAGE_REPAIR_REPLY:
	case MESSAGE_FORWARD:
		if (codec.in)
			append_message_decode(codec.in, scratch, message);
		else
			append_message_encode(message, codec.out);
		break;
	case MESSAGE_VOTE:
		codec_u64(codec, &message->vote.last_index);
		codec_u64(codec, &message->vote.last_term);
		codec_bool(codec, &message->vote.pre);
		codec_bool(codec, &message->vote.transfer);
		optional_terms_codec(codec, &message->vote.terms);
		break;
	case MESSAGE_VOTE_REPLY:
		codec_bool(codec, &message->vote_reply.pre);
		codec_bool(codec, &message->vote_reply.granted);
		break;
	case MESSAGE_TIMEOUT_NOW:
		break;
	case MESSAGE_READ_INDEX:
		codec_u64(codec, &message->read_index.nonce);
		break;
	case MESSAGE_READ_INDEX_REPLY:
		codec_u64(codec, &message->read_index_reply.nonce);
		codec_u64(codec, &message->read_index_reply.index);
		codec_bool(codec, &message->read_index_reply.refused);
		break;
	case MESSAGE_SNAPSHOT:
		codec_u64(codec, &message->snapshot.index);
		codec_u64(codec, &message->snapshot.term);
		membership_codec(codec, &message->snapshot.membership);
		break;
	case MESSAGE_SNAPSHOT_CHUNK:
		chunk_codec(codec, &message->chunk);
		break;
	case MESSAGE_SNAPSHOT_ACK:
		codec_u64(codec, &message->snapshot_ack.transfer);
		codec_u64(codec, &message->snapshot_ack.sequence);
		status_codec(codec, &message->snapshot_ack.status);
		codec_bool(codec, &message->snapshot_ack.installed);
		break;
	case MESSAGE_REPAIR:
		codec_u64(codec, &message->repair.first);
		codec_u64(codec, &message->repair.last);
		break;
	case MESSAGE_RECOVER:
		codec_u64(codec, &message->recover.nonce);
		break;
	case MESSAGE_RECOVER_REPLY:
		recover_reply_codec(codec, &message->recover_reply);
		break;
	case MESSAGE_GRANT:
		grant_codec(codec, &message->grant);
		break;
	case MESSAGE_GRANT_REPLY:
		codec_u64(codec, &message->grant_reply.number);
		codec_u64(codec, &message->grant_reply.incarnation);
		codec_bool(codec, &message->grant_reply.refused);
		break;
	case MESSAGE_NOTE:
		codec_u64(codec, &message->note.match);
		break;
	case MESSAGE_FORWARD_REPLY:
		codec_u64(codec, &message->forward_reply.first);
		codec_u32(codec, &message->forward_reply.count);
		status_codec(codec, &message->forward_reply.status);
		codec_u64(codec, &message->forward_reply.leader);
		CODEC_CHECK(codec, message->forward_reply.status != STATUS_OK);
		break;
	default:
		assert(false);
	}
}
