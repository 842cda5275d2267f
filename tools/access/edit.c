/* See tools/access/edit.h. */
#include "tools/access/edit.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/clock.h"
#include "policy/access/admin_rules.h"
#include "tools/cli/settings_wait.h"
#include "tools/cli/autopilot_wait.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/wait.h"

enum { RETRY_MS = 50, CONFIRM_MS = 2000 };

static int read_redacted_table(struct session *session)
{
	dom_call *call = client_admin(
		session->client, ADMIN_ANY_NODE, ACCESS_VERB_READ, bytes_of(NULL, 0), session->invocation->timeout_ms);
	struct unpacker unpacker;
	int code = EXIT_OK;

	if (call == NULL)
		abort();
	if (dom_call_wait(call) != DOM_OK) {
		code = fail_call(session->invocation, dom_call_status(call), dom_call_message(call),
			"cannot read the access table");
	} else {
		unpack_init(&unpacker, bytes_of(dom_call_value(call, 0).data, dom_call_value(call, 0).size));
		access_table_decode(&unpacker, &session->map->access);
		if (!unpack_end(&unpacker))
			code = fail(session->invocation, "DOM-X001", "cannot decode the access table",
				"use a domctl at least as new as the cluster", NULL);
	}
	dom_call_free(call);
	return code;
}

void access_own_principal(const struct session *session, char name[PRINCIPAL_TEXT_MAX])
{
	const char *own = client_certificate_name(session->client);

	snprintf(name, PRINCIPAL_TEXT_MAX, "admin:%.63s", own);
}

static int refuse_non_admin(const struct session *session)
{
	char own[PRINCIPAL_TEXT_MAX];

	access_own_principal(session, own);
	return fail(session->invocation, "DOM-G001", "access rights were not changed",
		"use an admin certificate that has the admin role", "%s does not have the admin role", own);
}

int access_session_open(struct session *session, const struct invocation *invocation)
{
	int code = session_open_with_map(session, invocation, AS_ADMIN);

	if (code == EXIT_OK && session->map->access.withheld)
		code = invocation->command->mutates ? refuse_non_admin(session) : read_redacted_table(session);
	return code;
}

int access_check_region(const struct session *session, const char *name)
{
	const struct bytes region = principal_region(bytes_text(name));

	if (region.size == 0 || access_table_find(&session->map->access, bytes_text(name)) != NULL)
		return EXIT_OK;
	return session_region(session, region.data) != NULL ? EXIT_OK : EXIT_NOT_FOUND;
}

int access_principal_argument(
	const struct session *session, const char *text, enum principal_kind kind, char name[PRINCIPAL_TEXT_MAX])
{
	const char *at = strrchr(text, '@'), *why;
	const struct map_region *region =
		at != NULL && strchr(at, '/') != NULL ? map_region_find(session->map, at + 1) : NULL;
	char shortened[2 * PRINCIPAL_TEXT_MAX];

	if (region != NULL) /* It was given by its place. */
		snprintf(shortened, sizeof(shortened), "%.*s@%s", (int)(at - text), text, region->name);
	if (!principal_parse(region != NULL ? shortened : text, kind, name, &why))
		return fail(session->invocation, "DOM-G002", "invalid principal", why, "'%s'", text);
	if (principal_is_person(bytes_text(name)))
		return fail(session->invocation, "DOM-G002", "wrong kind of principal",
			principal_flaw(bytes_text(name), 0, false), "'%s'", text);
	return access_check_region(session, name);
}

static int refuse_lockout(const struct session *session, const struct access_draft *draft)
{
	const struct invocation *invocation = session->invocation;
	char own[PRINCIPAL_TEXT_MAX];

	access_own_principal(session, own);
	const struct draft_principal *principal = access_draft_find(draft, own);
	if (!draft->settings.enabled || (principal != NULL && (principal->roles & ACCESS_ROLE_ADMIN) != 0))
		return EXIT_OK;
	if (!session->map->access.settings.enabled)
		return fail(invocation, "DOM-G003", "this would lock you out", "give it `role: admin` in the file",
			"access control would be enabled without the admin role for %s", own);
	if (invocation->yes)
		return EXIT_OK;
	return fail(invocation, "DOM-G003", "this would lock you out",
		"keep the role, or pass --yes to leave the cluster to the other administrators",
		"%s would lose the admin role", own);
}

/* A node that now refuses us has the change too. */
static bool has_change(dom_call *call, uint64_t epoch)
{
	return dom_call_wait(call) == DOM_ACCESS_DENIED ||
	       (dom_call_status(call) == DOM_OK && dom_call_version(call, 0) >= epoch);
}

static void await_nodes(const struct session *session, uint64_t epoch)
{
	const struct cluster_map *map = session->map;
	struct wait wait = wait_begin(session->invocation, CONFIRM_MS, RETRY_MS);
	bool confirmed[MAP_NODES_MAX] = { false };
	dom_call *calls[MAP_NODES_MAX];
	uint32_t left = map->node_count;

	for (uint64_t waited_ms; left > 0 && (waited_ms = wait_elapsed_ms(&wait)) < CONFIRM_MS;) {
		session_send_each(session, ACCESS_VERB_REFUSALS, bytes_of(NULL, 0), (uint32_t)(CONFIRM_MS - waited_ms),
			confirmed, calls);
		for (uint32_t i = 0; i < map->node_count; i++) {
			if (calls[i] != NULL && has_change(calls[i], epoch)) {
				confirmed[i] = true;
				left--;
			}
			dom_call_free(calls[i]);
		}
		if (left > 0)
			wait_for(&wait, "%u node(s) to confirm the change", left);
	}
	wait_end(&wait);
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (!confirmed[i])
			fprintf(stderr,
				"warning: node %s has not confirmed the change; it uses the previous rights until it "
				"hears from meta\n",
				map->nodes[i].place.text);
	}
}

