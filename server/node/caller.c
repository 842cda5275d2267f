/* See caller.h. */
#include "server/node/caller.h"

#include <string.h>

#include "policy/access/admin_rules.h"
#include "policy/access/evaluate.h"
#include "policy/consent/operator.h"
#include "server/node/core.h"

static char *append(char *to, const char *text)
{
	const size_t size = strlen(text);

	memcpy(to, text, size + 1);
	return to + size;
}

void node_access_principal(const struct node *node, const struct peer_identity *who, char name[PRINCIPAL_TEXT_MAX])
{
	static_assert(
		sizeof("client:@") + sizeof(who->name) - 1 + REGION_NAME_MAX - 1 <= PRINCIPAL_TEXT_MAX, "it fits");
	if (who->role == PEER_NODE) {
		append(name, PRINCIPAL_NODE_NAME);
	} else if (who->role == PEER_ADMIN) {
		append(append(name, "admin:"), who->name);
	} else {
		const struct map_region *region = map_region_of(node_map_in_force(node), &who->place);

		/* Without a region the name ends with @ and matches no record. */
		append(append(append(append(name, "client:"), who->name), "@"), region != NULL ? region->name : "");
	}
}

/* The roles that the caller has once access control is enabled. */
static uint8_t assigned_roles(const struct node *node, const struct peer_identity *who)
{
	const struct cluster_map *map = node_map_in_force(node);
	char principal[PRINCIPAL_TEXT_MAX];

	if (who->role == PEER_CLIENT && operator_name_is(who->name) && operator_region(map, &who->place) != NULL)
		return ACCESS_ROLE_OPERATOR;
	if (who->role != PEER_ADMIN)
		return 0;
	node_access_principal(node, who, principal);
	const struct access_caller caller = access_caller_of(&map->access, bytes_text(principal));
	return access_roles(&caller);
}

uint8_t node_access_roles(const struct node *node, const struct peer_identity *who)
{
	if (who->role == PEER_ADMIN && !node_map_in_force(node)->access.settings.enabled)
		return ACCESS_ROLE_ADMIN;
	return assigned_roles(node, who);
}

bool node_access_may_inspect(const struct node *node, const struct peer_identity *who)
{
	const uint8_t roles = node_access_roles(node, who);

	return roles == ACCESS_ROLE_OPERATOR ? place_within(&node_options(node)->place, who->place.text) : roles != 0;
}

bool caller_is_among(const struct node *node, const struct peer_identity *who, uint8_t callers)
{
	return (callers & (who->role == PEER_NODE ? ACCESS_BY_GATEWAY
						  : ACCESS_BY_ANYBODY | assigned_roles(node, who))) != 0;
}
