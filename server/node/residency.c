/* See residency.h. A message with keys or values is checked on its way out and again on its way in. A "refusal" counts
 * a rule at work. A "violation" counts a message that no correct node sends, and must stay 0. */
#include "server/node/residency.h"

#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "server/node/map_gate.h"
#include "server/node/core.h"
#include "wire/codec.h"

/* Whom residency_reader said yes to: what the same asks again by the same map needs no second judgement. */
struct let_in {
	uint64_t map_epoch, policy; /* 0: nobody */
	bool gateway;
	struct place place;
};

struct residency_cache {
	struct let_in let_in[2]; /* The last reader, then the last writer. */
};

const char *residency_layer_name(enum residency_layer layer)
{
	static const char *const names[RESIDENCY_LAYERS] = {
		[RESIDENCY_PLACEMENT] = "placement",
		[RESIDENCY_REPLICATION_SEND] = "replication_send",
		[RESIDENCY_REPLICATION_RECEIVE] = "replication_receive",
		[RESIDENCY_STORAGE] = "storage",
		[RESIDENCY_TRANSIT] = "transit",
		[RESIDENCY_READER] = "reader",
		[RESIDENCY_WRITER] = "writer",
		[RESIDENCY_POLICY] = "policy",
		[RESIDENCY_CERTIFICATE] = "certificate",
	};
	assert(layer < RESIDENCY_LAYERS);
	return names[layer];
}

/* --- the check ---------------------------------------------------------------------------------------------- */

bool residency_allows_site(const struct policy *policy, const struct site *site, unsigned uses)
{
	assert(uses != 0);
	return (!(uses & RESIDENCY_STORE) || policy_may_store(policy, site)) &&
	       (!(uses & RESIDENCY_WITNESS) || policy_may_witness(policy, site)) &&
	       (!(uses & RESIDENCY_READ) || policy_may_read(policy, site)) &&
	       (!(uses & RESIDENCY_WRITE) || policy_may_write(policy, site)) &&
	       (!(uses & RESIDENCY_RELAY) || policy_may_relay(policy, site));
}

bool residency_allows_disk(const struct policy *policy, const struct site *site, bool encrypts)
{
	return policy != NULL && policy_may_store_on(policy, site, encrypts);
}

bool residency_allows(
	const struct cluster_map *map, const struct policy *policy, const struct place *place, unsigned uses)
{
	struct site site;

	return policy != NULL && place->text[0] != '\0' && map_site(map, place, &site) &&
	       residency_allows_site(policy, &site, uses);
}

bool residency_allows_gateway(
	const struct cluster_map *map, const struct policy *policy, const struct place *place, unsigned uses)
{
	const struct map_node *gateway = map_node_by_place(map, place->text);

	return gateway != NULL && !map_node_fenced(map, gateway->id) && residency_allows(map, policy, place, uses);
}

/* Uses the place that meta attested at the node's admission. Each connection checks the certificate against it. */
static bool may_hold(const struct cluster_map *map, uint64_t policy, uint64_t node, bool witness)
{
	const struct map_node *listed = map_node_find(map, node);
	const struct policy *rules = map_policy_find(map, policy);

	return listed != NULL && rules != NULL && map_node_may_hold(map, rules, listed, witness);
}

bool residency_allows_peer(const struct cluster_map *map, uint64_t policy, uint64_t node)
{
	return !map_node_fenced(map, node) && may_hold(map, policy, node, false);
}

bool residency_allows_target(const struct cluster_map *map, uint64_t policy, uint64_t target)
{
	return backup_target_complies(map, policy, target);
}

/* --- replication and moves ---------------------------------------------------------------------------------- */

static bool carries_data(const struct message *message)
{
	switch (message->kind) {
	case MESSAGE_APPEND:
		return message->append.last >= message->append.first;
	case MESSAGE_REPAIR_REPLY:
	case MESSAGE_SNAPSHOT_CHUNK:
	case MESSAGE_FORWARD:
		return true;
	default:
		return false;
	}
}

/* An entry as a witness may have it: position, term, kind, and a membership's body. */
static bool entry_bare(const struct entry *entry, struct bytes body)
{
	return entry->key_hash == 0 && entry->version == 0 && entry->origin == 0 &&
	       (entry->kind == ENTRY_MEMBERSHIP || body.size == 0);
}

/* Of a message that carries data: it carries none of keys and values. */
static bool bare(const struct message *message)
{
	const struct message_append *append = &message->append;

	if (message->kind == MESSAGE_SNAPSHOT_CHUNK)
		return message->chunk.data.size == 0 && message->chunk.count == 0;
	if (message->kind != MESSAGE_APPEND && message->kind != MESSAGE_REPAIR_REPLY)
		return false;
	for (uint64_t i = 0; append->first <= append->last && i <= append->last - append->first; i++)
		if (!entry_bare(&append->entries[i], append->bodies[i]))
			return false;
	return true;
}

