/* replication/meta_drain.c: nodes and regions that are drained: their state, the replicas that have to leave them, and
 * meta's own voters, which leave too.
 *
 * A state is tried before it is taken: it is set, the policies of all that would have to move are placed on the nodes
 * that are left, and it is set back when one of them has no place there, or when it was only asked.
 *
 * A shard that an operation moves already goes elsewhere within that operation: so a move to a node that is lost ends,
 * once the node is drained. */
#include "replication/meta/meta_internal.h"

#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "policy/map/host.h"
#include "policy/map/jurisdiction.h"
#include "replication/meta/meta_abandon.h"

enum { META_VOTERS_MAX = 5 };
static_assert(2 * META_VOTERS_MAX + (int)META_LEARNERS_MAX <= (int)REPLICAS_MAX, "all voters may be replaced at once");

/* --- meta's voters -------------------------------------------------------------------------------------------- */

static bool is_dead(const struct cluster_map *map, const struct map_node *node)
{
	return controller_dead(&map->controller, node->id) != NULL;
}

static unsigned voters_in(const struct cluster_map *map, uint32_t region)
{
	unsigned count = 0;
	for (uint32_t i = 0; i < map->node_count; i++)
		count += map->nodes[i].region == region && map->nodes[i].meta_voter;
	return count;
}

static bool same_zone(const struct map_node *a, const struct map_node *b)
{
	const struct place zone = place_prefix(&a->place, place_depth(&a->place) - 1);
	return a->region == b->region && place_within(&b->place, zone.text);
}

static unsigned voters_in_zone(const struct cluster_map *map, const struct map_node *node)
{
	unsigned count = 0;
	for (uint32_t i = 0; i < map->node_count; i++)
		count += map->nodes[i].meta_voter && same_zone(node, &map->nodes[i]);
	return count;
}

static bool may_become_voter(const struct cluster_map *map, const struct map_node *node)
{
	return !node->meta_voter && map_node_takes_replicas(map, node) && !is_dead(map, node);
}

/* Not counting the node itself. */
static unsigned voters_on_host(const struct cluster_map *map, const struct map_node *node)
{
	const uint64_t host = host_id(node);
	unsigned count = 0;
	for (const struct map_node *other = map->nodes; host != 0 && other < map->nodes + map->node_count; other++)
		count += other != node && other->meta_voter && host_id(other) == host;
	return count;
}

/* Lower is better: hosts count before zones. */
static unsigned voters_near(const struct cluster_map *map, const struct map_node *node)
{
	return voters_on_host(map, node) * (META_VOTERS_MAX + 1) + voters_in_zone(map, node);
}

/* The best node on a host with fewer voters than this voter leaves behind: in its region if possible, or else in a
 * region with fewer voters. NULL: none. */
static struct map_node *voter_on_other_host(struct cluster_map *map, const struct map_node *voter)
{
	const unsigned crowd = voters_on_host(map, voter);
	struct map_node *best = NULL;
	unsigned best_cost = UINT32_MAX;
	for (struct map_node *node = map->nodes; crowd > 0 && node < map->nodes + map->node_count; node++) {
		const bool abroad = node->region != voter->region;
		if (!may_become_voter(map, node) || node->away || node->host[0] == '\0' ||
			voters_on_host(map, node) >= crowd ||
			(abroad && voters_in(map, node->region) >= voters_in(map, voter->region)))
			continue;
		const unsigned cost = (unsigned)abroad * MAP_NODES_MAX + voters_near(map, node);
		if (cost < best_cost) {
			best = node;
			best_cost = cost;
		}
	}
	return best;
}

void meta_voters_spread(struct cluster_map *map)
{
	for (uint32_t i = map->node_count; i > 0; i--) {
		struct map_node *voter = &map->nodes[i - 1];
		struct map_node *successor = voter->meta_voter ? voter_on_other_host(map, voter) : NULL;
		if (successor != NULL) {
			voter->meta_voter = false;
			successor->meta_voter = true;
		}
	}
}

