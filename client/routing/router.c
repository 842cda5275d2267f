/* client/router.c: see client/router.h.
 *
 * What is the same for every operation on a shard is computed once per map: which replicas' places the policy allows,
 * and what the policy says of our own place. An operation then costs a few bisections. */
#include <assert.h>
#include <string.h>

#include "base/text.h"
#include "client/routing/router_internal.h"
#include "policy/map/inventory.h"
#include "policy/map/reach.h"
#include "policy/signed/verify.h"
#include "policy/map/resolve.h"
#include "policy/map/subject.h"
#include "wire/txn.h"

static size_t aligned(size_t size)
{
	return (size + 63) & ~(size_t)63;
}

static size_t half_size(const struct map_limits *limits)
{
	return aligned(cluster_map_size(limits)) + aligned(limits->shards * sizeof(struct route)) +
	       aligned(limits->policies * sizeof(struct access)) + aligned(limits->nodes * sizeof(struct router_node));
}

size_t router_size(const struct map_limits *limits)
{
	return aligned(sizeof(struct router)) + 2 * half_size(limits);
}

static uint8_t *half_init(struct half *half, uint8_t *at, const struct map_limits *limits)
{
	half->map = cluster_map_init(at, limits);
	at += aligned(cluster_map_size(limits));
	half->routes = (struct route *)(void *)at;
	at += aligned(limits->shards * sizeof(struct route));
	half->access = (struct access *)(void *)at;
	at += aligned(limits->policies * sizeof(struct access));
	half->nodes = (struct router_node *)(void *)at;
	return at + aligned(limits->nodes * sizeof(struct router_node));
}

struct router *router_init(void *memory, const struct map_limits *limits, const char *place)
{
	assert(memory);
	assert((uintptr_t)memory % 8 == 0);
	assert(strlen(place) < PLACE_TEXT_MAX);
	struct router *router = memory;
	*router = (struct router){ .retries = RETRY_MAX, .hedges = HEDGE_MAX };
	memcpy(router->place.text, place, strlen(place) + 1);
	subject_cache_init(&router->subjects, router->subject_slots, SUBJECT_SLOTS_BUILT_IN);
	uint8_t *at = (uint8_t *)memory + aligned(sizeof(*router));
	at = half_init(&router->in_use, at, limits);
	at = half_init(&router->spare, at, limits);
	assert((size_t)(at - (uint8_t *)memory) == router_size(limits));
	return router;
}

void router_set_gateway(struct router *router)
{
	assert(router_epoch(router) == 0);
	router->gateway = true;
}

void router_set_restore(struct router *router, uint64_t version)
{
	assert(router->restore_version != 0 || router_epoch(router) == 0);
	if (version > router->restore_version)
		router->restore_version = version;
}

uint64_t router_restore_version(const struct router *router)
{
	return router->restore_version;
}

void router_set_clock(struct router *router, uint64_t wall_us, uint64_t now_ns)
{
	router->has_clock = true;
	router->clock_offset_us = wall_us - now_ns / 1000;
}

static uint64_t clock_us(const struct router *router, uint64_t now_ns)
{
	return now_ns / 1000 + router->clock_offset_us;
}

/* A shard that was written while its clocks were ahead keeps that time. If the clock followed it again after another
 * shard has set it back, the two would refuse writes in turn. */
void router_learn_time(struct router *router, uint64_t shard, uint64_t time_us, uint64_t now_ns)
{
	struct route *route = router_route_of(router, shard);
	const bool goes_back = router->has_clock && time_us < clock_us(router, now_ns);

	if (goes_back || !router->clock_set_back)
		router_set_clock(router, time_us, now_ns);
	router->clock_set_back |= goes_back;
	if (route != NULL)
		route->ahead_us = time_us - clock_us(router, now_ns);
}

uint64_t router_start_us(const struct router *router, uint64_t shard, uint64_t now_ns)
{
	if (!router->has_clock || !map_feature(router->in_use.map, FEATURE_SESSION_FLOOR))
		return 0;
	const struct route *route = router->clock_set_back ? router_route_of(router, shard) : NULL;
	return clock_us(router, now_ns) + (route != NULL ? route->ahead_us : 0);
}

