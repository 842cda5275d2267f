/* client/endpoint.c: one connection per node, dialled on demand at the address that the node advertises to our place.
 *
 *	DOWN -> DIALLING -> READY -> DOWN ...
 *
 * Nothing of a request leaves before TLS is up and the certificate names the cluster, the role of a node, and the place
 * that the map gives the node we meant: what is queued until then is dropped with the connection. The first contact
 *goes to an address, not to a node; such an endpoint carries no key until its node is known and checked (node != 0).
 *
 * A request is a slot until it is answered or its connection ends. Its id is (generation, index), so that an answer
 *that comes twice, or was never asked for, meets no slot. */
#include "base/clock.h"
#include "client/client_internal.h"

#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/resolve.h"
#include "base/text.h"
#include "base/time_units.h"
#include "client/endpoint_report.h"
#include "client/handover.h"
#include "client/routing/downlink.h"
#include "client/seeds.h"
#include "client/unavailable.h"
#include "wire/certificate_fault.h"
#include "wire/compact.h"
#include "wire/frame.h"

enum {
	REDIAL_MS_FIRST = 50,
	REDIAL_DOUBLINGS_MAX = 5, /* 1.6 s */
	REJECTION_MS = 2000,	  /* How long a node's rejection counts; longer than the pause between dials. */
	WAITING_DIAL_MS_MAX = 10000,
	PROBE_MS = 1000,
	SAMPLE_US = 20000,
	CLOSED_AT_ONCE_MAX = 64,
	STUCK_MS_MAX = 1000,
	STUCK_MS = 200,	 /* and four round trips: TLS takes three */
	QUIET_MS = 2000, /* then it is asked whether it is there: what waits may have nothing to hear (watch.c) */
	UNANSWERED_PING_MS = QUIET_MS + PROBE_MS + 500, /* of silence: the ping has had at least 500 ms */
	SILENCE_MS = 5000, /* unanswered requests and not a byte for so long: the connection is dead */
};

static enum status on_established(struct connection *connection, void *arg, const struct certificate_name *who,
	const uint8_t issuer_spki_sha256[32], const char **why);
static enum status on_received(struct connection *connection, void *arg, const struct message *message);
static void on_closed(struct connection *connection, void *arg, enum status status, const char *why);

static const struct connection_events events = { on_established, on_received, on_closed };

/* --- slots ------------------------------------------------------------------------------------------------ */

static struct slot *slot_at(const struct slots *slots, uint32_t index)
{
	if (index / SLOT_BLOCK >= slots->block_count)
		return NULL;
	return &slots->blocks[index / SLOT_BLOCK][index % SLOT_BLOCK];
}

static bool slots_grow(struct slots *slots)
{
	if (slots->block_count == SLOT_BLOCKS_MAX)
		return false;
	struct slot *block = calloc(SLOT_BLOCK, sizeof(*block));
	if (!block)
		return false;
	uint32_t first = slots->block_count * SLOT_BLOCK;
	slots->blocks[slots->block_count++] = block;
	for (uint32_t i = SLOT_BLOCK; i-- > 0;) {
		block[i].index = first + i;
		block[i].free_next = slots->free_first;
		slots->free_first = first + i + 1;
	}
	return true;
}

static struct slot *slot_take(struct slots *slots)
{
	if (slots->free_first == 0 && !slots_grow(slots))
		return NULL;
	struct slot *slot = slot_at(slots, slots->free_first - 1);
	assert(slot->kind == SLOT_FREE);
	slots->free_first = slot->free_next;
	slot->generation = slot->generation == UINT32_MAX ? 1 : slot->generation + 1; /* No request may have ID 0. */
	slot->run = NULL;
	slot->attempt = 0;
	list_init(&slot->of_endpoint);
	list_init(&slot->of_owner);
	return slot;
}

void slot_release(struct dom_client *client, struct slot *slot)
{
	assert(slot->kind != SLOT_FREE);
	list_remove(&slot->of_endpoint);
	list_remove(&slot->of_owner);
	if (slot->queue)
		backlog_release_slot(slot);
	slot->kind = SLOT_FREE;
	slot->run = NULL;
	slot->free_next = client->slots.free_first;
	client->slots.free_first = slot->index + 1;
}

void slots_free(struct slots *slots)
{
	for (uint32_t i = 0; i < slots->block_count; i++)
		free(slots->blocks[i]);
	slots->block_count = 0;
}

/* --- dialling ----------------------------------------------------------------------------------------------- */

/* It took what was sent: TLS stood, and nobody refused us at the door. */
static bool was_let_in(const struct endpoint *endpoint)
{
	return endpoint->established && endpoint->refusal[0] == '\0';
}

static void went_down(struct endpoint *endpoint, uint64_t now_ns)
{
	unsigned doublings =
		endpoint->failures < REDIAL_DOUBLINGS_MAX ? endpoint->failures : (unsigned)REDIAL_DOUBLINGS_MAX;
	const bool was_up = endpoint->state == ENDPOINT_READY && was_let_in(endpoint);
	/* One that was up is dialled again at once. */
	endpoint->redial_ns = was_up ? now_ns : now_ns + ((uint64_t)REDIAL_MS_FIRST << doublings) * MS_NS;
	endpoint->failures = was_up ? 0 : endpoint->failures + 1;
	if (!was_up && endpoint->node != 0 && endpoint->role == ENDPOINT_ACTIVE)
		endpoint->client->node_unreachable = true;
	const bool timed_out = endpoint->state == ENDPOINT_DIALLING && !endpoint->established &&
			       now_ns - endpoint->dialled_ns >= QUIET_MS * MS_NS;
	endpoint->unanswered_ns = timed_out ? now_ns : 0;
	endpoint->state = ENDPOINT_DOWN;
	endpoint->connection = NULL;
	endpoint->ping_open = false;
	endpoint->unmapped = false;
}

