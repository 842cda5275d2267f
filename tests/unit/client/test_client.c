/* The library against a node of the test's own: real sockets, TLS and certificates, a map in the node's memory, and
 * knobs for what goes wrong. The node runs on a thread of its own, so that calls may be waited for. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <arpa/inet.h>
#include <event2/event.h>
#include <event2/listener.h>
#include <pthread.h>
#include <sys/socket.h>

#include "base/clock.h"
#include "client/admin.h"
#include "client/client_internal.h"
#include "policy/map_delta.h"
#include "tests/unit/policy/policies.h"
#include "tests/unit/wire/authority.h"
#include "wire/connection.h"
#include "wire/frame.h"
#include "wire/txn.h"

enum { EU_NODE = 2, US_NODE = 3, ANYWHERE = 20, EU_ONLY = 21, US_ONLY = 22 };
static const struct map_limits limits = { 4, 8, 8, 8, 64, 4, 2, 2, 0 };

/* --- the node ------------------------------------------------------------------------------------------- */

enum { ROWS_MAX = 4000, CHANGES_MAX = 64, WAITING_MAX = 16 };
struct row {
	char key[32], value[64];
	size_t value_size;
	uint64_t version, expires_us;
};
struct change_told { /* by its position, from 1, as index */
	char key[32], value[64];
	uint64_t version;
	bool gone;
};
enum delta_mode { NO_DELTA, GOOD_DELTA, MISMATCHED_DELTA };
struct waiting {
	struct connection *connection;
	struct message asked; /* the key: in `prefix` */
	char prefix[32];
};
static struct node {
	pthread_t thread;
	pthread_mutex_t lock; /* of all that follows `map` */
	struct event_base *base;
	struct evconnlistener *listener;
	struct event *stop;
	int stop_fd[2];
	struct tls_context *tls;
	uint16_t port;
	void *map, *newer; /* newer: of epoch 8, told only to who asks for maps, once it is there */
	size_t map_size, newer_size;
	unsigned tells_newer;
	unsigned sends_delta;		      /* enum delta_mode */
	unsigned deltas_sent, full_maps_sent; /* Of the newer map. */
	struct row rows[ROWS_MAX];
	unsigned row_count;
	struct change_told changes[CHANGES_MAX];
	struct waiting waiting[WAITING_MAX];
	unsigned change_count, waiting_count, forgotten; /* of the changes: the first ones */
	uint64_t version, index;
	uint64_t client, sequence; /* of the write that was applied last */
	_Atomic unsigned scans;
	unsigned requests, retries, accepted, duplicates;
	unsigned break_after_applying, answer_nothing, busy; /* so many times */
	uint32_t staleness_ms;				     /* said with every answer */
	struct message_request last;			     /* without its bytes */
	char last_text[32];
} node;

static struct row *find_row(struct bytes key, bool make)
{
	for (unsigned i = 0; i < node.row_count; i++)
		if (strlen(node.rows[i].key) == key.size && memcmp(node.rows[i].key, key.data, key.size) == 0)
			return &node.rows[i];
	if (!make)
		return NULL;
	assert(node.row_count < ROWS_MAX);
	struct row *row = &node.rows[node.row_count++];
	memset(row, 0, sizeof(*row));
	assert(key.size < sizeof(row->key));
	memcpy(row->key, key.data, key.size);
	return row;
}

static void write_row(const struct message_request *ask, struct message_reply *reply)
{
	struct row *row = find_row(ask->key, false);
	if (node.client == ask->client && node.sequence == ask->sequence) {
		node.duplicates++;
		reply->version = node.version;
		return;
	}
	if (ask->operation == OPERATION_CAS && ask->version != (row ? row->version : 0)) {
		reply->status = STATUS_CONFLICT;
		reply->version = row ? row->version : 0;
		return;
	}
	node.client = ask->client;
	node.sequence = ask->sequence;
	reply->version = ++node.version;
	if (ask->operation == OPERATION_DELETE) {
		if (row)
			*row = node.rows[--node.row_count];
		else
			reply->status = STATUS_NOT_FOUND;
		return;
	}
	row = find_row(ask->key, true);
	row->value_size = ask->value.size < sizeof(row->value) ? ask->value.size : sizeof(row->value);
	memcpy(row->value, ask->value.data, row->value_size);
	row->version = node.version;
	row->expires_us = ask->expires_us;
}

/* The first part that does not hold is the answer, else each key is written as by a request of its own. */
static void write_txn(const struct message_request *ask, struct message_reply *reply, struct reply_row *differs)
{
	struct unpacker parts;
	struct txn_part part;
	unpack_init(&parts, ask->value);
	while (txn_part_next(&parts, &part)) {
		const struct row *row = find_row(part.key, false);
		if (part.kind != TXN_EXPECT || part.version == (row ? row->version : 0))
			continue;
		reply->status = STATUS_CONFLICT;
		*differs = (struct reply_row){ .key = part.key, .version = row ? row->version : 0 };
		reply->version = differs->version;
		reply->rows = differs;
		reply->row_count = 1;
		return;
	}
	unpack_init(&parts, ask->value);
	while (txn_part_next(&parts, &part)) {
		struct message_request one = { .operation = part.kind == TXN_PUT ? OPERATION_PUT : OPERATION_DELETE,
			.key = part.key,
			.value = part.value,
			.expires_us = part.ends ? part.expires_us : ask->expires_us,
			.sequence = node.version + 1 }; /* not the last one again */
		if (part.kind != TXN_EXPECT)
			write_row(&one, reply);
	}
	reply->status = STATUS_OK;
}

static int by_key(const void *a, const void *b)
{
	return strcmp(((const struct row *)a)->key, ((const struct row *)b)->key);
}

static void scan_rows(const struct message_request *ask, struct message_reply *reply)
{
	static struct reply_row rows[SCAN_ROWS_MAX];
	uint64_t half = ask->shard % 2;
	node.scans++;
	qsort(node.rows, node.row_count, sizeof(node.rows[0]), by_key);
	reply->rows = rows;
	for (unsigned i = 0; i < node.row_count; i++) {
		struct row *row = &node.rows[i];
		struct bytes key = bytes_text(row->key);
		if (hash_key(key) >> 63 != half || !bytes_starts_with(key, ask->key) ||
			(ask->after.size > 0 && bytes_compare(key, ask->after) <= 0))
			continue;
		if (reply->row_count == ask->limit) {
			reply->more = true;
			return;
		}
		rows[reply->row_count++] = (struct reply_row){ key, bytes_of(row->value, row->value_size), row->version,
			row->expires_us, false };
	}
}

/* --- who follows keys ----------------------------------------------------------------------------------- */

/* False: there is nothing to tell. */
static bool tell(struct connection *connection, const struct message *message)
{
	static struct reply_row rows[CHANGES_MAX];
	const struct message_request *ask = &message->ask;
	struct message answer = { .kind = MESSAGE_REPLY, .request = message->request };
	struct message_reply *reply = &answer.reply;
	bool begins = ask->session_index == 0;
	reply->index = node.change_count + 1; /* the first entry is none of a key */
	reply->rows = rows;
	if (!begins && ask->session_index <= node.forgotten)
		reply->status = STATUS_END;
	for (uint64_t i = begins || reply->status != STATUS_OK ? node.change_count : ask->session_index - 1;
		i < node.change_count; i++) {
		struct change_told *change = &node.changes[i];
		struct bytes key = bytes_text(change->key);
		if (hash_key(key) >> 63 == ask->shard % 2 && bytes_starts_with(key, ask->key))
			rows[reply->row_count++] = (struct reply_row){ key, bytes_text(change->value), change->version,
				change->gone ? ROW_GONE : 0, false };
	}
	if (!begins && reply->row_count == 0 && reply->status == STATUS_OK)
		return false;
	enum status status = connection_send(connection, &answer);
	assert(status == STATUS_OK);
	return true;
}

