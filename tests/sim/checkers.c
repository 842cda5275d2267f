#define _GNU_SOURCE
#include "tests/sim/checkers.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "replication/group/group_internal.h" /* read on every event: group_status would cost more than the run */
#include "replication/group/hlc.h"
#include "replication/meta/meta_hooks.h"
#include "server/node/backup/capture_check.h"
#include "server/node/backup/records.h"
#include "server/node/check/internal.h"
#include "server/node/outside.h"
#include "server/node/subject/job_check.h"
#include "server/node/health/disk_loss.h"
#include "server/node/node_internal.h"
#include "server/node/restore/fence.h"
#include "server/replica/group_driver.h"
#include "server/replica/subject/markers.h"
#include "tests/sim/disk_model.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/keys.h"
#include "tests/sim/ledgers.h"
#include "tests/sim/txn_state.h"

enum { GROUPS_MAX = 256, BUCKETS = 1024, CHECK_EVERY = 64, CHECK_MARKERS_EVERY = 16 * CHECK_EVERY };

/* A table of facts: (group, number) -> value; a second, different value for the same is a broken invariant. */
struct fact {
	uint64_t group, number, value; /* group 0: free */
};
struct facts {
	struct fact *at;
	size_t count, capacity;
};

struct group_watch {
	uint64_t group;
	uint64_t commit_max;		    /* highest index seen committed by anybody */
	uint64_t commit_term;		    /* the highest term of who was first to see one committed */
	uint64_t seen[WORLD_NODES_MAX];	    /* commit as last looked at, this incarnation */
	uint64_t led_term[WORLD_NODES_MAX]; /* last term in which we saw it lead */
	uint64_t replica[WORLD_NODES_MAX];  /* the last that we saw there */
	uint64_t compared[WORLD_NODES_MAX]; /* Applied index of the last transaction state that was compared. */
	bool degraded;			    /* as its leader was last seen */
	bool rebuilding;		    /* An operator has given up its old log; see checkers_rebuilding(). */
};

struct checkers {
	struct facts leaders, commits, txn_states;
	struct group_watch groups[GROUPS_MAX];
	unsigned group_count;
	uint16_t buckets[BUCKETS]; /* position in groups + 1, by group; linear probing */
	uint64_t observed;
	uint64_t checked_epochs[WORLD_NODES_MAX]; /* Of the last map that was checked at each node. */
	struct ledgers *ledgers;
};

static struct fact *facts_find(struct facts *facts, uint64_t group, uint64_t number)
{
	uint64_t key[2] = { group, number };
	size_t at = (size_t)hash64(bytes_of(key, sizeof(key))) & (facts->capacity - 1);

	while (facts->at[at].group != 0 && (facts->at[at].group != group || facts->at[at].number != number))
		at = (at + 1) & (facts->capacity - 1);
	return &facts->at[at];
}

static void facts_grow(struct facts *facts)
{
	struct facts old = *facts;

	facts->capacity = old.capacity == 0 ? 4096 : old.capacity * 2;
	facts->at = calloc(facts->capacity, sizeof(struct fact));
	if (facts->at == NULL)
		abort();
	for (size_t i = 0; i < old.capacity; i++) {
		if (old.at[i].group != 0)
			*facts_find(facts, old.at[i].group, old.at[i].number) = old.at[i];
	}
	free(old.at);
}

/* False: another value stands there; *was is it. */
static bool facts_state(struct facts *facts, uint64_t group, uint64_t number, uint64_t value, uint64_t *was)
{
	struct fact *fact;

	if ((facts->count + 1) * 2 > facts->capacity)
		facts_grow(facts);
	fact = facts_find(facts, group, number);
	if (fact->group == 0) {
		*fact = (struct fact){ group, number, value };
		facts->count++;
		return true;
	}
	*was = fact->value;
	return fact->value == value;
}

struct checkers *checkers_new(struct world *world)
{
	struct checkers *checkers = calloc(1, sizeof(*checkers));

	(void)world;
	if (checkers == NULL)
		abort();
	checkers->ledgers = ledgers_new();
	return checkers;
}

