/* Follows keys from policy to policy, so that an erasure reaches a target that has them under an earlier one. The
 * policies whose keys a change alters are taken to have exchanged keys with each other, which errs towards more
 * exclusions. Keys without a binding count as those of policy 0. See backup/backup.h. */
#include "base/hash.h"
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
