/* See meta_consent.h. A region keeps its approval of the last applied proposal, for nodes that missed that change, and
 * one for each pending proposal. */
#include "replication/meta/meta_consent.h"

#include <assert.h>
#include <string.h>

#include "policy/consent/approval.h"
#include "policy/map/reach.h"
#include "replication/meta/meta_internal.h"
#include "replication/meta/meta_proposal.h"

static uint64_t current_sequence(const struct cluster_map *map)
{
	return map->signed_rules.seal->statement.sequence;
}

static bool check_owner(
	const struct cluster_map *map, const struct policy *policy, const char *owner, struct meta_result *result)
{
	if (!map_feature(map, FEATURE_CONSENT))
		return meta_refuse(result, STATUS_CONFLICT, policy->line,
			TEXTS("policy ", policy->name, " has owners, which needs feature level 2"),
			TEXTS("upgrade every node, then run `domctl cluster upgrade finalize`"));
	if (!signed_rules_required(&map->signed_rules))
		return meta_refuse(result, STATUS_CONFLICT, policy->line,
			TEXTS("policy ", policy->name, " has owners, which needs signed rules"),
			TEXTS("run `domctl rules enable` first"));
	return map_region_at(map, owner) != NULL || policy_outlives_owners(map, policy) ||
	       meta_refuse(result, STATUS_INVALID, policy->line,
		       TEXTS("owner ", owner, " of policy ", policy->name, " is not a registered region"),
		       TEXTS("name a region from `domctl region list`"));
}

bool meta_owners_supported(const struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	for (const struct policy *policy = change->policies; policy < change->policies + change->policy_count;
		policy++) {
		/* A restore tries such a policy before it turns signatures on. */
		if (change->dry_run && policy_lacks_owner(map, policy) && policy_outlives_owners(map, policy))
			continue;
		for (unsigned i = 0; i < policy->owners.count; i++) {
			if (!check_owner(map, policy, policy->owners.at[i].text, result))
				return false;
		}
	}
	return true;
}

/* --- proposals --- */

/* Removes the proposal's own record, and with `approvals_too` also those that refer to it. */
static void remove_proposal(struct consent_records *records, struct proposal_id id, bool approvals_too)
{
	struct consent_record record;

	for (struct consent_cursor cursor = { 0 }; consent_next(records, &cursor, &record);) {
		if (proposal_id_equal(&record.proposal, &id) && (approvals_too || record.kind == CONSENT_PROPOSAL))
			consent_remove(records, &cursor);
	}
}

/* An outdated proposal stays listed until the next one is made. Returns true if any was removed. */
static bool remove_outdated(struct cluster_map *map)
{
	struct consent_record record;
	bool removed = false;

	for (struct consent_cursor cursor = { 0 }; consent_next(&map->consent, &cursor, &record);) {
		if (record.kind != CONSENT_PROPOSAL || record.sequence == current_sequence(map))
			continue;
		remove_proposal(&map->consent, record.proposal, true);
		cursor = (struct consent_cursor){ 0 };
		removed = true;
	}
	return removed;
}

static bool refuse_as_waiting(
	const struct cluster_map *map, region_set missing, const struct proposal_id *id, struct meta_result *result)
{
	char names[200], id_text[PROPOSAL_ID_TEXT_SIZE];
	struct text text;

	text_init(&text, names, sizeof(names));
	region_set_describe(map, missing, &text);
	proposal_id_text(id, id_text);
	return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS(META_AWAITS_OWNERS, names, " as proposal ", id_text),
		TEXTS("an operator of each must run `domctl policy approve ", id_text,
			"`; if an owner is lost for good, see `domctl help DOM-O001`"));
}

static bool store_proposal(
	struct cluster_map *map, const struct change *change, struct proposal_id *id, struct meta_result *result)
{
	struct consent_record proposal = {
		.kind = CONSENT_PROPOSAL, .sequence = current_sequence(map), .proposed_us = change->now_us
	};
	struct change lasting = *change;
	struct packer packer;

	lasting.epoch = lasting.plan = 0; /* Replicas may move while it waits. Its signature fixes the rules. */
	lasting.away_count = 0;		  /* The last approval brings its own list. */
	pack_init(&packer, NULL, 0);
	meta_proposal_encode(map, &lasting, &packer);
	uint8_t *space = consent_proposal_space(&map->consent, packer.size);

	if (space == NULL)
		return meta_refuse(result, STATUS_TOO_LARGE, 0,
			TEXTS("owners must approve this change, but at ", meta_number(packer.size).text,
				" bytes it is too large to keep as a proposal (64 KiB)"),
			TEXTS("apply the owned policies from a file of their own"));
	pack_init(&packer, space, packer.size);
	meta_proposal_encode(map, &lasting, &packer);
	proposal.change = pack_result(&packer);
	memcpy(proposal.statement, change->signed_digest, sizeof(proposal.statement));
	*id = proposal_id_of(proposal.change);
	return consent_append(&map->consent, &proposal);
}

