/* The main loop's side of the reactors; see reactors.h and reactor_internal.h. */
#define _GNU_SOURCE /* pthread_rwlockattr_setkind_np */
#include "server/daemon/reactors.h"

#include <assert.h>
#include <event2/event.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/daemon/reactor_internal.h"
#include "server/metrics/metrics.h"
#include "server/redis/relay_host.h"
#include "wire/revocations.h"

enum {
	SMALL_REPLY_SIZE = 1024,   /* Bytes. INFLIGHT_MAX bounds these, so they are never refused. */
	PARKED_SIZE_MAX = 8 << 10, /* Bytes of one request; any valid GET is smaller. */
	UNPARK_PERIOD_US = 2000,
};

/* --- The node's lock --- */

void reactors_exclude(struct reactors *reactors)
{
	if (reactors->excluding)
		return;
	pthread_rwlock_wrlock(&reactors->node_lock);
	reactors->excluding = true;
	event_active(reactors->admit_event, EV_TIMEOUT, 0);
}

static void admit_readers(struct reactors *reactors)
{
	if (reactors->excluding)
		pthread_rwlock_unlock(&reactors->node_lock);
	reactors->excluding = false;
}

static void on_admit(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	admit_readers(arg);
}

/* --- Connections --- */

static struct remote *give(struct reactor *reactor, struct connection *connection, const struct remote_options *options)
{
	struct remote *remote = calloc(1, sizeof(*remote));

	if (remote == NULL)
		return NULL;
	reactor->connections++;
	remote->gauges.sent = connection_traffic(connection).sent;
	remote->gauges.received = connection_traffic(connection).received;
	remote->reactor = reactor;
	remote->options = *options;
	remote->connection = connection;
	remote->certificate = tls_peer_certificate(connection_tls(connection));
	remote->issuer = tls_peer_issuer(connection_tls(connection));
	X509_up_ref(remote->certificate);
	X509_up_ref(remote->issuer);
	remote->adopt = (struct letter){ .kind = LETTER_ADOPT, .remote = remote };
	remote->close = (struct letter){ .kind = LETTER_CLOSE, .remote = remote };
	remote->closed = (struct letter){ .kind = LETTER_CLOSED, .remote = remote };
	remote->release = (struct letter){ .kind = LETTER_RELEASE, .remote = remote };
	list_init(&remote->link);
	list_init(&remote->parked);
	list_init(&remote->of_parked);
	mailbox_add(reactor->to_reactor, &remote->adopt.link);
	return remote;
}

struct remote *reactors_adopt(
	struct reactors *reactors, struct connection *connection, const struct remote_options *options)
{
	struct reactor *reactor = &reactors->at[0];

	for (uint32_t i = 1; i < reactors->count; i++)
		if (reactors->at[i].connections < reactor->connections)
			reactor = &reactors->at[i];
	return give(reactor, connection, options);
}

struct remote *reactors_adopt_peer(struct reactors *reactors, struct connection *connection, size_t output_size_max,
	const struct remote_events *events, void *owner)
{
	const struct remote_options options = {
		.output_size_max = output_size_max, .budget = &reactors->peer_budget, .events = events, .owner = owner
	};

	connection_set_budget(connection, &reactors->peer_budget);
	return give(&reactors->peers, connection, &options);
}

static bool has_room(const struct remote *remote, size_t size)
{
	const struct connection_budget *budget = remote->options.budget;

	return remote->queued + size <= remote->options.output_size_max && budget->used + size <= budget->max;
}

enum status remote_send(struct remote *remote, const struct message *reply)
{
	uint8_t small[SMALL_REPLY_SIZE];
	struct packer packer;

