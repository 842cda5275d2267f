/* domctl node acknowledge: shows a node's damage records, and acknowledges exactly those. */
#include <stdlib.h>

#include "base/pack.h"
#include "client/view/damage.h"
#include "tools/admin/damage_table.h"
#include "tools/cli/errors.h"
#include "tools/cli/output.h"
#include "tools/cli/session.h"

static const char FAILURE[] = "cannot acknowledge the node's damage records";

void damage_table_print(const json_t *items, uint64_t omitted)
{
	static const struct column columns[] = { { .title = "FOUND", .field = "found_at" },
		{ .title = "DAMAGE", .field = "summary" }, { .title = "REPAIRED", .field = "repaired" },
		{ .title = "DETAIL", .field = "detail" }, { 0 } };

	output_table(stdout, items, columns, false);
	if (omitted > 0)
		printf("and %llu older record%s that the node no longer lists\n", (unsigned long long)omitted,
			omitted == 1 ? "" : "s");
}

/* With `answer`, the reply must be JSON. */
static int ask(const struct session *session, uint64_t node, const char *verb, struct bytes body, json_t **answer)
{
	const struct invocation *invocation = session->invocation;
	dom_call *call = client_admin(session->client, node, verb, body, invocation->timeout_ms);

	if (call == NULL)
		abort();
	const enum dom_status status = dom_call_wait(call);
	int code = status == DOM_OK ? EXIT_OK : fail_call(invocation, status, dom_call_message(call), FAILURE);

	if (code == EXIT_OK && answer != NULL) {
		const dom_bytes value = dom_call_value(call, 0);

		*answer = json_loadb(value.data, value.size, 0, NULL);
		if (*answer == NULL)
			code = fail_call(invocation, DOM_INVALID, "the node's status is not valid JSON", FAILURE);
	}
	dom_call_free(call);
	return code;
}

static json_t *unacknowledged_items(const json_t *status)
{
	json_t *items = damage_items(status);

	for (size_t i = json_array_size(items); i-- > 0;) {
		if (json_is_true(field_of(json_array_get(items, i), "acknowledged")))
			json_array_remove(items, i);
	}
	return items;
}

static int acknowledge(const struct session *session, uint64_t node, const json_t *status)
{
	const struct invocation *invocation = session->invocation;
	const uint64_t omitted = field_u64(status, "damage.omitted");
	json_t *items = unacknowledged_items(status);
	const unsigned long long count = json_array_size(items) + omitted;
	const bool for_people = !output_machine(invocation, "DamageList", session_cluster(session), items, "id");
	uint8_t body[2 * sizeof(uint64_t)];
	struct packer packer;
	int code = EXIT_OK;

	if (for_people && count > 0)
		damage_table_print(items, omitted);
	json_decref(items);
	if (fflush(stdout) != 0 || ferror(stdout))
		return fail(invocation, "DOM-D003", FAILURE, NULL, "they could not be written to standard output");
	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, field_u64(status, "damage.boot"));
	pack_u64(&packer, field_u64(status, "damage.last_id"));
	if (count > 0 && !invocation->dry_run)
		code = ask(session, node, "damage.acknowledge", pack_result(&packer), NULL);
	if (code == EXIT_OK && for_people && count == 0)
		printf("the node has no unacknowledged damage\n");
	else if (code == EXIT_OK && for_people)
		printf("%s %llu record%s\n", invocation->dry_run ? "would acknowledge" : "acknowledged", count,
			count == 1 ? "" : "s");
	return code;
}

int run_node_acknowledge(const struct invocation *invocation)
{
	const struct map_node *node = NULL;
	struct session session;
	json_t *status = NULL;
	int code = session_open_with_map(&session, invocation, AS_ADMIN);

	if (code == EXIT_OK && (node = session_node(&session, invocation->arguments[0])) == NULL)
		code = EXIT_NOT_FOUND;
	if (code == EXIT_OK)
		code = ask(&session, node->id, "node.status", bytes_of(NULL, 0), &status);
	if (code == EXIT_OK)
		code = acknowledge(&session, node->id, status);
	json_decref(status);
	session_close(&session);
	return code;
}
