/* See widening.h. Data can go somewhere new with its policy, or by coming under another policy. The first case compares
 * each owned policy with its next version. The second compares, for each class of keys that the bindings of both maps
 * distinguish, the policies that hold them. */
#include "policy/consent/widening.h"

#include <assert.h>
#include <string.h>

#include "policy/consent/binding_options.h"
#include "policy/field.h"
#include "policy/map/reach.h"
#include "policy/map/subject_binding.h"

static_assert(MAP_REGIONS_MAX <= 64, "a region_set has a bit per region");

struct search {
	const struct cluster_map *old, *new;
	widening_visitor *visit;
	void *arg;
	const struct map_binding *binding; /* Of the keys being compared, or NULL. */
	region_set concerned;		   /* Other owners are ignored. */
	region_set owners;		   /* The result so far. */
	bool of_removed; /* Only the owners that `old` does not have count. They share bit 0 of both sets. */
};
#define EVERY_REGION UINT64_MAX

struct policy_list {
	const struct policy *at[SUBJECT_HOMES_MAX];
	unsigned count;
};

/* Data of `owned` could so far reach what `allowed` reaches, and now comes under `holders`. */
struct flow {
	struct search *search;
	const struct policy *owned;
	struct policy_list allowed, holders;
};

static void report_widening(const struct flow *flow, struct widening widening)
{
	struct search *search = flow->search;
	region_set owners = 0;

	for (unsigned i = 0; i < flow->owned->owners.count; i++) {
		const struct map_region *owner = map_region_at(search->old, flow->owned->owners.at[i].text);

		if (search->of_removed)
			owners |= (region_set)(owner == NULL) & search->concerned;
		else if (owner != NULL)
			owners |= ((region_set)1 << (owner - search->old->regions)) & search->concerned;
	}
	search->owners |= owners;
	widening.policy = flow->owned;
	widening.binding = search->binding;
	if (owners != 0 && search->visit != NULL)
		search->visit(search->arg, &widening);
}

static void report(const struct flow *flow, enum widening_kind kind, const struct policy *via, const char *where)
{
	report_widening(flow, (struct widening){ .kind = kind, .via = via, .where = where });
}

/* --- one flow --- */

/* Reports what is new at the place, except for `known`, and returns all that is new there. */
static unsigned check_place(const struct flow *flow, const struct site *site, unsigned known)
{
	struct site old_site;
	unsigned had = 0, gained = 0;

	if (map_site(flow->search->old, &site->place, &old_site)) {
		for (unsigned i = 0; i < flow->allowed.count; i++)
			had |= reach_at(flow->allowed.at[i], &old_site);
	}
	for (unsigned i = 0; i < flow->holders.count; i++) {
		const struct policy *holder = flow->holders.at[i];
		const unsigned reach = reach_at(holder, site), fresh = reach & ~(had | known | gained);

		if (fresh & REACH_STORE)
			report(flow, WIDENS_STORE, holder, site->place.text);
		if ((fresh & REACH_PLAIN) && (flow->owned->encrypted || !(fresh & REACH_STORE)))
			report(flow, WIDENS_ENCRYPTION, holder, site->place.text);
		if (fresh & REACH_READ)
			report(flow, WIDENS_READ, holder, site->place.text);
		if ((fresh & REACH_RELAY) && !(fresh & REACH_STORE))
			report(flow, WIDENS_RELAY, holder, site->place.text);
		gained |= reach & ~had;
	}
	return gained;
}

static void check_named_places(
	const struct flow *flow, const struct policy_list *policies, const struct map_region *region, unsigned known)
{
	struct site site = region->site;

	for (unsigned i = 0; i < policies->count; i++) {
		for (unsigned cursor = 0; reach_next_named_place(policies->at[i], region, &cursor, &site.place);)
			check_place(flow, &site, known);
	}
}

static bool had_authority(const struct map_region *old, const uint8_t spki_sha256[32], struct bytes der)
{
	const struct map_authority *successor = &old->successor.authority;

	if (memcmp(old->spki_sha256, spki_sha256, 32) == 0 && bytes_equal(bytes_of(old->ca_der, old->ca_size), der))
		return true;
	return successor->ca_size != 0 && memcmp(successor->spki_sha256, spki_sha256, 32) == 0 &&
	       bytes_equal(bytes_of(successor->ca_der, successor->ca_size), der);
}

