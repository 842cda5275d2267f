/* See restore/access.h. A node that may store the policy may do anything. Other nodes never get a value or a name. */
#include "server/node/restore/access.h"

#include "server/node/restore/rosters.h"
#include "server/node/residency.h"
#include "server/node/subject/route.h"

/* Whether the reply says no more than that to a conditional write: a version, or the rows that locate a subject. */
static bool reveals_no_data(const struct message_request *ask, const struct subject_route *route)
{
	if (ask->operation != OPERATION_GET)
		return operation_is_write(ask->operation) && operation_scope(ask->operation) != REQUEST_ON_SUBJECT &&
		       ask->txn_step.size == 0;
	if (route->kind == ROUTE_PLAIN && route->subject.binding != NULL)
		return subject_row_of(route->subject.binding, ask->key) == SUBJECT_ROW_MARKER;
	return route->kind == ROUTE_ENTRIES || restore_hides_value(ask->operation, ask->restore_version, ask->limit);
}

bool restore_access_allows(const struct node *node, const struct policy *policy, const struct peer_identity *who,
	const struct message_request *ask, const struct subject_route *route)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct site site;

	assert(who->role == PEER_NODE && ask->restore_version != 0);
	if (residency_restorer(node, policy, &who->place))
		return true;
	const struct map_node *sender = map_node_by_place(map, who->place.text);

	if (sender == NULL || map_node_fenced(map, sender->id))
		return false;
	if (!reveals_no_data(ask, route) || !map_site(map, &who->place, &site))
		return false;
	/* A former home may send a subject's keys to its present one, as in a move. */
	if (route->subject.binding != NULL && subject_may_be_at(map, route->subject.binding, &site))
		return true;
	/* The keys of a part may have been bound to any policy since the backup. */
	return restore_rosters_admit(node, sender, operation_is_write(ask->operation));
}
