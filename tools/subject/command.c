/* See command.h. */
#include "tools/subject/command.h"

#include <stdlib.h>

#include "tools/cli/errors.h"
#include "tools/cli/subject_home.h"
#include "tools/erasure/report.h"

dom_bytes subject_command_name(const struct subject_command *command)
{
	return (dom_bytes){ command->name.data, command->name.size };
}

/* A key of the subject is refused, so that `subject erase cust/42/orders/7` cannot erase all of cust/42. */
static int identify(struct subject_command *command, bool any_key)
{
	const enum subject_match match = subject_of_key(command->session.map, owned(&command->name), &command->subject);

	if (match == SUBJECT_KEY_OUTSIDE)
		return fail(command->invocation, "DOM-K004", command->failure,
			"include the binding's prefix, as in cust/42; `domctl binding list` shows the prefixes",
			"no subject binding covers this name");
	if (match != SUBJECT_KEY_USER)
		return fail(command->invocation, "DOM-K004", command->failure,
			command->subject.binding->subject == SUBJECT_BY_TAG
				? "put the identifier in braces, as in cust/{42}"
				: "put an identifier after the prefix, as in cust/42",
			"this is not a subject's name");
	uint8_t *memory = malloc(command->name.size);
	if (memory == NULL)
		abort();
	const struct bytes name = subject_name(command->subject.binding, owned(&command->name), memory);
	const bool is_name = name.size == command->name.size;
	free(command->name.data);
	command->name = (struct owned_bytes){ memory, name.size };
	if (is_name || any_key)
		return EXIT_OK;
	char *text = form_encode(form_of(command->invocation, "key-format"), name);
	const int code = fail(command->invocation, "DOM-K004", command->failure,
		"name the subject itself, if the command is meant for all its keys", "this is a key of subject %s",
		text);
	free(text);
	return code;
}

int subject_command_begin(struct subject_command *command, const struct invocation *invocation, const char *failure)
{
	*command = (struct subject_command){ .invocation = invocation, .failure = failure };
	int code = erase_check_receipt_path(invocation);

	if (code == EXIT_OK)
		code = argument_key(invocation, invocation->arguments[0], &command->name);
	if (code == EXIT_OK)
		code = session_open_with_map(&command->session, invocation, AS_CLIENT);
	if (code == EXIT_OK)
		code = identify(command, !invocation->command->mutates);
	if (code == EXIT_OK && invocation->argument_count > 1)
		code = subject_home_named(
			&command->session, command->subject.binding, invocation->arguments[1], &command->wanted);
	return code;
}

int subject_command_end(struct subject_command *command, int code)
{
	json_decref(command->erasure);
	dom_call_free(command->call);
	session_close(&command->session);
	free(command->name.data);
	return code;
}

int subject_command_finish(struct subject_command *command, dom_call *call, bool absent_ok)
{
	if (call == NULL)
		return fail(command->invocation, "DOM-X001", "out of memory", NULL, NULL);
	dom_call_free(command->call);
	command->call = call;
	const enum dom_status status = dom_call_wait(call);
	if (status == DOM_OK || (status == DOM_NOT_FOUND && absent_ok))
		return EXIT_OK;
	if (status == DOM_NOT_FOUND)
		return subject_fail_without_home(&command->session, owned(&command->name), command->failure);
	return fail(command->invocation, error_code_of(status, status == DOM_CONFLICT), command->failure, NULL, "%s",
		dom_call_message(call));
}