/* Whether the voters can be placed so that meta keeps its quorum without any one jurisdiction. */
static bool may_outlive_jurisdiction(const struct cluster_map *map)
{
	struct jurisdiction_tally tally = { 0 };
	for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++)
		if (map_node_takes_replicas(map, node) && !is_dead(map, node))
			jurisdiction_tally_add(&tally, jurisdiction_id(node->place.text));
	return map_feature(map, FEATURE_JURISDICTIONS) && jurisdiction_tally_suffices(&tally);
}

static unsigned voters_in_jurisdiction(const struct cluster_map *map, const struct map_node *node)
{
	const uint64_t jurisdiction = jurisdiction_id(node->place.text);
	unsigned count = 0;
	for (const struct map_node *other = map->nodes; other < map->nodes + map->node_count; other++)
		count += other->meta_voter && jurisdiction_id(other->place.text) == jurisdiction;
	return count;
}

/* The youngest voter of a jurisdiction that meta's quorum depends on. NULL if there is none, or if that cannot be
 * avoided. */
static struct map_node *critical_voter(struct cluster_map *map, unsigned voters)
{
	if (voters < JURISDICTIONS_NEEDED || !may_outlive_jurisdiction(map))
		return NULL;
	for (uint32_t i = map->node_count; i > 0; i--) {
		struct map_node *node = &map->nodes[i - 1];
		if (node->meta_voter && voters_in_jurisdiction(map, node) > jurisdiction_votes_max(voters))
			return node;
	}
	return NULL;
}

/* The first node that may become a voter, of the region that has the fewest; *there is how many. At level 2 it is also
 * of that region's zone with the fewest. At level 5 the jurisdiction with the fewest decides between such regions.
 * NULL: none. */
static struct map_node *next_voter(struct cluster_map *map, unsigned *there)
{
	const bool by_jurisdiction = may_outlive_jurisdiction(map);
	struct map_node *next = NULL;
	unsigned next_compatriots = 0;
	for (uint32_t i = 0; i < map->node_count; i++) {
		struct map_node *node = &map->nodes[i];
		if (!may_become_voter(map, node))
			continue;
		unsigned voters = voters_in(map, node->region);
		const unsigned compatriots = by_jurisdiction ? voters_in_jurisdiction(map, node) : 0;
		bool region_first = next && voters == *there &&
				    (compatriots != next_compatriots ? compatriots < next_compatriots
								     : node->region < next->region);
		bool zone_first = next && node->region == next->region && map_feature(map, FEATURE_ZONE_VOTERS) &&
				  voters_near(map, node) < voters_near(map, next);
		if (next && voters >= *there && !region_first && !zone_first)
			continue;
		next = node;
		next_compatriots = compatriots;
		*there = voters;
	}
	return next;
}

/* The younger of two voters in one region; NULL: every voter has its own. */
static struct map_node *second_voter(struct cluster_map *map)
{
	for (uint32_t i = map->node_count; i > 0; i--)
		for (uint32_t j = 0; j + 1 < i; j++)
			if (map->nodes[i - 1].meta_voter && map->nodes[j].meta_voter &&
				map->nodes[i - 1].region == map->nodes[j].region)
				return &map->nodes[i - 1];
	return NULL;
}

const struct map_node *meta_voter_replace(struct cluster_map *map, struct map_node *dead, bool dry_run)
{
	unsigned there;
	dead->meta_voter = false;
	struct map_node *successor = next_voter(map, &there);
	if (successor && !dry_run)
		successor->meta_voter = true;
	else
		dead->meta_voter = true;
	return successor;
}

/* The last dead voter, or NULL; *count is how many there are. */
static struct map_node *dead_voter(struct cluster_map *map, unsigned *count)
{
	struct map_node *last = NULL;
	*count = 0;
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map->nodes[i].meta_voter && is_dead(map, &map->nodes[i])) {
			last = &map->nodes[i];
			(*count)++;
		}
	}
	return last;
}

