/* domctl access export, plan and apply. */
#include <stdlib.h>

#include "client/view/access.h"
#include "client/view/form.h"
#include "config/access_file.h"
#include "tools/access/edit.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"

enum { PLAN_ID_BYTES = 8, VALUE_TEXT_MAX = 64 };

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

static json_t *flags_value(const char *const names[], uint8_t flags)
{
	char out[VALUE_TEXT_MAX];
	struct text text;

	text_init(&text, out, sizeof(out));
	access_flags_describe(names, flags, &text);
	return flags != 0 ? json_string(out) : json_null();
}

static json_t *limit_value(uint32_t limit)
{
	return limit != 0 ? json_sprintf("%u", limit) : json_null();
}

/* Takes over both values. Returns the new item, or NULL if they are equal. */
static json_t *add_change(json_t *changes, const char *principal, const char *setting, json_t *from, json_t *to)
{
	if (json_equal(from, to)) {
		json_decref(from);
		json_decref(to);
		return NULL;
	}
	json_t *item = json_object();

	set(item, "principal", principal != NULL ? json_string(principal) : json_null());
	set(item, "setting", json_string(setting));
	set(item, "from", from);
	set(item, "to", to);
	json_array_append_new(changes, item);
	return item;
}

/* Sets the principal to what the file wants, which may be nothing, and lists the differences. */
static void replace_principal(json_t *changes, struct draft_principal *now, const struct draft_principal *wanted)
{
	add_change(changes, now->name, "role", flags_value(access_role_names, now->roles),
		flags_value(access_role_names, wanted->roles));
	add_change(changes, now->name, "rate", limit_value(now->rate), limit_value(wanted->rate));
	add_change(changes, now->name, "burst", limit_value(now->burst), limit_value(wanted->burst));
	now->roles = wanted->roles;
	now->rate = wanted->rate;
	now->burst = wanted->burst;
	for (uint32_t i = 0; i < wanted->grant_count; i++)
		draft_grant_add(now, bytes_of(wanted->grants[i].prefix, wanted->grants[i].size));
	for (uint32_t i = 0; i < now->grant_count; i++) {
		const struct bytes prefix = bytes_of(now->grants[i].prefix, now->grants[i].size);
		const struct draft_grant *grant = draft_grant_find(wanted, prefix);
		const uint8_t rights = grant != NULL ? grant->rights : 0;
		json_t *item =
			add_change(changes, now->name, "grant", flags_value(access_right_names, now->grants[i].rights),
				flags_value(access_right_names, rights));

		if (item != NULL)
			set_bytes(item, "prefix", FORM_TERMINAL, prefix);
		now->grants[i].rights = rights;
	}
}

static void replace_settings(json_t *changes, struct access_settings *now, const struct access_file *file)
{
	struct access_settings wanted = file->draft.settings;

	if (!file->sets_enabled)
		wanted.enabled = now->enabled;
	add_change(changes, NULL, "enabled", json_string(now->enabled ? "true" : "false"),
		json_string(wanted.enabled ? "true" : "false"));
	add_change(changes, NULL, "default_rate", limit_value(now->rate), limit_value(wanted.rate));
	add_change(changes, NULL, "default_burst", limit_value(now->burst), limit_value(wanted.burst));
	*now = wanted;
}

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
	static const struct draft_principal nothing;
	struct file_command *command = arg;
	const struct access_draft *wanted = &command->file.draft;
	const char *plan = flag_text(session->invocation, "plan");

	for (uint32_t i = 0; i < wanted->count; i++) {
		const int code = access_check_region(session, wanted->principals[i].name);

		if (code != EXIT_OK)
			return code;
		access_draft_add(draft, wanted->principals[i].name);
	}
	json_array_clear(command->changes);
	replace_settings(command->changes, &draft->settings, &command->file);
	for (uint32_t i = 0; i < draft->count; i++) {
		const struct draft_principal *principal = access_draft_find(wanted, draft->principals[i].name);

		replace_principal(command->changes, &draft->principals[i], principal != NULL ? principal : &nothing);
	}
	identify_plan(command);
	if (plan != NULL && strcmp(plan, command->plan) != 0)
		return fail(session->invocation, error_code_of(DOM_CONFLICT, true), "the access file was not applied",
			"review the current plan with `domctl access plan`",
			"plan %s is out of date: the rights or the file have changed", plan);
	return EXIT_OK;
}

/* --- commands ------------------------------------------------------------------------------------------------ */

static void print_change(const json_t *item)
{
	const char *from = field_text(item, "from"), *to = field_text(item, "to");

	printf("%c %s", from[0] == '\0' ? '+' : to[0] == '\0' ? '-' : '~', field_text(item, "principal"));
	if (json_object_get(item, "prefix") != NULL)
		printf(" \"%s\"", field_text(item, "prefix"));
	else
		printf(json_is_null(json_object_get(item, "principal")) ? "%s" : " %s", field_text(item, "setting"));
	printf(": %s%s%s\n", from, from[0] != '\0' && to[0] != '\0' ? " -> " : "", to);
}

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
			print_change(json_array_get(command->changes, i));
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
