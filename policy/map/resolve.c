/* Resolves region names in selectors and reports selectors that match nothing. See policy/map/resolve.h. */
#include "policy/map/resolve.h"

#include <string.h>

#include "policy/field.h"
#include "policy/rules_internal.h"
#include "policy/map/suggest.h"

const struct selector *policy_selector_at(const struct policy *policy, unsigned index, const char **field)
{
	for (size_t i = 0; i < policy_field_count; i++) {
		if (policy_fields[i].type != FIELD_TYPE_PLACES)
			continue;
		const struct selectors *list = field_places(&policy_fields[i], policy);

		*field = policy_fields[i].name;
		if (index < list->count)
			return &list->at[index];
		index -= list->count;
	}
	*field = "copy_in";
	return index < policy->copy_in_count ? &policy->copy_in[index].in : NULL;
}

static struct selector *mutable_selector_at(struct policy *policy, unsigned index)
{
	const char *field;
	return (struct selector *)policy_selector_at(policy, index, &field);
}

static bool matches_cluster(const struct cluster_map *map, const struct selector *selector)
{
	for (uint32_t i = 0; i < map->region_count; i++) {
		const struct site *site = &map->regions[i].site;
		if (selector_matches(selector, &site->place, site->tags, site->tag_count))
			return true;
	}
	for (uint32_t i = 0; i < map->node_count; i++)
		if (selector_matches(selector, &map->nodes[i].place, NULL, 0))
			return true;
	return false;
}

/* Whether text is a path below one of the cluster's top-level places. Such a path never starts with a region name. */
static bool has_known_root(const struct cluster_map *map, const char *text)
{
	const char *slash = strchr(text, '/');

	for (uint32_t i = 0; slash && i < map->region_count; i++)
		if (strncmp(map->regions[i].site.place.text, text, (size_t)(slash - text) + 1) == 0)
			return true;
	return false;
}

/* Expands a leading region name. False if there is none, or if text already is a full path. */
static bool expand_name(const struct cluster_map *map, const char *text, struct place *full)
{
	struct place written;

	if (!place_parse(text, &written, NULL) || has_known_root(map, text))
		return false;
	for (uint32_t i = 0; i < map->region_count; i++) {
		const struct place *region = &map->regions[i].site.place;
		struct text out;

		if (!place_within(&written, place_last(region)) || place_within(region, place_last(region)))
			continue;
		text_init(&out, full->text, sizeof(full->text));
		text_add(&out, region->text);
		text_add(&out, text + strlen(place_last(region)));
		return true;
	}
	return false;
}

/* A closed policy keeps the place of an owner that was removed, and its file may still use that region's name. */
static bool expand_owner_name(const struct policy *stored, const char *text, struct place *full)
{
	for (unsigned i = 0; stored && i < stored->owners.count; i++)
		if (place_parse(stored->owners.at[i].text, full, NULL) && strcmp(place_last(full), text) == 0)
			return true;
	return false;
}

void policy_resolve_names(const struct cluster_map *map, struct policy *policy)
{
	const struct policy *stored = map_policy_by_name(map, policy->name);
	struct selector *selector, resolved;
	struct place full;

	for (unsigned i = 0; (selector = mutable_selector_at(policy, i)) != NULL; i++)
		if (!matches_cluster(map, selector) &&
			(expand_name(map, selector->text, &full) || expand_owner_name(stored, selector->text, &full)) &&
			selector_parse(full.text, &resolved, NULL))
			*selector = resolved;
}

bool map_resolve_site(const struct cluster_map *map, const struct place *place, struct site *site)
{
	struct place full = { 0 };
	return map_site(map, place, site) || (expand_name(map, place->text, &full) && map_site(map, &full, site));
}

static enum selector_problem classify(const struct cluster_map *map, const struct selector *selector, bool is_path,
	bool matches, struct place *suggestion)
{
	if (!is_path && expand_name(map, selector->text, suggestion))
		return matches ? SELECTOR_AMBIGUOUS : SELECTOR_REGION_NAME;
	if (matches)
		return SELECTOR_OK;
	/* A place whose nodes were decommissioned is spelled correctly. */
	for (uint32_t i = 0; i < map->former_count; i++)
		if (place_within(&map->formers[i].place, selector->text))
			return SELECTOR_UNMATCHED;
	return selector_suggest(map, selector, suggestion) ? SELECTOR_RESEMBLES : SELECTOR_UNMATCHED;
}