const struct cluster_map *router_map(const struct router *router)
{
	return router->in_use.map;
}

struct subject_cache *router_subjects(struct router *router)
{
	return &router->subjects;
}

struct downlink *router_downlink(struct router *router)
{
	return &router->downlink;
}

uint64_t router_epoch(const struct router *router)
{
	return router->in_use.epoch;
}

/* --- a new map ------------------------------------------------------------------------------------- */

static bool node_may_store(const struct cluster_map *map, const struct policy *policy, uint64_t node_id)
{
	const struct map_node *node = map_node_find(map, node_id);
	return node && map_node_may_store(map, policy, node);
}

/* Caches node_may_store() by the node's position, for the consecutive shards of one policy. */
struct store_verdicts {
	const struct policy *policy;
	bool known[MAP_NODES_MAX], allowed[MAP_NODES_MAX];
};

static bool cached_may_store(const struct cluster_map *map, struct store_verdicts *verdicts, uint64_t node_id)
{
	const struct map_node *node = map_node_find(map, node_id);
	if (!node)
		return false;
	const size_t at = (size_t)(node - map->nodes);
	assert(at < MAP_NODES_MAX);
	if (!verdicts->known[at])
		verdicts->allowed[at] = !node->lost && node_may_store(map, verdicts->policy, node_id);
	verdicts->known[at] = true;
	return verdicts->allowed[at];
}

static void compute_access(const struct router *router, struct half *half)
{
	struct site site;
	bool known = router->place.text[0] != '\0' && map_site(half->map, &router->place, &site);
	for (uint32_t i = 0; i < half->map->policy_count; i++) {
		const struct policy *policy = &half->map->policies[i];
		half->access[i].read = known && policy_may_read(policy, &site);
		half->access[i].write = known && policy_may_write(policy, &site);
		half->access[i].relay = !router->gateway || (known && policy_may_relay(policy, &site));
		if (router->restore_version != 0)
			half->access[i].read = half->access[i].write = half->access[i].relay = true;
	}
}

/* Both maps have their shards sorted by (policy, hash): one walk carries the leader hints over. */
static void compute_routes(const struct half *old, struct half *new)
{
	struct store_verdicts verdicts = { 0 };
	uint32_t from = 0;
	for (uint32_t i = 0; i < new->map->shard_count; i++) {
		const struct map_shard *shard = &new->map->shards[i];
		const struct policy *policy = map_policy_find(new->map, shard->policy);
		struct route *route = &new->routes[i];
		while (from < old->map->shard_count &&
			(old->map->shards[from].policy < shard->policy ||
				(old->map->shards[from].policy == shard->policy &&
					old->map->shards[from].hash_first < shard->hash_first)))
			from++;
		const bool existed = from < old->map->shard_count && old->map->shards[from].id == shard->id;
		*route = existed ? old->routes[from] : (struct route){ 0 };
		route->compliant = 0;
		if (verdicts.policy != policy)
			verdicts = (struct store_verdicts){ .policy = policy };
		assert(shard->replica_count <= REPLICAS_MAX);
		for (unsigned j = 0; policy && j < shard->replica_count; j++)
			if (cached_may_store(new->map, &verdicts, shard->replicas[j].node))
				route->compliant |= (uint16_t)(1u << j);
	}
}

static void compute_nodes(const struct router *router, const struct half *old, struct half *new)
{
	const struct map_region *ours = map_region_of(new->map, &router->place);
	new->region = ours ? (uint32_t)(ours - new->map->regions) : new->map->region_count;
	new->node_count = new->map->node_count;
	for (uint32_t i = 0; i < new->map->node_count; i++) {
		const struct map_node *node = map_node_find(old->map, new->map->nodes[i].id);
		new->nodes[i] = node ? old->nodes[node - old->map->nodes] : (struct router_node){ 0 };
		new->nodes[i].id = new->map->nodes[i].id;
		new->nodes[i].region = new->map->nodes[i].region;
		new->nodes[i].guess_us = router_guess_us(router, new, &new->map->nodes[i]);
	}
}

