/* See restore/watch.h. */
#include "server/node/restore/watch.h"

#include "base/log.h"
#include "base/time_units.h"
#include "server/node/backup/backup.h"
#include "server/node/backup/tasks.h"
#include "server/node/control/admin.h"
#include "server/node/meta_change.h"
#include "server/node/outside.h"
#include "server/node/core.h"
#include "server/node/verbs.h"

enum { REPEAT_S = 5 }; /* Of a proposal about a silent node. */

static struct watched_node *find_watched(struct restore_watch *watch, uint64_t id)
{
	for (uint32_t i = 0; i < watch->count; i++)
		if (watch->nodes[i].id == id)
			return &watch->nodes[i];
	return NULL;
}

void restore_watch_heard(const struct node *node, struct restore_watch *watch, uint64_t from)
{
	struct watched_node *watched = find_watched(watch, from);

	if (watched != NULL)
		watched->heard_ns = node_now_ns(node);
}

static void choose_watched(const struct node *node, struct restore_watch *watch)
{
	const struct cluster_map *map = node_meta_map(node);
	uint32_t kept = 0;

	for (uint32_t i = 0; i < watch->count; i++)
		if (restore_table_uses_node(map->restores, watch->nodes[i].id))
			watch->nodes[kept++] = watch->nodes[i];
	watch->count = kept;
	for (const struct map_node *at = map->nodes; at < map->nodes + map->node_count; at++) {
		if (at->id == node_self(node) || find_watched(watch, at->id) != NULL ||
			!restore_table_uses_node(map->restores, at->id))
			continue;
		assert(watch->count < MAP_NODES_MAX);
		watch->nodes[watch->count++] = (struct watched_node){ .id = at->id, .heard_ns = node_now_ns(node) };
	}
}

static void watch_nodes(struct node *node, struct restore_watch *watch)
{
	const uint64_t now_ns = node_now_ns(node);

	choose_watched(node, watch);
	for (struct watched_node *at = watch->nodes; at < watch->nodes + watch->count; at++) {
		const uint64_t silent_s = (now_ns - at->heard_ns) / SECOND_NS;

		if (silent_s < RESTORE_SILENT_S || now_ns < at->proposed_ns + REPEAT_S * SECOND_NS)
			continue;
		if (at->proposed_ns < at->heard_ns)
			log_warn("a node that runs a restore or a prune is unreachable", LOG_U("node", at->id));
		at->proposed_ns = now_ns;
		restore_send_step(
			node, &(struct restore_change){ .id = at->id,
				      .action = silent_s < RESTORE_DEAD_S ? RESTORE_NODE_SILENT : RESTORE_NODE_DEAD });
	}
}

static void watch_domctl(struct node *node, struct restore_watch *watch)
{
	const struct restore_table *table = node_meta_map(node)->restores;
	uint64_t id = 0;

	for (uint32_t i = 0; id == 0 && i < table->count; i++)
		id = restore_record_waits(table, &table->records[i]) ? table->records[i].request.id : 0;
	if (id != watch->idle_restore)
		watch->idle_ns = node_now_ns(node);
	watch->idle_restore = id;
	if (id != 0 && node_now_ns(node) >= watch->idle_ns + RESTORE_IDLE_S * SECOND_NS)
		restore_send_step(node, &(struct restore_change){ .action = RESTORE_EXPIRE, .id = id });
}

/* This also finds the claims from before a restart. */
static void release_claims(struct node *node)
{
	const struct restore_table *table = node_map_in_force(node)->restores;

	for (uint32_t i = 0; i < table->claim_count; i++) {
		const struct prune_claim claim = table->claims[i];

		if (claim.node == node_self(node) && !backup_tasks_need_claim(node, claim.token))
			restore_send_step(node,
				&(struct restore_change){ RESTORE_RELEASE_PRUNE, claim.node, .token = claim.token });
	}
}

static bool is_idle(const struct restore_table *table)
{
	for (uint32_t i = 0; i < table->count; i++)
		if (!restore_record_ended(table, &table->records[i]))
			return false;
	return table->claim_count == 0;
}

void restore_watch_run(struct node *node, struct restore_watch *watch)
{
	const struct restore_table *table = node_map_in_force(node)->restores;
	const bool idle = is_idle(table), leads = node_meta(node) != NULL && driver_leads(node_meta(node)->driver);
	const uint64_t leader = outside_meta_leader(node);

	if (idle || !leads) {
		watch->count = 0;
		watch->idle_restore = 0;
	}
	if (idle)
		return;
	if (leads) {
		watch_nodes(node, watch);
		watch_domctl(node, watch);
	} else if (leader != 0 && leader != node_self(node) && restore_table_uses_node(table, node_self(node))) {
		verb_send(node, leader, RESTORE_VERB_ALIVE, bytes_of(NULL, 0));
	}
	release_claims(node);
	node_wake(node, SERVICE_ID(backup_restore), node_now_ns(node) + SECOND_NS);
}
