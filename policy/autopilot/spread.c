/* Moves a copy that shares its host with another copy of its shard to a host with fewer. Each move lowers the number of
 * pairs of copies that share a host, and balancing never raises it, so the moves end. */
#include "policy/autopilot/internal.h"
#include "policy/map/host.h"

enum { SHARDS_PER_TICK = 256 }; /* Shards examined; a large map is covered over several ticks. */

static void spread_shard(struct controller *controller, uint32_t index)
{
	const struct map_shard *shard = &controller->map->shards[index];
	struct replacer *replacer = &controller->replacer;

	replacer_select(replacer, shard);
	/* The first copy is the preferred leader, so it is tried last. */
	for (unsigned i = shard->wanted_count; i-- > 0;) {
		const unsigned before = replacer_host_copies(replacer, i, replacer->nodes[i]);

		if (before == 0 || shard->wanted[i].node == shard->lead_wanted)
			continue;
		const uint16_t target = controller_choose_node(controller, i, controller->settings.moves);

		if (target != NODE_NONE && replacer_host_copies(replacer, i, target) < before &&
			controller->totals[target].arriving < controller->settings.moves) {
			controller_emit_move(
				controller, index, i, target, (struct decision){ .kind = DECISION_SPREAD });
			return;
		}
	}
}

void controller_spread(struct controller *controller)
{
	const uint32_t count = controller->map->shard_count;

	if (!host_any_shared(controller->map))
		return;
	for (uint32_t i = 0; i < count && i < SHARDS_PER_TICK; i++) {
		if (controller_batch_full(controller) || controller->moves >= CONTROLLER_MOVES_MAX)
			return;
		controller->spread_cursor = (controller->spread_cursor + 1) % count;
		if (controller_at_rest(controller, controller->spread_cursor))
			spread_shard(controller, controller->spread_cursor);
	}
}
