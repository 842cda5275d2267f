/* server/trace_sender.h: brings the node's spans (server/trace.h) to a collector, once a second, by OTLP over HTTP. A
 * collector that does not answer costs spans and nothing else: they are counted, and the log says so once a minute. The
 * loop's thread. */
#ifndef DOMICILE_SERVER_TRACE_SENDER_H
#define DOMICILE_SERVER_TRACE_SENDER_H

#include <stdbool.h>
#include <stdint.h>

#include "base/status.h"

struct server;
struct trace_sender;

/* False: no memory. Without a collector in the configuration there is nothing to begin. */
bool trace_sender_begin(struct server *server) MUST;
void trace_sender_free(struct trace_sender *sender); /* NULL is fine */

#endif
