/* view/health.c: see view/health.h. */
#include "client/view/health.h"

#include <stdio.h>
#include <string.h>

#include "client/view/unfilled.h"
#include "policy/consent/approval.h"
#include "policy/map/reach.h"
#include "policy/map/restore_table.h"
#include "policy/placement/latency.h"
#include "client/view/backup_findings.h"
#include "client/view/json.h"
#include "client/view/names.h"
#include "client/view/conditions.h"
#include "client/view/outages.h"
#include "client/view/states.h"
#include "client/view/writable.h"
#include "wire/message.h"

const char *verdict_word(enum verdict verdict)
{
	static const char *const words[] = { "well", "degraded", "unavailable" };

	return words[verdict];
}

const char *verdict_text(enum verdict verdict)
{
	return verdict == VERDICT_WELL ? "healthy" : verdict_word(verdict);
}

static void worse(struct health *health, enum verdict verdict, const char *format, const char *text, uint64_t number)
{
	if (health->verdict >= verdict)
		return;
	health->verdict = verdict;
	snprintf(health->problem, sizeof(health->problem), format, text, (unsigned long long)number);
}

static void node_problem(struct health *health, const struct cluster_map *map, uint64_t node, const char *phrase)
{
	char label[PLACE_TEXT_MAX], problem[sizeof(health->problem)];

	node_label(map, node, label);
	snprintf(problem, sizeof(problem), "node %s %s", label, phrase);
	worse(health, VERDICT_DEGRADED, "%s", problem, 0);
}

static void conditions_health(const struct cluster_map *map, const struct node_status *status, struct health *health)
{
	const json_t *conditions = json_object_get(status->json, "conditions");

	for (size_t i = 0; i < json_array_size(conditions); i++) {
		const struct condition_info *info = condition_lookup(field_text(json_array_get(conditions, i), "name"));

		if (info->degrades)
			node_problem(health, map, status->node, info->phrase);
	}
}

static const struct policy *policy_awaiting(const struct cluster_map *map, const struct map_region *region)
{
	for (const struct policy *policy = map->policies; policy < map->policies + map->policy_count; policy++)
		if (policy_is_unplaced(map, policy->id) && policy_may_store(policy, &region->site))
			return policy;
	return NULL;
}

/* Appends "region a is unreachable" or, for the awaited ones, "regions b, c have no nodes". */
static void describe_regions(
	const struct cluster_map *map, const struct health *health, bool awaited, struct text *text)
{
	uint32_t chosen[MAP_REGIONS_MAX], count = 0;

	for (uint32_t i = 0; i < map->region_count; i++)
		if (awaited ? health->regions[i].awaited_by != NULL : health->regions[i].is_down)
			chosen[count++] = i;
	if (count == 0)
		return;
	text_add(text, text->size > 0 ? "; " : "");
	for (uint32_t i = 0; i < count; i++) {
		text_add(text, i > 0 ? ", " : count == 1 ? "region " : "regions ");
		text_add(text, map->regions[chosen[i]].name);
	}
	if (awaited)
		text_add(text, count == 1 ? " has no nodes" : " have no nodes");
	else
		text_add(text, count == 1 ? " is unreachable" : " are unreachable");
}

/* A region without nodes is normal if only clients are there. Decommissioned nodes are not expected to respond. */
static void regions_health(const struct cluster_map *map, const struct statuses *statuses, struct health *health)
{
	struct text absence;

	for (uint32_t i = 0; i < statuses->count; i++) {
		const struct map_node *node = map_node_find(map, statuses->at[i].node);

		if (node == NULL)
			continue;
		const bool down = node_health_of(&statuses->at[i]) == NODE_HEALTH_DOWN;

		health->regions[node->region].nodes++;
		health->regions[node->region].down += down;
		health->regions[node->region].is_down |= down && node->state != NODE_GONE;
	}
	for (uint32_t i = 0; i < map->region_count; i++) {
		struct region_health *region = &health->regions[i];

		region->is_down &= region->down == region->nodes;
		region->awaited_by = region->nodes == 0 ? policy_awaiting(map, &map->regions[i]) : NULL;
	}
	text_init(&absence, health->absence, sizeof(health->absence));
	describe_regions(map, health, false, &absence);
	const bool any_down = absence.size > 0;

	describe_regions(map, health, true, &absence);
	if (any_down)
		worse(health, VERDICT_DEGRADED, "%s", health->absence, 0);
}

/* A missing region explains most other problems, so it comes before them. */
static void name_absence_first(struct health *health)
{
	char symptom[sizeof(health->problem)];
	struct text problem;

	if (health->verdict == VERDICT_WELL || health->absence[0] == '\0' ||
		strcmp(health->problem, health->absence) == 0)
		return;
	memcpy(symptom, health->problem, sizeof(symptom));
	text_init(&problem, health->problem, sizeof(health->problem));
	text_add(&problem, health->absence);
	text_add(&problem, "; ");
	text_add(&problem, symptom);
}

