/* server/node_status.c: what a node says of itself: its replicas, how far the others are, its residency counters. JSON,
 * for administrators and clients (domctl), and for other nodes, whose API shows the whole cluster. Never a key. */
#include "server/node/node_internal.h"
#include "server/node/verbs.h"

#include <string.h>

#include "base/buffer.h"
#include "base/text.h"
#include "base/units.h"
#include "server/node/access/gate.h"
#include "server/node/compliance/erasure.h"
#include "server/node/control/outside.h"
#include "server/node/placement/moves.h"
#include "server/node/telemetry/lag.h"
#include "server/node/telemetry/node_counts.h"
#include "storage/disk.h"

enum { STATUS_JSON_MAX = 1 << 20 };

static void json_u64(struct text *text, const char *name, uint64_t value)
{
	text_add(text, "\"");
	text_add(text, name);
	text_add(text, "\":");
	text_add_u64(text, value);
}

static void json_id(struct text *text, const char *name, uint64_t value)
{
	/* Ids may exceed 2^53: text, as the JSON rules say. */
	text_add(text, "\"");
	text_add(text, name);
	text_add(text, "\":\"");
	text_add_u64(text, value);
	text_add(text, "\"");
}

static const char *member_role_name(uint8_t role)
{
	return role == ROLE_VOTER ? "voter" : role == ROLE_WITNESS ? "witness" : "learner";
}

static void status_copies(const struct node *node, const struct hosted *hosted, struct text *text)
{
	bool first = true;

	for (const struct move_task *task = hosted->move_tasks; task != NULL; task = task->next) {
		uint64_t sent, left;

		if (!copy_task_progress(node, task, &sent, &left))
			continue;
		text_add(text, first ? ",\"copies\":[{" : ",{");
		json_id(text, "operation", task->operation);
		text_add(text, ",");
		json_u64(text, "sent_bytes", sent);
		text_add(text, ",");
		json_u64(text, "left_bytes", left);
		text_add(text, "}");
		first = false;
	}
	text_add(text, first ? "" : "]");
}

static void status_replica(const struct node *node, const struct hosted *hosted, struct text *text)
{
	static const char *const roles[] = { "none", "follower", "precandidate", "candidate", "leader" };
	const struct group *group = driver_group(hosted->driver);
	struct group_status status = group_status(group, node->time.now_ns);
	const struct membership *membership = group_membership(group);
	int own = membership_find(membership, driver_replica_id(hosted->driver));

	text_add(text, "{");
	json_id(text, "shard", hosted->group);
	text_add(text, ",");
	json_id(text, "policy", hosted->policy);
	text_add(text, ",");
	json_id(text, "replica", driver_replica_id(hosted->driver));
	text_add(text, ",\"role\":\"");
	text_add(text, roles[status.role]);
	text_add(text, "\",\"member\":\"");
	text_add(text, own < 0 || (hosted == node->meta && node->outside->is)
			       ? "none"
			       : member_role_name(membership->at[own].role_new));
	text_add(text, "\",");
	json_u64(text, "term", status.term);
	text_add(text, ",");
	json_u64(text, "last", status.last);
	text_add(text, ",");
	json_u64(text, "commit", status.commit);
	text_add(text, ",");
	json_u64(text, "applied", driver_applied(hosted->driver));
	text_add(text, ",");
	json_u64(text, "size", engine_size(driver_engine(hosted->driver)));
	text_add(text, ",");
	json_id(text, "leader_node", driver_leader_node(hosted->driver));
	text_add(text, ",\"lease\":");
	text_add(text, status.lead_until_ns > node->time.now_ns ? "true" : "false");
	if (hosted_recovering(node, hosted))
		text_add(text, ",\"state\":\"recovering\"");
	if (driver_diverged(hosted->driver))
		text_add(text, ",\"state\":\"diverged\"");
	if (status.role == GROUP_LEADER) {
		status_copies(node, hosted, text);
		text_add(text, status.degraded ? ",\"degraded\":true" : "");
		text_add(text, ",");
		json_u64(text, "due_index", lag_due_index(node, hosted));
		text_add(text, ",\"members\":[");
		for (unsigned i = 0; i < membership->count; i++) {
			struct group_progress progress = { 0 };
			struct snapshot_progress snapshot;

			text_add(text, i == 0 ? "{" : ",{");
			json_id(text, "node", membership->at[i].node);
			text_add(text, ",");
			json_u64(text, "match",
				group_progress(group, membership->at[i].replica, &progress) ? progress.match
											    : status.durable);
			if (driver_snapshot_progress(hosted->driver, membership->at[i].replica, &snapshot)) {
				text_add(text, ",");
				json_u64(text, "snapshot_sent_bytes", snapshot.sent);
				text_add(text, ",");
				json_u64(text, "snapshot_total_bytes", snapshot.total);
			}
			text_add(text, ",\"role\":\"");
			text_add(text, member_role_name(membership->at[i].role_new));
			text_add(text, "\"}");
		}
		text_add(text, "]");
	}
	text_add(text, "}");
}

