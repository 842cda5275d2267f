/* Exports the node's spans to an OTLP/HTTP collector once a second. A failing collector costs only spans: they are
 * counted as lost, and the trace_export condition is raised. Event loop only. */
#ifndef DOMICILE_SERVER_TRACE_SENDER_H
#define DOMICILE_SERVER_TRACE_SENDER_H

#include "server/daemon/telemetry/otlp_client.h"

enum { TRACE_ATTEMPTS_MAX = 5, TRACE_RETRY_AFTER_MAX_S = 300 };

struct trace_sender;

/* Does nothing if trace.collector is off. */
bool trace_sender_begin(struct server *server, struct server_failure *failure) MUST;
void trace_sender_free(struct trace_sender *sender); /* NULL is fine */

struct trace_retry {
	bool resend;	   /* False: drop the batch. */
	uint64_t delay_ms; /* Before the next request, whichever batch it carries. */
};
/* Decides what follows a batch's failed attempt, counted from 1. `random` supplies the jitter. Pure. */
struct trace_retry trace_retry_plan(const struct otlp_result *result, uint32_t attempt, uint64_t random);

#endif
