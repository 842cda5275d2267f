/* See policy/map/subject_directory.h. */
#include "policy/map/subject_directory.h"

#include <assert.h>
#include <string.h>

#include "policy/map/jurisdiction.h"
#include "policy/map/reach.h"
#include "policy/rules_internal.h"

enum { STEM_MAX = 40, COPIES_WANTED = 3 };

void subject_directory_name(struct bytes prefix, unsigned attempt, char name[POLICY_NAME_MAX])
{
	const uint8_t *bytes = prefix.data;
	char stem[STEM_MAX + 2];
	size_t size = 0;
	struct text text;

	for (size_t i = 0; i < prefix.size && size < STEM_MAX; i++) {
		const int lower = bytes[i] >= 'A' && bytes[i] <= 'Z' ? bytes[i] - 'A' + 'a' : bytes[i];

		if ((lower >= 'a' && lower <= 'z') || (lower >= '0' && lower <= '9'))
			stem[size++] = (char)lower;
		else if (size > 0 && stem[size - 1] != '-')
			stem[size++] = '-';
	}
	if (size > 0 && stem[size - 1] != '-')
		stem[size++] = '-';
	stem[size] = '\0';
	text_init(&text, name, POLICY_NAME_MAX);
	text_add(&text, stem);
	text_add(&text, "directory");
	if (attempt > 1) {
		text_add(&text, "-");
		text_add_u64(&text, attempt);
	}
}

static struct selector selector_of(const char *text)
{
	struct selector selector;
	const bool valid = selector_parse(text, &selector, NULL);

	assert(valid);
	return selector;
}

/* A list that would overflow becomes "*". */
static void allow(struct selectors *list, const struct selector *selector)
{
	if (selectors_cover(list, selector))
		return;
	if (list->count == SELECTORS_MAX || selector->kind == SELECTOR_ANY)
		*list = (struct selectors){ .count = 1, .at = { selector_of("*") } };
	else
		list->at[list->count++] = *selector;
}

static void allow_all(struct selectors *list, const struct selectors *more)
{
	for (unsigned i = 0; i < more->count; i++)
		allow(list, &more->at[i]);
}

static bool region_may_store(const struct cluster_map *map, uint32_t region, const struct policy *home)
{
	struct site site;

	for (uint32_t i = 0; i < map->node_count; i++)
		if (map->nodes[i].region == region && map_site(map, &map->nodes[i].place, &site) &&
			policy_may_store(home, &site))
			return true;
	return false;
}

static unsigned active_nodes_in(const struct cluster_map *map, uint32_t region)
{
	unsigned count = 0;

	for (uint32_t i = 0; i < map->node_count; i++)
		count += map->nodes[i].region == region && map_node_takes_replicas(map, &map->nodes[i]);
	return count;
}

/* Returns the number of active nodes in the chosen regions. */
static unsigned choose_regions(
	const struct cluster_map *map, const struct policy *const homes[], unsigned count, struct selectors *regions)
{
	unsigned nodes = 0;

	for (uint32_t region = 0; region < map->region_count && regions->count < SELECTORS_MAX; region++) {
		const unsigned active = active_nodes_in(map, region);
		bool wanted = false;

		for (unsigned i = 0; active > 0 && !wanted && i < count; i++)
			wanted = region_may_store(map, region, homes[i]);
		if (!wanted)
			continue;
		regions->at[regions->count++] = selector_of(map->regions[region].site.place.text);
		nodes += active;
	}
	return nodes;
}

static void choose_copies(struct policy *policy, unsigned nodes)
{
	const uint8_t regions = policy->store_in.count;

	if (regions >= COPIES_WANTED) {
		policy->copies = regions < COPIES_MAX ? regions : (uint8_t)COPIES_MAX;
		policy->spread = SPREAD_REGION;
		return;
	}
	policy->copies = nodes < COPIES_WANTED ? (uint8_t)nodes : (uint8_t)COPIES_WANTED;
	policy->spread = SPREAD_NODE;
	for (unsigned i = 0; regions > 1 && i < regions; i++)
		policy->copy_in[policy->copy_in_count++] = (struct copy_rule){ policy->store_in.at[i], 1 };
}

/* Whether that many of the regions can be chosen so that a majority is left without any one jurisdiction. */
static bool outlives_jurisdiction(const struct selectors *regions, unsigned copies)
{
	unsigned usable = 0;

	for (unsigned i = 0; i < regions->count; i++) {
		unsigned before = 0;

		for (unsigned j = 0; j < i; j++)
			before += jurisdiction_id(regions->at[j].text) == jurisdiction_id(regions->at[i].text);
		usable += before < jurisdiction_votes_max(copies);
	}
	return usable >= copies;
}

/* Leaves regions without a copy if a copy in each would make the quorum depend on one jurisdiction. A directory that
 * has a copy in each already keeps them, since its lookups would no longer be local. */