static void status_residency(const struct node *node, struct text *text)
{
	for (unsigned pass = 0; pass < 2; pass++) {
		uint64_t total = 0;

		text_add(text, pass == 0 ? "\"residency\":{\"refused\":{" : ",\"violation\":{");
		for (unsigned i = 0; i < RESIDENCY_LAYERS; i++) {
			uint64_t count = pass == 0 ? node->residency.refused[i] : node->residency.violation[i];

			if (i > 0)
				text_add(text, ",");
			json_u64(text, residency_layer_name((enum residency_layer)i), count);
			total += count;
		}
		text_add(text, pass == 0 ? "}," : "},");
		json_u64(text, pass == 0 ? "refused_total" : "violation_total", total);
	}
	text_add(text, "}");
}

/* Of the disk that the data is on; null when it does not tell. */
static void status_disk(const struct node *node, struct text *text)
{
	uint64_t bytes;

	text_add(text, ",\"disk_free_bytes\":");
	if (disk_free_bytes(node->options.data, &bytes) == STATUS_OK)
		text_add_u64(text, bytes);
	else
		text_add(text, "null");
}

/* Whole days; negative: over. */
static void status_certificate(const struct node *node, struct text *text)
{
	text_add(text, ",\"certificate_days_left\":");
	if (node->options.certificate_ends_s == 0)
		text_add(text, "null");
	else
		text_add_i64(
			text, days_until(node->options.certificate_ends_s, (int64_t)(node->time.wall_us / 1000000)));
}

/* While an authority's key is replaced: how many connections here still hang on the one that is to go. */
static void status_old_authorities(const struct node *node, struct text *text)
{
	const struct cluster_map *map = node_map_in_force(node);
	bool first = true;

	text_add(text, ",\"old_authorities\":[");
	for (uint32_t i = 0; i <= map->region_count; i++) {
		const struct map_region *region = i < map->region_count ? &map->regions[i] : NULL;
		const struct map_successor *successor = region == NULL ? &map->admin_successor : &region->successor;
		const uint8_t *old = region == NULL ? map->admin.spki_sha256 : region->spki_sha256;

		if (successor->since_epoch == 0)
			continue;
		text_add(text, first ? "{\"region\":\"" : ",{\"region\":\"");
		text_add(text, region == NULL ? "" : region->name);
		text_add(text, "\",");
		json_u64(text, "connections",
			node->io.connections_by == NULL ? 0 : node->io.connections_by(node->io.arg, old));
		text_add(text, "}");
		first = false;
	}
	text_add(text, "]");
}

static void status_latency(const struct node *node, struct text *text)
{
	text_add(text, ",\"latency\":{");
	for (unsigned op = 0; op < COUNTS_OPS; op++) {
		if (counts_op_name(op) == NULL)
			continue;
		text_add(text, op == 0 ? "\"" : ",\"");
		text_add(text, counts_op_name(op));
		text_add(text, "\":");
		latency_history_json(&node->counts->history[op], node->time.now_ns, text);
	}
	text_add(text, "}");
}

