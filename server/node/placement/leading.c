/* server/leading.c: where the lead of the shards that this node leads belongs: who an administrator named; else where
 * policy/placement/leading.h says, given who writes, who is fit to lead, and the round trips between regions. The mover
 * offers the lead there.
 *
 * A write that a client hands to this node counts for the client's region; one that another replica forwards counts for
 * that replica's. A strong read counts for the region of the replica that receives it, which tells the leader at the
 * next tick. */
#include "server/node/core.h"
#include "server/node/residency.h"

#include <assert.h>
#include <limits.h>

#include "base/hash.h"
#include "base/log.h"
#include "policy/placement/central.h"
#include "replication/group/group_stall.h"
#include "server/node/encryption/locking.h"
#include "server/node/gateway/gateway.h"
#include "server/node/gateway/write.h"
#include "server/node/health/fitness.h"
#include "server/node/placement/broken_links.h"
#include "server/node/placement/leading.h"
#include "server/node/placement/mover.h"
#include "server/node/placement/rtt.h"
#include "server/node/verbs.h"
#include "server/replica/snapshot/snapshot.h"
#include "wire/txn.h"

void leading_wrote_at(
	struct node *node, struct hosted *hosted, const struct place *place, const struct message_request *ask)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_region *region;

	if (!hosted->leading->follows)
		return;
	region = map_region_of(map, place->text[0] == '\0' ? &node_site(node)->place : place);
	if (region != NULL)
		leading_wrote(&hosted->leading->writers, (uint32_t)(region - map->regions),
			operation_has_parts(ask->operation) ? txn_write_count(ask->value) : 1);
}

bool leading_count_write(struct node *node, struct client_write *write)
{
	if (write->ask->restore_version == 0) /* A restore must not draw leaders to its node. */
		leading_wrote_at(node, write->hosted, &write->request->who->place, write->ask);
	return true;
}

static void leading_forwarded(struct node *node, struct hosted *hosted, uint16_t origin, struct bytes body)
{
	const struct membership *membership = group_membership(driver_group(hosted->driver));

	for (unsigned i = 0; hosted->leading->follows && i < membership->count; i++) {
		const struct map_node *there;

		if ((uint16_t)membership->at[i].replica != origin)
			continue;
		there = map_node_find(node_map_in_force(node), membership->at[i].node);
		if (there != NULL)
			leading_wrote(&hosted->leading->writers, there->region, command_rows(body));
		return;
	}
}

static void count_reads(struct node *node, struct hosted *hosted, uint64_t replica_node, uint32_t reads)
{
	const struct map_node *there = map_node_find(node_map_in_force(node), replica_node);

	if (there == NULL || !hosted->leading->follows)
		return;
	leading_decay(&hosted->leading->writers, node_now_ns(node));
	leading_read(&hosted->leading->writers, there->region, reads);
}

void leading_reads_received(struct node *node, uint64_t from, struct bytes body)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, body);
	struct hosted *hosted = node_hosted(node, unpack_u64(&unpacker));
	const uint32_t reads = unpack_u32(&unpacker);

	if (!unpack_end(&unpacker) || hosted == NULL)
		node_count_dropped(node);
	else
		count_reads(node, hosted, from, reads);
}

void leading_chosen_received(struct node *node, uint64_t from, struct bytes body)
{
	struct unpacker unpacker;

	(void)from;
	unpack_init(&unpacker, body);
	struct hosted *hosted = node_hosted(node, unpack_u64(&unpacker));

	if (!unpack_end(&unpacker) || hosted == NULL)
		node_count_dropped(node);
	else
		hosted->leading->writers.chosen_ns = node_now_ns(node);
}

static void tell_chosen(struct node *node, const struct hosted *hosted, uint64_t replica)
{
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	const int at = membership_find(membership, replica);
	uint8_t body[sizeof(uint64_t)];
	struct packer packer;

	assert(at >= 0);
	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, hosted->group);
	verb_send(node, membership->at[at].node, "leading.chosen", pack_result(&packer));
}