bool meta_consent_defer(struct cluster_map *map, const struct cluster_map *draft, const struct change *change,
	signature_check_fn *check, struct meta_result *result)
{
	const struct rules_verifier verifier = { .check = check };
	struct rules_verdict verdict;
	struct consent_record record;
	struct proposal_id id;
	unsigned pending = 0;

	if (!consent_check_removed_owners(map, draft, &verdict))
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS(verdict.reason),
			TEXTS("leave the closed policy, its bindings and the removed region as they are; to add "
			      "another "
			      "region or a target, first narrow that policy's store_in to the removed region's place"));
	if (!consent_check_form(map, draft, &verdict))
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS(verdict.reason),
			TEXTS("remove `owners` from the policy first, which its owners must approve"));
	const region_set missing = approvals_missing(map, draft, widenings_find(map, draft, NULL, NULL), &verifier);

	assert(missing != 0);
	for (struct consent_cursor cursor = { 0 }; consent_next(&map->consent, &cursor, &record);) {
		if (record.kind != CONSENT_PROPOSAL || record.sequence != current_sequence(map))
			continue;
		if (memcmp(record.statement, change->signed_digest, sizeof(record.statement)) == 0)
			return refuse_as_waiting(map, missing, &record.proposal, result);
		pending++;
	}
	if (pending >= CONSENT_PROPOSALS_MAX)
		return meta_refuse(result, STATUS_CONFLICT, 0,
			TEXTS("owners must approve this change, but ", meta_number(pending).text,
				" proposals are pending, which is the limit"),
			TEXTS("withdraw one with `domctl policy withdraw`"));
	const bool removed = remove_outdated(map), stored = store_proposal(map, change, &id, result);

	map->epoch += removed || stored;
	return stored && refuse_as_waiting(map, missing, &id, result);
}

/* --- approvals and withdrawals --- */

static bool is_of_current_rules(const struct change *change)
{
	return change->consent.action == CONSENT_APPROVE &&
	       proposal_id_equal(&change->consent.record.proposal, &(struct proposal_id){ 0 });
}

static bool check_proposal_exists(
	const struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	struct consent_record proposal;
	char id[PROPOSAL_ID_TEXT_SIZE];

	return is_of_current_rules(change) ||
	       consent_find_proposal(&map->consent, &change->consent.record.proposal, &proposal) ||
	       meta_refuse(result, STATUS_NOT_FOUND, 0,
		       TEXTS("there is no proposal ", proposal_id_text(&change->consent.record.proposal, id)),
		       TEXTS("it may have been applied or withdrawn; see `domctl policy proposals`"));
}

static bool is_pending(const struct consent_records *records, const struct proposal_id *id)
{
	struct consent_record proposal;

	return consent_find_proposal(records, id, &proposal);
}

/* Replaces the region's approval of the same proposal. If `final`, the rules as approved are now active, and it
 * replaces the region's approvals of earlier rules instead. */
static void remove_replaced(struct consent_records *records, const struct consent_record *approval, bool final)
{
	struct consent_record record;

	for (struct consent_cursor cursor = { 0 }; consent_next(records, &cursor, &record);) {
		if (record.kind != CONSENT_APPROVAL || !place_equal(&record.region, &approval->region))
			continue;
		const bool same = proposal_id_equal(&record.proposal, &approval->proposal);

		if (final ? !same && !is_pending(records, &record.proposal) : same)
			consent_remove(records, &cursor);
	}
}

static bool store_approval(struct cluster_map *map, const struct cluster_map *approved,
	const struct consent_record *approval, signature_check_fn *check, struct meta_result *result)
{
	const char *flaw = approval->sequence != current_sequence(map)
				   ? "the rules have changed since it was made"
				   : approval_flaw(map, approved, approval, &(struct rules_verifier){ .check = check });

	if (flaw != NULL)
		return meta_refuse(result, STATUS_DENIED, 0,
			TEXTS("the approval by ", approval->region.text, " is not valid: ", flaw),
			TEXTS("approve again, with a certificate from `domctl cert create-operator`"));
	if (map->consent.capacity - map->consent.size < APPROVAL_SIZE_MAX)
		return meta_refuse(result, STATUS_TOO_LARGE, 0,
			TEXTS("the cluster map has no room for another approval"),
			TEXTS("withdraw other proposals with `domctl policy withdraw`"));
	remove_replaced(&map->consent, approval, false);
	return consent_append(&map->consent, approval);
}