static void follow(struct connection *connection, const struct message *message)
{
	struct waiting *waiting = &node.waiting[node.waiting_count];
	if (tell(connection, message))
		return;
	assert(node.waiting_count < WAITING_MAX);
	node.waiting_count++;
	*waiting = (struct waiting){ .connection = connection, .asked = *message };
	memcpy(waiting->prefix, message->ask.key.data, message->ask.key.size);
}

static void changed(const struct message_request *ask)
{
	struct change_told *change = &node.changes[node.change_count++];
	assert(node.change_count <= CHANGES_MAX);
	*change = (struct change_told){ .version = node.version, .gone = ask->operation == OPERATION_DELETE };
	memcpy(change->key, ask->key.data, ask->key.size);
	if (ask->value.size > 0)
		memcpy(change->value, ask->value.data, ask->value.size);
	for (unsigned i = 0; i < node.waiting_count;) {
		struct waiting *waiting = &node.waiting[i];
		waiting->asked.ask.key = bytes_text(waiting->prefix);
		if (tell(waiting->connection, &waiting->asked))
			*waiting = node.waiting[--node.waiting_count];
		else
			i++;
	}
}

static void unfollow(const struct connection *connection)
{
	for (unsigned i = 0; i < node.waiting_count;)
		if (node.waiting[i].connection == connection)
			node.waiting[i] = node.waiting[--node.waiting_count];
		else
			i++;
}

/* False: the connection is to break. */
static bool serve(struct connection *connection, const struct message *message)
{
	const struct message_request *ask = &message->ask;
	struct message answer = { .kind = MESSAGE_REPLY, .request = message->request };
	struct message_reply *reply = &answer.reply;
	struct reply_row row;
	reply->map_epoch = 7;
	if (ask->operation == OPERATION_PING)
		return connection_send(connection, &answer) == STATUS_OK;
	node.requests++;
	node.retries += ask->retry;
	node.last = *ask;
	memset(node.last_text, 0, sizeof(node.last_text));
	if (ask->key.size > 0)
		memcpy(node.last_text, ask->key.data, ask->key.size < 31 ? ask->key.size : 31);
	reply->index = ++node.index;
	reply->staleness_ms = node.staleness_ms;
	if (node.answer_nothing > 0) {
		node.answer_nothing--;
		return true;
	}
	if (node.busy > 0) {
		node.busy--;
		reply->status = STATUS_BUSY;
		return connection_send(connection, &answer) == STATUS_OK;
	}
	if (ask->operation == OPERATION_CHANGES) {
		follow(connection, message);
		return true;
	}
	if (ask->operation == OPERATION_SCAN) {
		scan_rows(ask, reply);
	} else if (ask->operation == OPERATION_GET) {
		struct row *found = find_row(ask->key, false);
		reply->status = found ? STATUS_OK : STATUS_NOT_FOUND;
		if (found) {
			row = (struct reply_row){ { NULL, 0 }, bytes_of(found->value, found->value_size),
				found->version, found->expires_us, false };
			reply->rows = &row;
			reply->row_count = 1;
			reply->version = found->version;
		}
	} else {
		if (ask->operation == OPERATION_TXN)
			write_txn(ask, reply, &row);
		else
			write_row(ask, reply);
		if (reply->status == STATUS_OK && bytes_starts_with(ask->key, bytes_text("k/seen/")))
			changed(ask);
		if (node.break_after_applying > 0) {
			node.break_after_applying--;
			return false;
		}
	}
	return connection_send(connection, &answer) == STATUS_OK;
}

static void greet(struct connection *connection)
{
	struct message hello = { .kind = MESSAGE_HELLO };
	hello.hello.features = feature_range_own;
	hello.hello.cluster[0] = 0xac;
	hello.hello.node = EU_NODE;
	hello.hello.map_epoch = 7;
	hello.hello.place = bytes_text("eu/ie/eu-west-1/a/n1");
	enum status status = connection_send(connection, &hello);
	assert(status == STATUS_OK);
}

static enum status node_established(struct connection *connection, void *arg, const struct certificate_name *who,
	const uint8_t issuer[32], const char **why)
{
	(void)arg, (void)who, (void)issuer, (void)why;
	greet(connection);
	return STATUS_OK;
}

/* Replaces the newer map by a delta if the test and the client both want one. */
static void encode_newer(const struct message_map_request *request, struct message_map_reply *reply)
{
	static uint8_t bytes[16384];
	struct packer delta;
	if (!request->delta || node.sends_delta == NO_DELTA) {
		node.full_maps_sent++;
		return;
	}
	pack_init(&delta, bytes, sizeof(bytes));
	map_delta_begin(&delta, (uint32_t)reply->map.size, hash64(reply->map) + (node.sends_delta == MISMATCHED_DELTA));
	map_delta_literal(&delta, reply->map);
	reply->map = pack_result(&delta);
	node.deltas_sent++;
}

static enum status node_received(struct connection *connection, void *arg, const struct message *message)
{
	struct message answer = { .kind = MESSAGE_MAP_REPLY, .request = message->request };
	bool fine = true;
	(void)arg;
	pthread_mutex_lock(&node.lock);
	if (message->kind == MESSAGE_HELLO) {
		connection_set_frame_size_max(connection, FRAME_SIZE_MAX_CLIENT);
	} else if (message->kind == MESSAGE_MAP_REQUEST) {
		answer.map_reply.epoch = node.tells_newer ? 8 : 7;
		if (message->map_request.epoch != answer.map_reply.epoch)
			answer.map_reply.map = node.tells_newer ? bytes_of(node.newer, node.newer_size)
								: bytes_of(node.map, node.map_size);
		if (node.tells_newer && answer.map_reply.map.size > 0)
			encode_newer(&message->map_request, &answer.map_reply);
		fine = connection_send(connection, &answer) == STATUS_OK;
	} else if (message->kind == MESSAGE_ADMIN) {
		answer.kind = MESSAGE_REPLY;
		answer.reply.status = message->admin.body.size == 0 ? STATUS_OK : STATUS_DENIED;
		answer.reply.detail = message->admin.verb;
		fine = connection_send(connection, &answer) == STATUS_OK;
	} else if (message->kind == MESSAGE_REQUEST) {
		fine = serve(connection, message);
	}
	pthread_mutex_unlock(&node.lock);
	return fine ? STATUS_OK : STATUS_CLOSED;
}

static void node_closed(struct connection *connection, void *arg, enum status status, const char *why)
{
	(void)arg, (void)status, (void)why;
	pthread_mutex_lock(&node.lock);
	unfollow(connection);
	pthread_mutex_unlock(&node.lock);
}