struct attempt {
	const char *failure;
	bool may_retry;
	bool conflict; /* Result: the table had changed, and nothing was printed. */
};

static int send_change(
	struct session *session, const struct change *change, struct attempt *attempt, struct access_outcome *outcome)
{
	struct unpacker epoch;
	int code;
	dom_call *call = autopilot_wait_and_change(session, change, &code);

	if (call == NULL)
		return code;
	attempt->conflict = dom_call_wait(call) == DOM_CONFLICT && attempt->may_retry;
	if (dom_call_status(call) == DOM_OK) {
		unpack_init(&epoch, bytes_of(dom_call_value(call, 0).data, dom_call_value(call, 0).size));
		outcome->answer.epoch = unpack_u64(&epoch);
	} else if (!attempt->conflict) {
		code = fail(session->invocation,
			dom_call_status(call) == DOM_INVALID ? "DOM-G004" : error_code_of(dom_call_status(call), true),
			attempt->failure, NULL, "%s", dom_call_message(call));
	}
	dom_call_free(call);
	return code;
}

/* An edit that changes nothing is sent too: only meta's leader knows that the table it was based on is current. */
static int propose(struct session *session, const struct access_draft *draft, struct attempt *attempt,
	struct access_outcome *outcome)
{
	const struct access_table *table = &session->map->access;
	struct buffer *records = access_draft_encode(draft);
	struct change change = { .kind = CHANGE_ACCESS, .dry_run = session->invocation->dry_run };
	int code;

	change.access = access_change_to(table, draft->settings, buffer_bytes(records));
	outcome->changed = change.access.removed > 0 || change.access.records.size > 0 ||
			   draft->settings.enabled != table->settings.enabled ||
			   draft->settings.require_erase != table->settings.require_erase ||
			   draft->settings.rate != table->settings.rate ||
			   draft->settings.burst != table->settings.burst;
	if (records->size > ACCESS_TABLE_SIZE_MAX)
		code = fail(session->invocation, "DOM-G004", attempt->failure, "use fewer or shorter prefixes",
			"the access table would have %zu bytes; the limit is 2 MiB", (size_t)records->size);
	else if (!map_feature(session->map, FEATURE_ERASE_RIGHT) &&
		 access_needs_level_5(&draft->settings, change.access.records))
		code = fail(session->invocation, error_code_of(DOM_CONFLICT, true), attempt->failure,
			"upgrade all nodes, then run `domctl cluster upgrade finalize`", ACCESS_NEEDS_LEVEL_5);
	else
		code = send_change(session, &change, attempt, outcome);
	buffer_unref(records);
	return code;
}

static int try_edit(struct session *session, access_edit_fn *edit, void *arg, struct attempt *attempt,
	struct access_outcome *outcome)
{
	if (session->map->access.withheld)
		return refuse_non_admin(session);
	struct access_draft draft = access_draft_of(&session->map->access);
	int code = edit(session, &draft, arg);

	if (code == EXIT_OK)
		code = refuse_lockout(session, &draft);
	if (code == EXIT_OK)
		code = propose(session, &draft, attempt, outcome);
	access_draft_free(&draft);
	return code;
}

int access_edit(
	struct session *session, const char *failure, access_edit_fn *edit, void *arg, struct access_outcome *outcome)
{
	struct wait wait = wait_begin(session->invocation, session->invocation->timeout_ms, 0);
	int code = EXIT_OK;

	*outcome = (struct access_outcome){ 0 };
	if (!map_feature(session->map, FEATURE_ACCESS))
		return fail(session->invocation, error_code_of(DOM_CONFLICT, true), failure,
			"upgrade all nodes, then run `domctl cluster upgrade finalize`",
			"access control needs feature level 2");
	while (code == EXIT_OK) {
		struct attempt attempt = { .failure = failure, .may_retry = !wait_expired(&wait) };

		code = try_edit(session, edit, arg, &attempt, outcome);
		if (!attempt.conflict)
			break;
		wait.period_ms = (uint32_t)(clock_boot_ns() / 1000 % RETRY_MS); /* Separates competing commands. */
		wait_for(&wait, "other changes of access rights");
		code = session_refresh(session);
		wait_end(&wait);
	}
	if (code == EXIT_OK && outcome->changed && !session->invocation->dry_run) {
		await_nodes(session, outcome->answer.epoch);
		settings_await_archive(session, outcome->answer.epoch);
	}
	return code;
}

int access_report(struct session *session, const char *what, const struct access_outcome *outcome)
{
	char text[2048];

	snprintf(text, sizeof(text), "%s%s", what, outcome->changed ? "" : " (no change)");
	return session_report_change(session, text, &outcome->answer);
}
