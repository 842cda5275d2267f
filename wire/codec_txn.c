/* The body of the two messages with which shard leaders recover and forget transactions. Feature level 2. */
#include <assert.h>

#include "wire/codec_internal.h"
#include "wire/command_txn.h"

void txn_query_encode(const struct message_txn_query *query, struct packer *packer)
{
	assert(query->items.size <= (size_t)TXN_ITEMS_MAX * TXN_ITEM_SIZE);
	pack_u8(packer, query->kind);
	pack_u64(packer, query->source);
	pack_u64(packer, query->shard);
	pack_u64(packer, query->leader_node);
	pack_bytes(packer, query->items);
}

void txn_query_decode(struct unpacker *unpacker, struct message_txn_query *query)
{
	query->kind = unpack_u8(unpacker);
	query->source = unpack_u64(unpacker);
	query->shard = unpack_u64(unpacker);
	query->leader_node = unpack_u64(unpacker);
	query->items = unpack_bytes(unpacker, (size_t)TXN_ITEMS_MAX * TXN_ITEM_SIZE);
	if (query->kind < TXN_QUERY_STATE || query->kind > TXN_QUERY_RESOLVED || !txn_items_valid(query->items))
		unpacker->bad = true;
}
