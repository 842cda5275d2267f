/* view/statuses.c: see view/statuses.h. */
#include "client/view/statuses.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/units.h"
#include "client/view/json.h"

static int by_shard(const void *a, const void *b)
{
	const struct replica_status *left = a, *right = b;

	return (left->shard > right->shard) - (left->shard < right->shard);
}

void node_status_drop(struct node_status *status)
{
	json_decref(status->json);
	free(status->replicas);
	status->json = NULL;
	status->replicas = NULL;
	status->replica_count = 0;
	status->wiped = false;
	status->isolated = false;
	status->unresolved = false;
}

void node_status_mark_wiped(struct node_status *status)
{
	node_status_drop(status);
	status->wiped = true;
	snprintf(status->why, sizeof(status->why),
		"it is running with an empty data directory and has lost its identity and replicas");
}

void node_status_take(struct node_status *status, struct bytes text)
{
	const json_t *replicas, *replica;
	json_error_t error;
	size_t at;

	node_status_drop(status);
	status->json = json_loadb(text.data, text.size, JSON_REJECT_DUPLICATES, &error);
	if (status->json == NULL) {
		snprintf(status->why, sizeof(status->why), "its response is not JSON: %.150s", error.text);
		return;
	}
	if (strcmp(field_text(status->json, "node"), "0") == 0) {
		node_status_mark_wiped(status);
		return;
	}
	replicas = json_object_get(status->json, "replicas");
	status->replicas = calloc(json_array_size(replicas) + 1, sizeof(*status->replicas));
	if (status->replicas == NULL) {
		snprintf(status->why, sizeof(status->why), "out of memory while reading its response");
		node_status_drop(status);
		return;
	}
	json_array_foreach(replicas, at, replica)
	{
		status->replicas[status->replica_count++] =
			(struct replica_status){ field_u64(replica, "shard"), replica };
	}
	qsort(status->replicas, status->replica_count, sizeof(*status->replicas), by_shard);
}

uint64_t node_status_hosted(const struct node_status *status)
{
	return status == NULL ? 0 : status->replica_count + field_u64(status->json, "replicas_omitted");
}

void statuses_free(struct statuses *statuses)
{
	for (uint32_t i = 0; i < statuses->count; i++)
		node_status_drop(&statuses->at[i]);
	statuses->count = 0;
}

static const json_t *replica_of(const struct node_status *status, uint64_t shard)
{
	const struct replica_status wanted = { .shard = shard }, *found;

	if (status->replica_count == 0)
		return NULL;
	found = bsearch(&wanted, status->replicas, status->replica_count, sizeof(wanted), by_shard);
	return found == NULL ? NULL : found->json;
}

const struct node_status *statuses_node(const struct statuses *statuses, uint64_t node)
{
	for (uint32_t i = 0; i < statuses->count; i++) {
		if (statuses->at[i].node == node)
			return &statuses->at[i];
	}
	return NULL;
}

const json_t *statuses_replica(const struct statuses *statuses, uint64_t node, uint64_t shard)
{
	const struct node_status *status = statuses_node(statuses, node);

	return status == NULL ? NULL : replica_of(status, shard);
}

bool statuses_omit(const struct statuses *statuses, uint64_t node, uint64_t shard)
{
	const struct node_status *status = statuses_node(statuses, node);

	return status != NULL && node_status_hosted(status) > status->replica_count &&
	       replica_of(status, shard) == NULL;
}

static bool is_unresolved(const struct statuses *statuses, uint64_t node)
{
	const struct node_status *status = statuses_node(statuses, node);

	return status != NULL && status->unresolved;
}

uint64_t statuses_leader(const struct statuses *statuses, uint64_t shard)
{
	uint64_t leader = 0, term = 0;
	bool any_unresolved = false;

	for (uint32_t i = 0; i < statuses->count; i++) {
		const json_t *replica = replica_of(&statuses->at[i], shard);

		any_unresolved |= statuses->at[i].unresolved;
		if (replica == NULL || strcmp(field_text(replica, "role"), "leader") != 0 ||
			field_u64(replica, "term") < term)
			continue;
		term = field_u64(replica, "term");
		leader = statuses->at[i].node;
	}
	for (uint32_t i = 0; any_unresolved && i < statuses->count; i++) {
		const json_t *replica = replica_of(&statuses->at[i], shard);

		if (field_u64(replica, "term") > term && is_unresolved(statuses, field_u64(replica, "leader_node"))) {
			term = field_u64(replica, "term");
			leader = field_u64(replica, "leader_node");
		}
	}
	return leader;
}

