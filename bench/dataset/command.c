/* The command line of `dombench dataset`, and the file that carries the preloaded versions between its steps. */
#include <limits.h>
#include <string.h>

#include "bench/bench.h"
#include "bench/dataset/dataset.h"
#include "bench/run.h"

static const char about[] = "dombench dataset preload|load|verify: write keys with incompressible 512-byte values,\n"
			    "run a recorded open-loop load on them until SIGTERM, and check the keys and the history.\n"
			    "With --subjects, the steps move and wait also exist";

static int transfer_versions(struct dataset *dataset, bool save)
{
	const size_t count = dataset->keys / dataset_batch_size(dataset);
	char path[PATH_MAX];
	snprintf(path, sizeof(path), "%s/versions", dataset->history);
	FILE *file = fopen(path, save ? "w" : "r");
	if (file != NULL) {
		bool whole =
			save ? fwrite(dataset->versions, sizeof(uint64_t), count, file) == count
			     : fread(dataset->versions, sizeof(uint64_t), count, file) == count && getc(file) == EOF;
		if (fclose(file) == 0 && whole)
			return 0;
	}
	fprintf(stderr, "dombench: cannot %s %s; %s\n", save ? "write" : "read", path,
		save ? "--history must be a writable directory" : "run preload with the same --keys and --history");
	return DOM_INVALID;
}

static int run_step(const char *step, struct dataset *dataset, struct load_settings *settings, uint64_t writer,
	uint64_t stride, const char *to)
{
	const bool preload = strcmp(step, "preload") == 0;
	dom_client *client;
	int code = transfer_versions(dataset, preload); /* Before a preload, this checks the directory. */
	if (code != 0)
		return code;
	if (strcmp(step, "load") == 0)
		return dataset_load(dataset, settings, writer);
	code = load_connect(settings, NULL, &client);
	if (code != 0)
		return code;
	if (to != NULL)
		code = dataset_move(dataset, client, to, strcmp(step, "wait") == 0);
	else
		code = preload ? dataset_preload(dataset, client) : dataset_verify(dataset, client, stride);
	dom_close(client);
	return code == 0 && preload ? transfer_versions(dataset, true) : code;
}

static bool arguments_valid(const char *step, const struct dataset *dataset, const char *to)
{
	const bool moves = strcmp(step, "move") == 0 || strcmp(step, "wait") == 0;
	if (moves != (to != NULL) || (moves && !dataset->subjects))
		fputs("dombench: the steps move and wait, and only these, need --to POLICY and --subjects\n", stderr);
	else if (!moves && strcmp(step, "preload") != 0 && strcmp(step, "load") != 0 && strcmp(step, "verify") != 0)
		fputs("dombench: dataset takes one step: preload, load, move, wait or verify\n", stderr);
	else if (dataset->history == NULL)
		fputs("dombench: --history DIR is required\n", stderr);
	else if (dataset->keys % DATASET_BLOCK_KEYS != 0)
		fprintf(stderr, "dombench: --keys: %" PRIu64 " is not a multiple of 1000\n", dataset->keys);
	else if (strlen(dataset->prefix) > DATASET_PREFIX_MAX || strchr(dataset->prefix, '{') != NULL)
		fprintf(stderr, "dombench: --prefix: '%s' must have at most 64 bytes and no '{'\n", dataset->prefix);
	else
		return true;
	return false;
}

int bench_dataset(int argc, char **argv)
{
	struct run_flags run = RUN_FLAGS;
	struct load_settings *load = &run.load;
	struct dataset dataset = { .prefix = "data/", .keys = 200000 };
	uint64_t writer = 1, stride = 1;
	const char *to = NULL;
	const struct flag flags[] = {
		FLAG_TEXT("endpoint", &load->endpoints, "seed nodes as HOST:PORT[,...] (default DOMCTL_ENDPOINT)"),
		FLAG_TEXT("certs", &load->certs, "certificate directory (default DOMCTL_CERTS)"),
		FLAG_TEXT("as-region", &load->region, "connect with client-REGION.crt (default DOMCTL_AS_REGION)"),
		FLAG_TEXT("history", &dataset.history, "directory shared by the steps (required)"),
		FLAG_TEXT("prefix", &dataset.prefix, "key prefix (default data/)"),
		FLAG_NUMBER("keys", &dataset.keys, DATASET_BLOCK_KEYS, 1000000000,
			"number of keys, a multiple of 1000 (default 200000)"),
		FLAG_NUMBER("rate", &load->rate, 1, 1000000, "load: operations per second (default 1000)"),
		FLAG_NUMBER("seconds", &load->seconds, 1, 86400, "load: time limit in seconds (default 86400)"),
		FLAG_MS("timeout", &load->timeout_ms, "load: timeout per operation (default 10s)"),
		FLAG_NUMBER(
			"writer", &writer, 1, DATASET_WRITERS_MAX, "load: a number unique to this load (default 1)"),
		FLAG_ON("subjects", &dataset.subjects, "each key is a subject; the binding needs a default home"),
		FLAG_TEXT("to", &to, "move, wait: the subjects' new home"),
		FLAG_NUMBER("stride", &stride, 1, 1000000, "verify: scan one in N blocks of 1000 keys (default 1)"),
	};
	load->connections = 4;
	load->depth = LOAD_DEPTH_MAX;
	load->rate = 1000;
	load->seconds = 86400;
	load->warmup = 0;
	load->quiet = true;
	int count = flags_parse(argc, argv, about, flags, sizeof(flags) / sizeof(flags[0]));
	if (count < 0)
		return count == -1 ? 0 : 2;
	if (!arguments_valid(count == 1 ? argv[1] : "", &dataset, to) || !run_flags_complete(&run))
		return 2;
	dataset.versions = calloc(dataset.keys / dataset_batch_size(&dataset), sizeof(*dataset.versions));
	if (dataset.versions == NULL)
		return DOM_NO_MEMORY;
	int code = run_step(argv[1], &dataset, load, writer, stride, to);
	free(dataset.versions);
	return code;
}