/* A handle may wait minutes for its cluster. One attempt must not, since the name may lead elsewhere by then. */
static uint32_t dial_timeout_ms(const struct dom_client *client)
{
	const bool waits = client->connect_flags & DOM_CONNECT_WAIT;
	return waits && client->connect_timeout_ms > WAITING_DIAL_MS_MAX ? WAITING_DIAL_MS_MAX
									 : client->connect_timeout_ms;
}

static bool dial(struct endpoint *endpoint)
{
	struct dom_client *client = endpoint->client;
	struct message hello = { .kind = MESSAGE_HELLO, .request = HELLO_COMPACT };
	uint64_t now_ns = client_now();
	struct connection_options options = {
		.base = client->base,
		.tls = client->tls,
		.alpn = TLS_ALPN_CLIENT,
		.frame_size_max = FRAME_SIZE_MAX_GREETING,
		.output_size_max = OUTPUT_SIZE_MAX,
		.connect_timeout_ms = dial_timeout_ms(client),
		.lookup_timeout_ms = client->timeout_ms > client->connect_timeout_ms ? client->timeout_ms
										     : client->connect_timeout_ms,
		.await_lookup = !client->resolved && !(client->connect_flags & DOM_CONNECT_WAIT),
		.events = &events,
		.arg = endpoint,
	};
	assert(endpoint->state == ENDPOINT_DOWN);
	endpoint->established = false;
	endpoint->refusal[0] = '\0';
	endpoint->claim = 0;
	if (now_ns < endpoint->redial_ns)
		return false;
	endpoint->outdated = false;
	endpoint->cutoff_s = client->cutoff_s;
	const enum status status = connection_dial(&options, endpoint->address, &endpoint->connection);
	if (status != STATUS_OK) {
		endpoint_report_down(
			endpoint, status == STATUS_INVALID ? "not a host:port address" : "out of resources");
		went_down(endpoint, now_ns);
		return false;
	}
	hello.hello.feature_level = router_epoch(client->router) == 0 ? 0 : router_map(client->router)->feature_level;
	hello.hello.features = feature_range_own;
	hello.hello.map_epoch = router_epoch(client->router);
	hello.hello.place = bytes_text(client->who.place);
	memcpy(hello.hello.cluster, router_map(client->router)->cluster, sizeof(hello.hello.cluster));
	endpoint->state = ENDPOINT_DIALLING;
	endpoint->heard_ns = endpoint->dialled_ns = now_ns;
	endpoint->progress = (struct link_progress){ 0 };
	endpoint->ping_moved_ns = 0;
	if (connection_send(endpoint->connection, &hello) != STATUS_OK) {
		connection_free(endpoint->connection);
		went_down(endpoint, now_ns);
		return false;
	}
	return true;
}

static struct endpoint *endpoint_new(struct dom_client *client, const char *address)
{
	struct endpoint *endpoint = calloc(1, sizeof(*endpoint));
	if (!endpoint)
		return NULL;
	endpoint->client = client;
	memcpy(endpoint->address, address, strlen(address) + 1);
	list_init(&endpoint->slots);
	list_init(&endpoint->link);
	list_push_back(&client->endpoints, &endpoint->link);
	return endpoint;
}

struct endpoint *endpoint_own(struct dom_client *client)
{
	struct endpoint *endpoint = endpoint_new(client, "");
	if (!endpoint)
		return NULL;
	endpoint->own = endpoint->established = true;
	endpoint->features = feature_range_own;
	endpoint->state = ENDPOINT_READY;
	return endpoint;
}

struct endpoint *endpoint_find(struct dom_client *client, uint64_t node, enum endpoint_role role)
{
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);
		if (endpoint->node == node && endpoint->role == role)
			return endpoint;
	}
	return NULL;
}

static bool is_past_cutoff(int64_t cutoff_s)
{
	return cutoff_s != 0 && (int64_t)(clock_wall_us() / 1000000) >= cutoff_s;
}

/* The certificate of its connection has expired, but there is a newer one to dial with. */
static bool is_superseded(const struct endpoint *endpoint)
{
	return endpoint->outdated && is_past_cutoff(endpoint->cutoff_s);
}

static bool takes_requests(const struct endpoint *endpoint)
{
	return endpoint->role == ENDPOINT_ACTIVE && !is_superseded(endpoint);
}

static struct endpoint *find_node(struct dom_client *client, uint64_t node)
{
	return endpoint_find(client, node, ENDPOINT_ACTIVE);
}

static const char *address_in_map(const struct dom_client *client, uint64_t node_id)
{
	const struct map_node *node = map_node_find(router_map(client->router), node_id);
	struct place place = { .text = "" };
	memcpy(place.text, client->who.place, strlen(client->who.place) + 1);
	return node ? address_for(&node->addresses, &place) : NULL;
}

