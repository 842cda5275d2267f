/* client/fetch.c: getting the cluster map: at first contact from any of the addresses that the caller gave, later from
 * any node that is connected, whenever somebody needs a newer one or an answer told of one. One request at a time. */
#include "client/client_internal.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/resolve.h"
#include "base/time_units.h"
#include "client/dns_fault.h"
#include "client/seeds.h"
#include "policy/map/delta.h"

enum {
	FETCH_PATIENCE_MS = 1000, /* then another node is asked */
	FETCH_PAUSE_MS = 100,	  /* between fetches that nobody waits for */
};

/* Somebody to ask: connected ones first, never twice the same in a row when there is a choice. */
static struct endpoint *choose(struct dom_client *client, const struct endpoint *but)
{
	uint64_t nodes[NODES_PROBED_MAX];
	struct endpoint *endpoint = endpoint_any(client, but);
	if (endpoint && endpoint != but)
		return endpoint;
	unsigned count = router_nodes(client->router, nodes, NODES_PROBED_MAX);
	for (unsigned i = 0; i < count; i++) {
		struct endpoint *node = endpoint_of_node(client, nodes[(client->fetch_node + i) % count]);
		if (!node)
			continue;
		client->fetch_node = (client->fetch_node + i + 1) % count;
		return node;
	}
	for (uint32_t i = 0; !endpoint && i < client->bootstrap_count; i++)
		endpoint = endpoint_of_address(
			client, client->bootstraps[(client->bootstrap_next++) % client->bootstrap_count]);
	return endpoint;
}

void fetch_map(struct dom_client *client, struct endpoint *prefer)
{
	struct message message = { .kind = MESSAGE_MAP_REQUEST };
	uint64_t now_ns = client_now();
	enum status status;
	struct endpoint *asked = client->fetch ? client->fetch->endpoint : NULL;
	if (asked && now_ns < slot_silent_since_ns(client->fetch) + FETCH_PATIENCE_MS * MS_NS)
		return;
	struct endpoint *endpoint =
		prefer && prefer != asked && prefer->state == ENDPOINT_READY ? prefer : choose(client, asked);
	if (!endpoint)
		return; /* whoever waits asks again */
	message.map_request.epoch = router_epoch(client->router);
	message.map_request.delta = map_feature(router_map(client->router), FEATURE_SCALE) &&
				    message.map_request.epoch != 0 && !client->needs_full_map;
	struct slot *slot = endpoint_send(endpoint, SLOT_MAP, &message, now_ns, &status);
	if (!slot)
		return;
	client->fetch = slot;
	client->fetch_ns = now_ns;
}

static void trust(struct tls_context *tls, const uint8_t *der, uint32_t size)
{
	enum status status = size > 0 ? tls_context_trust(tls, bytes_of(der, size)) : STATUS_OK;
	(void)status; /* not to be used: its nodes will not be reached, which their dialling will tell */
}

/* Trust the authorities of regions that came, or came to have another key, after our files were written: the map pins
 * them. */
void fetch_trust_regions(const struct dom_client *client, struct tls_context *tls)
{
	const struct cluster_map *map = router_map(client->router);
	for (uint32_t i = 0; i < map->region_count; i++) { /* again is harmless */
		const struct map_region *region = &map->regions[i];
		const struct map_authority *successor = &region->successor.authority;
		trust(tls, region->ca_der, region->ca_size);
		trust(tls, successor->ca_der, successor->ca_size);
	}
}

static void wake_waiting(struct dom_client *client)
{
	struct list waiting;
	list_init(&waiting);
	for (struct list *link; (link = list_pop_front(&client->awaiting_map));)
		list_push_back(&waiting, link);
	for (struct list *link; (link = list_pop_front(&waiting));)
		run_map_arrived(LIST_ENTRY(link, struct run, awaiting_map));
}

static enum status learn_map(struct dom_client *client, struct bytes map)
{
	pthread_mutex_lock(&client->map_lock);
	enum status status = router_learn_map(client->router, map);
	pthread_mutex_unlock(&client->map_lock);
	client->needs_full_map = false;
	return status;
}

/* Only this thread changes the map, so reading it needs no lock. */
static enum status learn_delta(struct dom_client *client, struct bytes delta)
{
	struct bytes map;
	void *memory = malloc(map_delta_memory(delta));
	enum status status =
		memory ? map_delta_apply(router_map(client->router), delta, memory, &map) : STATUS_NO_MEMORY;
	if (status == STATUS_OK)
		status = learn_map(client, map);
	free(memory);
	return status;
}