static void report_reads(struct node *node, struct hosted *hosted)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct policy *policy = map_policy_find(map, hosted->policy);
	const uint64_t leader = driver_leader_node(hosted->driver);
	const uint32_t reads = hosted->gateway->strong_reads;
	uint8_t body[sizeof(uint64_t) + sizeof(uint32_t)];
	struct packer packer;

	hosted->gateway->strong_reads = 0;
	if (policy == NULL || !(policy->follow || policy->follow_auto) || leader == 0 ||
		!map_feature(map, FEATURE_FOLLOW_READS))
		return;
	if (leader == node_self(node)) {
		count_reads(node, hosted, leader, reads);
		return;
	}
	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, hosted->group);
	pack_u32(&packer, reads);
	verb_send(node, leader, "leading.reads", pack_result(&packer));
}

/* Without an election quorum nobody is able: a transfer would only end the service. */
bool leading_able(const struct node *node, const struct hosted *hosted, const struct member *member)
{
	const struct group *group = driver_group(hosted->driver);
	struct group_progress progress;

	return member->role_new == ROLE_VOTER && liveness_alive(node_liveness(node), member->node, node_now_ns(node)) &&
	       liveness_may_be_elected(node_liveness(node), member->node, node_now_ns(node)) &&
	       (node_resigning(node) || !liveness_impaired(node_liveness(node), member->node)) &&
	       !locking_peer_holds(node, member->node, hosted->policy) &&
	       !driver_peer_damaged(hosted->driver, member->replica, node_now_ns(node)) &&
	       group_can_elect(group, group_membership(group), node_now_ns(node)) &&
	       !group_member_stalled(group, member->replica) && group_progress(group, member->replica, &progress) &&
	       (progress.keeps_up ||
		       progress.match + LEADER_LAG_ENTRIES >= group_status(group, node_now_ns(node)).last);
}

static unsigned rank_of(const struct node *node, const struct policy *policy, uint64_t id)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_node *there = map_node_find(map, id);
	struct site site;

	return there != NULL && map_node_takes_leads(map, there) && (there->encrypts || !policy->encrypted) &&
			       map_site(map, &there->place, &site)
		       ? policy_lead_rank(policy, &site)
		       : UINT_MAX;
}

/* A leader in a forbidden place takes no writes, so any permitted voter outranks it, even outside lead_in. */
static unsigned rank_as_successor(const struct node *node, const struct policy *policy, uint64_t id)
{
	const struct cluster_map *map = node_map_in_force(node);
	const unsigned rank = rank_of(node, policy, id);
	const unsigned outside_lead_in = UINT_MAX - 2, drained = UINT_MAX - 1;

	if (rank != UINT_MAX || residency_allows_peer(map, policy->id, node_self(node)) ||
		!residency_allows_peer(map, policy->id, id))
		return rank;
	return map_node_takes_leads(map, map_node_find(map, id)) ? outside_lead_in : drained;
}

/* Whether this leader is in a forbidden place, and the available members cannot commit without it. A successor could
 * send it no entries, so only this leader can commit its own replacement. */
static bool must_replace_itself(const struct node *node, struct hosted *hosted)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct group *group = driver_group(hosted->driver);
	const struct membership *membership = group_membership(group);
	member_set usable = 0;

	if (residency_allows_peer(map, hosted->policy, node_self(node)) || residency_evacuates(node, hosted))
		return false;
	for (unsigned i = 0; i < membership->count; i++) {
		const struct member *member = &membership->at[i];

		if ((member_is_witness(member) || residency_allows_peer(map, hosted->policy, member->node)) &&
			!group_member_unavailable(group, member, node_now_ns(node)))
			usable |= (member_set)1 << i;
	}
	return !quorum_can_commit(membership, usable);
}

