/* See shard_call.h. */
#include "server/node/shard_call.h"

#include <assert.h>

#include "base/time_units.h"
#include "server/node/links.h"
#include "server/node/residency.h"
#include "server/node/map_gate.h"
#include "server/node/core.h"
#include "server/node/services.h"

enum {
	TIMEOUT_DOUBLINGS_MAX = 3,
	PAUSE_DOUBLINGS_MAX = 6,
	HINT_QUERIES_MAX = 4, /* After so many without an answer, the hinted node is presumed to be down. */
};

struct leader_hint *leader_hint_of(struct leader_hint *hints, size_t count, uint64_t shard)
{
	struct leader_hint *hint = &hints[shard % count];

	if (hint->shard != shard)
		*hint = (struct leader_hint){ .shard = shard };
	return hint;
}

bool shard_has_copy_on(const struct map_shard *shard, uint64_t node)
{
	const struct map_replica *replica = map_replica_on(shard->replicas, shard->replica_count, node);

	if (replica == NULL || replica->role == ROLE_WITNESS)
		replica = map_replica_on(shard->wanted, shard->wanted_count, node);
	return replica != NULL && replica->role != ROLE_WITNESS;
}

/* --- routing ------------------------------------------------------------------------------------------------ */

static bool has_witness_on(const struct map_shard *shard, uint64_t node)
{
	const struct map_replica *replica = map_replica_on(shard->replicas, shard->replica_count, node);

	return replica != NULL && replica->role == ROLE_WITNESS;
}

uint64_t shard_call_route(
	struct node *node, const struct shard_call *call, const struct leader_hint *hint, const struct map_shard *shard)
{
	const struct hosted *hosted = node_hosted(node, shard->id);
	const uint32_t attempts = call->refusals + call->timeouts;

	assert(hint->shard == shard->id);
	/* Any peer can name any node, so a hint gets the same check as a voter. */
	if (hint->node != 0 && !has_witness_on(shard, hint->node) &&
		residency_adopt_send(node, shard->policy, hint->node))
		return hint->node;
	if (hosted != NULL && !hosted->doomed && driver_leads(hosted->driver) &&
		residency_adopt_send(node, shard->policy, node_self(node)))
		return node_self(node);
	for (unsigned i = 0; i < shard->replica_count; i++) {
		const struct map_replica *replica = &shard->replicas[(attempts + i) % shard->replica_count];

		if (replica->role == ROLE_VOTER && residency_adopt_send(node, shard->policy, replica->node))
			return replica->node;
	}
	return 0;
}

uint64_t shard_query_route(
	struct node *node, struct leader_hint *hints, size_t count, const struct map_shard *shard, uint32_t *turn)
{
	const struct hosted *hosted = node_hosted(node, shard->id);
	struct leader_hint *hint = &hints[shard->id % count];

	if (hosted != NULL && !hosted->doomed && node_leader_heard(node, hosted))
		return driver_leader_node(hosted->driver);
	if (hint->shard == shard->id && hint->node != 0 && hint->queries++ < HINT_QUERIES_MAX)
		return hint->node;
	const uint64_t pick = hash64(bytes_of(turn, sizeof(*turn)));

	++*turn;
	return shard->replica_count > 0 ? shard->replicas[pick % shard->replica_count].node : 0;
}

/* --- delivery ----------------------------------------------------------------------------------------------- */

static void deliver(struct node *node, uint64_t to, const struct message *message)
{
	if (to == node_self(node))
		(void)services_received(node, to, message);
	else if (to != 0)
		map_gate_send(node, to, message);
}

void shard_call_send(struct node *node, struct shard_call *call, uint64_t to, const struct message *message)
{
	assert(message->kind == MESSAGE_ADOPT || message->kind == MESSAGE_SUBJECT_STEP);
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(
		map, message->kind == MESSAGE_ADOPT ? message->adopt.shard : message->subject_step.shard);

	assert(shard != NULL && residency_allows_peer(map, shard->policy, to));
	call->node = to;
	call->sent_ns = node_now_ns(node);
	deliver(node, to, message);
}

bool shard_call_is_delivering(const struct node *node, const struct shard_call *call)
{
	return links_is_delivering(node, call->node, call->sent_ns);
}

void shard_message_send(struct node *node, uint64_t to, const struct message *message)
{
	assert(message->kind != MESSAGE_ADOPT && message->kind != MESSAGE_SUBJECT_STEP);
	deliver(node, to, message);
}

/* --- outcomes ----------------------------------------------------------------------------------------------- */

static uint64_t doubled_ns(uint64_t ms, uint32_t doublings, uint32_t doublings_max)
{
	return (ms << (doublings < doublings_max ? doublings : doublings_max)) * MS_NS;
}

uint64_t shard_call_timeout_ns(const struct shard_call *call)
{
	return doubled_ns(call->rules->timeout_ms, call->timeouts, TIMEOUT_DOUBLINGS_MAX);
}

static uint64_t next_pause_ns(const struct shard_call *call)
{
	const uint32_t pauses = call->refusals + (call->rules->pauses_after_timeout ? call->timeouts : 0);

	return doubled_ns(call->rules->pause_ms, pauses, PAUSE_DOUBLINGS_MAX);
}

void shard_call_succeeded(struct shard_call *call, struct leader_hint *hint, uint64_t from)
{
	call->refusals = call->timeouts = 0;
	if (!call->rules->hint_from_refusals)
		hint->node = from;
}

uint64_t shard_call_refused(
	struct shard_call *call, struct leader_hint *hint, uint64_t from, enum status status, uint64_t leader)
{
	const bool from_leader = status == STATUS_BUSY || status == STATUS_CONFLICT || status == STATUS_NOT_HOME;
	const uint64_t pause_ns = next_pause_ns(call);

	call->refusals++;
	if (hint != NULL)
		hint->node = from_leader ? from : leader;
	return pause_ns;
}

uint64_t shard_call_timed_out(struct shard_call *call, struct leader_hint *hint)
{
	const uint64_t pause_ns = call->rules->pauses_after_timeout ? next_pause_ns(call) : 0;

	call->timeouts++;
	if (!call->rules->shares_hint || hint->node == call->node)
		hint->node = 0;
	return pause_ns;
}
