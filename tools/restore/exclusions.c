/* Before a restore writes, the target must know of every erasure and move so far. See restore/plan.h. */

#include "policy/erasure/request.h"
#include "tools/cli/wait.h"
#include "tools/restore/plan.h"
#include "tools/cli/errors.h"

enum { CALL_TIMEOUT_MS = 3000, POLL_MS = 5, WAIT_MS = 120000 };

static dom_call *ask(const struct session *session, uint64_t node, uint64_t target, struct erase_start start)
{
	uint8_t body[3 * sizeof(uint64_t)];
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, target);
	pack_u64(&packer, start.boot);
	pack_u64(&packer, start.ns);
	return restore_must(
		client_admin(session->client, node, ERASE_VERB_FLUSH, pack_result(&packer), CALL_TIMEOUT_MS));
}

static int refuse(
	const struct session *session, const struct map_node *node, const struct backup_target *target, const char *why)
{
	return fail(session->invocation, "DOM-E001", "the restore could undo recent erasures, so it was not started",
		"make the target writable from that node, or unlock the policy if one is named, and repeat the command",
		"%s cannot store exclusions in target %s: %s", node->place.text, target->name, why);
}

/* Frees the call. A node that does not answer is passed over. The jobs check whether they needed it (F7). */
static int await_node(
	const struct session *session, const struct map_node *node, const struct backup_target *target, dom_call *call)
{
	struct wait wait = wait_begin(session->invocation, WAIT_MS, POLL_MS);

	while (dom_call_wait(call) == DOM_OK && dom_call_value(call, 0).size > 0) {
		const dom_bytes answer = dom_call_value(call, 0);
		struct erase_start start;
		struct unpacker unpacker;

		unpack_init(&unpacker, bytes_of(answer.data, answer.size));
		start.boot = unpack_u64(&unpacker);
		start.ns = unpack_u64(&unpacker);
		dom_call_free(call);
		if (!wait_for(&wait, "node %s to store its erasures", map_node_name(session->map, node->id)))
			return refuse(session, node, target, "timed out");
		call = ask(session, node->id, target->id, start);
	}
	wait_end(&wait);
	const int code =
		dom_call_status(call) == DOM_INVALID ? refuse(session, node, target, dom_call_message(call)) : EXIT_OK;

	dom_call_free(call);
	return code;
}

static bool is_used(const struct restore_plan *plan, const struct backup_target *target)
{
	for (uint32_t i = 0; i < plan->part_count; i++)
		if (strcmp(plan->parts[i].source.target, target->name) == 0)
			return true;
	return false;
}

int restore_await_exclusions(const struct restore_plan *plan)
{
	const struct session *session = &plan->session;
	const struct cluster_map *map = session->map;
	const struct backup_target *end = map->backup.targets + map->backup.target_count;
	int code = EXIT_OK;

	for (const struct backup_target *target = map->backup.targets; target < end; target++)
		for (uint32_t i = 0; code == EXIT_OK && i < map->node_count && is_used(plan, target); i++)
			if (!availability_is_silent(&plan->availability, i))
				code = await_node(session, &map->nodes[i], target,
					ask(session, map->nodes[i].id, target->id, (struct erase_start){ 0 }));
	return code;
}
