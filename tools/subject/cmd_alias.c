/* domctl alias set, get, delete and list. They act as a client. */
#include <stdlib.h>

#include "client/view/subjects.h"
#include "policy/map/subject.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"
#include "tools/keys/freshness.h"
#include "wire/message.h"

struct alias_command {
	const struct invocation *invocation;
	struct session session;
	struct freshness freshness;
	dom_options options;
	struct owned_bytes alias, subject;
	dom_call *call;
};

static dom_bytes given(const struct owned_bytes *bytes)
{
	return (dom_bytes){ bytes->data, bytes->size };
}

static int check_subject(const struct alias_command *command)
{
	const struct bytes name = owned(&command->subject);
	uint8_t memory[KEY_SIZE_MAX];
	struct subject subject;

	if (name.size <= sizeof(memory) && subject_of_key(command->session.map, name, &subject) == SUBJECT_KEY_USER &&
		subject_name(subject.binding, name, memory).size == name.size)
		return EXIT_OK;
	return fail(command->invocation, "DOM-K004", "SUBJECT is not a subject's name",
		"give a subject binding's prefix and an identifier, as in cust/42; see `domctl binding list`", NULL);
}

/* `alias` and `subject` are arguments, or NULL. */
static int begin(
	struct alias_command *command, const struct invocation *invocation, const char *alias, const char *subject)
{
	*command = (struct alias_command){ .invocation = invocation, .options = DOM_OPTIONS };
	int code = alias != NULL ? argument_bytes(invocation, alias, "key-format", &command->alias) : EXIT_OK;

	if (code == EXIT_OK && subject != NULL)
		code = argument_key(invocation, subject, &command->subject);
	if (code == EXIT_OK)
		code = freshness_begin(&command->freshness, invocation, &command->options);
	if (code == EXIT_OK)
		code = session_open_with_map(&command->session, invocation, AS_CLIENT);
	return code == EXIT_OK && subject != NULL ? check_subject(command) : code;
}

/* Takes over the call. */
static int await(struct alias_command *command, dom_call *call, const char *what)
{
	command->call = call;
	if (call == NULL)
		return fail(command->invocation, "DOM-X001", "out of memory", NULL, NULL);
	const enum dom_status status = dom_call_wait(call);

	if (status == DOM_OK)
		return EXIT_OK;
	return fail(command->invocation, error_code_of(status, false),
		status == DOM_UNKNOWN_OUTCOME ? "the outcome is unknown" : what,
		status == DOM_CONFLICT ? "choose another alias; `domctl alias get` shows who has this one" : NULL, "%s",
		dom_call_message(call));
}

static int end(struct alias_command *command, int code)
{
	dom_call_free(command->call);
	const int kept = freshness_end(&command->freshness, command->invocation);

	session_close(&command->session);
	free(command->alias.data);
	free(command->subject.data);
	return code != EXIT_OK ? code : kept;
}

static json_t *item_of(const struct alias_command *command, dom_bytes alias, dom_bytes subject, const char *home)
{
	const struct subject_view view = { .name = bytes_of(subject.data, subject.size),
		.form = form_of(command->invocation, "key-format"),
		.home = home };

	return alias_item(bytes_of(alias.data, alias.size), &view);
}

/* Takes over the items. Only a lookup tells the home. */
static int print(const struct alias_command *command, json_t *items, bool lookup)
{
	struct column columns[4] = { { .title = "ALIAS", .field = "alias" },
		{ .title = "SUBJECT", .field = "subject" } };

	if (lookup)
		columns[2] = (struct column){ .title = "HOME", .field = "home" };
	return output_items(command->invocation, "Alias", session_cluster(&command->session), items, columns,
		lookup ? "subject" : "alias");
}

int run_alias_set(const struct invocation *invocation)
{
	struct alias_command command;
	int code = begin(&command, invocation, invocation->arguments[0], invocation->arguments[1]);
	const dom_bytes alias = given(&command.alias), subject = given(&command.subject);

	command.options.home = flag_text(invocation, "home");
	if (code == EXIT_OK)
		code = await(&command, dom_alias_set(command.session.client, alias, subject, &command.options),
			"the alias was not set");
	if (code == EXIT_OK)
		code = print(&command, json_pack("[o]", item_of(&command, alias, subject, NULL)), false);
	return end(&command, code);
}

int run_alias_get(const struct invocation *invocation)
{
	struct alias_command command;
	int code = begin(&command, invocation, invocation->arguments[0], NULL);
	const dom_bytes alias = given(&command.alias);

	if (code == EXIT_OK)
		code = await(&command, dom_alias_get(command.session.client, alias, &command.options),
			"cannot resolve the alias");
	if (code != EXIT_OK)
		return end(&command, code);
	json_t *item = item_of(&command, alias, dom_call_value(command.call, 0), dom_call_home(command.call, 0));
	return end(&command, print(&command, json_pack("[o]", item), true));
}

int run_alias_delete(const struct invocation *invocation)
{
	struct alias_command command;
	int code = begin(&command, invocation, invocation->arguments[0], NULL);

	if (code == EXIT_OK)
		code = await(&command,
			dom_alias_delete(command.session.client, given(&command.alias), &command.options),
			"the alias was not deleted");
	if (code == EXIT_OK && !invocation->quiet)
		fputs("deleted the alias\n", stderr);
	return end(&command, code);
}

int run_alias_list(const struct invocation *invocation)
{
	struct alias_command command;
	int code = begin(&command, invocation, NULL, invocation->arguments[0]);
	const dom_bytes subject = given(&command.subject);

	if (code == EXIT_OK)
		code = await(&command, dom_alias_list(command.session.client, subject, &command.options),
			"cannot list the aliases");
	if (code != EXIT_OK)
		return end(&command, code);
	json_t *items = json_array();
	for (size_t row = 0; row < dom_call_rows(command.call); row++)
		json_array_append_new(items, item_of(&command, dom_call_key(command.call, row), subject, NULL));
	return end(&command, print(&command, items, false));
}
