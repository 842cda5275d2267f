/* domctl subject hold, release and holds. Each ends by printing the subject's holds. */
#include "base/units.h"
#include "client/subject/subject.h"
#include "policy/field.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/subject/command.h"
#include "tools/transfer/timestamp.h"

/* On success, the caller owns *item. */
static int read_holds(struct subject_command *command, json_t **item)
{
	const int code = subject_command_finish(
		command, dom_subject_holds(command->session.client, subject_command_name(command), NULL), false);

	if (code != EXIT_OK)
		return code;
	const dom_bytes document = dom_call_value(command->call, 0);

	*item = json_loadb(document.data, document.size, 0, NULL);
	if (*item == NULL)
		return fail(command->invocation, "DOM-X001", "out of memory", NULL, NULL);
	set_bytes(*item, "subject", form_of(command->invocation, "key-format"), owned(&command->name));
	return EXIT_OK;
}

static void print_retention(const struct policy *home)
{
	char period[UNITS_TEXT_MAX];
	struct text text;

	text_init(&text, period, sizeof(period));
	field_write(field_with_flag(FIELD_FLAG_RETAIN), home, &text);
	printf("policy %s retains each key for %s after it was written\n", home->name, period);
}

/* `retaining` is the subject's home if that retains keys, and otherwise NULL. */
static void print_tables(const json_t *item, const struct policy *retaining)
{
	static const struct column hold_columns[] = { { .title = "ID", .field = "id" },
		{ .title = "PLACED", .field = "placed" }, { .title = "UNTIL", .field = "until" },
		{ .title = "PRESERVE", .field = "preserve" }, { .title = "AUTHOR", .field = "author" },
		{ .title = "REASON", .field = "reason" }, { 0 } };
	static const struct column erasure_columns[] = { { .title = "DEFERRED ERASURE", .field = "name" },
		{ .title = "KIND", .field = "kind" }, { .title = "REQUESTED", .field = "requested" },
		{ .title = "RETAINED UNTIL", .field = "retained_until" }, { 0 } };
	const json_t *holds = json_object_get(item, "holds"), *erasures = json_object_get(item, "deferred_erasures");

	if (json_array_size(holds) > 0)
		output_table(stdout, holds, hold_columns, false);
	else
		puts(json_array_size(erasures) > 0 && retaining == NULL
				? "no holds; the cluster is running the deferred erasures"
				: "no holds");
	if (retaining != NULL)
		print_retention(retaining);
	if (json_array_size(erasures) > 0) {
		putchar('\n');
		output_table(stdout, erasures, erasure_columns, false);
	}
}

static int report(struct subject_command *command)
{
	json_t *item = NULL;
	int code = subject_command_finish(
		command, client_find_subject(command->session.client, subject_command_name(command), NULL), true);
	const struct policy *home =
		code == EXIT_OK ? map_policy_by_name(command->session.map, dom_call_home(command->call, 0)) : NULL;

	if (code == EXIT_OK)
		code = read_holds(command, &item);
	if (code != EXIT_OK)
		return code;
	json_t *items = json_pack("[o]", item);

	set(item, "retain_s", json_integer(home != NULL ? home->retain_s : 0));
	if (!output_machine(command->invocation, "SubjectHolds", session_cluster(&command->session), items, "subject"))
		print_tables(item, home != NULL && home->retain_s != 0 ? home : NULL);
	json_decref(items);
	return EXIT_OK;
}

static int report_dry_run(struct subject_command *command)
{
	if (command->invocation->output == OUTPUT_TABLE)
		puts("dry run; the holds stay as they are:");
	return report(command);
}

/* A misspelt name must not look like a subject without holds. */
static int check_exists(struct subject_command *command)
{
	return subject_command_finish(
		command, client_find_subject(command->session.client, subject_command_name(command), NULL), false);
}

int run_subject_holds(const struct invocation *invocation)
{
	struct subject_command command;
	int code = subject_command_begin(&command, invocation, "cannot list the subject's holds");

	if (code == EXIT_OK)
		code = check_exists(&command);
	return subject_command_end(&command, code == EXIT_OK ? report(&command) : code);
}

static int place(struct subject_command *command, int64_t until_ms)
{
	const struct invocation *invocation = command->invocation;
	const int code = subject_command_finish(command,
		dom_subject_hold(command->session.client, subject_command_name(command),
			flag_text(invocation, "reason"), flag_given(invocation, "preserve") ? DOM_HOLD_PRESERVE : 0,
			until_ms, NULL),
		false);

	command->failure = "the hold is placed, but cannot be listed";
	return code == EXIT_OK ? report(command) : code;
}

int run_subject_hold(const struct invocation *invocation)
{
	static const char failure[] = "the hold was not placed";
	const char *until = flag_text(invocation, "until");
	struct subject_command command;
	int64_t until_ms = 0;

	if (!flag_given(invocation, "reason"))
		return fail(invocation, "DOM-U003", failure, "add --reason TEXT", "a hold needs a reason");
	if (until != NULL && (!timestamp_parse(until, &until_ms) || until_ms <= 0))
		return fail(invocation, "DOM-U003", failure, "write it like 2030-01-31T00:00:00Z",
			"--until is not a time with a time zone");
	int code = subject_command_begin(&command, invocation, failure);

	if (code == EXIT_OK)
		code = check_exists(&command);
	if (code == EXIT_OK)
		code = invocation->dry_run ? report_dry_run(&command) : place(&command, until_ms);
	return subject_command_end(&command, code);
}

/* The hold that --id names, or else the only one. */
static int choose_hold(struct subject_command *command, uint64_t *id)
{
	const bool named = flag_given(command->invocation, "id");
	json_t *item = NULL;
	const int code = read_holds(command, &item);
	const json_t *holds = json_object_get(item, "holds");
	size_t matches = 0;

	for (size_t i = 0; i < json_array_size(holds); i++) {
		const uint64_t found = (uint64_t)json_integer_value(json_object_get(json_array_get(holds, i), "id"));

		if (named && found != flag_number(command->invocation, "id", 0))
			continue;
		*id = found;
		matches++;
	}
	json_decref(item);
	if (code != EXIT_OK || matches == 1)
		return code;
	if (matches == 0)
		return fail(command->invocation, "DOM-K001", command->failure, "see `domctl subject holds`",
			named ? "the subject has no hold with this ID" : "the subject has no hold");
	return fail(command->invocation, "DOM-U003", command->failure,
		"choose one with --id; see `domctl subject holds`", "the subject has %zu holds", matches);
}

/* If the hold has ended since it was chosen, that is no failure. */
static int release(struct subject_command *command, uint64_t id)
{
	const int code = subject_command_finish(
		command, dom_subject_release(command->session.client, subject_command_name(command), id, NULL), true);

	command->failure = "the hold is released, but the others cannot be listed";
	return code == EXIT_OK ? report(command) : code;
}

int run_subject_release(const struct invocation *invocation)
{
	struct subject_command command;
	uint64_t id = 0;
	int code = subject_command_begin(&command, invocation, "no hold was released");

	if (code == EXIT_OK)
		code = choose_hold(&command, &id);
	if (code == EXIT_OK)
		code = invocation->dry_run ? report_dry_run(&command) : release(&command, id);
	return subject_command_end(&command, code);
}
