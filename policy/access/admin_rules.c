/* See policy/access/admin_rules.h. */
#include "policy/access/admin_rules.h"

#include "policy/map/change_kind.h"

uint8_t access_change_callers(uint8_t kind)
{
	const uint8_t roles = (change_may_come_from(kind, CHANGE_BY_ADMIN) ? ACCESS_ROLE_ADMIN : 0) |
			      (change_may_come_from(kind, CHANGE_BY_OPERATOR) ? ACCESS_ROLE_OPERATOR : 0);

	return roles == 0 && change_kind_is_known(kind) ? ACCESS_BY_CLUSTER : roles;
}