void router_verify_maps(struct router *router, signature_check_fn *check)
{
	router->check_signature = check;
}

enum status router_learn_map(struct router *router, struct bytes encoded)
{
	struct half *spare = &router->spare;
	enum status status = cluster_map_decode(encoded, spare->map);
	if (status != STATUS_OK)
		return status == STATUS_UNSUPPORTED ? status : STATUS_INVALID;
	if (spare->map->epoch <= router_epoch(router))
		return STATUS_OK;
	if (router_epoch(router) != 0 && memcmp(spare->map->cluster, router->in_use.map->cluster, 16) != 0)
		return STATUS_DENIED;
	const struct rules_verifier verifier = { .check = router->check_signature, .client = true };
	struct rules_verdict verdict;
	if (verifier.check && !rules_verify(router->in_use.map, spare->map, &verifier, &verdict))
		return STATUS_DENIED;
	compute_access(router, spare);
	compute_routes(&router->in_use, spare);
	compute_nodes(router, &router->in_use, spare);
	spare->epoch = spare->map->epoch;
	struct half used = router->in_use;
	router->in_use = *spare;
	*spare = used;
	assert(router_epoch(router) > router->spare.epoch);
	return STATUS_OK;
}

/* --- who may ---------------------------------------------------------------------------------------- */

static void say(char why[ROUTER_WHY_MAX], const char *const parts[])
{
	struct text text;
	text_init(&text, why, ROUTER_WHY_MAX);
	for (; *parts; parts++)
		text_add(&text, *parts);
}

bool router_may_relay(const struct router *router, uint64_t policy_id)
{
	const struct cluster_map *map = router->in_use.map;
	const struct policy *policy = map_policy_find(map, policy_id);
	return !policy || router->in_use.access[policy - map->policies].relay;
}

enum status router_may_access(const struct router *router, uint64_t policy_id, bool write, char why[ROUTER_WHY_MAX])
{
	const struct cluster_map *map = router->in_use.map;
	const struct policy *policy = map_policy_find(map, policy_id);
	if (!policy) {
		say(why, (const char *[]){ "the policy is not in the map", NULL });
		return STATUS_RESIDENCY_REFUSED;
	}
	const struct access *access = &router->in_use.access[policy - map->policies];
	if (!access->relay) {
		say(why, (const char *[]){ "policy ", policy->name, " does not allow a gateway at ", router->place.text,
				 " to relay its keys (transit: stay); connect to a node in a place listed in store_in",
				 NULL });
		return STATUS_RESIDENCY_REFUSED;
	}
	if (write ? access->write : access->read)
		return STATUS_OK;
	say(why, (const char *[]){ "policy ", policy->name,
			 write ? " does not allow writes from " : " does not allow reads from ",
			 router->place.text[0] != '\0' ? router->place.text : "a certificate without a place",
			 write ? "; use a client in a place listed in write_from"
			       : "; use a client in a place listed in read_from",
			 NULL });
	return STATUS_RESIDENCY_REFUSED;
}

/* An application may name any place, and one outside the registered regions has no tags. A front end names the place
 * of a login, which must be in a registered region like that of a certificate. */
static bool site_of_party(const struct router *router, const struct place *place, struct site *site)
{
	if (map_resolve_site(router->in_use.map, place, site))
		return true;
	*site = (struct site){ .place = *place };
	return !router->gateway;
}

enum status router_may_write_for(
	const struct router *router, uint64_t policy_id, const struct place *place, char why[ROUTER_WHY_MAX])
{
	const struct policy *policy = map_policy_find(router->in_use.map, policy_id);
	struct site site;
	assert(policy);
	if (site_of_party(router, place, &site) && policy_may_write(policy, &site))
		return STATUS_OK;
	say(why, (const char *[]){ "policy ", policy->name, " does not allow writes from ", place->text, NULL });
	return STATUS_RESIDENCY_REFUSED;
}