static void nodes_health(const struct cluster_map *map, const struct statuses *statuses, struct health *health)
{
	for (uint32_t i = 0; i < statuses->count; i++) {
		const struct node_status *status = &statuses->at[i];
		const struct map_node *node = map_node_find(map, status->node);
		struct region_health *region = node == NULL ? NULL : &health->regions[node->region];
		enum node_health state = node_health_of(status);

		if (node == NULL)
			continue;
		health->nodes++;
		health->unseen += status->json == NULL;
		health->alive += state == NODE_HEALTH_ALIVE;
		health->dns_failures += node_status_blames_dns(status);
		region->alive += state == NODE_HEALTH_ALIVE;
		const bool can_vote =
			replica_health_of(statuses, node->id, META_GROUP, health->meta_leader) == REPLICA_HEALTH_OK;

		health->meta_voters_wanted += node->meta_voter;
		health->meta_wanted_alive += node->meta_voter && can_vote;
		health->meta_voters += node->meta_voting;
		health->meta_voters_alive += node->meta_voting && can_vote;
		health->refused_total += field_u64(status->json, "residency.refused_total");
		health->violation_total += field_u64(status->json, "residency.violation_total");
		health->deletions_pending += field_u64(status->json, "erasure.deletions_pending");
		health->erase_requests_pending += field_u64(status->json, "erasure.requests_pending");
		health->purges_pending += field_u64(status->json, "erasure.purges_pending");
		health->purges_total += field_u64(status->json, "erasure.purges_total");
		health->erasures_late += field_u64(status->json, "erasure.late");
		health->erasures_late_total += field_u64(status->json, "erasure.late_total");
		if (state != NODE_HEALTH_ALIVE)
			node_problem(health, map, node->id, node_health_phrase(state));
		conditions_health(map, status, health);
	}
}

static void shard_health(const struct cluster_map *map, const struct statuses *statuses, const struct map_shard *shard,
	struct health *health)
{
	const struct policy *policy = map_policy_find(map, shard->policy);
	const struct map_node *leader = map_node_find(map, statuses_leader(statuses, shard->id));
	bool counted[MAP_REGIONS_MAX] = { false }, under;
	unsigned copies = shard_live_copies(statuses, shard, leader == NULL ? 0 : leader->id);
	struct voter_loss loss;

	/* Omitted replicas may be healthy. Their node's condition makes the verdict degraded. */
	for (unsigned i = 0; i < shard->replica_count; i++)
		copies += shard->replicas[i].role == ROLE_VOTER &&
			  replica_health_of(statuses, shard->replicas[i].node, shard->id, 0) == REPLICA_HEALTH_UNKNOWN;
	under = policy != NULL && copies < policy->copies;
	health->shards++;
	health->under_copied += under;
	health->led += leader != NULL;
	for (unsigned i = 0; i < shard->replica_count; i++) {
		const struct map_node *node = map_node_find(map, shard->replicas[i].node);

		if (node == NULL || counted[node->region])
			continue;
		counted[node->region] = true;
		health->regions[node->region].shards++;
		health->regions[node->region].under_copied += under;
	}
	if (leader != NULL)
		health->regions[leader->region].leaders++;
	else if (group_is_damaged_everywhere(map, statuses, shard))
		worse(health, VERDICT_UNAVAILABLE, "%s%llu has stopped, because every copy is damaged", "shard ",
			shard->id);
	else if (statuses_lack_leader(statuses, shard))
		worse(health, VERDICT_UNAVAILABLE, "%s%llu has no reachable leader", "shard ", shard->id);
	if (outage_blocks_commits(map, statuses, shard, &loss)) {
		health->blocked++;
		worse(health, VERDICT_UNAVAILABLE, "%s%llu has a leader but no write quorum", "shard ", shard->id);
	}
	if (leader != NULL &&
		json_is_true(json_object_get(statuses_replica(statuses, leader->id, shard->id), "suspended"))) {
		health->suspended++;
		worse(health, VERDICT_UNAVAILABLE, "%s%llu is suspended", "directory shard ", shard->id);
	}
	if (under)
		worse(health, VERDICT_DEGRADED, "%s%llu has fewer live copies than its policy requires", "shard ",
			shard->id);
}

bool health_lacks_new_voters(const struct health *health)
{
	return 2 * health->meta_voters_alive > health->meta_voters && health->meta_voters_wanted > 0 &&
	       2 * health->meta_wanted_alive <= health->meta_voters_wanted;
}