	if (remote->closing)
		return STATUS_CLOSED;
	pack_init(&packer, small, sizeof(small));
	message_encode(reply, &packer);
	const size_t size = packer.size;
	if (remote_is_peer(remote)) {
		const size_t waiting = remote_output_size(remote);

		if (waiting > 0 && waiting + size > remote->options.output_size_max)
			return STATUS_BUSY;
	} else if (packer.overflow && remote->queued > 0 && !has_room(remote, size)) {
		return STATUS_BUSY;
	}
	struct letter *letter = malloc(sizeof(*letter) + size);
	if (letter == NULL)
		return STATUS_NO_MEMORY;
	*letter = (struct letter){ .kind = LETTER_REPLY, .remote = remote, .size = size };
	if (packer.overflow) {
		pack_init(&packer, (uint8_t *)(letter + 1), size);
		message_encode(reply, &packer);
	} else {
		memcpy(letter + 1, small, size);
	}
	remote->queued += size;
	remote->options.budget->used += size;
	mailbox_add(remote->reactor->to_reactor, &letter->link);
	return STATUS_OK;
}

void remote_close(struct remote *remote, const char *why)
{
	if (atomic_exchange(&remote->closing, true))
		return;
	snprintf(remote->close_why, sizeof(remote->close_why), "%s", why);
	mailbox_add(remote->reactor->to_reactor, &remote->close.link);
}

void remote_abandon(struct remote *remote)
{
	remote->abandoned = true;
	remote_close(remote, "the connection is no longer needed");
}

size_t remote_output_size(const struct remote *remote)
{
	const size_t queued = remote->queued; /* First, because bytes move from here to the output. */

	return queued + remote->gauges.output;
}

struct connection_traffic remote_traffic(const struct remote *remote)
{
	return (struct connection_traffic){ remote->gauges.sent, remote->gauges.received };
}

size_t remote_memory(const struct remote *remote)
{
	return remote->gauges.memory + remote->queued;
}

bool remote_revoked(const struct remote *remote, const struct revocations *revocations)
{
	return revocations_hold(revocations, remote->certificate, remote->issuer);
}

/* --- Letters from a reactor --- */

/* The point at which a connection stops being read. The reactor has forwarded requests before it could know that. */
static bool is_congested(const struct remote *remote)
{
	return !remote_is_peer(remote) && remote_output_size(remote) > remote->options.output_size_max / 2;
}

static void unpark_later(struct reactors *reactors)
{
	static const struct timeval period = { 0, UNPARK_PERIOD_US };

	if (!evtimer_pending(reactors->unpark_timer, NULL))
		evtimer_add(reactors->unpark_timer, &period);
}

static void park(struct remote *remote, struct letter *letter)
{
	struct reactors *reactors = remote->reactor->all;

	if (list_empty(&remote->parked))
		list_push_back(&reactors->parked, &remote->of_parked);
	list_init(&letter->link);
	list_push_back(&remote->parked, &letter->link);
	unpark_later(reactors);
}

/* Takes over the letter. */
static void handle_request(struct letter *letter, bool may_park)
{
	struct remote *remote = letter->remote;
	struct message message;
	enum status status = remote->closing
				     ? STATUS_CLOSED
				     : message_decode(letter_bytes(letter), &remote->reactor->all->scratch, &message);

	if (status == STATUS_OK && may_park && message.kind == MESSAGE_REQUEST &&
		message.ask.operation == OPERATION_GET && letter->size <= PARKED_SIZE_MAX &&
		(!list_empty(&remote->parked) || is_congested(remote))) {
		park(remote, letter);
		return;
	}
	if (status == STATUS_OK)
		status = remote->options.events->received(remote->options.owner, &message);
	if (status != STATUS_OK)
		remote_close(remote, "the receiver rejected a message");
	remote->reactor->forwarded++;
	free(letter);
}

/* The requests of a closing connection are dropped. */
static void unpark(struct remote *remote)
{
	LIST_EACH_SAFE(link, &remote->parked)
	{
		if (!remote->closing && is_congested(remote))
			return;
		list_remove(link);
		handle_request(LIST_ENTRY(link, struct letter, link), false);
	}
	list_remove(&remote->of_parked);
}

