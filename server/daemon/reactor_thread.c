/* A reactor's thread. It owns its connections, and touches the node only in read_node(). */
#include <assert.h>
#include <event2/event.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>

#include "base/buffer.h"
#include "base/clock.h"
#include "server/daemon/old_client.h"
#include "server/daemon/reactor_internal.h"
#include "server/daemon/thread/worker_thread.h"

enum {
	BACKLOG_MAX = 1 << 20, /* Bytes. Above this the thread waits for the main loop. */
	REPORT_SIZE_MAX = 32 << 10,
	REPORT_DELAY_US = 10000,
};

/* The main loop never waits for a reactor's mailbox, and this thread holds no lock here, so this cannot deadlock. */
static void send_to_main(struct reactor *reactor, struct letter *letter)
{
	reactor->backlog += letter_memory(letter);
	mailbox_add(reactor->to_main, &letter->link);
	if (reactor->backlog <= BACKLOG_MAX)
		return;
	mailbox_flush(reactor->to_main);
	pthread_mutex_lock(&reactor->mutex);
	while (reactor->backlog > BACKLOG_MAX && !reactor->stopping)
		pthread_cond_wait(&reactor->drained, &reactor->mutex);
	pthread_mutex_unlock(&reactor->mutex);
}

/* --- Reads --- */

static void send_report(struct reactor *reactor)
{
	struct letter *report = reactor->report;

	reactor->report = NULL;
	if (report != NULL)
		send_to_main(reactor, report);
}

static void on_report_due(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	send_report(arg);
}

bool reactor_reserve_report(struct reactor *reactor, uint32_t reads)
{
	static const struct timeval delay = { 0, REPORT_DELAY_US };
	const size_t size = reads * (sizeof(struct answered_read) + PRINCIPAL_TEXT_MAX);

	assert(size <= REPORT_SIZE_MAX);
	if (reactor->report != NULL && reactor->report->size + size <= REPORT_SIZE_MAX)
		return true;
	send_report(reactor);
	reactor->report = malloc(sizeof(struct letter) + REPORT_SIZE_MAX);
	if (reactor->report == NULL)
		return false;
	*reactor->report = (struct letter){ .kind = LETTER_READS };
	event_add(reactor->report_timer, &delay);
	return true;
}

static void add_to_report(struct letter *report, const void *data, size_t size)
{
	memcpy((uint8_t *)(report + 1) + report->size, data, size);
	report->size += size;
}

void reactor_report_read(struct reactor *reactor, const struct answered_read *read, const char *principal)
{
	add_to_report(reactor->report, read, sizeof(*read));
	if (read->remote == NULL && read->cost.missing != 0)
		add_to_report(reactor->report, principal, strlen(principal) + 1);
}

static void send_reply(struct remote *remote, const struct message *reply)
{
	const enum status status = old_client_send(remote->connection, remote->options.old_level, reply);

	if (status == STATUS_OK || status == STATUS_CLOSED)
		return;
	if (reply->kind == MESSAGE_REPLY && reply->reply.row_count > 0) { /* The client can ask for rows again. */
		struct message busy = { .kind = MESSAGE_REPLY, .request = reply->request };

		busy.reply.status = STATUS_BUSY;
		busy.reply.map_epoch = reply->reply.map_epoch;
		busy.reply.detail = bytes_text("the client is reading its replies too slowly");
		if (connection_send(remote->connection, &busy) == STATUS_OK)
			return;
	}
	connection_close(remote->connection, "the client is not reading its replies");
}

static bool read_node(struct remote *remote, const struct message *request, struct shared_read *read)
{
	struct reactors *all = remote->reactor->all;
	const uint64_t arrived_ns = clock_boot_ns();

	pthread_rwlock_rdlock(&all->node_lock);
	const bool found =
		!remote->closing && node_read_shared(all->node, &remote->options.who, request, arrived_ns, read);
	pthread_rwlock_unlock(&all->node_lock);
	return found;
}

static bool answer_read(struct remote *remote, const struct message *request)
{
	struct reactor *reactor = remote->reactor;
	struct shared_read read;

	if (request->kind != MESSAGE_REQUEST || request->ask.operation != OPERATION_GET ||
		!reactor_reserve_report(reactor, 1) || !read_node(remote, request, &read))
		return false;
	send_reply(remote, &read.reply);
	buffer_unref(read.owner);
	reactor_report_read(reactor, &(struct answered_read){ remote, read.cost }, NULL);
	return true;
}

/* --- Other requests --- */

static enum status on_received(struct connection *connection, void *arg, const struct message *message)
{
	struct remote *remote = arg;
	const bool peer = remote_is_peer(remote);