void checkers_free(struct checkers *checkers)
{
	free(checkers->leaders.at);
	free(checkers->commits.at);
	free(checkers->txn_states.at);
	ledgers_free(checkers->ledgers);
	free(checkers);
}

void checkers_started(struct world *world, struct world_node *node)
{
	(void)world;
	(void)node;
}

void checkers_crashed(struct world *world, struct world_node *node)
{
	for (unsigned i = 0; i < world->checkers->group_count; i++) {
		world->checkers->groups[i].seen[node->slot] = 0;
		world->checkers->groups[i].compared[node->slot] = 0;
	}
}

void checkers_rolled_back(struct world *world, const struct world_node *node)
{
	ledgers_forget(world->checkers->ledgers, node->slot);
}

static struct group_watch *watch_of(struct checkers *checkers, uint64_t group)
{
	unsigned at = (unsigned)(group * UINT64_C(0x9e3779b97f4a7c15) >> 54) % BUCKETS;

	for (; checkers->buckets[at] != 0; at = (at + 1) % BUCKETS) {
		if (checkers->groups[checkers->buckets[at] - 1].group == group)
			return &checkers->groups[checkers->buckets[at] - 1];
	}
	if (checkers->group_count == GROUPS_MAX)
		return NULL;
	checkers->groups[checkers->group_count].group = group;
	checkers->buckets[at] = (uint16_t)(checkers->group_count + 1);
	return &checkers->groups[checkers->group_count++];
}

void checkers_rebuilding(struct world *world, uint64_t group)
{
	watch_of(world->checkers, group)->rebuilding = true;
}

static void look_at_leader(
	struct world *world, struct world_node *node, const struct group *group, struct group_watch *watch)
{
	struct checkers *checkers = world->checkers;
	uint64_t was = 0;

	if (watch->led_term[node->slot] == group->term)
		return;
	watch->led_term[node->slot] = group->term;
	if (!facts_state(&checkers->leaders, watch->group, group->term, node->slot + 1, &was))
		world_fail(world, "two leaders in term %llu of group %llx: nodes %llu and %u",
			(unsigned long long)group->term, (unsigned long long)watch->group, (unsigned long long)was - 1,
			node->slot);
	/* A vote that comes late may still elect somebody in a term that others have left, and in which nobody will
	 * follow: what was committed in a later term it need not have. */
	if (group->term < watch->commit_term)
		return;
	if (group->last < watch->commit_max)
		world_fail(world, "leader %u of group %llx in term %llu ends at %llu, but %llu was committed",
			node->slot, (unsigned long long)watch->group, (unsigned long long)group->term,
			(unsigned long long)group->last, (unsigned long long)watch->commit_max);
	for (uint64_t index = watch->commit_max > 64 ? watch->commit_max - 64 : 1; index <= watch->commit_max;
		index++) {
		uint64_t term = group_term_of(group, index);

		if (term != 0 && !facts_state(&checkers->commits, watch->group, index, term, &was))
			world_fail(world,
				"leader %u of group %llx lacks committed entry %llu (term %llu, its own %llu)",
				node->slot, (unsigned long long)watch->group, (unsigned long long)index,
				(unsigned long long)was, (unsigned long long)term);
	}
}

/* Locks and records are gone by the end of a run, so they are compared whenever a replica has applied entries or
 * restarted: with what any replica had at that index. */
static void compare_txn_state(
	struct world *world, const struct world_node *node, const struct hosted *hosted, struct group_watch *watch)
{
	const struct driver *driver = hosted->driver;
	const uint64_t applied = driver_applied(driver);
	uint64_t other = 0;

	if (applied == watch->compared[node->slot] || hosted->group == META_GROUP || driver_is_witness(driver) ||
		!driver_rows_whole(driver))
		return;
	watch->compared[node->slot] = applied;
	if (!facts_state(&world->checkers->txn_states, hosted->group, applied, txn_state_digest(driver), &other))
		world_fail(world, "node %u has other intents, locks or transaction records in shard %llx at index %llu",
			node->slot, (unsigned long long)hosted->group, (unsigned long long)applied);
}

