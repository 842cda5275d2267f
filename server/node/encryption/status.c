/* The verb `encryption.status`, and the same object in the node's status, where clients get only `state`.
 *
 * - Times are Unix microseconds or null, and IDs are strings. `reported_at` is the node's clock.
 * - `outer_keys` lists each root, and each outer key that has failed to make one.
 * - `policies` lists the active data keys. The node's own has the policy ID 0 and no name.
 * - `bytes` counts all that can be encrypted, the journal included. `older_bytes` and `plain_bytes` are the parts to be
 *   rewritten by `rewrite_deadline`. They mean nothing while `measured_at` is null.
 * - `purges_pending` counts the removed replicas whose records may still be in the journal. */
#include "server/node/encryption/internal.h"

#include "base/array.h"
#include "base/json_writer.h"
#include "server/node/erasure/erasure.h"
#include "server/node/reply.h"
#include "server/node/verbs.h"

enum { WAITERS_MAX = 64, STATUS_REPLICAS_MAX = 128 };

const char *status_state_name(const struct node *node)
{
	if (node_encrypts(node))
		return "on";
	return encryption_settings(node)->key != NULL ? "waiting" : "off";
}

static void write_time(struct json_writer *json, const char *name, uint64_t time_us)
{
	if (time_us != 0)
		json_write_u64(json, name, time_us);
	else
		json_write_null(json, name);
}

static void write_root(const struct node *node, const struct root *root, struct json_writer *json)
{
	const uint64_t left_ns = root->lock_ns > node_now_ns(node) ? root->lock_ns - node_now_ns(node) : 0;
	const char *const usable = root->state == ROOT_AVAILABLE ? "available" : "unreachable";

	json_begin_object(json, NULL);
	json_write_string(json, "name", root->key.outer_key);
	json_write_string(json, "state", root_usable(root) ? usable : "locked");
	json_write_string(json, "error", root->status != STATUS_OK ? root->error.text : NULL);
	write_time(json, "checked_at", root->checked_us);
	write_time(json, "locks_at", root->state == ROOT_UNREACHABLE ? node_time(node).wall_us + left_ns / 1000 : 0);
	write_time(json, "wrapped_at", root->key.created_us);
	json_end(json);
}

static void write_outer_keys(const struct node *node, struct json_writer *json)
{
	const struct encryption *state = encryption_state(node);

	json_begin_array(json, "outer_keys");
	for (size_t i = 0; i < state->root_count; i++)
		write_root(node, &state->roots[i], json);
	for (size_t i = 0; i < state->outer_key_count; i++) {
		const struct outer_key *outer = &state->outer_keys[i];

		if (outer->failed_us == 0 || known_root_named(node, outer->name) != NULL)
			continue;
		struct root missing = { .state = ROOT_LOCKED,
			.checked_us = outer->failed_us,
			.status = outer->status,
			.error = outer->error };
		struct text name;

		text_init(&name, missing.key.outer_key, sizeof(missing.key.outer_key));
		text_add(&name, outer->name);
		write_root(node, &missing, json);
	}
	json_end(json);
}

/* The members that policies and replicas share. `key` may be NULL. */
static void write_protection(
	const struct node *node, uint64_t policy, const struct data_key *key, struct json_writer *json)
{
	const struct policy *rules = map_policy_find(node_map_in_force(node), policy);

	json_write_string(json, "policy", rules != NULL ? rules->name : NULL);
	json_write_id(json, "policy_id", policy);
	json_write_string(json, "outer_key", key != NULL ? known_root(node, key->root)->key.outer_key : NULL);
	if (key != NULL)
		json_write_id(json, "data_key", key->id);
	else
		json_write_null(json, "data_key");
	json_write_string(json, "state", policy_locked(node, policy) ? "locked" : "serving");
}

/* The node's status has a fixed size, and needs the other half for its own list of replicas. */
static bool has_room(const struct json_writer *json)
{
	return json->grows || json->text->size <= json->text->capacity / 2;
}

static uint64_t older_key_count(const struct encryption *state, uint64_t policy)
{
	uint64_t count = 0;

	for (size_t i = 0; i < state->key_count; i++)
		count += state->keys[i].policy == policy && !state->keys[i].active;
	return count;
}

static void write_policies(const struct node *node, struct json_writer *json)
{
	const struct encryption *state = encryption_state(node);

	json_begin_array(json, "policies");
	for (const struct data_key *key = state->keys; key < state->keys + state->key_count; key++) {
		if (!key->active || !has_room(json))
			continue;
		json_begin_object(json, NULL);
		write_protection(node, key->policy, key, json);
		write_time(json, "created_at", key->created_us);
		json_write_u64(json, "older_keys", older_key_count(state, key->policy));
		json_end(json);
	}
	json_end(json);
}

