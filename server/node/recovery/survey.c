/* See survey.h. */
#include "server/node/recovery/survey.h"

#include "server/node/closed.h"
#include "server/node/residency.h"
#include "server/node/core.h"
#include "server/node/health/probes.h"
#include "server/node/recovery/fence.h"
#include "server/replica/recovery/rebuild.h"

enum replica_condition survey_condition(struct node *node, const struct hosted *hosted)
{
	const struct driver *driver = hosted->driver;
	if (hosted->closing)
		return REPLICA_IS_LOCKED;
	if (driver_diverged(driver))
		return REPLICA_HAS_DIVERGED;
	if (driver_is_witness(driver))
		return REPLICA_IS_WITNESS;
	if (driver_is_damaged(driver))
		return REPLICA_IS_DAMAGED;
	if (hosted == node_meta(node)) /* A node outside meta has no log, but its map will do. */
		return node_map_in_force(node)->epoch != 0 || group_last_position(driver_group(driver)).index != 0
			       ? REPLICA_USABLE
			       : REPLICA_IS_EMPTY;
	if (group_membership(driver_group(driver))->count == 0)
		return REPLICA_IS_EMPTY;
	return residency_hold(node, hosted->policy, false) ? REPLICA_USABLE : REPLICA_OUTSIDE_POLICY;
}

static void raise_to(uint64_t *value, uint64_t least)
{
	if (*value < least)
		*value = least;
}

static void describe_node(const struct node *node, struct survey_node *survey)
{
	const struct cluster_map *map = node_map_in_force(node);
	*survey = (struct survey_node){ .map_epoch = map->epoch,
		.epoch_seen = map->epoch,
		.id_next = map->id_next,
		.fenced = fence_state(node)->nodes };
	raise_to(&survey->epoch_seen, node_identity(node)->map_epoch);
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		if (node_hosted_at(node, i) == NULL)
			continue;
		const struct driver *driver = node_hosted_at(node, i)->driver;
		raise_to(&survey->epoch_seen, group_membership(driver_group(driver))->map_epoch);
		raise_to(&survey->epoch_seen, driver_move_epoch(driver));
		raise_to(&survey->epoch_seen, driver_write_epoch(driver));
	}
	for (uint32_t i = 0; i < map->node_count; i++) {
		const uint64_t id = map->nodes[i].id;
		(void)node_set_add(&survey->known, id);
		const bool beats = liveness_watches(node_liveness(node), id) &&
				   liveness_alive(node_liveness(node), id, node_now_ns(node));
		if (id != node_self(node) && (beats || probes_heard_from(node, id)))
			(void)node_set_add(&survey->heard, id);
	}
}

static void encode(struct node *node, const struct survey_node *survey, struct packer *packer)
{
	survey_node_encode(survey, packer);
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);
		if (hosted == NULL || (hosted->doomed && !hosted->closing))
			continue;
		const struct group *group = driver_group(hosted->driver);
		const struct survey_replica replica = { .group = hosted->group,
			.replica = driver_replica_id(hosted->driver),
			.term = group_status(group, node_now_ns(node)).term,
			.last = group_last_position(group),
			.version = group_version_max(group),
			.condition = (uint8_t)survey_condition(node, hosted),
			.serving = driver_may_read(hosted->driver, node_now_ns(node)),
			.recovering = driver_recovering(hosted->driver),
			.membership = *group_membership(group) };
		survey_replica_encode(&replica, packer);
	}
	for (size_t i = 0; i < node_closed_count(node); i++) {
		const struct survey_replica replica = { .group = node_closed_at(node, i)->group,
			.replica = node_closed_at(node, i)->replica,
			.condition = REPLICA_IS_LOCKED };
		survey_replica_encode(&replica, packer);
	}
	if (survey->map_epoch > node_meta_map(node)->epoch)
		survey_replica_encode(
			&(struct survey_replica){ .group = SURVEY_MAP_FROM_PEER, .condition = REPLICA_IS_EMPTY },
			packer);
}

struct buffer *survey_encoded(struct node *node)
{
	struct survey_node survey;
	struct packer packer;
	describe_node(node, &survey);
	pack_init(&packer, NULL, 0);
	encode(node, &survey, &packer);
	struct buffer *encoded = buffer_new(packer.size);
	if (encoded != NULL) {
		pack_init(&packer, encoded->data, encoded->size);
		encode(node, &survey, &packer);
	}
	return encoded;
}