static void look_at_group(struct world *world, struct world_node *node, const struct hosted *hosted)
{
	struct checkers *checkers = world->checkers;
	const struct group *group = driver_group(hosted->driver);
	struct group_watch *watch = watch_of(checkers, hosted->group);
	uint64_t was = 0;

	if (watch == NULL)
		return;
	if (watch->replica[node->slot] != driver_replica_id(hosted->driver)) {
		watch->replica[node->slot] = driver_replica_id(hosted->driver);
		ledgers_came(world, checkers->ledgers, node, hosted->group, watch->replica[node->slot]);
	}
	if (watch->rebuilding && group->base_index < UINT32_MAX && group->recovery.integrity != GROUP_DIVERGED)
		return;
	if (watch->seen[node->slot] + 1 < group->base_index) /* Terms below the base are not known. */
		watch->seen[node->slot] = group->base_index - 1;
	for (uint64_t index = watch->seen[node->slot] + 1; index <= group->commit; index++) {
		uint64_t term = group_term_of(group, index);

		if (term != 0 && !facts_state(&checkers->commits, hosted->group, index, term, &was))
			world_fail(world,
				"entry %llu of group %llx committed with term %llu by node %u and with %llu elsewhere",
				(unsigned long long)index, (unsigned long long)hosted->group, (unsigned long long)term,
				node->slot, (unsigned long long)was);
	}
	if (group->commit > watch->seen[node->slot])
		watch->seen[node->slot] = group->commit;
	if (group->commit > watch->commit_max) {
		watch->commit_max = group->commit;
		if (group->term > watch->commit_term)
			watch->commit_term = group->term;
	}
	if (group->recovery.integrity == GROUP_DIVERGED)
		world_fail(world, "node %u has diverged in group %llx", node->slot, (unsigned long long)hosted->group);
	compare_txn_state(world, node, hosted, watch);
	if (group->role != GROUP_LEADER)
		return;
	if (world->knobs.clock_steps &&
		hlc_wall_us(group->version_max) > world_wall_us(world) + 2 * (uint64_t)CLOCK_TOLERANCE_US)
		world_fail(world, "node %u assigned a version from a clock that is ahead", node->slot);
	look_at_leader(world, node, group, watch);
	if (driver_is_witness(hosted->driver))
		world_fail(world, "node %u, a witness of group %llx, leads it", node->slot,
			(unsigned long long)hosted->group);
	world->stats.degraded += !watch->degraded && rule_degraded(membership_in_force(group));
	watch->degraded = rule_degraded(membership_in_force(group));
}

/* Markers are not read while an engine is damaged, because the read could find the damage and so change the run. */
static void check_invariants(const struct node *node, uint64_t event)
{
	node_check(node);
	if (!node->running)
		return;
	subject_jobs_check(node);
	capture_check(node);
	if (event % CHECK_MARKERS_EVERY != 0 || engine_model_damaged())
		return;
	for (size_t i = 0; i < node->table_size; i++) {
		if (node->table[i] == NULL || !driver_rows_whole(node->table[i]->driver))
			continue;
		markers_check(node->table[i]->driver);
		erasure_record_rows_check(node->table[i]->driver);
	}
}

/* After every event. Restores and the inventory are in the map, and so change only with its epoch. */
static void check_erasures_and_restores(struct checkers *checkers, const struct world_node *at)
{
	const struct node *node = at->node;

	if (!node->running)
		return;
	for (size_t i = 0; i < node->table_size; i++)
		if (node->table[i] != NULL)
			erasure_shard_check(node->table[i]->driver);
	erasure_records_check(node);
	restore_fence_check(node);
	if (node->map->epoch != 0 && node->map->epoch != checkers->checked_epochs[at->slot])
		meta_hooks_assert_invariants(node->map);
	checkers->checked_epochs[at->slot] = node->map->epoch;
}