void endpoint_dial_standby(const struct endpoint *active)
{
	struct endpoint *standby = endpoint_find(active->client, active->node, ENDPOINT_STANDBY);
	if (!standby)
		standby = endpoint_new(active->client, active->address);
	if (!standby || standby->state != ENDPOINT_DOWN)
		return;
	standby->node = active->node;
	standby->role = ENDPOINT_STANDBY;
	/* The address in use may be a seed that leads to several nodes, or the only one that works. Try both in turn.
	 */
	const char *mapped = address_in_map(active->client, active->node);
	const char *address = mapped && standby->failures % 2 == 0 ? mapped : active->address;
	memcpy(standby->address, address, strlen(address) + 1);
	dial(standby);
}

struct endpoint *endpoint_of_node(struct dom_client *client, uint64_t node_id)
{
	assert(node_id != 0);
	struct endpoint *endpoint = find_node(client, node_id);
	if (endpoint && is_superseded(endpoint)) {
		endpoint->role = ENDPOINT_RETIRED;
		endpoint = NULL;
	}
	if (!endpoint || endpoint->state == ENDPOINT_DOWN) {
		const char *address = address_in_map(client, node_id);
		if (!address || client->closing)
			return NULL;
		if (!endpoint)
			endpoint = endpoint_new(client, address);
		if (!endpoint)
			return NULL;
		endpoint->node = node_id;
		memcpy(endpoint->address, address, strlen(address) + 1);
		if (!dial(endpoint))
			return NULL;
	}
	if (list_first(&client->endpoints) != &endpoint->link) {
		list_remove(&endpoint->link);
		list_push_front(&client->endpoints, &endpoint->link);
	}
	return endpoint;
}

/* By address alone, for the first contact: one of its own until its node is known. */
struct endpoint *endpoint_of_address(struct dom_client *client, const char *address)
{
	struct endpoint *found = NULL;
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);
		/* The address may lead to another node by now, which the endpoint of a known node would refuse. */
		if (!takes_requests(endpoint) || (endpoint->node != 0 && endpoint->state != ENDPOINT_READY))
			continue;
		if (strcmp(endpoint->address, address) == 0 && (!found || endpoint->state == ENDPOINT_READY))
			found = endpoint;
	}
	if (!found)
		found = endpoint_new(client, address);
	if (!found || (found->state == ENDPOINT_DOWN && !dial(found)))
		return NULL;
	return found;
}

static bool has_request_of(const struct endpoint *endpoint, struct run *run)
{
	LIST_EACH_SAFE(link, &run->slots)
	{
		if (LIST_ENTRY(link, struct slot, of_owner)->endpoint == endpoint)
			return true;
	}
	return false;
}

static struct endpoint *nearest_ready(struct dom_client *client, const struct endpoint *but, struct run *unasked_by)
{
	struct endpoint *any = NULL;
	uint32_t least_us = 0;
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);
		bool measured;
		if (endpoint->state != ENDPOINT_READY || !takes_requests(endpoint) ||
			(endpoint->unmapped && router_epoch(client->router) != 0) ||
			(unasked_by && has_request_of(endpoint, unasked_by)))
			continue;
		uint32_t rtt_us =
			endpoint->node == 0 ? UINT32_MAX : router_rtt_us(client->router, endpoint->node, &measured);
		if (any && any != but && (endpoint == but || rtt_us >= least_us))
			continue;
		any = endpoint;
		least_us = rtt_us;
	}
	return any;
}

/* The nearest connected one but that; that one if it is the only one. */
struct endpoint *endpoint_any(struct dom_client *client, const struct endpoint *but)
{
	return nearest_ready(client, but, NULL);
}

struct endpoint *endpoint_unasked(struct dom_client *client, struct run *run)
{
	return nearest_ready(client, NULL, run);
}

/* --- bytes on the wire ---------------------------------------------------------------------------------------- */

struct link_progress *endpoint_progress(struct endpoint *endpoint)
{
	struct link_progress *progress = &endpoint->progress;
	if (!endpoint->connection)
		return progress;
	const struct connection_traffic traffic = connection_traffic(endpoint->connection);
	const struct connection_arrival arrival = connection_arrival(endpoint->connection);
	progress->sent = traffic.sent;
	progress->received = traffic.received;
	progress->heard_ns = arrival.last_ns;
	progress->frame_ns = arrival.first_ns;
	return progress;
}

/* Like `heard_ns`, but a part of a frame counts too. */
static uint64_t last_byte_ns(const struct endpoint *endpoint)
{
	const uint64_t last_ns = endpoint->connection ? connection_arrival(endpoint->connection).last_ns : 0;
	return last_ns > endpoint->heard_ns ? last_ns : endpoint->heard_ns;
}

uint64_t slot_silent_since_ns(const struct slot *slot)
{
	return slot->sent_ns + progress_excused_ns(&slot->progress, endpoint_progress(slot->endpoint));
}

/* No event reports an acknowledgement, so a connection is polled while it may have a backlog. */
static void sample_if_backlogged(struct endpoint *endpoint)
{
	struct dom_client *client = endpoint->client;
	if (!client->sampling && progress_may_have_backlog(&endpoint->progress))
		client->sampling = event_add(client->sampler, &(struct timeval){ .tv_usec = SAMPLE_US }) == 0;
}

