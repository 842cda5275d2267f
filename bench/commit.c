/* dombench commit: the latency of an uncontended commit on two shards, compared with a single write to each. The three
 * alternate, so that a change in the network or the machine affects them alike. Prints medians. */
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "bench/bench.h"
#include "bench/run.h"

enum { KEY_MAX = 160, WARMUP_ROUNDS = 3 };
enum measurement { PUT_FIRST, PUT_SECOND, COMMIT, MEASUREMENTS };

struct comparison {
	const char *prefixes[2];
	uint64_t rounds;
	dom_client *client;
	struct histogram latencies[MEASUREMENTS];
};

/* No key is written twice, so no write waits for an earlier one. */
static dom_bytes fresh_key(const char *prefix, char text[KEY_MAX])
{
	const int size = snprintf(text, KEY_MAX, "%.100s%" PRIu64, prefix, clock_boot_ns());

	return (dom_bytes){ text, (size_t)size };
}

static dom_call *start_write(const struct comparison *comparison, enum measurement what)
{
	static const char bytes[128];
	const dom_bytes value = { bytes, sizeof(bytes) };
	char key[KEY_MAX];

	if (what != COMMIT)
		return dom_put(comparison->client, fresh_key(comparison->prefixes[what], key), value, NULL);
	dom_txn *txn = dom_txn_new(comparison->client);
	if (txn == NULL)
		return NULL;
	for (unsigned i = 0; i < 2; i++) {
		const dom_bytes name = fresh_key(comparison->prefixes[i], key);

		dom_txn_expect(txn, name, 0);
		dom_txn_put(txn, name, value);
	}
	return dom_txn_commit(txn, NULL);
}

static int measure_writes(struct comparison *comparison)
{
	enum dom_status status = DOM_OK;

	for (uint64_t i = 0; i < (WARMUP_ROUNDS + comparison->rounds) * MEASUREMENTS && status == DOM_OK; i++) {
		const uint64_t begin_ns = clock_boot_ns();
		dom_call *call = start_write(comparison, (enum measurement)(i % MEASUREMENTS));

		if (call == NULL)
			return DOM_NO_MEMORY;
		status = dom_call_wait(call);
		if (i >= WARMUP_ROUNDS * MEASUREMENTS)
			histogram_add(&comparison->latencies[i % MEASUREMENTS], (clock_boot_ns() - begin_ns) / 1000);
		if (status != DOM_OK)
			fprintf(stderr, "dombench: %s\n", dom_call_message(call));
		dom_call_free(call);
	}
	return (int)status;
}

static int compare_writes(struct comparison *comparison, const char *region)
{
	char first[KEY_MAX], second[KEY_MAX];
	double ms[MEASUREMENTS];

	if (dom_keys_together(comparison->client, fresh_key(comparison->prefixes[0], first),
		    fresh_key(comparison->prefixes[1], second))) {
		fputs("dombench: --first and --second are in the same shard\n", stderr);
		return 2;
	}
	for (unsigned i = 0; i < MEASUREMENTS; i++)
		histogram_init(&comparison->latencies[i]);
	const int code = measure_writes(comparison);
	if (code != 0)
		return code;
	for (unsigned i = 0; i < MEASUREMENTS; i++)
		ms[i] = (double)histogram_quantile(&comparison->latencies[i], 0.5) / 1000;
	printf("%-16s put %s %.1f ms   put %s %.1f ms   commit %.1f ms   ratio %.2f\n", region, comparison->prefixes[0],
		ms[PUT_FIRST], comparison->prefixes[1], ms[PUT_SECOND], ms[COMMIT],
		ms[COMMIT] / (ms[PUT_FIRST] > ms[PUT_SECOND] ? ms[PUT_FIRST] : ms[PUT_SECOND]));
	return 0;
}

int bench_commit(int argc, char **argv)
{
	static struct comparison comparison = { .rounds = 31 };
	struct run_flags run = RUN_FLAGS;
	const struct flag flags[] = {
		RUN_FLAGS_CONNECTION(run),
		FLAG_TEXT("first", &comparison.prefixes[0],
			"prefix whose keys are all in one shard, such as '{a}' (required)"),
		FLAG_TEXT("second", &comparison.prefixes[1], "the same for another shard (required)"),
		FLAG_NUMBER(
			"rounds", &comparison.rounds, 1, 1000000, "number of measurements of each write (default 31)"),
	};
	int code = flags_parse(argc, argv,
		"dombench commit: compare a two-shard commit with the slower shard's single write", flags,
		sizeof(flags) / sizeof(flags[0]));

	if (code != 0 || !run_flags_complete(&run))
		return code == -1 ? 0 : 2;
	if (comparison.prefixes[0] == NULL || comparison.prefixes[1] == NULL) {
		fputs("dombench: commit needs --first PREFIX and --second PREFIX\n", stderr);
		return 2;
	}
	code = load_connect(&run.load, NULL, &comparison.client);
	if (code != 0)
		return code;
	code = compare_writes(&comparison, run.load.region);
	dom_close(comparison.client);
	return code;
}
