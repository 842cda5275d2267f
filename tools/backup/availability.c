/* See availability.h. */
#include "tools/backup/availability.h"

#include <stdlib.h>

#include "client/view/outages.h"
#include "client/view/states.h"
#include "policy/placement/placement.h"
#include "policy/quorum.h"
#include "wire/message.h"

enum { QUICK_TIMEOUT_MS = 500, SURVEY_TIMEOUT_MS = 2000, STRANDED_TIMEOUT_MS = 3000 };

/* Whether the nodes that answered do not hear the regions of the others either. */
static bool silence_is_confirmed(const struct cluster_map *map, const struct statuses *statuses)
{
	struct hearing hearing;

	statuses_hearing(statuses, map, &hearing);
	for (uint32_t i = 0; i < map->node_count; i++) {
		const uint16_t region = map->nodes[i].region;
		bool asked = false, heard = hearing.told[region];

		for (uint32_t other = 0; other < map->region_count; other++) {
			asked |= hearing.told[other];
			heard |= hearing.told[other] && hearing.heard[other][region];
		}
		if (statuses->at[i].json == NULL && (heard || !asked))
			return false;
	}
	return true;
}

/* Also marks the nodes on which the shard is locked. */
static bool shard_is_down(
	struct availability *availability, const struct statuses *statuses, const struct map_shard *shard)
{
	const struct cluster_map *map = availability->session->map;
	struct membership members;
	member_set usable = 0;

	if (!placement_membership(
		    map, map_policy_find(map, shard->policy), shard->replicas, shard->member_count, &members))
		return false;
	for (unsigned i = 0; i < members.count; i++) {
		const uint64_t node = members.at[i].node;

		if (outage_lacks_key(statuses, node, shard->id))
			outage_mark(&availability->nodes, map, node, NODE_FAULT_LOCKED);
		else if (statuses_node(statuses, node)->json != NULL)
			usable |= (member_set)1 << i;
	}
	return !quorum_elects(&members, usable) && statuses_leader(statuses, shard->id) == 0;
}

/* A shard that takes no writes until it has moved also needs its key on the nodes that it moves to. */
static void mark_locked_destinations(
	struct availability *availability, const struct statuses *statuses, const struct map_shard *shard)
{
	const struct cluster_map *map = availability->session->map;

	for (unsigned i = 0; map_shard_is_evacuating(map, shard) && i < shard->wanted_count; i++)
		if (outage_lacks_key(statuses, shard->wanted[i].node, shard->id))
			outage_mark(&availability->nodes, map, shard->wanted[i].node, NODE_FAULT_LOCKED);
}

void availability_from_statuses(
	const struct session *session, const struct statuses *statuses, struct availability *availability)
{
	const struct cluster_map *map = session->map;

	*availability = (struct availability){ .session = session };
	for (uint32_t i = 0; i < map->node_count; i++)
		if (statuses->at[i].json == NULL)
			availability->nodes.faults[i] = NODE_FAULT_UNREACHABLE;
	availability->meta_down = outage_breaks_quorum(&availability->nodes, map, (struct outage_group){ 0 }) &&
				  statuses_leader(statuses, META_GROUP) == 0 && silence_is_confirmed(map, statuses);
	for (uint32_t i = 0; i < map->policy_count; i++) {
		uint32_t count, down = 0;
		const struct map_shard *shards = map_shards_of(map, map->policies[i].id, &count);

		for (uint32_t j = 0; j < count; j++) {
			down += shard_is_down(availability, statuses, &shards[j]);
			mark_locked_destinations(availability, statuses, &shards[j]);
		}
		availability->policy_down[i] = count > 0 && down == count;
	}
}

void availability_survey(struct session *session, struct availability *availability)
{
	struct statuses *statuses = calloc(1, sizeof(*statuses));

	if (statuses == NULL)
		abort();
	session_statuses(session, QUICK_TIMEOUT_MS, statuses);
	if (!silence_is_confirmed(session->map, statuses)) {
		statuses_free(statuses);
		session_statuses(session, SURVEY_TIMEOUT_MS, statuses);
	}
	availability_from_statuses(session, statuses, availability);
	statuses_free(statuses);
	free(statuses);
}

bool availability_is_silent(const struct availability *availability, uint32_t position)
{
	return availability->nodes.faults[position] == NODE_FAULT_UNREACHABLE;
}

bool availability_is_down(const struct availability *availability, const char *policy)
{
	const struct cluster_map *map = availability->session->map;
	const struct policy *found = map_policy_by_name(map, policy);

	return found != NULL && availability->policy_down[found - map->policies];
}

bool target_is_used(const struct cluster_map *map, const struct backup_target *target)
{
	for (uint32_t i = 0; i < map->backup.stream_count; i++)
		if (map->backup.streams[i].target == target->id)
			return true;
	return false;
}

bool target_may_hold(const struct cluster_map *map, const struct backup_target *target, const struct policy *policy)
{
	if (target_is_used(map, target))
		return backup_stream_find(&map->backup, policy->id, target->id) != NULL;
	return backup_place_complies(map, policy, &target->place);
}

const char *availability_strands(const struct availability *availability, const struct backup_target *target)
{
	const struct cluster_map *map = availability->session->map;
	const struct policy *best = NULL;
	uint32_t inside = 0, best_count = UINT32_MAX;

	for (uint32_t i = 0; i < map->node_count; i++) {
		if (!place_within(&map->nodes[i].place, target->place.text))
			continue;
		if (availability->nodes.faults[i] == NODE_FAULT_NONE)
			return NULL;
		inside++;
	}
	/* The policy with the fewest targets says most about where this one is. */
	for (uint32_t i = 0; inside > 0 && i < map->policy_count; i++) {
		const struct policy *policy = &map->policies[i];
		uint32_t count;

		(void)backup_streams_of(&map->backup, policy->id, &count);
		if (availability->policy_down[i] && count < best_count && target_may_hold(map, target, policy)) {
			best = policy;
			best_count = count;
		}
	}
	return best != NULL ? best->name : NULL;
}

uint32_t availability_stranded_timeout_ms(const struct availability *availability)
{
	const struct invocation *invocation = availability->session->invocation;

	return flag_given(invocation, "timeout") ? invocation->timeout_ms : STRANDED_TIMEOUT_MS;
}

const char *availability_describe(
	const struct availability *availability, const char *policy, char out[AVAILABILITY_TEXT_MAX])
{
	const struct cluster_map *map = availability->session->map;
	const struct outage_group group = { policy != NULL ? map_policy_by_name(map, policy)->id : 0, 0 };
	struct text text;

	text_init(&text, out, AVAILABILITY_TEXT_MAX);
	outage_describe(&availability->nodes, map, group, &text);
	return out;
}
