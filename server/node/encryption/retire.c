/* Destroys data keys that nothing needs: older keys, and those of deleted policies. A mistake here loses data, so a key
 * must pass these steps in order, and any doubt starts them again:
 *
 *     measure -> search -> pause -> measure -> search -> measure -> retire
 *
 * A measurement is the stores' own account, and includes what the journal has not written yet. A search reads the
 * whole data directory, and so finds files that no store owns. The pause lets a writer that chose the key just before
 * the rotation write its header. Either can miss a file that is being moved, so no replica may be opened from the first
 * measurement to the end, nor be splitting or installing a snapshot at any step. */
#include "server/node/encryption/internal.h"

#include <assert.h>

#include "base/array.h"
#include "base/log.h"
#include "server/node/encryption/locking.h"
#include "server/node/node_job.h"
#include "server/node/replica_batch.h"
#include "server/replica/placement/split_point.h"
#include "storage/encryption/file_scan.h"
#include "storage/engine/engine.h"

enum { SEARCHES = 2, REST_FACTOR = 9 /* Searching takes at most a tenth of the time. */ };
static const uint64_t PAUSE_MIN_NS = 5 * SECOND_NS, PAUSE_MAX_NS = 30 * SECOND_NS;

struct key_search {
	struct pool_job job;
	const char *data;
	const uint32_t *ids; /* Those of struct retiring, which do not change meanwhile. */
	size_t count;
	uint64_t began_ns;
	bool used[];
};

/* IDs are never reused, so a map that is merely old has not reached the policy's. */
static bool is_deleted(const struct node *node, uint64_t policy)
{
	const struct cluster_map *map = node_map_in_force(node);

	return policy != NODE_POLICY && policy < map->id_next && map_policy_find(map, policy) == NULL;
}

static bool is_in_use(const struct node *node, const struct data_key *key)
{
	const struct usage *usage = &encryption_state(node)->usage;

	for (size_t i = 0; i < usage->use_count; i++) {
		if (usage->uses[i].key == key->id)
			return true;
	}
	/* A replica could write under its policy's active key at any time. */
	for (size_t i = 0; key->active && i < usage->replica_count; i++) {
		if (usage->replicas[i].policy == key->policy)
			return true;
	}
	return false;
}

/* An active key goes last, so that its policy never falls back to an older one. */
static bool is_candidate(const struct node *node, const struct data_key *key)
{
	if (key == NULL ||
		(key->active && !(is_deleted(node, key->policy) && key == oldest_data_key(node, key->policy))))
		return false;
	return !is_in_use(node, key);
}

static bool has_opened_replica(const struct retiring *retiring)
{
	return retiring->count > 0 && retiring->openings != retiring->openings_at_first;
}

static bool files_may_be_moving(const struct node *node)
{
	for (size_t i = 0; i < node_hosted_slots(node); i++) {
		const struct hosted *hosted = node_hosted_at(node, i);

		if (hosted != NULL && (driver_split_stage(hosted->driver, 0) != SPLIT_NONE ||
					      engine_install_pending(driver_engine(hosted->driver))))
			return true;
	}
	return replica_batch_count(node) > 0 || has_opened_replica(&encryption_state(node)->retiring);
}

static uint64_t pause_ns(const struct node *node)
{
	const uint64_t wanted_ns = 2 * encryption_settings(node)->check_us * 1000;

	if (wanted_ns < PAUSE_MIN_NS)
		return PAUSE_MIN_NS;
	return wanted_ns < PAUSE_MAX_NS ? wanted_ns : PAUSE_MAX_NS;
}

static void next_step_at(struct node *node, uint64_t at_ns)
{
	encryption_state(node)->retiring.step_ns = at_ns;
	usage_want(node, at_ns);
}

static void start_again(struct node *node, uint64_t rest_ns)
{
	struct retiring *retiring = &encryption_state(node)->retiring;

	retiring->count = 0;
	retiring->searches = 0;
	next_step_at(node, node_now_ns(node) + rest_ns);
}

static enum status search_run(void *arg)
{
	struct key_search *search = arg;

	return search_key_uses(search->data, search->ids, search->count, search->used);
}

static void search_done(void *arg)
{
	const struct key_search *search = arg;

	encryption_wake(search->job.node, 0);
	node_flush_wanted(search->job.node);
}

