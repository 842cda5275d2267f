/* See wire/command_txn.h. A step is its kind, followed by the fields of that kind. */
#include "wire/command_txn.h"

#include "base/codec.h"
#include "wire/message.h"

static void participant_codec(struct codec codec, struct txn_participant *participant)
{
	codec_u64(codec, &participant->shard);
	codec_u16(codec, &participant->pieces);
}
CODEC_ENCODER(txn_participant_pack, participant_codec, struct txn_participant)
CODEC_ITERATOR(txn_participant_next, participant_codec, struct txn_participant)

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

static void item_codec(struct codec codec, struct txn_item *item)
{
	codec_u64(codec, &item->id.high);
	codec_u64(codec, &item->id.low);
	codec_u64(codec, &item->value);
	codec_enum(codec, &item->state, 0, TXN_RESOLVED);
}
CODEC_ENCODER(txn_item_pack, item_codec, struct txn_item)
CODEC_ITERATOR(txn_item_next, item_codec, struct txn_item)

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

/* A last byte names the one flag that is set, if any is. */
static void prepare_tail_codec(struct codec codec, struct txn_step *step)
{
	enum { UNDER_LOCK = 1, CREATES_SUBJECT };
	uint8_t flag = step->under_lock ? UNDER_LOCK : step->creates_subject ? CREATES_SUBJECT : 0;

	if (CODEC_TAIL(codec, flag != 0))
		codec_enum(codec, &flag, UNDER_LOCK, CREATES_SUBJECT);
	CODEC_SET(codec, step->under_lock, flag == UNDER_LOCK);
	CODEC_SET(codec, step->creates_subject, flag == CREATES_SUBJECT);
}

static void step_codec(struct codec codec, struct txn_step *step)
{
	CODEC_CLEAR(codec, step);
	codec_u8(codec, &step->kind);
	CODEC_REQUIRE(codec, step->kind >= TXN_STEP_PREPARE && step->kind <= TXN_STEP_FORGET);
	if (step->kind >= TXN_STEP_PREVENT) {
		codec_bytes(codec, &step->list, TXN_STEP_SIZE_MAX);
		CODEC_CHECK(codec, txn_items_valid(step->list));
		return;
	}
	codec_u64(codec, &step->id.high);
	codec_u64(codec, &step->id.low);
	codec_u16(codec, &step->piece);
	CODEC_CHECK(codec, step->piece < TXN_PIECES_MAX);
	if (step->kind == TXN_STEP_PREPARE) {
		codec_u64(codec, &step->start_us);
		codec_u64(codec, &step->first_us);
		codec_bytes(codec, &step->list, (size_t)TXN_SHARDS_MAX * TXN_PARTICIPANT_SIZE);
		CODEC_CHECK(codec, participants_valid(step->list, step->piece));
		prepare_tail_codec(codec, step);
	} else if (step->kind == TXN_STEP_LOCK) {
		codec_u64(codec, &step->start_us);
	} else if (step->kind == TXN_STEP_COMMIT) {
		codec_u64(codec, &step->version);
	}
}
CODEC_ENCODER(txn_step_encode, step_codec, struct txn_step)
CODEC_PARSER(txn_step_decode, step_codec, struct txn_step)
