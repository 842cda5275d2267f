/* The backups that a policy change leaves in places that the policy no longer allows. */
#ifndef DOMICILE_TOOLS_ADMIN_BACKUP_IMPACT_H
#define DOMICILE_TOOLS_ADMIN_BACKUP_IMPACT_H

#include "policy/map/change.h"
#include "tools/cli/session.h"

/* One item per policy and target, which the caller releases. The session's map must be from before the change. */
json_t *backup_impact_of(struct session *session, const struct change *change);
void backup_impact_warn(const json_t *impact); /* On stderr. */

#endif
