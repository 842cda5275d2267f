/* Tells the other nodes which policies this one holds, and passes their word to the groups. Heartbeats are per node, so
 * a group would otherwise take a closed replica for a live one. LK5: peers replace a closed leader, offer it no
 * leadership, and let a witness stand in for it. The notice is a list of u64 policies. It is repeated twice per lease
 * and expires, so a lost or late one does harm only for a moment. */
#include "server/node/encryption/locking_internal.h"

#include "base/array.h"
#include "base/buffer.h"
#include "server/node/verbs.h"

enum { NOTICE_LEASES = 3 }; /* How long a notice counts. */

static uint64_t lease_ns(const struct node *node)
{
	return node_options(node)->support_us * 1000;
}

/* --- telling ------------------------------------------------------------------------------------------------ */

void locking_peers_changed(struct node *node)
{
	locking_state(node)->tell_ns = 0;
	locking_state(node)->tell_until_ns = node_now_ns(node) + lease_ns(node);
}

static void mark_nodes(const struct cluster_map *map, const struct map_replica *replicas, unsigned count, bool marked[])
{
	for (unsigned i = 0; i < count; i++) {
		const struct map_node *there = map_node_find(map, replicas[i].node);

		if (there != NULL)
			marked[there - map->nodes] = true;
	}
}

/* Sends the notice to the nodes that share a shard with this one. */
static void tell(struct node *node)
{
	const uint64_t *locked;
	const size_t count = node_locked_policies(node, &locked);
	const struct cluster_map *map = node_map_in_force(node);
	struct buffer *notice = buffer_new(count * sizeof(uint64_t));
	bool shares[MAP_NODES_MAX] = { false };
	struct packer packer;

	if (notice == NULL)
		return;
	pack_init(&packer, notice->data, notice->size);
	for (size_t i = 0; i < count; i++)
		pack_u64(&packer, locked[i]);
	for (const struct map_shard *shard = map->shards; shard < map->shards + map->shard_count; shard++) {
		if (map_replica_on(shard->replicas, shard->replica_count, node_self(node)) == NULL &&
			map_replica_on(shard->wanted, shard->wanted_count, node_self(node)) == NULL)
			continue;
		mark_nodes(map, shard->replicas, shard->replica_count, shares);
		mark_nodes(map, shard->wanted, shard->wanted_count, shares);
	}
	for (uint32_t i = 0; i < map->node_count; i++)
		if (shares[i] && map->nodes[i].id != node_self(node) && !map_node_fenced(map, map->nodes[i].id))
			verb_send(node, map->nodes[i].id, "locking.closed", buffer_bytes(notice));
	buffer_unref(notice);
}

/* --- being told --------------------------------------------------------------------------------------------- */

static struct peer_hold *find_hold(const struct locking *locking, uint64_t peer, uint64_t policy)
{
	for (size_t i = 0; i < locking->peer_hold_count; i++)
		if (locking->peer_holds[i].peer == peer && locking->peer_holds[i].policy == policy)
			return &locking->peer_holds[i];
	return NULL;
}

bool locking_peer_holds(const struct node *node, uint64_t peer, uint64_t policy)
{
	return find_hold(locking_state(node), peer, policy) != NULL;
}

/* Tells each group that has a member on the peer whether that is closed. Also repeats it, for new leaders. */
static void inform_groups(struct node *node, uint64_t peer)
{
	for (size_t i = 0; i < node_hosted_slots(node) && !node_failed(node); i++) {
		struct hosted *hosted = node_hosted_at(node, i);
		const struct peer_hold *hold =
			hosted == NULL ? NULL : find_hold(locking_state(node), peer, hosted->key_policy);

		if (hold == NULL)
			continue;
		driver_peer(hosted->driver, peer,
			hold->until_ns > node_now_ns(node) ? LIVENESS_CLOSED : LIVENESS_REOPENED, node_time(node));
		node_touch(node, hosted);
	}
}

static void update_peer(struct node *node, uint64_t peer)
{
	struct locking *locking = locking_state(node);

	inform_groups(node, peer);
	for (size_t i = locking->peer_hold_count; i-- > 0;) {
		const struct peer_hold *hold = &locking->peer_holds[i];

		if (hold->peer == peer && hold->until_ns <= node_now_ns(node))
			locking->peer_holds[i] = locking->peer_holds[--locking->peer_hold_count];
	}
}

void locking_peer_told(struct node *node, uint64_t from, struct bytes body)
{
	struct locking *locking = locking_state(node);
	const uint64_t until_ns = node_now_ns(node) + NOTICE_LEASES * lease_ns(node);
	struct unpacker unpacker;

	if (body.size % sizeof(uint64_t) != 0) {
		node_count_dropped(node);
		return;
	}
	for (size_t i = 0; i < locking->peer_hold_count; i++)
		if (locking->peer_holds[i].peer == from)
			locking->peer_holds[i].until_ns = 0;
	unpack_init(&unpacker, body);
	for (size_t left = body.size / sizeof(uint64_t); left > 0; left--) {
		const struct peer_hold told = { from, unpack_u64(&unpacker), until_ns };
		struct peer_hold *known = find_hold(locking, from, told.policy);

		if (known != NULL)
			*known = told;
		else if (map_policy_find(node_map_in_force(node), told.policy) != NULL &&
			 !ARRAY_APPEND(locking->peer_holds, locking->peer_hold_count, told))
			break;
	}
	update_peer(node, from);
	node_wake(node, SERVICE_ID(locking), until_ns);
}

void locking_peers_run(struct node *node)
{
	struct locking *locking = locking_state(node);
	const uint64_t *locked;

	for (size_t i = 0; i < locking->peer_hold_count;) {
		const struct peer_hold *hold = &locking->peer_holds[i];

		if (hold->until_ns > node_now_ns(node)) {
			node_wake(node, SERVICE_ID(locking), hold->until_ns);
			i++;
		} else {
			update_peer(node, hold->peer);
			i = 0;
		}
	}
	if (node_locked_policies(node, &locked) == 0 && node_now_ns(node) >= locking->tell_until_ns)
		return;
	if (locking->tell_ns <= node_now_ns(node)) {
		locking->tell_ns = node_now_ns(node) + lease_ns(node) / 2;
		tell(node);
	}
	node_wake(node, SERVICE_ID(locking), locking->tell_ns);
}
