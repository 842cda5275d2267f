/* Tells the nodes about the parts of a dry run, as meta's record does for a real one. See restore/plan.h. */
#include "policy/restore/roster.h"

#include <stdlib.h>

#include "tools/restore/plan.h"
#include "tools/cli/errors.h"

int restore_announce_dry_run(const struct restore_plan *plan)
{
	const struct session *session = &plan->session;
	const struct cluster_map *map = session->map;
	struct restore_roster *roster = restore_must(calloc(1, sizeof(*roster)));
	dom_call *calls[MAP_NODES_MAX] = { NULL };
	struct packer packer;
	int code = EXIT_OK;

	roster->id = plan->request.id;
	roster->count = plan->part_count;
	for (uint32_t i = 0; i < plan->part_count; i++) {
		const struct restore_part *part = &plan->parts[i];

		roster->parts[i] = (struct restore_roster_part){ .version = part->source.version, .node = part->node };
		memcpy(roster->parts[i].policy, part->source.policy, sizeof(part->source.policy));
	}
	pack_init(&packer, restore_must(malloc(2 * sizeof(*roster))), 2 * sizeof(*roster));
	restore_roster_encode(roster, &packer);
	assert(!packer.overflow);
	for (uint32_t i = 0; i < map->node_count; i++)
		if (!availability_is_silent(&plan->availability, i) && map->nodes[i].state != NODE_GONE)
			calls[i] = restore_must(client_admin(session->client, map->nodes[i].id, RESTORE_VERB_ROSTER,
				pack_result(&packer), session->invocation->timeout_ms));
	for (uint32_t i = 0; i < map->node_count; i++) {
		if (calls[i] != NULL && dom_call_wait(calls[i]) != DOM_OK && code == EXIT_OK)
			code = fail_call(session->invocation, dom_call_status(calls[i]), dom_call_message(calls[i]),
				"cannot announce the dry run to every node that is up");
		dom_call_free(calls[i]);
	}
	free(packer.data);
	free(roster);
	return code;
}