/* A write that has lost its body on the way: a copy would take it for no write at all. */
static bool hollow(const struct message *message)
{
	const struct message_append *append = &message->append;

	if (message->kind != MESSAGE_APPEND && message->kind != MESSAGE_REPAIR_REPLY)
		return false;
	for (uint64_t i = 0; append->first <= append->last && i <= append->last - append->first; i++)
		if (append->entries[i].kind == ENTRY_COMMAND && append->bodies[i].size == 0)
			return true;
	return false;
}

static bool node_may_hold(const struct node *node, uint64_t policy, uint64_t peer, bool witness)
{
	return may_hold(node_map_in_force(node), policy, peer, witness);
}

static bool is_witness(const struct membership *membership, uint64_t peer)
{
	for (unsigned i = 0; i < membership->count; i++) {
		if (membership->at[i].node == peer)
			return member_is_witness(&membership->at[i]);
	}
	return false;
}

static bool needs_evicted_voters(const struct node *node, uint64_t policy, const struct membership *membership)
{
	member_set allowed = 0;

	for (unsigned i = 0; i < membership->count; i++) {
		const struct member *member = &membership->at[i];

		if (node_may_hold(node, policy, member->node, member_is_witness(member)))
			allowed |= (member_set)1 << i;
	}
	return membership->count > 0 && !quorum_commits(membership, allowed);
}

/* The policy was tightened so far that the voters in allowed places commit nothing by themselves: without those outside
 * the group could never be led out of there. Then the leader takes no more writes (write.c), and members outside get
 * the log as it was accepted before, and the memberships that relieve them; never a snapshot. */
bool residency_evacuates(const struct node *node, struct hosted *hosted)
{
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	uint64_t epoch = node_map_in_force(node)->epoch;
	uint64_t term = group_term_of(driver_group(hosted->driver), membership->index); /* another may take its index */

	if (hosted->group == META_GROUP)
		return false;
	if (hosted->evacuation->epoch == epoch && hosted->evacuation->index == membership->index + 1 &&
		hosted->evacuation->term == term)
		return hosted->evacuation->needed;
	hosted->evacuation->needed = needs_evicted_voters(node, hosted->policy, membership);
	hosted->evacuation->evicted = !residency_allows_peer(node_map_in_force(node), hosted->policy, node_id(node));
	hosted->evacuation->epoch = epoch;
	hosted->evacuation->index = membership->index + 1; /* 0: never judged */
	hosted->evacuation->term = term;
	return hosted->evacuation->needed;
}

bool residency_pauses_writes(const struct node *node, struct hosted *hosted)
{
	/* The first call brings `evicted` up to date. */
	return residency_evacuates(node, hosted) || (hosted->evacuation->evicted && driver_leads(hosted->driver));
}

/* The leader's membership need not be this replica's latest. A new leader may lack an uncommitted one, and the append
 * may bring a later one. Trusting that gives nothing away, since the sender has the data anyway. */
static bool leader_may_evacuate(
	const struct node *node, const struct hosted *hosted, const struct message_append *append)
{
	uint32_t count;
	const struct membership *recent = group_recent_memberships(driver_group(hosted->driver), &count);

	for (uint32_t i = 0; i < count; i++)
		if (needs_evicted_voters(node, hosted->policy, &recent[i]))
			return true;
	for (uint64_t i = 0; i <= append->last - append->first; i++) {
		struct membership later;
		struct unpacker body;

		if (append->entries[i].kind != ENTRY_MEMBERSHIP || append->first + i <= recent->index)
			continue;
		unpack_init(&body, append->bodies[i]);
		if (membership_decode(&body, &later) == STATUS_OK && membership_valid(&later) &&
			needs_evicted_voters(node, hosted->policy, &later))
			return true;
	}
	return false;
}

/* A witness holds no data, so it keeps voting in a place that witness_in has dropped until it is replaced. */
static bool is_listed_witness(const struct node *node, const struct hosted *hosted, uint64_t id)
{
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), hosted->group);
	const struct map_replica *replica =
		shard == NULL ? NULL : map_replica_on(shard->replicas, shard->replica_count, id);

	return replica != NULL && replica->role == ROLE_WITNESS;
}

/* The map names a new witness before the replica's membership does, and its messages are admitted from then on. */
static bool sender_is_witness(const struct node *node, const struct hosted *hosted, uint64_t peer)
{
	const struct membership *membership = group_membership(driver_group(hosted->driver));

	for (unsigned i = 0; i < membership->count; i++)
		if (membership->at[i].node == peer)
			return member_is_witness(&membership->at[i]);
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), hosted->group);
	const struct map_replica *wanted =
		shard == NULL ? NULL : map_replica_on(shard->wanted, shard->wanted_count, peer);

	return (wanted != NULL && wanted->role == ROLE_WITNESS) || is_listed_witness(node, hosted, peer);
}

bool residency_send(struct node *node, struct hosted *hosted, uint64_t peer, const struct message *message)
{
	bool witness;

	if (hosted->group == META_GROUP || !carries_data(message))
		return true;
	witness = is_witness(group_membership(driver_group(hosted->driver)), peer);
	if (witness && !bare(message)) {
		node_count_violation(node, RESIDENCY_REPLICATION_SEND);
		return false;
	}
	if (node_may_hold(node, hosted->policy, peer, witness) || (witness && is_listed_witness(node, hosted, peer)))
		return true;
	if (message->kind == MESSAGE_APPEND && residency_evacuates(node, hosted) &&
		(witness || map_gate_may_evacuate(node, hosted, peer)))
		return true;
	/* A tightened policy evacuates its places through this very group: until the move is done the old member is
	 * still in the membership, and gets nothing more. */
	node_count_refusal(node, RESIDENCY_REPLICATION_SEND);
	return false;
}