void fetch_answered(struct dom_client *client, struct endpoint *from, const struct message_map_reply *reply)
{
	uint64_t before = router_epoch(client->router);
	if (map_is_delta(reply->map) && before != 0) {
		if (reply->epoch > before && learn_delta(client, reply->map) != STATUS_OK) {
			const bool asked_for_full = client->needs_full_map;
			client->needs_full_map = true;
			if (!asked_for_full)
				fetch_map(client, from);
			return;
		}
	} else if (reply->map.size > 0 && learn_map(client, reply->map) != STATUS_OK) {
		if (!client->resolved) {
			snprintf(client->why, sizeof(client->why),
				"%.128s: the node's cluster map is malformed, in a newer format or from another "
				"cluster",
				from->address);
			endpoint_close(from, "unusable cluster map");
			fetch_next_bootstrap(client);
		}
		return;
	}
	if (router_epoch(client->router) > before) {
		const uint64_t epoch = router_epoch(client->router);
		observer_set(&client->observer, CLIENT_STAT_MAP_EPOCH, epoch);
		observer_log(&client->observer, DOM_LOG_DEBUG, "received the cluster map of epoch %" PRIu64, epoch);
		fetch_trust_regions(client, client->tls);
		endpoints_map_changed(client);
	}
	if (!client->resolved) {
		if (from->unmapped)
			seeds_dial_other_addresses(client, from->address);
		if (router_epoch(client->router) != 0 && from->state == ENDPOINT_READY && !from->unmapped)
			client_resolved(client, true, "");
		else
			fetch_next_bootstrap(client);
	}
	wake_waiting(client);
}

void fetch_lost(struct dom_client *client)
{
	if (!list_empty(&client->awaiting_map))
		fetch_map(client, NULL);
}

void fetch_heard(struct dom_client *client, struct endpoint *from, uint64_t epoch)
{
	if (epoch > client->epoch_heard)
		client->epoch_heard = epoch;
	if (client->epoch_heard <= router_epoch(client->router) || client->fetch)
		return;
	if (client_now() - client->fetch_ns >= FETCH_PAUSE_MS * MS_NS)
		fetch_map(client, epoch == client->epoch_heard ? from : NULL);
}

/* Who is refused by its own map sends nothing, and so hears of no other one. */
void fetch_doubted(struct dom_client *client)
{
	if (!client->closing && !client->fetch && client_now() - client->fetch_ns >= FETCH_PAUSE_MS * MS_NS)
		fetch_map(client, NULL);
}

static bool is_unmapped(struct dom_client *client, const char *address)
{
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		const struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);
		if (endpoint->unmapped && strcmp(endpoint->address, address) == 0)
			return true;
	}
	return false;
}

bool fetch_explain_no_map(struct dom_client *client, char why[MESSAGE_SIZE])
{
	const char *unmapped = NULL, *failed = NULL;
	for (uint32_t i = client->bootstrap_count; i-- > 0;) {
		if (is_unmapped(client, client->bootstraps[i]))
			unmapped = client->bootstraps[i];
		else
			failed = client->bootstraps[i];
	}
	if (!unmapped) {
		const char *dns = dns_fault_of_node(client, 0);
		if (dns && client->why[0] != '\0' && !strstr(client->why, RESOLVE_FAULT))
			snprintf(why, MESSAGE_SIZE, "%.180s; %.136s", client->why, dns);
		else
			snprintf(why, MESSAGE_SIZE, "%s",
				client->why[0] != '\0' ? client->why
				: dns		       ? dns
						       : "no endpoint answered");
		return false;
	}
	if (!failed && router_epoch(client->router) == 0) {
		snprintf(why, MESSAGE_SIZE,
			"%.100s belongs to no cluster yet; if the cluster exists, add one of its nodes to the "
			"endpoints; otherwise run `domctl cluster init`",
			unmapped);
		return true;
	}
	snprintf(why, MESSAGE_SIZE,
		"%.80s has no cluster data (it is new or was wiped), and the other nodes are unavailable: %.150s",
		unmapped, client->why[0] != '\0' ? client->why : "no answer");
	return false;
}

void fetch_end_bootstrap(struct dom_client *client)
{
	const struct endpoint *endpoint = endpoint_any(client, NULL);
	char why[MESSAGE_SIZE];
	/* An administrator needs a connection to a new node in order to create the cluster. */
	if (client->who.role == CERTIFICATE_ADMIN && endpoint && endpoint->unmapped) {
		client_resolved(client, true, client->why);
		return;
	}
	fetch_explain_no_map(client, why);
	client_resolved(client, false, why);
}

/* First contact: the addresses in their order, the next as soon as one fails or has no map. */
void fetch_next_bootstrap(struct dom_client *client)
{
	bool waiting = false;
	if (client->resolved)
		return;
	const bool keeps_trying = client->connect_flags & DOM_CONNECT_WAIT;
	if (keeps_trying) {
		client_tend_services(client);
		seeds_retry(client);
	}
	while (!waiting && client->bootstrap_next < client->bootstrap_count) {
		const struct endpoint *next = endpoint_of_address(client, client->bootstraps[client->bootstrap_next++]);
		waiting = next && !next->unmapped;
	}
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);
		if (endpoint->state == ENDPOINT_DOWN || endpoint->unmapped)
			continue;
		waiting = true;
		/* It may have connected while another endpoint was being asked. */
		if (endpoint->state == ENDPOINT_READY && (!client->fetch || client->fetch->endpoint != endpoint))
			fetch_map(client, endpoint);
	}
	if (!waiting && !keeps_trying)
		fetch_end_bootstrap(client);
}