static bool has_other_authority(const struct map_region *old, const struct map_region *region)
{
	const struct map_authority *successor = &region->successor.authority;

	return !had_authority(old, region->spki_sha256, bytes_of(region->ca_der, region->ca_size)) ||
	       (successor->ca_size != 0 &&
		       !had_authority(old, successor->spki_sha256, bytes_of(successor->ca_der, successor->ca_size)));
}

/* Whoever holds a region's CA decides what is in that region, including the old regions that it now encloses. A region
 * that overlaps no old one is reported for its places instead. */
static bool gains_authority(const struct cluster_map *old_map, const struct map_region *region)
{
	for (uint32_t i = 0; i < old_map->region_count; i++) {
		if (regions_overlap(&old_map->regions[i], region) && has_other_authority(&old_map->regions[i], region))
			return true;
	}
	return false;
}

static void check_region(const struct flow *flow, const struct map_region *region)
{
	const unsigned everywhere = check_place(flow, &region->site, 0);

	check_named_places(flow, &flow->allowed, region, everywhere);
	check_named_places(flow, &flow->holders, region, everywhere);
	if (!gains_authority(flow->search->old, region))
		return;
	bool matters = policy_is_owned_by(flow->owned, region->site.place.text);

	for (unsigned i = 0; i < flow->holders.count; i++)
		matters |= reach_enters(flow->holders.at[i], region);
	if (matters)
		report(flow, WIDENS_AUTHORITY, NULL, region->site.place.text);
}

static const struct policy *first_compliant(
	const struct cluster_map *map, const struct policy_list *policies, const struct backup_target *target)
{
	for (unsigned i = 0; i < policies->count; i++) {
		if (backup_place_complies(map, policies->at[i], &target->place))
			return policies->at[i];
	}
	return NULL;
}

/* A target's place is only declared, and its key belongs to whoever added it, so every new target is a new place. */
static void check_backup_target(const struct flow *flow, const struct backup_target *target)
{
	const struct cluster_map *old = flow->search->old;
	const struct policy *via = first_compliant(flow->search->new, &flow->holders, target);

	if (via == NULL)
		return;
	for (uint32_t i = 0; i < old->backup.target_count; i++) {
		const struct backup_target *known = &old->backup.targets[i];

		if (strcmp(known->url, target->url) == 0 && place_equal(&known->place, &target->place) &&
			memcmp(known->fingerprint, target->fingerprint, sizeof(known->fingerprint)) == 0 &&
			first_compliant(old, &flow->allowed, known) != NULL)
			return;
	}
	report(flow, WIDENS_BACKUP, via, target->name);
}

static void check_owner(const struct flow *flow, const char *owner)
{
	const struct cluster_map *new = flow->search->new;
	const bool registered = map_region_at(new, owner) != NULL;
	bool kept = false;

	for (unsigned i = 0; i < flow->holders.count; i++)
		kept |= policy_is_owned_by(flow->holders.at[i], owner) &&
			(registered || policy_outlives_owners(new, flow->holders.at[i]));
	if (!kept)
		report(flow, WIDENS_OWNER, flow->holders.count == 1 ? flow->holders.at[0] : NULL, owner);
	/* A14: whoever registered a removed owner's place again could approve in its name. */
	if (registered && map_region_at(flow->search->old, owner) == NULL)
		report(flow, WIDENS_AUTHORITY, NULL, owner);
}

/* In each protected field, a holder must be at least as strict as one of the policies that the data had so far. */
static void check_fields(const struct flow *flow, const struct policy *holder)
{
	for (const struct field_spec *field = policy_fields; field < policy_fields + policy_field_count; field++) {
		bool accepted = field->widening.kind == NULL;

		for (unsigned i = 0; !accepted && i < flow->allowed.count; i++)
			accepted = field->as_strict(field, holder, flow->allowed.at[i]);
		if (!accepted)
			report_widening(flow,
				(struct widening){ .kind = WIDENS_FIELD, .via = holder, .where = "", .field = field });
	}
}

