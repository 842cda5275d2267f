/* See server/daemon/front/observer.h. */
#include "server/daemon/front/observer.h"

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "server/daemon/peers.h"
#include "server/daemon/server_internal.h"

enum {
	ROUND_MS = 1000,       /* for the answers of one */
	PERIOD_MS = 1000,      /* between two rounds, and once more for every NODES_PER_PERIOD nodes */
	NODES_PER_PERIOD = 32, /* a status has a few hundred bytes a replica, and is read on the loop */
	LOOKED_MS = 5000,      /* then nobody looks any more */
	SILENT_MS = 2500,      /* then a node does not answer */
};

struct observer {
	struct server *server;
	void (*done)(void *arg);
	void *arg;
	struct event *timer;
	struct statuses statuses;
	uint64_t told_ns[MAP_NODES_MAX]; /* 0: never; as statuses */
	bool told[MAP_NODES_MAX];	 /* in this round */
	bool round;			 /* one is under way */
	uint64_t looked_ns, ended_ns;
};

static uint64_t ms_since(uint64_t then_ns)
{
	return (clock_boot_ns() - then_ns) / 1000000;
}

static uint32_t period_ms(const struct observer *observer)
{
	return PERIOD_MS * (1 + observer->statuses.count / NODES_PER_PERIOD);
}

static void wake_in(struct observer *observer, uint32_t ms)
{
	struct timeval delay = { ms / 1000, (suseconds_t)(ms % 1000) * 1000 };
	event_add(observer->timer, &delay);
}

static uint32_t find(const struct observer *observer, uint64_t node)
{
	uint32_t at = 0;
	while (at < observer->statuses.count && observer->statuses.at[at].node != node)
		at++;
	return at;
}

/* The nodes of the map, in its order; who was there keeps what it said. False: no memory. */
static bool follow_map(struct observer *observer, const struct cluster_map *map)
{
	struct statuses *statuses = &observer->statuses;
	struct node_status *fresh = calloc(map->node_count + 1, sizeof(*fresh));
	uint64_t told_ns[MAP_NODES_MAX] = { 0 };
	if (!fresh)
		return false;
	for (uint32_t i = 0; i < map->node_count; i++) {
		uint32_t at = find(observer, map->nodes[i].id);
		if (at < statuses->count) {
			fresh[i] = statuses->at[at];
			told_ns[i] = observer->told_ns[at];
			statuses->at[at] = (struct node_status){ 0 };
		}
		fresh[i].node = map->nodes[i].id;
	}
	statuses_free(statuses);
	memcpy(statuses->at, fresh, map->node_count * sizeof(*fresh));
	memcpy(observer->told_ns, told_ns, sizeof(told_ns));
	statuses->count = map->node_count;
	free(fresh);
	return true;
}

static void end_round(struct observer *observer)
{
	struct statuses *statuses = &observer->statuses;
	for (uint32_t i = 0; i < statuses->count; i++) {
		if (observer->told_ns[i] != 0 && ms_since(observer->told_ns[i]) < SILENT_MS)
			continue;
		node_status_drop(&statuses->at[i]);
		const char *refusal = peers_bad_certificate(observer->server->peers, statuses->at[i].node);
		snprintf(statuses->at[i].why, sizeof(statuses->at[i].why), "%s",
			refusal ? refusal : "it does not respond to this node");
		if (peers_is_wiped(observer->server->peers, statuses->at[i].node))
			node_status_mark_wiped(&statuses->at[i]);
	}
	observer->round = false;
	observer->ended_ns = clock_boot_ns();
	wake_in(observer, period_ms(observer));
	observer->done(observer->arg);
}

static bool all_told(const struct observer *observer)
{
	for (uint32_t i = 0; i < observer->statuses.count; i++) {
		if (!observer->told[i])
			return false;
	}
	return true;
}

static void begin_round(struct observer *observer)
{
	struct node *node = server_node(observer->server);
	const struct cluster_map *map = node_map(node);
	struct buffer *own;
	if (!follow_map(observer, map)) {
		wake_in(observer, PERIOD_MS);
		return;
	}
	observer->round = true;
	memset(observer->told, 0, sizeof(observer->told));
	wake_in(observer, ROUND_MS);
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map->nodes[i].id != node_id(node))
			node_ask_status(node, map->nodes[i].id);
	}
	own = node_status(node, server_time());
	if (own)
		observer_told(observer, node_id(node), buffer_bytes(own));
	buffer_unref(own);
	if (all_told(observer)) /* without a cluster there is nobody */
		event_active(observer->timer, EV_TIMEOUT, 0);
}

void observer_told(struct observer *observer, uint64_t node, struct bytes status)
{
	uint32_t at = find(observer, node);
	if (at == observer->statuses.count || observer->told[at])
		return; /* nobody asked for that */
	node_status_take(&observer->statuses.at[at], status);
	observer->told_ns[at] = clock_boot_ns();
	observer->told[at] = true;
	if (observer->round && all_told(observer)) /* not here: who asked may still be at it */
		event_active(observer->timer, EV_TIMEOUT, 0);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct observer *observer = arg;
	(void)fd;
	(void)what;
	if (observer->round)
		end_round(observer);
	else if (ms_since(observer->looked_ns) < LOOKED_MS)
		begin_round(observer);
}

const struct statuses *observer_look(struct observer *observer, bool *fresh)
{
	*fresh = observer->ended_ns != 0 && ms_since(observer->ended_ns) < period_ms(observer) + ROUND_MS + 500;
	observer->looked_ns = clock_boot_ns();
	if (!*fresh && !observer->round)
		event_active(observer->timer, EV_TIMEOUT, 0);
	return &observer->statuses;
}

struct observer *observer_new(struct server *server, void (*done)(void *arg), void *arg)
{
	struct observer *observer = calloc(1, sizeof(*observer));
	if (!observer)
		return NULL;
	observer->server = server;
	observer->done = done;
	observer->arg = arg;
	observer->timer = event_new(server->base, -1, 0, on_timer, observer);
	if (observer->timer)
		return observer;
	free(observer);
	return NULL;
}

void observer_free(struct observer *observer)
{
	if (!observer)
		return;
	event_free(observer->timer);
	statuses_free(&observer->statuses);
	free(observer);
}
