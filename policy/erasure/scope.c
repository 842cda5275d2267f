#include "policy/erasure/scope.h"

#include <string.h>

#include "policy/erasure/lost_changes.h"
#include "policy/map/reach.h"
#include "policy/map/versions.h"
#include "policy/map/subject.h"
#include "policy/map/subject_binding.h"

static bool contains(const uint64_t ids[], uint32_t count, uint64_t id)
{
	for (uint32_t i = 0; i < count; i++)
		if (ids[i] == id)
			return true;
	return false;
}

bool erase_target_add(struct erase_target *target, uint64_t policy)
{
	if (contains(target->policies, target->policy_count, policy))
		return true;
	if (target->policy_count == ERASE_POLICIES_MAX)
		return false;
	target->policies[target->policy_count++] = policy;
	return true;
}

const struct erase_policy *erase_request_policy(const struct erase_request *request, uint64_t policy)
{
	for (uint32_t i = 0; i < request->policy_count; i++)
		if (request->policies[i].id == policy)
			return &request->policies[i];
	return NULL;
}

const struct erase_node *erase_request_node(const struct erase_request *request, uint64_t node)
{
	for (uint32_t i = 0; i < request->node_count; i++)
		if (request->nodes[i].id == node)
			return &request->nodes[i];
	return NULL;
}

/* --- shards and moves --- */

static bool rebinds_policy(const struct map_operation *operation, uint64_t policy)
{
	return operation->kind == OPERATION_BINDING &&
	       (operation->binding_policy == policy || contains(operation->sources, operation->source_count, policy) ||
		       contains(operation->targets, operation->target_count, policy));
}

void erase_allow_homes(
	const struct cluster_map *map, const struct erase_request *request, const bool writable[], bool allowed[])
{
	for (uint32_t at = 0; at < map->binding_count; at++) {
		const struct map_binding *binding = &map->bindings[at];
		bool shared = false;

		for (uint32_t i = 0; binding->subject != SUBJECT_NONE && i < request->policy_count; i++)
			shared |=
				writable[i] && contains(binding->among, binding->among_count, request->policies[i].id);
		for (uint32_t i = 0; shared && i < request->policy_count; i++)
			allowed[i] |= contains(binding->among, binding->among_count, request->policies[i].id) ||
				      (request->kind == ERASE_SUBJECT && request->policies[i].id == binding->directory);
	}
}

static struct bytes prefix_of(const struct rebound_source *source)
{
	return bytes_of(source->prefix, source->prefix_size);
}

static bool is_forgotten_source(const struct cluster_map *map, uint64_t policy)
{
	for (uint32_t i = 0; i < map->forgotten_rebinds.count; i++)
		if (map->forgotten_rebinds.sources[i].policy == policy)
			return true;
	return false;
}

/* Whether keys of the name may have left the source. If `is_prefix`, those are all keys that begin with the name. */
static bool may_have_left(
	const struct cluster_map *map, const struct rebound_source *source, struct bytes name, bool is_prefix)
{
	if (!source->exact)
		return bytes_starts_with(name, prefix_of(source)) ||
		       (is_prefix && bytes_starts_with(prefix_of(source), name));
	if (!is_prefix)
		return hash128_equal(source->hash, hash_keyed(name, map->hash_secret));
	const struct prefix_probe probe = prefix_probe_of(name, map->hash_secret);

	return prefix_filter_matches(&source->filter, &probe);
}

/* Keys without a binding belong to no policy, so they concern every one. */
static bool prefix_concerns(const struct cluster_map *map, struct bytes prefix, uint64_t policy)
{
	uint64_t present[ERASE_POLICIES_MAX];
	const unsigned count = map_policies_under(map, prefix, present, ERASE_POLICIES_MAX);

	return count == 0 || count > ERASE_POLICIES_MAX || contains(present, count, policy);
}

/* Whether the erasure of a key or prefix in `policy` can include this rebind in its plan. An operation does not record
 * the prefixes of a single key, so that concerns every policy. */
static bool rebind_concerns(const struct cluster_map *map, const struct map_operation *operation, uint64_t policy)
{
	return operation->exact || rebinds_policy(operation, policy) ||
	       prefix_concerns(map, bytes_of(operation->prefix, operation->prefix_size), policy);
}

