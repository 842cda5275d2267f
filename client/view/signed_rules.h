/* Which signed rules each node has verified, from its answer to RULES_STATUS_VERB. */
#ifndef DOMICILE_VIEW_SIGNED_RULES_H
#define DOMICILE_VIEW_SIGNED_RULES_H

#include <jansson.h>

#include "policy/signed/report.h"

struct node_rules {
	bool answered;
	bool trusts_us;
	uint64_t sequence;
	enum rules_agreement agreement;				  /* With the asker's map. */
	char detail[sizeof(((struct rules_verdict *)0)->reason)]; /* Why it rejects a map or did not answer. */
};

/* Takes the node's answer, or `why` it gave none. Returns node->answered; `report` then borrows from the answer. */
bool node_rules_take(struct node_rules *node, const struct cluster_map *map, struct bytes answer, const char *why,
	struct rules_report *report);
const char *node_rules_state(const struct node_rules *node);
/* An item of docs/schema/SignedRules.json. `nodes` is in the map's order. */
json_t *signed_rules_item(const struct cluster_map *map, const struct node_rules *nodes);

#endif
