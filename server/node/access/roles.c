/* Access checks for admin verbs and map changes. See server/node/access/gate.h. */
#include "policy/access/admin_rules.h"
#include "policy/consent/operator.h"
#include "server/node/access/gate.h"
#include "server/node/core.h"
#include "server/node/verbs.h"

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

static bool rule_admits(const struct node *node, const struct peer_identity *who, uint8_t callers)
{
	return (callers & (who->role == PEER_NODE ? ACCESS_BY_GATEWAY
						  : ACCESS_BY_ANYBODY | assigned_roles(node, who))) != 0;
}

bool node_access_admits(const struct node *node, const struct peer_identity *who, uint8_t callers)
{
	return !node_map_in_force(node)->access.settings.enabled || rule_admits(node, who, callers);
}

static void explain(const char *principal, uint8_t callers, char *why, size_t size)
{
	struct text text;

	text_init(&text, why, size);
	text_add(&text, principal);
	text_add(&text,
		(callers & ACCESS_ROLE_AUDITOR) != 0 ? " needs the admin or auditor role" : " needs the admin role");
	text_add(&text, " for this command; an administrator assigns roles with `domctl access role`");
}

bool node_access_refuses_verb(struct node *node, const struct verb_call *call, uint8_t callers)
{
	const struct access_table *table = &node_map_in_force(node)->access;
	char principal[PRINCIPAL_TEXT_MAX], why[320];

	if (table->changed_epoch == 0 || rule_admits(node, call->who, callers))
		return false;
	node_access_principal(node, call->who, principal);
	if ((callers & ACCESS_ROLES_ALL) != 0 && (table->settings.enabled || call->who->role == PEER_ADMIN))
		node_access_record(node, principal, ACCESS_NEEDS_ROLE);
	if (!table->settings.enabled)
		return false;
	if ((callers & ~ACCESS_BY_CLUSTER) == 0) {
		verb_reply_unknown(node, call);
		return true;
	}
	explain(principal, callers, why, sizeof(why));
	verb_reply(node, call, STATUS_ACCESS_DENIED, why);
	return true;
}

bool node_access_may_change(const struct node *node, const struct peer_identity *who, const struct change *change)
{
	const uint8_t roles = node_access_roles(node, who) & access_change_callers(change->kind);

	return roles == ACCESS_ROLE_OPERATOR ? operator_may_change(node_map_in_force(node), &who->place, change)
					     : roles != 0;
}

struct map_feed *node_access_feed(struct node *node, const struct peer_identity *who)
{
	const struct cluster_map *map = node_map_in_force(node);
	const bool sees_access =
		map->access.changed_epoch == 0 || (node_access_roles(node, who) & ACCESS_ROLE_ADMIN) != 0;
	struct map_feed *feed = sees_access ? &access_state(node)->admin_feed : &access_state(node)->public_feed;

	if (who->role == PEER_NODE || (sees_access && !map->has_alias_secret))
		return map_feed_state(node);
	feed->withholds_access = !sees_access;
	feed->withholds_secret = true;
	return feed;
}
