/* The hooks of the encryption service. internal.h says how its parts work together. */
#include "server/node/encryption/internal.h"

#include "base/array.h"

static const uint64_t RETRY_NS = SECOND_NS / 4;

static bool list_outer_keys(struct node *node)
{
	const struct encryption_settings *settings = encryption_settings(node);
	struct encryption *state = encryption_state(node);

	for (size_t i = 0; settings->key != NULL && i <= settings->policy_key_count; i++) {
		const char *name =
			outer_key_configured(settings, i == 0 ? settings->key : settings->policy_keys[i - 1].key);
		bool listed = false;

		for (size_t j = 0; j < state->outer_key_count; j++)
			listed = listed || state->outer_keys[j].name == name;
		if (!listed &&
			!ARRAY_APPEND(state->outer_keys, state->outer_key_count, (struct outer_key){ .name = name }))
			return false;
	}
	return true;
}

static enum status service_opened(struct node *node, const char **why)
{
	*why = "out of memory";
	encryption_state(node)->usage.wanted_ns = UINT64_MAX;
	if (!list_outer_keys(node) || known_keys_load(node) != STATUS_OK)
		return STATUS_NO_MEMORY;
	return startup_unlock(node, why);
}

static void service_unsettle(struct node *node)
{
	if (encryption_settings(node)->key == NULL)
		return;
	encryption_state(node)->unsettled = true;
	encryption_wake(node, 0);
}

static enum status service_recovered(struct node *node, const char **why)
{
	service_unsettle(node);
	if (encryption_settings(node)->key != NULL)
		usage_want(node, 0);
	return startup_check_keys(node, why);
}

static void service_replica_opened(struct node *node, struct hosted *hosted)
{
	(void)hosted;
	encryption_state(node)->retiring.openings++;
	if (encryption_settings(node)->key != NULL)
		usage_supersede(node);
}

/* False if out of memory. */
static bool reload_keys(struct node *node)
{
	const bool starts = encryption_state(node)->key_count == 0;
	const char *why = NULL;

	if (known_keys_load(node) != STATUS_OK)
		return false;
	const enum status status = starts ? encryption_test_engines(node, &(struct start){ .why = &why }) : STATUS_OK;
	if (status != STATUS_OK)
		node_fail(node, status, why);
	usage_count(node);
	usage_supersede(node);
	return true;
}

static void manage_keys(struct node *node)
{
	struct encryption *state = encryption_state(node);

	key_call_release(&state->first_root);
	checks_run(node);
	assign_take_calls(node);
	rotate_run(node);
	retire_settle(node);
	if (!state->unsettled)
		return;
	const bool assigned = assign_run(node);
	locks_apply(node);
	state->unsettled = !record_keys(node) || !assigned;
	if (state->unsettled)
		encryption_wake(node, node_now_ns(node) + RETRY_NS);
}

static void service_woken(struct node *node)
{
	struct encryption *state = encryption_state(node);

	known_keys_settle(node);
	if (state->outdated && !reload_keys(node)) {
		encryption_wake(node, node_now_ns(node) + RETRY_NS);
		return;
	}
	const bool measured = usage_run(node);
	if (measured)
		status_answer_waiters(node);
	if (encryption_settings(node)->key == NULL)
		return;
	manage_keys(node);
	if (measured && state->usage.status == STATUS_OK) {
		record_rewritten(node);
		rewrite_run(node);
		retire_measured(node);
	}
	alarms_update(node);
}

static void service_closed(struct node *node)
{
	struct encryption *state = encryption_state(node);

	key_call_release(&state->first_root);
	for (size_t i = 0; i < state->outer_key_count; i++)
		key_call_release(&state->outer_keys[i].call);
	free(state->outer_keys);
	free(state->waiters);
	free(state->recorded);
	retire_close(node);
	usage_close(node);
	known_keys_close(node);
}

const struct service encryption_service = {
	.stage = SERVICE_KEYS,
	.state_size = sizeof(struct encryption),
	.open = service_opened,
	.recovered = service_recovered,
	.close = service_closed,
	.woken = service_woken,
	.map_changed = service_unsettle,
	.metrics = alarms_metrics,
	.replica_open = service_replica_opened,
	.start[START_ADMITTED] = encryption_admitted,
	.start[START_ENGINES] = encryption_test_engines,
};
