/* From level 4 on, refuses changes that would take the encoded map too near to MAP_ENCODED_MAX.
 *
 * Only policies, bindings and splits are checked, by an estimate of what they add. The rest of the 16 MiB is kept for
 * changes that are never refused for their size: the access table, nodes, and replicas that move. */
#include "replication/meta/meta_internal.h"

#include <assert.h>

#include "policy/map/delta.h"
#include "policy/map/subject_binding.h"

enum {
	ADD_LIMIT_MIB = 10,  /* For new policies, bindings and shards. */
	EDIT_LIMIT_MIB = 12, /* For changes of existing ones, which a repair may need. */
	/* Estimates of encoded sizes, in bytes. */
	SHARD_SIZE = 56,
	REPLICA_SIZE = 8,
	POLICY_SIZE = 40,	   /* Without its rules. */
	BINDING_SIZE = 24,	   /* Without its prefix or key hash. */
	EXACT_SIZE = 32,	   /* A key's hash and filter. */
	SUBJECT_BINDING_SIZE = 18, /* More, without its homes. */
};
static_assert((EDIT_LIMIT_MIB << 20) + ACCESS_TABLE_SIZE_MAX + (2 << 20) <= MAP_ENCODED_MAX, "2 MiB are in reserve");

struct growth {
	size_t added, edited; /* Bytes. */
};

static bool check_growth(const struct cluster_map *map, struct growth growth, struct meta_result *result)
{
	const size_t limit_mib = growth.added > 0 ? ADD_LIMIT_MIB : EDIT_LIMIT_MIB;
	struct packer counter;

	if (!map_feature(map, FEATURE_MAP_SIZE) || growth.added + growth.edited == 0)
		return true;
	pack_init(&counter, NULL, 0);
	cluster_map_encode(map, &counter);
	const size_t size = counter.size - (map->access.withheld ? 0 : map->access.size) + growth.added + growth.edited;

	return size <= limit_mib << 20 ||
	       meta_refuse(result, STATUS_INVALID, 0,
		       TEXTS("the cluster map would take ", meta_number((size + 1023) >> 10).text,
			       " KiB, and the limit for this change is ", meta_number(limit_mib).text, " MiB"),
		       TEXTS("first merge small shards, or remove unused bindings and policies"));
}

static size_t shard_size(const struct policy *policy)
{
	return SHARD_SIZE + REPLICA_SIZE * ((size_t)policy->copies + (policy->witness_in.count > 0));
}

/* An edit adds the whole policy, because the active version joins the history. */
static void count_policy(const struct cluster_map *map, const struct policy *policy, struct growth *growth)
{
	const struct policy *active = map_policy_by_name(map, policy->name);
	struct packer counter;

	pack_init(&counter, NULL, 0);
	policy_encode(policy, &counter);
	if (active == NULL)
		growth->added += POLICY_SIZE + counter.size + policy_shards(policy) * shard_size(policy);
	else if (!policy_equal(active, policy))
		growth->edited += POLICY_SIZE + counter.size;
}

static void count_binding(const struct cluster_map *map, const struct change_binding *binding, struct growth *growth)
{
	const struct map_binding *active =
		binding->exact ? map_binding_by_hash(map, binding->hash)
			       : map_binding_by_prefix(map, bytes_of(binding->prefix, binding->prefix_size));
	const bool is_subject = binding->subject != SUBJECT_NONE;
	struct home_names names;
	const size_t homes = is_subject && home_names_parse(binding->among, &names) ? names.count : 0;
	const size_t size = BINDING_SIZE + (size_t)(binding->exact ? EXACT_SIZE : binding->prefix_size) +
			    (is_subject ? SUBJECT_BINDING_SIZE + homes * sizeof(uint64_t) : 0);
	/* The signed statement lists each binding whose keys move. */
	const size_t move_size = signed_rules_required(&map->signed_rules) ? size : 0;
	const struct policy *target = map_policy_by_name(map, binding->policy);

	if (active == NULL)
		growth->added += size + move_size;
	else if (is_subject && homes > active->among_count)
		growth->edited += (homes - active->among_count) * sizeof(uint64_t);
	else if (!is_subject && (target == NULL || target->id != active->policy))
		growth->edited += move_size;
}

bool meta_size_check_rules(const struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	struct growth growth = { 0 };

	for (uint32_t i = 0; i < change->policy_count; i++)
		count_policy(map, &change->policies[i], &growth);
	for (uint32_t i = 0; change->kind != CHANGE_BINDING_UNSET && i < change->binding_count; i++)
		if (change->bindings[i].prefix_size <= BINDING_PREFIX_MAX) /* Otherwise the change is refused later. */
			count_binding(map, &change->bindings[i], &growth);
	return check_growth(map, growth, result);
}

bool meta_size_check_split(const struct cluster_map *map, const struct policy *policy, struct meta_result *result)
{
	return check_growth(map, (struct growth){ .added = shard_size(policy) }, result);
}
