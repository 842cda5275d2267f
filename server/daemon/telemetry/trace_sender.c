/* Holds one batch at a time, so memory is bounded. Newer spans wait in the node, which keeps SPANS_KEPT of them. */
#include "server/daemon/telemetry/trace_sender.h"

#include <assert.h>
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/text.h"
#include "server/node/telemetry/trace.h"
#include "server/daemon/server_internal.h"

enum { PERIOD_S = 1, BACKOFF_FIRST_MS = 1000, LOG_INTERVAL_S = 60 };

struct trace_sender {
	struct server *server;
	struct event *timer;
	struct otlp_client *client;
	bool in_flight;
	uint32_t span_count;	  /* Spans in the batch; 0 if there is no batch. */
	uint32_t attempts;	  /* Requests started for the batch. */
	uint64_t next_request_ns; /* No request starts before this boot time. */
	uint64_t next_log_ns;	  /* No failure is logged before this boot time. */
	struct text batch;	  /* Stored in batch_memory. */
	char batch_memory[SPANS_TEXT_MAX];
};

struct trace_retry trace_retry_plan(const struct otlp_result *result, uint32_t attempt, uint64_t random)
{
	assert(attempt >= 1 && attempt <= TRACE_ATTEMPTS_MAX);
	if (!result->retryable)
		return (struct trace_retry){ .resend = false };
	uint64_t half_ms = ((uint64_t)BACKOFF_FIRST_MS << (attempt - 1)) / 2;
	uint64_t backoff_ms = half_ms + random % half_ms;
	uint64_t requested_ms = 1000 * (result->retry_after_s < TRACE_RETRY_AFTER_MAX_S ? result->retry_after_s
											: TRACE_RETRY_AFTER_MAX_S);

	return (struct trace_retry){
		.resend = attempt<TRACE_ATTEMPTS_MAX, .delay_ms = requested_ms> backoff_ms ? requested_ms : backoff_ms,
	};
}

/* The response body is never quoted: a collector may echo the credentials. */
static void report_failure(struct trace_sender *sender, const struct otlp_result *result)
{
	char detail[CONDITION_DETAIL_MAX];
	uint64_t now_ns = clock_boot_ns();
	long status = result->http_status;

	if (result->error)
		snprintf(detail, sizeof(detail), "cannot reach the trace collector: %s", result->error);
	else if (status / 100 == 2)
		snprintf(detail, sizeof(detail), "the trace collector rejected some spans; see its log");
	else
		snprintf(detail, sizeof(detail), "the trace collector returned HTTP %ld%s", status,
			status == 401 || status == 403 ? "; check the credentials in trace.headers" : "");
	node_condition_set(server_node(sender->server), CONDITION_TRACE_EXPORT, detail);
	if (now_ns < sender->next_log_ns)
		return;
	sender->next_log_ns = now_ns + (uint64_t)LOG_INTERVAL_S * 1000000000;
	log_warn("trace export failed", LOG_S("collector", otlp_client_url(sender->client)),
		LOG_I("http_status", status), LOG_S("why", detail));
}

static void finish_batch(struct trace_sender *sender, uint64_t lost)
{
	spans_lost(server_node(sender->server), lost < sender->span_count ? (uint32_t)lost : sender->span_count);
	sender->span_count = 0;
	sender->attempts = 0;
}

static void handle_result(struct trace_sender *sender, const struct otlp_result *result)
{
	bool accepted = result->http_status / 100 == 2;

	sender->in_flight = false;
	if (accepted && result->rejected_spans == 0)
		node_condition_set(server_node(sender->server), CONDITION_TRACE_EXPORT, NULL);
	else
		report_failure(sender, result);
	if (accepted) {
		finish_batch(sender, result->rejected_spans);
		return;
	}
	struct trace_retry retry = trace_retry_plan(result, sender->attempts, prng_next(&sender->server->prng));
	sender->next_request_ns = clock_boot_ns() + retry.delay_ms * 1000000;
	if (!retry.resend)
		finish_batch(sender, sender->span_count);
}

static void send_batch(struct trace_sender *sender)
{
	static const struct otlp_result not_started = { .error = "out of memory or threads", .retryable = true };

	if (sender->span_count == 0) {
		text_init(&sender->batch, sender->batch_memory, sizeof(sender->batch_memory));
		sender->span_count = spans_take(server_node(sender->server), &sender->batch);
	}
	if (sender->span_count == 0)
		return;
	sender->attempts++;
	sender->in_flight = otlp_client_post(sender->client, bytes_of(sender->batch.data, sender->batch.size));
	if (!sender->in_flight)
		handle_result(sender, &not_started);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct trace_sender *sender = arg;
	struct otlp_result result;

	(void)fd, (void)what;
	if (sender->in_flight && otlp_client_poll(sender->client, &result))
		handle_result(sender, &result);
	if (!sender->in_flight && clock_boot_ns() >= sender->next_request_ns)
		send_batch(sender);
}

bool trace_sender_begin(struct server *server, struct server_failure *failure)
{
	static const struct timeval period = { PERIOD_S, 0 };
	if (server->config.trace_collector[0] == '\0')
		return true;
	struct trace_sender *sender = server->trace_sender = calloc(1, sizeof(*sender));
	if (sender)
		sender->timer = event_new(server->base, -1, EV_PERSIST, on_timer, sender);
	if (!sender || !sender->timer || event_add(sender->timer, &period) != 0)
		return server_fail(failure, EXIT_FAILURE, "DOM-N008", "out of memory", "", "");
	sender->server = server;
	sender->client = otlp_client_new(&server->config, failure);
	return sender->client != NULL;
}

void trace_sender_free(struct trace_sender *sender)
{
	if (!sender)
		return;
	otlp_client_free(sender->client);
	if (sender->timer)
		event_free(sender->timer);
	free(sender);
}