bool erase_rebind_links(const struct cluster_map *map, uint64_t policy, uint64_t other)
{
	const struct forgotten_rebinds *forgotten = &map->forgotten_rebinds;

	for (const struct rebound_source *at = forgotten->sources; at < forgotten->sources + forgotten->count; at++)
		if (at->policy == other && prefix_concerns(map, prefix_of(at), policy))
			return true;
	for (uint32_t i = 0; i < map->operation_count; i++)
		if (rebinds_policy(&map->operations[i], other) && rebind_concerns(map, &map->operations[i], policy))
			return true;
	return false;
}

/* A split gives the child all of the parent's files and leaves the child's rows in the parent, so links go both ways.
 */
static bool link_shards(const struct map_operation *operation, struct erase_shards *shards)
{
	if (!operation_of_range(operation->kind))
		return false;
	const bool from = contains(shards->ids, shards->count, operation->shard_from);
	if (from == contains(shards->ids, shards->count, operation->shard_to))
		return false;
	shards->ids[shards->count++] = from ? operation->shard_to : operation->shard_from;
	return true;
}

void erase_shards_of(const struct cluster_map *map, const struct erase_request *request, struct erase_shards *shards)
{
	shards->all = map->operation_count >= MAP_OPERATIONS_MAX;
	shards->count = 0;
	for (uint32_t i = 0; i < request->policy_count; i++)
		if (request->policies[i].shard != 0)
			shards->ids[shards->count++] = request->policies[i].shard;
	for (bool grew = !shards->all; grew;) {
		grew = false;
		for (uint32_t i = 0; i < map->operation_count; i++)
			grew |= link_shards(&map->operations[i], shards);
	}
}

bool erase_covers_shard(
	const struct erase_request *request, const struct erase_shards *shards, uint64_t policy, uint64_t shard)
{
	const struct erase_policy *listed = erase_request_policy(request, policy);

	return listed != NULL && (listed->shard == 0 || shards->all || contains(shards->ids, shards->count, shard));
}

const struct map_binding *erase_query_binding(const struct cluster_map *map, const struct erase_query *query)
{
	const struct map_binding *binding = query->evidence ? map_binding_of(map, query->known) : NULL;

	return binding != NULL && binding->subject != SUBJECT_NONE ? binding : NULL;
}

bool erase_lacks_index(
	const struct cluster_map *map, const struct erase_request *request, const struct erase_query *query)
{
	const struct map_binding *binding = erase_query_binding(map, query);

	if (request->kind != ERASE_SUBJECT || binding == NULL || !map->has_alias_secret)
		return false;
	const struct erase_policy *listed = erase_request_policy(request, binding->directory);

	return listed == NULL || listed->shard != 0;
}

bool erase_is_only_directory(const struct cluster_map *map, const struct erase_query *query, uint64_t policy)
{
	const struct map_binding *binding = erase_query_binding(map, query);

	if (binding == NULL || binding->directory != policy || subject_may_live_in(binding, policy))
		return false;
	for (const struct map_operation *at = map->operations; at < map->operations + map->operation_count; at++)
		if (at->kind == OPERATION_BINDING && contains(at->sources, at->source_count, policy))
			return false;
	return !is_forgotten_source(map, policy);
}

bool erase_is_named(const struct cluster_map *map, const struct erase_request *request, struct bytes known)
{
	return erase_is_of_keys(request->kind) && known.size > 0 &&
	       (request->kind == ERASE_KEY || known.size == request->prefix_size) &&
	       hash128_equal(hash_keyed(known, map->hash_secret), request->name_hash);
}

/* Whether a node must check every source under `known`, not only those around it. A client that sends evidence tells
 * the name to the nodes of its home, so other nodes leave that to them, unless the request had no room for more
 * sources, or is for a prefix without a binding, which has no home. */
static bool is_checked_as_prefix(
	const struct cluster_map *map, const struct erase_request *request, const struct erase_query *query)
{
	if (erase_is_named(map, request, query->known))
		return request->kind == ERASE_PREFIX;
	return !query->evidence || request->policy_count == ERASE_POLICIES_MAX ||
	       (request->kind == ERASE_PREFIX && query->home == 0 && map_binding_of(map, query->known) == NULL);
}

