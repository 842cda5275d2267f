/* Who may submit each kind of map change. Whatever has no rule is denied. Pure.
 *
 * The rules for admin verbs are in server/node/verbs.c. */
#ifndef DOMICILE_POLICY_ACCESS_ADMIN_RULES_H
#define DOMICILE_POLICY_ACCESS_ADMIN_RULES_H

#include "policy/map/principal.h"

#define ACCESS_VERB_READ     "access.read"     /* The table as in a map, with each credential replaced by one byte. */
#define ACCESS_VERB_REFUSALS "access.refusals" /* See policy/access/refusals.h. */

/* A rule is a set of callers: the bits of enum access_role and these. The verb's handler may restrict it further. */
enum {
	ACCESS_BY_ANYBODY = 16, /* Any client or admin certificate. */
	ACCESS_BY_GATEWAY = 32, /* A node certificate on the client protocol. */
	ACCESS_BY_CLUSTER = 64, /* Only between nodes, or made by meta's leader. No caller has this bit. */
};

/* The rule that follows from the kind's row in policy/map/change_kind.h, or 0 for an unknown kind. */
uint8_t access_change_callers(uint8_t kind);

#endif
