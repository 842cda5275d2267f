/* Turns a node's report on encryption at rest into an item of docs/schema/EncryptionStatus.json, with a verdict. The
 * report is the answer to the verb `encryption.status`, or the member `encryption` of the node's status. */
#ifndef DOMICILE_VIEW_ENCRYPTION_H
#define DOMICILE_VIEW_ENCRYPTION_H

#include "client/view/statuses.h"

enum encryption_verdict {
	ENCRYPTION_DONE,       /* A recent measurement found nothing in plain text or under an older key. */
	ENCRYPTION_NO_DATA,    /* The node has nothing of the policy that was asked about. */
	ENCRYPTION_REWRITING,  /* Files are still in plain text or under an older key. */
	ENCRYPTION_OVERDUE,    /* The same, after the deadline. */
	ENCRYPTION_LEAVING,    /* The node does not encrypt, and the policy's data is moving away or being purged. */
	ENCRYPTION_WAITING,    /* The node has a key setting, but does not encrypt yet. */
	ENCRYPTION_UNMEASURED, /* The measurement is missing, old or incomplete. */
	ENCRYPTION_KEY_UNREACHABLE, /* The node serves from keys in memory. */
	ENCRYPTION_LOCKED,
	ENCRYPTION_OFF,
	ENCRYPTION_UNSUPPORTED, /* The node runs a release without encryption. */
	ENCRYPTION_NO_ANSWER,
};

struct encryption_report {
	const struct map_node *node;
	const json_t *json; /* NULL if there is no report. Then one of the next two says why. */
	bool unsupported;
	const char *why;
};

/* With a `policy`, the item and its verdict cover only that policy's data. The caller owns the item. */
json_t *encryption_item(const struct cluster_map *map, const struct policy *policy,
	const struct encryption_report *report, enum encryption_verdict *verdict);
/* One item for each node that has not been decommissioned. */
json_t *encryption_items(const struct cluster_map *map, const struct statuses *statuses);

#endif