static void search_start(struct node *node)
{
	static const struct pool_job_type type = { .run = search_run, .done = search_done, .lane = POOL_BACKGROUND };
	struct retiring *retiring = &encryption_state(node)->retiring;
	struct key_search *search = calloc(1, sizeof(*search) + retiring->count * sizeof(search->used[0]));

	assert(retiring->search == NULL && retiring->count > 0 && retiring->searches < SEARCHES);
	if (search == NULL) {
		start_again(node, pause_ns(node));
		return;
	}
	search->data = node_data_path(node);
	search->ids = retiring->ids;
	search->count = retiring->count;
	search->began_ns = node_now_ns(node);
	retiring->search = search;
	node_job_start(&search->job, node, NULL, &type, search);
}

static void search_end(struct node *node)
{
	struct retiring *retiring = &encryption_state(node)->retiring;
	struct key_search *search = retiring->search;
	const bool conclusive = search->job.status == STATUS_OK && !files_may_be_moving(node);

	if (search->job.status != STATUS_OK && search->job.status != STATUS_BUSY)
		log_warn("cannot search the data directory for old keys",
			LOG_S("status", status_name(search->job.status)));
	retiring->count = 0;
	for (size_t i = 0; conclusive && i < search->count; i++) {
		if (!search->used[i])
			retiring->ids[retiring->count++] = retiring->ids[i];
		else
			log_info("an old data key is kept for a file", LOG_U("data_key", retiring->ids[i]));
	}
	retiring->rest_ns = REST_FACTOR * (node_now_ns(node) - search->began_ns);
	free(search);
	retiring->search = NULL;
	if (retiring->count == 0)
		start_again(node, pause_ns(node) + retiring->rest_ns);
	else
		next_step_at(node, node_now_ns(node) + (++retiring->searches < SEARCHES ? pause_ns(node) : 0));
}

static void choose_keys(struct node *node)
{
	struct encryption *state = encryption_state(node);
	struct retiring *retiring = &state->retiring;

	/* The measurement lacks a new replica, or saw a key that was still in use for writing. Another follows. */
	if (state->usage.superseded)
		return;
	retiring->openings_at_first = retiring->openings;
	for (const struct data_key *key = state->keys; key < state->keys + state->key_count; key++) {
		if (is_candidate(node, key) && !ARRAY_APPEND(retiring->ids, retiring->count, key->id))
			return;
	}
}

static void drop_needed_keys(struct node *node)
{
	struct retiring *retiring = &encryption_state(node)->retiring;
	size_t kept = 0;

	for (size_t i = 0; i < retiring->count; i++) {
		if (is_candidate(node, known_key(node, retiring->ids[i])))
			retiring->ids[kept++] = retiring->ids[i];
	}
	retiring->count = kept;
}

static void destroy_keys(struct node *node)
{
	struct retiring *retiring = &encryption_state(node)->retiring;
	const struct key_change change = { .kind = KEYS_RETIRE, .ids = retiring->ids, .count = retiring->count };

	assert(retiring->searches == SEARCHES && retiring->search == NULL && !files_may_be_moving(node));
	for (size_t i = 0; i < retiring->count; i++)
		assert(is_candidate(node, known_key(node, retiring->ids[i])));
	for (size_t i = 0; i < retiring->count; i++) {
		const struct data_key *key = known_key(node, retiring->ids[i]);

		if (key->active && node_policy_locked(node, key->policy))
			node_unlock_policy(node, key->policy); /* It has no replica, and is not looked at again. */
	}
	retiring->ids = NULL;
	start_again(node, 0);
	known_keys_change(node, &change);
}

void retire_settle(struct node *node)
{
	const struct key_search *search = encryption_state(node)->retiring.search;

	if (search != NULL && pool_job_ended(&search->job))
		search_end(node);
}

void retire_measured(struct node *node)
{
	struct encryption *state = encryption_state(node);
	struct retiring *retiring = &state->retiring;

	if (retiring->search != NULL || !assign_may_start(node) || node_resigning(node))
		return;
	if (has_opened_replica(retiring)) { /* To finish the pause would waste the time until the next one opens. */
		start_again(node, retiring->rest_ns);
		return;
	}
	if (state->usage.began_ns < retiring->step_ns) {
		usage_want(node, retiring->step_ns);
		return;
	}
	if (files_may_be_moving(node)) {
		start_again(node, pause_ns(node));
		return;
	}
	drop_needed_keys(node);
	if (retiring->count == 0) {
		retiring->searches = 0;
		choose_keys(node);
	}
	if (retiring->count == 0)
		return;
	if (retiring->searches < SEARCHES)
		search_start(node);
	else if (known_keys_may_change(node))
		destroy_keys(node);
	else
		next_step_at(node, node_now_ns(node));
}

void retire_close(struct node *node)
{
	free(encryption_state(node)->retiring.search);
	free(encryption_state(node)->retiring.ids);
}
