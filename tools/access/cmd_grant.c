/* domctl access grant, revoke, role and check. */
#include <stdlib.h>

#include "client/view/access.h"
#include "policy/access/evaluate.h"
#include "policy/prefix_lint.h"
#include "tools/access/edit.h"
#include "tools/cli/advice.h"
#include "tools/cli/errors.h"
#include "tools/cli/form.h"
#include "tools/cli/output.h"
#include "wire/message.h"

enum { FLAGS_TEXT_MAX = 32, WHAT_MAX = 1400 };

struct rights_command {
	struct session session;
	char principal[PRINCIPAL_TEXT_MAX];
	bool has_prefix;
	struct owned_bytes prefix; /* Or the key to check. */
	char shown[4 * ACCESS_PREFIX_MAX + 1];
	uint8_t flags; /* Rights or roles. */
};

static const char *rights_text(uint8_t rights, char out[FLAGS_TEXT_MAX])
{
	struct text text;

	text_init(&text, out, FLAGS_TEXT_MAX);
	access_flags_describe(access_right_names, rights, &text);
	return out;
}

/* `fallback` applies without --rights; 0 makes the flag required. */
static int read_rights(const struct invocation *invocation, uint8_t fallback, uint8_t *rights)
{
	static const char fix[] = "pass --rights with read, write, home, erase or hold, separated by commas";

	*rights = 0;
	for (int at = -1; (at = flag_next(invocation, "rights", at)) >= 0;) {
		const uint8_t given = access_flags_parse(access_right_names, invocation->given[at].value);

		if (given == 0)
			return fail(invocation, "DOM-U003", "invalid rights", fix, "'%s'", invocation->given[at].value);
		*rights |= given;
	}
	if (*rights == 0)
		*rights = fallback;
	return *rights != 0 ? EXIT_OK : fail(invocation, "DOM-U003", "no rights were given", fix, NULL);
}

static int open_command(
	struct rights_command *command, const struct invocation *invocation, uint8_t fallback, size_t size_max)
{
	int code = read_rights(invocation, fallback, &command->flags);

	command->has_prefix = invocation->argument_count > 1;
	if (code == EXIT_OK && command->has_prefix)
		code = argument_bytes(invocation, invocation->arguments[1], "key-format", &command->prefix);
	if (code == EXIT_OK && command->prefix.size > size_max)
		code = fail(invocation, "DOM-K002", "the key or prefix is too long", NULL,
			"it has %zu bytes; the limit is %zu", command->prefix.size, size_max);
	text_escape(command->shown, sizeof(command->shown), owned(&command->prefix));
	if (code == EXIT_OK)
		code = access_session_open(&command->session, invocation);
	if (code == EXIT_OK)
		code = access_principal_argument(
			&command->session, invocation->arguments[0], PRINCIPAL_CLIENT, command->principal);
	return code;
}

static int close_command(struct rights_command *command, int code)
{
	session_close(&command->session);
	free(command->prefix.data);
	return code;
}

static int refuse_flaw(const struct rights_command *command, uint8_t roles, bool has_grants)
{
	const char *flaw = principal_flaw(bytes_text(command->principal), roles, has_grants);

	if (flaw == NULL)
		return EXIT_OK;
	return fail(command->session.invocation, "DOM-G002", "wrong kind of principal", NULL, "%s: %s",
		command->principal, flaw);
}

/* --- grant --------------------------------------------------------------------------------------------------- */

static int add_rights(struct session *session, struct access_draft *draft, void *arg)
{
	const struct rights_command *command = arg;

	(void)session;
	draft_grant_add(access_draft_add(draft, command->principal), owned(&command->prefix))->rights |= command->flags;
	return EXIT_OK;
}

