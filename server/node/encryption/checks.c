/* Asks the key service periodically whether each root still unwraps, and locks and unlocks its policies.
 *
 *     AVAILABLE -- no answer --> UNREACHABLE -- grace is over --> CLOSING -- replicas closed --> LOCKED
 *
 * A refusal that a second request confirms leads straight to CLOSING, and a success from any state to AVAILABLE. */
#include "server/node/encryption/internal.h"

#include "base/log.h"
#include "base/text.h"
#include "server/node/encryption/locking.h"

/* With the default period of 15 s and two calls of 10 s, keys are forgotten within a minute of a revocation. */
static const uint64_t CLOSE_WITHIN_NS = 20 * SECOND_NS;
static const uint64_t CONFIRM_PAUSE_MAX_NS = SECOND_NS;
static const uint64_t CLOSE_POLL_NS = SECOND_NS / 20;
/* A call that takes longer counts as unanswered, since one on a dead file system may never end. */
static const uint64_t CALL_OVERDUE_NS = 30 * SECOND_NS;

static void enter(struct node *node, struct root *root, enum root_state state, uint64_t lock_after_ns)
{
	static const char *const effects[] = { [ROOT_UNREACHABLE] = "serving from memory",
		[ROOT_CLOSING] = "closing its replicas",
		[ROOT_LOCKED] = "its data keys are forgotten" };

	root->state = state;
	root->lock_ns = node_now_ns(node) + lock_after_ns;
	encryption_state(node)->unsettled = true;
	if (state != ROOT_AVAILABLE)
		log_warn("an encryption key is unavailable", LOG_S("outer_key", root->key.outer_key),
			LOG_S("effect", effects[state]), LOG_S("error", root->error.text));
	else if (node_running(node))
		log_info("an encryption key is available", LOG_S("outer_key", root->key.outer_key));
}

void checks_count_failure(struct node *node, enum status status)
{
	if (status == STATUS_DENIED)
		encryption_state(node)->refusals++;
	else
		encryption_state(node)->outages++;
}

static void check_failed(struct node *node, struct root *root, enum status status, const char *error)
{
	struct text text;

	text_init(&text, root->error.text, sizeof(root->error.text));
	text_add(&text, error);
	root->status = status;
	if (status == STATUS_DENIED && root_usable(root))
		enter(node, root, ROOT_CLOSING, CLOSE_WITHIN_NS);
	else if (root->state == ROOT_AVAILABLE)
		enter(node, root, ROOT_UNREACHABLE, encryption_settings(node)->grace_us * 1000);
}

/* The pause outlasts a key file that is being replaced, or a replica of the key service that lags. */
static void confirm_refusal(struct node *node, struct root *root, const char *error)
{
	const uint64_t pause_ns = encryption_settings(node)->check_us * 1000 / 10;

	root->refused = true;
	root->check_ns = node_now_ns(node) + (pause_ns < CONFIRM_PAUSE_MAX_NS ? pause_ns : CONFIRM_PAUSE_MAX_NS);
	log_warn("an encryption key was refused; asking again before locking", LOG_S("outer_key", root->key.outer_key),
		LOG_S("error", error));
}

/* Each root has its own phase in the period, so that the checks of many keys do not start together. */
static uint64_t next_check_ns(const struct node *node, const struct root *root, uint64_t started_ns)
{
	const struct encryption *state = encryption_state(node);
	const uint64_t period_ns = encryption_settings(node)->check_us * 1000;

	if (state->root_count == 1)
		return started_ns + period_ns;
	const uint64_t phase_ns = period_ns / state->root_count * (uint64_t)(root - state->roots);

	return started_ns + period_ns - (started_ns + phase_ns) % period_ns;
}