/* Whether another selector of the same field already includes the suggestion. */
static bool field_covers_suggestion(const struct policy *policy, const struct selector_finding *finding)
{
	const struct selector *other;
	struct selector suggested;
	const char *field;

	if (!selector_parse(finding->suggestion.text, &suggested, NULL))
		return false;
	for (unsigned i = 0; (other = policy_selector_at(policy, i, &field)) != NULL; i++)
		if (strcmp(field, finding->field) == 0 && selector_covers(other, &suggested))
			return true;
	return false;
}

/* read_from and write_from default to store_in, which would report one mistake three times. */
static bool repeats_store_in(const struct policy *policy, const struct selector_finding *finding)
{
	if (strcmp(finding->field, "read_from") != 0 && strcmp(finding->field, "write_from") != 0)
		return false;
	for (unsigned i = 0; i < policy->store_in.count; i++)
		if (strcmp(policy->store_in.at[i].text, finding->selector->text) == 0)
			return true;
	return false;
}

static void describe(const struct policy *policy, struct selector_finding *finding)
{
	const char *meant = finding->suggestion.text;
	const char *reason = "matches no region, node or tag in the cluster", *object = "";
	const char *fix = "check it against `domctl region list`, unless it is meant for a future region", *end = "";

	if (finding->problem == SELECTOR_REGION_NAME) {
		reason = "is an unresolved region name and does not match ";
		object = meant;
		fix = "replace it with ";
		end = " and apply the policy again";
	} else if (finding->problem == SELECTOR_AMBIGUOUS) {
		reason = "is ambiguous: it is read as a path, but is also the name of ";
		object = meant;
		fix = "list the full place of each region you mean, such as ";
	} else if (finding->problem == SELECTOR_RESEMBLES) {
		fix = "did you mean ";
		end = "?";
	}
	flaw_set(&finding->flaw, policy,
		REASON("policy ", policy->name, ": ", finding->field, " '", finding->selector->text, "' ", reason,
			object),
		CURE(fix, meant, end));
}

bool policy_next_finding(const struct cluster_map *map, const struct map_region *added, const struct policy *policy,
	unsigned *cursor, struct selector_finding *finding)
{
	const struct cluster_map only_added = { .regions = (struct map_region *)added, .region_count = added != NULL };

	for (;;) {
		*finding = (struct selector_finding){ 0 };
		const struct selector *selector = policy_selector_at(policy, (*cursor)++, &finding->field);
		if (!selector)
			return false;
		bool matches = matches_cluster(map, selector) || matches_cluster(&only_added, selector);
		finding->selector = selector;
		finding->problem = classify(added ? &only_added : map, selector, has_known_root(map, selector->text),
			matches, &finding->suggestion);
		bool covered = field_covers_suggestion(policy, finding);
		if (covered && finding->problem != SELECTOR_REGION_NAME) {
			finding->problem = matches ? SELECTOR_OK : SELECTOR_UNMATCHED;
			finding->suggestion.text[0] = '\0';
		}
		if (finding->problem == SELECTOR_OK || (added && finding->problem == SELECTOR_UNMATCHED) ||
			repeats_store_in(policy, finding))
			continue;
		finding->unsafe = !covered && finding->suggestion.text[0] && strcmp(finding->field, "never_in") == 0;
		describe(policy, finding);
		return true;
	}
}

bool place_may_be_region_name(const char *text)
{
	enum { COUNTRY_CODE_SIZE = 2 };
	struct place place;

	if (!place_parse(text, &place, NULL))
		return false;
	for (const char *c = text; *c && *c != '/'; c++)
		if (*c < 'a' || *c > 'z')
			return true;
	return place_depth(&place) == 1 && strlen(text) > COUNTRY_CODE_SIZE;
}

bool policy_check_unresolved(const struct policy *policy, struct flaw *flaw)
{
	if (policy_check(policy, flaw))
		return true;

	/* policy_check() assumes that a tag can match anywhere, so a tag stands in for each possible name. */
	struct policy relaxed = *policy;
	struct selector *selector;
	struct flaw ignored;
	for (unsigned i = 0; (selector = mutable_selector_at(&relaxed, i)) != NULL; i++) {
		if (!place_may_be_region_name(selector->text))
			continue;
		uint64_t hash = hash64(bytes_text(selector->text));
		struct text tag;
		text_init(&tag, selector->text, sizeof(selector->text));
		text_add(&tag, "name=");
		text_add_hex64(&tag, hash);
		selector->kind = SELECTOR_TAG;
	}
	return policy_check(&relaxed, &ignored);
}
