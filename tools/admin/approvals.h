/* What `policy proposals` and `policy approve` share with `cluster up`. */
#ifndef DOMICILE_TOOLS_ADMIN_APPROVALS_H
#define DOMICILE_TOOLS_ADMIN_APPROVALS_H

#include "policy/map/consent_records.h"
#include "tools/cli/session.h"

json_t *approvals_describe(const struct cluster_map *map, const struct consent_record *proposal); /* Of ProposalList. */
/* Approves a proposal in the map of an operator's session. Prints only a failure, and returns an exit code. */
int approvals_give(struct session *session, const struct proposal_id *id, struct change_answer *answer);

#endif