void checks_take(struct node *node, struct root *root)
{
	const struct key_call *call = root->call;
	const char *error = call->error.text;
	enum status status = call->job.status;

	if (status == STATUS_OK) {
		status = data_keys_unlock(node_data_keys(node), root->key.id, &call->secret);
		error = key_unlock_error(status);
	}
	root->check_ns = next_check_ns(node, root, call->started_ns);
	if (root->checked_us == 0)
		encryption_state(node)->unsettled = true;
	root->checked_us = node_time(node).wall_us;
	if (status == STATUS_OK) {
		root->status = STATUS_OK;
		root->refused = false;
		if (root->unwrapped_by != call->outer_key)
			encryption_state(node)->unsettled = true;
		root->unwrapped_by = call->outer_key;
		if (root->state != ROOT_AVAILABLE)
			enter(node, root, ROOT_AVAILABLE, 0);
	} else if (status != STATUS_NOT_FOUND) { /* Else the root has just been replaced. */
		checks_count_failure(node, status);
		if (status == STATUS_DENIED && root_usable(root) && !root->refused)
			confirm_refusal(node, root, error);
		else
			check_failed(node, root, status, error);
	}
	key_call_release(&root->call);
}

static void check(struct node *node, struct root *root)
{
	if (root->call != NULL && pool_job_ended(&root->call->job))
		checks_take(node, root);
	if (root->call == NULL && encryption_due(node, root->check_ns)) {
		root->call = key_call_unwrap(node, &root->key, root->unwrapped_by);
		if (root->call != NULL)
			key_call_start(root->call, node);
		else
			encryption_wake(node, node_now_ns(node) + SECOND_NS);
	}
	if (root->call != NULL && root->state == ROOT_AVAILABLE &&
		encryption_due(node, root->call->started_ns + CALL_OVERDUE_NS))
		check_failed(node, root, STATUS_CANNOT_CONNECT, "the key service has not answered for 30 s");
	if (root->state == ROOT_UNREACHABLE && encryption_due(node, root->lock_ns))
		enter(node, root, ROOT_CLOSING, CLOSE_WITHIN_NS);
}

static bool replicas_closed(const struct node *node, const struct root *root)
{
	const struct encryption *state = encryption_state(node);

	for (const struct data_key *key = state->keys; key < state->keys + state->key_count; key++) {
		if (key->root == root->key.id && key->policy != NODE_POLICY &&
			!(node_policy_locked(node, key->policy) && locking_closed(node, key->policy)))
			return false;
	}
	return true;
}

static void forget_when_closed(struct node *node, struct root *root)
{
	if (!replicas_closed(node, root) && node_now_ns(node) < root->lock_ns) {
		encryption_wake(node, node_now_ns(node) + CLOSE_POLL_NS);
		return;
	}
	if (!replicas_closed(node, root))
		log_warn("replicas did not close in time; forgetting their keys anyway",
			LOG_S("outer_key", root->key.outer_key));
	data_keys_lock(node_data_keys(node), root->key.id);
	enter(node, root, ROOT_LOCKED, 0);
}

void checks_run(struct node *node)
{
	const struct encryption *state = encryption_state(node);

	for (struct root *root = state->roots; root < state->roots + state->root_count; root++) {
		check(node, root);
		if (root->state == ROOT_CLOSING)
			forget_when_closed(node, root);
	}
}

bool policy_locked(const struct node *node, uint64_t policy)
{
	const struct data_key *key = oldest_data_key(node, policy);

	if (policy == NODE_POLICY || key == NULL)
		return false;
	for (bool last = false; !last; last = key++->active) {
		if (!root_usable(known_root(node, key->root)))
			return true;
	}
	/* It has been given a key that does not work, and must not go on writing under another. */
	const struct outer_key *outer = assign_outer_key(node, policy);
	return outer != NULL && outer->failed_us != 0 && known_root_named(node, outer->name) == NULL;
}

void locks_apply(struct node *node)
{
	const struct encryption *state = encryption_state(node);

	for (const struct data_key *key = state->keys; key < state->keys + state->key_count; key++) {
		if (!key->active || key->policy == NODE_POLICY)
			continue;
		const bool locked = policy_locked(node, key->policy);
		if (locked && !node_policy_locked(node, key->policy)) {
			node_lock_policy(node, key->policy);
		} else if (!locked && node_policy_locked(node, key->policy)) {
			node_unlock_policy(node, key->policy);
			rewrite_unlocked(node);
		}
	}
}
