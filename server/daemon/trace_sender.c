/* server/trace_sender.c: see server/trace_sender.h. One request at a time; spans that come meanwhile wait at the node.
 */
#include "server/daemon/trace_sender.h"

#include <event2/buffer.h>
#include <event2/event.h>
#include <event2/http.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/text.h"
#include "server/node/telemetry/trace.h"
#include "server/daemon/server_internal.h"

enum { PERIOD_S = 1, TIMEOUT_S = 5, SAY_S = 60, PORT = 4318 };
static const char traces_path[] = "/v1/traces";

struct trace_sender {
	struct server *server;
	struct event *timer;
	struct evhttp_connection *connection;
	char host[CONFIG_PATH_MAX + 16], path[CONFIG_PATH_MAX];
	uint32_t under_way; /* spans; 0: no request is */
	uint64_t said_ns;
};

static void complain(struct trace_sender *sender, int code)
{
	uint64_t now_ns = clock_boot_ns();
	spans_lost(sender->server->node, sender->under_way);
	if (sender->said_ns != 0 && now_ns - sender->said_ns < (uint64_t)SAY_S * 1000000000)
		return;
	sender->said_ns = now_ns;
	log_warn("the collector takes no traces", LOG_S("collector", sender->server->config.trace_collector),
		LOG_I("http_status", code));
}

/* request NULL: nobody answered. */
static void on_answer(struct evhttp_request *request, void *arg)
{
	struct trace_sender *sender = arg;
	int code = request ? evhttp_request_get_response_code(request) : 0;
	if (code / 100 != 2)
		complain(sender, code);
	sender->under_way = 0;
}

static bool send_spans(struct trace_sender *sender, struct text *spans)
{
	struct evhttp_request *request = evhttp_request_new(on_answer, sender);
	if (!request)
		return false;
	struct evkeyvalq *fields = evhttp_request_get_output_headers(request);
	evhttp_add_header(fields, "Host", sender->host);
	evhttp_add_header(fields, "Content-Type", "application/json");
	evbuffer_add(evhttp_request_get_output_buffer(request), spans->data, spans->size);
	/* It owns the request from here on, whatever it says. */
	return evhttp_make_request(sender->connection, request, EVHTTP_REQ_POST, sender->path) == 0;
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct trace_sender *sender = arg;
	struct text spans;
	char *text = sender->under_way > 0 ? NULL : malloc(SPANS_TEXT_MAX);
	(void)fd;
	(void)what;
	if (!text)
		return;
	text_init(&spans, text, SPANS_TEXT_MAX);
	sender->under_way = spans_take(sender->server->node, &spans);
	if (sender->under_way > 0 && !send_spans(sender, &spans)) {
		complain(sender, 0);
		sender->under_way = 0;
	}
	free(text);
}

/* The configuration has looked at it: http, a host, and maybe a port and a path. */
static bool take_address(struct trace_sender *sender)
{
	struct evhttp_uri *uri = evhttp_uri_parse(sender->server->config.trace_collector);
	struct text text;
	if (!uri)
		return false;
	const char *path = evhttp_uri_get_path(uri);
	int port = evhttp_uri_get_port(uri);
	text_init(&text, sender->host, sizeof(sender->host));
	text_add(&text, evhttp_uri_get_host(uri));
	sender->connection = evhttp_connection_base_new(
		sender->server->base, NULL, sender->host, (unsigned short)(port > 0 ? port : PORT));
	text_add(&text, ":");
	text_add_u64(&text, (uint64_t)(port > 0 ? port : PORT));
	text_init(&text, sender->path, sizeof(sender->path));
	text_add(&text, path && path[0] != '\0' && path[1] != '\0' ? path : traces_path);
	evhttp_uri_free(uri);
	return sender->connection != NULL;
}

bool trace_sender_begin(struct server *server)
{
	static const struct timeval period = { PERIOD_S, 0 };
	if (server->config.trace_collector[0] == '\0')
		return true;
	struct trace_sender *sender = server->trace_sender = calloc(1, sizeof(*sender));
	if (!sender)
		return false;
	sender->server = server;
	sender->timer = event_new(server->base, -1, EV_PERSIST, on_timer, sender);
	if (!sender->timer || !take_address(sender))
		return false;
	evhttp_connection_set_timeout(sender->connection, TIMEOUT_S);
	return event_add(sender->timer, &period) == 0;
}

void trace_sender_free(struct trace_sender *sender)
{
	if (!sender)
		return;
	if (sender->connection)
		evhttp_connection_free(sender->connection);
	if (sender->timer)
		event_free(sender->timer);
	free(sender);
}
