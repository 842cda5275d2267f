/* server/own_client.c: see server/own_client.h.
 *
 * Bound: the answers of one turn. A read whose answer finds no room below the bound of a client's output is answered
 * BUSY, as a connection would that is not read fast enough; what a write did is always told. */
#include "server/daemon/own_client.h"

#include <assert.h>
#include <event2/event.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "client/embed.h"
#include "client/restore/restore.h"
#include "server/daemon/crl_exchange.h"
#include "server/daemon/server_internal.h"
#include "server/redis/redis.h"

enum { ANSWERS_SIZE_MIN = 64 << 10, RESTORE_CALLS_MAX = 1 << 16 };
enum { FRONT_END_CALLS_MAX = 1 << 14 }; /* A call for each HTTP connection, and those of the Redis port. */

struct plain { /* an answer that borrows nothing, as those to writes do: kept as it is, neither packed nor unpacked */
	uint64_t request;
	struct message_reply reply;
};
struct answers { /* u32 size, then the encoded message, or 0 and a struct plain; one after the other */
	uint8_t *data;
	size_t size, capacity;
};
struct own_client {
	struct server *server;
	struct own_client *restorer; /* The one that restores use; NULL until there is one, and in itself. */
	uint64_t connection;
	dom_client *client;
	struct peer_identity who;
	struct event *deliver;
	struct answers waiting, taken; /* taken: being delivered; what comes meanwhile waits */
	struct codec_scratch scratch;
};

/* --- questions -------------------------------------------------------------------------------------------- */

static enum status ask(void *arg, const struct message *message)
{
	struct own_client *own = arg;
	struct server *server = own->server;
	if (!server->node || own->waiting.size > server->limits.client_output)
		return STATUS_BUSY;
	memcpy(own->who.issuer_spki_sha256, server->own.issuer_spki_sha256, 32); /* may have been renewed */
	if (!crl_exchange_requested(server->own.crls, own->connection, &own->who, message))
		node_requested(server_node(server), own->connection, &own->who, message, server_time());
	server_after(server);
	return STATUS_OK;
}

static bool read_now(
	void *arg, const struct dom_actor *actor, struct bytes key, uint64_t map_epoch, struct row_read *read)
{
	struct own_client *own = arg;
	memcpy(own->who.issuer_spki_sha256, own->server->own.issuer_spki_sha256, 32);
	return own->server->node && node_read(server_node(own->server), &own->who, actor, key, map_epoch, read);
}

static void count_refusal(void *arg, enum client_refusal refusal)
{
	static const enum residency_layer layers[] = {
		[CLIENT_REFUSAL_READ] = RESIDENCY_READER,
		[CLIENT_REFUSAL_WRITE] = RESIDENCY_WRITER,
		[CLIENT_REFUSAL_TRANSIT] = RESIDENCY_TRANSIT,
	};
	struct own_client *own = arg;
	if (own->server->node)
		node_count_refusal(server_node(own->server), layers[refusal]);
}

static bool ports_are_crowded(void *arg)
{
	const struct server *server = ((struct own_client *)arg)->server;
	return server->hooks->http_is_crowded(server->web) || redis_is_crowded(server->redis);
}

/* --- answers ---------------------------------------------------------------------------------------------- */

static bool reserve(struct answers *answers, size_t size)
{
	const size_t more = answers->capacity == 0 && size < ANSWERS_SIZE_MIN ? ANSWERS_SIZE_MIN : size;

	return ARRAY_RESERVE(answers->data, answers->capacity, answers->size, more);
}

static bool keep_plain(struct answers *answers, const struct message *message)
{
	struct plain plain = { .request = message->request, .reply = message->reply };
	struct packer packer;
	if (!reserve(answers, sizeof(uint32_t) + sizeof(plain)))
		return false;
	pack_init(&packer, answers->data + answers->size, sizeof(uint32_t) + sizeof(plain));
	pack_u32(&packer, 0);
	pack_raw(&packer, &plain, sizeof(plain));
	answers->size += packer.size;
	return true;
}

/* The size is known when it is encoded: most answers fit into the room that there is. */
static bool keep(struct answers *answers, const struct message *message)
{
	struct packer packer, size;
	if (message->kind == MESSAGE_REPLY && message->reply.row_count == 0 && message->reply.detail.size == 0)
		return keep_plain(answers, message);
	if (!answers->data && !reserve(answers, 1))
		return false;
	do {
		pack_init(&packer, answers->data + answers->size, answers->capacity - answers->size);
		pack_u32(&packer, 0);
		message_encode(message, &packer);
		if (packer.overflow && !reserve(answers, packer.size))
			return false;
	} while (packer.overflow);
	pack_init(&size, answers->data + answers->size, sizeof(uint32_t));
	pack_u32(&size, (uint32_t)(packer.size - sizeof(uint32_t)));
	answers->size += packer.size;
	return true;
}