static void node_accept(struct evconnlistener *listener, evutil_socket_t fd, struct sockaddr *from, int size, void *arg)
{
	static const struct connection_events events = { node_established, node_received, node_closed };
	struct connection_options options = { .base = node.base,
		.tls = node.tls,
		.alpn = TLS_ALPN_ANY,
		.frame_size_max = FRAME_SIZE_MAX_GREETING,
		.output_size_max = 8 << 20,
		.connect_timeout_ms = 3000,
		.events = &events };
	struct connection *connection;
	(void)listener, (void)from, (void)size, (void)arg;
	enum status status = connection_accept(&options, fd, &connection);
	assert(status == STATUS_OK);
	pthread_mutex_lock(&node.lock);
	node.accepted++;
	pthread_mutex_unlock(&node.lock);
}

static void node_stop(evutil_socket_t fd, short what, void *arg)
{
	(void)fd, (void)what, (void)arg;
	event_base_loopbreak(node.base);
}

static void *node_main(void *arg)
{
	(void)arg;
	event_base_dispatch(node.base);
	return NULL;
}

/* --- the world ---------------------------------------------------------------------------------------------- */

static struct cast cast;
static char address[32];

static void pin(struct map_region *region, const struct authority *authority)
{
	unsigned char *der = region->ca_der;
	int size = i2d_X509(authority->certificate, &der);
	assert(size > 0);
	region->ca_size = (uint32_t)size;
	assert_int_equal(certificate_spki_sha256(authority->certificate, region->spki_sha256), STATUS_OK);
}

static void add_policy(struct cluster_map *map, uint64_t id, const char *name, const char *store_in, const char *from,
	uint64_t node_id)
{
	struct policy *policy = &map->policies[map->policy_count++];
	*policy = policy_named(name, store_in);
	policy->id = id;
	policy->epoch = 1;
	policy->copies = 1;
	policy->read_from = policy->write_from = selectors(from);
	policy_complete(policy, FIELD_STORE_IN | FIELD_COPIES | FIELD_READ_FROM | FIELD_WRITE_FROM);
	for (unsigned half = 0; half < 2; half++) {
		struct map_shard *shard = &map->shards[map->shard_count++];
		*shard = (struct map_shard){ .id = id * 10 + half,
			.policy = id,
			.hash_first = half == 0 ? 0 : (uint64_t)1 << 63,
			.hash_last = half == 0 ? ((uint64_t)1 << 63) - 1 : UINT64_MAX,
			.replica_count = 1 };
		shard->replicas[0] = (struct map_replica){ id * 10 + half, node_id, ROLE_VOTER };
	}
}

static void make_map(uint64_t epoch, uint8_t level, uint64_t closed, void **bytes, size_t *size)
{
	struct cluster_map *map = calloc(1, cluster_map_size(&limits));
	map = cluster_map_init(map, &limits);
	map->epoch = epoch;
	map->feature_level = level;
	map->id_next = EU_NODE;
	map->cluster[0] = 0xac;
	memcpy(map->name, "acme", 5);
	pin(add_region(map, "eu/ie/eu-west-1", ""), &cast.eu);
	pin(add_region(map, "us/us-east-1", ""), &cast.us);
	for (unsigned i = 0; i < 2; i++) {
		/* The us node's address leads to the eu node: an impostor, as far as the client is concerned. */
		struct map_node *at = add_node(map, i == 0 ? "eu/ie/eu-west-1/a/n1" : "us/us-east-1/a/n1");
		at->addresses.count = 1;
		memcpy(at->addresses.at[0].address, address, strlen(address) + 1);
	}
	add_policy(map, ANYWHERE, "anywhere", "*", "*", EU_NODE);
	add_policy(map, EU_ONLY, "eu-only", "eu", "us", EU_NODE);
	add_policy(map, US_ONLY, "us-only", "us", "*", US_NODE);
	bind_prefix(map, "k/", ANYWHERE);
	bind_prefix(map, "closed/", closed);
	bind_prefix(map, "us/", US_ONLY);
	map->id_next = 10000;
	struct packer packer;
	pack_init(&packer, NULL, 0);
	cluster_map_encode(map, &packer);
	*size = packer.size;
	*bytes = malloc(*size);
	pack_init(&packer, *bytes, *size);
	cluster_map_encode(map, &packer);
	free(map);
}

static int set_up(void **state)
{
	struct sockaddr_in any = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	socklen_t size = sizeof(any);
	const char *why;
	(void)state;
	cast_begin(&cast);
	pthread_mutex_init(&node.lock, NULL);
	node.base = event_base_new();
	assert_int_equal(tls_context_new(authority_path("eu-n1", ".crt"), authority_path("eu-n1", ".key"),
				 authority_path("cas", ".pem"), &node.tls, &why),
		STATUS_OK);
	node.listener = evconnlistener_new_bind(node.base, node_accept, NULL, LEV_OPT_CLOSE_ON_FREE | LEV_OPT_REUSEABLE,
		-1, (struct sockaddr *)&any, sizeof(any));
	assert_non_null(node.listener);
	getsockname(evconnlistener_get_fd(node.listener), (struct sockaddr *)&any, &size);
	node.port = ntohs(any.sin_port);
	snprintf(address, sizeof(address), "127.0.0.1:%u", node.port);
	make_map(7, FEATURE_SCALE, EU_ONLY, &node.map, &node.map_size);
	make_map(8, FEATURE_SCALE, ANYWHERE, &node.newer, &node.newer_size);
	assert_int_equal(pipe(node.stop_fd), 0);
	node.stop = event_new(node.base, node.stop_fd[0], EV_READ, node_stop, NULL);
	event_add(node.stop, NULL);
	assert_int_equal(pthread_create(&node.thread, NULL, node_main, NULL), 0);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	close(node.stop_fd[1]);
	pthread_join(node.thread, NULL);
	evconnlistener_free(node.listener);
	event_free(node.stop);
	/* Connections that clients closed are gone; their ends are seen in one more turn. */
	event_base_loop(node.base, EVLOOP_NONBLOCK);
	event_base_free(node.base);
	tls_context_free(node.tls);
	close(node.stop_fd[0]);
	free(node.map);
	free(node.newer);
	cast_end(&cast);
	return 0;
}

static dom_connect_options options_of(const char *who)
{
	dom_connect_options options = DOM_CONNECT_OPTIONS;
	options.endpoints = address;
	options.ca_file = authority_path("cas", ".pem");
	options.cert_file = authority_path(who, ".crt");
	options.key_file = authority_path(who, ".key");
	return options;
}

static dom_client *client_of(const char *who)
{
	dom_connect_options options = options_of(who);
	dom_client *client;
	enum dom_status status = dom_connect(&options, &client);
	if (status != DOM_OK)
		fail_msg("%s: %s", dom_status_name(status), dom_connect_message());
	return client;
}

static dom_bytes text(const char *string)
{
	return (dom_bytes){ string, strlen(string) };
}

static unsigned node_count(const unsigned *which)
{
	pthread_mutex_lock(&node.lock);
	unsigned count = *which;
	pthread_mutex_unlock(&node.lock);
	return count;
}

static void node_set(unsigned *which, unsigned count)
{
	pthread_mutex_lock(&node.lock);
	*which = count;
	pthread_mutex_unlock(&node.lock);
}

static enum dom_status ended(dom_call *call)
{
	enum dom_status status = dom_call_wait(call);
	dom_call_free(call);
	return status;
}

/* --- tests -------------------------------------------------------------------------------------------------------- */