static void sample(struct endpoint *endpoint, uint64_t now_ns)
{
	const uint64_t acknowledged = connection_acknowledged(endpoint->connection);
	if (acknowledged <= endpoint->progress.acknowledged)
		return;
	endpoint->progress.acknowledged = acknowledged;
	/* Newest first: once a request has left the backlog, so have all that were sent before it. */
	for (struct list *link = endpoint->slots.prev; link != &endpoint->slots; link = link->prev) {
		struct slot *slot = LIST_ENTRY(link, struct slot, of_endpoint);
		if (!progress_move(&slot->progress, &endpoint->progress, now_ns))
			break;
		if (slot->kind == SLOT_PING)
			endpoint->ping_moved_ns = now_ns;
	}
}

void endpoints_sample(struct dom_client *client)
{
	client->sampling = false;
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);
		if (!endpoint->connection || !progress_may_have_backlog(endpoint_progress(endpoint)))
			continue;
		sample(endpoint, client_now());
		sample_if_backlogged(endpoint);
	}
}

static void note_answer(const struct slot *slot)
{
	struct endpoint *endpoint = slot->endpoint;
	struct link_progress *progress = endpoint_progress(endpoint);
	progress_answered(&slot->progress, progress);
	if (endpoint->connection && progress->frame_ns != 0)
		downlink_measure(router_downlink(endpoint->client->router),
			connection_payload(endpoint->connection).size, progress->frame_ns, progress->heard_ns);
}

void endpoints_note_arrivals(struct dom_client *client)
{
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		const struct link_progress *progress = endpoint_progress(LIST_ENTRY(link, struct endpoint, link));
		if (progress->frame_ns != 0)
			downlink_note_arrival(router_downlink(client->router), progress->frame_ns, progress->heard_ns);
	}
}

static uint32_t open_scans(struct endpoint *endpoint)
{
	uint32_t count = 0;
	LIST_EACH_SAFE(link, &endpoint->slots)
	{
		const struct slot *slot = LIST_ENTRY(link, struct slot, of_endpoint);
		count += slot->kind == SLOT_RUN && slot->run && slot->run->operation.spec.operation == OPERATION_SCAN;
	}
	return count;
}

uint32_t endpoints_page_bytes(struct dom_client *client, uint64_t timeout_ns, uint32_t pages)
{
	const struct downlink *downlink = router_downlink(client->router);
	if (downlink_is_full(downlink, client_now())) {
		LIST_EACH_SAFE(link, &client->endpoints)
		{
			pages += open_scans(LIST_ENTRY(link, struct endpoint, link));
		}
	}
	return downlink_page_bytes(downlink, timeout_ns, pages);
}

/* --- sending and hearing -------------------------------------------------------------------------------------- */

struct slot *endpoint_send(
	struct endpoint *endpoint, enum slot_kind kind, struct message *message, uint64_t now_ns, enum status *status)
{
	struct dom_client *client = endpoint->client;
	assert(endpoint->state != ENDPOINT_DOWN);
	const bool of_call = kind == SLOT_RUN || kind == SLOT_ASK;
	/* The node would close the connection without a reply, which leaves the outcome of a write unknown. */
	if (of_call && is_past_cutoff(endpoint->cutoff_s)) {
		*status = STATUS_CLOSED;
		return NULL;
	}
	struct slot *slot = slot_take(&client->slots);
	if (!slot) {
		*status = STATUS_BUSY;
		return NULL;
	}
	slot->kind = (uint8_t)kind;
	slot->endpoint = endpoint;
	message->request = (uint64_t)slot->generation << 32 | slot->index;
	*status = endpoint->own ? client->embed.ask(client->embed.arg, message)
				: connection_send(endpoint->connection, message);
	if (*status != STATUS_OK) {
		slot_release(client, slot);
		return NULL;
	}
	if (of_call)
		observer_count(&client->observer, CLIENT_STAT_REQUESTS_SENT);
	slot->sent_ns = now_ns;
	slot->progress = progress_begin(endpoint_progress(endpoint), now_ns);
	sample_if_backlogged(endpoint);
	/* Silence counts from when there was something to answer. */
	if (list_empty(&endpoint->slots))
		endpoint->heard_ns = slot->sent_ns;
	list_push_back(&endpoint->slots, &slot->of_endpoint);
	return slot;
}

void endpoint_ping(struct endpoint *endpoint)
{
	struct message message = { .kind = MESSAGE_REQUEST };
	enum status status;
	if (endpoint->ping_open || endpoint->state == ENDPOINT_DOWN)
		return;
	message.ask.operation = OPERATION_PING;
	message.ask.timeout_ms = SILENCE_MS;
	endpoint->ping_open = endpoint_send(endpoint, SLOT_PING, &message, client_now(), &status) != NULL;
}

static void heard_pong(struct endpoint *endpoint, const struct slot *slot, uint64_t now_ns)
{
	endpoint->ping_open = false;
	if (slot->sent_ns < endpoint->ready_ns) {
		endpoint_ping(endpoint); /* it waited for the handshake: that is no round trip */
		return;
	}
	if (endpoint->node == 0)
		return;
	uint64_t rtt_us = (now_ns - slot->sent_ns) / 1000;
	const bool link_is_full = downlink_is_full(router_downlink(endpoint->client->router), now_ns);
	if (!progress_was_queued(&slot->progress, &endpoint->progress, link_is_full))
		router_learn_rtt(
			endpoint->client->router, endpoint->node, rtt_us > UINT32_MAX ? UINT32_MAX : (uint32_t)rtt_us);
	router_node_answered(endpoint->client->router, endpoint->node);
}