static void check_flow(const struct flow *flow)
{
	const struct cluster_map *new = flow->search->new;

	if (flow->holders.count == 0) {
		report(flow, WIDENS_UNBOUND, NULL, "");
		return;
	}
	for (uint32_t i = 0; i < new->region_count; i++)
		check_region(flow, &new->regions[i]);
	for (uint32_t i = 0; i < new->backup.target_count; i++)
		check_backup_target(flow, &new->backup.targets[i]);
	for (unsigned i = 0; i < flow->owned->owners.count; i++)
		check_owner(flow, flow->owned->owners.at[i].text);
	for (unsigned i = 0; i < flow->holders.count; i++)
		check_fields(flow, flow->holders.at[i]);
}

/* --- keys that change policy --- */

static struct policy_list list_of(const struct cluster_map *map, const struct homes *homes)
{
	struct policy_list list = { .count = 0 };

	for (unsigned i = 0; i < homes->count; i++) {
		list.at[list.count] = map_policy_find(map, homes->ids[i]);
		list.count += list.at[list.count] != NULL;
	}
	return list;
}

static bool shares_owner(const struct policy *a, const struct policy *b)
{
	for (unsigned i = 0; i < a->owners.count; i++) {
		if (policy_is_owned_by(b, a->owners.at[i].text))
			return true;
	}
	return false;
}

/* Whether `home` has clients in a region that stores or owns `owned`. */
static bool serves_regions_of(const struct cluster_map *map, const struct policy *home, const struct policy *owned)
{
	const region_set stores = reach_regions(map, owned, REACH_STORE);

	for (uint32_t i = 0; i < map->region_count; i++) {
		const struct map_region *region = &map->regions[i];

		if ((stores >> i & 1 || policy_is_owned_by(owned, region->site.place.text)) &&
			policy_serves_region(home, region))
			return true;
	}
	return false;
}

/* A9: those of a binding's homes in which the owners of one of them have a say. No subject can leave a closed home,
 * but clients no longer ask it either, so any home that serves them can get their requests and pass the keys on. */
static struct policy_list homes_that_count(const struct cluster_map *map, const struct policy_list *homes, uint64_t id)
{
	const struct policy *owned = map_policy_find(map, id);
	struct policy_list counted = { .count = 0 };

	if (!map_feature(map, FEATURE_LOCAL_HOMES) || !policy_is_closed(map, owned))
		return *homes;
	for (unsigned i = 0; i < homes->count; i++) {
		if (homes->at[i] != owned && serves_regions_of(map, homes->at[i], owned))
			return *homes;
		if (shares_owner(owned, homes->at[i]))
			counted.at[counted.count++] = homes->at[i];
	}
	return counted;
}

static const struct policy *first_not_owned_by(const struct policy_list *policies, const char *owner)
{
	for (unsigned i = 0; i < policies->count; i++) {
		if (!policy_is_owned_by(policies->at[i], owner))
			return policies->at[i];
	}
	return NULL;
}

/* Rule A9 can take a home out of an owner's sight, so the first home that it does not own needs its approval, however
 * narrow that home is. Otherwise an administrator could bind an empty prefix of an open policy to a closed copy of that
 * policy, and then add any home. check_owner() covers a single holder. */
static void check_foreign_homes(const struct flow *flow)
{
	if (!map_feature(flow->search->old, FEATURE_LOCAL_HOMES) || flow->holders.count < 2)
		return;
	for (unsigned i = 0; i < flow->owned->owners.count; i++) {
		const char *owner = flow->owned->owners.at[i].text;
		const struct policy *foreign = first_not_owned_by(&flow->holders, owner);

		if (foreign != NULL && first_not_owned_by(&flow->allowed, owner) == NULL)
			report(flow, WIDENS_OWNER, foreign, owner);
	}
}