static void on_unpark(evutil_socket_t fd, short what, void *arg)
{
	struct reactors *reactors = arg;

	(void)fd;
	(void)what;
	LIST_EACH_SAFE(link, &reactors->parked)
	{
		unpark(LIST_ENTRY(link, struct remote, of_parked));
	}
	if (!list_empty(&reactors->parked))
		unpark_later(reactors);
}

static void handle_reads(struct reactor *reactor, const struct letter *letter)
{
	const char *at = (const char *)(letter + 1), *end = at + letter->size;

	for (; at < end; reactor->reads++) {
		struct answered_read read;

		memcpy(&read, at, sizeof(read));
		at += sizeof(read);
		if (read.remote != NULL) {
			read.remote->options.events->read(read.remote->options.owner, read.cost);
			continue;
		}
		reactors_exclude(reactor->all);
		node_count_shared_key_read(reactor->all->mutable_node, at, read.cost);
		if (read.cost.missing != 0)
			at += strlen(at) + 1;
	}
}

static void handle_closed(struct reactor *reactor, struct remote *remote)
{
	remote->closing = true;
	unpark(remote);
	if (!remote->abandoned)
		remote->options.events->closed(remote->options.owner, remote->closed_status, remote->closed_why);
	reactor->connections--;
	mailbox_add(reactor->to_reactor, &remote->release.link);
}

static void receive(void *arg, struct list *batch)
{
	struct reactor *reactor = arg;
	size_t drained = 0;

	LIST_EACH_SAFE(link, batch)
	{
		struct letter *letter = LIST_ENTRY(link, struct letter, link);

		if (letter->kind == LETTER_CLOSED) {
			handle_closed(reactor, letter->remote);
			continue;
		}
		drained += letter_memory(letter);
		if (letter->kind == LETTER_REQUEST) {
			handle_request(letter, true);
		} else {
			handle_reads(reactor, letter);
			free(letter);
		}
	}
	pthread_mutex_lock(&reactor->mutex);
	reactor->backlog -= drained;
	pthread_cond_signal(&reactor->drained);
	pthread_mutex_unlock(&reactor->mutex);
}

void reactors_metrics(const struct reactors *reactors, struct metrics *metrics)
{
	metrics_family(metrics, METRIC_REACTOR_REQUESTS);
	for (uint32_t i = 0; reactors != NULL && i < reactors->count; i++) {
		const struct reactor *reactor = &reactors->at[i];
		char number[16];

		snprintf(number, sizeof(number), "%u", i);
		metrics_add(metrics, (double)reactor->reads, "reactor", number, "result", "answered", NULL);
		metrics_add(metrics, (double)reactor->forwarded, "reactor", number, "result", "forwarded", NULL);
	}
}

/* --- Starting and stopping --- */

static bool start_reactor(struct reactors *reactors, struct reactor *reactor, struct event_base *main_base)
{
	reactor->all = reactors;
	reactor->stop.kind = LETTER_STOP;
	list_init(&reactor->remotes);
	pthread_mutex_init(&reactor->mutex, NULL);
	pthread_cond_init(&reactor->drained, NULL);
	reactor->base = event_base_new();
	if (reactor->base == NULL)
		return false;
	reactor->to_main = mailbox_new(reactor->base, main_base, receive, reactor);
	reactor->to_reactor = mailbox_new(main_base, reactor->base, reactor_receive, reactor);
	reactor->redis_to_main = mailbox_new(reactor->base, main_base, relay_receive_on_main, NULL);
	reactor->redis_to_reactor = mailbox_new(main_base, reactor->base, relay_receive_on_reactor, NULL);
	reactor->started = reactor->to_main != NULL && reactor->to_reactor != NULL && reactor->redis_to_main != NULL &&
			   reactor->redis_to_reactor != NULL && reactor_thread_start(reactor);
	return reactor->started;
}

