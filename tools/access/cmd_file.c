/* domctl access export, plan and apply. */
#include <stdlib.h>

#include "config/access_file.h"
#include "tools/access/edit.h"
#include "tools/access/replace.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"

enum { PLAN_ID_BYTES = 8 };

struct file_command {
	struct access_file file;
	json_t *changes; /* Of the latest comparison. */
	char plan[2 * PLAN_ID_BYTES + 1];
};

int run_access_export(const struct invocation *invocation)
{
	struct session session;
	const int code = access_session_open(&session, invocation);

	if (code == EXIT_OK) {
		struct access_draft draft = access_draft_of(&session.map->access);

		access_file_write(stdout, &draft);
		access_draft_free(&draft);
	}
	session_close(&session);
	return code;
}

/* --- comparing ----------------------------------------------------------------------------------------------- */

/* A plan is identified by its differences, so it also holds for an auditor, who sees no credentials. */
static void identify_plan(struct file_command *command)
{
	char *text = json_dumps(command->changes, JSON_COMPACT | JSON_SORT_KEYS);
	uint8_t digest[SHA256_SIZE];

	if (text == NULL)
		abort();
	sha256_of(bytes_text(text), digest);
	hex_encode(command->plan, sizeof(command->plan), bytes_of(digest, PLAN_ID_BYTES));
	free(text);
}

static int replace_all(struct session *session, struct access_draft *draft, void *arg)
{
	struct file_command *command = arg;
	const struct access_draft *wanted = &command->file.draft;
	const char *plan = flag_text(session->invocation, "plan");

	for (uint32_t i = 0; i < wanted->count; i++) {
		const int code = access_check_region(session, wanted->principals[i].name);

		if (code != EXIT_OK)
			return code;
	}
	json_array_clear(command->changes);
	access_replace(draft, &command->file, command->changes);
	identify_plan(command);
	if (plan != NULL && strcmp(plan, command->plan) != 0)
		return fail(session->invocation, error_code_of(DOM_CONFLICT, true), "the access file was not applied",
			"review the current plan with `domctl access plan`",
			"plan %s is out of date: the rights or the file have changed", plan);
	return EXIT_OK;
}

/* --- commands ------------------------------------------------------------------------------------------------ */

static void report(const struct session *session, const struct file_command *command, bool applied)
{
	const size_t count = json_array_size(command->changes);
	json_t *items = json_array(), *item = json_object();

	set(item, "plan", json_string(command->plan));
	set(item, "applied", json_boolean(applied));
	json_object_set(item, "changes", command->changes);
	json_array_append_new(items, item);
	if (!output_machine(session->invocation, "AccessPlan", session_cluster(session), items, "plan")) {
		for (size_t i = 0; i < count; i++)
			access_print_change(stdout, json_array_get(command->changes, i));
		if (count == 0)
			printf("no changes\n");
		else
			printf(applied ? "applied %zu change%s (plan %s)\n" : "%zu change%s; apply with --plan %s\n",
				count, count == 1 ? "" : "s", command->plan);
	}
	json_decref(items);
}

static int load(const struct invocation *invocation, struct access_file *file)
{
	static struct config_errors errors;
	char text[CONFIG_ERROR_TEXT_MAX];

	config_errors_init(&errors);
	const bool loaded = access_file_load(invocation->arguments[0], file, &errors);
	for (uint32_t i = 0; i < errors.count; i++)
		fprintf(stderr, "%s\n", config_error_format(&errors.at[i], text, sizeof(text)));
	if (loaded)
		return EXIT_OK;
	return fail(invocation, "DOM-G004", "the access file is invalid", "fix the errors listed above", "%s",
		invocation->arguments[0]);
}

static int plan(struct session *session, struct file_command *command)
{
	struct access_draft draft = access_draft_of(&session->map->access);
	const int code = replace_all(session, &draft, command);

	access_draft_free(&draft);
	return code;
}

static int run_file(const struct invocation *invocation, bool applies)
{
	struct file_command command = { .changes = json_array() };
	struct session session = { 0 };
	struct access_outcome outcome;
	int code = load(invocation, &command.file);

	if (code == EXIT_OK)
		code = access_session_open(&session, invocation);
	if (code == EXIT_OK)
		code = applies ? access_edit(
					 &session, "the access file was not applied", replace_all, &command, &outcome)
			       : plan(&session, &command);
	if (code == EXIT_OK)
		report(&session, &command, applies && !invocation->dry_run);
	session_close(&session);
	access_draft_free(&command.file.draft);
	json_decref(command.changes);
	return code;
}

int run_access_plan(const struct invocation *invocation)
{
	return run_file(invocation, false);
}

int run_access_apply(const struct invocation *invocation)
{
	return run_file(invocation, true);
}