/* A subject can already move to any of its binding's homes, so together they are what an owner has accepted. */
static void check_homes(struct search *search, const struct homes *from, const struct homes *to)
{
	if (from->count == 1 && homes_equal(from, to) && map_policy_find(search->new, from->ids[0]) != NULL)
		return; /* The policy itself has been compared. */
	const struct policy_list before = list_of(search->old, from);

	for (unsigned i = 0; i < before.count; i++) {
		const struct policy *owned = before.at[i];
		bool stays = false;

		if (owned->owners.count == 0)
			continue;
		struct flow flow = { search, owned, { { owned }, 1 }, list_of(search->new, to) };

		for (unsigned j = 0; j < flow.holders.count; j++)
			stays |= flow.holders.at[j]->id == owned->id;
		if (stays)
			flow.allowed = before;
		check_foreign_homes(&flow);
		if (stays) {
			/* A home that did not count may have changed without approval. */
			flow.allowed = homes_that_count(search->old, &before, owned->id);
			flow.holders = homes_that_count(search->new, &flow.holders, owned->id);
		}
		check_flow(&flow);
	}
}

/* The keys whose longest prefix in either map is `prefix`; with `exact`, the one among them that has its hash. */
struct key_class {
	struct bytes prefix;
	const struct map_binding *exact;
};

/* Enumerates the homes that a class of keys may have, given that each pending operation can succeed or fail. */
struct outcomes {
	const struct cluster_map *map;
	const struct map_binding *prefix; /* The next prefix binding to look at. */
	struct homes queue[2];
	unsigned queued;
	bool falls_through; /* The keys may be left to `prefix`. */
	bool overridden;    /* Only a subject binding can still take them: it overrides an exact binding. */
};

static void queue_options(struct outcomes *outcomes, const struct map_binding *binding)
{
	const struct binding_options options = binding_options_of(outcomes->map, binding);

	outcomes->falls_through = options.before.count == 0 || options.after.count == 0;
	if (options.before.count > 0)
		outcomes->queue[outcomes->queued++] = options.before;
	if (options.pending && options.after.count > 0)
		outcomes->queue[outcomes->queued++] = options.after;
}

static bool outcomes_next(struct outcomes *outcomes, struct homes *homes)
{
	while (outcomes->queued == 0 && outcomes->falls_through && outcomes->prefix != NULL) {
		queue_options(outcomes, outcomes->prefix);
		if (outcomes->overridden && outcomes->prefix->subject == SUBJECT_NONE)
			outcomes->queued = 0;
		outcomes->prefix = binding_parent(outcomes->map, outcomes->prefix);
	}
	if (outcomes->queued > 0) {
		*homes = outcomes->queue[--outcomes->queued];
		return true;
	}
	const bool unbound = outcomes->falls_through && !outcomes->overridden;

	*homes = (struct homes){ 0 };
	outcomes->falls_through = false;
	return unbound;
}

static struct outcomes outcomes_of(const struct cluster_map *map, const struct key_class *keys)
{
	struct outcomes outcomes = { map, map_binding_enclosing(map, keys->prefix), .falls_through = true };
	struct outcomes by_prefix = outcomes;
	bool exact_applies = false;

	for (struct homes homes; keys->exact != NULL && outcomes_next(&by_prefix, &homes);)
		exact_applies |= !homes.subjects;
	if (!exact_applies)
		return outcomes;
	queue_options(&outcomes, map_binding_by_hash(map, keys->exact->hash));
	outcomes.overridden = !outcomes.falls_through;
	outcomes.falls_through = true;
	return outcomes;
}

/* While an operation is pending, an owner has accepted each way in which it can end. So it must approve an outcome only
 * if that is wider than all of them. */
static region_set objectors_to(const struct search *search, const struct key_class *keys, const struct homes *to)
{
	struct outcomes old = outcomes_of(search->old, keys);
	region_set objectors = EVERY_REGION;

	for (struct homes from; objectors != 0 && outcomes_next(&old, &from);) {
		struct search trial = { .old = search->old,
			.new = search->new,
			.concerned = EVERY_REGION,
			.of_removed = search->of_removed };

		check_homes(&trial, &from, to);
		objectors &= trial.owners;
	}
	return objectors;
}