void health_of(const struct cluster_map *map, const struct statuses *statuses, struct health *health)
{
	char unfilled[UNFILLED_PROBLEM_MAX];
	struct voter_loss loss;

	memset(health, 0, sizeof(*health));
	health->meta_leader = statuses_leader(statuses, META_GROUP);
	health->copy_checks = copy_checks_of(map, statuses);
	if (health->copy_checks.undecided > 0)
		worse(health, VERDICT_DEGRADED, "the copies of %s differ, and no majority agrees",
			copy_group_name(health->copy_checks.first_undecided).text, 0);
	regions_health(map, statuses, health);
	nodes_health(map, statuses, health);
	health->meta_unseen = health->meta_leader == 0 && health->alive == 0 && health->dns_failures > 0;
	if (group_is_damaged_everywhere(map, statuses, NULL))
		worse(health, VERDICT_UNAVAILABLE, "%s", "meta has stopped, because every copy is damaged", 0);
	else if (health->meta_leader == 0 && !health->meta_unseen)
		worse(health, VERDICT_UNAVAILABLE, "meta has no reachable leader%s", "", 0);
	health->meta_blocked = outage_blocks_commits(map, statuses, NULL, &loss);
	if (health->meta_blocked)
		worse(health, VERDICT_UNAVAILABLE, "%s", "meta has a leader but no write quorum", 0);
	for (uint32_t i = 0; i < map->shard_count; i++)
		shard_health(map, statuses, &map->shards[i], health);
	for (uint32_t i = 0; i < map->operation_count; i++)
		health->operations += map->operations[i].state == OPERATION_RUNNING;
	for (uint32_t i = 0; i < statuses->count; i++) {
		const struct map_node *node = map_node_find(map, statuses->at[i].node);
		const json_t *encryption = json_object_get(statuses->at[i].json, "encryption");
		const char *state = field_text(encryption, "state");
		const bool starts = strcmp(state, "waiting") == 0 && map_feature(map, FEATURE_ENCRYPTION);

		health->unreported += node != NULL && node->state != NODE_GONE && !node->encrypts &&
				      (starts || strcmp(state, "on") == 0);
	}
	if (health->meta_voters < health->meta_voters_wanted)
		worse(health, VERDICT_DEGRADED, "meta has too few voters%s", "", 0);
	if (health->meta_voters_alive < health->meta_voters)
		worse(health, VERDICT_DEGRADED, "%s", "a meta voter is not up to date", 0);
	if (health->violation_total > 0)
		worse(health, VERDICT_DEGRADED, "residency violations detected%s: %llu", "", health->violation_total);
	if (health->erasures_late > 0)
		worse(health, VERDICT_DEGRADED,
			"erasure is overdue%s: %llu replicas have kept deleted data for longer than erase_within", "",
			health->erasures_late);
	health->verdict_if_filled = health->verdict;
	if (unfilled_problem(map, unfilled))
		worse(health, VERDICT_UNAVAILABLE, "%s", unfilled, 0);
	name_absence_first(health);
}

/* How far the node's ledger goes, by the head that meta keeps. */
static json_t *ledger_json(const struct map_node *node)
{
	json_t *item;

	if (node == NULL || node->ledger.at.sequence == 0)
		return json_null();
	item = json_object();
	set(item, "records", json_integer((json_int_t)node->ledger.at.sequence));
	set(item, "signed_at", json_time_us(node->ledger.time_us));
	return item;
}

/* As the node said it; null when it did not. */
static void set_said(json_t *item, const json_t *status, const char *name)
{
	json_t *value = json_object_get(status, name);

	set(item, name, value == NULL ? json_null() : json_incref(value));
}

static json_t *nodes_json(const struct cluster_map *map, const struct statuses *statuses)
{
	json_t *list = json_array();

	for (uint32_t i = 0; i < statuses->count; i++) {
		const struct node_status *status = &statuses->at[i];
		const struct map_node *node = map_node_find(map, status->node);
		json_t *item = json_object();
		char label[PLACE_TEXT_MAX];

		node_label(map, status->node, label);
		set(item, "node", json_id(status->node));
		set(item, "label", json_string(label));
		set(item, "place", json_string(node == NULL ? "" : node->place.text));
		set(item, "region", json_string(region_of_node(map, status->node)));
		set(item, "answers", json_boolean(status->json != NULL));
		node_health_describe(item, status);
		set(item, "map_epoch", json_integer((json_int_t)field_u64(status->json, "map_epoch")));
		set(item, "replicas", json_integer((json_int_t)node_status_hosted(status)));
		set_said(item, status->json, "residency");
		set_said(item, status->json, "erasure");
		set_said(item, status->json, "certificate_days_left");
		set_said(item, status->json, "disk_free_bytes");
		set_said(item, status->json, "version");
		set(item, "ledger", ledger_json(node));
		json_array_append_new(list, item);
	}
	return list;
}