/* Leaves the result of the proposal's change in scratch->draft. */
static bool draft_proposal(const struct cluster_map *map, const struct change *consent,
	const struct consent_scratch *scratch, struct change *change, struct meta_result *result)
{
	struct consent_record proposal;
	uint8_t statement[SHA256_SIZE];

	if (!consent_find_proposal(&map->consent, &consent->consent.record.proposal, &proposal) ||
		!meta_proposal_decode(map, &proposal, &scratch->decoding, change) ||
		!meta_may_need_signature(map, change))
		return meta_refuse(result, STATUS_INVALID, 0, TEXTS("the proposal cannot be applied"),
			TEXTS("withdraw it with `domctl policy withdraw`"));
	change->now_us = consent->now_us;
	if (change->kind == CHANGE_APPLY) {
		change->away_count = consent->away_count;
		memcpy(change->away, consent->away, sizeof(change->away));
	}
	if (proposal.sequence == current_sequence(map) && meta_draft_signed(map, change, scratch->draft, result)) {
		rules_statement_digest(&scratch->draft->signed_rules.seal->statement, statement);
		if (memcmp(statement, proposal.statement, sizeof(statement)) == 0)
			return true;
	}
	return result->status == STATUS_OK &&
	       meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("the rules have changed since the proposal was signed"),
		       TEXTS("its proposer must run the command again"));
}

static void keep_final_approvals(struct cluster_map *map, const struct proposal_id *id)
{
	remove_proposal(&map->consent, *id, false);
	for (uint32_t i = 0; i < map->region_count; i++) {
		struct consent_record record;
		bool approved = false;

		for (struct consent_cursor cursor = { 0 }; !approved && consent_next(&map->consent, &cursor, &record);)
			approved = record.kind == CONSENT_APPROVAL && proposal_id_equal(&record.proposal, id) &&
				   place_equal(&record.region, &map->regions[i].site.place);
		if (approved)
			remove_replaced(&map->consent, &record, true);
	}
}

static void approve_proposal(struct cluster_map *map, const struct change *consent, signature_check_fn *check,
	const struct consent_scratch *scratch, struct meta_result *result)
{
	const struct consent_record *approval = &consent->consent.record;
	const struct map_region *region = map_region_at(map, approval->region.text);
	const uint64_t epoch = map->epoch;
	struct change change;

	if (!draft_proposal(map, consent, scratch, &change, result))
		return;
	const region_set required = widenings_find(map, scratch->draft, NULL, NULL);
	const region_set own = region != NULL ? (region_set)1 << (region - map->regions) : 0;

	if ((required & own) == 0) {
		meta_refuse(result, STATUS_DENIED, 0,
			TEXTS("region ", approval->region.text, " owns nothing that this proposal widens"),
			TEXTS("see `domctl policy proposals` for who must approve"));
		return;
	}
	if (!store_approval(map, scratch->draft, approval, check, result))
		return;
	*result = (struct meta_result){ 0 };
	/* Storing has moved the records that `change` borrows from, so it is decoded again. */
	if (approvals_missing(map, scratch->draft, required & ~own, &(struct rules_verifier){ .check = check }) == 0 &&
		draft_proposal(map, consent, scratch, &change, result)) {
		meta_apply_signed(map, &change, check, scratch->draft, result);
		if (result->status == STATUS_OK)
			keep_final_approvals(map, &approval->proposal);
	}
	map->epoch = epoch + 1;
}

void meta_apply_consent(struct cluster_map *map, const struct change *change, signature_check_fn *check,
	const struct consent_scratch *scratch, struct meta_result *result)
{
	assert(change->kind == CHANGE_CONSENT);
	*result = (struct meta_result){ .epoch = map->epoch };
	if (!meta_check_change(map, change, result) || change->dry_run)
		return;
	if (change->consent.action == CONSENT_WITHDRAW) {
		remove_proposal(&map->consent, change->consent.record.proposal, true);
		map->epoch++;
	} else if (!is_of_current_rules(change)) {
		approve_proposal(map, change, check, scratch, result);
	} else if (store_approval(map, map, &change->consent.record, check, result)) {
		remove_replaced(&map->consent, &change->consent.record, true);
		map->epoch++;
	}
	if (result->status != STATUS_OK)
		result->id = 0;
	result->epoch = map->epoch;
}

/* meta_apply() lacks the means to verify a signature, so it only checks. See meta_apply_consent(). */
static bool apply_nothing(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	(void)map;
	(void)change;
	(void)result;
	*changed = false;
	return true;
}

static const struct level_refusal below_level = {
	.status = STATUS_CONFLICT,
	.reason = "proposals need feature level 2",
	.fix = META_FINALIZE_UPGRADE,
};

META_HANDLER(CHANGE_CONSENT, apply_nothing, .check = check_proposal_exists, .below_level = &below_level);