static enum status target_shard(const struct cluster_map *map, uint64_t policy_id, const struct map_shard *shard,
	struct router_target *target, char why[ROUTER_WHY_MAX])
{
	if (!shard || (map->inventory->policy_count > 0 && policy_awaits_nodes(map, policy_id))) {
		const struct policy *policy = map_policy_find(map, policy_id);
		say(why, (const char *[]){ "policy ", policy ? policy->name : "(deleted)",
				 policy_awaits_nodes(map, policy_id) ? POLICY_UNPLACED_TEXT : " has no shards yet",
				 NULL });
		return STATUS_QUORUM_UNAVAILABLE;
	}
	*target = (struct router_target){ .map_epoch = map->epoch, .policy = policy_id, .shard = shard->id };
	return STATUS_OK;
}

enum status router_may_read_for(
	const struct router *router, uint64_t policy_id, const struct place *place, char why[ROUTER_WHY_MAX])
{
	const struct policy *policy = map_policy_find(router->in_use.map, policy_id);
	struct site site;
	assert(policy);
	if (site_of_party(router, place, &site) && policy_may_read(policy, &site))
		return STATUS_OK;
	say(why, (const char *[]){ "policy ", policy->name, " does not allow reads from ", place->text, NULL });
	return STATUS_RESIDENCY_REFUSED;
}

enum status router_resolve(const struct router *router, struct bytes key, bool write, const char *guard,
	struct router_target *target, char why[ROUTER_WHY_MAX])
{
	const struct cluster_map *map = router->in_use.map;
	if (map->epoch == 0) {
		say(why, (const char *[]){ "no cluster map is known yet", NULL });
		return STATUS_QUORUM_UNAVAILABLE;
	}
	const struct map_binding *binding = map_binding_of(map, key);
	if (binding && binding->subject != SUBJECT_NONE)
		return STATUS_NOT_HOME;
	const struct policy *policy = binding ? map_policy_find(map, binding->policy) : NULL;
	if (!policy) {
		say(why, (const char *[]){ "no binding covers this key; bind its prefix to a policy", NULL });
		return STATUS_RESIDENCY_REFUSED;
	}
	if (guard && strcmp(guard, policy->name) != 0) {
		say(why, (const char *[]){ "the key is bound to policy ", policy->name, ", not to ", guard, NULL });
		return STATUS_POLICY_MISMATCH;
	}
	enum status status = router_may_access(router, policy->id, write, why);
	if (status != STATUS_OK)
		return status;
	return target_shard(map, policy->id, map_shard_of(map, policy->id, key), target, why);
}

const struct map_shard *router_shard_at(const struct cluster_map *map, uint64_t policy, uint64_t hash)
{
	uint32_t count;
	const struct map_shard *first = map_shards_of(map, policy, &count);
	while (count > 1) {
		const uint32_t half = count / 2;
		const bool below = map_shard_empty(&first[half]) || hash < first[half].hash_first;
		first += below ? 0 : half;
		count = below ? half : count - half;
	}
	return count == 1 && map_shard_has(first, hash) ? first : NULL;
}

enum status router_locate(const struct router *router, uint64_t policy_id, uint64_t hash, struct router_target *target,
	char why[ROUTER_WHY_MAX])
{
	const struct cluster_map *map = router->in_use.map;
	return target_shard(map, policy_id, router_shard_at(map, policy_id, hash), target, why);
}

enum status router_resolve_txn(const struct router *router, struct bytes parts, const char *guard,
	struct router_target *target, char why[ROUTER_WHY_MAX])
{
	return router_resolve_parts(router, parts, true, guard, target, why);
}

