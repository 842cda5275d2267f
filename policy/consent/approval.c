/* See approval.h. */
#include "policy/consent/approval.h"

#include <assert.h>
#include <string.h>

#include "base/operator_name.h"
#include "policy/consent/holdings.h"
#include "policy/map/reach.h"

static uint64_t sequence_of(const struct cluster_map *map)
{
	return map->signed_rules.seal->statement.sequence;
}

struct bytes approval_signed_text(
	const uint8_t cluster[16], const struct consent_record *approval, struct approval_text *text)
{
	struct packer packer;

	pack_init(&packer, text->data, sizeof(text->data));
	pack_text(&packer, "domicile owner approval 1");
	pack_raw(&packer, cluster, 16);
	pack_u64(&packer, approval->sequence);
	pack_text(&packer, approval->region.text);
	pack_raw(&packer, approval->holdings, sizeof(approval->holdings));
	assert(!packer.overflow);
	return pack_result(&packer);
}

struct consent_record approval_of(
	const struct cluster_map *current, const struct cluster_map *approved, const char *owner)
{
	struct consent_record approval = { .kind = CONSENT_APPROVAL, .sequence = sequence_of(current) };
	const bool parsed = place_parse(owner, &approval.region, NULL);

	assert(parsed);
	holdings_digest(approved, owner, HOLDINGS_NOW, approval.holdings[HOLDINGS_NOW]);
	holdings_digest(approved, owner, HOLDINGS_SETTLED, approval.holdings[HOLDINGS_SETTLED]);
	return approval;
}

/* A2: the signer is an operator of the region. Its CA is the one that the verifier already trusts, since `after` could
 * pin any. */
static const char *signer_flaw(
	const struct cluster_map *before, const struct consent_record *approval, const struct rules_verifier *verifier)
{
	const struct map_region *region = map_region_at(before, approval->region.text);
	struct approval_text text;
	struct signer_identity signer;

	if (verifier->check == NULL ||
		!verifier->check(&approval->signature, approval_signed_text(before->cluster, approval, &text), &signer))
		return "its signature is invalid";
	if (!operator_name_is(signer.name) || strcmp(signer.place, approval->region.text) != 0 ||
		strcmp(signer.cluster, before->name) != 0)
		return "it is not signed by an operator of that region";
	if (region == NULL || !map_authority_counts(before, region, signer.issuer_key))
		return "its certificate is not from that region's CA";
	if (verifier->refuses_signer != NULL &&
		verifier->refuses_signer(verifier->arg, &approval->signature, &signer) != NULL)
		return "its certificate is revoked or has expired";
	return NULL;
}

static bool has_approved_holdings(const struct cluster_map *map, const struct consent_record *approval)
{
	uint8_t holdings[SHA256_SIZE];

	holdings_digest(map, approval->region.text, HOLDINGS_NOW, holdings);
	if (memcmp(holdings, approval->holdings[HOLDINGS_NOW], sizeof(holdings)) == 0 ||
		memcmp(holdings, approval->holdings[HOLDINGS_SETTLED], sizeof(holdings)) == 0)
		return true;
	if (!signed_rules_required(&map->signed_rules)) /* Then nobody has checked its moves. */
		return false;
	holdings_digest(map, approval->region.text, HOLDINGS_AS_SIGNED, holdings);
	return memcmp(holdings, approval->holdings[HOLDINGS_NOW], sizeof(holdings)) == 0;
}

/* A3: an approval is not older than the rules that were last verified, so it cannot be replayed. A4: the map has the
 * holdings that were approved. Those leave out access rights and unrelated policies. */
const char *approval_flaw(const struct cluster_map *before, const struct cluster_map *after,
	const struct consent_record *approval, const struct rules_verifier *verifier)
{
	assert(approval->kind == CONSENT_APPROVAL);
	if (approval->sequence < sequence_of(before) || approval->sequence > sequence_of(after)) /* A3 */
		return "it was made against other rules";
	if (!has_approved_holdings(after, approval)) /* A4 */
		return "it approves another outcome";
	return signer_flaw(before, approval, verifier);
}

region_set approvals_missing(const struct cluster_map *before, const struct cluster_map *after, region_set required,
	const struct rules_verifier *verifier)
{
	struct consent_record record;

	for (struct consent_cursor cursor = { 0 }; required != 0 && consent_next(&after->consent, &cursor, &record);) {
		const struct map_region *region =
			record.kind == CONSENT_APPROVAL ? map_region_at(before, record.region.text) : NULL;
		const region_set bit = region != NULL ? (region_set)1 << (region - before->regions) : 0;

		if ((required & bit) != 0 && approval_flaw(before, after, &record, verifier) == NULL)
			required &= ~bit;
	}
	return required;
}

