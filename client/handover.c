/* See handover.h. */
#include "client/handover.h"

#include <stdlib.h>

static bool needs_standby(const struct endpoint *endpoint)
{
	return endpoint && endpoint->role == ENDPOINT_ACTIVE && endpoint->outdated && endpoint->state == ENDPOINT_READY;
}

static void dial_standbys(struct dom_client *client)
{
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		const struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);

		if (needs_standby(endpoint))
			endpoint_dial_standby(endpoint);
	}
}

void handover_start(struct dom_client *client)
{
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);

		endpoint->outdated = true;
		/* This also drops the back-off and the rejections that the old certificate caused. */
		if (endpoint->state != ENDPOINT_READY || endpoint->node == 0)
			endpoint->role = ENDPOINT_RETIRED;
	}
	dial_standbys(client);
}

void handover_complete(struct endpoint *endpoint)
{
	struct endpoint *previous = endpoint_find(endpoint->client, endpoint->node, ENDPOINT_ACTIVE);

	if (previous)
		previous->role = ENDPOINT_RETIRED;
	endpoint->role = ENDPOINT_ACTIVE;
}

static bool is_awaited(struct endpoint *endpoint)
{
	LIST_EACH_SAFE(link, &endpoint->slots)
	{
		const struct slot *slot = LIST_ENTRY(link, struct slot, of_endpoint);

		if (slot->run || slot == endpoint->client->fetch)
			return true;
	}
	return false;
}

/* A standby with nothing to replace, or a seed that has led to a node with a connection of its own. */
static bool is_surplus(const struct endpoint *endpoint)
{
	if (endpoint->role == ENDPOINT_STANDBY)
		return !needs_standby(endpoint_find(endpoint->client, endpoint->node, ENDPOINT_ACTIVE));
	if (endpoint->node != 0 || endpoint->claim == 0 || endpoint->unmapped)
		return false;
	const struct endpoint *active = endpoint_find(endpoint->client, endpoint->claim, ENDPOINT_ACTIVE);

	return active && active->state == ENDPOINT_READY;
}

void handover_tend(struct dom_client *client)
{
	dial_standbys(client);
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);

		if (is_surplus(endpoint))
			endpoint->role = ENDPOINT_RETIRED;
		if (endpoint->role != ENDPOINT_RETIRED || is_awaited(endpoint))
			continue;
		/* No call reacts to this, so the list stays as it is. */
		endpoint_close(endpoint, "replaced by a newer connection");
		list_remove(&endpoint->link);
		free(endpoint);
	}
}
