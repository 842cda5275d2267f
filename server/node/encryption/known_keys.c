/* The event loop's copy of the roots and data keys, and the job that changes DATA_KEYS. */
#include "server/node/encryption/internal.h"

#include <assert.h>
#include <string.h>

#include "base/log.h"
#include "server/node/node_job.h"

static const uint64_t RETRY_NS = SECOND_NS;

/* A root that is new here has either just been proven, or is locked until its first check. */
static struct root root_new(const struct node *node, const struct root_key *key)
{
	const struct encryption_settings *settings = encryption_settings(node);

	if (!key->unlocked)
		return (struct root){ .key = *key, .state = ROOT_LOCKED };
	return (struct root){ .key = *key,
		.state = ROOT_AVAILABLE,
		.unwrapped_by = outer_key_configured(settings, key->outer_key),
		.check_ns = node_now_ns(node) + settings->check_us * 1000,
		.checked_us = key->created_us };
}

static void roots_free(struct encryption *state)
{
	for (size_t i = 0; i < state->root_count; i++)
		key_call_release(&state->roots[i].call);
	free(state->roots);
}

enum status known_keys_load(struct node *node)
{
	struct encryption *state = encryption_state(node);
	struct root_key *stored = NULL;
	struct data_key *keys = NULL;
	struct root *roots = NULL;
	size_t root_count = 0, key_count = 0;

	if (data_keys_list_roots(node_data_keys(node), &stored, &root_count) == STATUS_OK &&
		data_keys_list(node_data_keys(node), &keys, &key_count) == STATUS_OK)
		roots = calloc(root_count + 1, sizeof(*roots));
	state->outdated = roots == NULL;
	if (roots == NULL) {
		free(stored);
		free(keys);
		return STATUS_NO_MEMORY;
	}
	for (size_t i = 0; i < root_count; i++) {
		struct root *known = known_root(node, stored[i].id);

		roots[i] = known != NULL ? *known : root_new(node, &stored[i]);
		if (known != NULL)
			known->call = NULL;
	}
	free(stored);
	roots_free(state);
	free(state->keys);
	state->roots = roots;
	state->root_count = root_count;
	state->keys = keys;
	state->key_count = key_count;
	state->unsettled = true;
	return STATUS_OK;
}

struct root *known_root(const struct node *node, uint32_t id)
{
	const struct encryption *state = encryption_state(node);

	for (size_t i = 0; i < state->root_count; i++) {
		if (state->roots[i].key.id == id)
			return &state->roots[i];
	}
	return NULL;
}

struct root *known_root_named(const struct node *node, const char *outer_key)
{
	const struct encryption *state = encryption_state(node);

	for (size_t i = state->root_count; i-- > 0;) {
		if (strcmp(state->roots[i].key.outer_key, outer_key) == 0)
			return &state->roots[i];
	}
	return NULL;
}

const struct data_key *oldest_data_key(const struct node *node, uint64_t policy)
{
	const struct encryption *state = encryption_state(node);
	size_t low = 0, high = state->key_count;

	while (low < high) {
		const size_t middle = low + (high - low) / 2;

		if (state->keys[middle].policy < policy)
			low = middle + 1;
		else
			high = middle;
	}
	return low < state->key_count && state->keys[low].policy == policy ? &state->keys[low] : NULL;
}

const struct data_key *active_data_key(const struct node *node, uint64_t policy)
{
	const struct data_key *key = oldest_data_key(node, policy);

	while (key != NULL && !key->active)
		key++;
	return key;
}

const struct data_key *known_key(const struct node *node, uint32_t id)
{
	struct data_key found;

	if (!data_keys_find(node_data_keys(node), id, &found))
		return NULL;
	for (const struct data_key *key = oldest_data_key(node, found.policy); key != NULL; key++) {
		if (key->id == id)
			return key;
		if (key->active)
			break;
	}
	return NULL;
}

bool root_has_keys(const struct node *node, const struct root *root)
{
	const struct encryption *state = encryption_state(node);

	for (size_t i = 0; i < state->key_count; i++) {
		if (state->keys[i].root == root->key.id)
			return true;
	}
	return false;
}

static enum status change_run(void *arg)
{
	struct key_change *change = arg;

	switch (change->kind) {
	case KEYS_ADD_ROOT:
		return data_keys_add_root(
			change->keys, &change->new_root->root, &change->new_root->secret, change->root);
	case KEYS_REMOVE_ROOT:
		return data_keys_remove_root(change->keys, change->root);
	case KEYS_GENERATE:
		return data_keys_generate(change->keys, change->requests, change->count, change->now_us);
	case KEYS_RETIRE:
		return data_keys_retire(change->keys, change->ids, change->count);
	}
	return STATUS_INVALID;
}

static void change_done(void *arg)
{
	const struct key_change *change = arg;

	encryption_wake(change->job.node, 0);
	node_flush_wanted(change->job.node);
}

bool known_keys_may_change(struct node *node)
{
	const struct encryption *state = encryption_state(node);

	return !pool_job_started(&state->change.job) && encryption_due(node, state->change_ns);
}

void known_keys_change(struct node *node, const struct key_change *change)
{
	static const struct pool_job_type type = { .run = change_run, .done = change_done };
	struct key_change *own = &encryption_state(node)->change;

	assert(!pool_job_started(&own->job));
	*own = *change;
	own->keys = node_data_keys(node);
	own->now_us = node_time(node).wall_us;
	node_job_start(&own->job, node, NULL, &type, own);
}

static void change_free(struct key_change *change)
{
	assert(!pool_job_running(&change->job));
	key_call_release(&change->new_root);
	free(change->requests);
	free(change->ids);
	*change = (struct key_change){ 0 };
}

static void change_log(const struct key_change *change)
{
	static const char *const names[] = { [KEYS_ADD_ROOT] = "new root key",
		[KEYS_REMOVE_ROOT] = "unused root key removed",
		[KEYS_GENERATE] = "new data keys",
		[KEYS_RETIRE] = "data keys retired" };

	if (change->job.status == STATUS_OK)
		log_info("DATA_KEYS updated", LOG_S("change", names[change->kind]), LOG_U("keys", change->count));
	else
		log_warn("cannot update DATA_KEYS", LOG_S("change", names[change->kind]),
			LOG_S("status", status_name(change->job.status)));
}

void known_keys_settle(struct node *node)
{
	struct encryption *state = encryption_state(node);
	struct key_change *change = &state->change;

	if (!pool_job_ended(&change->job))
		return;
	change_log(change);
	state->change_status = change->job.status;
	if (change->job.status != STATUS_OK)
		state->change_ns = node_now_ns(node) + RETRY_NS;
	change_free(change);
	state->outdated = true;
}

void known_keys_close(struct node *node)
{
	struct encryption *state = encryption_state(node);

	change_free(&state->change);
	roots_free(state);
	free(state->keys);
}
