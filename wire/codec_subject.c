/* Bodies of the two messages that run a step of a subject's job in another shard. Feature level 2. */
#include <assert.h>

#include "wire/codec_internal.h"
#include "wire/txn.h"

static size_t data_size_max(uint8_t kind)
{
	if (kind == SUBJECT_STEP_COPY)
		return TXN_SIZE_MAX;
	return kind == SUBJECT_STEP_DISCARD ? KEY_SIZE_MAX : 0;
}

void subject_step_encode(const struct message_subject_step *step, struct packer *packer)
{
	assert(step->key.size <= KEY_SIZE_MAX);
	assert(step->data.size <= data_size_max(step->kind));
	pack_u8(packer, step->kind);
	pack_u64(packer, step->source);
	pack_u64(packer, step->shard);
	pack_u64(packer, step->number);
	pack_u64(packer, step->id);
	pack_u32(packer, step->generation);
	pack_u32(packer, step->round);
	pack_u64(packer, step->home);
	pack_u64(packer, step->until_us);
	pack_u64(packer, step->version);
	pack_bytes(packer, step->key);
	pack_bytes(packer, step->data);
}

void subject_step_decode(struct unpacker *unpacker, struct message_subject_step *step)
{
	step->kind = unpack_u8(unpacker);
	step->source = unpack_u64(unpacker);
	step->shard = unpack_u64(unpacker);
	step->number = unpack_u64(unpacker);
	step->id = unpack_u64(unpacker);
	step->generation = unpack_u32(unpacker);
	step->round = unpack_u32(unpacker);
	step->home = unpack_u64(unpacker);
	step->until_us = unpack_u64(unpacker);
	step->version = unpack_u64(unpacker);
	step->key = unpack_bytes(unpacker, KEY_SIZE_MAX);
	step->data = unpack_bytes(unpacker, data_size_max(step->kind));
	if (step->kind < SUBJECT_STEP_PIN || step->kind > SUBJECT_STEP_LOCATE)
		unpacker->bad = true;
}

void subject_reply_encode(const struct message_subject_reply *reply, struct packer *packer)
{
	assert(status_known(reply->status));
	pack_u64(packer, reply->source);
	pack_u64(packer, reply->number);
	pack_u64(packer, reply->leader_node);
	pack_u64(packer, reply->version);
	pack_u32(packer, reply->status);
}

void subject_reply_decode(struct unpacker *unpacker, struct message_subject_reply *reply)
{
	reply->source = unpack_u64(unpacker);
	reply->number = unpack_u64(unpacker);
	reply->leader_node = unpack_u64(unpacker);
	reply->version = unpack_u64(unpacker);
	reply->status = unpack_u32(unpacker);
	if (!status_known(reply->status))
		unpacker->bad = true;
}
