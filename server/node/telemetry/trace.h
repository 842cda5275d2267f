/* server/trace.h: spans of clients' requests, for a collector of OpenTelemetry. Who asks may say that a request belongs
 * to a trace that is recorded (wire/trace.h); others begin traces of their own: one request in so many, and whatever is
 * slow.
 *
 * A request is one span, from its arrival here to its answer, and has one below it for each phase (server/slow.h). None
 * has a key, a value or who asked. The node keeps the last SPANS_KEPT until they are taken; it knows no network. */
#ifndef DOMICILE_SERVER_TRACE_H
#define DOMICILE_SERVER_TRACE_H

#include "server/node/telemetry/slow.h"
#include "wire/trace.h"

enum { SPANS_KEPT = 256, SPANS_TEXT_MAX = 1 << 20 };

struct span {
	struct slow_operation of;
	struct trace_context trace; /* with who asked */
	bool slow;
};
struct spans {
	struct span *at;    /* SPANS_KEPT; NULL: there was none yet */
	uint32_t count;	    /* not taken yet */
	uint64_t asked;	    /* requests that belonged to no trace */
	uint64_t all, lost; /* lost: there were too many at a time, or no collector took them */
};

/* Whether this request is recorded however fast it was. Once for each. */
bool span_wanted(struct node *node, const struct pending *pending);
void span_keep(struct node *node, const struct slow_operation *of, const struct trace_context *trace, bool slow);
/* Those that there are, as the body of a request to a collector: OTLP's ExportTraceServiceRequest as JSON. They are
 * taken. How many; 0: nothing was written. */
uint32_t spans_take(struct node *node, struct text *text);
void spans_lost(struct node *node, uint32_t count); /* taken, and nobody has them */

#endif
