/* server/slow.c: see server/slow.h. */
#include "server/node/telemetry/slow.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/log.h"
#include "base/text.h"
#include "server/node/core.h"
#include "server/node/placement/rtt.h"
#include "server/node/telemetry/node_counts.h"
#include "server/node/telemetry/trace.h"
#include "server/node/verbs.h"
#include "server/replica/write_times.h"

enum {
	SAY_MS = 1000,	      /* between two lines of the log */
	ANSWER_MAX = 1 << 20, /* bytes */
	SLOW_TEXT_MAX = 768   /* of one of them as JSON */
};

/* --- phases ---------------------------------------------------------------------------------------------- */

const char *phase_name(enum phase phase)
{
	static const char *const names[PHASES] = { "queue", "forward", "journal", "replicate", "hold", "apply",
		"read" };

	return names[phase];
}

uint32_t phases_total(const uint32_t us[PHASES])
{
	uint64_t total = 0;

	for (unsigned i = 0; i < PHASES; i++)
		total += us[i];
	return total < UINT32_MAX ? (uint32_t)total : UINT32_MAX;
}

void phases_upto(struct phases *phases, enum phase phase, uint64_t upto_us)
{
	const uint32_t told_us = phases_total(phases->us);

	assert(phase < PHASES);
	if (upto_us > UINT32_MAX)
		upto_us = UINT32_MAX;
	if (upto_us > told_us)
		phases->us[phase] += (uint32_t)upto_us - told_us;
}

/* What commits before it is on this disk has not waited for the disk. */
void phases_of_write(struct phases *phases, const struct write_times *times, uint64_t arrived_ns)
{
	static const enum phase until[WRITE_STAGES + 1] = { PHASE_QUEUE, PHASE_FORWARD, PHASE_JOURNAL, PHASE_REPLICATE,
		PHASE_APPLY };

	phases->last = (uint8_t)until[0];
	for (unsigned stage = 0; stage < WRITE_STAGES; stage++) {
		uint64_t ns = times->ns[stage];

		if (ns == 0)
			continue;
		if (stage == WRITE_DURABLE && times->ns[WRITE_COMMITTED] != 0 && ns > times->ns[WRITE_COMMITTED])
			ns = times->ns[WRITE_COMMITTED];
		phases_upto(phases, until[stage], ns > arrived_ns ? (ns - arrived_ns) / 1000 : 0);
		phases->last = (uint8_t)until[stage + 1];
	}
}

/* --- what is slow ---------------------------------------------------------------------------------------- */

static void say(struct node *node, const struct slow_operation *slow)
{
	const struct policy *policy = map_policy_find(node_map_in_force(node), slow->policy);
	unsigned longest = 0;

	if (slow_state(node)->said_ns != 0 &&
		node_now_ns(node) - slow_state(node)->said_ns < (uint64_t)SAY_MS * 1000000) {
		slow_state(node)->unsaid++;
		return;
	}
	for (unsigned i = 1; i < PHASES; i++)
		longest = slow->us[i] > slow->us[longest] ? i : longest;
	log_warn("slow operation", LOG_S("op", counts_op_name(slow->operation - 1u)),
		LOG_S("result", status_name((enum status)slow->status)),
		LOG_S("policy", policy == NULL ? "" : policy->name), LOG_U("shard", slow->shard),
		LOG_S("region", slow->region), LOG_U("took_us", phases_total(slow->us)),
		LOG_U("expected_us", slow->expected_us == LATENCY_UNKNOWN ? 0 : slow->expected_us),
		LOG_S("phase", phase_name((enum phase)longest)), LOG_U("phase_us", slow->us[longest]),
		LOG_U("unsaid", slow_state(node)->unsaid));
	slow_state(node)->said_ns = node_now_ns(node);
	slow_state(node)->unsaid = 0;
}

static void keep(struct node *node, const struct slow_operation *slow)
{
	if (slow_state(node)->at == NULL)
		slow_state(node)->at = calloc(SLOW_KEPT, sizeof(*slow_state(node)->at));
	if (slow_state(node)->at != NULL)
		slow_state(node)->at[slow_state(node)->count++ % SLOW_KEPT] = *slow;
}

/* The client's region, and how far it is. */
static void of_client(struct node *node, const struct pending *pending, struct slow_operation *slow)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_region *own = map_region_of(map, &node_options(node)->place),
				*region = map_region_of(map, &pending->place);

	slow->client_rtt_us = LATENCY_UNKNOWN;
	if (region == NULL)
		return;
	memcpy(slow->region, region->name, sizeof(slow->region));
	if (own != NULL)
		slow->client_rtt_us = rtt_matrix_between(
			rtt_matrix_now(node), (uint32_t)(own - map->regions), (uint32_t)(region - map->regions));
}

