/* What a proposal would do if its owners approved it now. meta_try_proposal() works it out. */
#ifndef DOMICILE_POLICY_CONSENT_PROPOSAL_OUTCOME_H
#define DOMICILE_POLICY_CONSENT_PROPOSAL_OUTCOME_H

#include "policy/map/change.h"

/* If `after` and `obstacle` are both NULL, the proposal is outdated: the rules have changed since it was made. */
struct proposal_outcome {
	const struct change *change;
	const struct cluster_map *after; /* The resulting map. NULL if the proposal cannot be applied. */
	const char *obstacle;		 /* Why meta would refuse the change. */
};

#endif
