/* Bodies of the messages added by feature level 2: health probes between nodes and recovery polls between replicas. */
#include "wire/codec_internal.h"
#include "wire/command_txn.h"

enum { HEALTHY, IMPAIRED, IMPAIRED_DISK_FULL /* Level 3. */ };

void health_encode(const struct message_health *health, struct packer *packer)
{
	pack_u64(packer, health->boot);
	pack_u64(packer, health->sent_ns);
	disk_mark_pack(packer, health->held);
}

void health_decode(struct unpacker *unpacker, struct message_health *health)
{
	health->boot = unpack_u64(unpacker);
	health->sent_ns = unpack_u64(unpacker);
	health->held = disk_mark_unpack(unpacker);
}

void health_reply_encode(const struct message_health_reply *reply, struct packer *packer)
{
	health_encode(&reply->echo, packer);
	health_encode(&reply->own, packer);
	disk_mark_pack(packer, reply->mark);
	pack_u64(packer, reply->system_us);
	pack_u64(packer, reply->confirmed_us);
	pack_u64(packer, reply->current_epoch);
	pack_u8(packer, !reply->impaired ? HEALTHY : reply->disk_full ? IMPAIRED_DISK_FULL : IMPAIRED);
	if (reply->txn_room != TXN_ROOM_ALL)
		pack_u8(packer, reply->txn_room);
}

void health_reply_decode(struct unpacker *unpacker, struct message_health_reply *reply)
{
	health_decode(unpacker, &reply->echo);
	health_decode(unpacker, &reply->own);
	reply->mark = disk_mark_unpack(unpacker);
	reply->system_us = unpack_u64(unpacker);
	reply->confirmed_us = unpack_u64(unpacker);
	reply->current_epoch = unpack_u64(unpacker);
	const uint8_t state = unpack_u8(unpacker);
	unpacker->bad = unpacker->bad || state > IMPAIRED_DISK_FULL;
	reply->impaired = state != HEALTHY;
	reply->disk_full = state == IMPAIRED_DISK_FULL;
	reply->txn_room = TXN_ROOM_ALL;
	if (!unpack_end(unpacker)) {
		reply->txn_room = unpack_u8(unpacker);
		unpacker->bad = unpacker->bad || reply->txn_room == TXN_ROOM_ALL || reply->txn_room > TXN_ROOM_NONE;
	}
}

void recover_reply_encode(const struct message_recover_reply *reply, struct packer *packer)
{
	pack_u64(packer, reply->nonce);
	pack_u64(packer, reply->last.index);
	pack_u64(packer, reply->last.term);
	pack_flag(packer, reply->recovering);
	pack_flag(packer, reply->unchecked);
	membership_encode(&reply->membership, packer);
	pack_bytes(packer, reply->terms);
}

void recover_reply_decode(struct unpacker *unpacker, struct message_recover_reply *reply)
{
	reply->nonce = unpack_u64(unpacker);
	reply->last.index = unpack_u64(unpacker);
	reply->last.term = unpack_u64(unpacker);
	reply->recovering = unpack_flag(unpacker);
	reply->unchecked = unpack_flag(unpacker);
	if (membership_decode(unpacker, &reply->membership) != STATUS_OK)
		unpacker->bad = true;
	reply->terms = unpack_bytes(unpacker, TERM_HISTORY_SIZE_MAX);
}
