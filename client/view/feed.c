/* See client/view/feed.h. */
#include "client/view/feed.h"

#include <string.h>

#include "client/view/json.h"
#include "client/view/names.h"
#include "policy/map/feed.h"
#include "policy/map/removed_regions.h"

json_t *view_feed(const struct view_feed *feed, enum form form)
{
	json_t *item = json_object();

	set(item, "name", json_stringn(feed->name.data, feed->name.size));
	set_bytes(item, "prefix", form, feed->prefix);
	set(item, "home", feed->home[0] != '\0' ? json_string(feed->home) : NULL);
	set(item, "consumer", feed->consumer[0] != '\0' ? json_string(feed->consumer) : NULL);
	set(item, "with_existing", json_boolean(feed->with_existing));
	set(item, "max_bytes", json_integer(feed->max_bytes > INT64_MAX ? INT64_MAX : (json_int_t)feed->max_bytes));
	set(item, "state", json_string(feed->state));
	set(item, "lag_bytes", json_integer((json_int_t)feed->lag_bytes));
	set(item, "lag_ms", json_integer((json_int_t)feed->lag_ms));
	set(item, "retention_percent", json_integer(feed->retention_percent));
	return item;
}

/* Adds the backlog in the shards that one node leads, and returns how many those are. */
static uint64_t add_backlog(struct view_feed *feed, uint64_t id, const struct node_status *status)
{
	const json_t *reports = json_object_get(status->json, "feeds");

	for (size_t i = 0; i < json_array_size(reports); i++) {
		const json_t *report = json_array_get(reports, i);

		if (field_u64(report, "id") != id)
			continue;
		feed->lag_bytes += field_u64(report, "lag_bytes");
		if (field_u64(report, "lag_ms") > feed->lag_ms)
			feed->lag_ms = field_u64(report, "lag_ms");
		if (field_u64(report, "retention_percent") > feed->retention_percent)
			feed->retention_percent = (uint32_t)field_u64(report, "retention_percent");
		if (json_is_true(json_object_get(report, "lost")))
			feed->state = "lost";
		return field_u64(report, "shards");
	}
	return 0;
}

static json_t *status_item(
	const struct cluster_map *map, const struct statuses *statuses, const struct feed_definition *definition)
{
	struct view_feed feed = { .name = bytes_text(definition->name),
		.home = definition->home == 0 ? "" : policy_name_of(map, definition->home),
		.consumer = definition->consumer,
		.with_existing = definition->existing,
		.max_bytes = definition->retain_bytes };
	uint64_t policies[MAP_POLICIES_MAX], shards = 0, led = 0, reporting = 0, max_age_us = 0;
	const unsigned policy_count = map_feed_policies(map, definition, policies, MAP_POLICIES_MAX);
	json_t *names = json_array();

	for (unsigned i = 0; i < policy_count; i++) {
		const struct policy *policy = map_policy_find(map, policies[i]);
		uint32_t count;

		if (policy == NULL)
			continue;
		const uint32_t leaderless = statuses_leaderless(statuses, map, policy->id, &count);

		shards += count;
		led += count - leaderless;
		if (max_age_us == 0 || feed_retention_us(policy) < max_age_us)
			max_age_us = feed_retention_us(policy);
		json_array_append_new(names, json_string(policy->name));
	}
	for (uint32_t i = 0; i < statuses->count; i++)
		reporting += add_backlog(&feed, definition->id, &statuses->at[i]);
	if (reporting > led) /* A deposed leader may report a shard too. */
		reporting = led;
	if (feed.state == NULL)
		feed.state = reporting < shards ? "unknown" : "active";
	json_t *item = view_feed(&feed, FORM_UTF8);

	set(item, "prefix", json_null());
	set(item, "prefix_b64", json_null());
	set(item, "policies", names);
	set(item, "shards", json_integer((json_int_t)shards));
	set(item, "shards_reporting", json_integer((json_int_t)reporting));
	set(item, "max_age_s", max_age_us == 0 ? json_null() : json_integer((json_int_t)(max_age_us / 1000000)));
	return item;
}

