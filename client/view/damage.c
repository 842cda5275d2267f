/* See damage.h. */
#include "client/view/damage.h"

#include <string.h>

#include "client/view/json.h"
#include "client/view/names.h"
#include "wire/message.h"

static const char KEPT_FILES[] =
	"the copy's old files are kept until the acknowledgement, or until an erasure needs them gone";

static bool is_mismatch(const json_t *record)
{
	return strcmp(field_text(record, "cause"), "mismatch") == 0;
}

static bool is_set(const json_t *record, const char *name)
{
	return json_is_true(json_object_get(record, name));
}

static const char *cause_phrase(const char *cause)
{
	static const struct {
		const char *cause, *phrase;
	} known[] = {
		{ "corrupt", "corrupt data in" },
		{ "unreadable", "a read error in" },
		{ "write_failed", "a failed write to" },
		{ "mismatch", "rows that differ from the other copies in" },
	};

	for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
		if (strcmp(known[i].cause, cause) == 0)
			return known[i].phrase;
	}
	return "damage in";
}

/* Such as "a read error in the replica of shard 7". */
static json_t *summary_of(const json_t *record)
{
	const char *phrase = cause_phrase(field_text(record, "cause"));
	const char *part = field_text(record, "part");

	if (field_u64(record, "shard") == META_GROUP)
		return json_sprintf("%s the replica of meta", phrase);
	if (field_u64(record, "shard") != 0)
		return json_sprintf("%s the replica of shard %s", phrase, field_text(record, "shard"));
	if (strcmp(part, "access_log") == 0)
		return json_sprintf("%s an access log", phrase);
	return json_sprintf(
		"%s %s %s", phrase, strcmp(part, "file") == 0 || strcmp(part, "replica") == 0 ? "a" : "the", part);
}

json_t *damage_items(const json_t *status)
{
	json_t *items = json_array();
	const json_t *record;
	size_t at;

	json_array_foreach(field_of(status, "damage.records"), at, record)
	{
		const uint64_t shard = field_u64(record, "shard");
		json_t *item = json_object();

		set(item, "id", json_id(field_u64(record, "id")));
		set(item, "found_at", json_time_us(field_u64(record, "found_us")));
		set(item, "part", json_string(field_text(record, "part")));
		set(item, "cause", json_string(field_text(record, "cause")));
		set(item, "shard", shard == 0 ? json_null() : json_id(shard));
		set(item, "summary", summary_of(record));
		set(item, "detail", json_string(field_text(record, "detail")));
		set(item, "repaired", json_boolean(is_set(record, "repaired")));
		set(item, "acknowledged", json_boolean(is_set(record, "acknowledged")));
		json_array_append_new(items, item);
	}
	return items;
}

/* Takes over the three texts. */
static void add_finding(json_t *what, json_t *why, json_t *fix, json_t *items)
{
	json_array_append_new(items, json_pack("{sssososo}", "urgency", "soon", "what", what, "why", why, "do", fix));
}

static void advise_mismatch(const char *label, const json_t *item, json_t *items)
{
	add_finding(json_sprintf("the copy of shard %s on node %s was outvoted or not chosen, and %s",
			    field_text(item, "shard"), label,
			    is_set(item, "repaired") ? "was replaced" : "is being replaced"),
		json_sprintf("at %s: %s; %s", field_text(item, "found_at"), field_text(item, "detail"), KEPT_FILES),
		json_sprintf("if a backup is suspect, take a new one with `domctl backup create --full`; if the copy "
			     "differed, test the node's memory and disk; read the old files if the other copies may be "
			     "wrong (docs/operations/cluster-check.md); then run `domctl node acknowledge %s`",
			label),
		items);
}

static void advise_node(const char *label, const json_t *status, json_t *items)
{
	json_t *records = damage_items(status);
	unsigned long long count = field_u64(status, "damage.omitted");
	const json_t *item, *latest = NULL;
	unsigned unrepaired = 0;
	size_t at;

	json_array_foreach(records, at, item)
	{
		if (is_set(item, "acknowledged"))
			continue;
		if (is_mismatch(item)) {
			advise_mismatch(label, item, items);
			continue;
		}
		count++;
		unrepaired += !is_set(item, "repaired");
		latest = item;
	}
	if (count > 0)
		add_finding(json_sprintf("node %s has %s damage on its disk", label,
				    unrepaired == 0 && latest != NULL ? "repaired" : "found"),
			latest == NULL
				? json_sprintf("%llu more records do not fit into its list", count)
				: json_sprintf(
					  "%llu unacknowledged record%s, %u not repaired; the latest, at %s: %s (%s)",
					  count, count == 1 ? "" : "s", unrepaired, field_text(latest, "found_at"),
					  field_text(latest, "summary"), field_text(latest, "detail")),
			json_sprintf(
				"check the disk's health and the kernel log, and replace the disk if it is failing; "
				"then run `domctl node acknowledge %s`",
				label),
			items);
	json_decref(records);
}

void damage_advise(const struct cluster_map *map, const struct statuses *statuses, json_t *items)
{
	char label[PLACE_TEXT_MAX];

	for (const struct node_status *status = statuses->at; status < statuses->at + statuses->count; status++) {
		node_label(map, status->node, label);
		advise_node(label, status->json, items);
	}
}
