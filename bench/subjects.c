/* dombench subjects: what a subject binding costs compared with a prefix binding to the same policy. The two are
 * measured in alternation, so that a change in the machine's speed affects both. Prints medians as JSON. */
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "bench/bench.h"
#include "bench/run.h"

enum { SAMPLES = 101, BURST = 1000, BURST_ROUNDS = 201, KEY_MAX = 160 };

enum action { ACTION_GET, ACTION_PUT, ACTION_SET_HOME };

struct probe {
	const char *plain, *subjects; /* The prefixes of the two bindings. */
	const char *home;	      /* The policy of `plain`, and a home of `subjects`. */
	dom_client *client;
	dom_client *cold; /* Connected like `client`, but with an empty subject cache. */
	bool failed;
};

static const char about[] = "dombench subjects: compare operations under a subject binding with a prefix binding";

static dom_call *start(
	const struct probe *probe, dom_client *client, enum action action, const char *prefix, uint64_t id)
{
	static const char value[128];
	dom_options options = DOM_OPTIONS;
	char text[KEY_MAX];
	const int size = snprintf(
		text, sizeof(text), "%.100sprobe%07" PRIu64 "%s", prefix, id, action == ACTION_SET_HOME ? "" : "/name");
	const dom_bytes key = { text, (size_t)size };

	if (action == ACTION_SET_HOME)
		return dom_subject_set(client, key, probe->home, NULL);
	if (action == ACTION_GET)
		return dom_get(client, key, NULL);
	options.home = prefix == probe->subjects ? probe->home : NULL;
	return dom_put(client, key, (dom_bytes){ value, sizeof(value) }, &options);
}

/* Microseconds for `count` concurrent operations, on the IDs from `first`. */
static double measure(
	struct probe *probe, dom_client *client, enum action action, const char *prefix, uint64_t first, unsigned count)
{
	dom_call *calls[BURST];
	const uint64_t begin_ns = clock_boot_ns();

	for (unsigned i = 0; i < count; i++)
		if ((calls[i] = start(probe, client, action, prefix, first + i)) == NULL)
			abort();
	for (unsigned i = 0; i < count; i++) {
		if (dom_call_wait(calls[i]) != DOM_OK && !probe->failed) {
			fprintf(stderr, "dombench: %s: %s\n", prefix, dom_call_message(calls[i]));
			probe->failed = true;
		}
		dom_call_free(calls[i]);
	}
	return (double)(clock_boot_ns() - begin_ns) / 1000;
}

static int compare_doubles(const void *a, const void *b)
{
	const double x = *(const double *)a, y = *(const double *)b;

	return (x > y) - (x < y);
}

static void put_median(json_t *result, const char *name, double *samples, size_t count)
{
	qsort(samples, count, sizeof(*samples), compare_doubles);
	json_object_set_new(result, name, json_real(samples[count / 2]));
}

/* The median of the time under the subject binding divided by the time under the prefix binding. */
static void compare_cached(struct probe *probe, json_t *result, const char *name, enum action action, unsigned count)
{
	const unsigned rounds = count == 1 ? BURST : BURST_ROUNDS;
	double ratios[BURST];

	for (unsigned round = 0; round < rounds && !probe->failed; round++) {
		const char *const prefixes[] = { probe->plain, probe->subjects };
		double us[2];

		for (unsigned turn = 0; turn < 2; turn++) {
			const unsigned side = (round + turn) % 2;

			us[side] = measure(probe, probe->client, action, prefixes[side], count == 1 ? round : 0, count);
		}
		ratios[round] = us[1] / us[0];
	}
	if (!probe->failed)
		put_median(result, name, ratios, rounds);
}