/* Dead voters are the first to go when the voters become fewer, and they never keep a majority: meta could not commit
 * such a membership. Returns how many voters are left. */
static unsigned shed_dead_voters(struct cluster_map *map, unsigned voters)
{
	struct map_node *node;
	unsigned dead;
	while ((node = dead_voter(map, &dead)) && voters > 1 && (voters % 2 == 0 || 2 * dead > voters)) {
		if (meta_voter_replace(map, node, false))
			continue;
		node->meta_voter = false;
		voters--;
	}
	return voters;
}

/* Moves this voter's vote to a zone of its region that has none, if its own zone has another. */
static void move_to_free_zone(struct cluster_map *map, struct map_node *voter)
{
	for (uint32_t i = 0; i < map->node_count && voter->meta_voter && voters_in_zone(map, voter) > 1; i++) {
		struct map_node *node = &map->nodes[i];
		if (node->region == voter->region && may_become_voter(map, node) && voters_near(map, node) == 0) {
			voter->meta_voter = false;
			node->meta_voter = true;
		}
	}
}

bool meta_needs_zone_voters(const struct cluster_map *map)
{
	bool has_node[MAP_REGIONS_MAX] = { false };
	unsigned regions = 0;
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct map_node *node = &map->nodes[i];
		if (!has_node[node->region] && map_node_takes_replicas(map, node) && !is_dead(map, node)) {
			has_node[node->region] = true;
			regions++;
		}
	}
	return regions < 3 && map_feature(map, FEATURE_ZONE_VOTERS);
}

/* One voter per region would leave a cluster of one or two regions with a single one. Returns the number of voters. */
static unsigned spread_over_zones(struct cluster_map *map, unsigned voters)
{
	unsigned candidates = 0, there;
	for (uint32_t i = 0; i < map->node_count; i++)
		candidates += may_become_voter(map, &map->nodes[i]);
	for (; voters < 3 && voters + candidates >= 3; voters++, candidates--)
		next_voter(map, &there)->meta_voter = true;
	for (uint32_t i = map->node_count; i > 0; i--)
		move_to_free_zone(map, &map->nodes[i - 1]);
	return voters;
}

/* Of two voters, the one that is away: meta could not commit with it as the only one. NULL if there is no such pair. */
static struct map_node *unreachable_voter(struct cluster_map *map)
{
	struct map_node *away = NULL;
	unsigned voters = 0;
	for (uint32_t i = 0; i < map->node_count; i++) {
		voters += map->nodes[i].meta_voter;
		if (map->nodes[i].meta_voter && map->nodes[i].away)
			away = &map->nodes[i];
	}
	return voters == 2 ? away : NULL;
}

/* Odd, at most five, on nodes that take replicas; one a region before a region gets its second. Their number grows by
 * two when two more regions have a node, unless the quorum would come to depend on one jurisdiction. It shrinks by two
 * only when too few nodes are left. */
