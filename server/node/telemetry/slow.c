/* server/slow.c: see server/slow.h. */
#include "server/node/telemetry/slow.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/json_writer.h"
#include "base/log.h"
#include "server/node/core.h"
#include "server/node/placement/rtt.h"
#include "server/node/counts.h"
#include "server/node/telemetry/latency.h"
#include "server/node/telemetry/trace.h"
#include "server/node/verbs.h"
#include "server/replica/queues/write_times.h"

enum {
	SAY_MS = 1000,	      /* between two lines of the log */
	ANSWER_MAX = 1 << 20, /* bytes */
	SLOW_TEXT_MAX = 768   /* of one of them as JSON */
};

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
	const bool strong = write || pending->read.level == READ_STRONG || pending->read.by != READ_BY_AGE;
	const bool traced = span_wanted(node, pending);
	bool long_one = node_options(node)->settings.slow_us != 0 && took_us > node_options(node)->settings.slow_us;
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
		took_us <= (uint64_t)node_options(node)->settings.slow_factor * slow.expected_us)
		long_one = false; /* it was that far */
	if (!long_one && !traced)
		return;
	phases_upto(&phases, write ? (enum phase)phases.last : PHASE_READ, took_us);
	memcpy(slow.us, phases.us, sizeof(slow.us));
	slow.wall_us = node_time(node).wall_us;
	slow.shard = pending->group;
	slow.policy = pending->policy;
	slow.operation = pending->operation;
	slow.level = write ? 0 : pending->read.level;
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

static void write_us(struct json_writer *json, const char *name, uint32_t us)
{
	if (us != LATENCY_UNKNOWN)
		json_write_u64(json, name, us);
}

static void write_operation(struct json_writer *json, const struct slow_operation *slow)
{
	json_begin_object(json, NULL);
	json_write_u64(json, "at_us", slow->wall_us);
	json_write_string(json, "op", counts_op_name(slow->operation - 1u));
	json_write_string(json, "read", counts_level_name(slow->level));
	json_write_string(json, "path", counts_path_name((enum count_path)slow->path));
	json_write_string(json, "result", status_name((enum status)slow->status));
	json_write_id(json, "policy", slow->policy);
	json_write_id(json, "shard", slow->shard);
	json_write_string(json, "region", slow->region);
	write_us(json, "client_rtt_us", slow->client_rtt_us);
	write_us(json, "expected_us", slow->expected_us);
	write_us(json, "floor_us", slow->floor_us);
	json_begin_object(json, "phases_us");
	for (unsigned i = 0; i < PHASES; i++)
		json_write_u64(json, phase_name((enum phase)i), slow->us[i]);
	json_end(json);
	json_end(json);
}

void slow_json(const struct node *node, uint32_t most, struct json_writer *json)
{
	const struct slow_log *log = slow_state(node);
	const uint64_t kept = log->count < SLOW_KEPT ? log->count : SLOW_KEPT;

	json_begin_array(json, "slow");
	for (uint64_t i = 0; i < kept && i < most && json->text->size + SLOW_TEXT_MAX < json->text->capacity; i++)
		write_operation(json, &log->at[(log->count - 1 - i) % SLOW_KEPT]);
	json_end(json);
}

void slow_requested(struct node *node, const struct verb_call *call)
{
	struct message reply = { .kind = MESSAGE_REPLY, .request = call->request };
	struct buffer *buffer = buffer_new(ANSWER_MAX);
	struct text text;
	struct json_writer json = { .text = &text };

	if (buffer == NULL) {
		verb_reply(node, call, STATUS_BUSY, "this node is out of memory");
		return;
	}
	text_init(&text, (char *)buffer->data, buffer->size);
	json_begin_object(&json, NULL);
	slow_json(node, SLOW_KEPT, &json);
	json_end(&json);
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
	.replica_size = sizeof(struct cached_estimate),
	.close = slow_close,
};
