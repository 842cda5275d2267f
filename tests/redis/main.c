/* tests/redis/main.c: does a server answer as redis-server does? Random scripts, and those of a file, are played to
 * both; the first difference of each command is shown with the shortest script that still has it.
 *
 *   differ [FLAG...] REFERENCE JUDGED [OTHER] addresses as in tests/redis/line.h; OTHER: another node of the judged
 *                                           cluster, for the second client of scripts
 *     --seed N --commands N --clients N       what is random follows from the seed
 *     --script N                              only this one of the seed's scripts
 *     --cases FILE                            scripts as in tests/redis/script.h, an empty line between them, first
 *     --lie COMMAND                           the judged server's answers are altered: is it found?
 *     --untagged                              keys have no hash tag, so commands span shards
 *     --valkey                                the reference is Valkey; see tests/redis/valkey.h
 *     --differences                           where answers may differ, and why
 *
 * Exit: 0 alike; 1 different; 2 usage, or a server is not to be reached. */
#include <assert.h>
#include <getopt.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/clock.h"
#include "tests/redis/expiry.h"
#include "tests/redis/grammar.h"
#include "tests/redis/shrink.h"
#include "tests/redis/valkey.h"

enum { CLIENTS_MAX = 64, SHOWN_MAX = 40, COMMAND_SIZE_MAX = 32, CASE_LINE_MAX = 1 << 16, ANSWER_SHOWN_MAX = 400 };

struct contest {
	const char *addresses[2][SIDES], *lie; /* as a player has them */
	bool valkey;
	uint64_t seed, commands;
	uint32_t first_script, last_script;
	_Atomic uint32_t next_script;
	_Atomic uint64_t played;
	atomic_bool unreachable;
	pthread_mutex_t lock; /* of what is shown */
	char shown[SHOWN_MAX][COMMAND_SIZE_MAX];
	size_t shown_count;
};

/* --- what is found ------------------------------------------------------------------------------------ */

static void print_answer(const char *who, struct bytes answer)
{
	size_t shown = answer.size < ANSWER_SHOWN_MAX ? answer.size : ANSWER_SHOWN_MAX;
	printf("    %s ", who);
	for (size_t i = 0; i < shown; i++) {
		unsigned char byte = ((const unsigned char *)answer.data)[i];
		if (byte == '\r' || byte == '\n')
			printf(byte == '\r' ? "\\r" : "\\n");
		else if (byte >= ' ' && byte <= '~' && byte != '\\')
			putchar(byte);
		else
			printf("\\x%02x", byte);
	}
	printf("%s\n", answer.size == 0	     ? "(nothing: closed, or silent for too long)"
		       : shown < answer.size ? "..."
					     : "");
}

/* True the first time. */
static bool to_be_shown(struct contest *contest, const struct step *step)
{
	char command[COMMAND_SIZE_MAX];
	snprintf(command, sizeof(command), "%.*s", (int)step->words[0].size, (const char *)step->words[0].data);
	pthread_mutex_lock(&contest->lock);
	bool is_new = contest->shown_count < SHOWN_MAX;
	for (size_t i = 0; i < contest->shown_count; i++)
		is_new &= strcmp(contest->shown[i], command) != 0;
	if (is_new)
		memcpy(contest->shown[contest->shown_count++], command, sizeof(command));
	pthread_mutex_unlock(&contest->lock);
	return is_new;
}

static void show(struct contest *contest, struct player *player, struct script *script, struct finding *finding,
	const char *name)
{
	if (to_be_shown(contest, &script->steps[finding->step])) {
		bool again = shrink(player, script, finding);
		pthread_mutex_lock(&contest->lock);
		printf("different: %s%s\n", name, again ? "" : "; it did not come again");
		script_print(script, stdout);
		print_answer("expected", finding->answers[REFERENCE]);
		print_answer("got     ", finding->answers[JUDGED]);
		printf("\n");
		fflush(stdout);
		pthread_mutex_unlock(&contest->lock);
	}
	finding_free(finding);
}

static void contest_play(struct contest *contest, struct player *player, struct script *script, const char *name)
{
	struct finding finding;
	enum outcome outcome = play(player, script, &finding);
	contest->played += script->count;
	if (outcome == DIFFERENT)
		show(contest, player, script, &finding, name);
	else if (outcome == UNREACHABLE)
		contest->unreachable = true;
}

/* --- random scripts ----------------------------------------------------------------------------------- */

static struct player *player_new(const struct contest *contest)
{
	struct player *player = calloc(1, sizeof(*player));
	assert(player);
	memcpy(player->addresses, contest->addresses, sizeof(player->addresses));
	player->lie = contest->lie;
	player->valkey = contest->valkey;
	return player;
}

