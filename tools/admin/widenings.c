/* See widenings.h. */
#include "tools/admin/widenings.h"

#include <stdio.h>

#include "client/view/json.h"
#include "policy/consent/approval.h"
#include "policy/consent/reach.h"
#include "wire/signature.h"

struct collector {
	const struct cluster_map *after;
	json_t *list, *seen;
};

static void add_hex(struct text *text, const char *label, struct bytes bytes)
{
	char hex[2 * SHA256_SIZE + 1];

	hex_encode(hex, sizeof(hex), bytes);
	text_add(text, label);
	text_add(text, hex);
}

/* A name alone does not tell an approver whose CA or bucket it is. */
static void add_identity(const struct cluster_map *after, const struct widening *widening, struct text *text)
{
	const struct backup_target *target =
		widening->kind == WIDENS_BACKUP ? backup_target_by_name(&after->backup, widening->where) : NULL;
	const struct map_region *region =
		widening->kind == WIDENS_AUTHORITY ? map_region_find(after, widening->where) : NULL;
	char url[4 * BACKUP_TARGET_URL_MAX];

	if (target != NULL) {
		text_escape(url, sizeof(url), bytes_text(target->url));
		text_add(text, " (");
		text_add(text, url);
		text_add(text, ", declared to be in ");
		text_add(text, target->place.text);
		add_hex(text, ", key ", bytes_of(target->fingerprint, sizeof(target->fingerprint)));
		text_add(text, ")");
	} else if (region != NULL) {
		const bool next = region->successor.authority.ca_size != 0;

		add_hex(text, " (key SHA-256 ",
			bytes_of(next ? region->successor.authority.spki_sha256 : region->spki_sha256, SHA256_SIZE));
		text_add(text, ")");
	}
}

static void collect(void *arg, const struct widening *widening)
{
	struct collector *collector = arg;
	char line[4096];
	struct text text;

	text_init(&text, line, sizeof(line));
	widening_describe(widening, &text);
	add_identity(collector->after, widening, &text);
	if (json_object_get(collector->seen, line) != NULL)
		return;
	json_t *item = json_object();

	set(collector->seen, line, json_true());
	set(item, "policy", json_string(widening->policy->name));
	set(item, "kind", json_string(widening_kind_name(widening->kind)));
	set(item, "where", json_string(widening->where));
	set(item, "text", json_string(line));
	json_array_append_new(collector->list, item);
}

region_set widenings_set(json_t *item, const struct cluster_map *before, const struct cluster_map *after)
{
	struct collector collector = { after, json_array(), json_object() };
	const region_set owners = after != NULL ? widenings_find(before, after, collect, &collector) : 0;

	json_decref(collector.seen);
	set(item, "widens", collector.list);
	set(item, "owners", region_names(before, owners));
	return owners;
}

void widenings_print(const json_t *item)
{
	const json_t *list = json_object_get(item, "widens");

	for (size_t i = 0; i < json_array_size(list); i++)
		printf("  %s\n", field_text(json_array_get(list, i), "text"));
}

void widenings_print_plan(const json_t *item)
{
	const json_t *owners = json_object_get(item, "owners");

	if (json_array_size(owners) == 0)
		return;
	printf("needs approval by ");
	print_names(owners);
	printf(":\n");
	widenings_print(item);
}

void approvals_print(const struct cluster_map *map, const struct policy *policy)
{
	struct consent_record record, proposal;
	struct signer_identity signer;
	struct approval_text text;

	for (struct consent_cursor cursor = { 0 }; consent_next(&map->consent, &cursor, &record);) {
		if (record.kind == CONSENT_APPROVAL && policy_is_owned_by(policy, record.region.text) &&
			!consent_find_proposal(&map->consent, &record.proposal, &proposal) &&
			signature_check(&record.signature, approval_signed_text(map->cluster, &record, &text), &signer))
			printf("latest approval for %s: by %s, at rules sequence %llu\n", record.region.text,
				signer.name, (unsigned long long)record.sequence);
	}
}

json_t *region_names(const struct cluster_map *map, region_set regions)
{
	json_t *names = json_array();

	for (uint32_t i = 0; i < map->region_count; i++) {
		if (regions >> i & 1)
			json_array_append_new(names, json_string(map->regions[i].name));
	}
	return names;
}

void print_names(const json_t *names)
{
	for (size_t i = 0; i < json_array_size(names); i++)
		printf("%s%s", i == 0 ? "" : ", ", json_string_value(json_array_get(names, i)));
}