void checkers_observe(struct world *world, struct world_node *node)
{
	for (size_t i = 0; i < node->node->table_size; i++) {
		if (node->node->table[i] != NULL)
			look_at_group(world, node, node->node->table[i]);
	}
	if (node->node->running && disk_loss_unbounded(node->node) && !node->lost_state && !node->flipped)
		world_fail(world, "node %u reports a loss of state that did not happen", node->slot);
	if (!world->copies_differ &&
		(engine_model_condemnations() != 0 || copy_checks_state(node->node)->results[COPIES_NO_MAJORITY] != 0))
		world_fail(world, "the copy check has found copies that differ");
	if (node->node->running && journal_has_damaged_files(node->node->journal) && !node->lost_state &&
		!node->flipped)
		world_fail(world, "node %u reports damage of its journal that did not happen", node->slot);
	keys_observe(world, node);
	ledgers_observe(world, world->checkers->ledgers, node);
	check_erasures_and_restores(world->checkers, node);
	if (world->checkers->observed % CHECK_EVERY == 0)
		check_invariants(node->node, world->checkers->observed);
	world->checkers->observed++;
	for (unsigned i = 0; i < RESIDENCY_LAYERS; i++) {
		if (node_residency(node->node)->violation[i] != 0)
			world_fail(world, "node %u counted a residency violation (%s)", node->slot,
				residency_layer_name(i));
	}
}

static bool has_canary(struct bytes bytes)
{
	return bytes.size >= strlen(CANARY_EU) && memmem(bytes.data, bytes.size, CANARY_EU, strlen(CANARY_EU)) != NULL;
}

static bool outside_eu(const struct world_node *node)
{
	return !place_within(&node->who.place, "eu");
}

/* A witness gets positions, terms and memberships, from whoever it is. */
static void look_at_witness(struct world *world, const struct world_node *to, const struct message *message)
{
	const struct hosted *hosted = to->node == NULL ? NULL : node_hosted(to->node, message->group);
	const struct message_append *append = &message->append;
	bool bare = true;

	if (message->kind == MESSAGE_ADOPT) {
		const struct hosted *of = to->node == NULL ? NULL : node_hosted(to->node, message->adopt.shard);

		if (of != NULL && driver_is_witness(of->driver))
			world_fail(world, "node %u, a witness of shard %llx, was sent keys that it takes over",
				to->slot, (unsigned long long)message->adopt.shard);
	}
	if (hosted == NULL || !driver_is_witness(hosted->driver) || message->to != driver_replica_id(hosted->driver))
		return;
	if (message->kind == MESSAGE_SNAPSHOT_CHUNK)
		bare = message->chunk.data.size == 0;
	if (message->kind != MESSAGE_APPEND && message->kind != MESSAGE_REPAIR_REPLY)
		append = NULL;
	for (uint64_t i = append == NULL ? UINT64_MAX : append->first; append != NULL && i <= append->last; i++) {
		const struct entry *entry = &append->entries[i - append->first];

		bare = bare && entry->key_hash == 0 && entry->version == 0 &&
		       (entry->kind == ENTRY_MEMBERSHIP || append->bodies[i - append->first].size == 0);
	}
	if (!bare || message->kind == MESSAGE_FORWARD)
		world_fail(world, "node %u, a witness, was sent more than positions and terms (message kind %u)",
			to->slot, message->kind);
}

void checkers_sent(
	struct world *world, const struct world_node *from, const struct world_node *to, const struct message *message)
{
	bool found = false;

	look_at_witness(world, to, message);
	ledgers_sent(world, world->checkers->ledgers, from, message);
	if (!outside_eu(to))
		return;
	if (message->kind == MESSAGE_APPEND || message->kind == MESSAGE_REPAIR_REPLY) {
		const struct message_append *append =
			message->kind == MESSAGE_APPEND ? &message->append : &message->repair_reply;

		for (uint64_t i = 0; append->last >= append->first && i <= append->last - append->first; i++)
			found = found || has_canary(append->bodies[i]);
	} else if (message->kind == MESSAGE_FORWARD) {
		for (uint32_t i = 0; i < message->forward.count; i++)
			found = found || has_canary(message->forward.bodies[i]);
	} else if (message->kind == MESSAGE_SNAPSHOT_CHUNK) {
		found = has_canary(message->chunk.data);
	} else if (message->kind == MESSAGE_ADOPT) {
		found = has_canary(message->adopt.rows);
	} else if (message->kind == MESSAGE_ADMIN) {
		found = has_canary(message->admin.body);
	}
	if (found)
		world_fail(world, "node %u sent bytes of an eu-only key to node %u (message kind %u)", from->slot,
			to->slot, message->kind);
}

