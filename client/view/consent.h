/* Regional consent as JSON: what a change widens, who must approve it, and who has. */
#ifndef DOMICILE_VIEW_CONSENT_H
#define DOMICILE_VIEW_CONSENT_H

#include <jansson.h>

#include "policy/consent/proposal_outcome.h"
#include "policy/consent/widening.h"

/* Sets "widens" and "owners" in `item`, and returns the owners. `after` may be NULL. */
region_set widenings_set(json_t *item, const struct cluster_map *before, const struct cluster_map *after);
/* An item of docs/schema/ProposalList.json. */
json_t *proposal_item(
	const struct cluster_map *map, const struct consent_record *proposal, const struct proposal_outcome *outcome);
/* Who last approved a change on behalf of each of the policy's owners: `region`, `signer` and `sequence`. */
json_t *approval_items(const struct cluster_map *map, const struct policy *policy);
json_t *region_names(const struct cluster_map *map, region_set regions);

#endif