static void write_bytes(const struct byte_counts *bytes, struct json_writer *json)
{
	json_write_u64(json, "bytes", bytes->all);
	json_write_u64(json, "older_bytes", bytes->older);
	json_write_u64(json, "plain_bytes", bytes->plain);
}

static void write_replicas(const struct node *node, struct json_writer *json)
{
	const struct usage *usage = &encryption_state(node)->usage;
	/* A node without a key measures only for the verb, so its status would list replicas that are long gone. */
	const size_t status_limit = encryption_settings(node)->key != NULL ? STATUS_REPLICAS_MAX : 0;
	size_t listed = 0;

	json_begin_array(json, "replicas");
	while (listed < usage->replica_count && has_room(json) && (json->grows || listed < status_limit)) {
		const struct replica_usage *replica = &usage->replicas[listed++];
		const struct data_key *key = active_data_key(node, replica->policy);

		json_begin_object(json, NULL);
		json_write_id(json, "shard", replica->group);
		write_protection(node, replica->policy, key != NULL ? key : active_data_key(node, NODE_POLICY), json);
		write_bytes(&replica->bytes, json);
		json_end(json);
	}
	json_end(json);
	json_write_u64(json, "replicas_omitted", usage->replica_count - listed);
}

/* The first name in `encryption.policies` that the map lacks, or NULL. */
static const char *unknown_policy(const struct node *node)
{
	const struct encryption_settings *settings = encryption_settings(node);

	for (size_t i = 0; i < settings->policy_key_count; i++)
		if (map_policy_by_name(node_map_in_force(node), settings->policy_keys[i].policy) == NULL)
			return settings->policy_keys[i].policy;
	return NULL;
}

static void write_details(const struct node *node, struct json_writer *json)
{
	const struct usage *usage = &encryption_state(node)->usage;
	struct erasure_numbers purges;

	erasure_numbers(node, &purges);
	json_write_string(json, "unknown_policy", unknown_policy(node));
	write_outer_keys(node, json);
	write_policies(node, json);
	write_replicas(node, json);
	write_bytes(&usage->total, json);
	write_time(json, "measured_at", usage->measured_us);
	write_time(json, "rewrite_deadline", usage->deadline_us);
	write_time(json, "reported_at", node_time(node).wall_us);
	json_write_u64(json, "purges_pending", purges.pending);
}

void encryption_json(const struct node *node, bool details, struct json_writer *json)
{
	json_begin_object(json, "encryption");
	json_write_string(json, "state", status_state_name(node));
	if (details)
		write_details(node, json);
	json_end(json);
}

static void answer(struct node *node, struct waiting_request waiter)
{
	struct text text = { 0 };
	struct json_writer json = { .text = &text, .grows = true };
	struct message reply;

	json_begin_object(&json, NULL);
	json_write_string(&json, "state", status_state_name(node));
	write_details(node, &json);
	json_end(&json);
	if (json.out_of_memory) {
		gateway_reply(node, waiter.connection, waiter.request, STATUS_BUSY, "this node is out of memory");
	} else {
		gateway_reply_begin(node, &reply, waiter.request, STATUS_OK);
		reply.reply.detail = bytes_of(text.data, text.size);
		node_reply(node, waiter.connection, &reply);
	}
	free(text.data);
}

void status_answer_waiters(struct node *node)
{
	struct encryption *state = encryption_state(node);

	for (size_t i = 0; i < state->waiter_count; i++) {
		const struct waiting_request waiter = state->waiters[i];

		if (state->usage.status == STATUS_OK)
			answer(node, waiter);
		else
			gateway_reply(node, waiter.connection, waiter.request, state->usage.status,
				"cannot read which keys the node's files use");
	}
	state->waiter_count = 0;
}

/* The answer waits for a new measurement, unless the last one is so recent that another may not start yet. */
void encryption_status_requested(struct node *node, const struct verb_call *call)
{
	struct encryption *state = encryption_state(node);
	const struct waiting_request waiter = { call->connection, call->request };

	if (!node_running(node) || (state->usage.status == STATUS_OK && node_now_ns(node) < state->usage.rested_ns))
		answer(node, waiter);
	else if (state->waiter_count < WAITERS_MAX && ARRAY_APPEND(state->waiters, state->waiter_count, waiter))
		usage_want(node, 0);
	else
		verb_reply(node, call, STATUS_BUSY, "too many requests are waiting for the encryption status");
}