	if (!peer && answer_read(remote, message))
		return STATUS_OK;
	const struct bytes payload = connection_payload(connection);
	struct letter *letter = malloc(sizeof(*letter) + payload.size);
	if (letter == NULL)
		return STATUS_NO_MEMORY;
	*letter = (struct letter){ .kind = LETTER_REQUEST, .remote = remote, .size = payload.size };
	memcpy(letter + 1, payload.data, payload.size);
	if (!peer && request_is_uncounted(message, remote->inflight + 1, remote->options.crowded))
		long_polls_add(&remote->polls, message->request);
	if (!peer && ++remote->inflight >= INFLIGHT_MAX + remote->polls.count)
		connection_pause_reading(connection, true);
	send_to_main(remote->reactor, letter);
	return STATUS_OK;
}

static void relay_reply(struct remote *remote, struct letter *letter)
{
	struct message reply;

	remote->options.budget->used -= letter->size;
	if (remote->connection == NULL)
		return;
	if (message_decode(letter_bytes(letter), &remote->reactor->scratch, &reply) != STATUS_OK) {
		connection_close(remote->connection, "the node produced a malformed reply");
		return;
	}
	if (remote_is_peer(remote)) {
		/* remote_send() has checked for room. Beyond that, nodes tolerate lost messages. */
		if (connection_send(remote->connection, &reply) == STATUS_OK)
			remote->gauges.output = connection_output_size(remote->connection);
		return;
	}
	long_polls_remove(&remote->polls, reply.request);
	remote->inflight -= remote->inflight > 0;
	if (remote->inflight <= INFLIGHT_RESUME + remote->polls.count)
		connection_pause_reading(remote->connection, false);
	send_reply(remote, &reply);
	remote->gauges.output = connection_output_size(remote->connection);
}

/* --- Connections --- */

static void on_closed(struct connection *connection, void *arg, enum status status, const char *why)
{
	struct remote *remote = arg;

	(void)connection;
	remote->connection = NULL;
	remote->closed_status = status;
	snprintf(remote->closed_why, sizeof(remote->closed_why), "%s", why);
	send_report(remote->reactor); /* It may refer to this connection. */
	mailbox_add(remote->reactor->to_main, &remote->closed.link);
}

static void adopt(struct reactor *reactor, struct remote *remote)
{
	static const struct connection_events events = { .received = on_received, .closed = on_closed };

	list_push_back(&reactor->remotes, &remote->link);
	connection_set_events(remote->connection, &events, remote);
	if (connection_attach(remote->connection, reactor->base, &remote->gauges) == STATUS_OK)
		return;
	connection_free(remote->connection);
	on_closed(NULL, remote, STATUS_NO_MEMORY, "out of memory");
}

void remote_free(struct remote *remote)
{
	list_remove(&remote->link);
	connection_free(remote->connection);
	long_polls_free(&remote->polls);
	X509_free(remote->certificate);
	X509_free(remote->issuer);
	free(remote);
}

void reactor_receive(void *arg, struct list *batch)
{
	struct reactor *reactor = arg;

	LIST_EACH_SAFE(link, batch)
	{
		struct letter *letter = LIST_ENTRY(link, struct letter, link);
		struct remote *remote = letter->remote;

		switch (letter->kind) {
		case LETTER_REPLY:
			relay_reply(remote, letter);
			remote->queued -= letter->size; /* Only now, so that the bytes are always counted somewhere. */
			free(letter);
			break;
		case LETTER_ADOPT:
			adopt(reactor, remote);
			break;
		case LETTER_CLOSE:
			if (remote->connection != NULL)
				connection_close(remote->connection, remote->close_why);
			break;
		case LETTER_RELEASE:
			remote_free(remote);
			break;
		default:
			assert(letter->kind == LETTER_STOP);
			event_base_loopexit(reactor->base, NULL); /* The connections still flush their output. */
		}
	}
}

static void *run(void *arg)
{
	struct reactor *reactor = arg;
	char name[32] = "peer-links";

	if (reactor != &reactor->all->peers)
		snprintf(name, sizeof(name), "reactor-%td", reactor - reactor->all->at);
	prctl(PR_SET_NAME, name, 0, 0, 0);
	const int result = event_base_dispatch(reactor->base);
	assert(result == 0); /* Otherwise its clients would hang. */
	return NULL;
}

bool reactor_thread_start(struct reactor *reactor)
{
	reactor->report_timer = evtimer_new(reactor->base, on_report_due, reactor);
	return reactor->report_timer != NULL && worker_thread_start(&reactor->thread, run, reactor);
}
