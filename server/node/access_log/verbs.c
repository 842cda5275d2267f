/* The access log's admin verbs.
 *
 *	accesslog.heads  -> for each node and former node: u64 ID, and the head that meta keeps
 *	accesslog.list   -> for each log on this node: u64 policy, u8 whether records wait that a read would not return
 *	accesslog.read   u64 policy, sequence, since_us -> u64 next sequence, then a segment; see log_store_load()
 *	accesslog.find   see policy/access_log/find.h */
#include <stdlib.h>

#include "server/node/access_log/internal.h"
#include "server/node/residency.h"
#include "server/node/reply.h"
#include "server/node/verbs.h"

enum { FETCHES_MAX = 8 };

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
	node_reply(node, connection, &reply);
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
	const struct access_logs *logs = access_logs_state(node);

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
	const struct log_fetch *fetch = arg;
	const struct bytes bytes = buffer_bytes(fetch->segment.bytes);

	(void)node;
	pack_u64(packer, fetch->segment.next);
	if (fetch->find.subject != 0)
		pack_u8(packer, !fetch->damaged);
	pack_raw(packer, bytes.data, bytes.size);
}

void verbs_run_fetch(struct log_fetch *fetch)
{
	const struct log_find *find = &fetch->find;
	struct log_encoder encoder;

	fetch->status = log_store_load(fetch->store, find->sequence, find->since_us, &fetch->segment);
	if (fetch->status != STATUS_OK || find->subject == 0)
		return;
	const struct bytes segment = buffer_bytes(fetch->segment.bytes);
	struct buffer *found = buffer_new(segment.size + LOG_RECORD_MAX);
	if (found == NULL) {
		fetch->status = STATUS_NO_MEMORY;
		return;
	}
	log_encoder_init(&encoder, found->data, found->size);
	fetch->damaged = !log_find_in_segment(find, segment, &encoder);
	found->size = encoder.body.size;
	buffer_unref(fetch->segment.bytes);
	fetch->segment.bytes = found;
}

void verbs_answer_fetch(struct node *node, struct log_fetch *fetch)
{
	if (fetch->status == STATUS_OK || fetch->status == STATUS_NOT_FOUND)
		answer(node, fetch->connection, fetch->request, pack_segment, fetch);
	else
		gateway_reply(
			node, fetch->connection, fetch->request, STATUS_BUSY, "the node cannot read its access log");
	buffer_unref(fetch->segment.bytes);
	free(fetch);
	access_logs_state(node)->fetch_count--;
}

static void queue_fetch(struct node *node, const struct verb_call *call, const struct log_find *find)
{
	struct access_logs *logs = access_logs_state(node);
	struct log_fetch wanted = { .connection = call->connection, .request = call->request, .find = *find };
	const struct policy_log *log = logs_find(logs, find->policy);

	if (log == NULL && find->policy != CHECKPOINT_LOG) {
		answer(node, call->connection, call->request, pack_segment, &wanted);
		return;
	}
	wanted.store = log != NULL ? log->store : logs->anchoring.store;
	struct log_fetch *fetch = logs->fetch_count < FETCHES_MAX ? malloc(sizeof(*fetch)) : NULL;
	if (fetch == NULL) {
		gateway_busy(node, call->connection, call->request, BUSY_REQUESTS,
			"too many reads of the access log are pending on this node; retry shortly");
		return;
	}
	*fetch = wanted;
	list_push_back(&logs->fetches, &fetch->link);
	logs->fetch_count++;
	logs_wake(node, node_now_ns(node));
}

static bool is_open(struct node *node, const struct verb_call *call)
{
	if (access_logs_state(node) == NULL)
		verb_reply(node, call, STATUS_BUSY, "this node belongs to no cluster yet");
	return access_logs_state(node) != NULL;
}

void access_log_heads_requested(struct node *node, const struct verb_call *call)
{
	if (is_open(node, call))
		answer(node, call->connection, call->request, pack_heads, NULL);
}

void access_log_list_requested(struct node *node, const struct verb_call *call)
{
	if (is_open(node, call))
		answer(node, call->connection, call->request, pack_policies, NULL);
}

static void refuse_malformed(struct node *node, const struct verb_call *call)
{
	verb_reply(node, call, STATUS_INVALID,
		"cannot decode the request; check that domctl and the node have the same version");
}

void access_log_read_requested(struct node *node, const struct verb_call *call)
{
	struct log_find whole = { 0 };
	struct unpacker unpacker;

	if (!is_open(node, call))
		return;
	unpack_init(&unpacker, call->body);
	whole.policy = unpack_u64(&unpacker);
	whole.sequence = unpack_u64(&unpacker);
	whole.since_us = unpack_u64(&unpacker);
	if (unpack_end(&unpacker))
		queue_fetch(node, call, &whole);
	else
		refuse_malformed(node, call);
}

/* Records go only to a node that could hold them itself, and whose clients may read the keys that they are about. */
void access_log_find_requested(struct node *node, const struct verb_call *call)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct log_find find;

	if (call->who->role != PEER_NODE)
		verb_reply_unknown(node, call);
	else if (!log_find_decode(call->body, &find))
		refuse_malformed(node, call);
	else if (!residency_allows_gateway(
			 map, map_policy_find(map, find.policy), &call->who->place, RESIDENCY_STORE | RESIDENCY_READ))
		verb_reply(node, call, STATUS_RESIDENCY_REFUSED,
			"the asking node may not both store and read the policy's data");
	else if (is_open(node, call))
		queue_fetch(node, call, &find);
}
