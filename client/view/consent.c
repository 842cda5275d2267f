/* See client/view/consent.h. */
#include "client/view/consent.h"

#include "client/view/json.h"
#include "policy/consent/approval.h"
#include "policy/map/reach.h"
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
	set(item, "kind", json_string(widening_kind_name(widening)));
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

json_t *region_names(const struct cluster_map *map, region_set regions)
{
	json_t *names = json_array();

	for (uint32_t i = 0; i < map->region_count; i++) {
		if (regions >> i & 1)
			json_array_append_new(names, json_string(map->regions[i].name));
	}
	return names;
}

static json_t *proposer_of(const struct cluster_map *map, const struct change *change)
{
	struct rules_text text;
	struct signer_identity signer;

	if (!signature_check(
		    &change->signature, rules_signed_text(map->cluster, change->signed_digest, &text), &signer) ||
		!signer.admin || !map_authority_counts(map, NULL, signer.issuer_key))
		return json_null();
	return json_string(signer.name);
}

json_t *proposal_item(
	const struct cluster_map *map, const struct consent_record *proposal, const struct proposal_outcome *outcome)
{
	static const char outdated[] = "the rules have changed since; its proposer must run the command again";
	const struct rules_verifier verifier = { .check = signature_check };
	char id[PROPOSAL_ID_TEXT_SIZE];
	json_t *item = json_object();
	const region_set owners = widenings_set(item, map, outcome->after);

	set(item, "id", json_string(proposal_id_text(&proposal->proposal, id)));
	if (outcome->after != NULL) {
		set(item, "state", json_string("waiting"));
		set(item, "detail", json_null());
	} else {
		set(item, "state", json_string(outcome->obstacle != NULL ? "blocked" : "outdated"));
		set(item, "detail", json_string(outcome->obstacle != NULL ? outcome->obstacle : outdated));
	}
	set(item, "proposer", proposer_of(map, outcome->change));
	set(item, "proposed_at", json_time_us(proposal->proposed_us));
	set(item, "waiting_for",
		region_names(
			map, outcome->after != NULL ? approvals_missing(map, outcome->after, owners, &verifier) : 0));
	return item;
}

json_t *approval_items(const struct cluster_map *map, const struct policy *policy)
{
	struct consent_record record, proposal;
	struct signer_identity signer;
	struct approval_text text;
	json_t *items = json_array();

	for (struct consent_cursor cursor = { 0 }; consent_next(&map->consent, &cursor, &record);) {
		if (record.kind == CONSENT_APPROVAL && policy_is_owned_by(policy, record.region.text) &&
			!consent_find_proposal(&map->consent, &record.proposal, &proposal) &&
			signature_check(&record.signature, approval_signed_text(map->cluster, &record, &text), &signer))
			json_array_append_new(items, json_pack("{sssssI}", "region", record.region.text, "signer",
							     signer.name, "sequence", (json_int_t)record.sequence));
	}
	return items;
}
