/* domctl access list, status, enable and disable. */
#include <stdlib.h>

#include "client/view/access.h"
#include "client/view/refusals.h"
#include "policy/access/admin_rules.h"
#include "tools/access/edit.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"

enum { ASK_TIMEOUT_MS = 2000 };

/* --- list ---------------------------------------------------------------------------------------------------- */

static json_t *joined(const json_t *names)
{
	char out[64];
	struct text text;

	text_init(&text, out, sizeof(out));
	for (size_t i = 0; i < json_array_size(names); i++) {
		text_add(&text, i > 0 ? "," : "");
		text_add(&text, json_string_value(json_array_get(names, i)));
	}
	return text.size > 0 ? json_string(out) : json_null();
}

/* One row for each grant, or one for a principal without any. */
static void append_rows(json_t *rows, const json_t *principal)
{
	const json_t *grants = json_object_get(principal, "grants");

	for (size_t i = 0; i == 0 || i < json_array_size(grants); i++) {
		const json_t *grant = json_array_get(grants, i);
		json_t *row = json_object();

		json_object_set(row, "principal", json_object_get(principal, "principal"));
		json_object_set(row, "rate", json_object_get(principal, "rate"));
		set(row, "role", joined(json_object_get(principal, "roles")));
		set(row, "prefix", grant != NULL ? json_sprintf("\"%s\"", field_text(grant, "prefix")) : json_null());
		set(row, "rights", joined(json_object_get(grant, "rights")));
		json_array_append_new(rows, row);
	}
}

static void print_principals(const struct session *session, const json_t *items)
{
	static const struct column columns[] = { { .title = "PRINCIPAL", .field = "principal" },
		{ .title = "PREFIX", .field = "prefix" }, { .title = "RIGHTS", .field = "rights" },
		{ .title = "ROLE", .field = "role" }, { .title = "RATE", .field = "rate", .right = true }, { 0 } };
	json_t *rows = json_array();

	for (size_t i = 0; i < json_array_size(items); i++)
		append_rows(rows, json_array_get(items, i));
	output_table(stdout, rows, columns, false);
	json_decref(rows);
	if (!session->map->access.settings.enabled)
		fputs("note: rights are not enforced until `domctl access enable`\n", stderr);
}

int run_access_list(const struct invocation *invocation)
{
	const bool filtered = invocation->argument_count > 0;
	char principal[PRINCIPAL_TEXT_MAX];
	struct session session;
	int code = access_session_open(&session, invocation);

	if (code == EXIT_OK && filtered)
		code = access_principal_argument(&session, invocation->arguments[0], PRINCIPAL_CLIENT, principal);
	if (code == EXIT_OK) {
		json_t *items = access_view_principals(&session.map->access, filtered ? principal : NULL);

		if (filtered && json_array_size(items) == 0)
			code = fail(invocation, "DOM-G005", "no such principal",
				"`domctl access list` shows all principals", "%s has no grant or role", principal);
		else if (!output_machine(invocation, "PrincipalList", session_cluster(&session), items, "principal"))
			print_principals(&session, items);
		json_decref(items);
	}
	session_close(&session);
	return code;
}

/* --- refusals ------------------------------------------------------------------------------------------------ */

/* While access control is off, the caller's own refusals are left out: it gets the admin role on enabling. */
static json_t *survey_status(struct session *session)
{
	struct refusal_survey survey;
	char own[PRINCIPAL_TEXT_MAX];

	if (!refusal_survey_begin(&survey, session->map))
		abort();
	access_own_principal(session, own);
	if (session->map->access.changed_epoch != 0)
		session_ask_each(session, ACCESS_VERB_REFUSALS, ASK_TIMEOUT_MS, refusal_survey_take, &survey);
	return refusal_survey_end(&survey, session->map->access.settings.enabled ? NULL : own);
}