void own_client_reply(struct own_client *own, const struct message *message)
{
	static const struct timeval at_once;
	struct message busy;
	if (!own)
		return;
	if (message->kind == MESSAGE_REPLY && message->reply.row_count > 0 &&
		own->waiting.size > own->server->limits.client_output) {
		busy = (struct message){ .kind = MESSAGE_REPLY, .request = message->request };
		busy.reply.status = STATUS_BUSY;
		busy.reply.map_epoch = message->reply.map_epoch;
		busy.reply.detail = bytes_text("too many replies are queued on this node");
		message = &busy;
	}
	/* Without memory the call ends by its own time, as if the answer had been lost on a wire. Told in the loop's
	 * next turn, not in this one: who asks on with every answer would else be all that the node does. */
	if (keep(&own->waiting, message) && !event_pending(own->deliver, EV_TIMEOUT, NULL))
		event_add(own->deliver, &at_once);
}

static void on_deliver(evutil_socket_t fd, short what, void *arg)
{
	struct own_client *own = arg;
	struct answers taken = own->waiting;
	struct unpacker unpacker;
	struct message message = { 0 };
	struct plain plain;
	(void)fd;
	(void)what;
	own->waiting = own->taken;
	own->taken = taken;
	unpack_init(&unpacker, bytes_of(taken.data, taken.size));
	while (unpacker.at < unpacker.size) {
		uint32_t size = unpack_u32(&unpacker);
		if (size == 0) {
			memcpy(&plain, unpack_raw(&unpacker, sizeof(plain)).data, sizeof(plain));
			message.kind = MESSAGE_REPLY;
			message.request = plain.request;
			message.reply = plain.reply;
		} else {
			enum status status = message_decode(unpack_raw(&unpacker, size), &own->scratch, &message);
			assert(status == STATUS_OK);
		}
		client_embed_answer(own->client, &message);
	}
	assert(unpack_end(&unpacker));
	own->taken.size = 0;
	if (own->taken.capacity > ANSWERS_SIZE_MIN * 16) { /* a burst of large ones is no reason to keep its room */
		free(own->taken.data);
		own->taken = (struct answers){ 0 };
	}
}

/* --- life --------------------------------------------------------------------------------------------------- */

static enum status open_client(struct server *server, uint64_t restore_version, struct own_client **out)
{
	struct own_client *own = calloc(1, sizeof(*own));
	const char *why;
	*out = NULL;
	if (!own)
		return STATUS_NO_MEMORY;
	own->server = server;
	own->connection = restore_version != 0 ? RESTORE_CONNECTION : OWN_CONNECTION;
	own->deliver = event_new(server->base, -1, 0, on_deliver, own);
	struct client_embed_options options = { .base = server->base,
		.tls = server->tls,
		.ask = ask,
		.read = read_now,
		.count_refusal = count_refusal,
		.is_crowded = restore_version != 0 ? NULL : ports_are_crowded,
		.arg = own,
		.restore_version = restore_version,
		.in_flight_max = restore_version != 0 ? RESTORE_CALLS_MAX : FRONT_END_CALLS_MAX };
	enum status status = certificate_name_of(tls_context_certificate(server->tls), &options.who, &why);
	assert(status == STATUS_OK); /* it was looked at when it was read */
	bool placed = server_identity(&options.who, server->own.issuer_spki_sha256, &own->who);
	assert(placed);
	own->client = own->deliver ? client_embed(&options) : NULL;
	if (!own->client) {
		own_client_free(own);
		return STATUS_NO_MEMORY;
	}
	*out = own;
	return STATUS_OK;
}

enum status own_client_new(struct server *server, struct own_client **out)
{
	return open_client(server, 0, out);
}

dom_client *own_client_restorer(struct server *server, uint64_t version)
{
	if (!server->own_client && own_client_new(server, &server->own_client) != STATUS_OK)
		return NULL;
	struct own_client *own = server->own_client;
	if (!own->restorer && open_client(server, version, &own->restorer) != STATUS_OK)
		return NULL;
	client_restore_raise(own->restorer->client, version);
	own_client_map_changed(own);
	return own->restorer->client;
}

void own_client_restorer_reply(struct own_client *own, const struct message *message)
{
	own_client_reply(own ? own->restorer : NULL, message);
}

void own_client_free(struct own_client *own)
{
	if (!own)
		return;
	struct own_client *restorer = own->restorer;
	own->restorer = NULL;
	own_client_free(restorer);
	dom_close(own->client);
	if (own->deliver)
		event_free(own->deliver);
	free(own->waiting.data);
	free(own->taken.data);
	free(own);
}

dom_client *own_client_handle(const struct own_client *own)
{
	return own->client;
}

uint32_t own_client_inflight(const struct own_client *own)
{
	return own ? client_embed_inflight(own->client) : 0;
}

void own_client_map_changed(struct own_client *own)
{
	const struct node *node = own ? own->server->node : NULL;
	if (node && node_id(node) != 0 && node_map(node)->epoch != 0)
		client_embed_map(own->client, node_id(node), node_map(node)->epoch);
	if (own)
		own_client_map_changed(own->restorer);
}

void own_client_set_tls(struct own_client *own, struct tls_context *tls)
{
	for (; own; own = own->restorer)
		client_embed_set_tls(own->client, tls);
}

void own_client_judge_anew(struct own_client *own)
{
	for (; own; own = own->restorer)
		client_embed_revoked(own->client, own->server->own.revocations);
}
