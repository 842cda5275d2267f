/* The checks on messages between nodes that signed rules add: V10 and V11. A forger can show each node another map that
 * is valid by itself, so verifying maps is not enough. See map_gate.h. */
#include "server/node/map_gate.h"

#include "server/node/core.h"

/* The shard that stores the keys and values in the message; 0 if it has none. */
static uint64_t receiving_shard(const struct message *message)
{
	switch (message->kind) {
	case MESSAGE_APPEND:
		return message->append.last >= message->append.first ? message->group : 0;
	case MESSAGE_REPAIR_REPLY:
	case MESSAGE_SNAPSHOT_CHUNK:
	case MESSAGE_FORWARD:
		return message->group;
	case MESSAGE_ADOPT:
		return message->adopt.shard;
	case MESSAGE_SUBJECT_STEP:
		return message->subject_step.shard;
	default:
		return 0;
	}
}

/* NULL for meta, and for a shard that this node does not know. */
static const struct policy *receiving_policy(const struct node *node, const struct message *message)
{
	const struct cluster_map *map = node_map_in_force(node);
	const uint64_t id = receiving_shard(message);
	if (id == 0 || id == META_GROUP)
		return NULL;
	const struct hosted *hosted = node_hosted(node, id);
	const struct map_shard *shard = hosted == NULL ? map_shard_find(map, id) : NULL;
	return map_policy_find(map, hosted != NULL ? hosted->policy : shard != NULL ? shard->policy : 0);
}

static struct rules_stamp stamp_of(const struct node *node, const struct policy *policy)
{
	const struct cluster_map *map = map_gate_state(node)->verified;
	return (struct rules_stamp){ .policy = hash64(bytes_text(policy->name)),
		.revision = map->signed_rules.revisions[policy - map->policies].latest };
}

void map_gate_send(struct node *node, uint64_t to, const struct message *message)
{
	const struct policy *policy = map_gate_state(node)->active ? receiving_policy(node, message) : NULL;
	if (policy == NULL) {
		node_send(node, to, message);
		return;
	}
	struct message stamped = *message;
	stamped.stamp = stamp_of(node, policy);
	node_send(node, to, &stamped);
}

bool map_gate_accepts_stamp(const struct node *node, const struct message *message)
{
	if (message->stamp.revision == 0)
		return true;
	if (!map_gate_state(node)->active)
		return false;
	const struct policy *policy = receiving_policy(node, message);
	if (policy == NULL)
		return true; /* Without a policy, the residency checks refuse the data and the sender gets an answer. */
	const struct rules_stamp own = stamp_of(node, policy);
	return own.policy == message->stamp.policy && own.revision >= message->stamp.revision;
}

/* The Raft membership is not enough here: any member, even a witness, can forge one. */
bool map_gate_may_evacuate(const struct node *node, const struct hosted *hosted, uint64_t peer)
{
	if (!map_gate_state(node)->active)
		return true;
	const struct map_shard *shard = map_shard_find(map_gate_state(node)->verified, hosted->group);
	const struct map_replica *replica =
		shard == NULL ? NULL : map_replica_on(shard->replicas, shard->replica_count, peer);
	return replica != NULL && replica->role != ROLE_WITNESS;
}