void meta_voters_choose(struct cluster_map *map)
{
	unsigned wanted = 0, voters = 0;
	for (uint32_t i = 0; i < map->node_count; i++) {
		struct map_node *node = &map->nodes[i];
		wanted += node->meta_voter;
		node->meta_voter = node->meta_voter && map_node_takes_replicas(map, node);
		voters += node->meta_voter;
	}
	assert(wanted % 2 == 1);
	assert(wanted <= META_VOTERS_MAX);
	struct map_node *one, *two;
	unsigned there;
	for (; voters < wanted && (one = next_voter(map, &there)); voters++)
		one->meta_voter = true;
	while ((two = second_voter(map)) && (one = next_voter(map, &there)) && there == 0) {
		two->meta_voter = false;
		one->meta_voter = true;
	}
	while (voters + 2 <= META_VOTERS_MAX && (one = next_voter(map, &there)) && there == 0) {
		const bool was_independent = critical_voter(map, voters) == NULL && voters >= JURISDICTIONS_NEEDED;
		one->meta_voter = true;
		two = next_voter(map, &there);
		one->meta_voter = two && there == 0;
		if (!one->meta_voter)
			break;
		two->meta_voter = true;
		if (was_independent && critical_voter(map, voters + 2) != NULL) {
			one->meta_voter = two->meta_voter = false;
			break;
		}
		voters += 2;
	}
	if (meta_needs_zone_voters(map))
		voters = spread_over_zones(map, voters);
	voters = shed_dead_voters(map, voters);
	if (voters % 2 == 0) {
		one = map_feature(map, FEATURE_ZONE_VOTERS) ? unreachable_voter(map) : NULL;
		one = one ? one : second_voter(map);
		one = one ? one : critical_voter(map, voters);
		for (uint32_t i = map->node_count; !one && i > 0; i--)
			one = map->nodes[i - 1].meta_voter ? &map->nodes[i - 1] : NULL;
		assert(one);
		one->meta_voter = false;
		voters--;
	}
	assert(voters > 0);
	meta_voters_spread(map);
}

bool meta_voters_spread_jurisdictions(struct cluster_map *map, bool dry_run)
{
	unsigned voters = 0, there;
	struct map_node *critical;
	for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++) {
		if (node->away || is_dead(map, node))
			return false; /* The new voters might be unable to commit. */
		voters += node->meta_voter;
	}
	const bool moves = critical_voter(map, voters) != NULL;
	while (!dry_run && (critical = critical_voter(map, voters)) != NULL) {
		struct map_node *next = next_voter(map, &there);
		const bool has_successor =
			next && there == 0 && voters_in_jurisdiction(map, next) < jurisdiction_votes_max(voters);
		critical->meta_voter = false;
		if (has_successor) {
			next->meta_voter = true;
			continue;
		}
		/* A jurisdiction without a vote would have had a successor, and one exists if there are three voters.
		 * So each of the two other jurisdictions has one region, and one of five votes. */
		assert(voters == META_VOTERS_MAX);
		critical = critical_voter(map, voters - 1);
		assert(critical);
		critical->meta_voter = false;
		voters -= 2;
	}
	return moves;
}

/* --- what has to move ------------------------------------------------------------------------------------------- */

/* A replica of it is wanted on a node that takes none: on one that is only lost, since its region is fenced, or on one
 * that is drained, be it in a fenced region too: then nobody has to ask again before the region can be had back. */
static bool wanted_on(const struct cluster_map *map, const struct map_shard *shard, bool lost)
{
	for (unsigned i = 0; i < shard->wanted_count; i++) {
		const struct map_node *node = map_node_find(map, shard->wanted[i].node);
		bool only_lost = map_node_fenced(map, node->id) && node->state < NODE_DRAINING;
		if (!map_node_takes_replicas(map, node) && only_lost == lost)
			return true;
	}
	return false;
}

static bool has_witness(const struct map_replica replicas[], unsigned count)
{
	for (unsigned i = 0; i < count; i++)
		if (replicas[i].role == ROLE_WITNESS)
			return true;
	return false;
}

/* A copy does not become a witness, nor the other way round: so with witnesses each shard is asked, as it is now. */
static bool placeable(const struct cluster_map *map, const struct policy *policy, const struct map_shard *shard,
	struct meta_result *result)
{
	struct placement placement;
	return (policy->witness_in.count == 0 && !has_witness(shard->replicas, shard->replica_count) &&
		       !has_witness(shard->wanted, shard->wanted_count)) ||
	       placement_choose(map, policy, shard, &placement, &result->flaw);
}

/* What has to leave leaves. What was on lost nodes is placed anew where that is possible: where it is not, or not yet,
 * it counts as down. */