/* What writes from each writing region take, whoever of the candidates leads. */
static void expect(struct node *node, const struct hosted *hosted, const struct policy *policy,
	const struct membership *membership, member_set there, struct leading_candidate candidates[])
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct rtt_matrix *matrix = rtt_matrix_now(node);
	struct latency_group group;

	paths_group(map, matrix, membership, there, policy->reads == READS_LOCAL, &group);
	for (unsigned i = 0; i < membership->count; i++) {
		for (unsigned r = 0; r < hosted->leading->writers.count; r++) {
			struct latency_estimate estimate;

			paths_from(map, matrix, &group, hosted->leading->writers.regions[r].region, i, &estimate);
			candidates[i].write_us[r] = estimate.write_us;
			candidates[i].read_us[r] = estimate.read_us;
			candidates[i].to_leader_us[r] = estimate.to_leader_us;
		}
	}
}

/* The members that would lose a follower if they led. */
static member_set cut_off(struct node *node, const struct membership *membership, member_set reachable, unsigned own)
{
	member_set cut = 0;

	for (unsigned i = 0; i < membership->count; i++)
		for (unsigned j = 0; j < membership->count; j++)
			if (i != j && i != own && (reachable >> j & 1) != 0 &&
				rtt_link_lost(node, membership->at[i].node, membership->at[j].node))
				cut |= (member_set)1 << i;
	return cut;
}

/* Marks the candidate that should lead among those of the best rank. Returns true if a better one is reachable but
 * cannot lead yet. */
static bool mark_central(struct node *node, struct hosted *hosted, const struct map_shard *shard, member_set reachable,
	struct leading_candidate candidates[], unsigned own)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	const unsigned from = leading_best_rank(candidates, membership->count, own);
	uint64_t rtt_version;
	struct central_shard central = { .map = map,
		.matrix = rtt_steady(node, &rtt_version),
		.policy = map_policy_find(map, shard->policy),
		.membership = membership,
		.hash_first = shard->hash_first,
		.reachable = reachable };
	const uint64_t inputs[] = { map->epoch, rtt_version, membership->index, reachable, from };
	const uint64_t inputs_hash = hash64(bytes_of(inputs, sizeof(inputs)));
	member_set able = 0;

	if (shard->operation != 0 || membership->joint)
		return false; /* The members are about to change. */
	if (candidates[from].rank == UINT_MAX || inputs_hash == hosted->leading->central_inputs)
		return false;
	for (unsigned i = 0; i < membership->count; i++) {
		if (i == from ||
			(membership->at[i].role_new == ROLE_VOTER && candidates[i].rank == candidates[from].rank))
			central.permitted |= (member_set)1 << i;
		able |= (member_set)candidates[i].able << i;
	}
	able &= ~cut_off(node, membership, reachable, own);
	const unsigned best = central_leader(&central, able, from);
	const bool later =
		(central.permitted & reachable & ~able) != 0 && central_leader(&central, reachable, from) != best;

	candidates[best].central = true;
	if (best == own && !later)
		hosted->leading->central_inputs = inputs_hash;
	return later;
}

/* For `follow: auto`, after mark_central(). */
static struct leading_choice choose_auto(struct node *node, struct hosted *hosted, const struct policy *policy,
	member_set reachable, struct leading_candidate candidates[], unsigned own)
{
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	const member_set cut = cut_off(node, membership, reachable, own);

	expect(node, hosted, policy, membership, reachable, candidates);
	for (unsigned i = 0; i < membership->count; i++)
		if ((cut >> i & 1) != 0 && !candidates[i].central && candidates[i].rank == candidates[own].rank)
			candidates[i].able = false;
	return leading_choose_auto(&hosted->leading->writers, candidates, membership->count, own, node_now_ns(node));
}

/* The replica that an administrator wants to lead; 0: none, or it cannot now. */
static uint64_t named(
	const struct map_shard *shard, const struct membership *membership, const struct leading_candidate candidates[])
{
	for (unsigned i = 0; i < membership->count; i++) {
		if (membership->at[i].node == shard->lead_wanted && candidates[i].able)
			return membership->at[i].replica;
	}
	return 0;
}