void slow_judge(struct node *node, struct hosted *hosted, const struct pending *pending, uint64_t took_us)
{
	const bool write = pending->kind == PENDING_WRITE;
	const bool strong = write || pending->level == READ_STRONG || pending->by != READ_BY_AGE;
	const bool traced = span_wanted(node, pending);
	bool long_one = node_options(node)->slow_us != 0 && took_us > node_options(node)->slow_us;
	struct slow_operation slow = { .expected_us = LATENCY_UNKNOWN, .floor_us = LATENCY_UNKNOWN };
	struct phases phases = pending->phases;

	if (!long_one && !traced)
		return;
	if (hosted != NULL) {
		const struct latency_estimate *estimate = counts_estimate(node, hosted);

		slow.floor_us = write ? estimate->write_floor_us : estimate->read_floor_us;
		slow.expected_us = write ? estimate->write_us : strong ? estimate->read_us : estimate->read_floor_us;
	}
	if (slow.expected_us != LATENCY_UNKNOWN &&
		took_us <= (uint64_t)node_options(node)->slow_factor * slow.expected_us)
		long_one = false; /* it was that far */
	if (!long_one && !traced)
		return;
	phases_upto(&phases, write ? (enum phase)phases.last : PHASE_READ, took_us);
	memcpy(slow.us, phases.us, sizeof(slow.us));
	slow.wall_us = node_time(node).wall_us;
	slow.shard = pending->group;
	slow.policy = pending->policy;
	slow.operation = pending->operation;
	slow.level = write ? 0 : pending->level;
	slow.path = pending->path;
	slow.status = pending->status;
	of_client(node, pending, &slow);
	span_keep(node, &slow, &pending->trace, long_one);
	if (!long_one)
		return;
	keep(node, &slow);
	say(node, &slow);
}

/* --- telling --------------------------------------------------------------------------------------------- */

static void add_text(struct text *text, const char *name, const char *value)
{
	text_add(text, "\"");
	text_add(text, name);
	text_add(text, "\":\"");
	text_add(text, value);
	text_add(text, "\",");
}

static void add_us(struct text *text, const char *name, uint32_t us)
{
	if (us == LATENCY_UNKNOWN)
		return;
	text_add(text, "\"");
	text_add(text, name);
	text_add(text, "\":");
	text_add_u64(text, us);
	text_add(text, ",");
}

static void add_id(struct text *text, const char *name, uint64_t id)
{
	char digits[24];
	struct text number;

	text_init(&number, digits, sizeof(digits));
	text_add_u64(&number, id);
	add_text(text, name, digits); /* ids may exceed 2^53 */
}

static void operation_json(const struct slow_operation *slow, struct text *text)
{
	text_add(text, "{\"at_us\":");
	text_add_u64(text, slow->wall_us);
	text_add(text, ",");
	add_text(text, "op", counts_op_name(slow->operation - 1u));
	add_text(text, "read", counts_level_name(slow->level));
	add_text(text, "path", counts_path_name((enum count_path)slow->path));
	add_text(text, "result", status_name((enum status)slow->status));
	add_id(text, "policy", slow->policy);
	add_id(text, "shard", slow->shard);
	add_text(text, "region", slow->region);
	add_us(text, "client_rtt_us", slow->client_rtt_us);
	add_us(text, "expected_us", slow->expected_us);
	add_us(text, "floor_us", slow->floor_us);
	text_add(text, "\"phases_us\":{");
	for (unsigned i = 0; i < PHASES; i++) {
		text_add(text, i == 0 ? "\"" : ",\"");
		text_add(text, phase_name((enum phase)i));
		text_add(text, "\":");
		text_add_u64(text, slow->us[i]);
	}
	text_add(text, "}}");
}

void slow_json(const struct node *node, uint32_t most, struct text *text)
{
	const struct slow_log *log = slow_state(node);
	const uint64_t kept = log->count < SLOW_KEPT ? log->count : SLOW_KEPT;

	text_add(text, "\"slow\":[");
	for (uint64_t i = 0; i < kept && i < most && text->size + SLOW_TEXT_MAX < text->capacity; i++) {
		text_add(text, i == 0 ? "" : ",");
		operation_json(&log->at[(log->count - 1 - i) % SLOW_KEPT], text);
	}
	text_add(text, "]");
}

void slow_requested(struct node *node, const struct verb_call *call)
{
	struct message reply = { .kind = MESSAGE_REPLY, .request = call->request };
	struct buffer *buffer = buffer_new(ANSWER_MAX);
	struct text text;

	if (buffer == NULL) {
		verb_reply(node, call, STATUS_BUSY, "this node is out of memory");
		return;
	}
	text_init(&text, (char *)buffer->data, buffer->size);
	text_add(&text, "{");
	slow_json(node, SLOW_KEPT, &text);
	text_add(&text, "}");
	buffer->size = text.size; /* it is nobody else's yet */
	reply.reply.map_epoch = node_map_in_force(node)->epoch;
	reply.reply.detail = buffer_bytes(buffer);
	node_reply(node, call->connection, &reply);
	buffer_unref(buffer);
}

static void slow_close(struct node *node)
{
	free(slow_state(node)->at);
}

const struct service slow_service = {
	.state_size = sizeof(struct slow_log),
	.close = slow_close,
};
