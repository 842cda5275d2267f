/* Creates and deletes feeds, at meta's leader. An administrator may do so for any prefix. Another caller must be
 * allowed to read everything that the feed covers. Runs on the event loop. */
#include "server/node/verbs.h"

#include "policy/access/admin_rules.h"
#include "server/node/access/gate.h"
#include "server/node/access/rate.h"
#include "server/node/residency.h"
#include "server/node/control/admin.h"
#include "server/node/core.h"
#include "server/replica/backup/archive_log.h"

static bool is_admin(const struct node *node, const struct peer_identity *who)
{
	return (node_access_roles(node, who) & ACCESS_ROLE_ADMIN) != 0;
}

static bool residency_admits(struct node *node, const struct verb_call *call, const struct feed_definition *feed)
{
	const struct cluster_map *map = node_map_in_force(node);
	uint64_t policies[MAP_POLICIES_MAX];
	const unsigned count = map_feed_policies(map, feed, policies, MAP_POLICIES_MAX);
	char why[256];

	for (unsigned i = 0; i < count; i++) {
		const struct policy *policy = map_policy_find(map, policies[i]);

		if (policy != NULL && !residency_reader(node, policy, &call->who->place, call->who->role == PEER_NODE,
					      false, why, sizeof(why))) {
			verb_reply(node, call, STATUS_RESIDENCY_REFUSED, why);
			return false;
		}
	}
	return true;
}

/* Why access control keeps the principal from creating or deleting this feed; NULL if it does not. */
static const char *access_refusal(struct node *node, const char *principal, const struct feed_definition *feed)
{
	const struct access_table *table = &node_map_in_force(node)->access;

	if (!table->settings.enabled)
		return NULL;
	if (!access_allows(table, bytes_text(principal), ACCESS_READ, map_feed_prefix(feed))) {
		node_access_record(node, principal, ACCESS_READ);
		return "a feed needs the read right on its whole prefix; ask an administrator to run `domctl access "
		       "grant`";
	}
	if (!map_feed_belongs_to(node_map_in_force(node), feed, principal))
		return "only a feed's own consumer or an administrator can create or delete it";
	if (feed->id == 0 && feed->retain_bytes > FEED_RETAIN_BYTES_DEFAULT)
		return "only an administrator can create a feed that retains more than the default";
	return NULL;
}

/* Replies unless it returns true. A gateway acts for the consumer that it has `named`, and limits its rate itself. */
static bool admit(
	struct node *node, const struct verb_call *call, const char *named, const struct feed_definition *feed)
{
	char principal[PRINCIPAL_TEXT_MAX];

	if (is_admin(node, call->who))
		return true;
	node_access_principal(node, call->who, principal);
	if (call->who->role == PEER_NODE && named[0] != '\0')
		memcpy(principal, named, strlen(named) + 1);
	else if (node_rate_refuses(node, call->connection, principal, &(struct message){ .request = call->request }))
		return false;
	const char *refusal = access_refusal(node, principal, feed);

	if (refusal != NULL)
		verb_reply(node, call, STATUS_ACCESS_DENIED, refusal);
	return refusal == NULL && residency_admits(node, call, feed);
}

/* Replies unless it returns true. A new leader's map may still lack a feed whose creation was acknowledged. */
static bool decode(struct node *node, const struct verb_call *call, struct feed_definition *feed)
{
	const struct hosted *meta = node_meta(node);

	if (meta == NULL || !driver_leads(meta->driver))
		admin_not_leader(node, call->connection, call->request);
	else if (!driver_archive_is_current(meta->driver))
		verb_reply(node, call, STATUS_BUSY, "the meta group has a new leader; retry shortly");
	else if (!feed_definition_decode(call->body, feed))
		verb_reply(node, call, STATUS_INVALID, "the feed's definition is malformed");
	else
		return true;
	return false;
}

/* An application that creates its feed at every start must still find it after its region has been removed. */
static void keep_present_consumer(const struct cluster_map *map, struct feed_definition *feed)
{
	const struct feed_definition *present = map_feed_by_name(map, feed->name);

	if (present != NULL && feed_consumer_region(present)[0] != '\0' &&
		map_feed_belongs_to(map, present, feed->consumer))
		memcpy(feed->consumer, present->consumer, sizeof(feed->consumer));
}

void feed_create_requested(struct node *node, const struct verb_call *call)
{
	struct change change = { .kind = CHANGE_FEED_CREATE };
	struct feed_definition *feed = &change.feed;

	if (!decode(node, call, feed))
		return;
	feed->id = 0;
	const bool by_consumer = node_map_in_force(node)->access.settings.enabled && !is_admin(node, call->who);

	if (by_consumer && feed->consumer[0] == '\0')
		node_access_principal(node, call->who, feed->consumer);
	if (!admit(node, call, feed->consumer, feed))
		return;
	if (by_consumer)
		keep_present_consumer(node_meta_map(node), feed);
	admin_propose_checked(node, call->connection, call->request, &change);
}

void feed_delete_requested(struct node *node, const struct verb_call *call)
{
	struct change change = { .kind = CHANGE_FEED_DELETE };
	struct feed_definition named;

	if (!decode(node, call, &named))
		return;
	const struct feed_definition *feed = map_feed_by_name(node_meta_map(node), named.name);

	if (feed != NULL && !admit(node, call, named.consumer, feed))
		return;
	/* With the ID, it cannot hit a later feed of that name, to which the caller may have no right. */
	change.feed.id = named.id == 0 && feed != NULL ? feed->id : named.id;
	memcpy(change.feed.name, named.name, sizeof(named.name));
	admin_propose_checked(node, call->connection, call->request, &change);
}
