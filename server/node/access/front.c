/* See server/node/access/front.h. */
#include "server/node/access/front.h"

#include "policy/map/resolve.h"
#include "policy/map/subject_binding.h"
#include "server/node/access/gate.h"
#include "server/node/core.h"

const struct access_table *node_front_table(const struct node *node)
{
	return &node_map_in_force(node)->access;
}

void node_front_principal(const struct node *node, const struct peer_identity *who, char name[PRINCIPAL_TEXT_MAX])
{
	node_access_principal(node, who, name);
}

void node_front_refused(struct node *node, const char *principal, uint8_t missing)
{
	node_access_record(node, principal, missing);
}

bool node_front_is_logged(const struct node *node, struct bytes key)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_binding *binding = map_binding_of(map, key);
	unsigned count = 0;
	const uint64_t *homes = binding != NULL ? binding_homes(binding, &count) : NULL;

	for (unsigned i = 0; i < count; i++) {
		const struct policy *policy = map_policy_find(map, homes[i]);

		if (policy != NULL && policy->access_log_keep_s != 0)
			return true;
	}
	return false;
}