/* Whom an administrator named, as long as that node may lead the shard; 0: nobody. */
static uint64_t node_named(const struct node *node, const struct map_shard *shard)
{
	if (shard->lead_wanted == 0)
		return 0;
	const struct policy *policy = map_policy_find(node_map_in_force(node), shard->policy);

	return rank_of(node, policy, shard->lead_wanted) == UINT_MAX ? 0 : shard->lead_wanted;
}

/* Somebody better is there and cannot lead now: lags, or its engine is being mended. That it can again is told by
 * nobody. */
static bool better_later(const struct node *node, const struct membership *membership,
	const struct leading_candidate candidates[], unsigned own)
{
	for (unsigned i = 0; i < membership->count; i++) {
		const struct member *member = &membership->at[i];

		if (!candidates[i].able && member->role_new == ROLE_VOTER &&
			candidates[i].rank < candidates[own].rank &&
			liveness_alive(node_liveness(node), member->node, node_now_ns(node)))
			return true;
	}
	return false;
}

/* A change of leader would restart the transfer. */
static bool snapshot_under_way(const struct hosted *hosted, const struct membership *membership)
{
	struct snapshot_progress progress;

	for (unsigned i = 0; i < membership->count; i++) {
		if (driver_snapshot_progress(hosted->driver, membership->at[i].replica, &progress) && progress.sent > 0)
			return true;
	}
	return false;
}

/* The able replica of the best rank, or 0 if none outranks this one. */
static uint64_t best_other(const struct leading_candidate candidates[], unsigned count, unsigned own)
{
	const unsigned best = leading_best_rank(candidates, count, own);

	return best == own ? 0 : candidates[best].replica;
}

struct leading_choice leading_wanted(struct node *node, struct hosted *hosted, const struct map_shard *shard)
{
	const struct policy *policy = map_policy_find(node_map_in_force(node), shard->policy);
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	const int own = membership_find(membership, driver_replica_id(hosted->driver));
	struct leading_candidate candidates[REPLICAS_MAX];
	struct leading_choice choice;
	member_set there = 0;
	bool central_later = false;

	if (policy == NULL || own < 0 || !driver_leads(hosted->driver))
		return (struct leading_choice){ .to = 0 };
	for (unsigned i = 0; i < membership->count; i++) {
		const struct member *member = &membership->at[i];
		const bool is_own = (int)i == own;

		candidates[i] = (struct leading_candidate){ .replica = member->replica,
			.rank = rank_as_successor(node, policy, member->node),
			.able = is_own || leading_able(node, hosted, member) };
		if (is_own || liveness_alive(node_liveness(node), member->node, node_now_ns(node)))
			there |= (member_set)1 << i;
	}
	if (node_resigning(node) || fitness_impaired(node)) { /* whoever else may, and at once */
		candidates[own].rank = UINT_MAX;
		return (struct leading_choice){ .to = best_other(candidates, membership->count, (unsigned)own) };
	}
	if (must_replace_itself(node, hosted))
		return (struct leading_choice){ .waits = true };
	if (node_named(node, shard) == node_self(node))
		return (struct leading_choice){ .to = 0 };
	if (node_named(node, shard) != 0) { /* not taken back while that node is only slow */
		choice = (struct leading_choice){ .to = named(shard, membership, candidates) };
		if (choice.to == 0 && candidates[own].rank == UINT_MAX)
			choice.to = best_other(candidates, membership->count, (unsigned)own);
		choice.waits = choice.to == 0;
		return choice;
	}
	leading_decay(&hosted->leading->writers, node_now_ns(node));
	if (policy->follow && !membership->joint)
		expect(node, hosted, policy, membership, there, candidates);
	if (!policy->follow)
		central_later = mark_central(node, hosted, shard, there, candidates, (unsigned)own);
	const bool has_clients = hosted->leading->writers.count > 0 || hosted->leading->writers.chosen_ns != 0;