static void remark_on_grant(const struct rights_command *command)
{
	const struct bytes principal = bytes_text(command->principal);
	const char *fix, *doubt = prefix_doubt(owned(&command->prefix), &fix);

	if (doubt != NULL)
		fprintf(stderr, "warning: prefix \"%s\": %s; %s\n", command->shown, doubt, fix);
	if (command->session.invocation->quiet)
		return;
	if (principal_kind_of(principal, NULL) == PRINCIPAL_CLIENT && principal_region(principal).size == 0)
		fprintf(stderr, "note: %s matches this name from every region's CA; %s@REGION would match only one\n",
			command->principal, command->principal);
	if (!command->session.map->access.settings.enabled)
		fputs("note: rights are not enforced until `domctl access enable`\n", stderr);
}

int run_access_grant(const struct invocation *invocation)
{
	struct rights_command command = { 0 };
	struct access_outcome outcome;
	char what[WHAT_MAX], rights[FLAGS_TEXT_MAX];
	int code = open_command(&command, invocation, 0, ACCESS_PREFIX_MAX);

	if (code == EXIT_OK)
		code = refuse_flaw(&command, 0, true);
	if (code == EXIT_OK)
		code = access_edit(&command.session, "the rights were not granted", add_rights, &command, &outcome);
	if (code == EXIT_OK) {
		remark_on_grant(&command);
		snprintf(what, sizeof(what), "grant %s on \"%s\" to %s", rights_text(command.flags, rights),
			command.shown, command.principal);
		code = access_report(&command.session, what, &outcome);
	}
	return close_command(&command, code);
}

/* --- revoke -------------------------------------------------------------------------------------------------- */

static int remove_rights(struct session *session, struct access_draft *draft, void *arg)
{
	const struct rights_command *command = arg;
	const struct draft_principal *principal = access_draft_find(draft, command->principal);
	bool found = false;

	for (uint32_t i = 0; principal != NULL && i < principal->grant_count; i++) {
		struct draft_grant *grant = &principal->grants[i];

		if (command->has_prefix && !bytes_equal(bytes_of(grant->prefix, grant->size), owned(&command->prefix)))
			continue;
		found = found || (grant->rights & command->flags) != 0;
		grant->rights &= (uint8_t)~command->flags;
	}
	if (found)
		return EXIT_OK;
	return fail(session->invocation, "DOM-G005", "nothing was revoked",
		"name the principal and prefix exactly as `domctl access list` shows them",
		command->has_prefix ? "%s has no such grant on \"%s\"" : "%s has no such grant%s", command->principal,
		command->shown);
}

/* Rights add up, so a shorter prefix or the principal without a region may still give what was revoked. */
static void warn_of_remaining_rights(const struct rights_command *command)
{
	const struct access_caller caller =
		access_caller_of(&command->session.map->access, bytes_text(command->principal));
	const struct bytes principal = bytes_text(command->principal);
	const struct access_table *table = caller.table;

	if (access_any_under(&caller, command->flags, owned(&command->prefix)))
		fprintf(stderr, "warning: other grants still give %s such rights; see `domctl access list %s`\n",
			command->principal, shell_word(command->principal).text);
	for (uint32_t i = 0; principal_region(principal).size == 0 && i < table->principal_count; i++) {
		const struct bytes other = access_table_principal(table, &table->entries[i]).name;

		if (other.size > principal.size && principal_matches(principal, other))
			fprintf(stderr, "warning: the grants of %.*s are separate and remain\n", (int)other.size,
				(const char *)other.data);
	}
}

int run_access_revoke(const struct invocation *invocation)
{
	struct rights_command command = { 0 };
	struct access_outcome outcome;
	char what[WHAT_MAX], rights[FLAGS_TEXT_MAX];
	int code = open_command(&command, invocation, ACCESS_RIGHTS_ALL, ACCESS_PREFIX_MAX);

	if (code == EXIT_OK)
		code = access_edit(&command.session, "the rights were not revoked", remove_rights, &command, &outcome);
	if (code == EXIT_OK) {
		snprintf(what, sizeof(what),
			command.has_prefix ? "revoke %s on \"%s\" from %s" : "revoke %s on every prefix%s from %s",
			command.flags == ACCESS_RIGHTS_ALL ? "all rights" : rights_text(command.flags, rights),
			command.shown, command.principal);
		code = access_report(&command.session, what, &outcome);
	}
	if (code == EXIT_OK && !invocation->dry_run)
		warn_of_remaining_rights(&command);
	return close_command(&command, code);
}

