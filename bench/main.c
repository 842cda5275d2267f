/* bench/main.c: dombench, the load generator. One subcommand a file. */
#include <stdio.h>
#include <string.h>

#include "base/build_commit.h"
#include "base/man.h"
#include "base/text.h"
#include "bench/bench.h"
#include "bench/flags.h"

static const struct subcommand {
	const char *name, *arguments, *what;
	int (*run)(int argc, char **argv);
} subcommands[] = {
	{ "throughput", "[flags]", "measure throughput with a closed or open loop", bench_throughput },
	{ "ycsb", "a|b|c|d|e|f", "run the YCSB core workloads", bench_ycsb },
	{ "dataset", "STEP", "preload a data set, run a recorded load on it, or verify it", bench_dataset },
	{ "subjects", "[flags]", "compare a subject binding with a prefix binding", bench_subjects },
	{ "transfers", "[flags]", "measure two-key transactions per second", bench_transfers },
	{ "commit", "[flags]", "compare a two-shard commit with single writes", bench_commit },
	{ "hot", "[flags]", "increment two keys in optimistic transactions", bench_hot },
	{ "large", "[flags]", "stream a large value beside small operations", bench_large },
	{ "aliases", "[flags]", "compare alias lookups at two sizes of the index", bench_aliases },
	{ "feed", "[flags]", "consume a feed and measure its delay", bench_feed },
	{ "geo", "MAP", "measure client latency in every region of a map", bench_geo },
	{ "floors", "MAP", "compute the lowest possible latencies for a map", bench_floors },
	{ "peer", "etcd MAP", "run the geo benchmark against etcd", bench_peer },
	{ "compare", "DIR DIR", "compare two result directories", bench_compare },
};
enum { SUBCOMMANDS = sizeof(subcommands) / sizeof(subcommands[0]) };

static const char about[] = "load generator for Domicile";

static int usage(FILE *out)
{
	fprintf(out, "dombench: %s\n\n", about);
	for (size_t i = 0; i < SUBCOMMANDS; i++)
		fprintf(out, "  dombench %-11s %-12s %s\n", subcommands[i].name, subcommands[i].arguments,
			subcommands[i].what);
	fputs("  dombench version\n\n"
	      "Run a subcommand with --help to see its flags.\n",
		out);
	return out == stdout ? 0 : 2;
}

static int man(const char *page)
{
	char synopsis[1024];
	struct text lines;

	if (page == NULL) {
		puts("dombench.1");
		return 0;
	}
	man_begin(stdout, "dombench.1", about);
	man_section(stdout, "SYNOPSIS");
	text_init(&lines, synopsis, sizeof(synopsis));
	for (size_t i = 0; i < SUBCOMMANDS; i++) {
		const char *const words[] = { "dombench ", subcommands[i].name, " ", subcommands[i].arguments, "\n" };

		for (size_t word = 0; word < sizeof(words) / sizeof(words[0]); word++)
			text_add(&lines, words[word]);
	}
	man_literal(stdout, synopsis);
	man_section(stdout, "DESCRIPTION");
	for (size_t i = 0; i < SUBCOMMANDS; i++) {
		char name[32], *arguments[] = { name, FLAGS_PAGE, NULL };

		snprintf(name, sizeof(name), "%s", subcommands[i].name);
		man_part(stdout, name);
		if (subcommands[i].run(2, arguments) != 0)
			return 1;
	}
	man_section(stdout, "SEE ALSO");
	man_text(stdout, "`domctl`(1)");
	return 0;
}

int main(int argc, char **argv)
{
	for (size_t i = 0; argc >= 2 && i < SUBCOMMANDS; i++) {
		if (strcmp(argv[1], subcommands[i].name) == 0)
			return subcommands[i].run(argc - 1, argv + 1);
	}
	if (argc >= 2 && strcmp(argv[1], FLAGS_PAGE) == 0)
		return man(argv[2]);
	if (argc >= 2 && (strcmp(argv[1], "version") == 0 || strcmp(argv[1], "--version") == 0)) {
		printf("dombench %s (commit %s)\n", DOMICILE_VERSION, build_commit);
		return 0;
	}
	if (argc >= 2 && (strcmp(argv[1], "help") == 0 || strcmp(argv[1], "--help") == 0))
		return usage(stdout);
	if (argc >= 2)
		fprintf(stderr, "dombench: unknown subcommand '%s'\n", argv[1]);
	return usage(stderr);
}