/* Every node can compare the hashes of two keys, whatever it knows of the name. */
static bool needs_source(const struct cluster_map *map, const struct erase_request *request, struct bytes known,
	bool is_prefix, const struct rebound_source *source)
{
	if (source->exact && request->kind == ERASE_KEY)
		return hash128_equal(source->hash, request->name_hash);
	return (is_prefix || !source->exact) && may_have_left(map, source, known, is_prefix);
}

uint64_t erase_lacks_source_until(
	const struct cluster_map *map, const struct erase_request *request, const struct erase_query *query)
{
	const struct forgotten_rebinds *forgotten = &map->forgotten_rebinds;
	const bool is_prefix = is_checked_as_prefix(map, request, query);
	uint64_t until_us = 0;

	for (const struct rebound_source *at = forgotten->sources; at < forgotten->sources + forgotten->count; at++)
		if (at->until_us > until_us && needs_source(map, request, query->known, is_prefix, at) &&
			erase_request_policy(request, at->policy) == NULL)
			until_us = at->until_us;
	return until_us;
}

/* Whether a rebind can involve keys with this prefix. No exact binding applies under a subject binding. */
static bool may_rebind_under(const struct cluster_map *map, const struct map_operation *operation, struct bytes prefix)
{
	if (!operation->exact)
		return map_operation_overlaps(operation, false, (struct hash128){ 0 }, prefix);
	const struct map_binding *around = map_binding_of(map, prefix);
	const struct map_binding *exact = map_binding_by_hash(map, operation->hash);
	const struct prefix_probe probe = prefix_probe_of(prefix, map->hash_secret);

	return (around == NULL || around->subject == SUBJECT_NONE) &&
	       (exact == NULL || prefix_filter_matches(&exact->filter, &probe));
}

static bool may_rebind_name(const struct cluster_map *map, const struct map_operation *operation,
	const struct erase_request *request, struct bytes known)
{
	if (operation->exact && request->kind == ERASE_KEY)
		return hash128_equal(operation->hash, request->name_hash);
	return may_rebind_under(map, operation, known);
}

uint64_t erase_awaited_move(const struct cluster_map *map, const struct erase_request *request, struct bytes known,
	uint64_t policy, uint64_t shard)
{
	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];

		if (operation->state != OPERATION_RUNNING || operation->id > request->last_move)
			continue;
		if ((rebinds_policy(operation, policy) && may_rebind_name(map, operation, request, known)) ||
			(operation_of_range(operation->kind) &&
				(operation->shard_from == shard || operation->shard_to == shard)))
			return operation->id;
	}
	return 0;
}

/* --- nodes --- */

static bool may_have_stored(const struct cluster_map *map, uint64_t policy_id, const struct site *site)
{
	const struct policy *policy = map_policy_find(map, policy_id);

	return policy == NULL || policy_may_have_stored(map, policy, site);
}

static bool must_confirm(
	const struct cluster_map *map, const struct erase_request *request, const struct map_node *node)
{
	struct site site;

	if (node->state == NODE_GONE)
		return false;
	if (!map_site(map, &node->place, &site))
		return true;
	for (uint32_t i = 0; i < request->policy_count; i++)
		if (may_have_stored(map, request->policies[i].id, &site) ||
			map_node_has_copy(map, request->policies[i].id, node->id))
			return true;
	return false;
}

const struct policy *erase_unplaced_policy(const struct cluster_map *map, const struct erase_request *request)
{
	for (uint32_t i = 0; i < request->policy_count; i++)
		if (policy_awaits_nodes(map, request->policies[i].id))
			return map_policy_find(map, request->policies[i].id);
	return NULL;
}

static void plan_nodes(const struct cluster_map *map, struct erase_request *request, bool with_lost, bool with_meta)
{
	request->node_count = 0;
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct map_node *node = &map->nodes[i];

		if (!must_confirm(map, request, node) && !(with_lost && node_awaits_decommission(node)) &&
			!(with_meta && node->meta_voter))
			continue;
		uint32_t at = request->node_count++;
		for (; at > 0 && request->nodes[at - 1].id > node->id; at--)
			request->nodes[at] = request->nodes[at - 1];
		request->nodes[at] = (struct erase_node){ node->id, bytes_text(node->place.text) };
	}
}