json_t *feed_status_items(const struct cluster_map *map, const struct statuses *statuses)
{
	json_t *items = json_array();

	for (uint32_t i = 0; i < map->feed_count; i++)
		json_array_append_new(items, status_item(map, statuses, &map->feeds[i]));
	return items;
}

bool feed_may_have_subject(const struct feed_definition *feed, const struct map_binding *binding, struct bytes name)
{
	const struct bytes prefix = map_feed_prefix(feed);

	if (binding->subject == SUBJECT_BY_TAG) /* Any text may precede the tag. */
		return map_feed_overlaps(feed, bytes_of(binding->prefix, binding->prefix_size));
	return bytes_starts_with(name, prefix) ||
	       (binding->subject == SUBJECT_BY_SEGMENT && bytes_starts_with(prefix, name) &&
		       feed->prefix[name.size] == '/');
}

json_t *feed_brief_item(const struct cluster_map *map, const struct feed_definition *feed)
{
	return json_pack("{ss ss? ss? so}", "name", feed->name, "policy",
		feed->home != 0 ? policy_name_of(map, feed->home) : NULL, "consumer",
		feed->consumer[0] != '\0' ? feed->consumer : NULL, "created_at", json_time_us(feed->created_us));
}

static void advise_if_stranded(const struct cluster_map *map, const struct feed_definition *feed, json_t *items)
{
	const char *region = feed_consumer_region(feed);

	if (!map->access.settings.enabled || region[0] == '\0' || map_region_find(map, region) != NULL ||
		map_region_was_removed(map, region))
		return;
	json_array_append_new(items, json_pack("{sssososo}", "urgency", "soon", "what",
					     json_sprintf("nobody can read feed %s", feed->name), "why",
					     json_sprintf("it belongs to %s, and the cluster has no region %s; "
							  "erasures do not reach the downstream copy",
						     feed->consumer, region),
					     "do",
					     json_sprintf("add that region; or run `domctl feed delete %s`, empty the "
							  "downstream copy, and create the "
							  "feed again with --with-existing",
						     feed->name)));
}

void feed_findings_advise(const struct cluster_map *map, const struct statuses *statuses, json_t *items)
{
	for (const struct feed_definition *at = map->feeds; at < map->feeds + map->feed_count; at++) {
		struct view_feed feed = { .state = NULL };

		for (uint32_t i = 0; i < statuses->count; i++)
			add_backlog(&feed, at->id, &statuses->at[i]);
		if (feed.state == NULL) {
			advise_if_stranded(map, at, items);
			continue;
		}
		json_array_append_new(items,
			json_pack("{sssossso}", "urgency", "soon", "what",
				json_sprintf("feed %s has lost events", at->name), "why",
				"its consumer gets no more changes, so the downstream copy is out of date and may "
				"keep erased data",
				"do",
				json_sprintf("run `domctl feed delete %s`, empty the downstream copy, and create the "
					     "feed again with --with-existing",
					at->name)));
	}
}

json_t *view_feed_event(const struct view_feed_event *event, enum form key, enum form value)
{
	const struct view_change *change = &event->change;
	const bool of_key = change->gone || strcmp(event->event, "put") == 0, is_mark = change->key.size == 0;
	const struct bytes subject = of_key ? event->subject : change->key;
	json_t *item = of_key ? view_change(change, key, value) : json_object();

	set(item, "event", json_string(event->event));
	if (subject.size > 0)
		set_bytes(item, "subject", key, subject);
	if (!of_key) {
		set(item, "version", json_id(change->version));
		set(item, "written_at", json_time_us(change->version >> 12));
	}
	if (!is_mark)
		set(item, "home", json_string(event->home));
	if (event->position != 0)
		set(item, "position", json_id(event->position));
	if (event->generation != 0)
		set(item, "generation", json_id(event->generation));
	return item;
}
