/* Measures pauses of the event loop by how late a timer runs. A pause can be up to one period (10 ms) longer than the
 * delay that it causes. Time without a CPU counts too, as it does for requests. Runs on the event loop. */
#ifndef DOMICILE_SERVER_DAEMON_LOOP_PROBE_H
#define DOMICILE_SERVER_DAEMON_LOOP_PROBE_H

#include "base/status.h"
#include "server/metrics/metrics.h"

struct event_base;
struct loop_probe;

struct loop_probe *loop_probe_new(struct event_base *base) MUST; /* NULL: out of memory. */
void loop_probe_metrics(const struct loop_probe *probe, struct metrics *metrics);
void loop_probe_free(struct loop_probe *probe);

#endif