struct search {
	struct world *world;
	unsigned slot, eu_rows;
	bool allowed;
};

static void search_file(void *arg, const char *path, struct bytes content)
{
	struct search *search = arg;

	if (!has_canary(content))
		return;
	search->eu_rows++;
	if (!search->allowed || keys_always_encrypted(&search->world->nodes[search->slot]))
		world_fail(search->world, "bytes of an eu-only key lie in %s", path);
}

static void search_row(void *arg, uint64_t id, struct bytes key, struct bytes value)
{
	struct search *search = arg;

	if (!has_canary(key) && !has_canary(value))
		return;
	search->eu_rows++;
	if (!search->allowed)
		world_fail(search->world, "a row of an eu-only key lies in engine %llu of node %u",
			(unsigned long long)id, search->slot);
}

void checkers_search(struct world *world)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		struct search search = { .world = world, .slot = i, .allowed = !outside_eu(&world->nodes[i]) };

		disk_model_files(world->nodes[i].dir, "", search_file, &search);
		engine_model_rows(world->nodes[i].dir, search_row, &search);
	}
}

void checkers_ledgers(struct world *world)
{
	ledgers_check(world, world->checkers->ledgers);
}

bool checkers_converged(struct world *world)
{
	for (unsigned g = 0; g < world->checkers->group_count; g++) {
		uint64_t group = world->checkers->groups[g].group, applied = 0, digest = 0, witnessed = UINT64_MAX;
		bool first = true;

		for (unsigned i = 0; i < world->node_count; i++) {
			const struct hosted *hosted =
				world->nodes[i].node == NULL ? NULL : node_hosted(world->nodes[i].node, group);

			if (hosted == NULL)
				continue;
			if (driver_is_witness(hosted->driver)) { /* It has no state to compare, only a log. */
				const uint64_t last = group_last_position(driver_group(hosted->driver)).index;

				witnessed = last < witnessed ? last : witnessed;
				continue;
			}
			if (group == META_GROUP && world->nodes[i].node->outside->is) {
				if (node_map(world->nodes[i].node)->epoch != world_newest_map(world)->epoch)
					return false;
				continue;
			}
			uint64_t own = driver_digest(hosted->driver);

			if (engine_damaged(driver_engine(hosted->driver)))
				return false; /* this read has met it: it is about to be mended */
			if (first) {
				applied = driver_applied(hosted->driver);
				digest = own;
				first = false;
				continue;
			}
			if (driver_applied(hosted->driver) != applied)
				return false;
			if (own != digest) {
				world_fail(world, "replicas of group %llx differ at index %llu",
					(unsigned long long)group, (unsigned long long)applied);
				return false;
			}
		}
		if (witnessed < applied)
			return false;
	}
	return true;
}

void checkers_report_damage(struct world *world)
{
	for (struct world_node *at = world->nodes; at < world->nodes + world->node_count; at++) {
		for (size_t i = 0; at->node != NULL && i < at->node->table_size; i++) {
			if (at->node->table[i] != NULL && engine_damaged(driver_engine(at->node->table[i]->driver))) {
				node_touch(at->node, at->node->table[i]);
				node_kick(at);
			}
		}
	}
}

bool checkers_settled(const struct world *world)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		const struct cluster_map *map = world->nodes[i].node == NULL ? NULL : node_map(world->nodes[i].node);

		for (uint32_t j = 0; map != NULL && j < map->operation_count; j++) {
			if (operation_moves_keys(map->operations[j].kind) &&
				map->operations[j].state == OPERATION_RUNNING)
				return false;
		}
		for (size_t j = 0; map != NULL && j < world->nodes[i].node->table_size; j++) {
			const struct hosted *hosted = world->nodes[i].node->table[j];

			if (hosted != NULL && hosted->group != META_GROUP && map_shard_find(map, hosted->group) == NULL)
				return false; /* it was merged */
		}
	}
	return true;
}

enum { ENDED_LATE_US = 5000000 };

/* By every clock it is over, and long enough for an entry to say so; and who is to lead finds out when it will be. */
static void look_at_end(struct world *world, const struct world_node *node, const struct hosted *hosted,
	struct bytes key, struct bytes row)
{
	struct engine_iter *iter = NULL;
	struct bytes at, value, none = bytes_of(NULL, 0);
	struct stored_value stored;
	uint64_t wall_us = UINT64_MAX;
	bool known = false;

