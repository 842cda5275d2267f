/* Follows keys from policy to policy, so that an erasure reaches a target that has them under an earlier one. The
 * policies whose keys a change alters are taken to have exchanged keys with each other, which errs towards more
 * exclusions. Keys without a binding count as those of policy 0. See backup/backup.h. */
#include <string.h>

#include "base/hash.h"
#include "policy/map/subject.h"
#include "policy/map/subject_binding.h"
#include "replication/meta/backup/inventory.h"
#include "replication/meta/backup/removed.h"

enum { UNKNOWN_OWNER = BACKUP_POLICY_SLOTS };

static void add_to_owners(struct backup_ownership *ownership, const struct map_binding *binding, uint64_t digest)
{
	if (binding == NULL || binding->subject == SUBJECT_NONE) {
		ownership->digests[binding == NULL ? 0 : binding->policy % BACKUP_POLICY_SLOTS] += digest;
		return;
	}
	ownership->digests[binding->directory % BACKUP_POLICY_SLOTS] += digest;
	for (unsigned i = 0; i < binding->among_count; i++)
		ownership->digests[binding->among[i] % BACKUP_POLICY_SLOTS] += digest;
}

/* The binding in force that would have the keys of this prefix without it, or NULL. */
static const struct map_binding *outer_binding(const struct cluster_map *map, const struct map_binding *binding)
{
	do {
		if (binding->prefix_size == 0)
			return NULL;
		binding = map_binding_enclosing(map, bytes_of(binding->prefix, binding->prefix_size - 1U));
	} while (binding != NULL && !map_binding_in_force(map, binding));
	return binding;
}

static uint64_t fold(uint64_t digest, uint64_t value)
{
	uint8_t bytes[sizeof(value)];
	struct packer packer;

	pack_init(&packer, bytes, sizeof(bytes));
	pack_u64(&packer, value);
	return hash64_seeded(pack_result(&packer), digest);
}

static void add_binding(
	const struct cluster_map *map, const struct map_binding *binding, struct backup_ownership *ownership)
{
	const uint64_t keys = binding->exact ? fold(binding->hash.high, binding->hash.low)
					     : hash64_seeded(bytes_of(binding->prefix, binding->prefix_size), 1);
	const struct map_binding *outer = binding->exact ? NULL : outer_binding(map, binding);
	uint64_t owners = fold(fold(keys, binding->policy), outer != NULL && outer->subject != SUBJECT_NONE);

	if (binding->subject != SUBJECT_NONE)
		owners = fold(owners, binding->directory);
	for (unsigned i = 0; binding->subject != SUBJECT_NONE && i < binding->among_count; i++)
		owners = fold(owners, binding->among[i]);
	add_to_owners(ownership, binding, owners);
	ownership->exact_count += binding->exact;
	if (!binding->exact)
		add_to_owners(ownership, outer, keys);
	/* Meta cannot see an exact key: neither the prefix that it leaves, nor a subject binding that overrides it. */
	if (binding->exact || (binding->subject != SUBJECT_NONE && map->bindings[0].exact))
		ownership->digests[UNKNOWN_OWNER] += keys;
}

void meta_backup_ownership(const struct cluster_map *map, struct backup_ownership *ownership)
{
	*ownership = (struct backup_ownership){ .taken = true };
	for (uint32_t i = 0; i < map->binding_count; i++) {
		if (map_binding_in_force(map, &map->bindings[i]))
			add_binding(map, &map->bindings[i], ownership);
	}
}

uint64_t meta_backup_ownership_digest(const struct backup_ownership *ownership)
{
	uint64_t digest = 0;

	for (unsigned slot = 0; slot <= UNKNOWN_OWNER; slot++)
		digest = fold(digest, ownership->digests[slot]);
	return digest >> 1 | 1;
}

void meta_backup_changed_slots(
	const struct backup_ownership *before, const struct backup_ownership *after, bool changed[BACKUP_POLICY_SLOTS])
{
	for (unsigned slot = 0; slot < BACKUP_POLICY_SLOTS; slot++)
		changed[slot] = after->digests[slot] != before->digests[slot] ||
				after->digests[UNKNOWN_OWNER] != before->digests[UNKNOWN_OWNER];
}

void meta_backup_history_before(
	const struct cluster_map *map, const struct change *change, struct backup_ownership *before)
{
	before->taken = false;
	if (map->backup.target_count + map->inventory->target_count + map->inventory->removed.count > 0 &&
		!change_has_trait(change->kind, CHANGE_KEEPS_RULES))
		meta_backup_ownership(map, before);
}

static bool holds_any(const struct backup_state *state, const struct backup_target *target, const bool *changed)
{
	for (unsigned slot = 0; slot < BACKUP_POLICY_SLOTS; slot++) {
		if (changed[slot] && backup_history_has(target, slot))
			return true;
	}
	for (uint32_t i = 0; i < state->stream_count; i++) {
		if (state->streams[i].target == target->id && changed[state->streams[i].policy % BACKUP_POLICY_SLOTS])
			return true;
	}
	return false;
}