/* A5: rules with owners stay signed. */
static bool check_owners(const struct cluster_map *map, const struct policy *policy, struct rules_verdict *verdict)
{
	if (policy->owners.count > 0 && !signed_rules_required(&map->signed_rules)) /* A5 */
		return rules_reject(verdict, RULES_CONSENT,
			RULES_REASON("policy ", policy->name, " has owners, so the rules must stay signed"));
	for (unsigned i = 0; i < policy->owners.count; i++) {
		if (map_region_at(map, policy->owners.at[i].text) == NULL && !policy_outlives_owners(map, policy))
			return rules_reject(verdict, RULES_CONSENT,
				RULES_REASON("owner ", policy->owners.at[i].text, " of policy ", policy->name,
					" is not a registered region"));
	}
	return true;
}

/* A place must have one region, or it would get the tags and CA of whichever is listed first. */
static bool check_regions(const struct cluster_map *map, struct rules_verdict *verdict)
{
	for (uint32_t i = 0; i < map->region_count; i++) {
		for (uint32_t j = 0; j < i; j++) {
			if (regions_overlap(&map->regions[i], &map->regions[j]))
				return rules_reject(verdict, RULES_CONSENT,
					RULES_REASON("region ", map->regions[i].site.place.text, " overlaps another"));
		}
	}
	return true;
}

bool consent_check_form(
	const struct cluster_map *before, const struct cluster_map *after, struct rules_verdict *verdict)
{
	for (uint32_t i = 0; i < after->policy_count; i++) {
		if (!check_owners(after, &after->policies[i], verdict))
			return false;
	}
	if (!check_regions(after, verdict))
		return false;
	/* Another secret would give other keys to the exact bindings. */
	return !map_has_owned_policy(before) ||
	       memcmp(before->hash_secret, after->hash_secret, sizeof(after->hash_secret)) == 0 ||
	       rules_reject(verdict, RULES_CONSENT, RULES_REASON("the hash secret of exact bindings was replaced"));
}

static void describe_first(void *arg, const struct widening *widening)
{
	struct text *text = arg;

	if (text->size == 0)
		widening_describe(widening, text);
}

bool consent_check_removed_owners(
	const struct cluster_map *before, const struct cluster_map *after, struct rules_verdict *verdict)
{
	char widening[sizeof(verdict->reason)];
	struct text text;

	text_init(&text, widening, sizeof(widening));
	return !widenings_lack_owner(before, after, describe_first, &text) ||
	       rules_reject(verdict, RULES_CONSENT,
		       RULES_REASON("an owner that was removed would have to approve this: ", widening));
}

/* The check also runs when a move changes state under one statement. Otherwise an administrator could sign a move
 * that looks abandoned at first, and let meta's leader finish it later. */
static bool has_same_rules(const struct cluster_map *before, const struct cluster_map *after)
{
	bool same = sequence_of(before) == sequence_of(after);

	for (uint32_t i = 0; same && i < after->signed_rules.move_count; i++) {
		const struct rules_move *move = &after->signed_rules.moves[i];

		same = rules_move_state(before, move) == rules_move_state(after, move);
	}
	return same;
}

/* A1: a map that widens an owned policy needs an approval from every owner concerned. */
bool consent_verify(const struct cluster_map *before, const struct cluster_map *after,
	const struct rules_verifier *verifier, struct rules_verdict *verdict)
{
	char names[sizeof(verdict->reason)];
	struct text text;

	/* Clients skip too many statements to follow approvals. */
	if (verifier->client || has_same_rules(before, after))
		return true;
	if (!consent_check_form(before, after, verdict))
		return false;
	if (!consent_check_removed_owners(before, after, verdict))
		return false;
	const region_set missing =
		approvals_missing(before, after, widenings_find(before, after, NULL, NULL), verifier);

	if (missing == 0) /* A1 */
		return true;
	text_init(&text, names, sizeof(names));
	region_set_describe(before, missing, &text);
	return rules_reject(verdict, RULES_CONSENT,
		RULES_REASON("the rules widen an owned policy without the approval of ", names));
}

void region_set_describe(const struct cluster_map *map, region_set regions, struct text *text)
{
	const char *separator = "";

	for (uint32_t i = 0; i < map->region_count; i++) {
		if ((regions >> i & 1) == 0)
			continue;
		text_add(text, separator);
		text_add(text, map->regions[i].name);
		separator = ", ";
	}
}

struct waiting_proposals proposals_waiting(const struct cluster_map *map)
{
	struct waiting_proposals waiting = { 0 };
	struct consent_record record;

	for (struct consent_cursor cursor = { 0 }; consent_next(&map->consent, &cursor, &record);) {
		if (record.kind != CONSENT_PROPOSAL || record.sequence != map->signed_rules.seal->statement.sequence)
			continue;
		if (waiting.count++ == 0) /* Records are stored oldest first. */
			waiting.oldest_us = record.proposed_us;
	}
	return waiting;
}
