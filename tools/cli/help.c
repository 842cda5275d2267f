/* tools/help.c: see tools/help.h. */
#include "tools/cli/help.h"

#include <string.h>

#include "base/build_commit.h"
#include "base/text.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"

enum { USAGE_SIZE = 256 };

const char help_usage[] = "domctl [global flags] NOUN VERB [ARGUMENT...] [flags]";
const char help_grammar[] =
	"Flags can appear anywhere before `--`. Results go to standard output, messages to standard\n"
	"error. Each global flag has an environment variable: `--as-region` is `DOMCTL_AS_REGION`.";

void command_usage(const struct command *command, char *out, size_t size)
{
	snprintf(out, size, "domctl %s%s%s%s%s%s", command->noun, command->verb == NULL ? "" : " ",
		command->verb == NULL ? "" : command->verb, command->arguments == NULL ? "" : " ",
		command->arguments == NULL ? "" : command->arguments, command->flags == NULL ? "" : " [flags]");
}

void flag_usage(const struct flag *flag, char *out, size_t size)
{
	char letter[8] = "";

	if (flag->letter)
		snprintf(letter, sizeof(letter), "-%c, ", flag->letter);
	snprintf(out, size, "%s--%s%s%s", letter, flag->name, flag->value == NULL ? "" : " ",
		flag->value == NULL ? "" : flag->value);
}

static void flag_lines(FILE *out, const struct flag *const *flags)
{
	for (size_t i = 0; flags != NULL && flags[i] != NULL; i++) {
		char usage[USAGE_SIZE];
		int indent = flags[i]->letter ? 2 : 6; /* without a letter: below those that have one */

		flag_usage(flags[i], usage, sizeof(usage));
		if (strlen(usage) + (size_t)indent <= 38)
			fprintf(out, "%*s%-*s  %s\n", indent, "", 38 - indent, usage, flags[i]->help);
		else
			fprintf(out, "%*s%s\n%40s%s\n", indent, "", usage, "", flags[i]->help);
	}
}

static int help_command(FILE *out, const struct command *command)
{
	char usage[USAGE_SIZE];

	command_usage(command, usage, sizeof(usage));
	fprintf(out, "%s\n\n  %s\n", command->summary, usage);
	if (command->detail != NULL)
		fprintf(out, "\n%s\n", command->detail);
	if (command->flags != NULL) {
		fprintf(out, "\n%sFlags%s\n", paint(out, PAINT_HEAD), paint(out, PAINT_OFF));
		flag_lines(out, command->flags);
	}
	fprintf(out, "\n%sGlobal flags%s\n", paint(out, PAINT_HEAD), paint(out, PAINT_OFF));
	flag_lines(out, global_flags);
	fprintf(out, "\n%sExample%s\n  %s\n", paint(out, PAINT_HEAD), paint(out, PAINT_OFF), command->example);
	return EXIT_OK;
}

static void summary_line(FILE *out, const struct command *command, bool with_noun)
{
	char left[64];

	snprintf(left, sizeof(left), "%s%s%s", with_noun ? command->noun : "",
		with_noun && command->verb != NULL ? " " : "", command->verb == NULL ? "" : command->verb);
	fprintf(out, "  %-20s  %s\n", left, command->summary);
}

int help_print(FILE *out, const struct command *command, const char *noun)
{
	if (command != NULL)
		return help_command(out, command);
	if (noun == NULL)
		fprintf(out, "%s\n\n", help_usage);
	else
		fprintf(out, "%s\n\n", noun_summary(noun));
	for (size_t i = 0; i < command_total(); i++) {
		if (!command_at(i)->hidden && (noun == NULL || strcmp(command_at(i)->noun, noun) == 0))
			summary_line(out, command_at(i), true);
	}
	if (noun == NULL) {
		fprintf(out,
			"\n%sGlobal flags%s   (or environment variables: DOMCTL_ENDPOINT, DOMCTL_AS_REGION, ...)\n",
			paint(out, PAINT_HEAD), paint(out, PAINT_OFF));
		flag_lines(out, global_flags);
		fprintf(out,
			"\nTopics: exit-codes, errors, formats.   `domctl help key put`, `domctl help DOM-R003`.\n");
	}
	return EXIT_OK;
}

