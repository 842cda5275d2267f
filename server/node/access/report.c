/* What a node reports about access control. See server/node/access/gate.h. */
#include "base/buffer.h"
#include "policy/access/admin_rules.h"
#include "server/metrics/metrics.h"
#include "server/node/access/gate.h"
#include "server/node/core.h"
#include "server/node/reply.h"
#include "server/node/verbs.h"

static void encode_table(const struct node *node, struct packer *packer)
{
	access_table_encode_redacted(&node_map_in_force(node)->access, packer);
}

static void encode_refusals(const struct node *node, struct packer *packer)
{
	access_refusals_encode(&access_state(node)->refusals, packer);
}

static void answer(
	struct node *node, uint64_t connection, uint64_t request, void (*encode)(const struct node *, struct packer *))
{
	struct message reply;
	struct packer packer;

	pack_init(&packer, NULL, 0);
	encode(node, &packer);
	struct buffer *body = buffer_new(packer.size);
	if (body == NULL) {
		gateway_busy(node, connection, request, BUSY_MEMORY, "this node is out of memory");
		return;
	}
	pack_init(&packer, body->data, body->size);
	encode(node, &packer);
	gateway_reply_begin(node, &reply, request, STATUS_OK);
	reply.reply.detail = buffer_bytes(body);
	reply.reply.version = node_map_in_force(node)->access.changed_epoch;
	node_reply(node, connection, &reply);
	buffer_unref(body);
}

void access_table_requested(struct node *node, const struct verb_call *call)
{
	answer(node, call->connection, call->request, encode_table);
}

void access_refusals_requested(struct node *node, const struct verb_call *call)
{
	answer(node, call->connection, call->request, encode_refusals);
}

void node_access_metrics(const struct node *node, struct metrics *metrics)
{
	static const enum metric families[] = { METRIC_ACCESS_WOULD_DENY, METRIC_ACCESS_DENIED };
	const struct access_table *table = &node_map_in_force(node)->access;

	metrics_family(metrics, METRIC_ACCESS_ENABLED);
	metrics_add(metrics, table->settings.enabled, NULL);
	metrics_family(metrics, METRIC_ACCESS_EPOCH);
	metrics_add(metrics, (double)table->changed_epoch, NULL);
	metrics_family(metrics, METRIC_ACCESS_GRANTS);
	metrics_add(metrics, table->grant_count, NULL);
	for (unsigned enabled = 0; enabled < 2; enabled++) {
		metrics_family(metrics, families[enabled]);
		for (unsigned i = 0; i < ACCESS_COUNTERS; i++)
			metrics_add(metrics, (double)access_state(node)->refused[enabled][i], "missing",
				i < ACCESS_RIGHT_COUNT ? access_right_names[i] : "role", NULL);
	}
}