static void test_operations(void **state)
{
	(void)state;
	dom_client *client = client_of("app");
	dom_call *put = dom_put(client, text("k/one"), text("first"), NULL);
	assert_int_equal(dom_call_wait(put), DOM_OK);
	uint64_t version = dom_call_version(put, 0);
	assert_int_not_equal(version, 0);
	assert_int_equal(dom_call_rows(put), 0);
	assert_string_equal(dom_call_message(put), "");
	assert_string_equal(dom_call_served_by(put), "eu/ie/eu-west-1/a/n1");
	dom_call_free(put);
	dom_call *get = dom_get(client, text("k/one"), NULL);
	assert_int_equal(dom_call_wait(get), DOM_OK);
	assert_int_equal(dom_call_rows(get), 1);
	assert_int_equal(dom_call_value(get, 0).size, 5);
	assert_memory_equal(dom_call_value(get, 0).data, "first", 5);
	assert_memory_equal(dom_call_key(get, 0).data, "k/one", 5);
	assert_int_equal(dom_call_version(get, 0), version);
	assert_null(dom_call_value(get, 1).data);
	dom_call_free(get);
	assert_int_equal(ended(dom_cas(client, text("k/one"), version, text("second"), NULL)), DOM_OK);
	dom_call *cas = dom_cas(client, text("k/one"), version, text("third"), NULL);
	assert_int_equal(dom_call_wait(cas), DOM_CONFLICT);
	assert_true(dom_call_version(cas, 0) > version);
	dom_call_free(cas);
	assert_int_equal(ended(dom_delete(client, text("k/one"), NULL)), DOM_OK);
	assert_int_equal(ended(dom_delete(client, text("k/one"), NULL)), DOM_NOT_FOUND);
	assert_int_equal(ended(dom_get(client, text("k/one"), NULL)), DOM_NOT_FOUND);
	dom_close(client);
}

static void test_transactions(void **state)
{
	(void)state;
	dom_client *client = client_of("app");
	assert_true(dom_keys_together(client, text("k/{t}a"), text("k/{t}b")));
	assert_false(dom_keys_together(client, text("k/{t}a"), text("us/{t}b")));
	dom_txn *txn = dom_txn_new(client);
	dom_txn_put(txn, text("k/{t}a"), text("1"));
	dom_txn_put_expiring(txn, text("k/{t}b"), text("2"), 1900000000123);
	dom_txn_expect(txn, text("k/{t}a"), 0);
	dom_txn_delete(txn, text("k/{t}c"));
	dom_call *call = dom_txn_commit(txn, NULL);
	assert_int_equal(dom_call_wait(call), DOM_OK);
	assert_int_not_equal(dom_call_version(call, 0), 0);
	assert_int_equal(dom_call_rows(call), 0);
	dom_call_free(call);
	dom_call *get = dom_get(client, text("k/{t}b"), NULL);
	assert_int_equal(dom_call_wait(get), DOM_OK);
	assert_int_equal(dom_call_expires_ms(get, 0), 1900000000123);
	uint64_t version = dom_call_version(get, 0);
	dom_call_free(get);
	txn = dom_txn_new(client);
	dom_txn_expect(txn, text("k/{t}c"), 0);
	dom_txn_expect(txn, text("k/{t}b"), version + 1);
	dom_txn_delete(txn, text("k/{t}a"));
	call = dom_txn_commit(txn, NULL);
	assert_int_equal(dom_call_wait(call), DOM_CONFLICT);
	assert_int_equal(dom_call_rows(call), 1);
	assert_int_equal(dom_call_key(call, 0).size, 6);
	assert_memory_equal(dom_call_key(call, 0).data, "k/{t}b", 6);
	assert_int_equal(dom_call_version(call, 0), version);
	assert_int_equal(dom_call_value(call, 0).size, 0);
	dom_call_free(call);
	assert_int_equal(ended(dom_get(client, text("k/{t}a"), NULL)), DOM_OK);
	dom_close(client);
}

/* Nothing of it leaves the client; the first thing that was wrong is told, whatever came after. */
static void test_transactions_refused_here(void **state)
{
	(void)state;
	static char large[KEY_SIZE_MAX + 1], half[VALUE_SIZE_MAX / 2 + KEY_SIZE_MAX];
	dom_client *client = client_of("app");
	unsigned before = node_count(&node.requests);
	for (unsigned i = 0; i < 8; i++) {
		static const struct {
			enum dom_status status;
			const char *says;
		} cases[] = { { DOM_INVALID, "transaction is empty" }, { DOM_INVALID, "key is empty" },
			{ DOM_TOO_LARGE, "exceeds 4 KiB" }, { DOM_TOO_LARGE, "10,000 written keys" },
			{ DOM_TOO_LARGE, "16 MiB in total" }, { DOM_RESIDENCY_REFUSED, "eu-only" },
			{ DOM_RESIDENCY_REFUSED, "no binding" }, { DOM_INVALID, "since 1970" } };
		dom_txn *txn = dom_txn_new(client);
		if (i > 0)
			dom_txn_put(txn, text("k/{t}"), text("v"));
		if (i == 1)
			dom_txn_expect(txn, text(""), 0);
		if (i == 2)
			dom_txn_delete(txn, (dom_bytes){ large, sizeof(large) });
		for (unsigned key = 0; i == 3 && key < DOM_TXN_KEYS_MAX; key++)
			dom_txn_put(txn, text("k/{t}"), text("v"));
		for (unsigned value = 0; i == 4 && value < 32; value++)
			dom_txn_put(txn, text("k/{t}"), (dom_bytes){ half, sizeof(half) });
		if (i == 5)
			dom_txn_put(txn, text("closed/{t}"), text("v"));
		if (i == 6)
			dom_txn_put(txn, text("unbound"), text("v"));
		if (i == 7)
			dom_txn_put_expiring(txn, text("k/{t}"), text("v"), -1);
		if (i > 0 && i < 5)
			dom_txn_put(txn, text("k/{t}"), text("v"));
		dom_call *call = dom_txn_commit(txn, NULL);
		assert_int_equal(dom_call_wait(call), cases[i].status);
		assert_non_null(strstr(dom_call_message(call), cases[i].says));
		dom_call_free(call);
	}
	dom_txn *dropped = dom_txn_new(client);
	dom_txn_put(dropped, text("k/{t}"), text("v"));
	dom_txn_free(dropped);
	assert_int_equal(node_count(&node.requests), before);
	dom_close(client);
}

static void serve_level(uint8_t level)
{
	pthread_mutex_lock(&node.lock);
	free(node.map);
	make_map(7, level, EU_ONLY, &node.map, &node.map_size);
	pthread_mutex_unlock(&node.lock);
}

static void needs_level_2(dom_call *call, enum dom_status status)
{
	assert_int_equal(dom_call_wait(call), status);
	assert_non_null(strstr(dom_call_message(call), "Feature level 2"));
	dom_call_free(call);
}

static void test_transactions_at_level_1(void **state)
{
	(void)state;
	const dom_bytes keys[] = { text("k/{t}"), text("us/{t}") };
	serve_level(FEATURE_FIRST);
	dom_client *client = client_of("app");
	unsigned before = node_count(&node.requests);
	dom_txn *apart = dom_txn_new(client), *many = dom_txn_new(client);
	for (unsigned i = 0; i < 2; i++)
		dom_txn_delete(apart, keys[i]);
	for (unsigned i = 0; i <= TXN_KEYS_MAX; i++)
		dom_txn_delete(many, keys[0]);
	needs_level_2(dom_txn_commit(apart, NULL), DOM_INVALID);
	needs_level_2(dom_txn_commit(many, NULL), DOM_TOO_LARGE);
	needs_level_2(dom_get_many(client, keys, 2, NULL), DOM_INVALID);
	assert_int_equal(node_count(&node.requests), before);
	dom_close(client);
	serve_level(FEATURE_SCALE);
}

