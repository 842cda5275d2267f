/* dombench aliases: the cost of a lookup with a tenth of the aliases, and with all. Each lookup alternates with a get
 * of one key in the same policy, which cancels changes in the machine's speed. Needs the rules of aliases.yaml. */
#include <inttypes.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/hash.h"
#include "bench/bench.h"
#include "bench/run.h"

enum { IN_FLIGHT = 8, SAMPLES = 20001, NAME_SIZE = 48, SETTLE_S = 5, LOAD_TIMEOUT_MS = 60000, GROWTH_MAX_PERCENT = 20 };

static const dom_bytes reference = { "plain/reference", 15 };

static dom_bytes alias_of(uint64_t number, char out[NAME_SIZE])
{
	return (dom_bytes){ out, (size_t)snprintf(out, NAME_SIZE, "user%09" PRIu64 "@example.com", number) };
}

/* One transaction's aliases share a subject, which makes no difference to the index. */
static dom_bytes subject_of(uint64_t number, char out[NAME_SIZE])
{
	return (dom_bytes){ out, (size_t)snprintf(out, NAME_SIZE, "cust/%09" PRIu64, number / DOM_TXN_ALIASES_MAX) };
}

/* Frees the call. `value` is what it must have read, or NULL. */
static bool succeeds(dom_call *call, const dom_bytes *value)
{
	if (call == NULL)
		abort();
	const bool answered = dom_call_wait(call) == DOM_OK;
	const dom_bytes found = dom_call_value(call, 0);
	const bool good = answered && (value == NULL || bytes_equal(bytes_of(found.data, found.size),
								bytes_of(value->data, value->size)));

	if (!good)
		fprintf(stderr, "dombench: %s\n", answered ? "a read has the wrong value" : dom_call_message(call));
	dom_call_free(call);
	return good;
}

static dom_call *claim(dom_client *client, uint64_t first, uint64_t end)
{
	const dom_options options = { .size = sizeof(options), .timeout_ms = LOAD_TIMEOUT_MS };
	char alias[NAME_SIZE], subject[NAME_SIZE];
	dom_txn *txn = dom_txn_new(client);

	if (txn == NULL)
		return NULL;
	for (uint64_t number = first; number < end && number < first + DOM_TXN_ALIASES_MAX; number++)
		dom_txn_alias_set(txn, alias_of(number, alias), subject_of(number, subject));
	return dom_txn_commit(txn, &options);
}

static bool load_aliases(dom_client *client, uint64_t next, uint64_t end)
{
	dom_call *calls[IN_FLIGHT];
	bool good = true;

	for (uint64_t sent = 0, ended = 0; ended < sent || (good && next < end);) {
		for (; good && next < end && sent - ended < IN_FLIGHT; next += DOM_TXN_ALIASES_MAX)
			calls[sent++ % IN_FLIGHT] = claim(client, next, end);
		good = succeeds(calls[ended++ % IN_FLIGHT], NULL) && good;
	}
	return good;
}

static int compare_times(const void *a, const void *b)
{
	return (*(const double *)a > *(const double *)b) - (*(const double *)a < *(const double *)b);
}

/* Loads the aliases from `first` to `count`. Returns the median lookup divided by the median get; 0 after a failure. */
static double measure(dom_client *client, uint64_t first, uint64_t count)
{
	static double lookup_us[SAMPLES], get_us[SAMPLES];
	const size_t samples = count < SAMPLES ? count : SAMPLES, median = samples / 2;
	const uint64_t load_ns = clock_boot_ns();
	char alias[NAME_SIZE], name[NAME_SIZE];

	if (!load_aliases(client, first, count))
		return 0;
	const double load_s = (double)(clock_boot_ns() - load_ns) / 1e9;
	sleep(SETTLE_S);
	for (size_t i = 0; i < samples; i++) {
		const uint64_t number = hash64_seeded(bytes_of(&i, sizeof(i)), count) % count;
		const dom_bytes subject = subject_of(number, name);
		const uint64_t began_ns = clock_boot_ns();

		if (!succeeds(dom_alias_get(client, alias_of(number, alias), NULL), &subject))
			return 0;
		const uint64_t found_ns = clock_boot_ns();
		if (!succeeds(dom_get(client, reference, NULL), &reference))
			return 0;
		lookup_us[i] = (double)(found_ns - began_ns) / 1000;
		get_us[i] = (double)(clock_boot_ns() - found_ns) / 1000;
	}
	qsort(lookup_us, samples, sizeof(double), compare_times);
	qsort(get_us, samples, sizeof(double), compare_times);
	printf("%9" PRIu64 "%8.1f%15.0f%8.0f%12.0f\n", count, load_s, lookup_us[median], lookup_us[samples * 99 / 100],
		get_us[median]);
	fflush(stdout);
	return lookup_us[median] / get_us[median];
}

static bool compare_sizes(dom_client *client, uint64_t count)
{
	puts("  aliases  load s  lookup p50 us  p99 us  get p50 us");
	const double few =
		succeeds(dom_put(client, reference, reference, NULL), NULL) ? measure(client, 0, count / 10) : 0;
	const double many = few > 0 ? measure(client, count / 10, count) : 0;

	if (many <= 0)
		return false;
	const double growth = (many / few - 1) * 100;
	printf("relative to a get, a lookup changes by %+.1f%%, at most %d%% wanted: %s\n", growth, GROWTH_MAX_PERCENT,
		growth <= GROWTH_MAX_PERCENT ? "holds" : "MISSED");
	return growth <= GROWTH_MAX_PERCENT;
}

int bench_aliases(int argc, char **argv)
{
	struct run_flags run = RUN_FLAGS;
	uint64_t count = 1000000;
	const struct flag flags[] = {
		RUN_FLAGS_CONNECTION(run),
		FLAG_NUMBER("aliases", &count, 10, 1000000000, "the larger size (default 1000000)"),
	};
	dom_client *client;
	int code = flags_parse(argc, argv, "dombench aliases: compare lookups at a tenth of the aliases and at all",
		flags, sizeof(flags) / sizeof(flags[0]));

	if (code != 0 || !run_flags_complete(&run))
		return code == -1 ? 0 : 2;
	run.load.depth = (uint64_t)IN_FLIGHT * DOM_TXN_ALIASES_MAX;
	code = load_connect(&run.load, NULL, &client);
	if (code != 0)
		return code;
	code = compare_sizes(client, count) ? 0 : RUN_CHECK_FAILED;
	dom_close(client);
	return code;
}