static void slot_answered(struct endpoint *endpoint, struct slot *slot, const struct message *message, uint64_t now_ns)
{
	struct dom_client *client = endpoint->client;
	struct run *run = slot->run;
	list_remove(&slot->of_endpoint);
	list_remove(&slot->of_owner);
	note_answer(slot);
	switch (slot->kind) {
	case SLOT_RUN:
		if (slot->queue && message->kind == MESSAGE_REPLY)
			backlog_note_reply(slot, &message->reply, now_ns);
		if (run)
			run_answered(run, slot, message, now_ns);
		break;
	case SLOT_ASK:
		if (run)
			ask_answered(run, slot, message, now_ns);
		break;
	case SLOT_PING:
		heard_pong(endpoint, slot, now_ns);
		break;
	case SLOT_LOCK:
		if (run && message->kind == MESSAGE_REPLY)
			unavailable_note_lock(run, endpoint->node, &message->reply);
		break;
	default:
		assert(slot->kind == SLOT_MAP);
		if (client->fetch == slot)
			client->fetch = NULL;
		if (message->kind == MESSAGE_MAP_REPLY)
			fetch_answered(client, endpoint, &message->map_reply);
	}
	slot_release(client, slot);
}

/* Does the node that claims this id have the place that the certificate attests, signed by its region's authority?
 * Without a map nothing can be said yet. */
static bool is_node(const struct endpoint *endpoint, uint64_t node_id)
{
	const struct cluster_map *map = router_map(endpoint->client->router);
	const struct map_node *node = map_node_find(map, node_id);
	const struct map_region *region = node ? map_region_of(map, &node->place) : NULL;
	if (!region)
		return false;
	return strcmp(node->place.text, connection_who(endpoint->connection)->place) == 0 &&
	       map_authority_counts(map, region, endpoint->issuer_spki_sha256);
}

static enum status on_established(struct connection *connection, void *arg, const struct certificate_name *who,
	const uint8_t issuer_spki_sha256[32], const char **why)
{
	struct endpoint *endpoint = arg;
	struct dom_client *client = endpoint->client;
	assert(connection == endpoint->connection);
	memcpy(endpoint->issuer_spki_sha256, issuer_spki_sha256, 32);
	if (who->role != CERTIFICATE_NODE) {
		*why = "the server did not present a node certificate";
		return STATUS_DENIED;
	}
	if (strcmp(who->cluster, client->who.cluster) != 0) {
		*why = "the node's certificate belongs to another cluster";
		return STATUS_DENIED;
	}
	if (endpoint->node != 0 && !is_node(endpoint, endpoint->node)) {
		*why = "the place in the node's certificate, or its CA, does not match the cluster map";
		return STATUS_DENIED;
	}
	const struct map_region *ours = NULL;
	if (client->who.place[0] != '\0') {
		struct place place = { .text = "" };
		memcpy(place.text, client->who.place, strlen(client->who.place) + 1);
		ours = map_region_of(router_map(client->router), &place);
	}
	struct place theirs = { .text = "" };
	memcpy(theirs.text, who->place, strlen(who->place) + 1);
	connection_set_compress(connection, ours && !place_within(&theirs, ours->site.place.text));
	endpoint->established = true;
	endpoint->bad_certificate[0] = endpoint->dns_fault[0] = '\0';
	*why = "out of memory";
	return connection_accept_compact(connection);
}

/* Which node is it? Known by id and place once there is a map. False: it is not what it says. */
static bool identify(struct endpoint *endpoint)
{
	struct dom_client *client = endpoint->client;
	if (endpoint->own)
		return true;
	if (endpoint->node != 0)
		return is_node(endpoint, endpoint->node);
	if (endpoint->claim == 0 || router_epoch(client->router) == 0)
		return true;
	if (!map_node_find(router_map(client->router), endpoint->claim))
		return true; /* a younger node than the map: not used for keys until it is in there */
	if (!is_node(endpoint, endpoint->claim))
		return false;
	struct endpoint *other = find_node(client, endpoint->claim);
	if (endpoint->role != ENDPOINT_ACTIVE || (other && other->failures == 0))
		return true;
	if (other) /* The node answers at this seed, but not at its address in the map. */
		other->role = ENDPOINT_RETIRED;
	endpoint->node = endpoint->claim;
	return true;
}

/* Why the connection ends: our certificate does not count there, or our version. */
static void heard_refusal(struct endpoint *endpoint, struct bytes detail)
{
	size_t size = detail.size < sizeof(endpoint->refusal) ? detail.size : sizeof(endpoint->refusal) - 1;
	if (size > 0)
		memcpy(endpoint->refusal, detail.data, size);
	endpoint->refusal[size] = '\0';
}

static void note_rejection(struct endpoint *endpoint)
{
	snprintf(endpoint->rejection, sizeof(endpoint->rejection),
		"a node does not accept this client's certificate: %s", endpoint->refusal);
	endpoint->rejected_ns = client_now();
}

