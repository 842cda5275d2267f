/* The access log's admin verbs, and the dispatch of its messages between nodes.
 *
 *	accesslog.heads  -> for each node and former node: u64 ID, and the head that meta keeps
 *	accesslog.list   -> for each log on this node: u64 policy, u8 whether records wait that a read would not return
 *	accesslog.read   u64 policy, sequence, since_us -> u64 next sequence, then a segment; see log_store_load() */
#include <stdlib.h>

#include "server/node/access_log/internal.h"

enum { FETCHES_MAX = 8 };

void verbs_send(struct node *node, uint64_t peer, const char *verb, struct bytes body)
{
	const struct message message = { .kind = MESSAGE_ADMIN, .admin = { .verb = bytes_text(verb), .body = body } };

	node->io.send(node->io.arg, peer, &message);
}

bool access_log_from_peer(struct node *node, uint64_t from, const struct message *message)
{
	const struct message_admin *admin = &message->admin;

	if (bytes_equal(admin->verb, bytes_text(VERB_ASK_HEAD)))
		anchor_asked(node, from);
	else if (bytes_equal(admin->verb, bytes_text(VERB_TELL_HEAD)))
		anchor_told(node, from, admin->body);
	else if (bytes_equal(admin->verb, bytes_text(VERB_FORWARD)))
		forward_received(node, from, admin->body);
	else if (bytes_equal(admin->verb, bytes_text(VERB_ACKNOWLEDGE)))
		forward_acknowledged(node, admin->body);
	else
		return false;
	return true;
}

typedef void pack_answer_fn(const struct node *node, const void *arg, struct packer *packer);

static void answer(struct node *node, uint64_t connection, uint64_t request, pack_answer_fn *pack, const void *arg)
{
	struct message reply;
	struct packer packer;

	pack_init(&packer, NULL, 0);
	pack(node, arg, &packer);
	struct buffer *buffer = buffer_new(packer.size);
	if (buffer == NULL) {
		gateway_busy(node, connection, request, BUSY_MEMORY, "this node is out of memory");
		return;
	}
	pack_init(&packer, buffer->data, buffer->size);
	pack(node, arg, &packer);
	gateway_reply_begin(node, &reply, request, STATUS_OK);
	reply.reply.detail = pack_result(&packer);
	node->io.reply(node->io.arg, connection, &reply);
	buffer_unref(buffer);
}

static void pack_heads(const struct node *node, const void *arg, struct packer *packer)
{
	const struct cluster_map *map = node_map_in_force(node);

	(void)arg;
	for (uint32_t i = 0; i < map->node_count; i++) {
		pack_u64(packer, map->nodes[i].id);
		ledger_head_encode(&map->nodes[i].access_log, packer);
	}
	for (uint32_t i = 0; i < map->former_count; i++) {
		pack_u64(packer, map->formers[i].id);
		ledger_head_encode(&map->formers[i].access_log, packer);
	}
}

static void pack_policies(const struct node *node, const void *arg, struct packer *packer)
{
	const struct access_logs *logs = node->access_logs;

	(void)arg;
	for (uint32_t i = 0; i < logs->count; i++) {
		const struct policy_log *log = logs->logs[i];

		pack_u64(packer, log->policy);
		pack_u8(packer,
			log->failing || log->dropped_ms != 0 || (log->state == LOG_AWAY && log->chunk_count > 0));
	}
}

static void pack_segment(const struct node *node, const void *arg, struct packer *packer)
{
	const struct log_segment *segment = arg;
	const struct bytes bytes = buffer_bytes(segment->bytes);

	(void)node;
	pack_u64(packer, segment->next);
	pack_raw(packer, bytes.data, bytes.size);
}

void verbs_answer_fetch(struct node *node, struct log_fetch *fetch)
{
	if (fetch->status == STATUS_OK || fetch->status == STATUS_NOT_FOUND)
		answer(node, fetch->connection, fetch->request, pack_segment, &fetch->segment);
	else
		gateway_reply(
			node, fetch->connection, fetch->request, STATUS_BUSY, "the node cannot read its access log");
	buffer_unref(fetch->segment.bytes);
	free(fetch);
	node->access_logs->fetch_count--;
}

static void queue_fetch(struct node *node, uint64_t connection, const struct message *message)
{
	struct access_logs *logs = node->access_logs;
	struct log_fetch wanted = { .connection = connection, .request = message->request };
	struct unpacker unpacker;

	unpack_init(&unpacker, message->admin.body);
	const uint64_t policy = unpack_u64(&unpacker);
	wanted.sequence = unpack_u64(&unpacker);
	wanted.since_us = unpack_u64(&unpacker);
	if (!unpack_end(&unpacker)) {
		gateway_reply(node, connection, message->request, STATUS_INVALID,
			"cannot decode the request; check that domctl and the node have the same version");
		return;
	}
	const struct policy_log *log = logs_find(logs, policy);
	if (log == NULL && policy != CHECKPOINT_LOG) {
		answer(node, connection, message->request, pack_segment, &wanted.segment);
		return;
	}
	wanted.store = log != NULL ? log->store : logs->anchoring.store;
	struct log_fetch *fetch = logs->fetch_count < FETCHES_MAX ? malloc(sizeof(*fetch)) : NULL;
	if (fetch == NULL) {
		gateway_busy(node, connection, message->request, BUSY_REQUESTS,
			"too many reads of the access log are pending on this node; retry shortly");
		return;
	}
	*fetch = wanted;
	list_push_back(&logs->fetches, &fetch->link);
	logs->fetch_count++;
	logs_wake(node, node->time.now_ns);
}

bool access_log_requested(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message)
{
	const struct bytes verb = message->admin.verb;
	const bool heads = bytes_equal(verb, bytes_text("accesslog.heads"));
	const bool list = bytes_equal(verb, bytes_text("accesslog.list"));

	if (!heads && !list && !bytes_equal(verb, bytes_text("accesslog.read")))
		return false;
	if (who->role != PEER_ADMIN)
		gateway_reply(node, connection, message->request, STATUS_DENIED,
			"only an administrator or auditor can read the access log; use an admin certificate");
	else if (node->access_logs == NULL)
		gateway_reply(node, connection, message->request, STATUS_BUSY, "this node belongs to no cluster yet");
	else if (heads || list)
		answer(node, connection, message->request, heads ? pack_heads : pack_policies, NULL);
	else
		queue_fetch(node, connection, message);
	return true;
}
