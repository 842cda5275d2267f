/* Moves access records from a node outside a policy's places to one inside: refusals, requests that a leaving replica
 * still serves, and the log that the node wrote while it was inside. A message is repeated until its records are
 * durable, so a record may be stored twice. The receiver notes the sender in each. */
#include <stdlib.h>

#include "base/log.h"
#include "base/time_units.h"
#include "server/node/access_log/internal.h"
#include "server/node/residency.h"
#include "server/node/verbs.h"

enum { RESEND_NS = 2 * SECOND_NS };

/* Returns 0 if no node may store the policy. */
static uint64_t choose_target(const struct node *node, struct policy_log *log)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct policy *policy = map_policy_find(map, log->policy);

	for (uint32_t i = 0; i < map->node_count && policy != NULL; i++, log->forwarding.target++) {
		const struct map_node *peer = &map->nodes[log->forwarding.target % map->node_count];

		if (peer->id != node_self(node) && residency_allows_peer(map, log->policy, peer->id))
			return peer->id;
	}
	return 0;
}

/* Runs only between jobs, because a job may be writing the chunks. */
static void discard(struct node *node, struct policy_log *log)
{
	if (log->chunk_count > 0)
		log_warn("discarding access records of a deleted policy that no permitted node has taken",
			LOG_U("policy", log->policy));
	while (log->chunk_count > 0)
		policy_log_release_chunk(log);
	log->dropped_from_ms = log->dropped_ms = 0;
	log->forwarding = (struct log_forwarding){ .abandoned = true, .evict_at_us = node_time(node).wall_us };
}

void forward_tick(struct node *node, struct policy_log *log)
{
	uint8_t body[2 * sizeof(uint64_t) + CHUNK_SIZE];
	struct log_forwarding *forwarding = &log->forwarding;
	struct packer packer;

	if (forwarding->abandoned)
		discard(node, log);
	if (log->chunk_count == 0 || (forwarding->number != 0 && node_now_ns(node) - forwarding->sent_ns < RESEND_NS))
		return;
	if (forwarding->number != 0)
		forwarding->target++;
	else
		forwarding->number = ++access_logs_state(node)->message_number;
	forwarding->sent_ns = node_now_ns(node);
	const uint64_t target = choose_target(node, log);
	if (target == 0)
		return;
	struct log_chunk *chunk = LIST_ENTRY(list_first(&log->chunks), struct log_chunk, link);
	chunk->sealed = true;
	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, log->policy);
	pack_u64(&packer, forwarding->number);
	pack_raw(&packer, chunk->data, chunk->encoder.body.size);
	verb_send(node, target, VERB_FORWARD, pack_result(&packer));
}

/* Returns whether a refusal was dropped. The node's own log (`forwarder` 0) has passed the limits already. */
static bool copy_records(struct node *node, struct policy_log *log, struct bytes body, uint64_t forwarder)
{
	struct log_decoder decoder;
	struct log_record record;
	bool dropped = false;

	log_decoder_init(&decoder, body);
	while (log_decoder_next(&decoder, &record)) {
		record.actor.forwarder = forwarder;
		if (forwarder != 0 && record.gap == GAP_NONE && record.outcome >= OUTCOME_DENIED)
			dropped |= !refusal_append(node, log, &record);
		else
			policy_log_append(node, log, &record);
	}
	return dropped;
}

/* What was trimmed or is unreadable goes along as a gap, because this log is about to be deleted. */
void forward_copy(struct node *node, struct policy_log *log, const struct log_segment *segment)
{
	const struct bytes bytes = buffer_bytes(segment->bytes);
	struct log_forwarding *forwarding = &log->forwarding;
	struct log_block block;
	size_t offset = 0;

	forwarding->copying = true;
	while (log_block_next(bytes, &offset, &block)) {
		if (block.header.before.sequence != forwarding->copied_to.sequence)
			policy_log_append_gap(
				node, log, GAP_TRIMMED, forwarding->copied_to.time_us, block.header.previous_us);
		forwarding->copied_to.sequence = block.after.sequence;
		forwarding->copied_to.time_us = block.header.time_us;
		copy_records(node, log, block.body, 0);
	}
	forwarding->copy_from = segment->next;
	forwarding->copied = segment->next == 0;
	if (forwarding->copied && forwarding->copied_to.time_us < log->stored.time_us)
		policy_log_append_gap(node, log, GAP_TRIMMED, forwarding->copied_to.time_us, log->stored.time_us);
	forwarding->copying = false;
	logs_wake(node, node_now_ns(node));
}

static void acknowledge(struct node *node, const struct policy_log *log, uint64_t sender, uint64_t number)
{
	uint8_t body[2 * sizeof(uint64_t)];
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, log->policy);
	pack_u64(&packer, number);
	verb_send(node, sender, VERB_ACKNOWLEDGE, pack_result(&packer));
}

void forward_received(struct node *node, uint64_t from, struct bytes body)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, body);
	const uint64_t policy = unpack_u64(&unpacker);
	const uint64_t number = unpack_u64(&unpacker);
	const struct bytes records = unpack_raw(&unpacker, unpacker.size - unpacker.at);
	if (unpacker.bad || records.size > CHUNK_SIZE || !map_feature(node_map_in_force(node), FEATURE_ACCESS_LOG))
		return;
	struct policy_log *log = logs_for_forwarded(node, policy);
	/* Half of the buffer stays free for the requests that this node serves. */
	if (log == NULL || policy_log_is_half_full(log))
		return;
	const bool dropped = copy_records(node, log, records, from);
	struct log_chunk *last = log->chunk_count > 0 ? LIST_ENTRY(log->chunks.prev, struct log_chunk, link) : NULL;
	if (last == NULL || last->sealed) { /* Nothing was appended. */
		if (dropped)
			acknowledge(node, log, from, number);
		return;
	}
	last->sealed = true;
	last->sender = from;
	last->number = number;
	logs_wake(node, node_now_ns(node));
}

void forward_acknowledge(struct node *node, const struct policy_log *log, const struct log_chunk *chunk)
{
	if (chunk->sender != 0)
		acknowledge(node, log, chunk->sender, chunk->number);
}

void forward_acknowledged(struct node *node, uint64_t from, struct bytes body)
{
	struct unpacker unpacker;

	(void)from;
	unpack_init(&unpacker, body);
	struct policy_log *log = logs_find(access_logs_state(node), unpack_u64(&unpacker));
	const uint64_t number = unpack_u64(&unpacker);
	if (!unpack_end(&unpacker) || log == NULL || number == 0 || number != log->forwarding.number)
		return;
	log->forwarding.number = 0;
	policy_log_release_chunk(log);
	logs_wake(node, node_now_ns(node));
}