static bool moves(const struct cluster_map *map, const struct map_shard *shard, uint32_t operations_free)
{
	const struct policy *policy = map_policy_find(map, shard->policy);
	struct meta_result judged = { 0 };
	struct placement placement;
	if (wanted_on(map, shard, false))
		return true;
	return wanted_on(map, shard, true) && (shard->operation == 0 ? operations_free > 0 : meta_shard_turns(shard)) &&
	       ((meta_policy_placeable(map, policy, &judged) && placeable(map, policy, shard, &judged)) ||
		       meta_shard_fits_beside_dead(map, policy, shard, &placement));
}

/* The policy's own reason, in a sentence about what was asked. */
static bool refuse_placeless(
	const struct cluster_map *map, struct meta_result *result, const char *what, const struct policy *policy)
{
	struct flaw flaw = result->flaw;
	if (meta_may_abandon(map, policy))
		return meta_refuse(result, STATUS_RESIDENCY_REFUSED, 0,
			TEXTS("the copies of the closed policy ", policy->name, " cannot leave ", what),
			TEXTS("if the node is lost for good, `domctl node decommission` gives them up"));
	return meta_refuse(result, STATUS_RESIDENCY_REFUSED, 0,
		TEXTS("without ", what, " the copies of policy ", policy->name, " cannot be placed: ", flaw.reason),
		TEXTS(flaw.cure, "; or drain only its leaders"));
}

/* Meta can be had back from a region that nobody listens to only by those of its voters that are elsewhere. They are
 * asked by where they were reported and by where they go: between two reports meta is in one of them, or in both. */
static bool judge_meta(const struct cluster_map *map, const char *what, struct meta_result *result)
{
	unsigned voters[2] = { 0 }, heard[2] = { 0 };
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct map_node *node = &map->nodes[i];
		const bool counts = !map_node_fenced(map, node->id), in[2] = { node->meta_voting, node->meta_voter };
		for (unsigned j = 0; j < 2; j++) {
			voters[j] += in[j];
			heard[j] += in[j] && counts;
		}
	}
	if (2 * heard[0] > voters[0] && 2 * heard[1] > voters[1])
		return true;
	return meta_refuse(result, STATUS_CONFLICT, 0,
		TEXTS("with ", what, " fenced, meta would permanently lose a majority of its voters"),
		TEXTS("drain it instead, or wait until meta's voters have moved: domctl node list"));
}

/* On the map as it would be. */
static bool judge_moves(const struct cluster_map *map, const char *what, struct meta_result *result)
{
	bool anybody = false;
	for (uint32_t i = 0; i < map->node_count; i++)
		anybody |= map_node_takes_replicas(map, &map->nodes[i]) && !is_dead(map, &map->nodes[i]);
	if (!anybody)
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("without ", what, " no node is left to host meta"),
			TEXTS("start another node first"));
	const struct policy *judged = NULL;
	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct map_shard *shard = &map->shards[i];
		if (!wanted_on(map, shard, false))
			continue;
		if (shard->operation != 0 && !meta_shard_turns(shard))
			return meta_refuse_running(result, shard->operation, 0,
				TEXTS("operation ", meta_number(shard->operation).text, " is moving its shard ",
					meta_number(shard->id).text,
					", which already has too many pending replica changes"));
		if (shard->operation == 0 && meta_operations_free(map) == 0)
			return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("too many operations are running"),
				TEXTS("wait for some to finish: domctl operation list"));
		const struct policy *policy = map_policy_find(map, shard->policy);
		assert(policy);
		struct placement placement;
		if (meta_shard_fits_beside_dead(map, policy, shard, &placement))
			continue;
		if (policy != judged && !meta_policy_placeable(map, policy, result))
			return refuse_placeless(map, result, what, policy);
		judged = policy;
		if (!placeable(map, policy, shard, result))
			return refuse_placeless(map, result, what, policy);
	}
	return true;
}

/* What is left, for who cancels it. */
static void drain_of(const struct cluster_map *map, const struct change *change, struct map_operation *operation)
{
	const struct map_region *region =
		change->kind == CHANGE_REGION_STATE ? map_region_find(map, change->drain.region) : NULL;
	operation->node = region ? 0 : change->drain.node;
	operation->region = region ? (uint16_t)(region - map->regions) : 0;
}