/* --- role ---------------------------------------------------------------------------------------------------- */

static int set_role(struct session *session, struct access_draft *draft, void *arg)
{
	const struct rights_command *command = arg;
	struct draft_principal *principal = access_draft_add(draft, command->principal);

	if (command->flags == 0 && principal->roles == 0)
		return fail(session->invocation, "DOM-G005", "no role was removed",
			"check the name with `domctl access list`", "%s has no role", command->principal);
	principal->roles = command->flags;
	return EXIT_OK;
}

int run_access_role(const struct invocation *invocation)
{
	const char *role = invocation->arguments[1];
	struct rights_command command = { .flags = access_flag_of(access_role_names, bytes_text(role)) };
	struct access_outcome outcome;
	char what[WHAT_MAX];

	if (command.flags == 0 && strcmp(role, "none") != 0)
		return fail(invocation, "DOM-U003", "invalid role", "use admin, auditor, proxy or none", "'%s'", role);
	int code = access_session_open(&command.session, invocation);
	if (code == EXIT_OK)
		code = access_principal_argument(
			&command.session, invocation->arguments[0], PRINCIPAL_ADMIN, command.principal);
	if (code == EXIT_OK)
		code = refuse_flaw(&command, command.flags, false);
	if (code == EXIT_OK)
		code = access_edit(&command.session, "the role was not changed", set_role, &command, &outcome);
	if (code == EXIT_OK) {
		snprintf(what, sizeof(what), "set the role of %s to %s", command.principal, role);
		code = access_report(&command.session, what, &outcome);
	}
	return close_command(&command, code);
}

/* --- check --------------------------------------------------------------------------------------------------- */

static void print_check(const struct rights_command *command, const json_t *item, uint8_t held)
{
	const json_t *grants = json_object_get(item, "grants");
	char rights[FLAGS_TEXT_MAX];

	if ((command->flags & ~held) == 0)
		printf("allowed: %s has %s on \"%s\"\n", command->principal, rights_text(command->flags, rights),
			command->shown);
	else
		printf("denied: %s lacks %s on \"%s\"\n", command->principal,
			rights_text(command->flags & ~held, rights), command->shown);
	for (size_t i = 0; i < json_array_size(grants); i++) {
		const json_t *grant = json_array_get(grants, i);

		printf("  %s has %s on \"%s\"\n", field_text(grant, "principal"),
			rights_text(access_view_rights_of(grant), rights), field_text(grant, "prefix"));
	}
	if (!command->session.map->access.settings.enabled)
		printf("access control is off, so rights are not enforced\n");
}

int run_access_check(const struct invocation *invocation)
{
	struct rights_command command = { 0 };
	int code = open_command(&command, invocation, ACCESS_READ, KEY_SIZE_MAX);

	if (code != EXIT_OK)
		return close_command(&command, code);
	const struct access_table *table = &command.session.map->access;
	const struct access_caller caller = access_caller_of(table, bytes_text(command.principal));
	const uint8_t held = access_rights(&caller, owned(&command.prefix));
	json_t *items = json_array();

	json_array_append_new(
		items, access_view_check(table, command.principal, owned(&command.prefix), command.flags));
	if (!output_machine(invocation, "AccessCheck", session_cluster(&command.session), items, "principal"))
		print_check(&command, json_array_get(items, 0), held);
	json_decref(items);
	return close_command(&command, (command.flags & ~held) == 0 ? EXIT_OK : EXIT_DENIED);
}
