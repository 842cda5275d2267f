/* See encryption.h. A verdict is good only on evidence: a field that a report lacks never counts as zero. */
#include "client/view/encryption.h"

#include <string.h>

#include "client/view/json.h"
#include "client/view/names.h"

static const uint64_t MEASUREMENT_AGE_MAX_US = 120 * 1000000ULL; /* An idle node measures once a minute. */

static const struct {
	const char *name, *detail;
} verdicts[] = {
	[ENCRYPTION_DONE] = { "encrypted", NULL },
	[ENCRYPTION_NO_DATA] = { "no-data", NULL },
	[ENCRYPTION_REWRITING] = { "rewriting", "files are still in plain text or under an older key" },
	[ENCRYPTION_OVERDUE] = { "overdue", "files were not rewritten within encryption.rewrite_within" },
	[ENCRYPTION_LEAVING] = { "leaving", "the node does not encrypt, and may still have data of the policy" },
	[ENCRYPTION_WAITING] = { "waiting",
		"the node has not started to encrypt; it needs its key and feature level 3" },
	[ENCRYPTION_UNMEASURED] = { "unmeasured", "the node has no current measurement of its files" },
	[ENCRYPTION_KEY_UNREACHABLE] = { "key-unreachable", "a key service does not answer" },
	[ENCRYPTION_LOCKED] = { "locked", "a key is unavailable, so its replicas are closed" },
	[ENCRYPTION_OFF] = { "off", "the node does not encrypt; set encryption.key in its configuration" },
	[ENCRYPTION_UNSUPPORTED] = { "unsupported", "the node runs an older release, which cannot encrypt" },
	[ENCRYPTION_NO_ANSWER] = { "unknown", "the node did not answer" },
};

struct byte_counts {
	uint64_t all, older, plain;
};

/* What a report says about the data in question. */
struct findings {
	const struct cluster_map *map;
	const struct policy *policy; /* NULL: all data. */
	const struct encryption_report *report;
	json_t *outer_keys, *policies, *replicas;
	struct byte_counts bytes;
	uint64_t newest_key_us;
	bool has_copy; /* It lists a replica that is not a witness. */
	bool locked, key_unreachable;
	const char *key_error; /* Of the key that decides the verdict; may be NULL. */
};

static bool field_is(const json_t *object, const char *name, const char *text)
{
	return strcmp(field_text(object, name), text) == 0;
}

static json_t *text_field(const json_t *object, const char *name)
{
	return field_text(object, name)[0] != '\0' ? json_string(field_text(object, name)) : json_null();
}

static json_t *time_field(const json_t *object, const char *name)
{
	return json_time_us(field_u64(object, name));
}

static struct byte_counts counts_of(const json_t *object)
{
	return (struct byte_counts){ field_u64(object, "bytes"), field_u64(object, "older_bytes"),
		field_u64(object, "plain_bytes") };
}

static void set_counts(json_t *item, struct byte_counts counts, bool known)
{
	set(item, "bytes", known ? json_integer((json_int_t)counts.all) : json_null());
	set(item, "older_bytes", known ? json_integer((json_int_t)counts.older) : json_null());
	set(item, "plain_bytes", known ? json_integer((json_int_t)counts.plain) : json_null());
}

static bool concerns(const struct findings *findings, const json_t *entry)
{
	return findings->policy == NULL || field_u64(entry, "policy_id") == findings->policy->id;
}

/* The fields that policies and replicas share. */
static json_t *protection_item(struct findings *findings, const json_t *entry)
{
	json_t *item = json_object();

	set(item, "policy", text_field(entry, "policy"));
	set(item, "policy_id", json_id(field_u64(entry, "policy_id")));
	set(item, "outer_key", text_field(entry, "outer_key"));
	set(item, "data_key", text_field(entry, "data_key"));
	set(item, "state", text_field(entry, "state"));
	findings->locked |= field_is(entry, "state", "locked");
	return item;
}

static void take_policies(struct findings *findings)
{
	const json_t *entry;
	size_t at;

	json_array_foreach(json_object_get(findings->report->json, "policies"), at, entry)
	{
		if (!concerns(findings, entry))
			continue;
		json_t *item = protection_item(findings, entry);

		set(item, "created_at", time_field(entry, "created_at"));
		set(item, "older_keys", json_integer((json_int_t)field_u64(entry, "older_keys")));
		json_array_append_new(findings->policies, item);
		/* A key from a time when the clock was ahead would outdate every measurement. */
		const uint64_t created_us = field_u64(entry, "created_at");
		if (created_us > findings->newest_key_us &&
			created_us <= field_u64(findings->report->json, "reported_at"))
			findings->newest_key_us = created_us;
	}
}