static enum status heard_hello(struct endpoint *endpoint, const struct message_hello *hello)
{
	static const uint8_t unknown[16];
	struct dom_client *client = endpoint->client;
	const struct cluster_map *map = router_map(client->router);
	if (endpoint->state == ENDPOINT_READY)
		return STATUS_INVALID;
	if (hello->feature_level != 0 && !feature_range_has(feature_range_own, hello->feature_level)) {
		heard_refusal(endpoint, bytes_text(feature_refusal(feature_range_own, hello->feature_level)));
		return STATUS_UNSUPPORTED;
	}
	if (map->epoch != 0 && memcmp(hello->cluster, unknown, 16) != 0 &&
		memcmp(hello->cluster, map->cluster, 16) != 0)
		return STATUS_DENIED;
	if (endpoint->node != 0 && hello->node != 0 && hello->node != endpoint->node)
		return STATUS_DENIED;
	endpoint->claim = hello->node;
	if (!identify(endpoint))
		return STATUS_DENIED;
	endpoint->state = ENDPOINT_READY;
	endpoint->features = hello->features;
	endpoint->unmapped = client->resolved && hello->map_epoch == 0;
	endpoint->ready_ns = client_now();
	endpoint->failures = 0;
	endpoint->rejection[0] = '\0';
	endpoint_report_up(endpoint);
	if (endpoint->role == ENDPOINT_STANDBY)
		handover_complete(endpoint);
	connection_set_frame_size_max(endpoint->connection, FRAME_SIZE_MAX_PEER); /* Fits the largest map. */
	if (endpoint->node != 0)
		router_node_answered(client->router, endpoint->node);
	if (router_epoch(client->router) == 0)
		fetch_map(client, endpoint);
	else
		fetch_heard(client, endpoint, hello->map_epoch);
	endpoint_ping(endpoint);
	return STATUS_OK;
}

enum status endpoint_heard(struct endpoint *endpoint, const struct message *message)
{
	struct dom_client *client = endpoint->client;
	uint64_t now_ns = client_now();
	endpoint->heard_ns = now_ns;
	if (message->kind == MESSAGE_HELLO)
		return heard_hello(endpoint, &message->hello);
	if (message->kind != MESSAGE_REPLY && message->kind != MESSAGE_MAP_REPLY)
		return STATUS_INVALID;
	/* Request 0 refuses our HELLO, and may arrive after the node's own. */
	if (endpoint->state != ENDPOINT_READY || message->request == 0) {
		if (message->kind != MESSAGE_REPLY)
			return STATUS_INVALID;
		heard_refusal(endpoint, message->reply.detail); /* an answer to nothing, before anything was asked */
		if (message->reply.status == STATUS_DENIED)
			note_rejection(endpoint);
		return STATUS_DENIED;
	}
	if (message->kind == MESSAGE_MAP_REPLY)
		endpoint->unmapped = message->map_reply.epoch == 0;
	else if (message->reply.map_epoch != 0)
		endpoint->unmapped = false;
	if (message->kind == MESSAGE_REPLY)
		fetch_heard(client, endpoint, message->reply.map_epoch);
	struct slot *slot = slot_at(&client->slots, (uint32_t)message->request);
	if (!slot || slot->kind == SLOT_FREE || slot->generation != message->request >> 32 ||
		slot->endpoint != endpoint)
		return STATUS_OK; /* answered before */
	slot_answered(endpoint, slot, message, now_ns);
	return STATUS_OK;
}

static enum status on_received(struct connection *connection, void *arg, const struct message *message)
{
	struct endpoint *endpoint = arg;
	struct dom_client *client = endpoint->client;
	(void)connection;
	client_enter(client);
	enum status status = client->closing ? STATUS_OK : endpoint_heard(endpoint, message);
	client_leave(client);
	return status;
}

/* --- ends --------------------------------------------------------------------------------------------------------- */

static void slot_lost(struct dom_client *client, struct slot *slot, bool delivered)
{
	struct run *run = slot->run;
	uint32_t attempt = slot->attempt;
	uint8_t kind = slot->kind;
	uint64_t node = slot->endpoint->node;
	bool fetching = client->fetch == slot;
	if (fetching)
		client->fetch = NULL;
	slot_release(client, slot);
	if (kind == SLOT_RUN && run)
		run_lost(run, attempt, node, delivered);
	else if (kind == SLOT_ASK && run)
		ask_lost(run, delivered);
	else if (fetching)
		fetch_lost(client);
}

/* The connection is gone: everybody who waits there is told. What they then start goes elsewhere, or dials anew. */
static void fail_slots(struct endpoint *endpoint, bool delivered)
{
	struct list lost;
	list_init(&lost);
	for (struct list *link; (link = list_pop_front(&endpoint->slots));)
		list_push_back(&lost, link);
	for (struct list *link; (link = list_first(&lost));)
		slot_lost(endpoint->client, LIST_ENTRY(link, struct slot, of_endpoint), delivered);
}

static void lost(struct endpoint *endpoint, const char *why)
{
	struct dom_client *client = endpoint->client;
	bool delivered = was_let_in(endpoint);
	bool missed = !delivered || !list_empty(&endpoint->slots); /* else it was only idle */
	if (endpoint->rejected_ns < endpoint->dialled_ns)
		endpoint->rejection[0] = '\0';
	endpoint_report_down(endpoint, why);
	went_down(endpoint, client_now());
	if (endpoint->node != 0 && missed && endpoint->role == ENDPOINT_ACTIVE)
		router_node_lost(client->router, endpoint->node, client_now());
	fail_slots(endpoint, delivered);
}

