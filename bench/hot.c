/* dombench hot: clients that all increment the same two keys in optimistic transactions. Each has its own thread and
 * library handle. Prints the commits that ended in time, the attempts, and all commits.
 *
 * With --add they add to the first key and put the second in turn, and it prints the latencies of both. */
#include <inttypes.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "bench/bench.h"
#include "bench/histogram.h"
#include "bench/run.h"

enum { HOT_KEYS = 2, HOT_CLIENTS_MAX = 256, NUMBER_SIZE = 24 };

struct hot_client {
	pthread_t thread;
	dom_client *client;
	const dom_bytes *keys;
	uint64_t end_ns;
	uint64_t attempts, commits, commits_in_time;
	enum dom_status status; /* Of the last attempt. */
};

static bool adds;
static pthread_mutex_t latency_lock = PTHREAD_MUTEX_INITIALIZER;
static struct histogram latencies[HOT_KEYS]; /* Of additions and of puts. */

static void add_increment(dom_txn *txn, dom_bytes key, const dom_call *read, size_t row)
{
	const dom_bytes value = dom_call_value(read, row);
	char text[NUMBER_SIZE] = "";

	if (value.size > 0 && value.size < sizeof(text))
		memcpy(text, value.data, value.size);
	const int size = snprintf(text, sizeof(text), "%llu", strtoull(text, NULL, 10) + 1);
	dom_txn_expect(txn, key, dom_call_version(read, row));
	dom_txn_put(txn, key, (dom_bytes){ text, (size_t)size });
}

static enum dom_status await_call(dom_call *call)
{
	const enum dom_status status = call ? dom_call_wait(call) : DOM_NO_MEMORY;

	if (call && status != DOM_OK && status != DOM_CONFLICT)
		fprintf(stderr, "dombench: %s\n", dom_call_message(call));
	return status;
}

static enum dom_status increment(const struct hot_client *hot)
{
	dom_call *call = dom_get_many(hot->client, hot->keys, HOT_KEYS, NULL);
	enum dom_status status = await_call(call);

	if (status == DOM_OK) {
		dom_txn *txn = dom_txn_new(hot->client);
		for (size_t i = 0; txn && i < HOT_KEYS; i++)
			add_increment(txn, hot->keys[i], call, i);
		dom_call_free(call);
		call = txn ? dom_txn_commit(txn, NULL) : NULL;
		status = await_call(call);
	}
	dom_call_free(call);
	return status;
}

static enum dom_status add_and_put(const struct hot_client *hot)
{
	enum dom_status status = DOM_OK;

	for (size_t i = 0; i < HOT_KEYS && status == DOM_OK; i++) {
		const uint64_t began_ns = clock_boot_ns();
		dom_call *call = i == 0 ? dom_add(hot->client, hot->keys[i], 1, INT64_MIN, INT64_MAX, NULL)
					: dom_put(hot->client, hot->keys[i], (dom_bytes){ "1", 1 }, NULL);

		status = await_call(call);
		const uint64_t took_us = (clock_boot_ns() - began_ns) / 1000;
		dom_call_free(call);
		pthread_mutex_lock(&latency_lock);
		histogram_add(&latencies[i], took_us);
		pthread_mutex_unlock(&latency_lock);
	}
	return status;
}

static void print_latencies(void)
{
	double ms[HOT_KEYS][2];

	for (size_t i = 0; i < HOT_KEYS; i++) {
		ms[i][0] = (double)histogram_quantile(&latencies[i], 0.5) / 1000;
		ms[i][1] = (double)histogram_quantile(&latencies[i], 0.99) / 1000;
	}
	printf("add p50 %.1f p99 %.1f ms, put p50 %.1f p99 %.1f ms, ratio %.2f, additions %" PRIu64 "\n", ms[0][0],
		ms[0][1], ms[1][0], ms[1][1], ms[0][0] / ms[1][0], latencies[0].count);
}

static bool may_repeat(enum dom_status status)
{
	return status == DOM_OK || (!adds && (status == DOM_CONFLICT || status == DOM_BUSY));
}

static void *run_client(void *arg)
{
	struct hot_client *hot = arg;

	while (may_repeat(hot->status) && clock_boot_ns() < hot->end_ns) {
		hot->status = adds ? add_and_put(hot) : increment(hot);
		hot->attempts++;
		hot->commits += hot->status == DOM_OK;
		hot->commits_in_time += hot->status == DOM_OK && clock_boot_ns() < hot->end_ns;
	}
	return NULL;
}

static int run_clients(struct hot_client *clients, uint64_t count, uint64_t seconds)
{
	const uint64_t end_ns = clock_boot_ns() + seconds * 1000000000;
	struct hot_client total = { 0 };
	uint64_t started = 0;

	for (size_t i = 0; i < HOT_KEYS; i++)
		histogram_init(&latencies[i]);
	for (; started < count; started++) {
		clients[started].end_ns = end_ns;
		if (pthread_create(&clients[started].thread, NULL, run_client, &clients[started]) != 0)
			break;
	}
	if (started < count)
		total.status = DOM_NO_MEMORY;
	for (uint64_t i = 0; i < started; i++) {
		pthread_join(clients[i].thread, NULL);
		total.attempts += clients[i].attempts;
		total.commits += clients[i].commits;
		total.commits_in_time += clients[i].commits_in_time;
		if (!may_repeat(clients[i].status))
			total.status = clients[i].status;
	}
	if (adds)
		print_latencies();
	else
		printf("%" PRIu64 " %" PRIu64 " %" PRIu64 "\n", total.commits_in_time, total.attempts, total.commits);
	return (int)total.status;
}

int bench_hot(int argc, char **argv)
{
	struct hot_client clients[HOT_CLIENTS_MAX] = {};
	const char *names[HOT_KEYS] = { NULL };
	uint64_t count = 5, seconds = 20, connected = 0;
	struct run_flags run = RUN_FLAGS;
	const struct flag flags[] = {
		RUN_FLAGS_CONNECTION(run),
		FLAG_TEXT("first", &names[0], "the first key (required)"),
		FLAG_TEXT("second", &names[1], "the second key (required)"),
		FLAG_ON("add", &adds, "compare additions to the first key with puts of the second"),
		FLAG_NUMBER("clients", &count, 1, HOT_CLIENTS_MAX, "number of clients (default 5)"),
		FLAG_NUMBER("seconds", &seconds, 1, 86400, "how long they run (default 20)"),
	};
	int code = flags_parse(argc, argv, "dombench hot: increment two keys in optimistic transactions", flags,
		sizeof(flags) / sizeof(flags[0]));

	if (code != 0 || !run_flags_complete(&run))
		return code == -1 ? 0 : 2;
	if (names[0] == NULL || names[1] == NULL) {
		fputs("dombench: hot needs --first KEY and --second KEY\n", stderr);
		return 2;
	}
	const dom_bytes keys[HOT_KEYS] = { { names[0], strlen(names[0]) }, { names[1], strlen(names[1]) } };
	while (connected < count && (code = load_connect(&run.load, NULL, &clients[connected].client)) == 0)
		clients[connected++].keys = keys;
	if (code == 0)
		code = run_clients(clients, count, seconds);
	while (connected > 0)
		dom_close(clients[--connected].client);
	return code;
}
