/* See replication/meta/meta_proposal.h. */
#include "replication/meta/meta_proposal.h"

#include "policy/consent/approval.h"

struct proposal_outcome meta_try_proposal(const struct cluster_map *map, const struct consent_record *proposal,
	struct proposal_draft *draft, struct cluster_map *after)
{
	const struct change_scratch scratch = { draft->policies, MAP_POLICIES_MAX, draft->bindings, MAP_BINDINGS_MAX };
	struct proposal_outcome outcome = { .change = &draft->change };

	if (change_decode(proposal->change, &scratch, &draft->change) != STATUS_OK ||
		proposal->sequence != map->signed_rules.seal->statement.sequence || !cluster_map_copy(map, after))
		return outcome;
	meta_apply(after, &draft->change, &draft->result);
	if (draft->result.status == STATUS_OK)
		outcome.after = after;
	else
		outcome.obstacle = draft->result.flaw.reason;
	return outcome;
}
