/* Consumes a feed with the C API, and counts its events. bench/bench-feed runs it beside a write load. */
#include <stdio.h>

#include "base/clock.h"
#include "bench/bench.h"
#include "bench/run.h"

struct tally {
	uint64_t puts;
	int64_t delay_max_us; /* From a put's version to its delivery. */
};

/* Frees the call. */
static int count(dom_call *call, struct tally *tally)
{
	const enum dom_status status = call != NULL ? dom_call_wait(call) : DOM_NO_MEMORY;
	const int64_t now_us = (int64_t)clock_wall_us();

	if (status != DOM_OK)
		fprintf(stderr, "dombench: %s\n", call != NULL ? dom_call_message(call) : "out of memory");
	for (size_t row = 0; status == DOM_OK && row < dom_call_rows(call); row++) {
		if (dom_call_event(call, row) != DOM_EVENT_PUT)
			continue;
		tally->puts++;
		if (now_us - dom_call_written_us(call, row) > tally->delay_max_us)
			tally->delay_max_us = now_us - dom_call_written_us(call, row);
	}
	dom_call_free(call);
	return (int)status;
}

static int consume(dom_client *client, const char *name, uint64_t seconds)
{
	const uint64_t end_us = clock_wall_us() + seconds * 1000000;
	dom_feed *feed = dom_feed_new(client, name);
	struct tally tally = { 0 };
	int code = feed != NULL ? 0 : DOM_NO_MEMORY;

	while (code == 0 && clock_wall_us() < end_us) {
		code = count(dom_feed_next(feed, NULL), &tally);
		if (code == 0)
			code = count(dom_feed_ack(feed, NULL), &tally);
	}
	if (code == 0)
		printf("{\"puts\":%llu,\"delay_max_ms\":%lld}\n", (unsigned long long)tally.puts,
			(long long)tally.delay_max_us / 1000);
	dom_feed_free(feed);
	return code;
}

int bench_feed(int argc, char **argv)
{
	struct run_flags run = RUN_FLAGS;
	const char *name = "bench";
	const struct flag flags[] = {
		RUN_FLAGS_CONNECTION(run),
		FLAG_TEXT("name", &name, "the feed, whose events are acknowledged and discarded (default bench)"),
		FLAG_NUMBER("seconds", &run.load.seconds, 1, 86400, "how long to consume (default 30)"),
	};
	dom_client *client;
	int code = flags_parse(argc, argv,
		"dombench feed: consume a feed, and print its count of puts and their longest delay", flags,
		sizeof(flags) / sizeof(flags[0]));

	if (code != 0 || !run_flags_complete(&run))
		return code == -1 ? 0 : 2;
	code = load_connect(&run.load, NULL, &client);
	if (code != 0)
		return code;
	code = consume(client, name, run.load.seconds);
	dom_close(client);
	return code;
}