static void check_keys(struct search *search, const struct key_class *keys)
{
	struct outcomes new = outcomes_of(search->new, keys);

	for (struct homes from, to; outcomes_next(&new, &to);) {
		struct outcomes old = outcomes_of(search->old, keys);

		search->concerned = objectors_to(search, keys, &to);
		while (search->concerned != 0 && outcomes_next(&old, &from))
			check_homes(search, &from, &to);
	}
}

/* Meta knows only the hash of an exact key, so the key may lie under any prefix. `exact` may be NULL. */
static void check_prefixes(struct search *search, const struct map_binding *exact)
{
	const struct cluster_map *maps[] = { search->old, search->new };

	search->binding = exact;
	if (exact != NULL)
		check_keys(search, &(struct key_class){ bytes_of(NULL, 0), exact });
	for (unsigned side = 0; side < 2; side++) {
		for (uint32_t i = 0; i < maps[side]->binding_count; i++) {
			const struct map_binding *binding = &maps[side]->bindings[i];
			const struct key_class keys = { bytes_of(binding->prefix, binding->prefix_size), exact };

			if (binding->exact || (side == 1 && map_binding_by_prefix(search->old, keys.prefix) != NULL))
				continue;
			search->binding = exact != NULL ? exact : binding;
			check_keys(search, &keys);
		}
	}
}

static bool is_unchanged(const struct search *search, const struct map_binding *binding)
{
	const struct bytes prefix = bytes_of(binding->prefix, binding->prefix_size);
	const struct cluster_map *maps[] = { search->old, search->new };
	struct binding_options options[2];

	for (unsigned side = 0; side < 2; side++)
		options[side] =
			binding_options_of(maps[side], binding->exact ? map_binding_by_hash(maps[side], binding->hash)
								      : map_binding_by_prefix(maps[side], prefix));
	return !options[0].pending && !options[1].pending && options[0].before.subjects == options[1].before.subjects &&
	       homes_equal(&options[0].before, &options[1].before);
}

static bool has_changed_prefix(const struct search *search, const struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->binding_count; i++) {
		if (!map->bindings[i].exact && !is_unchanged(search, &map->bindings[i]))
			return true;
	}
	return false;
}

static void check_exact_keys(struct search *search)
{
	const struct cluster_map *maps[] = { search->old, search->new };
	/* Only a subject binding can take a key from an exact binding that stays. */
	const bool all = (map_stores_subjects_in(search->old, 0) || map_stores_subjects_in(search->new, 0)) &&
			 (has_changed_prefix(search, search->old) || has_changed_prefix(search, search->new));

	for (unsigned side = 0; side < 2; side++) {
		for (uint32_t i = 0; i < maps[side]->binding_count && maps[side]->bindings[i].exact; i++) {
			const struct map_binding *binding = &maps[side]->bindings[i];

			if (side == 1 && map_binding_by_hash(search->old, binding->hash) != NULL)
				continue;
			if (all || !is_unchanged(search, binding))
				check_prefixes(search, binding);
		}
	}
}

static region_set run_search(struct search search)
{
	const struct cluster_map *old = search.old;

	search.concerned = EVERY_REGION;
	for (uint32_t i = 0; i < old->policy_count; i++) {
		const struct policy *owned = &old->policies[i], *next = map_policy_find(search.new, owned->id);

		if (owned->owners.count > 0 && next != NULL)
			check_flow(&(struct flow){ &search, owned, { { owned }, 1 }, { { next }, 1 } });
	}
	check_prefixes(&search, NULL);
	check_exact_keys(&search);
	return search.owners;
}

region_set widenings_find(
	const struct cluster_map *old, const struct cluster_map *new, widening_visitor *visit, void *arg)
{
	if (!map_has_owned_policy(old))
		return 0;
	return run_search((struct search){ .old = old, .new = new, .visit = visit, .arg = arg });
}

bool widenings_lack_owner(
	const struct cluster_map *old, const struct cluster_map *new, widening_visitor *visit, void *arg)
{
	for (uint32_t i = 0; i < old->policy_count; i++) {
		if (policy_lacks_owner(old, &old->policies[i]))
			return run_search((struct search){
				       .old = old, .new = new, .visit = visit, .arg = arg, .of_removed = true }) != 0;
	}
	return false;
}