bool residency_receive(struct node *node, struct hosted *hosted, uint64_t peer, const struct message *message)
{
	bool witness = driver_is_witness(hosted->driver);

	if (hosted->group == META_GROUP || !carries_data(message))
		return true;
	if (witness ? !bare(message) : hollow(message)) {
		node_count_violation(node, RESIDENCY_REPLICATION_RECEIVE);
		return false;
	}
	/* A witness never leads. If it could pose as the leader, it could log a job that moves a subject abroad. */
	if (sender_is_witness(node, hosted, peer) && !(message->kind == MESSAGE_REPAIR_REPLY && bare(message)) &&
		!node_may_hold(node, hosted->policy, peer, false)) {
		node_count_refusal(node, RESIDENCY_REPLICATION_RECEIVE);
		return false;
	}
	if (!residency_hold(node, hosted->policy, witness) &&
		!(witness && is_listed_witness(node, hosted, node_id(node)))) {
		if (message->kind == MESSAGE_APPEND && leader_may_evacuate(node, hosted, &message->append))
			return true;
		node_count_refusal(node, RESIDENCY_REPLICATION_RECEIVE);
		return false;
	}
	return true;
}

bool residency_adopt_send(struct node *node, uint64_t policy, uint64_t peer)
{
	const struct cluster_map *map = node_map_in_force(node);

	if (residency_allows_peer(map, policy, peer))
		return true;
	if (!map_node_fenced(map, peer)) /* The counter is for the rules of policies. */
		node_count_refusal(node, RESIDENCY_REPLICATION_SEND);
	return false;
}

bool residency_adopt_receive(struct node *node, uint64_t policy, enum status checked)
{
	if (checked != STATUS_RESIDENCY_REFUSED && residency_hold(node, policy, false))
		return true;
	node_count_refusal(node, RESIDENCY_REPLICATION_RECEIVE);
	return false;
}

bool residency_hold(struct node *node, uint64_t policy_id, bool witness)
{
	const struct policy *policy = map_policy_find(node_map_in_force(node), policy_id);

	if (witness)
		return policy != NULL && residency_allows_site(policy, node_site(node), RESIDENCY_WITNESS);
	/* The node knows whether it encrypts; the map may be wrong about that. */
	return residency_allows_disk(policy, node_site(node), node_encrypts(node));
}

/* --- clients ------------------------------------------------------------------------------------------------ */

static bool was_let_in(
	const struct let_in *last, uint64_t map_epoch, uint64_t policy, const struct place *place, bool gateway)
{
	return last->policy == policy && last->map_epoch == map_epoch && last->gateway == gateway &&
	       place_equal(&last->place, place);
}

bool residency_restorer(const struct node *node, const struct policy *policy, const struct place *place)
{
	const struct cluster_map *map = node_map_in_force(node);

	return residency_allows_gateway(map, policy, place, RESIDENCY_STORE) &&
	       map_node_may_store(map, policy, map_node_by_place(map, place->text));
}

bool residency_reader(struct node *node, const struct policy *policy, const struct place *place, bool gateway,
	bool write, char *why, size_t why_size)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct let_in *last = &residency_cache_state(node)->let_in[write];
	struct text text;

	if (was_let_in(last, map->epoch, policy->id, place, gateway))
		return true;
	if (gateway && !residency_allows_gateway(map, policy, place, RESIDENCY_RELAY)) {
		if (why == NULL)
			return false;
		node_count_refusal(node, RESIDENCY_TRANSIT);
		text_init(&text, why, why_size);
		text_add(&text, "policy ");
		text_add(&text, policy->name);
		text_add(&text, " does not allow a gateway at ");
		text_add(&text, place->text);
		text_add(&text, " to relay its keys (transit: stay); connect to a node in a place listed in store_in");
		return false;
	}
	if (residency_allows(map, policy, place, write ? RESIDENCY_WRITE : RESIDENCY_READ)) {
		*last = (struct let_in){ map->epoch, policy->id, gateway, *place };
		return true;
	}
	if (why == NULL) /* The caller only probes; the request is refused, and counted, later. */
		return false;
	node_count_refusal(node, write ? RESIDENCY_WRITER : RESIDENCY_READER);
	text_init(&text, why, why_size);
	text_add(&text, "policy ");
	text_add(&text, policy->name);
	text_add(&text, write ? " does not allow writes from " : " does not allow reads from ");
	text_add(&text, place->text[0] != '\0' ? place->text : "a certificate without a place");
	text_add(&text, write ? "; use a client in a place listed in write_from"
			      : "; use a client in a place listed in read_from");
	return false;
}

const struct service residency_cache_service = {
	.state_size = sizeof(struct residency_cache),
	.replica_size = sizeof(struct evacuation),
};
