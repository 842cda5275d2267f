/* See subject/places.h. */
#include "server/node/subject/places.h"

#include "server/node/residency.h"
#include "server/node/subject/route.h"

bool subject_job_is_allowed(struct node *node, const struct policy *home, const struct peer_identity *who,
	const struct message_request *ask, char *why, size_t why_size)
{
	const bool moves = ask->version != 0, gateway = who->role == PEER_NODE;
	struct text text;

	/* A move could take the keys to a home that lets this client read them. */
	if (moves && !residency_reader(node, home, &who->place, gateway, false, why, why_size))
		return false;
	/* SO1. An erased subject can be created again in another home, so an owned home guards erasures too. */
	const bool leaves = moves ? ask->version != home->id : home->owners.count > 0;

	if (!gateway || !leaves || residency_allows(node_map_in_force(node), home, &who->place, RESIDENCY_STORE))
		return true;
	node_count_refusal(node, RESIDENCY_TRANSIT);
	text_init(&text, why, why_size);
	text_add(&text, "policy ");
	text_add(&text, home->name);
	text_add(&text, " does not allow a gateway at ");
	text_add(&text, who->place.text);
	text_add(&text, moves ? " to move" : " to erase");
	text_add(&text, " its subjects; connect to a node in a place listed in store_in");
	return false;
}

bool subject_marker_read_by_writer(struct node *node, const struct policy *home, const struct peer_identity *who,
	const struct message_request *ask, const struct subject_route *route)
{
	return home->owners.count > 0 && ask->operation == OPERATION_GET && route->kind == ROUTE_PLAIN &&
	       route->subject.binding != NULL &&
	       subject_row_of(route->subject.binding, ask->key) == SUBJECT_ROW_MARKER &&
	       residency_reader(node, home, &who->place, who->role == PEER_NODE, true, NULL, 0);
}