static void measure_first_uses(struct probe *probe, json_t *result)
{
	enum { CACHED_GET, UNCACHED_GET, PUT, SET_HOME, FIRST_PUT, CREATING_PUT, FIGURES };
	static const char *const names[] = { "get_us", "uncached_get_us", "put_us", "set_home_us", "first_put_us",
		"creating_put_us" };
	double us[FIGURES][SAMPLES];

	/* This opens the connections. A burst would distort the round trips by which the client chooses replicas. */
	for (unsigned i = SAMPLES; i < BURST; i++)
		measure(probe, probe->cold, ACTION_GET, probe->subjects, i, 1);
	for (unsigned i = 0; i < SAMPLES; i++) {
		us[UNCACHED_GET][i] = measure(probe, probe->cold, ACTION_GET, probe->subjects, i, 1);
		us[CACHED_GET][i] = measure(probe, probe->client, ACTION_GET, probe->subjects, i, 1);
	}
	for (unsigned i = 0; i < SAMPLES && !probe->failed; i++) {
		us[PUT][i] = measure(probe, probe->client, ACTION_PUT, probe->subjects, i, 1);
		us[SET_HOME][i] = measure(probe, probe->cold, ACTION_SET_HOME, probe->subjects, BURST + i, 1);
		us[CREATING_PUT][i] = measure(probe, probe->client, ACTION_PUT, probe->subjects, 2 * BURST + i, 1);
		us[FIRST_PUT][i] = measure(probe, probe->client, ACTION_PUT, probe->subjects, BURST + i, 1);
	}
	for (unsigned figure = 0; figure < FIGURES && !probe->failed; figure++)
		put_median(result, names[figure], us[figure], SAMPLES);
}

static int run_probe(struct probe *probe)
{
	json_t *result = json_object();

	measure(probe, probe->client, ACTION_PUT, probe->plain, 0, BURST);
	measure(probe, probe->client, ACTION_PUT, probe->subjects, 0, BURST);
	compare_cached(probe, result, "get_ratio", ACTION_GET, 1);
	compare_cached(probe, result, "put_ratio", ACTION_PUT, 1);
	compare_cached(probe, result, "get_burst_ratio", ACTION_GET, BURST);
	compare_cached(probe, result, "put_burst_ratio", ACTION_PUT, BURST);
	measure_first_uses(probe, result);
	const bool printed = !probe->failed && json_dumpf(result, stdout, JSON_COMPACT) == 0 && puts("") >= 0;
	json_decref(result);
	return printed ? 0 : RUN_CHECK_FAILED;
}

int bench_subjects(int argc, char **argv)
{
	struct run_flags run = RUN_FLAGS;
	struct probe probe = { .plain = "plain/", .subjects = "cust/" };
	const struct flag flags[] = {
		FLAG_TEXT("endpoint", &run.load.endpoints, "seed nodes as HOST:PORT[,...] (default DOMCTL_ENDPOINT)"),
		FLAG_TEXT("certs", &run.load.certs, "certificate directory (default DOMCTL_CERTS)"),
		FLAG_TEXT("as-region", &run.load.region, "connect with client-REGION.crt (default DOMCTL_AS_REGION)"),
		FLAG_TEXT("plain", &probe.plain, "prefix that is bound to the policy (default plain/)"),
		FLAG_TEXT("subjects", &probe.subjects, "prefix of a subject binding by segment (default cust/)"),
		FLAG_TEXT("home", &probe.home, "the policy (required)"),
	};
	const int count = flags_parse(argc, argv, about, flags, sizeof(flags) / sizeof(flags[0]));

	if (count < 0)
		return count == -1 ? 0 : 2;
	if (count > 0 || probe.home == NULL) {
		fputs("dombench: subjects needs --home POLICY and takes no arguments\n", stderr);
		return 2;
	}
	if (!run_flags_complete(&run))
		return 2;
	run.load.depth = BURST;
	int code = load_connect(&run.load, NULL, &probe.client);
	if (code != 0)
		return code;
	code = load_connect(&run.load, NULL, &probe.cold);
	if (code == 0) {
		code = run_probe(&probe);
		dom_close(probe.cold);
	}
	dom_close(probe.client);
	return code;
}