	for (unsigned i = 0; i < world->node_count; i++) {
		uint64_t own_us = world->nodes[i].node == NULL ? UINT64_MAX : world->nodes[i].node->time.wall_us;

		wall_us = own_us < wall_us ? own_us : wall_us;
	}
	if (stored_value_decode(row, &stored) != STATUS_OK || stored.expires_us == 0)
		return;
	if (stored.expires_us + ENDED_LATE_US < wall_us)
		world_fail(world, "%.*s of shard %llx has ended %llu ms ago, and is there at node %u", (int)key.size,
			(const char *)key.data, (unsigned long long)hosted->group,
			(unsigned long long)(wall_us - stored.expires_us) / 1000, node->slot);
	if (engine_iter_open(driver_engine(hosted->driver), ENGINE_SPACE_ENDS, none, none, &iter) != STATUS_OK)
		return;
	while (!known && engine_iter_next(iter, &at, &value) == STATUS_OK) {
		uint64_t when_us = 0;

		for (unsigned i = 0; i < 8; i++)
			when_us = when_us << 8 | ((const uint8_t *)at.data)[i];
		known = when_us <= stored.expires_us &&
			bytes_equal(bytes_of((const uint8_t *)at.data + 8, at.size - 8), key);
	}
	engine_iter_close(iter);
	if (!known)
		world_fail(world, "node %u does not know when %.*s of shard %llx ends", node->slot, (int)key.size,
			(const char *)key.data, (unsigned long long)hosted->group);
}

static void look_at_rows(struct world *world, const struct world_node *node, const struct hosted *hosted)
{
	const struct cluster_map *map = node_map(node->node);
	struct engine_iter *iter = NULL;
	struct bytes key, value, none = bytes_of(NULL, 0);
	enum status status = engine_iter_open(driver_engine(hosted->driver), ENGINE_SPACE_KEYS, none, none, &iter);

	while (status == STATUS_OK) {
		status = engine_iter_next(iter, &key, &value);
		if (status == STATUS_OK && !map_lives_in(map, map_shard_find(map, hosted->group), key))
			world_fail(world, "a row of %.*s lies in shard %llx of node %u, and does not live there",
				(int)key.size, (const char *)key.data, (unsigned long long)hosted->group, node->slot);
		if (status == STATUS_OK && world->failure[0] == '\0')
			look_at_end(world, node, hosted, key, value);
	}
	if (iter != NULL)
		engine_iter_close(iter);
}

void checkers_homes(struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);

	for (unsigned i = 0; i < world->node_count; i++) {
		const struct world_node *node = &world->nodes[i];

		for (size_t j = 0; node->node != NULL && j < node->node->table_size; j++) {
			const struct hosted *hosted = node->node->table[j];

			if (hosted != NULL && hosted->policy != 0 && !hosted->doomed)
				look_at_rows(world, node, hosted);
		}
	}
	for (uint32_t j = 0; map != NULL && j < map->operation_count; j++) {
		world->stats.moved += map->operations[j].phase == PHASE_PURGE;
		world->stats.aborted += map->operations[j].phase == PHASE_ABORT;
	}
}

uint64_t checkers_committed(const struct world *world)
{
	return world->checkers->commits.count;
}

void checkers_describe(struct world *world)
{
	for (unsigned g = 0; world->verbose && g < world->checkers->group_count; g++) {
		for (unsigned i = 0; i < world->node_count; i++) {
			const struct hosted *hosted =
				world->nodes[i].node == NULL
					? NULL
					: node_hosted(world->nodes[i].node, world->checkers->groups[g].group);
			char text[512] = "";

			if (hosted == NULL)
				continue;
			group_describe(driver_group(hosted->driver), text, sizeof(text));
			world_log(world, "group %llx at node %u: %s; applied %llu digest %llx",
				(unsigned long long)world->checkers->groups[g].group, i, text,
				(unsigned long long)driver_applied(hosted->driver),
				(unsigned long long)driver_digest(hosted->driver));
		}
	}
}
