/* See holdings.h. Every item starts with a tag and every text with its length, so the hashed stream is
 * unambiguous. */
#include "policy/consent/holdings.h"

#include <string.h>

#include "policy/consent/binding_options.h"
#include "policy/field.h"
#include "policy/map/reach.h"
#include "policy/map/statement.h"

enum tag {
	TAG_END,
	TAG_POLICY,
	TAG_REGION,
	TAG_AUTHORITY,
	TAG_TARGET,
	TAG_PREFIX,
	TAG_EXACT,
	TAG_ABSENT,
	TAG_FOREIGN,
	TAG_HOMES,
	TAG_FIELD /* And up: one for each flag from FIELD_FLAG_LATER. */
};

struct hasher {
	struct sha256 sha256;
	const struct cluster_map *map;
	const char *owner;
	bool settled;
	uint32_t move_count; /* Of the signed moves that stand in for their bindings: all or none. */
};

static void add_number(struct hasher *hasher, uint64_t number)
{
	uint8_t bytes[sizeof(number)];
	struct packer packer;

	pack_init(&packer, bytes, sizeof(bytes));
	pack_u64(&packer, number);
	sha256_add(&hasher->sha256, pack_result(&packer));
}

static void add_bytes(struct hasher *hasher, struct bytes bytes)
{
	add_number(hasher, bytes.size);
	sha256_add(&hasher->sha256, bytes);
}

static void add_selectors(struct hasher *hasher, const struct selectors *selectors)
{
	add_number(hasher, selectors->count);
	for (unsigned i = 0; i < selectors->count; i++)
		add_bytes(hasher, bytes_text(selectors->at[i].text));
}

static void add_authority(struct hasher *hasher, const uint8_t spki_sha256[32], struct bytes der)
{
	add_number(hasher, TAG_AUTHORITY);
	add_bytes(hasher, bytes_of(spki_sha256, 32));
	add_bytes(hasher, der);
}

static void add_region(struct hasher *hasher, const struct map_region *region)
{
	const struct map_authority *successor = &region->successor.authority;

	add_number(hasher, TAG_REGION);
	add_bytes(hasher, bytes_text(region->site.place.text));
	add_number(hasher, region->site.tag_count);
	for (unsigned i = 0; i < region->site.tag_count; i++)
		add_bytes(hasher, bytes_text(region->site.tags[i]));
	if (!hasher->settled || successor->ca_size == 0)
		add_authority(hasher, region->spki_sha256, bytes_of(region->ca_der, region->ca_size));
	if (successor->ca_size != 0)
		add_authority(hasher, successor->spki_sha256, bytes_of(successor->ca_der, successor->ca_size));
}

static void add_target(struct hasher *hasher, const struct backup_target *target)
{
	add_number(hasher, TAG_TARGET);
	add_bytes(hasher, bytes_text(target->url));
	add_bytes(hasher, bytes_text(target->place.text));
	add_bytes(hasher, bytes_of(target->fingerprint, sizeof(target->fingerprint)));
}

/* Adds the fields after level 2 that can be loosened. */
static void add_later_fields(struct hasher *hasher, const struct policy *policy)
{
	const struct field_spec *field;
	struct field_bytes buffer;

	for (unsigned flag = FIELD_FLAG_LATER; (field = field_with_flag(flag)) != NULL; flag++) {
		if (field->as_strict == NULL || !field_is_set(field, policy))
			continue;
		const struct bytes value = field_encode(field, policy, &buffer);

		add_number(hasher, TAG_FIELD + flag - FIELD_FLAG_LATER);
		if (value.size > 0)
			add_bytes(hasher, value);
	}
}

static void add_policy(struct hasher *hasher, const struct policy *policy)
{
	const struct cluster_map *map = hasher->map;

	add_number(hasher, TAG_POLICY);
	add_bytes(hasher, bytes_text(policy->name));
	add_selectors(hasher, &policy->owners);
	add_selectors(hasher, &policy->store_in);
	add_selectors(hasher, &policy->never_in);
	add_selectors(hasher, &policy->read_from);
	add_number(hasher, policy->transit);
	if (policy->transit == TRANSIT_ANY)
		add_selectors(hasher, &policy->write_from);
	add_number(hasher, policy->access_log_keep_s);
	add_number(hasher, policy->access_log_mib);
	add_later_fields(hasher, policy);
	for (uint32_t i = 0; i < map->region_count; i++) {
		const struct map_region *region = &map->regions[i];

		if (reach_enters(policy, region) || policy_is_owned_by(policy, region->site.place.text))
			add_region(hasher, region);
	}
	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		if (backup_place_complies(map, policy, &map->backup.targets[i].place))
			add_target(hasher, &map->backup.targets[i]);
	}
	add_number(hasher, TAG_END);
}

static bool owns_any(const struct hasher *hasher, const struct homes *homes)
{
	for (unsigned i = 0; i < homes->count; i++) {
		const struct policy *policy = map_policy_find(hasher->map, homes->ids[i]);

		if (policy != NULL && policy_is_owned_by(policy, hasher->owner))
			return true;
	}
	return false;
}

