/* See wire/command_txn.h. A step is its kind, followed by the fields of that kind. */
#include "wire/command_txn.h"

#include <assert.h>

#include "wire/message.h"

void txn_participant_pack(const struct txn_participant *participant, struct packer *packer)
{
	pack_u64(packer, participant->shard);
	pack_u16(packer, participant->pieces);
}

bool txn_participant_next(struct unpacker *list, struct txn_participant *participant)
{
	if (list->bad || list->at == list->size)
		return false;
	participant->shard = unpack_u64(list);
	participant->pieces = unpack_u16(list);
	return !list->bad;
}

uint64_t txn_shard_of_piece(struct bytes list, uint32_t piece)
{
	struct unpacker unpacker;
	struct txn_participant participant;

	unpack_init(&unpacker, list);
	while (txn_participant_next(&unpacker, &participant)) {
		if (piece < participant.pieces)
			return participant.shard;
		piece -= participant.pieces;
	}
	return 0;
}

uint32_t txn_pieces_in_shard(struct bytes list, uint64_t shard)
{
	struct unpacker unpacker;
	struct txn_participant participant;

	unpack_init(&unpacker, list);
	while (txn_participant_next(&unpacker, &participant))
		if (participant.shard == shard)
			return participant.pieces;
	return 0;
}

static bool participants_valid(struct bytes list, uint32_t piece)
{
	struct unpacker unpacker;
	struct txn_participant participant;
	uint64_t previous = META_GROUP;
	uint32_t pieces = 0;

	unpack_init(&unpacker, list);
	while (txn_participant_next(&unpacker, &participant)) {
		if (participant.shard <= previous || participant.pieces == 0)
			return false;
		previous = participant.shard;
		pieces += participant.pieces;
	}
	return !unpacker.bad && piece < pieces && pieces <= TXN_PIECES_MAX;
}

void txn_item_pack(const struct txn_item *item, struct packer *packer)
{
	pack_u64(packer, item->id.high);
	pack_u64(packer, item->id.low);
	pack_u64(packer, item->value);
	pack_u8(packer, item->state);
}

bool txn_item_next(struct unpacker *items, struct txn_item *item)
{
	if (items->bad || items->at == items->size)
		return false;
	item->id.high = unpack_u64(items);
	item->id.low = unpack_u64(items);
	item->value = unpack_u64(items);
	item->state = unpack_u8(items);
	items->bad |= item->state > TXN_RESOLVED;
	return !items->bad;
}

bool txn_items_valid(struct bytes items)
{
	struct unpacker unpacker;
	struct txn_item item;
	uint32_t count = 0;

	unpack_init(&unpacker, items);
	while (txn_item_next(&unpacker, &item))
		count++;
	return !unpacker.bad && count >= 1 && count <= TXN_ITEMS_MAX;
}

static bool has_list(uint8_t kind)
{
	return kind == TXN_STEP_PREPARE || kind >= TXN_STEP_PREVENT;
}

void txn_step_encode(const struct txn_step *step, struct packer *packer)
{
	assert(step->kind >= TXN_STEP_PREPARE);
	assert(step->kind <= TXN_STEP_FORGET);
	pack_u8(packer, step->kind);
	if (step->kind <= TXN_STEP_ABORT) {
		pack_u64(packer, step->id.high);
		pack_u64(packer, step->id.low);
		pack_u16(packer, step->piece);
	}
	if (step->kind <= TXN_STEP_LOCK)
		pack_u64(packer, step->start_us);
	if (step->kind == TXN_STEP_PREPARE)
		pack_u64(packer, step->first_us);
	if (step->kind == TXN_STEP_COMMIT)
		pack_u64(packer, step->version);
	if (has_list(step->kind))
		pack_bytes(packer, step->list);
}

bool txn_step_decode(struct bytes bytes, struct txn_step *step)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	*step = (struct txn_step){ .kind = unpack_u8(&unpacker) };
	if (step->kind < TXN_STEP_PREPARE || step->kind > TXN_STEP_FORGET)
		return false;
	if (step->kind <= TXN_STEP_ABORT) {
		step->id.high = unpack_u64(&unpacker);
		step->id.low = unpack_u64(&unpacker);
		step->piece = unpack_u16(&unpacker);
	}
	if (step->kind <= TXN_STEP_LOCK)
		step->start_us = unpack_u64(&unpacker);
	if (step->kind == TXN_STEP_PREPARE)
		step->first_us = unpack_u64(&unpacker);
	if (step->kind == TXN_STEP_COMMIT)
		step->version = unpack_u64(&unpacker);
	if (has_list(step->kind))
		step->list = unpack_bytes(&unpacker, TXN_STEP_SIZE_MAX);
	if (!unpack_end(&unpacker) || step->piece >= TXN_PIECES_MAX)
		return false;
	if (step->kind == TXN_STEP_PREPARE)
		return step->list.size <= (size_t)TXN_SHARDS_MAX * TXN_PARTICIPANT_SIZE &&
		       participants_valid(step->list, step->piece);
	return !has_list(step->kind) || txn_items_valid(step->list);
}
