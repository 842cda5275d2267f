/* A node with real sockets and TLS that acknowledges every write. It shares the test's thread and event loop with the
 * client, so nothing happens between two steps of a test. Include cmocka.h first. */
#ifndef DOMICILE_TESTS_UNIT_CLIENT_LOOPBACK_NODE_H
#define DOMICILE_TESTS_UNIT_CLIENT_LOOPBACK_NODE_H

#include <arpa/inet.h>
#include <event2/event.h>
#include <event2/listener.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/policy/policies.h"
#include "tests/unit/wire/authority.h"
#include "wire/connection.h"
#include "wire/frame.h"

enum { NODE_ID = 2, NODE_POLICY = 20, NODE_PORTS = 2, NODE_CONNECTIONS_MAX = 16 };

static struct loopback_node {
	struct event_base *base;
	struct tls_context *tls;
	struct node_port {
		struct evconnlistener *listener;
		char address[32];
		bool down; /* It hangs up at once. The port stays bound, so no other process can take it. */
	} ports[NODE_PORTS];
	struct connection *connections[NODE_CONNECTIONS_MAX];
	uint8_t map[16384];
	size_t map_size;
	uint64_t epoch; /* 0: it belongs to no cluster. */
	unsigned dials, open, writes, map_requests;
	char writer[64];    /* The name in the certificate of the last write. */
	const char *barred; /* A name that is refused after the handshake, or NULL. */
	bool withholds_hello;
	bool anonymous; /* Its hello has no node ID, so the client takes the connection for another node's. */
	unsigned ignored_map_requests; /* So many of the next ones get no answer. */
	bool holds_next;	       /* The reply to the next write is kept in `held`. */
	struct message held;
	struct connection *held_for;
} node;

static inline enum status node_established(struct connection *connection, void *arg, const struct certificate_name *who,
	const uint8_t issuer[32], const char **why)
{
	struct message hello = { .kind = MESSAGE_HELLO }, refusal = { .kind = MESSAGE_REPLY };
	(void)arg, (void)issuer, (void)why;
	if (node.barred && strcmp(who->name, node.barred) == 0) {
		refusal.reply = (struct message_reply){ .status = STATUS_DENIED, .detail = bytes_text("barred") };
		assert_int_equal(connection_send(connection, &refusal), STATUS_OK);
		connection_close(connection, "barred");
		return STATUS_OK;
	}
	hello.hello = (struct message_hello){ .features = feature_range_own, .node = NODE_ID, .map_epoch = node.epoch };
	if (node.anonymous)
		hello.hello.node = 0;
	return node.withholds_hello ? STATUS_OK : connection_send(connection, &hello);
}

static inline enum status node_received(struct connection *connection, void *arg, const struct message *message)
{
	struct message answer = { .kind = MESSAGE_REPLY, .request = message->request };
	(void)arg;
	if (message->kind == MESSAGE_MAP_REQUEST) {
		node.map_requests++;
		if (node.ignored_map_requests > 0) {
			node.ignored_map_requests--;
			return STATUS_OK;
		}
		answer.kind = MESSAGE_MAP_REPLY;
		answer.map_reply = (struct message_map_reply){ .epoch = node.epoch };
		if (message->map_request.epoch != node.epoch)
			answer.map_reply.map = bytes_of(node.map, node.map_size);
	} else {
		answer.reply = (struct message_reply){ .map_epoch = node.epoch };
	}
	if (message->kind == MESSAGE_REQUEST && message->ask.operation != OPERATION_PING) {
		answer.reply.version = ++node.writes;
		memcpy(node.writer, connection_who(connection)->name, sizeof(node.writer));
		if (node.holds_next) {
			node.holds_next = false;
			node.held = answer;
			node.held_for = connection;
			return STATUS_OK;
		}
	}
	return message->kind == MESSAGE_HELLO || node.withholds_hello ? STATUS_OK
								      : connection_send(connection, &answer);
}

static inline void node_closed(struct connection *connection, void *arg, enum status status, const char *why)
{
	(void)status, (void)why;
	if (node.held_for == connection)
		node.held_for = NULL;
	*(struct connection **)arg = NULL;
	node.open--;
}