static const struct topic {
	const char *name, *text;
} topics[] = {
	{ "exit-codes", " 0  ok                             9  too large\n"
			" 1  not found                     10  invalid\n"
			" 2  usage                         11  cannot connect, TLS, denied\n"
			" 3  residency refused             12  needs confirmation\n"
			" 4  policy mismatch               13  closed\n"
			" 5  quorum unavailable            14  check failed\n"
			" 6  unknown outcome               15  partial\n"
			" 7  timed out                     16  conflict\n"
			" 8  busy                          19  access denied\n"
			"                                  20  feed consumer replaced\n"
			"                                  21  out of bounds\n"
			"                                  22  legal hold or retention\n"
			"                                 125  internal error\n" },
	{ "formats", "-o table    human-readable; no colour in a pipe\n"
		     "-o wide     with more columns\n"
		     "-o json     {\"kind\":...,\"v\":1,\"cluster\":...,\"as_of\":...,\"items\":[...]}; fields are "
		     "only ever added\n"
		     "-o jsonl    one item per line\n"
		     "-o name     names or ids only, as with -q\n\n"
		     "IDs are strings in JSON because they may exceed 2^53. Keys and values are bytes: \\xNN by "
		     "default, --key-format and\n"
		     "--value-format choose utf8, hex or base64; JSON always has key_b64 and value_b64 too. As an "
		     "argument, `-`\n"
		     "reads standard input and @FILE a file, byte for byte. docs/schema/ has a JSON schema for each "
		     "kind.\n" },
};

const char *help_topic_text(const char *name)
{
	for (size_t i = 0; i < sizeof(topics) / sizeof(topics[0]); i++) {
		if (strcmp(topics[i].name, name) == 0)
			return topics[i].text;
	}
	return NULL;
}

static int help_topic(const struct invocation *invocation, const char *word)
{
	const char *candidates[2 + 64];
	size_t count = 0;
	const struct error_code *error = error_code_find(word);
	char cure[128] = "see `domctl help`";

	if (error != NULL) {
		printf("%s  %s   (exit %d)\n\n%s\n", error->code, error->title, error->exit, error->text);
		return EXIT_OK;
	}
	if (strcmp(word, "errors") == 0) {
		for (size_t i = 0; i < error_code_count; i++)
			printf("%s  exit %3d  %s\n", error_codes[i].code, error_codes[i].exit, error_codes[i].title);
		return EXIT_OK;
	}
	for (size_t i = 0; i < sizeof(topics) / sizeof(topics[0]); i++) {
		if (strcmp(topics[i].name, word) == 0) {
			fputs(topics[i].text, stdout);
			return EXIT_OK;
		}
		candidates[count++] = topics[i].name;
	}
	for (size_t i = 0; i < error_code_count && count < sizeof(candidates) / sizeof(candidates[0]); i++)
		candidates[count++] = error_codes[i].code;
	if (strlen(word) <= TEXT_WORD_MAX && text_nearest(word, candidates, count) != NULL)
		snprintf(cure, sizeof(cure), "did you mean `domctl help %s`?", text_nearest(word, candidates, count));
	return fail(invocation, "DOM-U001", "no such topic, command or code", cure, "'%s' is not known", word);
}

int run_help(const struct invocation *invocation)
{
	const char *noun = invocation->argument_count > 0 ? invocation->arguments[0] : NULL;
	const char *verb = invocation->argument_count > 1 ? invocation->arguments[1] : NULL;

	if (noun == NULL)
		return help_print(stdout, NULL, NULL);
	if (!command_noun_known(noun))
		return help_topic(invocation, noun);
	if (verb != NULL && command_find(noun, verb) == NULL)
		return fail(invocation, "DOM-U001", "unknown subcommand", "see `domctl help`",
			"%s has no subcommand '%s'", noun, verb);
	return help_print(stdout, command_find(noun, verb), noun);
}

int run_version(const struct invocation *invocation)
{
	json_t *items = json_array(), *item = json_object();
	unsigned library = dom_version();
	char text[32];

	snprintf(text, sizeof(text), "%u.%u.%u", library >> 16, library >> 8 & 0xff, library & 0xff);
	set(item, "domctl", json_string(DOMICILE_VERSION));
	set(item, "library", json_string(text));
	set(item, "commit", json_string(build_commit));
	json_array_append_new(items, item);
	if (!output_machine(invocation, "Version", NULL, items, "domctl"))
		printf("domctl %s   libdomicile %s   (commit %s)\n", DOMICILE_VERSION, text, build_commit);
	json_decref(items);
	return EXIT_OK;
}