static bool has_only_lost_nodes(const struct cluster_map *map, const struct erase_request *request)
{
	for (uint32_t i = 0; i < request->node_count; i++)
		if (!map_node_lost(map, request->nodes[i].id))
			return false;
	return true;
}

bool erase_request_matches(const struct cluster_map *map, const struct erase_request *request)
{
	if (memcmp(request->cluster, map->cluster, sizeof(map->cluster)) != 0 ||
		!bytes_equal(request->cluster_name, bytes_text(map->name)))
		return false;
	for (uint32_t i = 0; i < request->policy_count; i++) {
		const struct erase_policy *listed = &request->policies[i];
		const struct policy *policy = map_policy_find(map, listed->id);
		const struct map_shard *shard = listed->shard == 0 ? NULL : map_shard_find(map, listed->shard);

		if (!bytes_equal(listed->name, bytes_text(policy == NULL ? "" : policy->name)) ||
			(listed->shard != 0 && (shard == NULL || shard->policy != listed->id)))
			return false;
	}
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct map_node *node = &map->nodes[i];
		const struct erase_node *listed = erase_request_node(request, node->id);

		if (listed == NULL ? must_confirm(map, request, node)
				   : !bytes_equal(listed->place, bytes_text(node->place.text)))
			return false;
	}
	return true;
}

/* --- planning --- */

static bool covers_target(
	const struct cluster_map *map, const struct map_operation *operation, const struct erase_target *target)
{
	if (operation->kind != OPERATION_BINDING)
		return false;
	return target->kind == ERASE_KEY ? map_operation_has(map, operation, target->name)
					 : may_rebind_under(map, operation, target->name);
}

/* Whether the name's own binding kept it out of the rebind of a shorter prefix. That binding may be younger than the
 * rebind, but then it either had an operation of its own, or took over the policy that the keys had got. */
static bool is_shielded(const struct map_binding *binding, const struct map_operation *operation)
{
	return binding != NULL && !operation->exact && operation->batch_size == 0 &&
	       (binding->exact || binding->prefix_size > operation->prefix_size) && operation->binding_policy != 0 &&
	       operation->binding_policy != binding->policy;
}

/* The latest rebind that can have moved the name; 0 if there is none. Earlier ones count if they cover it. */
static uint64_t last_rebind_of(const struct cluster_map *map, const struct erase_target *target)
{
	const struct map_binding *binding = map_binding_of(map, target->name);
	uint64_t last = 0;

	if (binding != NULL && binding->exact && target->kind != ERASE_KEY)
		binding = NULL; /* It shields only one key of the prefix. */
	for (const struct map_operation *at = map->operations; at < map->operations + map->operation_count; at++)
		if (at->id > last && covers_target(map, at, target) && !is_shielded(binding, at))
			last = at->id;
	return last;
}

static bool add_rebound_policies(const struct map_operation *operation, struct erase_target *target)
{
	bool fits = operation->binding_policy == 0 || operation->source_count == 0 ||
		    erase_target_add(target, operation->binding_policy);

	for (unsigned i = 0; fits && i < operation->source_count; i++)
		fits = erase_target_add(target, operation->sources[i]);
	for (unsigned i = 0; fits && i < operation->target_count; i++)
		fits = erase_target_add(target, operation->targets[i]);
	return fits;
}

/* If some do not fit, the nodes still erase the name, but do not confirm; see erase_lacks_source_until(). */
static void add_forgotten_sources(const struct cluster_map *map, struct erase_target *target)
{
	const struct forgotten_rebinds *forgotten = &map->forgotten_rebinds;
	/* No node is told a prefix without a binding, so none can rule out a source. */
	const bool untold = target->kind == ERASE_PREFIX && map_binding_of(map, target->name) == NULL;

	for (const struct rebound_source *at = forgotten->sources; at < forgotten->sources + forgotten->count; at++)
		if (target->now_us <= at->until_us &&
			(untold || may_have_left(map, at, target->name, target->kind != ERASE_KEY)) &&
			!erase_target_add(target, at->policy))
			return;
}