static void test_refused_here(void **state)
{
	(void)state;
	static char large[KEY_SIZE_MAX + 1], huge[VALUE_SIZE_MAX + 1];
	dom_client *client = client_of("app");
	dom_options options = DOM_OPTIONS;
	unsigned before = node_count(&node.requests);
	assert_int_equal(ended(dom_get(client, text("unbound"), NULL)), DOM_RESIDENCY_REFUSED);
	dom_call *call = dom_get(client, text("closed/1"), NULL);
	assert_int_equal(dom_call_wait(call), DOM_RESIDENCY_REFUSED);
	assert_non_null(strstr(dom_call_message(call), "eu-only"));
	dom_call_free(call);
	assert_int_equal(ended(dom_scan(client, text("closed/"), text(""), 0, NULL)), DOM_RESIDENCY_REFUSED);
	assert_int_equal(ended(dom_scan(client, text("un"), text(""), 0, NULL)), DOM_RESIDENCY_REFUSED);
	assert_int_equal(ended(dom_get(client, text(""), NULL)), DOM_INVALID);
	assert_int_equal(ended(dom_get(client, (dom_bytes){ large, sizeof(large) }, NULL)), DOM_TOO_LARGE);
	assert_int_equal(ended(dom_put(client, text("k/1"), (dom_bytes){ huge, sizeof(huge) }, NULL)), DOM_TOO_LARGE);
	options.policy = "eu-only";
	assert_int_equal(ended(dom_get(client, text("k/1"), &options)), DOM_POLICY_MISMATCH);
	options.policy = NULL;
	static const struct {
		int read;
		uint32_t staleness_max_ms;
		const char *says;
	} bad[] = { { DOM_SESSION, 0, "options.session" }, { DOM_BOUNDED, 0, "staleness_max_ms" },
		{ DOM_NEAREST, 10, "staleness_max_ms" }, { 0, 10, "staleness_max_ms" },
		{ DOM_STRONG, 10, "staleness_max_ms" }, { DOM_NEAREST + 1, 0, "read level" }, { -1, 0, "read level" } };
	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		options.read = (enum dom_read)bad[i].read;
		options.staleness_max_ms = bad[i].staleness_max_ms;
		call = dom_get(client, text("k/1"), &options);
		assert_int_equal(dom_call_wait(call), DOM_INVALID);
		assert_non_null(strstr(dom_call_message(call), bad[i].says));
		dom_call_free(call);
		assert_int_equal(ended(dom_scan(client, text("k/"), text(""), 0, &options)), DOM_INVALID);
	}
	assert_int_equal(node_count(&node.requests), before);
	dom_close(client);
}

/* Who is refused by his own map sends nothing, so nobody's answer tells him of a newer one: he asks. */
static void test_refused_by_an_old_map(void **state)
{
	(void)state;
	dom_client *client = client_of("app");
	enum dom_status status = DOM_RESIDENCY_REFUSED;
	assert_int_equal(ended(dom_get(client, text("closed/1"), NULL)), DOM_RESIDENCY_REFUSED);
	node_set(&node.tells_newer, 1);
	for (uint64_t end_ns = clock_boot_ns() + 5000000000u;
		status == DOM_RESIDENCY_REFUSED && clock_boot_ns() < end_ns;)
		status = ended(dom_get(client, text("closed/1"), NULL));
	node_set(&node.tells_newer, 0);
	assert_int_equal(status, DOM_NOT_FOUND);
	dom_close(client);
}

static void test_a_node_elsewhere_gets_nothing(void **state)
{
	(void)state;
	dom_client *client = client_of("app");
	dom_options options = DOM_OPTIONS;
	unsigned before = node_count(&node.requests);
	options.timeout_ms = 400;
	assert_int_equal(ended(dom_put(client, text("us/secret"), text("v"), &options)), DOM_CANNOT_CONNECT);
	assert_int_equal(node_count(&node.requests), before);
	dom_close(client);
}

static void test_a_broken_connection_applies_once(void **state)
{
	(void)state;
	dom_client *client = client_of("app");
	unsigned duplicates = node_count(&node.duplicates), retries = node_count(&node.retries);
	node_set(&node.break_after_applying, 2);
	dom_call *put = dom_put(client, text("k/once"), text("v"), NULL);
	assert_int_equal(dom_call_wait(put), DOM_OK);
	dom_call_free(put);
	assert_int_equal(node_count(&node.duplicates), duplicates + 2);
	assert_int_equal(node_count(&node.retries), retries + 2);
	node_set(&node.busy, 3);
	assert_int_equal(ended(dom_get(client, text("k/once"), NULL)), DOM_OK);
	assert_int_equal(node_count(&node.busy), 0);
	dom_close(client);
}

static void test_time_runs_out(void **state)
{
	(void)state;
	dom_client *client = client_of("app");
	dom_options options = DOM_OPTIONS;
	options.timeout_ms = 100;
	node_set(&node.answer_nothing, 2);
	assert_int_equal(ended(dom_get(client, text("k/x"), &options)), DOM_TIMED_OUT);
	dom_call *put = dom_put(client, text("k/x"), text("v"), &options);
	assert_int_equal(dom_call_wait(put), DOM_UNKNOWN_OUTCOME);
	assert_true(dom_status_maybe_applied(dom_call_status(put)));
	dom_call_free(put);
	node_set(&node.answer_nothing, 0);
	dom_close(client);
}

static void test_sessions(void **state)
{
	(void)state;
	dom_client *client = client_of("app");
	dom_options options = DOM_OPTIONS;
	options.session = dom_session_new((dom_bytes){ NULL, 0 });
	assert_int_equal(ended(dom_put(client, text("k/s"), text("v"), &options)), DOM_OK);
	pthread_mutex_lock(&node.lock);
	uint64_t written = node.index;
	pthread_mutex_unlock(&node.lock);
	dom_session *other = dom_session_new(dom_session_token(options.session));
	dom_session_free(options.session);
	options.session = other;
	options.read = DOM_SESSION;
	assert_int_equal(ended(dom_get(client, text("k/s"), &options)), DOM_OK);
	pthread_mutex_lock(&node.lock);
	assert_int_equal(node.last.session_index, written);
	assert_int_equal(node.last.level, READ_SESSION);
	pthread_mutex_unlock(&node.lock);
	dom_session_free(other);
	dom_close(client);
}

/* What it has seen may be in a shard that the client's own map does not know of yet: the client asks for a map as new.
 */
static void test_map_deltas_fall_back_to_the_full_map(void **state)
{
	for (unsigned mode = GOOD_DELTA; mode <= MISMATCHED_DELTA; mode++) {
		node_set(&node.deltas_sent, 0);
		node_set(&node.full_maps_sent, 0);
		node_set(&node.sends_delta, mode);
		test_refused_by_an_old_map(state);
		node_set(&node.sends_delta, NO_DELTA);
		pthread_mutex_lock(&node.lock);
		const unsigned deltas = node.deltas_sent, full_maps = node.full_maps_sent;
		pthread_mutex_unlock(&node.lock);
		assert_true(deltas > 0);
		assert_int_equal(full_maps > 0, mode == MISMATCHED_DELTA);
	}
}