enum status router_resolve_parts(const struct router *router, struct bytes parts, bool write, const char *guard,
	struct router_target *target, char why[ROUTER_WHY_MAX])
{
	struct unpacker unpacker;
	struct txn_part part;
	enum status status = STATUS_OK;
	*target = (struct router_target){ 0 };
	unpack_init(&unpacker, parts);
	while (status == STATUS_OK && txn_part_next(&unpacker, &part)) {
		struct router_target next = { 0 };
		status = router_resolve(router, part.key, write, guard, &next, why);
		if (status != STATUS_OK || target->map_epoch == 0) {
			*target = next;
			continue;
		}
		if (next.policy != target->policy) {
			say(why, (const char *[]){ "the transaction's keys are bound to different policies; use one "
						   "transaction per policy",
					 NULL });
			status = STATUS_INVALID;
		} else if (next.shard != target->shard) {
			say(why, (const char *[]){
					 "the transaction's keys are in different shards; give them the same {tag}",
					 NULL });
			status = STATUS_INVALID;
		}
	}
	return status;
}

bool router_together(const struct router *router, struct bytes a, struct bytes b)
{
	const struct cluster_map *map = router->in_use.map;
	const struct map_binding *of_a = map_binding_of(map, a), *of_b = map_binding_of(map, b);
	if (!of_a || !of_b || of_a->policy != of_b->policy)
		return false;
	if (of_a->subject != SUBJECT_NONE) {
		struct subject subject;
		return subject_in_binding(map, of_a, a, &subject) == SUBJECT_KEY_USER &&
		       subject_has_key(map, &subject, b);
	}
	const struct map_shard *shard = map_shard_of(map, of_a->policy, a);
	return shard && shard == map_shard_of(map, of_b->policy, b);
}

bool router_may_send(const struct router *router, uint64_t policy_id, uint64_t node)
{
	const struct policy *policy = map_policy_find(router->in_use.map, policy_id);
	return policy && node_may_store(router->in_use.map, policy, node);
}

/* The longest text of a prefix binding with which the bytes begin: every node has the bindings, so it tells nothing. */
static struct bytes public_part(const struct cluster_map *map, struct bytes bytes)
{
	struct bytes best = bytes_of(bytes.data, 0);
	for (uint32_t i = 0; i < map->binding_count; i++) {
		const struct map_binding *binding = &map->bindings[i];
		struct bytes prefix = bytes_of(binding->prefix, binding->prefix_size);
		if (binding->exact)
			continue;
		if (bytes_starts_with(prefix, bytes))
			return bytes; /* all of it stands at the beginning of a binding */
		if (prefix.size > best.size && bytes_starts_with(bytes, prefix))
			best.size = prefix.size;
	}
	return best;
}

uint64_t router_policy_epoch(const struct router *router, uint64_t policy_id)
{
	const struct policy *policy = map_policy_find(router->in_use.map, policy_id);
	return policy ? policy->epoch : 0;
}

struct bytes router_sendable(const struct router *router, struct bytes bytes, uint64_t node)
{
	const struct cluster_map *map = router->in_use.map;
	if (bytes.size == 0)
		return bytes;
	const struct map_binding *binding = map_binding_of(map, bytes);
	if (binding && router_may_send(router, binding->policy, node))
		return bytes;
	return public_part(map, bytes);
}

/* LS1: the name of a subject begins at the brace, also if the bytes end before the tag does. */
struct bytes router_sendable_in_index(const struct router *router, struct bytes bytes, uint64_t home, uint64_t node)
{
	const struct map_binding *binding = bytes.size > 0 ? map_binding_of(router->in_use.map, bytes) : NULL;

	if (!binding || binding->subject != SUBJECT_BY_TAG || !subject_may_live_in(binding, home) ||
		!router_may_send(router, home, node))
		return router_sendable(router, bytes, node);
	const uint8_t *begin = bytes.data;
	const uint8_t *brace = memchr(begin + binding->prefix_size, '{', bytes.size - binding->prefix_size);

	return brace ? bytes_of(begin, (size_t)(brace - begin)) : bytes;
}

/* --- in which order ----------------------------------------------------------------------------------- */

enum {
	LEADER_ADVANTAGE_US = 1000,
	DIRECT_MS = 2000, /* then a near replica may show again that it forwards */
};

static bool before(const struct candidate *a, const struct candidate *b)
{
	if (a->suspect != b->suspect)
		return b->suspect;
	if (a->leads != b->leads)
		return a->leads;
	if (a->rtt_us != b->rtt_us)
		return a->rtt_us < b->rtt_us;
	return a->node < b->node; /* the same on every run */
}