/* The map does not record where a subject has lived, so every possible home counts. */
static bool add_subject_homes(const struct cluster_map *map, struct erase_target *target)
{
	const struct map_binding *binding = map_binding_of(map, target->name);
	bool fits = true;

	if (binding == NULL || binding->subject == SUBJECT_NONE || target->kind == ERASE_OLD_HOME)
		return true;
	for (unsigned i = 0; fits && i < binding->among_count; i++)
		fits = erase_target_add(target, binding->among[i]);
	return fits;
}

/* The directory that may have index rows of the subject's aliases, in any of its shards; 0 if there is none. */
static uint64_t index_of(const struct cluster_map *map, const struct erase_target *target)
{
	const struct map_binding *binding = map_binding_of(map, target->name);

	if (target->kind != ERASE_SUBJECT || binding == NULL || binding->subject == SUBJECT_NONE)
		return 0;
	return target->has_aliases || map->has_alias_secret ? binding->directory : 0;
}

static uint64_t last_move_of(const struct cluster_map *map, const struct erase_request *request, uint64_t last_rebind)
{
	struct erase_shards shards;
	uint64_t last = last_rebind;

	erase_shards_of(map, request, &shards);
	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];

		if (operation->id > last && operation_of_range(operation->kind) &&
			erase_covers_shard(request, &shards, operation->policy, operation->shard_from))
			last = operation->id;
	}
	return last;
}

enum status erase_plan(const struct cluster_map *map, const struct erase_target *target, struct erase_request *request)
{
	const uint64_t last_rebind = last_rebind_of(map, target), index = index_of(map, target);
	struct erase_target widened = *target;

	if (!add_subject_homes(map, &widened) || (index != 0 && !erase_target_add(&widened, index)))
		return STATUS_TOO_LARGE;
	for (uint32_t i = 0; i < map->operation_count; i++)
		if (map->operations[i].id <= last_rebind && covers_target(map, &map->operations[i], target) &&
			!add_rebound_policies(&map->operations[i], &widened))
			return STATUS_TOO_LARGE;
	add_forgotten_sources(map, &widened);
	memcpy(request->cluster, map->cluster, sizeof(map->cluster));
	request->cluster_name = bytes_text(map->name);
	request->kind = target->kind;
	request->name_hash =
		erase_is_of_keys(target->kind) ? hash_keyed(target->name, map->hash_secret) : (struct hash128){ 0 };
	request->prefix_size = target->kind == ERASE_PREFIX ? (uint32_t)target->name.size : 0;
	request->map_epoch = map->epoch;
	request->policy_count = widened.policy_count;
	for (uint32_t i = 0; i < widened.policy_count; i++) {
		const struct policy *policy = map_policy_find(map, widened.policies[i]);
		const struct map_shard *shard = policy == NULL || policy->id == index || target->shard_key.size == 0
							? NULL
							: map_shard_of(map, policy->id, target->shard_key);

		request->policies[i] = (struct erase_policy){ .id = widened.policies[i],
			.shard = shard == NULL ? 0 : shard->id,
			.name = bytes_text(policy == NULL ? "" : policy->name) };
	}
	request->last_move = last_move_of(map, request, last_rebind);
	plan_nodes(map, request, false, false);
	/* Some node must hand meta the record. */
	const bool with_meta = has_only_lost_nodes(map, request) && erase_unplaced_policy(map, request) != NULL;
	const bool with_lost = !target->no_receipt && lost_changes_concern(map, request);

	if (with_lost || with_meta)
		plan_nodes(map, request, with_lost, with_meta);
	return STATUS_OK;
}

bool erase_plan_covers(const struct erase_request *request, const struct erase_request *newer)
{
	if (newer->last_move > request->last_move || newer->node_count != request->node_count ||
		!hash128_equal(newer->name_hash, request->name_hash))
		return false;
	for (uint32_t i = 0; i < newer->node_count; i++)
		if (newer->nodes[i].id != request->nodes[i].id)
			return false;
	for (uint32_t i = 0; i < newer->policy_count; i++) {
		const struct erase_policy *listed = erase_request_policy(request, newer->policies[i].id);

		if (listed == NULL || listed->shard != newer->policies[i].shard ||
			!bytes_equal(listed->name, newer->policies[i].name))
			return false;
	}
	return true;
}