bool statuses_lack_leader(const struct statuses *statuses, const struct map_shard *shard)
{
	bool reported = false, unresolved = false;

	if (statuses_leader(statuses, shard->id) != 0)
		return false;
	for (unsigned i = 0; i < shard->replica_count; i++) {
		const struct map_replica *replica = &shard->replicas[i];

		if (replica->role != ROLE_WITNESS && statuses_omit(statuses, replica->node, shard->id))
			return false;
		reported |= statuses_replica(statuses, replica->node, shard->id) != NULL;
		unresolved |= replica->role == ROLE_VOTER && is_unresolved(statuses, replica->node);
	}
	return reported || !unresolved;
}

bool statuses_may_lead(const struct statuses *statuses, const struct map_shard *shard, uint64_t node)
{
	const struct node_status *status = statuses_node(statuses, node);
	const struct map_replica *replica = map_replica_on(shard->replicas, shard->member_count, node);
	const uint64_t leader = statuses_leader(statuses, shard->id);
	const bool unknown = status == NULL || status->json == NULL || statuses_omit(statuses, node, shard->id);

	if (leader != 0)
		return leader == node;
	return unknown && replica != NULL && replica->role == ROLE_VOTER;
}

void statuses_rtt(const struct statuses *statuses, const struct cluster_map *map, struct rtt_matrix *matrix)
{
	rtt_matrix_init(matrix, map->region_count);
	for (uint32_t i = 0; i < statuses->count; i++) {
		const json_t *row = json_object_get(statuses->at[i].json, "rtt_us"), *value;
		const struct map_node *from = map_node_find(map, statuses->at[i].node), *to;
		const char *name;
		uint64_t id;

		json_object_foreach((json_t *)(uintptr_t)row, name, value)
		{
			uint32_t rtt = (uint32_t)json_integer_value(value);

			if (from == NULL || !parse_u64(name, &id) || (to = map_node_find(map, id)) == NULL || rtt == 0)
				continue;
			rtt_matrix_add(matrix, from->region, to->region, rtt);
		}
	}
}

void statuses_hearing(const struct statuses *statuses, const struct cluster_map *map, struct hearing *hearing)
{
	*hearing = (struct hearing){ 0 };
	for (uint32_t i = 0; i < statuses->count; i++) {
		const json_t *alive = json_object_get(statuses->at[i].json, "alive"), *name;
		const struct map_node *from = map_node_find(map, statuses->at[i].node), *to;
		uint64_t id;
		size_t at;

		if (from == NULL || statuses->at[i].json == NULL)
			continue;
		hearing->told[from->region] = true;
		json_array_foreach(alive, at, name)
		{
			if (json_is_string(name) && parse_u64(json_string_value(name), &id) &&
				(to = map_node_find(map, id)) != NULL)
				hearing->heard[from->region][to->region] = true;
		}
	}
}

uint32_t statuses_leaderless(
	const struct statuses *statuses, const struct cluster_map *map, uint64_t policy, uint32_t *total)
{
	uint32_t count, leaderless = 0;
	const struct map_shard *shards = map_shards_of(map, policy, &count);

	for (*total = 0; *total < count && !map_shard_empty(&shards[*total]); ++*total)
		leaderless += statuses_lack_leader(statuses, &shards[*total]);
	return leaderless;
}

struct buffer *statuses_encoded(const struct statuses *statuses, uint64_t node, const char *name)
{
	const struct node_status *status = statuses_node(statuses, node);
	const char *text = json_string_value(json_object_get(status == NULL ? NULL : status->json, name));
	struct buffer *decoded = text == NULL ? NULL : buffer_new(strlen(text) / 2);
	size_t size;

	if (decoded != NULL && hex_decode(decoded->data, decoded->size, bytes_text(text), &size))
		return decoded;
	buffer_unref(decoded);
	return NULL;
}