static void test_a_session_that_saw_a_newer_map(void **state)
{
	(void)state;
	dom_client *client = client_of("app"), *lagging = client_of("app");
	dom_options options = DOM_OPTIONS;
	options.session = dom_session_new((dom_bytes){ NULL, 0 });
	assert_int_equal(ended(dom_put(client, text("k/s"), text("v"), &options)), DOM_OK);
	assert_int_equal(session_map_epoch(options.session), 7);
	assert_int_equal(ended(dom_get(lagging, text("k/s"), NULL)), DOM_OK); /* it has a map */
	node_set(&node.tells_newer, 1);
	for (unsigned scan = 0; scan < 2; scan++) {
		session_saw_map(options.session, 8, router_map(lagging->router));
		options.read = DOM_STRONG; /* asks whoever serves it: its own map will do */
		assert_int_equal(ended(dom_get(lagging, text("k/s"), &options)), DOM_OK);
		pthread_mutex_lock(&node.lock);
		assert_int_equal(node.last.map_epoch, 7);
		pthread_mutex_unlock(&node.lock);
		options.read = DOM_SESSION;
		assert_int_equal(ended(scan ? dom_scan(lagging, text("k/s"), text(""), 0, &options)
					    : dom_get(lagging, text("k/s"), &options)),
			DOM_OK);
		pthread_mutex_lock(&node.lock);
		assert_int_equal(node.last.map_epoch, 8);
		pthread_mutex_unlock(&node.lock);
		dom_close(lagging);
		if (scan == 0) {
			node_set(&node.tells_newer, 0);
			lagging = client_of("app");
			assert_int_equal(ended(dom_get(lagging, text("k/s"), NULL)), DOM_OK);
			node_set(&node.tells_newer, 1);
		}
	}
	node_set(&node.tells_newer, 0);
	dom_session_free(options.session);
	dom_close(client);
}

/* What a level asks, and what comes back with the value. */
static void test_read_levels(void **state)
{
	(void)state;
	static const struct {
		enum dom_read read;
		uint32_t staleness_max_ms, told;
	} cases[] = { { DOM_STRONG, 0, 0 }, { DOM_BOUNDED, 250, 120 }, { DOM_NEAREST, 0, 120 } };
	dom_client *client = client_of("app");
	dom_options options = DOM_OPTIONS;
	dom_call *put = dom_put(client, text("k/level"), text("v"), NULL);
	node_set(&node.staleness_ms, 120);
	assert_int_equal(dom_call_wait(put), DOM_OK);
	assert_int_equal(dom_call_staleness_ms(put), 0);
	dom_call_free(put);
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
		options.read = cases[i].read;
		options.staleness_max_ms = cases[i].staleness_max_ms;
		for (unsigned scan = 0; scan < 2; scan++) {
			dom_call *call = scan ? dom_scan(client, text("k/level"), text(""), 0, &options)
					      : dom_get(client, text("k/level"), &options);
			assert_int_equal(dom_call_wait(call), DOM_OK);
			assert_int_equal(dom_call_rows(call), 1);
			assert_int_equal(dom_call_staleness_ms(call), cases[i].told);
			assert_string_equal(dom_call_served_by(call), "eu/ie/eu-west-1/a/n1");
			dom_call_free(call);
			pthread_mutex_lock(&node.lock);
			assert_int_equal(node.last.level, cases[i].read);
			assert_int_equal(node.last.staleness_max_ms, cases[i].staleness_max_ms);
			pthread_mutex_unlock(&node.lock);
		}
		dom_call *none = dom_get(client, text("k/not there"), &options);
		assert_int_equal(dom_call_wait(none), DOM_NOT_FOUND);
		assert_int_equal(dom_call_staleness_ms(none), cases[i].told);
		dom_call_free(none);
	}
	node_set(&node.staleness_ms, 0);
	dom_close(client);
}

static void test_a_session_of_another_cluster(void **state)
{
	(void)state;
	const uint8_t elsewhere[16] = { 0xee };
	dom_client *client = client_of("app");
	dom_options options = DOM_OPTIONS;
	options.session = dom_session_new((dom_bytes){ NULL, 0 });
	assert_true(session_join(options.session, elsewhere));
	unsigned before = node_count(&node.requests);
	dom_call *call = dom_put(client, text("k/s"), text("v"), &options);
	assert_int_equal(dom_call_wait(call), DOM_INVALID);
	assert_non_null(strstr(dom_call_message(call), "another cluster"));
	dom_call_free(call);
	assert_int_equal(ended(dom_scan(client, text("k/"), text(""), 0, &options)), DOM_INVALID);
	assert_int_equal(node_count(&node.requests), before);
	dom_session_free(options.session);
	dom_close(client);
}

/* What the caller says of a value's life is what the node hears, and what it says of its end the caller. */
static void test_lives(void **state)
{
	(void)state;
	static const struct {
		uint64_t ttl_ms;
		int64_t expires_at_ms;
		uint64_t life_us, expires_us;
	} lives[] = { { 0, 0, 0, 0 }, { 1, 0, 1000, 0 }, { DOM_TTL_NONE, 0, LIFE_FOR_EVER, 0 },
		{ 0, 1700000000123, 0, 1700000000123000 } };
	static const struct {
		uint64_t ttl_ms;
		int64_t expires_at_ms;
	} wrong[] = { { 1, 1 }, { DOM_TTL_NONE, 1 }, { UINT64_MAX / 2, 0 }, { 0, -1 }, { 0, INT64_MAX } };
	dom_client *client = client_of("app");
	for (unsigned i = 0; i < sizeof(lives) / sizeof(lives[0]); i++) {
		dom_options options = DOM_OPTIONS;
		options.ttl_ms = lives[i].ttl_ms;
		options.expires_at_ms = lives[i].expires_at_ms;
		assert_int_equal(ended(dom_put(client, text("k/lives"), text("v"), &options)), DOM_OK);
		pthread_mutex_lock(&node.lock);
		assert_int_equal(node.last.life_us, lives[i].life_us);
		assert_int_equal(node.last.expires_us, lives[i].expires_us);
		pthread_mutex_unlock(&node.lock);
		dom_call *call = dom_get(client, text("k/lives"), NULL);
		assert_int_equal(dom_call_wait(call), DOM_OK);
		assert_int_equal(dom_call_expires_ms(call, 0), lives[i].expires_at_ms);
		assert_int_equal(dom_call_expires_ms(call, 1), 0);
		dom_call_free(call);
		call = dom_scan(client, text("k/lives"), text(""), 0, NULL);
		assert_int_equal(dom_call_wait(call), DOM_OK);
		assert_int_equal(dom_call_rows(call), 1);
		assert_int_equal(dom_call_expires_ms(call, 0), lives[i].expires_at_ms);
		dom_call_free(call);
	}
	for (unsigned i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		dom_options options = DOM_OPTIONS;
		options.ttl_ms = wrong[i].ttl_ms;
		options.expires_at_ms = wrong[i].expires_at_ms;
		assert_int_equal(ended(dom_put(client, text("k/lives"), text("v"), &options)), DOM_INVALID);
	}
	/* A program that was built before there were lives has smaller options. */
	dom_options old = { .size = offsetof(dom_options, ttl_ms), .ttl_ms = 7, .expires_at_ms = 7 };
	assert_int_equal(ended(dom_put(client, text("k/lives"), text("v"), &old)), DOM_OK);
	assert_int_equal(ended(dom_delete(client, text("k/lives"), NULL)), DOM_OK);
	dom_close(client);
}

