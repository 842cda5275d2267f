/* A sample increments one bucket. The first sample of the next window reduces the histogram to its percentiles, so no
 * timer is needed. */
#include "server/metrics/latency_history.h"

#include <string.h>

#include "base/time_units.h"

enum { EXACT_BELOW_US = 2 << LATENCY_PRECISION_BITS };

static uint32_t bucket_of(uint32_t us)
{
	uint32_t shift = us < EXACT_BELOW_US ? 0 : 31 - LATENCY_PRECISION_BITS - (uint32_t)__builtin_clz(us);

	return (shift << LATENCY_PRECISION_BITS) + (us >> shift);
}

static uint32_t bucket_midpoint_us(uint32_t bucket)
{
	uint32_t shift = bucket < EXACT_BELOW_US ? 0 : (bucket >> LATENCY_PRECISION_BITS) - 1;

	return ((bucket - (shift << LATENCY_PRECISION_BITS)) << shift) + (1U << shift) / 2;
}

/* Nearest-rank percentile of the open window. */
static uint32_t percentile_us(const struct latency_history *history, uint32_t percent)
{
	uint64_t rank = ((uint64_t)history->open.count * percent + 99) / 100;
	uint64_t seen = history->buckets[0];
	uint32_t bucket = 0;

	while (seen < rank)
		seen += history->buckets[++bucket];
	return bucket_midpoint_us(bucket);
}

static struct latency_window summarize_open_window(const struct latency_history *history)
{
	struct latency_window window = history->open;

	window.p50_us = percentile_us(history, 50);
	window.p99_us = percentile_us(history, 99);
	return window;
}

void latency_history_add(struct latency_history *history, uint64_t now_ns, uint32_t latency_us)
{
	uint64_t number = now_ns / MS_NS / LATENCY_WINDOW_MS;

	if (number != history->open.number) {
		history->closed[history->open.number % LATENCY_WINDOWS] = summarize_open_window(history);
		history->open = (struct latency_window){ .number = number };
		memset(history->buckets, 0, sizeof(history->buckets));
	}
	history->open.count++;
	history->buckets[bucket_of(latency_us)]++;
}

void latency_history_json(
	const struct latency_history *history, uint64_t now_ns, struct json_writer *json, const char *name)
{
	const uint64_t now_ms = now_ns / MS_NS;
	const uint64_t newest = now_ms / LATENCY_WINDOW_MS;

	json_begin_array(json, name);
	for (uint64_t number = newest < LATENCY_WINDOWS ? 0 : newest - LATENCY_WINDOWS + 1; number <= newest;
		number++) {
		struct latency_window window = number == history->open.number
						       ? summarize_open_window(history)
						       : history->closed[number % LATENCY_WINDOWS];

		if (window.number != number || window.count == 0)
			continue;
		json_begin_array(json, NULL);
		json_write_u64(json, NULL, now_ms - number * LATENCY_WINDOW_MS);
		json_write_u64(json, NULL, window.count);
		json_write_u64(json, NULL, window.p50_us);
		json_write_u64(json, NULL, window.p99_us);
		json_end(json);
	}
	json_end(json);
}