static inline void node_accept(struct evconnlistener *listener, int fd, struct sockaddr *from, int size, void *arg)
{
	static const struct connection_events events = { node_established, node_received, node_closed };
	const struct node_port *port = arg;
	struct connection **slot = node.connections;
	(void)listener, (void)from, (void)size;
	node.dials++;
	if (port->down) {
		close(fd);
		return;
	}
	assert_true(node.open++ < NODE_CONNECTIONS_MAX);
	while (*slot)
		slot++;
	const struct connection_options options = { .base = node.base,
		.tls = node.tls,
		.alpn = TLS_ALPN_ANY,
		.frame_size_max = FRAME_SIZE_MAX_CLIENT,
		.output_size_max = 1 << 20,
		.events = &events,
		.arg = slot };
	assert_int_equal(connection_accept(&options, fd, slot), STATUS_OK);
}

static inline void node_hang_up(void)
{
	for (unsigned i = 0; i < NODE_CONNECTIONS_MAX; i++) {
		connection_free(node.connections[i]);
		node.connections[i] = NULL;
	}
	node.open = 0;
}

/* The next epoch of the map, in which the node has this port's address. */
static inline void node_publish(const struct authority *ca, unsigned port)
{
	static const struct map_limits limits = { 4, 8, 8, 8, 64, 4, 2, 2, 0 };
	struct cluster_map *map = cluster_map_init(calloc(1, cluster_map_size(&limits)), &limits);
	struct packer packer;

	map->epoch = ++node.epoch;
	map->feature_level = FEATURE_SCALE;
	map->id_next = NODE_ID;
	map->cluster[0] = 0xac;
	memcpy(map->name, "acme", 5);
	struct map_region *region = add_region(map, "eu/ie/eu-west-1", "");
	region->ca_size = (uint32_t)i2d_X509(ca->certificate, &(unsigned char *){ region->ca_der });
	assert_int_equal(certificate_spki_sha256(ca->certificate, region->spki_sha256), STATUS_OK);
	struct map_node *self = add_node(map, "eu/ie/eu-west-1/a/n1");
	self->addresses.count = 1;
	memcpy(self->addresses.at[0].address, node.ports[port].address, sizeof(node.ports[port].address));
	struct policy *policy = &map->policies[map->policy_count++];
	*policy = policy_named("anywhere", "*");
	policy->id = NODE_POLICY;
	policy->epoch = policy->copies = 1;
	policy_complete(policy, FIELD_STORE_IN | FIELD_COPIES);
	map->shards[map->shard_count++] = (struct map_shard){ .id = 200,
		.policy = NODE_POLICY,
		.hash_last = UINT64_MAX,
		.replica_count = 1,
		.replicas = { { 200, NODE_ID, ROLE_VOTER } } };
	bind_prefix(map, "k/", NODE_POLICY);
	map->id_next = 10000;
	pack_init(&packer, node.map, sizeof(node.map));
	cluster_map_encode(map, &packer);
	node.map_size = packer.size;
	free(map);
}

static inline void node_start(void)
{
	const char *why;

	node = (struct loopback_node){ .base = event_base_new() };
	assert_int_equal(tls_context_new(authority_path("eu-n1", ".crt"), authority_path("eu-n1", ".key"),
				 authority_path("cas", ".pem"), &node.tls, &why),
		STATUS_OK);
	for (struct node_port *port = node.ports; port < node.ports + NODE_PORTS; port++) {
		struct sockaddr_in address = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
		socklen_t size = sizeof(address);

		port->listener = evconnlistener_new_bind(node.base, node_accept, port,
			LEV_OPT_CLOSE_ON_FREE | LEV_OPT_CLOSE_ON_EXEC, -1, (struct sockaddr *)&address,
			sizeof(address));
		assert_non_null(port->listener);
		getsockname(evconnlistener_get_fd(port->listener), (struct sockaddr *)&address, &size);
		snprintf(port->address, sizeof(port->address), "127.0.0.1:%u", ntohs(address.sin_port));
	}
}

static inline void node_stop(void)
{
	node_hang_up();
	for (unsigned i = 0; i < NODE_PORTS; i++)
		evconnlistener_free(node.ports[i].listener);
	event_base_loop(node.base, EVLOOP_NONBLOCK); /* Frees the connections that the client has let go of. */
	event_base_free(node.base);
	tls_context_free(node.tls);
}

#endif