static void assert_scan(dom_client *client, const char *prefix, size_t rows, unsigned shards)
{
	const unsigned before = node.scans;
	dom_call *scan = dom_scan(client, text(prefix), text(""), 0, NULL);
	assert_int_equal(dom_call_wait(scan), DOM_OK);
	assert_int_equal(dom_call_rows(scan), rows);
	assert_int_equal(node.scans - before, shards);
	dom_call_free(scan);
}

static void test_a_scan_within_a_tag_asks_one_shard(void **state)
{
	(void)state;
	enum { TAGS = 10 };
	char key[32];
	dom_client *client = client_of("app");
	for (unsigned i = 0; i < TAGS; i++) {
		snprintf(key, sizeof(key), "k/tag/{}{x}%u", i); /* An empty tag is no tag. */
		assert_int_equal(ended(dom_put(client, text(key), text("v"), NULL)), DOM_OK);
		snprintf(key, sizeof(key), "k/tag/{t%u}a{b}", i);
		assert_int_equal(ended(dom_put(client, text(key), text("v"), NULL)), DOM_OK);
		for (unsigned cut = 1; cut <= 4; cut++) {
			key[strlen(key) - 1] = '\0';
			assert_scan(client, key, 1, 1);
		}
	}
	assert_scan(client, "k/tag/{t", TAGS, 2);
	assert_scan(client, "k/tag/{}{x}", TAGS, 2);
	dom_close(client);
}

static void test_scans_merge_shards(void **state)
{
	(void)state;
	enum { KEYS = 250 };
	char key[32], expected[32], after[32] = "";
	unsigned seen = 0, calls = 0;
	bool more = true;
	dom_client *client = client_of("app");
	for (unsigned i = 0; i < KEYS; i++) {
		snprintf(key, sizeof(key), "k/scan/%04u", i);
		assert_int_equal(ended(dom_put(client, text(key), text("v"), NULL)), DOM_OK);
	}
	while (more) {
		dom_call *scan = dom_scan(client, text("k/scan/"), text(after), 40, NULL);
		assert_int_equal(dom_call_wait(scan), DOM_OK);
		assert_true(dom_call_rows(scan) <= 40);
		assert_true(dom_call_rows(scan) > 0);
		for (size_t i = 0; i < dom_call_rows(scan); i++) {
			snprintf(expected, sizeof(expected), "k/scan/%04u", seen++);
			assert_int_equal(dom_call_key(scan, i).size, strlen(expected));
			assert_memory_equal(dom_call_key(scan, i).data, expected, strlen(expected));
			assert_int_equal(dom_call_value(scan, i).size, 1);
			memcpy(after, expected, sizeof(after));
		}
		more = dom_call_more(scan);
		dom_call_free(scan);
		assert_true(calls++ < 20);
	}
	assert_int_equal(seen, KEYS);
	dom_call *none = dom_scan(client, text("k/scan/9"), text(""), 0, NULL);
	assert_int_equal(dom_call_wait(none), DOM_OK);
	assert_int_equal(dom_call_rows(none), 0);
	assert_false(dom_call_more(none));
	dom_call_free(none);
	dom_close(client);
}

struct tally {
	_Atomic unsigned done, fine, closed;
};

static void count_done(dom_call *call, void *arg)
{
	struct tally *tally = arg;
	tally->fine += dom_call_status(call) == DOM_OK;
	tally->closed += dom_call_status(call) == DOM_CLOSED;
	tally->done++;
	dom_call_free(call);
}

static dom_call *next(dom_watch *watch, uint32_t timeout_ms)
{
	dom_options options = DOM_OPTIONS;
	options.timeout_ms = timeout_ms;
	dom_call *call = dom_watch_next(watch, &options);
	assert_int_equal(dom_call_wait(call), DOM_OK);
	return call;
}

static void assert_told(dom_call *call, const char *key, const char *value)
{
	assert_false(dom_call_gap(call));
	assert_int_equal(dom_call_rows(call), 1);
	assert_int_equal(dom_call_key(call, 0).size, strlen(key));
	assert_memory_equal(dom_call_key(call, 0).data, key, strlen(key));
	assert_int_equal(dom_call_gone(call, 0), value == NULL);
	if (value)
		assert_memory_equal(dom_call_value(call, 0).data, value, strlen(value));
	dom_call_free(call);
}

static void test_keys_are_followed(void **state)
{
	(void)state;
	dom_client *client = client_of("app");
	dom_watch *watch = dom_watch_new(client, text("k/seen/"), text(""));
	dom_call *first = next(watch, 0);
	assert_true(dom_call_gap(first));
	assert_int_equal(dom_call_rows(first), 0);
	dom_call_free(first);
	dom_call *none = next(watch, 50);
	assert_false(dom_call_gap(none));
	assert_int_equal(dom_call_rows(none), 0);
	dom_call_free(none);

	dom_call *open = dom_watch_next(watch, NULL);
	assert_int_equal(ended(dom_watch_next(watch, NULL)), DOM_INVALID); /* one at a time */
	assert_int_equal(ended(dom_put(client, text("k/seen/a"), text("1"), NULL)), DOM_OK);
	assert_int_equal(dom_call_wait(open), DOM_OK);
	assert_told(open, "k/seen/a", "1");
	assert_int_equal(ended(dom_delete(client, text("k/seen/a"), NULL)), DOM_OK);
	assert_told(next(watch, 0), "k/seen/a", NULL);

	/* Another one goes on where this one was, and a third where nobody remembers. */
	dom_bytes token = dom_watch_token(watch);
	dom_watch *second = dom_watch_new(client, text("k/seen/"), token);
	dom_watch *third = dom_watch_new(client, text("k/seen/"), token);
	dom_watch_free(watch);
	assert_int_equal(ended(dom_put(client, text("k/seen/b"), text("2"), NULL)), DOM_OK);
	assert_told(next(second, 0), "k/seen/b", "2");
	dom_watch_free(second);
	assert_int_equal(ended(dom_put(client, text("k/seen/c"), text("3"), NULL)), DOM_OK);
	node_set(&node.forgotten, 4);
	dom_call *gap = next(third, 0);
	assert_true(dom_call_gap(gap));
	dom_call_free(gap);
	dom_call *last = dom_watch_next(third, NULL);
	dom_close(client);
	assert_int_equal(ended(last), DOM_CLOSED);
	dom_watch_free(third);
	assert_null(dom_watch_new(client, text("k/"), text("no token")));
}

static void test_following_is_refused_like_reading(void **state)
{
	(void)state;
	dom_client *client = client_of("app");
	dom_watch *watch = dom_watch_new(client, text("closed/"), text(""));
	dom_call *call = dom_watch_next(watch, NULL);
	assert_int_equal(dom_call_wait(call), DOM_RESIDENCY_REFUSED);
	assert_non_null(strstr(dom_call_message(call), "eu-only"));
	dom_call_free(call);
	dom_watch_free(watch);
	dom_close(client);
}

