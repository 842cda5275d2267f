#include "server/daemon/telemetry/loop_probe.h"

#include <event2/event.h>
#include <stdlib.h>

#include "base/clock.h"
#include "server/metrics/histogram.h"

enum { PERIOD_US = 10000 };

struct loop_probe {
	struct event *timer;
	uint64_t due_ns; /* When the timer should run next; 0 before its first run, so that startup does not count. */
	uint64_t delay_max_us;
	struct histogram delays;
};

static const struct timeval period = { 0, PERIOD_US };

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	struct loop_probe *probe = arg;
	uint64_t now_ns = clock_boot_ns();
	(void)fd;
	(void)what;
	if (probe->due_ns != 0) {
		uint64_t delay_us = now_ns > probe->due_ns ? (now_ns - probe->due_ns) / 1000 : 0;
		histogram_add(&probe->delays, &histogram_times, delay_us);
		if (delay_us > probe->delay_max_us)
			probe->delay_max_us = delay_us;
	}
	probe->due_ns = now_ns + (uint64_t)PERIOD_US * 1000;
	evtimer_add(probe->timer, &period);
}

struct loop_probe *loop_probe_new(struct event_base *base)
{
	struct loop_probe *probe = calloc(1, sizeof(*probe));
	if (probe == NULL)
		return NULL;
	probe->timer = evtimer_new(base, on_timer, probe);
	if (probe->timer != NULL && evtimer_add(probe->timer, &period) == 0)
		return probe;
	loop_probe_free(probe);
	return NULL;
}

void loop_probe_metrics(const struct loop_probe *probe, struct metrics *metrics)
{
	metrics_family(metrics, METRIC_LOOP_DELAY);
	metrics_histogram(metrics, &probe->delays, &histogram_times, NULL);
	metrics_family(metrics, METRIC_LOOP_DELAY_MAX);
	metrics_add(metrics, (double)probe->delay_max_us / 1e6, NULL);
}

void loop_probe_free(struct loop_probe *probe)
{
	if (probe != NULL && probe->timer != NULL)
		event_free(probe->timer);
	free(probe);
}