	if (policy->follow_auto && has_clients && shard->operation == 0 && !membership->joint)
		choice = choose_auto(node, hosted, policy, there, candidates, (unsigned)own);
	else
		choice = leading_choose(&hosted->leading->writers, candidates, membership->count, (unsigned)own,
			policy->follow && !membership->joint, node_now_ns(node));
	if (choice.to != 0 && candidates[own].rank != UINT_MAX && snapshot_under_way(hosted, membership))
		return (struct leading_choice){ .waits = true };
	if (choice.to != 0 && group_drains_backlog(driver_group(hosted->driver), node_now_ns(node)))
		return (struct leading_choice){ .waits = true };
	choice.waits = choice.waits || central_later ||
		       (choice.to == 0 && better_later(node, membership, candidates, (unsigned)own));
	return choice;
}

void leading_offer(
	struct node *node, struct hosted *hosted, const struct map_shard *shard, struct leading_choice choice)
{
	static const char *const reasons[] = {
		[LEADING_BY_RANK] = "rank", [LEADING_FOLLOWS] = "follow", [LEADING_CENTRAL] = "latency"
	};
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	const int successor = membership_find(membership, choice.to);

	assert(driver_leads(hosted->driver) && successor >= 0);
	const bool asked = membership->at[successor].node == node_named(node, shard);

	log_info("transferring leadership", LOG_H("group", hosted->group), LOG_U("replica", choice.to),
		LOG_S("why", node_resigning(node)     ? "resigning"
			     : fitness_impaired(node) ? "impaired"
			     : asked		      ? "requested"
						      : reasons[choice.reason]));
	if (!asked && !node_resigning(node) && !fitness_impaired(node))
		leading_tried(&hosted->leading->writers, choice.reason, node_now_ns(node));
	if (choice.reason == LEADING_FOLLOWS && map_policy_find(node_map_in_force(node), shard->policy)->follow_auto)
		tell_chosen(node, hosted, choice.to);
	driver_transfer(hosted->driver, choice.to, node_time(node));
	node_touch(node, hosted);
}

/* Before the mover looks at a shard. True: it is led here and has to be looked at again and again. */
bool leading_noticed(struct node *node, struct hosted *hosted, const struct map_shard *shard)
{
	const struct policy *policy = map_policy_find(node_map_in_force(node), shard->policy);
	const bool leads = driver_leads(hosted->driver);

	leading_role(&hosted->leading->writers, leads, node_now_ns(node));
	hosted->leading->follows = leads && policy != NULL && (policy->follow || policy->follow_auto);
	return hosted->leading->follows && policy->follow;
}

static bool traffic_is_remote(struct node *node, struct hosted *hosted)
{
	const struct map_node *own = map_node_find(node_map_in_force(node), node_self(node));

	leading_decay(&hosted->leading->writers, node_now_ns(node));
	const struct leading_region *dominant = leading_dominant(&hosted->leading->writers);

	return dominant != NULL && own != NULL && dominant->region != own->region;
}

/* While the round trips are steady, no shard is looked at, unless most of its requests come from another region. */
static void leading_tick(struct node *node)
{
	broken_links_step_down(node);
	if (rtt_steady_update(node))
		node_reconcile_now(node);
	for (size_t slot = 0; slot < node_hosted_slots(node); slot++) {
		struct hosted *hosted = node_hosted_at(node, slot);

		if (hosted != NULL && hosted->gateway->strong_reads > 0)
			report_reads(node, hosted);
		if (hosted != NULL && hosted->leading->follows && traffic_is_remote(node, hosted))
			node_reconcile_now(node);
	}
}

static void on_forwarded(void *arg, struct driver *driver, uint16_t origin, struct bytes body)
{
	struct node *node = arg;
	struct hosted *hosted = node_hosted(node, driver_group_id(driver));

	if (hosted != NULL)
		leading_forwarded(node, hosted, origin, body);
}

static void leading_attach(struct driver_owner *owner)
{
	owner->forwarded = on_forwarded;
}

const struct service leading_service = {
	.replica_size = sizeof(struct leading_replica),
	.tick = leading_tick,
	.attach = leading_attach,
};