static bool is_witness(const struct findings *findings, uint64_t id)
{
	const struct map_shard *shard = map_shard_find(findings->map, id);
	const struct map_replica *replica =
		shard != NULL ? map_replica_on(shard->replicas, shard->replica_count, findings->report->node->id)
			      : NULL;

	return replica != NULL && replica->role == ROLE_WITNESS;
}

static void subtract(uint64_t *total, uint64_t part)
{
	*total -= part < *total ? part : *total;
}

/* Policies share the journal, so all that lies outside the replicas of other policies counts for this one. */
static void take_replicas(struct findings *findings)
{
	const json_t *entry;
	size_t at;

	findings->bytes = counts_of(findings->report->json);
	json_array_foreach(json_object_get(findings->report->json, "replicas"), at, entry)
	{
		const struct byte_counts counts = counts_of(entry);

		if (!concerns(findings, entry)) {
			subtract(&findings->bytes.all, counts.all);
			subtract(&findings->bytes.older, counts.older);
			subtract(&findings->bytes.plain, counts.plain);
			continue;
		}
		const bool witness = is_witness(findings, field_u64(entry, "shard"));
		json_t *item = protection_item(findings, entry);

		set(item, "shard", json_id(field_u64(entry, "shard")));
		if (witness && field_is(entry, "state", "serving")) /* Its plain bytes are no keys or values. */
			set(item, "state", json_string("witness"));
		set_counts(item, counts, true);
		json_array_append_new(findings->replicas, item);
		findings->has_copy |= !witness;
	}
}

static void take_outer_keys(struct findings *findings)
{
	const char *own = field_text(json_array_get(findings->policies, 0), "outer_key");
	const json_t *entry;
	size_t at;

	json_array_foreach(json_object_get(findings->report->json, "outer_keys"), at, entry)
	{
		if (findings->policy != NULL && !field_is(entry, "name", own))
			continue;
		const bool locked = field_is(entry, "state", "locked"),
			   available = field_is(entry, "state", "available");
		json_t *item = json_object();

		set(item, "name", text_field(entry, "name"));
		set(item, "state", text_field(entry, "state"));
		set(item, "error", text_field(entry, "error"));
		set(item, "checked_at", time_field(entry, "checked_at"));
		set(item, "locks_at", time_field(entry, "locks_at"));
		set(item, "wrapped_at", time_field(entry, "wrapped_at"));
		json_array_append_new(findings->outer_keys, item);
		if (locked || (!available && !findings->locked))
			findings->key_error = field_text(entry, "error");
		findings->locked |= locked;
		findings->key_unreachable |= !available;
	}
}

/* How many replicas the map expects on the node. */
static size_t expected_replicas(const struct findings *findings)
{
	const struct cluster_map *map = findings->map;
	uint32_t count = map->shard_count;
	const struct map_shard *shards =
		findings->policy != NULL ? map_shards_of(map, findings->policy->id, &count) : map->shards;
	size_t expected = 0;

	for (uint32_t i = 0; i < count; i++)
		expected +=
			map_replica_on(shards[i].replicas, shards[i].member_count, findings->report->node->id) != NULL;
	return expected;
}

/* All times are on the node's own clock. */
static bool is_measured(const struct findings *findings)
{
	const json_t *json = findings->report->json;
	const uint64_t measured_us = field_u64(json, "measured_at"), now_us = field_u64(json, "reported_at");

	if (measured_us == 0 || now_us == 0 || measured_us < findings->newest_key_us ||
		now_us > measured_us + MEASUREMENT_AGE_MAX_US)
		return false;
	return json_is_integer(json_object_get(json, "older_bytes")) &&
	       json_is_integer(json_object_get(json, "plain_bytes")) &&
	       json_array_size(findings->replicas) + field_u64(json, "replicas_omitted") >= expected_replicas(findings);
}

/* A removed replica leaves records in the journal until it is purged. Reports do not say whose it was. */
static bool may_have_remains(const struct findings *findings)
{
	struct site site;

	return field_u64(findings->report->json, "purges_pending") > 0 &&
	       map_site(findings->map, &findings->report->node->place, &site) &&
	       policy_may_store(findings->policy, &site);
}

static enum encryption_verdict verdict_without_keys(const struct findings *findings)
{
	const struct encryption_report *report = findings->report;
	const enum encryption_verdict plain =
		field_is(report->json, "state", "waiting") ? ENCRYPTION_WAITING : ENCRYPTION_OFF;