/* All that moves, in one operation, but for what another one moves. Its id; 0: there is none. *turned: that other one
 * goes elsewhere. */
static uint64_t begin_moves(struct cluster_map *map, const char *what, const struct change *change, bool *turned)
{
	struct map_operation *operation = NULL;
	uint32_t operations_free = meta_operations_free(map);
	struct map_loads loads;
	map_loads_count(map, &loads);
	map->loads = &loads;
	for (uint32_t i = 0; i < map->shard_count; i++) {
		struct map_shard *shard = &map->shards[i];
		if (!moves(map, shard, operations_free))
			continue;
		const struct policy *policy = map_policy_find(map, shard->policy);
		struct placement placement = meta_shard_placement(map, policy, shard);
		bool differs = meta_shard_want(map, shard, &placement);
		assert(differs);
		*turned |= shard->operation != 0;
		if (shard->operation != 0)
			continue;
		if (!operation) {
			operation = meta_operation_begin(map, OPERATION_DRAIN, 0, 0, change->now_us);
			drain_of(map, change, operation);
		}
		meta_operation_add_shard(operation, shard->id);
		shard->operation = operation->id;
	}
	map->loads = NULL;
	if (!operation)
		return 0;
	meta_join(operation->text, sizeof(operation->text),
		TEXTS(meta_number(operation->steps).text, operation->steps == 1 ? " shard leaves " : " shards leave ",
			what));
	return operation->id;
}

/* --- changes ------------------------------------------------------------------------------------------------------ */

/* For whoever asks again, or did not hear the answer, and wants to wait: an operation that moves a shard off a node
 * that is meant. 0: none does. */
static uint64_t still_moving(const struct cluster_map *map, const struct change *change)
{
	const struct map_region *region =
		change->kind == CHANGE_REGION_STATE ? map_region_find(map, change->drain.region) : NULL;
	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct map_shard *shard = &map->shards[i];
		for (unsigned j = 0; shard->operation != 0 && j < shard->replica_count; j++) {
			const struct map_node *node = map_node_find(map, shard->replicas[j].node);
			bool meant = region ? &map->regions[node->region] == region : node->id == change->drain.node;
			if (meant && !map_node_takes_replicas(map, node))
				return shard->operation;
		}
	}
	return 0;
}

/* The state at `state` becomes the wanted one, with all that follows, or stays. The same again moves what could not
 * move before. */
static bool take_state(struct cluster_map *map, const struct change *change, uint8_t *state, const char *what,
	struct meta_result *result, bool *changed)
{
	uint8_t before = *state;
	*changed = before != change->drain.state;
	*state = change->drain.state;
	bool fences = *changed && change->kind == CHANGE_REGION_STATE && change->drain.state == REGION_FENCED;
	bool good = judge_moves(map, what, result) && (!fences || judge_meta(map, what, result));
	if (!good || change->dry_run) {
		*state = before;
		return good;
	}
	bool turned = false;
	const uint64_t begun = begin_moves(map, what, change, &turned);
	if (*changed)
		meta_voters_choose(map);
	*changed |= begun != 0 || turned;
	result->id = begun != 0 ? begun : still_moving(map, change);
	return true;
}

bool meta_may_fence(const struct cluster_map *map, struct meta_result *result)
{
	return judge_meta(map, "the lost nodes", result) && judge_moves(map, "the lost nodes", result);
}

void meta_replace_lost(struct cluster_map *map, uint64_t first, uint64_t now_us)
{
	const struct change change = { .kind = CHANGE_NODE_STATE, .drain.node = first, .now_us = now_us };
	bool turned = false;
	if (first != 0)
		(void)begin_moves(map, "the lost nodes", &change, &turned);
	meta_voters_choose(map);
}