static struct buffer *status_make(const struct node *node, bool slow)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct buffer *buffer = buffer_new(STATUS_JSON_MAX);
	struct text text;
	bool first = true;

	if (buffer == NULL)
		return NULL;
	text_init(&text, (char *)buffer->data, buffer->size);
	text_add(&text, "{");
	json_id(&text, "node", node->identity.node);
	text_add(&text, ",\"place\":\"");
	text_add(&text, node->options.place.text);
	text_add(&text, "\",");
	json_u64(&text, "map_epoch", map->epoch);
	text_add(&text, ",");
	json_u64(&text, "requests", node->requests);
	text_add(&text, ",");
	node_conditions_json(node, &text);
	if (slow)
		status_latency(node, &text);
	text_add(&text, ",\"rtt_us\":{");
	for (uint32_t i = 0; i < map->node_count; i++) {
		uint32_t rtt = map->nodes[i].id == node->identity.node || !node->running
				       ? 0
				       : liveness_rtt_us(node->liveness, map->nodes[i].id);

		if (rtt == 0)
			continue;
		text_add(&text, first ? "\"" : ",\"");
		text_add_u64(&text, map->nodes[i].id);
		text_add(&text, "\":");
		text_add_u64(&text, rtt);
		first = false;
	}
	text_add(&text, "},\"alive\":[");
	first = true;
	for (uint32_t i = 0; i < map->node_count && node->running; i++) {
		if (map->nodes[i].id != node->identity.node &&
			!liveness_alive(node->liveness, map->nodes[i].id, node->time.now_ns))
			continue;
		text_add(&text, first ? "\"" : ",\"");
		text_add_u64(&text, map->nodes[i].id);
		text_add(&text, "\"");
		first = false;
	}
	text_add(&text, "],\"replicas\":[");
	first = true;
	for (size_t i = 0; i < node->table_size; i++) {
		if (node->table[i] == NULL || text.size + 4096 > text.capacity)
			continue;
		if (!first)
			text_add(&text, ",");
		status_replica(node, node->table[i], &text);
		first = false;
	}
	text_add(&text, "],");
	status_residency(node, &text);
	text_add(&text, ",");
	erasure_json(node, &text);
	status_old_authorities(node, &text);
	status_certificate(node, &text);
	status_disk(node, &text);
	text_add(&text, ",");
	json_u64(&text, "old_clients", node->io.old_clients == NULL ? 0 : node->io.old_clients(node->io.arg));
	text_add(&text, ",");
	json_u64(&text, "wall_us", node_wall_us(node, node->clock.system_offset_us));
	text_add(&text, ",");
	slow_json(node, slow ? SLOW_TOLD : 0, &text);
	text_add(&text, ",\"version\":\"" DOMICILE_VERSION "\"}");
	buffer->size = text.size; /* it is nobody else's yet */
	return buffer;
}

struct buffer *node_status(struct node *node, struct node_time time)
{
	node_enter(node, time);
	return status_make(node, true);
}

void node_status_requested(struct node *node, const struct verb_call *call)
{
	struct buffer *status = status_make(node, node_access_may_inspect(node, call->who));
	struct message reply = { .kind = MESSAGE_REPLY, .request = call->request };

	if (status == NULL) {
		verb_reply(node, call, STATUS_BUSY, "this node is out of memory");
		return;
	}
	reply.reply.map_epoch = node_map_in_force(node)->epoch;
	reply.reply.detail = buffer_bytes(status);
	node->io.reply(node->io.arg, call->connection, &reply);
	buffer_unref(status);
}

/* --- from node to node ------------------------------------------------------------------------------------ */

void node_ask_status(struct node *node, uint64_t peer)
{
	verb_send(node, peer, "node.status", bytes_of(NULL, 0));
}

void node_status_asked(struct node *node, uint64_t from, struct bytes body)
{
	struct buffer *status = status_make(node, true);

	(void)body;
	if (status != NULL)
		verb_send(node, from, "node.told", buffer_bytes(status));
	buffer_unref(status);
}

void node_status_told(struct node *node, uint64_t from, struct bytes body)
{
	if (node->io.told != NULL)
		node->io.told(node->io.arg, from, body);
}