const char *endpoint_rejection(struct dom_client *client, uint64_t node)
{
	/* A node's own client keeps trying: nodes refuse each other for a moment while a new CA spreads. */
	if (client->own)
		return NULL;
	if (is_past_cutoff(client->cutoff_s))
		return CREDENTIALS_EXPIRED;
	const struct endpoint *endpoint = find_node(client, node);
	if (!endpoint || endpoint->rejection[0] == '\0' || client_now() - endpoint->rejected_ns > REJECTION_MS * MS_NS)
		return NULL;
	return endpoint->rejection;
}

const char *endpoint_bad_certificate(struct dom_client *client, uint64_t node)
{
	const struct endpoint *endpoint = node != 0 ? find_node(client, node) : NULL;
	return endpoint && endpoint->bad_certificate[0] != '\0' ? endpoint->bad_certificate : NULL;
}

static void on_closed(struct connection *connection, void *arg, enum status status, const char *why)
{
	struct endpoint *endpoint = arg;
	struct dom_client *client = endpoint->client;
	(void)status;
	client_enter(client);
	if (endpoint->connection == connection) {
		/* In TLS 1.3 our side of the handshake ends first. The node's failed, so it has read no request. */
		if (endpoint->state == ENDPOINT_DIALLING && connection_certificate_rejected(connection)) {
			heard_refusal(endpoint, bytes_text(why));
			note_rejection(endpoint);
		}
		if (!client->resolved || router_epoch(client->router) == 0) {
			struct text text;
			text_init(&text, client->why, sizeof(client->why));
			text_add(&text, endpoint->address);
			text_add(&text, ": ");
			text_add(&text, endpoint->refusal[0] ? endpoint->refusal : why ? why : "closed");
		}
		const bool refused = why && certificate_fault_of(why) != CERTIFICATE_FAULT_NONE;
		struct text reason;
		text_init(&reason, endpoint->bad_certificate, sizeof(endpoint->bad_certificate));
		text_add(&reason, refused ? why : "");
		text_init(&reason, endpoint->dns_fault, sizeof(endpoint->dns_fault));
		text_add(&reason, why && strstr(why, RESOLVE_FAULT) ? why : "");
		lost(endpoint, why ? why : "closed");
		if (!client->resolved)
			fetch_next_bootstrap(client);
	}
	client_leave(client);
}

static enum status no_message(struct connection *connection, void *arg, const struct message *message)
{
	(void)connection;
	(void)arg;
	(void)message;
	return STATUS_CLOSED;
}
static enum status never_established(struct connection *connection, void *arg, const struct certificate_name *who,
	const uint8_t issuer_spki_sha256[32], const char **why)
{
	(void)connection;
	(void)arg;
	(void)who;
	(void)issuer_spki_sha256;
	*why = "the connection is no longer needed";
	return STATUS_CLOSED;
}
static void closed_unheard(struct connection *connection, void *arg, enum status status, const char *why)
{
	(void)connection;
	(void)arg;
	(void)status;
	(void)why;
}
/* Of a connection that the client has let go of: it ends by itself, and knows nobody here. */
static const struct connection_events orphan = { never_established, no_message, closed_unheard };

void endpoint_close(struct endpoint *endpoint, const char *why)
{
	struct connection *connection = endpoint->connection;
	if (!connection)
		return;
	connection_set_events(connection, &orphan, NULL);
	connection_close(connection, why);
	lost(endpoint, why);
}

bool endpoint_is_stuck(const struct endpoint *endpoint)
{
	bool measured;
	uint64_t rtt_us =
		endpoint->node == 0 ? UINT32_MAX : router_rtt_us(endpoint->client->router, endpoint->node, &measured);
	uint64_t stuck_ns = STUCK_MS * MS_NS + rtt_us * 4000;
	if (stuck_ns > STUCK_MS_MAX * MS_NS)
		stuck_ns = STUCK_MS_MAX * MS_NS;
	return endpoint->state == ENDPOINT_DIALLING && !endpoint->established &&
	       client_now() - endpoint->dialled_ns >= stuck_ns;
}

/* A ping that waits behind a large request cannot be answered yet. */
static bool is_ping_on_its_way(const struct endpoint *endpoint, uint64_t now_ns)
{
	return endpoint->ping_open && endpoint->ping_moved_ns != 0 &&
	       now_ns - endpoint->ping_moved_ns < QUIET_MS * MS_NS;
}

bool endpoint_is_unreachable(const struct endpoint *endpoint)
{
	const uint64_t now_ns = client_now();

	if (endpoint->state == ENDPOINT_READY)
		return endpoint->ping_open && now_ns - last_byte_ns(endpoint) > UNANSWERED_PING_MS * MS_NS &&
		       !is_ping_on_its_way(endpoint, now_ns);
	return endpoint->failures > 0 || endpoint_is_stuck(endpoint) ||
	       router_is_suspect(endpoint->client->router, endpoint->node, now_ns);
}

bool endpoint_is_silent(const struct endpoint *endpoint)
{
	return endpoint->state == ENDPOINT_DIALLING && !endpoint->established && endpoint->unanswered_ns != 0 &&
	       client_now() - endpoint->unanswered_ns < SILENCE_MS * MS_NS;
}

