/* See meta_signed.h. */
#include "replication/meta/meta_signed.h"

#include <assert.h>
#include <string.h>

#include "replication/meta/meta_consent.h"
#include "replication/meta/meta_internal.h"

/* Kinds that never alter what is signed. Listing them only saves a copy of the map. */
static bool leaves_rules_alone(uint8_t kind)
{
	switch (kind) {
	case CHANGE_NODE_ADMIT:
	case CHANGE_NODE_ADDRESSES:
	case CHANGE_NODE_ISSUER:
	case CHANGE_NODE_FEATURES:
	case CHANGE_NODE_STATE:
	case CHANGE_NODE_REMOVE:
	case CHANGE_REGION_STATE:
	case CHANGE_LEDGER_HEAD:
	case CHANGE_META_REPORT:
	case CHANGE_SHARD_REPORT:
	case CHANGE_FENCE_REPORT:
	case CHANGE_MOVE_REPORT:
	case CHANGE_SHARD_PLACE:
	case CHANGE_SHARD_LEAD:
	case CHANGE_SHARD_SPLIT:
	case CHANGE_SHARD_MERGE:
	case CHANGE_SHARD_RECOVER:
	case CHANGE_REBALANCE:
	case CHANGE_AUTOPILOT_PAUSE:
	case CHANGE_AUTOPILOT_DECISION:
	case CHANGE_ALIAS_SECRET:
	case CHANGE_FEED_CREATE: /* A feed keeps its rows in their shard, and gives nobody a right to them. */
	case CHANGE_FEED_DELETE:
	case CHANGE_BACKUP_STEP:
	case CHANGE_RESTORE: /* A plan has its own signature. */
	case CHANGE_RESTORE_STEP:
	case CHANGE_CONSENT: /* A proposal has its own signature. */
		return true;
	default:
		return false;
	}
}

bool meta_may_need_signature(const struct cluster_map *map, const struct change *change)
{
	if (change->dry_run)
		return false;
	return change->kind == CHANGE_SIGNING ||
	       (signed_rules_required(&map->signed_rules) && !leaves_rules_alone(change->kind));
}

bool meta_check_signing(const struct cluster_map *map, const struct change *change, struct meta_result *result)
{
	if (!map_feature(map, FEATURE_SIGNED_RULES))
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("signed rules require feature level 2"),
			TEXTS("upgrade every node, then run `domctl cluster upgrade finalize`"));
	if (change->state == 0 && !signed_rules_required(&map->signed_rules))
		return meta_refuse(result, STATUS_CONFLICT, 0, TEXTS("signatures are already off"),
			TEXTS("see `domctl rules status`"));
	return true;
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

bool meta_draft_signed(const struct cluster_map *map, const struct change *change, struct cluster_map *draft,
	struct meta_result *result)
{
	const struct rules_statement *statement = &draft->signed_rules.seal->statement;
	const bool signing = change->kind == CHANGE_SIGNING;
	uint64_t sequence = map->signed_rules.seal->statement.sequence + 1;
	uint8_t unchanged[SHA256_SIZE], changed[SHA256_SIZE];
	const bool copied = cluster_map_copy(map, draft);
	assert(copied);
	assert(meta_may_need_signature(map, change));
	if (signing && change->generation > sequence)
		sequence = change->generation;
	/* The current statement will not do for the comparison, since it lists moves that have ended. */
	if (!signing && !restate(map, draft, sequence, true, result))
		return false;
	rules_statement_digest(statement, unchanged);
	meta_apply(draft, change, result);
	if (result->status != STATUS_OK || !restate(map, draft, sequence, !signing || change->state != 0, result))
		return false;
	rules_statement_digest(statement, changed);
	return signing || memcmp(unchanged, changed, sizeof(changed)) != 0;
}

static bool check_signature(struct cluster_map *map, const struct change *change, signature_check_fn *check,
	struct cluster_map *draft, struct meta_result *result)
{
	const struct rules_verifier verifier = { .check = check };
	struct rules_verdict verdict;
	struct signer_identity signer;
	uint8_t digest[SHA256_SIZE];
	if (change->signature.value.size == 0)
		return meta_refuse(result, STATUS_DENIED, 0, TEXTS(META_UNSIGNED, ", and the change is not signed"),
			TEXTS("make it with a domctl that has `domctl rules`, and a cluster admin's certificate"));
	rules_statement_digest(&draft->signed_rules.seal->statement, digest);
	if (memcmp(digest, change->signed_digest, sizeof(digest)) != 0)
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