static void test_many_at_once(void **state)
{
	(void)state;
	enum { CALLS = 3000 };
	struct tally tally = { 0 };
	char key[32];
	dom_client *client = client_of("app");
	dom_call *last = NULL;
	for (unsigned i = 0; i < CALLS; i++) {
		snprintf(key, sizeof(key), "k/many/%04u", i % 100);
		dom_call *call = dom_put(client, text(key), text("v"), NULL);
		dom_call_on_done(call, count_done, &tally); /* perhaps when it is done already */
	}
	/* One after the other on one connection: when the last is answered, so are all before it. */
	last = dom_get(client, text("k/many/0000"), NULL);
	assert_int_equal(dom_call_wait(last), DOM_OK);
	dom_call_free(last);
	dom_close(client);
	assert_int_equal(tally.done, CALLS);
	assert_int_equal(tally.fine, CALLS);
}

static void test_too_many_and_closed(void **state)
{
	(void)state;
	dom_connect_options options = options_of("app");
	struct tally tally = { 0 };
	dom_client *client;
	options.in_flight_max = 4;
	assert_int_equal(dom_connect(&options, &client), DOM_OK);
	node_set(&node.answer_nothing, 4);
	for (unsigned i = 0; i < 4; i++)
		dom_call_on_done(dom_put(client, text("k/x"), text("v"), NULL), count_done, &tally);
	assert_int_equal(ended(dom_get(client, text("k/x"), NULL)), DOM_BUSY);
	dom_close(client);
	assert_int_equal(tally.done, 4);
	assert_int_equal(tally.closed, 4);
	node_set(&node.answer_nothing, 0);
}

static void test_connecting(void **state)
{
	(void)state;
	char endpoints[64];
	dom_client *client;
	dom_connect_options options = options_of("app");
	snprintf(endpoints, sizeof(endpoints), "127.0.0.1:1, %s", address);
	options.endpoints = endpoints;
	options.region = "eu-west-1";
	assert_int_equal(dom_connect(&options, &client), DOM_OK); /* the second one answers */
	dom_close(client);
	options.region = "us-east-1";
	assert_int_equal(dom_connect(&options, &client), DOM_INVALID);
	assert_null(client);
	assert_non_null(strstr(dom_connect_message(), "region"));
	options.region = NULL;
	options.endpoints = "127.0.0.1:1";
	assert_int_equal(dom_connect(&options, &client), DOM_CANNOT_CONNECT);
	assert_non_null(strstr(dom_connect_message(), "127.0.0.1:1"));
	options.endpoints = ",";
	assert_int_equal(dom_connect(&options, &client), DOM_INVALID);
	options = options_of("app");
	options.ca_file = authority_path("ca-foreign", ".crt");
	assert_int_equal(dom_connect(&options, &client), DOM_CANNOT_CONNECT);
	assert_true(dom_connect_message()[0] != '\0');
	options = options_of("app");
	options.cert_file = "/nonexistent";
	assert_int_equal(dom_connect(&options, &client), DOM_CANNOT_CONNECT);
	options = options_of("eu-n1");
	assert_int_equal(dom_connect(&options, &client), DOM_INVALID);
}

static void test_what_tools_ask(void **state)
{
	(void)state;
	dom_client *client = client_of("ops");
	dom_call *map = client_map(client, 0);
	assert_int_equal(dom_call_wait(map), DOM_OK);
	assert_int_equal(dom_call_value(map, 0).size, node.map_size);
	assert_memory_equal(dom_call_value(map, 0).data, node.map, node.map_size);
	dom_call_free(map);
	dom_call *ping = client_ping(client, EU_NODE, 0);
	assert_int_equal(dom_call_wait(ping), DOM_OK);
	assert_true(dom_call_version(ping, 0) < 1000000);
	dom_call_free(ping);
	dom_call *status = client_admin(client, ADMIN_ANY_NODE, "node.status", bytes_text(""), 0);
	assert_int_equal(dom_call_wait(status), DOM_OK);
	assert_memory_equal(dom_call_value(status, 0).data, "node.status", 11);
	dom_call_free(status);
	struct change change = { .kind = CHANGE_SHARD_LEAD, .shard = 1 };
	assert_int_equal(ended(client_change(client, &change, 500)), DOM_CANNOT_CONNECT); /* denied */
	assert_int_equal(ended(dom_get(client, text("k/1"), NULL)), DOM_RESIDENCY_REFUSED);
	dom_close(client);
}

struct own_loop {
	struct event_base *base;
	dom_client *client;
	unsigned done;
	enum dom_status wait, last;
};

static void go_on(dom_call *call, void *arg)
{
	struct own_loop *loop = arg;
	loop->last = dom_call_status(call);
	dom_call_free(call);
	if (++loop->done == 3) {
		dom_call *open = dom_get(loop->client, text("k/own"), NULL);
		loop->wait = dom_call_wait(open);
		dom_close(loop->client); /* from within its own callback, with a call open */
		assert_int_equal(dom_call_status(open), DOM_CLOSED);
		dom_call_free(open);
		event_base_loopbreak(loop->base);
		return;
	}
	dom_call_on_done(dom_put(loop->client, text("k/own"), text("v"), NULL), go_on, loop);
}

static void test_on_the_callers_loop(void **state)
{
	(void)state;
	struct own_loop loop = { .base = event_base_new() };
	dom_connect_options options = options_of("app");
	options.base = loop.base;
	assert_int_equal(dom_connect(&options, &loop.client), DOM_OK);
	dom_call_on_done(dom_put(loop.client, text("k/own"), text("v"), NULL), go_on, &loop);
	dom_call *refused = dom_get(loop.client, text("unbound"), NULL); /* done at once, told from the loop */
	assert_int_equal(dom_call_status(refused), DOM_RESIDENCY_REFUSED);
	dom_call_free(refused);
	event_base_dispatch(loop.base);
	assert_int_equal(loop.done, 3);
	assert_int_equal(loop.wait, DOM_INVALID);
	assert_int_equal(loop.last, DOM_OK);
	event_base_loop(loop.base, EVLOOP_NONBLOCK); /* the connection's end */
	event_base_free(loop.base);
	assert_int_equal(dom_connect_message()[0], '\0');
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_operations),
		cmocka_unit_test(test_transactions),
		cmocka_unit_test(test_transactions_refused_here),
		cmocka_unit_test(test_transactions_at_level_1),
		cmocka_unit_test(test_refused_here),
		cmocka_unit_test(test_refused_by_an_old_map),
		cmocka_unit_test(test_map_deltas_fall_back_to_the_full_map),
		cmocka_unit_test(test_a_node_elsewhere_gets_nothing),
		cmocka_unit_test(test_a_broken_connection_applies_once),
		cmocka_unit_test(test_time_runs_out),
		cmocka_unit_test(test_sessions),
		cmocka_unit_test(test_a_session_that_saw_a_newer_map),
		cmocka_unit_test(test_read_levels),
		cmocka_unit_test(test_a_session_of_another_cluster),
		cmocka_unit_test(test_lives),
		cmocka_unit_test(test_scans_merge_shards),
		cmocka_unit_test(test_a_scan_within_a_tag_asks_one_shard),
		cmocka_unit_test(test_keys_are_followed),
		cmocka_unit_test(test_following_is_refused_like_reading),
		cmocka_unit_test(test_many_at_once),
		cmocka_unit_test(test_too_many_and_closed),
		cmocka_unit_test(test_connecting),
		cmocka_unit_test(test_what_tools_ask),
		cmocka_unit_test(test_on_the_callers_loop),
	};
	return cmocka_run_group_tests(tests, set_up, tear_down);
}