static void *client_run(void *argument)
{
	struct contest *contest = argument;
	struct player *player = player_new(contest);
	struct script *script = malloc(sizeof(*script));
	struct prng root;
	assert(script);
	prng_seed(&root, contest->seed);
	while (!contest->unreachable && contest->played < contest->commands) {
		uint32_t number = contest->next_script++;
		if (number > contest->last_script)
			break;
		struct prng prng = prng_fork(&root, number);
		char name[80];
		grammar_script(&prng, script);
		snprintf(name, sizeof(name), "--seed %" PRIu64 " --script %" PRIu32, contest->seed, number);
		contest_play(contest, player, script, name);
	}
	free(script);
	free(player);
	return NULL;
}

/* --- scripts of a file -------------------------------------------------------------------------------- */

/* False: the file has a mistake, which is told. */
static bool play_cases(struct contest *contest, const char *path)
{
	FILE *file = fopen(path, "r");
	if (file == NULL) {
		perror(path);
		return false;
	}
	struct player *player = player_new(contest);
	struct script *script = calloc(1, sizeof(*script));
	char *line = NULL, name[256];
	size_t capacity = 0;
	ssize_t size;
	unsigned line_number = 0;
	bool right = true;
	assert(script);
	do {
		size = getline(&line, &capacity, file);
		line_number++;
		if (size > 0 && line[size - 1] == '\n')
			line[size - 1] = '\0';
		if (size > 0 && *line != '\0') {
			if (*line != '#' && !script_add(script, line)) {
				fprintf(stderr, "%s:%u: no command\n", path, line_number);
				right = false;
			}
			continue;
		}
		snprintf(name, sizeof(name), "%s, the lines before %u", path, line_number);
		if (script->count > 0)
			contest_play(contest, player, script, name);
		script->count = script->room_used = 0;
		script->pipeline = 1;
	} while (size >= 0 && right);
	free(line);
	free(script);
	free(player);
	fclose(file);
	return right;
}

/* --- the command line --------------------------------------------------------------------------------- */

static int usage(void)
{
	fprintf(stderr, "usage: see the head of tests/redis/main.c\n");
	return 2;
}

int main(int argc, char **argv)
{
	static const struct option flags[] = { { "seed", required_argument, NULL, 's' },
		{ "commands", required_argument, NULL, 'c' }, { "clients", required_argument, NULL, 'n' },
		{ "script", required_argument, NULL, 'o' }, { "cases", required_argument, NULL, 'f' },
		{ "lie", required_argument, NULL, 'l' }, { "differences", no_argument, NULL, 'd' },
		{ "untagged", no_argument, NULL, 'u' }, { "valkey", no_argument, NULL, 'v' }, { 0 } };
	static struct contest contest = {
		.seed = 1, .commands = 200000, .last_script = UINT32_MAX / 4, .lock = PTHREAD_MUTEX_INITIALIZER
	};
	const char *cases = NULL;
	size_t clients = 16;
	for (int flag; (flag = getopt_long(argc, argv, "", flags, NULL)) != -1;) {
		uint64_t number = optarg ? strtoull(optarg, NULL, 10) : 0;
		switch (flag) {
		case 's':
			contest.seed = number;
			break;
		case 'c':
			contest.commands = number;
			break;
		case 'n':
			clients = number >= 1 && number <= CLIENTS_MAX ? number : clients;
			break;
		case 'o':
			contest.first_script = contest.last_script = (uint32_t)number;
			break;
		case 'f':
			cases = optarg;
			break;
		case 'l':
			contest.lie = optarg;
			break;
		case 'u':
			script_use_untagged_keys();
			break;
		case 'v':
			contest.valkey = true;
			break;
		case 'd':
			for (size_t i = 0; i < difference_count; i++)
				printf("%-12s %s\n", differences[i].command, differences[i].reason);
			valkey_changes_print(stdout);
			return 0;
		default:
			return usage();
		}
	}
	if (argc - optind < SIDES || argc - optind > SIDES + 1)
		return usage();
	contest.addresses[0][REFERENCE] = contest.addresses[1][REFERENCE] = argv[optind];
	contest.addresses[0][JUDGED] = argv[optind + 1];
	contest.addresses[1][JUDGED] = argv[argc - 1];
	contest.next_script = contest.first_script;

	uint64_t began_ns = clock_boot_ns();
	if (cases && !play_cases(&contest, cases))
		return 2;
	contest.commands += contest.played; /* those of the file are not random */
	pthread_t threads[CLIENTS_MAX];
	for (size_t i = 0; i < clients; i++)
		if (pthread_create(&threads[i], NULL, client_run, &contest) != 0)
			abort();
	for (size_t i = 0; i < clients; i++)
		pthread_join(threads[i], NULL);
	if (contest.unreachable) {
		fprintf(stderr, "differ: a server is not to be reached\n");
		return 2;
	}
	bool right = expiry_check(argv[optind]) && expiry_check(argv[optind + 1]);
	printf("seed %" PRIu64 ": %" PRIu64 " commands in %.1f s, %zu commands differ\n", contest.seed,
		(uint64_t)contest.played, (double)(clock_boot_ns() - began_ns) / 1e9, contest.shown_count);
	return !right || contest.shown_count > 0;
}