static void limit_copies(struct policy *policy, const struct policy *previous)
{
	if (previous != NULL && (previous->copies >= previous->store_in.count || previous->copies == COPIES_MAX))
		return;
	for (uint8_t copies = policy->copies; copies >= JURISDICTIONS_NEEDED; copies--) {
		if (outlives_jurisdiction(&policy->store_in, copies)) {
			policy->copies = copies;
			return;
		}
	}
}

/* Completes a policy that has only its places and copies. */
static void follow_homes(const struct cluster_map *map, const struct policy *const homes[], unsigned count,
	const struct policy *previous, struct policy *policy)
{
	policy->erase_within_s = ERASE_WITHIN_S_MAX;
	for (unsigned i = 0; i < count; i++) {
		/* The nodes of a home write entries too, when they move or erase a subject. */
		allow_all(&policy->write_from, &homes[i]->write_from);
		allow_all(&policy->write_from, &homes[i]->store_in);
		if (homes[i]->transit == TRANSIT_ANY)
			policy->transit = TRANSIT_ANY;
		if (homes[i]->erase_within_s < policy->erase_within_s)
			policy->erase_within_s = homes[i]->erase_within_s;
	}
	allow_all(&policy->write_from, &policy->store_in);
	policy->read_from = policy->write_from;
	for (unsigned i = 0; i < count; i++)
		allow_all(&policy->read_from, &homes[i]->read_from);
	/* Read leases keep a strong lookup of an alias inside the caller's region. They also slow down the
	 * creation of subjects, so an existing directory does not gain them. */
	if (map_feature(map, FEATURE_ALIASES))
		policy->reads = previous != NULL ? previous->reads : (uint8_t)READS_LOCAL;
	policy_complete(policy, FIELD_STORE_IN | FIELD_COPIES | FIELD_SPREAD | FIELD_COPY_IN | FIELD_READ_FROM |
					FIELD_WRITE_FROM | FIELD_TRANSIT | FIELD_ERASE_WITHIN | FIELD_READS);
}

bool subject_directory_rules(const struct cluster_map *map, const struct policy *const homes[], unsigned count,
	const struct policy *previous, struct policy *policy)
{
	*policy = (struct policy){ 0 };
	const unsigned nodes = choose_regions(map, homes, count, &policy->store_in);
	if (nodes == 0)
		return false;
	choose_copies(policy, nodes);
	if (map_feature(map, FEATURE_JURISDICTIONS))
		limit_copies(policy, previous);
	follow_homes(map, homes, count, previous, policy);
	return true;
}

bool subject_directory_is_generated(const struct cluster_map *map, const struct policy *const homes[], unsigned count,
	const struct policy *directory)
{
	struct policy generated = { .store_in = directory->store_in };
	struct selectors wanted = { 0 };

	/* One that lacks a region of its homes may have been narrowed for residency. */
	(void)choose_regions(map, homes, count, &wanted);
	for (unsigned i = 0; i < wanted.count; i++) {
		bool is_listed = false;

		for (unsigned j = 0; j < directory->store_in.count; j++)
			is_listed |= strcmp(wanted.at[i].text, directory->store_in.at[j].text) == 0;
		if (!is_listed)
			return false;
	}
	for (unsigned i = 0; i < directory->store_in.count; i++) {
		const struct map_region *region = map_region_at(map, directory->store_in.at[i].text);
		bool is_of_home = false;

		for (unsigned j = 0; region != NULL && j < count; j++)
			is_of_home |= policy_may_store(homes[j], &region->site) ||
				      region_may_store(map, (uint32_t)(region - map->regions), homes[j]);
		if (!is_of_home)
			return false;
	}
	choose_copies(&generated, directory->copies);
	if (generated.spread == SPREAD_REGION && directory->copies < generated.copies)
		limit_copies(&generated, NULL);
	follow_homes(map, homes, count, directory, &generated);
	memcpy(generated.name, directory->name, sizeof(generated.name));
	return policy_equal(&generated, directory);
}

bool subject_directory_needs_writes(
	const struct cluster_map *map, const struct map_region *region, const struct policy *home)
{
	return policy_may_write(home, &region->site) || region_may_store(map, (uint32_t)(region - map->regions), home);
}

const struct map_region *subject_directory_gap(
	const struct cluster_map *map, const struct policy *directory, const struct policy *home)
{
	for (uint32_t i = 0; i < map->region_count; i++) {
		const struct site *site = &map->regions[i].site;
		const bool writes = subject_directory_needs_writes(map, &map->regions[i], home);

		if ((writes && !policy_may_write(directory, site)) ||
			((writes || policy_may_read(home, site)) && !policy_may_read(directory, site)))
			return &map->regions[i];
	}
	return NULL;
}
