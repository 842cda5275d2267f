/* The baseline of bench/bench-drivers: one thread keeps a window of gets in flight through the C library, and waits for
 * the oldest. */
#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "bench/drivers/c/steps.h"
#include "client/domicile.h"

#define USAGE	  "usage: bench native KEY COUNT IN_FLIGHT, or bench steps REGION"
#define COUNT_MAX 1000000000

struct workload {
	dom_client *client;
	dom_bytes key, expected;
	size_t in_flight;
};

static size_t parse_count(const char *text)
{
	char *end;
	const long count = strtol(text, &end, 10);

	if (*end != '\0' || count < 1 || count > COUNT_MAX)
		errx(2, USAGE);
	return (size_t)count;
}

static void *allocated(void *memory)
{
	if (memory == NULL)
		errx(1, "out of memory");
	return memory;
}

static dom_bytes wait_for_value(dom_call *call)
{
	if (dom_call_wait(call) != DOM_OK)
		errx(1, "%s", dom_call_message(call));
	return dom_call_value(call, 0);
}

static void finish_get(dom_call *call, dom_bytes expected)
{
	const dom_bytes value = wait_for_value(call);

	if (value.size != expected.size || (value.size > 0 && memcmp(value.data, expected.data, value.size) != 0))
		errx(1, "a get returned a different value");
	dom_call_free(call);
}

/* Each element of `times_ns` holds a get's start time, and then its latency. */
static void measure(const struct workload *work, uint64_t *times_ns, size_t count)
{
	dom_call **window = allocated(calloc(work->in_flight, sizeof(dom_call *)));

	for (size_t started = 0, ended = 0; ended < count; ended++) {
		for (; started < count && started - ended < work->in_flight; started++) {
			times_ns[started] = clock_boot_ns();
			window[started % work->in_flight] = allocated(dom_get(work->client, work->key, NULL));
		}
		finish_get(window[ended % work->in_flight], work->expected);
		times_ns[ended] = clock_boot_ns() - times_ns[ended];
	}
	free(window);
}

static int compare_times(const void *left, const void *right)
{
	const uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;

	return (a > b) - (a < b);
}

static void report(const struct workload *work, size_t count)
{
	uint64_t *latencies_ns = allocated(calloc(count, sizeof(*latencies_ns)));

	measure(work, latencies_ns, count / 10); /* Warm-up. */
	const uint64_t start_ns = clock_boot_ns();
	measure(work, latencies_ns, count);
	const double seconds = (double)(clock_boot_ns() - start_ns) / 1e9;
	qsort(latencies_ns, count, sizeof(*latencies_ns), compare_times);
	const uint64_t median_ns = latencies_ns[count / 2];
	printf("{\"gets_per_s\": %.0f, \"p50_us\": %.1f}\n", (double)count / seconds, (double)median_ns / 1e3);
	free(latencies_ns);
}

int main(int argc, char **argv)
{
	if (argc == 3 && strcmp(argv[1], "steps") == 0) {
		take_steps(argv[2]);
		return 0;
	}
	if (argc != 5 || strcmp(argv[1], "native") != 0)
		errx(2, USAGE);
	const size_t count = parse_count(argv[3]);
	struct workload work = { .key = { argv[2], strlen(argv[2]) }, .in_flight = parse_count(argv[4]) };
	dom_connect_options options = DOM_CONNECT_OPTIONS;

	options.flags = DOM_CONNECT_ENVIRONMENT | DOM_CONNECT_BACKLOG;
	if (dom_connect(&options, &work.client) != DOM_OK)
		errx(1, "%s", dom_connect_message());
	dom_call *first = allocated(dom_get(work.client, work.key, NULL));
	work.expected = wait_for_value(first);
	report(&work, count);
	dom_call_free(first);
	dom_close(work.client);
	return 0;
}
