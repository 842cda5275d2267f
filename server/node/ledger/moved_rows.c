/* See moved_rows.h. */
#include "server/node/ledger/moved_rows.h"

#include <assert.h>

#include "server/node/ledger/node_ledger.h"

static bool record(struct node *node, struct hosted *hosted, uint64_t operation, const struct map_shard *other,
	uint64_t peer, bool sent)
{
	const struct keys_moved moved = {
		.operation = operation, .shard = other->id, .policy = other->policy, .peer = peer, .sent = sent
	};

	return node_ledger_keys(node, hosted, &moved) == STATUS_OK;
}

bool shard_call_record_rows(struct node *node, const struct shard_call *call, struct leader_hint *hint,
	const struct map_shard *shard, uint64_t to, struct hosted *source, uint64_t operation)
{
	assert(to != 0 && hint->shard == shard->id);
	if (record(node, source, operation, shard, to, true))
		return true;
	if (!call->rules->hint_from_refusals)
		hint->node = to;
	return false;
}

bool shard_call_record_arrival(
	struct node *node, struct hosted *hosted, uint64_t operation, const struct map_shard *source, uint64_t from)
{
	return record(node, hosted, operation, source, from, false);
}