void meta_backup_history_after(struct cluster_map *map, const struct backup_ownership *before)
{
	struct backup_state *state = &map->backup;
	struct backup_ownership after;
	bool changed[BACKUP_POLICY_SLOTS];

	if (!before->taken)
		return;
	meta_backup_ownership(map, &after);
	meta_backup_changed_slots(before, &after, changed);
	meta_inventory_follow_keys(map, before, changed);
	meta_removed_follow_keys(map, changed);
	/* A key that gets an exact binding may come from any policy, but goes only to that binding's. */
	const bool binds_keys = map_feature(map, FEATURE_ERASE_EVIDENCE) && after.exact_count > before->exact_count;

	for (struct backup_target *target = state->targets; target < state->targets + state->target_count; target++) {
		if (!holds_any(state, target, changed))
			continue;
		for (unsigned slot = 0; slot < BACKUP_POLICY_SLOTS; slot++) {
			if (binds_keys ? after.digests[slot] != before->digests[slot] : changed[slot])
				backup_history_add(target, slot);
		}
	}
}

/* A read-only target belongs to a cluster that may still write any policy there. */
bool meta_backup_history_is_assumed(const struct cluster_map *map, const struct backup_target *target)
{
	for (size_t i = 0; i < sizeof(target->history); i++)
		if (target->history[i] != UINT8_MAX)
			return false;
	return map_feature(map, FEATURE_INVENTORY) && map->lineage.count > 0 && !target->read_only;
}

struct owner_search {
	const struct cluster_map *then, *today;
	uint64_t policy;   /* Its ID in `then`. */
	uint64_t namesake; /* The ID of today's policy of that name, or 0. */
	struct backup_target *target;
};

static const struct map_binding *binding_for(const struct cluster_map *map, struct bytes prefix)
{
	const struct map_binding *binding = map_binding_enclosing(map, prefix);

	return binding == NULL || map_binding_in_force(map, binding) ? binding : outer_binding(map, binding);
}

static bool has_subjects(const struct map_binding *binding)
{
	return binding != NULL && binding->subject != SUBJECT_NONE;
}

/* Then an erasure of the policy's rows names its namesake, whichever home their subject has now. */
static bool keeps_role(const struct owner_search *search, const struct map_binding *then, const struct map_binding *now)
{
	if (then->subject != now->subject || then->prefix_size != now->prefix_size)
		return false;
	return subject_may_live_in(then, search->policy) ? subject_may_live_in(now, search->namesake)
							 : now->directory == search->namesake;
}

/* For the keys that have this prefix, and no longer one of either map. */
static void add_prefix_owners(const struct owner_search *search, struct bytes prefix)
{
	const struct map_binding *then = binding_for(search->then, prefix), *now = binding_for(search->today, prefix);

	/* A subject binding overrides exact bindings, whose keys cannot be seen. */
	if (has_subjects(then) != has_subjects(now) && search->then->binding_count > 0 &&
		search->then->bindings[0].exact)
		memset(search->target->history, UINT8_MAX, sizeof(search->target->history));
	if (then == NULL || !binding_uses_policy(then, search->policy))
		return;
	if (!has_subjects(now)) {
		backup_history_add(search->target, now != NULL ? now->policy : 0);
	} else if (!keeps_role(search, then, now)) {
		backup_history_add(search->target, now->directory);
		for (unsigned i = 0; i < now->among_count; i++)
			backup_history_add(search->target, now->among[i]);
	}
}

/* The map's exact binding in force for the same key, or NULL. With another hash secret it has none. */
static const struct map_binding *same_key_in(const struct cluster_map *map, const struct map_binding *exact)
{
	const struct map_binding *found = map_binding_by_hash(map, exact->hash);

	return found != NULL && map_binding_in_force(map, found) ? found : NULL;
}

void meta_backup_add_present_owners(const struct cluster_map *then, const struct policy *policy,
	const struct cluster_map *today, struct backup_target *target)
{
	const struct policy *namesake = map_policy_by_name(today, policy->name);
	const struct owner_search search = { then, today, policy->id, namesake != NULL ? namesake->id : 0, target };

	if (namesake != NULL)
		backup_history_add(target, namesake->id);
	for (const struct map_binding *at = then->bindings; at < then->bindings + then->binding_count; at++) {
		if (!at->exact)
			add_prefix_owners(&search, bytes_of(at->prefix, at->prefix_size));
		else if (at->policy == policy->id && same_key_in(today, at) == NULL) /* It may have any prefix. */
			memset(target->history, UINT8_MAX, sizeof(target->history));
	}
	for (const struct map_binding *at = today->bindings; at < today->bindings + today->binding_count; at++) {
		if (!at->exact)
			add_prefix_owners(&search, bytes_of(at->prefix, at->prefix_size));
		else if (same_key_in(then, at) == NULL || same_key_in(then, at)->policy == policy->id)
			backup_history_add(target, at->policy);
	}
}