static bool refuse_state(struct meta_result *result)
{
	return meta_refuse(result, STATUS_INVALID, 0, TEXTS("this version does not support the requested state"),
		TEXTS("upgrade this node"));
}

static bool apply_node_state(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	struct map_node *node = meta_node(map, change->drain.node);
	if (!node)
		return meta_refuse_node(result, change->drain.node);
	if (change->drain.state > NODE_DRAINING)
		return refuse_state(result);
	if (node->state == NODE_GONE)
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS(node->place.text, " was decommissioned"),
			TEXTS("start a node with an empty data directory there"));
	if (node->lost && change->drain.state != NODE_DRAINING)
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS(node->place.text, " was fenced by a recovery and cannot return to service"),
			TEXTS("drain and decommission it, then join a node with an empty data directory"));
	return take_state(map, change, &node->state, node->place.text, result, changed);
}

static bool apply_region_state(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	const struct map_region *found = map_region_find(map, change->drain.region);
	if (!found)
		return meta_refuse(result, STATUS_NOT_FOUND, 0, TEXTS("there is no region ", change->drain.region),
			TEXTS("see `domctl region list`"));
	if (change->drain.state > REGION_FENCED)
		return refuse_state(result);
	struct map_region *region = &map->regions[found - map->regions];
	return take_state(map, change, &region->state, region->site.place.text, result, changed);
}

/* Its id is never given again, so what it says later is said by nobody. It is in the map until meta's membership is
 * without it: else nobody could tell it. */
static bool apply_node_remove(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	struct map_node *node = meta_node(map, change->drain.node);
	if (!node)
		return meta_refuse_node(result, change->drain.node);
	const char *place = node->place.text;
	if (map_node_takes_replicas(map, node))
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS(place, " is not drained"),
			TEXTS("drain it first: domctl node drain ", place));
	if (!meta_check_node_unused(map, node, result))
		return false;
	assert(!node->meta_voter); /* drained */
	if (node->meta_voting)
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS(place, " still votes in meta"),
			TEXTS("wait until another node replaces it as a voter: domctl node list"));
	result->id = node->id;
	*changed = node->state != NODE_GONE;
	if (change->dry_run)
		return true;
	meta_abandon_policies_on(map, node, change->now_us);
	node->state = NODE_GONE;
	return true;
}

static void keep_former(struct cluster_map *map, const struct map_node *node, uint64_t now_us)
{
	if (map->former_max == 0)
		return;
	if (map->former_count == map->former_max)
		memmove(&map->formers[0], &map->formers[1], --map->former_count * sizeof(*map->formers));
	map->formers[map->former_count++] = (struct map_former){ .id = node->id,
		.incarnation = node->incarnation,
		.place = node->place,
		.ledger = node->ledger,
		.access_log = node->access_log,
		.gone_us = now_us,
		.never_lost = !node->lost && map_feature(map, FEATURE_LOCAL_RESTORE) };
}

bool meta_forget_gone(struct cluster_map *map, const struct change *report)
{
	uint32_t kept = 0, count = map->node_count;
	for (uint32_t i = 0; i < count; i++) {
		const struct map_node *node = &map->nodes[i];
		bool member = false;
		for (unsigned j = 0; j < report->shard.replica_count; j++)
			member |= report->shard.replicas[j].node == node->id;
		if (node->state == NODE_GONE && !member) {
			if (!report->dry_run)
				keep_former(map, node, report->now_us);
			continue;
		}
		if (kept != i && !report->dry_run)
			map->nodes[kept] = *node;
		kept++;
	}
	if (!report->dry_run) {
		memset(&map->nodes[kept], 0, (count - kept) * sizeof(*map->nodes));
		map->node_count = kept;
	}
	return kept < count;
}

META_HANDLER(CHANGE_NODE_STATE, apply_node_state);
META_HANDLER(CHANGE_REGION_STATE, apply_region_state);
META_HANDLER(CHANGE_NODE_REMOVE, apply_node_remove);