static void print_refusals(FILE *out, const json_t *item, const char *title)
{
	static const struct column columns[] = { { .title = "PRINCIPAL", .field = "principal" },
		{ .title = "LACKS", .field = "lacks" }, { .title = "REQUESTS", .field = "requests", .right = true },
		{ .title = "LAST", .field = "last" }, { 0 } };
	const json_t *refusals = json_object_get(item, "refusals"), *silent = json_object_get(item, "unreachable");

	for (size_t i = 0; i < json_array_size(refusals); i++)
		set(json_array_get(refusals, i), "lacks",
			joined(json_object_get(json_array_get(refusals, i), "missing")));
	fprintf(out, json_array_size(refusals) > 0 ? "%s:\n" : "%s: nobody\n", title);
	if (json_array_size(refusals) > 0)
		output_table(out, refusals, columns, false);
	for (size_t i = 0; i < json_array_size(silent); i++)
		fprintf(stderr, "warning: node %s did not answer\n", json_string_value(json_array_get(silent, i)));
}

/* --- status -------------------------------------------------------------------------------------------------- */

static void print_status(const struct access_table *table, const json_t *item)
{
	printf("access control is %s: %u principal%s, %u grant%s\n", table->settings.enabled ? "on" : "off",
		table->principal_count, table->principal_count == 1 ? "" : "s", table->grant_count,
		table->grant_count == 1 ? "" : "s");
	if (table->changed_epoch == 0)
		return;
	if (table->settings.require_erase)
		puts("erasing needs the erase right");
	printf("last changed by %s at epoch %llu\n", table->changed_by, (unsigned long long)table->changed_epoch);
	print_refusals(
		stdout, item, table->settings.enabled ? "recently refused" : "recently served, but would be refused");
}

int run_access_status(const struct invocation *invocation)
{
	struct session session;
	const int code = access_session_open(&session, invocation);

	if (code == EXIT_OK) {
		const struct access_table *table = &session.map->access;
		json_t *items = json_array(), *item = survey_status(&session);

		json_array_append_new(items, item);
		if (!output_machine(invocation, "AccessStatus", session_cluster(&session), items, "state"))
			print_status(table, item);
		json_decref(items);
	}
	session_close(&session);
	return code;
}

/* --- enable and disable -------------------------------------------------------------------------------------- */

static int set_enabled(struct session *session, struct access_draft *draft, void *arg)
{
	char own[PRINCIPAL_TEXT_MAX];

	draft->settings.enabled = *(const bool *)arg;
	access_own_principal(session, own);
	if (draft->settings.enabled)
		access_draft_add(draft, own)->roles = ACCESS_ROLE_ADMIN;
	return EXIT_OK;
}

static void preview(struct session *session)
{
	json_t *item = survey_status(session);

	if (session->map->access.grant_count == 0)
		fputs("warning: there are no grants, so every request on keys is refused once access control is on\n",
			stderr);
	if (session->invocation->dry_run ? session->map->access.changed_epoch != 0
					 : json_array_size(json_object_get(item, "refusals")) > 0)
		print_refusals(session->invocation->output == OUTPUT_TABLE ? stdout : stderr, item,
			"recently served, but refused once access control is on");
	json_decref(item);
}

static int switch_to(const struct invocation *invocation, bool enabled)
{
	char what[2 * PRINCIPAL_TEXT_MAX] = "disable access control", own[PRINCIPAL_TEXT_MAX];
	struct access_outcome outcome;
	struct session session;
	int code = access_session_open(&session, invocation);

	if (code == EXIT_OK && enabled) {
		access_own_principal(&session, own);
		snprintf(what, sizeof(what), "enable access control, with the admin role for %s", own);
		if (!session.map->access.settings.enabled && map_feature(session.map, FEATURE_ACCESS))
			preview(&session);
	}
	if (code == EXIT_OK)
		code = access_edit(&session,
			enabled ? "access control was not enabled" : "access control was not disabled", set_enabled,
			&enabled, &outcome);
	if (code == EXIT_OK)
		code = access_report(&session, what, &outcome);
	session_close(&session);
	return code;
}

int run_access_enable(const struct invocation *invocation)
{
	return switch_to(invocation, true);
}

int run_access_disable(const struct invocation *invocation)
{
	if (!invocation->yes && !invocation->dry_run)
		return fail(invocation, "DOM-G003", "access control was not disabled", "pass --yes to confirm",
			"every certificate would get full access; the grants are kept");
	return switch_to(invocation, false);
}