/* Closing one makes its requests go elsewhere, which moves others in the list: so they are gathered first. */
static void close_all(struct endpoint *const closing[], unsigned count, const char *why)
{
	for (unsigned i = 0; i < count; i++)
		endpoint_close(closing[i], why);
}

typedef bool judge_fn(struct endpoint *endpoint, const struct revocations *revocations);

static void close_each(
	struct dom_client *client, judge_fn *is_out, const struct revocations *revocations, const char *why)
{
	struct endpoint *closing[CLOSED_AT_ONCE_MAX];
	unsigned count;
	do {
		count = 0;
		LIST_EACH_SAFE(link, &client->endpoints)
		{
			struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);
			if (endpoint->connection && is_out(endpoint, revocations) && count < CLOSED_AT_ONCE_MAX)
				closing[count++] = endpoint;
		}
		close_all(closing, count, why);
	} while (count == CLOSED_AT_ONCE_MAX);
}

/* Also one whose node has said nothing yet: what is asked for goes there as soon as its certificate was looked at. */
static bool is_another(struct endpoint *endpoint, const struct revocations *revocations)
{
	(void)revocations;
	return endpoint->established && !identify(endpoint);
}

void endpoints_map_changed(struct dom_client *client)
{
	close_each(client, is_another, NULL, "the node's identity does not match the cluster map");
}

/* While hands are being shaken the certificate may have been looked at already, by the list of before. */
static bool is_revoked(struct endpoint *endpoint, const struct revocations *revocations)
{
	return !endpoint->established || connection_revoked(endpoint->connection, revocations);
}

void endpoints_revoked(struct dom_client *client, const struct revocations *revocations)
{
	close_each(client, is_revoked, revocations, "the node's certificate may be revoked");
}

void endpoints_free(struct dom_client *client, bool in_callback)
{
	for (struct list *link; (link = list_pop_front(&client->endpoints));) {
		struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);
		if (endpoint->connection && !in_callback)
			connection_free(endpoint->connection);
		else if (endpoint->connection) {
			connection_set_events(endpoint->connection, &orphan, NULL);
			connection_close(endpoint->connection, "the client was closed");
		}
		endpoint->connection = NULL;
		for (struct list *at; (at = list_first(&endpoint->slots));)
			slot_release(client, LIST_ENTRY(at, struct slot, of_endpoint));
		free(endpoint);
	}
}

/* --- once a second --------------------------------------------------------------------------------------------------
 */

/* An administrator touches no keys: nobody is near. */
static void probe(struct dom_client *client, uint64_t now_ns)
{
	uint64_t nodes[NODES_PROBED_MAX];
	if (client->who.place[0] == '\0' || router_epoch(client->router) == 0)
		return;
	unsigned count = router_probes(client->router, now_ns, nodes, NODES_PROBED_MAX);
	for (unsigned i = 0; i < count; i++) {
		struct endpoint *endpoint = endpoint_of_node(client, nodes[i]);
		if (endpoint)
			endpoint_ping(endpoint);
	}
}

/* An administrator's commands often ask every node in turn. Once one does not answer, all are dialled, so that the
 * timeouts of a silent region pass together. */
static void dial_ahead(struct dom_client *client)
{
	const struct cluster_map *map = router_map(client->router);
	bool stuck = false;
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		stuck |= endpoint_is_stuck(LIST_ENTRY(link, struct endpoint, link));
	}
	for (uint32_t i = 0; stuck && i < map->node_count; i++)
		if (!find_node(client, map->nodes[i].id) && !map_node_fenced(map, map->nodes[i].id))
			(void)endpoint_of_node(client, map->nodes[i].id);
}

void endpoints_tend(struct dom_client *client)
{
	client_tend_services(client);
	handover_tend(client);
	seeds_tend(client);
	uint64_t now_ns = client_now(); /* After those, since sending sets heard_ns. */
	bool late =
		now_ns - client->tick_ns > 3 * PROBE_MS * MS_NS; /* the loop itself was away: judge nobody by that */
	struct endpoint *silent[CLOSED_AT_ONCE_MAX], *quiet[CLOSED_AT_ONCE_MAX];
	unsigned silent_count = 0, quiet_count = 0;
	client->tick_ns = now_ns;
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);
		if (late)
			endpoint->heard_ns = now_ns;
		if (endpoint->state != ENDPOINT_READY)
			continue;
		uint64_t silent_ns = list_empty(&endpoint->slots) ? 0 : now_ns - last_byte_ns(endpoint);
		if (silent_ns > SILENCE_MS * MS_NS && !is_ping_on_its_way(endpoint, now_ns) &&
			silent_count < CLOSED_AT_ONCE_MAX)
			silent[silent_count++] = endpoint;
		else if (silent_ns > QUIET_MS * MS_NS && quiet_count < CLOSED_AT_ONCE_MAX)
			quiet[quiet_count++] = endpoint;
	}
	for (unsigned i = 0; i < quiet_count; i++)
		endpoint_ping(quiet[i]);
	close_all(silent, silent_count, "timed out waiting for the node");
	probe(client, now_ns);
	if (client->who.role == CERTIFICATE_ADMIN)
		dial_ahead(client);
}
