/* Latency percentiles of one kind of operation over the last three minutes, in five-second windows. Recording is
 * always on, so a console that is opened after an incident still shows it. Fixed size; a zeroed struct is empty. */
#ifndef DOMICILE_SERVER_METRICS_LATENCY_HISTORY_H
#define DOMICILE_SERVER_METRICS_LATENCY_HISTORY_H

#include <stdint.h>

#include "base/json_writer.h"

enum {
	LATENCY_WINDOW_MS = 5000,
	LATENCY_WINDOWS = 36,
	LATENCY_PRECISION_BITS = 5, /* 32 buckets per power of two: percentiles are within 1.6 % of the true value. */
	LATENCY_BUCKETS = (32 - LATENCY_PRECISION_BITS + 1) << LATENCY_PRECISION_BITS,
};

struct latency_window {
	uint64_t number; /* Start time divided by the window length. */
	uint32_t count, p50_us, p99_us;
};

struct latency_history {
	struct latency_window open;	   /* Receives new samples; its percentiles are computed on demand. */
	uint32_t buckets[LATENCY_BUCKETS]; /* Log-linear histogram of the open window. */
	struct latency_window closed[LATENCY_WINDOWS]; /* Indexed by window number modulo LATENCY_WINDOWS. */
};

/* `now_ns` must not decrease between calls. */
void latency_history_add(struct latency_history *history, uint64_t now_ns, uint32_t latency_us);
/* Appends a JSON array of the windows that have samples, oldest first, each as [age_ms, count, p50_us, p99_us]. */
void latency_history_json(
	const struct latency_history *history, uint64_t now_ns, struct json_writer *json, const char *name);

#endif
