/* See meta_signed.h. */
#include "replication/meta/meta_signed.h"

#include <assert.h>
#include <string.h>

#include "policy/consent/widening.h"
#include "replication/meta/meta_consent.h"
#include "replication/meta/meta_internal.h"

/* One ID in each block can be reserved, and a change may take either of the next two. The map's counter then skips
 * three blocks, which leaves the low 16 bits of replica IDs in sequence: log entries name their origin by those. */
enum { ID_BLOCK = 1 << 16, IDS_SKIPPED = 3 * ID_BLOCK };
static_assert((int)MAP_POLICIES_MAX <= (int)ID_BLOCK, "the IDs of a change's new policies are among the skipped ones");

bool meta_may_need_signature(const struct cluster_map *map, const struct change *change)
{
	if (change->dry_run)
		return false;
	return change->kind == CHANGE_SIGNING ||
	       (signed_rules_required(&map->signed_rules) && !change_has_trait(change->kind, CHANGE_NEVER_SIGNED));
}

static bool restate(const struct cluster_map *map, struct cluster_map *draft, uint64_t sequence, bool required,
	struct meta_result *result)
{
	if (sequence > map->signed_rules.seal->statement.sequence && rules_restate(map, draft, sequence, required))
		return true;
	result->epoch = map->epoch;
	return meta_refuse(result, STATUS_INVALID, 0,
		TEXTS("the rules cannot be signed: the map is inconsistent, or it has more than ",
			meta_number(RULES_SIGNERS_MAX).text, " cluster admins"),
		TEXTS("run `domctl doctor` and `domctl access list`"));
}

static bool draft_change(const struct cluster_map *map, const struct change *change, struct cluster_map *draft,
	struct meta_result *result)
{
	const struct rules_statement *statement = &draft->signed_rules.seal->statement;
	const bool signing = change->kind == CHANGE_SIGNING;
	uint64_t sequence = map->signed_rules.seal->statement.sequence + 1;
	uint8_t unchanged[SHA256_SIZE], changed[SHA256_SIZE];
	const bool copied = cluster_map_copy(map, draft);
	assert(copied);
	assert(meta_may_need_signature(map, change));
	if (signing && change->signing.sequence > sequence)
		sequence = change->signing.sequence;
	/* The current statement will not do for the comparison, since it lists moves that have ended. */
	if (!signing && !restate(map, draft, sequence, true, result))
		return false;
	rules_statement_digest(statement, unchanged);
	if (change->reserved_id != 0)
		draft->id_next += IDS_SKIPPED;
	meta_apply(draft, change, result);
	if (result->status != STATUS_OK || !restate(map, draft, sequence, !signing || change->signing.required, result))
		return false;
	rules_statement_digest(statement, changed);
	return signing || memcmp(unchanged, changed, sizeof(changed)) != 0;
}

static bool is_as_signed(const struct cluster_map *draft, const struct change *change)
{
	uint8_t digest[SHA256_SIZE];
	rules_statement_digest(&draft->signed_rules.seal->statement, digest);
	return memcmp(digest, change->signed_digest, sizeof(digest)) == 0;
}

/* Only the IDs of policies and backup targets are signed. */
static bool may_reserve_ids(const struct cluster_map *map, const struct cluster_map *draft)
{
	return map_feature(map, FEATURE_RESERVED_IDS) &&
	       (draft->policy_count > map->policy_count || draft->backup.target_count > map->backup.target_count);
}

/* The offset in the block depends only on the signed rules. It follows the newest policy's, so that policies do not all
 * share one slot of a target's history. */
static uint64_t next_reservable_id(const struct cluster_map *map)
{
	const uint64_t offset = map->policy_count == 0 ? 1 : map->policies[map->policy_count - 1].id + 1;
	return map->id_next + (offset - map->id_next) % ID_BLOCK;
}

uint64_t meta_reserve_id(const struct cluster_map *map, const struct cluster_map *draft)
{
	if (!may_reserve_ids(map, draft) || widenings_find(map, draft, NULL, NULL) == 0)
		return 0;
	return next_reservable_id(map) + ID_BLOCK;
}

bool meta_draft_signed(const struct cluster_map *map, const struct change *change, struct cluster_map *draft,
	struct meta_result *result)
{
	if (!draft_change(map, change, draft, result))
		return false;
	if (change->signature.value.size == 0 || is_as_signed(draft, change) || !may_reserve_ids(map, draft))
		return true;
	struct change other = *change;
	for (uint64_t block = 0; block < 2; block++) {
		other.reserved_id = next_reservable_id(map) + block * ID_BLOCK;
		if (draft_change(map, &other, draft, result) && is_as_signed(draft, change))
			return true;
	}
	/* The signer did not know `away`. Avoiding those nodes can move more replicas, which shifts the later IDs. */
	other.reserved_id = 0;
	other.away_count = 0;
	return draft_change(map, &other, draft, result);
}

static bool check_signature(struct cluster_map *map, const struct change *change, signature_check_fn *check,
	struct cluster_map *draft, struct meta_result *result)
{
	const struct rules_verifier verifier = { .check = check };
	struct rules_verdict verdict;
	struct signer_identity signer;
	if (change->signature.value.size == 0)
		return meta_refuse(result, STATUS_DENIED, 0, TEXTS(META_UNSIGNED, ", and the change is not signed"),
			TEXTS("make it with a domctl that has `domctl rules`, and a cluster admin's certificate"));
	if (!is_as_signed(draft, change))
		return meta_refuse(
			result, STATUS_CONFLICT, 0, TEXTS(META_SIGNED_TOO_EARLY), TEXTS("run the command again"));
	if (!rules_attach(map, draft, &change->signature) || !rules_signer(draft, check, &signer) ||
		!map_authority_counts(map, NULL, signer.issuer_key))
		return meta_refuse(result, STATUS_DENIED, 0, TEXTS("the change has no valid administrator's signature"),
			TEXTS("sign it with a certificate from the cluster's admin CA"));
	if (rules_verify(map, draft, &verifier, &verdict))
		return true;
	if (verdict.fault == RULES_CONSENT)
		return meta_consent_defer(map, draft, change, check, result);
	return meta_refuse(result, STATUS_DENIED, 0, TEXTS(verdict.reason), TEXTS("see `domctl rules status`"));
}

void meta_apply_signed(struct cluster_map *map, const struct change *change, signature_check_fn *check,
	struct cluster_map *draft, struct meta_result *result)
{
	if (!meta_draft_signed(map, change, draft, result)) {
		if (result->status == STATUS_OK)
			meta_apply(map, change, result);
		return;
	}
	if (!check_signature(map, change, check, draft, result)) {
		result->id = 0;
		result->epoch = map->epoch;
		return;
	}
	const bool copied = cluster_map_copy(draft, map);
	assert(copied);
}

static bool check_signing(const struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	return change->signing.required || signed_rules_required(&map->signed_rules) ||
	       meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("signatures are already off"),
		       TEXTS("see `domctl rules status`"));
}

/* Only the epoch rises. meta_draft_signed() then writes the statement. */
static bool apply_signing(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	(void)map;
	(void)change;
	(void)result;
	*changed = true;
	return true;
}

static const struct level_refusal below_level = {
	.status = STATUS_CONFLICT,
	.reason = "signed rules require feature level 2",
	.fix = META_FINALIZE_UPGRADE,
};

META_HANDLER(CHANGE_SIGNING, apply_signing, .check = check_signing, .below_level = &below_level);