	if (findings->policy == NULL)
		return plain;
	if (findings->has_copy || map_node_has_copy(findings->map, findings->policy->id, report->node->id))
		return findings->policy->encrypted ? ENCRYPTION_LEAVING : plain;
	if (!is_measured(findings))
		return ENCRYPTION_UNMEASURED;
	return may_have_remains(findings) ? ENCRYPTION_LEAVING : ENCRYPTION_NO_DATA;
}

static enum encryption_verdict verdict_of(const struct findings *findings)
{
	const json_t *json = findings->report->json;

	if (json == NULL)
		return findings->report->unsupported ? ENCRYPTION_UNSUPPORTED : ENCRYPTION_NO_ANSWER;
	if (!field_is(json, "state", "on"))
		return verdict_without_keys(findings);
	if (findings->locked)
		return ENCRYPTION_LOCKED;
	if (findings->key_unreachable)
		return ENCRYPTION_KEY_UNREACHABLE;
	if (!is_measured(findings))
		return ENCRYPTION_UNMEASURED;
	if (findings->policy != NULL &&
		json_array_size(findings->policies) + json_array_size(findings->replicas) == 0 &&
		!may_have_remains(findings))
		return ENCRYPTION_NO_DATA;
	if (findings->bytes.older == 0 && findings->bytes.plain == 0)
		return ENCRYPTION_DONE;
	const uint64_t deadline_us = field_u64(json, "rewrite_deadline");

	return deadline_us != 0 && deadline_us < field_u64(json, "reported_at") ? ENCRYPTION_OVERDUE
										: ENCRYPTION_REWRITING;
}

static json_t *detail_of(const struct findings *findings, enum encryption_verdict verdict)
{
	const char *cause = NULL;

	if (verdict == ENCRYPTION_NO_ANSWER)
		cause = findings->report->why;
	else if (verdict == ENCRYPTION_LOCKED || verdict == ENCRYPTION_KEY_UNREACHABLE || verdict == ENCRYPTION_WAITING)
		cause = findings->key_error;
	if (cause != NULL && cause[0] != '\0')
		return json_sprintf("%s: %s", verdicts[verdict].detail, cause);
	return verdicts[verdict].detail != NULL ? json_string(verdicts[verdict].detail) : json_null();
}

json_t *encryption_item(const struct cluster_map *map, const struct policy *policy,
	const struct encryption_report *report, enum encryption_verdict *verdict)
{
	struct findings findings = { map, policy, report, json_array(), json_array(), .replicas = json_array() };
	json_t *item = json_object();
	char label[PLACE_TEXT_MAX];

	take_policies(&findings);
	take_replicas(&findings);
	take_outer_keys(&findings);
	*verdict = verdict_of(&findings);
	if (*verdict == ENCRYPTION_NO_DATA)
		findings.bytes = (struct byte_counts){ 0 };
	node_label(map, report->node->id, label);
	set(item, "node", json_id(report->node->id));
	set(item, "label", json_string(label));
	set(item, "place", json_string(report->node->place.text));
	set(item, "state", text_field(report->json, "state"));
	set(item, "verdict", json_string(verdicts[*verdict].name));
	set(item, "detail", detail_of(&findings, *verdict));
	set_counts(item, findings.bytes, field_u64(report->json, "measured_at") != 0);
	set(item, "measured_at", time_field(report->json, "measured_at"));
	set(item, "rewrite_deadline",
		findings.bytes.older + findings.bytes.plain > 0 ? time_field(report->json, "rewrite_deadline")
								: json_null());
	set(item, "outer_keys", findings.outer_keys);
	set(item, "policies", findings.policies);
	set(item, "replicas", findings.replicas);
	set(item, "replicas_omitted", json_integer((json_int_t)field_u64(report->json, "replicas_omitted")));
	return item;
}

json_t *encryption_items(const struct cluster_map *map, const struct statuses *statuses)
{
	json_t *items = json_array();

	for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++) {
		const struct node_status *status = statuses_node(statuses, node->id);
		const struct encryption_report report = { .node = node,
			.json = status != NULL ? json_object_get(status->json, "encryption") : NULL,
			.unsupported = status != NULL && status->json != NULL,
			.why = status != NULL ? status->why : NULL };
		enum encryption_verdict verdict;

		if (node->state != NODE_GONE)
			json_array_append_new(items, encryption_item(map, NULL, &report, &verdict));
	}
	return items;
}
