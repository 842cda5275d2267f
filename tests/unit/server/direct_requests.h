/* Sends requests straight to the gateway of the test's server, which runs on this thread, and keeps the replies.
 * Include it after cmocka.h. */
#ifndef DOMICILE_TESTS_UNIT_SERVER_DIRECT_REQUESTS_H
#define DOMICILE_TESTS_UNIT_SERVER_DIRECT_REQUESTS_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/node/gateway/gateway.h"
#include "server/node/node_internal.h"
#include "tests/unit/server/birth.h"

enum { DIRECT_CONNECTION = 77, DIRECT_REQUESTS_MAX = 64 };

struct direct_reply {
	bool arrived;
	enum status status;
	uint32_t row_count;
	uint64_t version;
};

static struct {
	struct node_io io; /* The server's own. */
	const char *name;  /* Of the client that sends the requests; may be NULL. */
	uint64_t requests;
	struct direct_reply replies[DIRECT_REQUESTS_MAX];
} direct;

static inline void direct_keep_reply(void *arg, uint64_t connection, const struct message *message)
{
	const struct message_reply *reply = &message->reply;

	if (connection == DIRECT_CONNECTION)
		direct.replies[message->request] =
			(struct direct_reply){ true, (enum status)reply->status, reply->row_count, reply->version };
	else
		direct.io.reply(arg, connection, message);
}

static inline bool direct_leads_all_shards(void)
{
	const struct cluster_map *map = node_map(server->node);

	for (uint32_t i = 0; i < map->shard_count; i++) {
		const struct hosted *hosted = node_hosted(server->node, map->shards[i].id);

		if (hosted == NULL || !driver_leads(hosted->driver) || driver_applied(hosted->driver) == 0)
			return false;
	}
	return true;
}

/* Call it once the policies are applied. It waits for every shard, because replicas are created one after another. */
static inline void direct_begin(void)
{
	UNTIL(direct_leads_all_shards());
	direct.io = server->node->io;
	server->node->io.reply = direct_keep_reply;
}

static inline void direct_end(void)
{
	server->node->io = direct.io;
}

/* The reply has either arrived on return, or arrives while the event loop runs. */
static inline const struct direct_reply *direct_send(const struct map_shard *shard, struct message_request request)
{
	const struct cluster_map *map = node_map(server->node);
	struct peer_identity who = { .role = PEER_CLIENT, .place = server->node->options.place };
	struct message message = { .kind = MESSAGE_REQUEST, .request = ++direct.requests, .ask = request };

	assert_true(message.request < DIRECT_REQUESTS_MAX);
	memcpy(who.issuer_spki_sha256, map->regions[0].spki_sha256, sizeof(who.issuer_spki_sha256));
	snprintf(who.name, sizeof(who.name), "%s", direct.name != NULL ? direct.name : "");
	if (request.map_epoch == 0)
		message.ask.map_epoch = map->epoch;
	message.ask.policy = shard->policy;
	message.ask.shard = shard->id;
	gateway_request(server->node, DIRECT_CONNECTION, &who, &message);
	return &direct.replies[message.request];
}

static inline const struct direct_reply *direct_call(const struct map_shard *shard, struct message_request request)
{
	const struct direct_reply *reply = direct_send(shard, request);

	node_gathered(server->node, server_time());
	UNTIL(reply->arrived);
	return reply;
}

#endif