void candidates_insert(struct candidate at[], unsigned count, struct candidate new)
{
	unsigned i = count;
	for (; i > 0 && before(&new, &at[i - 1]); i--)
		at[i] = at[i - 1];
	at[i] = new;
}

const char *router_place_of(const struct router *router, uint64_t id)
{
	const struct router_node *node = router_node_of(router, id);
	return node ? router->in_use.map->nodes[node - router->in_use.nodes].place.text : NULL;
}

static struct route *route_beside(const struct router *router, const struct map_shard *shard)
{
	return &router->in_use.routes[shard - router->in_use.map->shards];
}

struct route *router_route_of(const struct router *router, uint64_t shard_id)
{
	const struct map_shard *shard = map_shard_find(router->in_use.map, shard_id);
	return shard ? route_beside(router, shard) : NULL;
}

static uint64_t leader_guess(const struct router *router, const struct map_shard *shard)
{
	const struct route *route = route_beside(router, shard);
	return route->leader != 0 ? route->leader : shard->lead_wanted;
}

uint64_t router_leader_guess(const struct router *router, uint64_t shard_id)
{
	const struct map_shard *shard = map_shard_find(router->in_use.map, shard_id);
	return shard ? leader_guess(router, shard) : 0;
}

unsigned router_candidates(const struct router *router, uint64_t shard_id, uint8_t operation, bool leader_first,
	uint64_t now_ns, uint64_t nodes[REPLICAS_MAX])
{
	const struct map_shard *shard = map_shard_find(router->in_use.map, shard_id);
	if (!shard)
		return 0;
	const struct route *route = route_beside(router, shard);
	bool for_leader = operation_is_write(operation) || operation_has_trait(operation, REQUEST_LEADER_ONLY);
	uint64_t leader = for_leader ? leader_guess(router, shard) : 0;
	struct candidate candidates[REPLICAS_MAX];
	unsigned count = 0;
	leader_first |= now_ns < route->direct_until_ns || operation_has_trait(operation, REQUEST_LEADER_ONLY);
	leader_first |= router->restore_version != 0;
	for (unsigned i = 0; i < shard->replica_count; i++) {
		const struct map_replica *replica = &shard->replicas[i];
		if (!(route->compliant >> i & 1) || (replica->role != ROLE_VOTER && replica->role != ROLE_LEARNER))
			continue;
		const struct router_node *node = router_node_of(router, replica->node);
		assert(node);
		bool leads = leader != 0 && replica->node == leader;
		uint32_t rtt_us = router_node_rtt_us(router, node);
		if (leads) /* as near as any that is not much nearer: there is nothing to forward */
			rtt_us -= rtt_us < LEADER_ADVANTAGE_US ? rtt_us : LEADER_ADVANTAGE_US;
		candidates_insert(candidates, count++,
			(struct candidate){ .node = replica->node,
				.suspect = now_ns < node->suspect_until_ns,
				.leads = leads && leader_first,
				.rtt_us = rtt_us });
	}
	for (unsigned i = 0; i < count; i++)
		nodes[i] = candidates[i].node;
	return count;
}

void router_refused_origin(struct router *router, uint64_t shard, uint64_t now_ns)
{
	struct route *route = router_route_of(router, shard);
	if (route)
		route->direct_until_ns = now_ns + (uint64_t)DIRECT_MS * 1000000;
}

void router_learn_leader(struct router *router, uint64_t shard, uint64_t node)
{
	struct route *route = router_route_of(router, shard);
	if (route && map_node_find(router->in_use.map, node))
		route->leader = node;
}

void router_forget_leader(struct router *router, uint64_t shard, uint64_t node)
{
	struct route *route = router_route_of(router, shard);
	if (route && route->leader == node)
		route->leader = 0;
}

uint64_t router_leader(const struct router *router, uint64_t shard)
{
	const struct route *route = router_route_of(router, shard);
	return route ? route->leader : 0;
}