static void set_worst_rtt(json_t *item, const struct cluster_map *map, const struct statuses *statuses)
{
	struct rtt_matrix matrix;
	uint32_t worst = 0, a = 0, b = 0, floor_us;
	json_t *rtt = json_object();

	statuses_rtt(statuses, map, &matrix);
	for (uint32_t i = 0; i < matrix.count; i++) {
		for (uint32_t j = i + 1; j < matrix.count; j++) {
			if (matrix.us[i][j] == LATENCY_UNKNOWN || matrix.us[i][j] <= worst)
				continue;
			worst = matrix.us[i][j];
			a = i;
			b = j;
		}
	}
	if (worst == 0) {
		json_decref(rtt);
		set(item, "worst_rtt", json_null());
		return;
	}
	floor_us = latency_fibre(map->regions[a].latitude, map->regions[a].longitude, map->regions[b].latitude,
		map->regions[b].longitude);
	set(rtt, "from", json_string(map->regions[a].name));
	set(rtt, "to", json_string(map->regions[b].name));
	set(rtt, "rtt_ms", json_real(worst / 1000.0));
	set(rtt, "floor_ms", floor_us == LATENCY_UNKNOWN ? json_null() : json_real(floor_us / 1000.0));
	set(item, "worst_rtt", rtt);
}

static json_t *proposals_json(const struct cluster_map *map)
{
	const struct waiting_proposals waiting = proposals_waiting(map);
	json_t *item = json_object();

	set(item, "waiting", json_integer(waiting.count));
	set(item, "oldest_at", json_time_us(waiting.oldest_us));
	return item;
}

json_t *health_item(const struct cluster_map *map, const struct statuses *statuses, const struct health *health)
{
	const struct write_obstacle *obstacle = write_obstacle_find(map);
	json_t *item = json_object(), *regions = json_array(), *residency = json_object(), *erasure = json_object();
	char label[PLACE_TEXT_MAX];

	for (uint32_t i = 0; i < map->region_count; i++) {
		const struct region_health *region = &health->regions[i];
		json_t *row = json_object();

		set(row, "region", json_string(map->regions[i].name));
		set(row, "place", json_string(map->regions[i].site.place.text));
		set(row, "nodes", json_integer(region->nodes));
		set(row, "alive", json_integer(region->alive));
		set(row, "shards", json_integer(region->shards));
		set(row, "leaders", json_integer(region->leaders));
		set(row, "under_copied", json_integer(region->under_copied));
		json_array_append_new(regions, row);
	}
	if (health->meta_leader != 0)
		node_label(map, health->meta_leader, label);
	set(residency, "refused_total", json_integer((json_int_t)health->refused_total));
	set(residency, "violation_total", json_integer((json_int_t)health->violation_total));
	set(erasure, "deletions_pending", json_integer((json_int_t)health->deletions_pending));
	set(erasure, "requests_pending", json_integer((json_int_t)health->erase_requests_pending));
	set(erasure, "purges_pending", json_integer((json_int_t)health->purges_pending));
	set(erasure, "purges_total", json_integer((json_int_t)health->purges_total));
	set(erasure, "late", json_integer((json_int_t)health->erasures_late));
	set(erasure, "late_total", json_integer((json_int_t)health->erasures_late_total));
	set(item, "verdict", json_string(verdict_word(health->verdict)));
	set(item, "problem", health->problem[0] == '\0' ? json_null() : json_string(health->problem));
	set(item, "unwritable", obstacle == NULL ? json_null() : json_string(obstacle->reason));
	set(item, "drill", json_boolean(map->restores->is_drill));
	set(item, "epoch", json_integer((json_int_t)map->epoch));
	set(item, "nodes_total", json_integer(health->nodes));
	set(item, "nodes_alive", json_integer(health->alive));
	set(item, "shards", json_integer(health->shards));
	set(item, "shards_led", json_integer(health->led));
	set(item, "under_copied", json_integer(health->under_copied));
	set(item, "operations_running", json_integer(health->operations));
	set(item, "meta_leader", health->meta_leader == 0 ? json_null() : json_string(label));
	set(item, "meta_voters", json_integer(health->meta_voters));
	set(item, "meta_voters_alive", json_integer(health->meta_voters_alive));
	set(item, "meta_voters_wanted", json_integer(health->meta_voters_wanted));
	set(item, "residency", residency);
	set(item, "erasure", erasure);
	set(item, "copy_check", copy_checks_json(&health->copy_checks));
	set(item, "proposals", proposals_json(map));
	set(item, "missing", backup_inventory_json(map));
	set(item, "regions", regions);
	set(item, "nodes", nodes_json(map, statuses));
	set_worst_rtt(item, map, statuses);
	return item;
}