static void add_homes(struct hasher *hasher, const struct homes *homes)
{
	if (!owns_any(hasher, homes)) {
		add_number(hasher, homes->count == 0 ? TAG_ABSENT : TAG_FOREIGN);
		add_number(hasher, homes->subjects);
		return;
	}
	add_number(hasher, TAG_HOMES);
	add_number(hasher, homes->subjects);
	for (unsigned i = 0; i < homes->count; i++) {
		const struct policy *policy = map_policy_find(hasher->map, homes->ids[i]);

		if (policy != NULL && policy_is_owned_by(policy, hasher->owner))
			add_bytes(hasher, bytes_text(policy->name));
		else if (policy != NULL) /* The owner's subjects can move there. */
			add_policy(hasher, policy);
	}
	add_number(hasher, TAG_END);
}

static const struct rules_move *find_move(const struct hasher *hasher, const struct map_binding *binding)
{
	const struct rules_move *moves = hasher->map->signed_rules.moves;

	for (uint32_t low = 0, high = hasher->move_count; low < high;) {
		const uint32_t middle = low + (high - low) / 2;
		const int order = map_binding_compare(&moves[middle].binding, binding);

		if (order == 0)
			return &moves[middle];
		if (order < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return NULL;
}

/* `end` is the move's `from` or `to`. */
static struct homes homes_at(const struct rules_move *move, const uint64_t *end)
{
	if (*end == BOUND_TO_SUBJECTS)
		return (struct homes){ move->binding.among, move->binding.among_count, true };
	return (struct homes){ .ids = end, .count = *end != BOUND_TO_NOTHING };
}

static struct binding_options options_of(const struct hasher *hasher, const struct map_binding *binding)
{
	const struct rules_move *move = find_move(hasher, binding);

	if (move != NULL)
		return (struct binding_options){ homes_at(move, &move->from), homes_at(move, &move->to), true };
	struct binding_options options = binding_options_of(hasher->map, binding);

	if (hasher->settled)
		options.before = options.after;
	return options;
}

/* A move that has ended may have left no binding in the map. */
static const struct map_binding *parent_of(const struct hasher *hasher, const struct map_binding *binding)
{
	const struct map_binding *parent = binding_parent(hasher->map, binding);
	const uint16_t parent_size = parent != NULL ? parent->prefix_size : 0;

	if (hasher->move_count == 0 || binding->exact)
		return parent;
	for (struct map_binding shorter = *binding; shorter.prefix_size > parent_size;) {
		shorter.prefix_size--;
		const struct rules_move *move = find_move(hasher, &shorter);

		if (move != NULL)
			return &move->binding;
	}
	return parent;
}

/* The binding, or one around it, has an owned policy. */
static bool lies_in_holdings(const struct hasher *hasher, const struct map_binding *binding)
{
	for (; binding != NULL; binding = parent_of(hasher, binding)) {
		const struct binding_options options = options_of(hasher, binding);

		if (owns_any(hasher, &options.before) || owns_any(hasher, &options.after))
			return true;
	}
	return false;
}

/* An exact key may lie under any prefix, and any prefix decides whether a subject binding overrides it. */
static void add_binding(struct hasher *hasher, const struct map_binding *binding, bool owns_exact)
{
	const struct binding_options options = options_of(hasher, binding);

	if (options.before.count == 0 && options.after.count == 0)
		return;
	if (binding->exact) {
		add_number(hasher, TAG_EXACT);
		add_number(hasher, binding->hash.high);
		add_number(hasher, binding->hash.low);
	} else if (lies_in_holdings(hasher, binding) || owns_exact) {
		add_number(hasher, TAG_PREFIX);
		add_bytes(hasher, bytes_of(binding->prefix, binding->prefix_size));
	} else {
		return;
	}
	add_homes(hasher, &options.before);
	add_homes(hasher, &options.after);
}

/* Merges the map's bindings with the moves. Both are sorted, exact ones first. */
static void add_bindings(struct hasher *hasher)
{
	const struct cluster_map *map = hasher->map;
	const struct rules_move *moves = map->signed_rules.moves;
	bool owns_exact = false;

	for (uint32_t i = 0, j = 0; i < map->binding_count || j < hasher->move_count;) {
		int order = i == map->binding_count ? 1 : -1;

		if (i < map->binding_count && j < hasher->move_count)
			order = map_binding_compare(&map->bindings[i], &moves[j].binding);
		const struct map_binding *binding = order < 0 ? &map->bindings[i] : &moves[j].binding;

		i += order <= 0;
		j += order >= 0;
		owns_exact |= binding->exact && lies_in_holdings(hasher, binding);
		add_binding(hasher, binding, owns_exact);
	}
}

void holdings_digest(
	const struct cluster_map *map, const char *owner, enum holdings_time time, uint8_t digest[SHA256_SIZE])
{
	struct hasher hasher = { .map = map,
		.owner = owner,
		.settled = time == HOLDINGS_SETTLED,
		.move_count = time == HOLDINGS_AS_SIGNED ? map->signed_rules.move_count : 0 };

	sha256_init(&hasher.sha256);
	for (uint32_t i = 0; i < map->policy_count; i++) {
		if (policy_is_owned_by(&map->policies[i], owner))
			add_policy(&hasher, &map->policies[i]);
	}
	add_bindings(&hasher);
	sha256_end(&hasher.sha256, digest);
}
