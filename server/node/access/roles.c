/* Access checks for admin verbs and map changes. See server/node/access/gate.h. */
#include "policy/access/admin_rules.h"
#include "policy/consent/operator.h"
#include "policy/map/inventory.h"
#include "server/node/access/gate.h"
#include "server/node/core.h"
#include "server/node/verbs.h"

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

	if (table->changed_epoch == 0 || caller_is_among(node, call->who, callers))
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

	if (who->role == PEER_NODE || (sees_access && !map->has_alias_secret && map->inventory->held_count == 0))
		return map_feed_state(node);
	feed->withholds_access = !sees_access;
	feed->withholds_secret = true;
	return feed;
}

bool node_access_map_requested(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message)
{
	if (message->kind != MESSAGE_MAP_REQUEST)
		return false;
	const struct cluster_map *map = node_map_in_force(node);
	struct message reply = { .kind = MESSAGE_MAP_REPLY, .request = message->request };

	reply.map_reply.epoch = map->epoch;
	if (map->epoch != message->map_request.epoch)
		reply.map_reply.map = map_feed_reply(
			node_access_feed(node, who), map, message->map_request.delta ? message->map_request.epoch : 0);
	node_reply(node, connection, &reply);
	return true;
}
