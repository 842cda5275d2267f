/* Works out what a proposal that waits for its owners' approval would do to the map. Pure. */
#ifndef DOMICILE_REPLICATION_META_META_PROPOSAL_H
#define DOMICILE_REPLICATION_META_META_PROPOSAL_H

#include "policy/consent/proposal_outcome.h"
#include "replication/meta/meta.h"

struct proposal_draft {
	struct change change; /* Borrows from the proposal, and from the arrays below. */
	struct meta_result result;
	struct policy policies[MAP_POLICIES_MAX];
	struct change_binding bindings[MAP_BINDINGS_MAX];
};

/* Applies the proposal to a copy of `map` in `after`, which the caller has initialized. The outcome borrows from the
 * draft and from `after`. */
struct proposal_outcome meta_try_proposal(const struct cluster_map *map, const struct consent_record *proposal,
	struct proposal_draft *draft, struct cluster_map *after);

#endif
