/* See replication/meta/meta_proposal.h. */
#include "replication/meta/meta_proposal.h"

#include <string.h>

#include "policy/consent/approval.h"
#include "replication/meta/meta_signed.h"

/* A proposal's ID is a hash of its bytes, so it cannot be re-encoded for an older client as the map is. `follow: auto`
 * is therefore stored in the top bit of the policy's line number, which such a client ignores. */
#define LINE_FOLLOW_AUTO (UINT32_C(1) << 31)

static void move_follow_auto_to_lines(const struct cluster_map *map, struct change *change)
{
	for (uint32_t i = 0; map_feature(map, FEATURE_FOLLOW_READS) && i < change->policy_count; i++) {
		struct policy *policy = &change->policies[i];

		policy->line = (policy->line & ~LINE_FOLLOW_AUTO) | (policy->follow_auto ? LINE_FOLLOW_AUTO : 0);
		policy->follow_auto = false;
	}
}

static void move_follow_auto_from_lines(const struct cluster_map *map, struct change *change)
{
	for (uint32_t i = 0; map_feature(map, FEATURE_FOLLOW_READS) && i < change->policy_count; i++) {
		struct policy *policy = &change->policies[i];

		policy->follow_auto = (policy->line & LINE_FOLLOW_AUTO) != 0 && !policy->follow;
		policy->line &= ~LINE_FOLLOW_AUTO;
	}
}

void meta_proposal_encode(const struct cluster_map *map, struct change *change, struct packer *packer)
{
	move_follow_auto_to_lines(map, change);
	change_encode(change, packer);
	move_follow_auto_from_lines(map, change);
}

bool meta_proposal_decode(const struct cluster_map *map, const struct consent_record *proposal,
	const struct change_scratch *scratch, struct change *change)
{
	if (change_decode(proposal->change, scratch, change) != STATUS_OK)
		return false;
	move_follow_auto_from_lines(map, change);
	return true;
}

/* The signature covers the moves of bindings that were running, so the end of one outdates it too. Only a map with its
 * access table can show that. Overwrites `scratch`. */
static bool signature_is_outdated(const struct cluster_map *map, const struct consent_record *proposal,
	struct proposal_draft *draft, struct cluster_map *scratch)
{
	uint8_t statement[SHA256_SIZE];

	if (map->access.withheld || !meta_may_need_signature(map, &draft->change) ||
		!meta_draft_signed(map, &draft->change, scratch, &draft->result))
		return false;
	rules_statement_digest(&scratch->signed_rules.seal->statement, statement);
	return memcmp(statement, proposal->statement, sizeof(statement)) != 0;
}

struct proposal_outcome meta_try_proposal(const struct cluster_map *map, const struct consent_record *proposal,
	struct proposal_draft *draft, struct cluster_map *after)
{
	const struct change_scratch scratch = { draft->policies, MAP_POLICIES_MAX, draft->bindings, MAP_BINDINGS_MAX };
	struct proposal_outcome outcome = { .change = &draft->change };

	if (!meta_proposal_decode(map, proposal, &scratch, &draft->change) ||
		proposal->sequence != map->signed_rules.seal->statement.sequence || !cluster_map_copy(map, after))
		return outcome;
	if (signature_is_outdated(map, proposal, draft, after) || !cluster_map_copy(map, after))
		return outcome;
	meta_apply(after, &draft->change, &draft->result);
	if (draft->result.status == STATUS_OK)
		outcome.after = after;
	else
		outcome.obstacle = draft->result.flaw.reason;
	return outcome;
}