struct reactors *reactors_new(struct event_base *base, struct node *node, uint32_t count)
{
	struct reactors *reactors = calloc(1, sizeof(*reactors) + count * sizeof(struct reactor));
	pthread_rwlockattr_t attributes;

	if (reactors == NULL)
		return NULL;
	reactors->node = reactors->mutable_node = node;
	list_init(&reactors->parked);
	/* By default, overlapping readers could keep the main loop out for ever. */
	pthread_rwlockattr_init(&attributes);
	pthread_rwlockattr_setkind_np(&attributes, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
	pthread_rwlock_init(&reactors->node_lock, &attributes);
	pthread_rwlockattr_destroy(&attributes);
	reactors->admit_event = event_new(base, -1, 0, on_admit, reactors);
	reactors->unpark_timer = evtimer_new(base, on_unpark, reactors);
	reactors->peer_budget.max = SIZE_MAX / 2;
	bool started = start_reactor(reactors, &reactors->peers, base) && reactors->admit_event != NULL &&
		       reactors->unpark_timer != NULL;
	while (started && reactors->count < count)
		started = start_reactor(reactors, &reactors->at[reactors->count++], base);
	if (started)
		return reactors;
	reactors_free(reactors);
	return NULL;
}

static void stop_thread(struct reactor *reactor)
{
	pthread_mutex_lock(&reactor->mutex);
	reactor->stopping = true;
	pthread_cond_signal(&reactor->drained);
	pthread_mutex_unlock(&reactor->mutex);
	mailbox_add(reactor->to_reactor, &reactor->stop.link);
	mailbox_flush(reactor->to_reactor);
	pthread_join(reactor->thread, NULL);
	reactor->started = false;
}

static void free_reactor(struct reactor *reactor)
{
	struct list rest;

	list_init(&rest);
	mailbox_free(reactor->redis_to_reactor, &rest);
	mailbox_free(reactor->redis_to_main, &rest);
	assert(list_empty(&rest)); /* The Redis front end has drained them. */
	mailbox_free(reactor->to_reactor, &rest);
	reactor_receive(reactor, &rest); /* Letters that were sent after reactors_stop(). */
	list_init(&rest);
	mailbox_free(reactor->to_main, &rest);
	LIST_EACH_SAFE(link, &rest)
	{
		struct letter *letter = LIST_ENTRY(link, struct letter, link);

		if (letter->kind != LETTER_CLOSED)
			free(letter);
	}
	LIST_EACH_SAFE(link, &reactor->remotes)
	{
		remote_free(LIST_ENTRY(link, struct remote, link));
	}
	free(reactor->report);
	if (reactor->report_timer != NULL)
		event_free(reactor->report_timer);
	if (reactor->base != NULL)
		event_base_free(reactor->base);
	pthread_cond_destroy(&reactor->drained);
	pthread_mutex_destroy(&reactor->mutex);
}

void reactors_stop(struct reactors *reactors)
{
	admit_readers(reactors);
	for (uint32_t i = 0; i < reactors->count; i++)
		if (reactors->at[i].started)
			stop_thread(&reactors->at[i]);
}

void reactors_free(struct reactors *reactors)
{
	if (reactors == NULL)
		return;
	LIST_EACH_SAFE(link, &reactors->parked)
	{
		struct remote *remote = LIST_ENTRY(link, struct remote, of_parked);

		remote->closing = true;
		unpark(remote);
	}
	reactors_stop(reactors);
	for (uint32_t i = 0; i < reactors->count; i++)
		free_reactor(&reactors->at[i]);
	if (reactors->peers.started)
		stop_thread(&reactors->peers);
	free_reactor(&reactors->peers);
	if (reactors->admit_event != NULL)
		event_free(reactors->admit_event);
	if (reactors->unpark_timer != NULL)
		event_free(reactors->unpark_timer);
	pthread_rwlock_destroy(&reactors->node_lock);
	free(reactors);
}
