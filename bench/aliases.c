/* dombench aliases: the cost of a lookup in two clusters, one of which has a tenth of the other's aliases. Lookups
 * alternate between them, so changes in the machine's speed affect both alike. The first round starts with the caches
 * as the load left them. Needs the rules of aliases.yaml; bench-aliases starts the clusters. */
#include <inttypes.h>
#include <limits.h>
#include <time.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/hash.h"
#include "bench/bench.h"
#include "bench/run.h"

enum { IN_FLIGHT = 8, SAMPLES = 20001, ROUNDS = 3, NAME_SIZE = 48 };
enum { SETTLE_S = 5, LOAD_TIMEOUT_MS = 60000, GROWTH_MAX_PERCENT = 20 };
enum { SMALL, LARGE, CLUSTERS };

struct cluster {
	struct run_flags run;
	uint64_t aliases;
	uint64_t pid;	     /* Of the node that has the directory. */
	clockid_t cpu_clock; /* Of that process. */
	dom_client *client;
	double cpu_us; /* That the node used during the last round, for any purpose. */
	double lookup_us[SAMPLES];
};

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

static bool load_aliases(dom_client *client, uint64_t end)
{
	dom_call *calls[IN_FLIGHT];
	bool good = true;

	for (uint64_t next = 0, sent = 0, ended = 0; ended < sent || (good && next < end);) {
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

static double node_cpu_us(const struct cluster *cluster)
{
	struct timespec time;

	if (clock_gettime(cluster->cpu_clock, &time) != 0) {
		perror("dombench: cannot read the node's CPU time");
		exit(RUN_CHECK_FAILED);
	}
	return (double)time.tv_sec * 1e6 + (double)time.tv_nsec / 1000;
}

static bool look_up(struct cluster *cluster, unsigned round, size_t sample)
{
	const uint64_t number = hash64_seeded(bytes_of(&sample, sizeof(sample)), round) % cluster->aliases;
	char alias[NAME_SIZE], name[NAME_SIZE];
	const dom_bytes subject = subject_of(number, name);
	const uint64_t began_ns = clock_boot_ns();
	const bool found = succeeds(dom_alias_get(cluster->client, alias_of(number, alias), NULL), &subject);

	cluster->lookup_us[sample] = (double)(clock_boot_ns() - began_ns) / 1000;
	return found;
}

/* Leaves each cluster's times sorted. */
static bool measure(struct cluster clusters[CLUSTERS], unsigned round)
{
	for (struct cluster *at = clusters; at < clusters + CLUSTERS; at++)
		at->cpu_us = node_cpu_us(at);
	for (size_t sample = 0; sample < SAMPLES; sample++)
		if (!look_up(&clusters[SMALL], round, sample) || !look_up(&clusters[LARGE], round, sample))
			return false;
	for (struct cluster *at = clusters; at < clusters + CLUSTERS; at++) {
		at->cpu_us = node_cpu_us(at) - at->cpu_us;
		qsort(at->lookup_us, SAMPLES, sizeof(double), compare_times);
		printf("%5u%10" PRIu64 "%8.0f%8.0f%13.0f\n", round, at->aliases, at->lookup_us[SAMPLES / 2],
			at->lookup_us[SAMPLES * 99 / 100], at->cpu_us / SAMPLES);
	}
	return true;
}

static bool compare_sizes(struct cluster clusters[CLUSTERS])
{
	const struct cluster *small = &clusters[SMALL], *large = &clusters[LARGE];
	bool holds = true;

	if (!load_aliases(small->client, small->aliases) || !load_aliases(large->client, large->aliases))
		return false;
	sleep(SETTLE_S);
	puts("round   aliases  p50 us  p99 us  node CPU us");
	for (unsigned round = 1; round <= ROUNDS; round++) {
		if (!measure(clusters, round))
			return false;
		const double growth = (large->lookup_us[SAMPLES / 2] / small->lookup_us[SAMPLES / 2] - 1) * 100;

		printf("node CPU %+.1f%%; median %+.1f%%, at most %d%% wanted: %s\n",
			(large->cpu_us / small->cpu_us - 1) * 100, growth, GROWTH_MAX_PERCENT,
			growth <= GROWTH_MAX_PERCENT ? "holds" : "MISSED");
		fflush(stdout);
		holds = holds && growth <= GROWTH_MAX_PERCENT;
	}
	return holds;
}

/* Returns an exit code. */
static int connect_cluster(struct cluster *cluster)
{
	if (cluster->run.load.endpoints == NULL || cluster->run.load.certs == NULL || cluster->pid == 0 ||
		clock_getcpuclockid((pid_t)cluster->pid, &cluster->cpu_clock) != 0) {
		fputs("dombench: each cluster needs an endpoint, certificates and the pid of a running node; "
		      "run `make bench-aliases`\n",
			stderr);
		return 2;
	}
	cluster->run.load.depth = (uint64_t)IN_FLIGHT * DOM_TXN_ALIASES_MAX;
	return load_connect(&cluster->run.load, NULL, &cluster->client);
}

int bench_aliases(int argc, char **argv)
{
	static struct cluster clusters[CLUSTERS];
	struct cluster *small = &clusters[SMALL], *large = &clusters[LARGE];
	const struct flag flags[] = {
		RUN_FLAGS_CONNECTION(large->run),
		FLAG_NUMBER("pid", &large->pid, 1, INT_MAX, "process of the node that has the directory"),
		FLAG_NUMBER("aliases", &large->aliases, 10, 1000000000, "the larger size (default 1000000)"),
		FLAG_TEXT("small-endpoint", &small->run.load.endpoints, "--endpoint of the cluster that gets a tenth"),
		FLAG_TEXT("small-certs", &small->run.load.certs, "its --certs"),
		FLAG_NUMBER("small-pid", &small->pid, 1, INT_MAX, "its --pid"),
	};

	large->run = (struct run_flags)RUN_FLAGS;
	large->aliases = 1000000;
	int code = flags_parse(argc, argv, "dombench aliases: compare lookups at a tenth of the aliases and at all",
		flags, sizeof(flags) / sizeof(flags[0]));

	if (code != 0 || !run_flags_complete(&large->run))
		return code == -1 ? 0 : 2;
	small->run.load.region = large->run.load.region;
	small->aliases = large->aliases / 10;
	code = connect_cluster(small);
	if (code != 0)
		return code;
	code = connect_cluster(large);
	if (code == 0) {
		code = compare_sizes(clusters) ? 0 : RUN_CHECK_FAILED;
		dom_close(large->client);
	}
	dom_close(small->client);
	return code;
}
