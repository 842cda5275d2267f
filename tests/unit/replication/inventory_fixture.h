/* A lost cluster and its successor, for the tests of replication/meta/backup/inventory.h. */
#ifndef DOMICILE_TESTS_REPLICATION_INVENTORY_FIXTURE_H
#define DOMICILE_TESTS_REPLICATION_INVENTORY_FIXTURE_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "policy/backup/inheritance.h"
#include "policy/backup/settings_record.h"
#include "policy/map/delta.h"
#include "policy/map/reach.h"
#include "policy/map/awaited.h"
#include "policy/restore/unfilled.h"
#include "replication/meta/backup/backup.h"
#include "replication/meta/restore/restore.h"
#include "tests/unit/replication/backup_cluster.h"
#include "tests/unit/replication/meta_binding.h"
#include "tests/unit/replication/restore_changes.h"

enum { EU_STORE = 1, US_STORE, OTHER_STORE, ROTATED = 100 };

static struct cluster_map *lost, *map; /* `map` is restored from `lost`. */

static inline void accept(struct cluster_map *to, struct backup_change change)
{
	assert_int_equal(submit(to, change).status, STATUS_OK);
}

static inline struct backup_change adding_store(const char *name, const char *place, uint8_t store)
{
	struct backup_change change = adding(name, place);

	change.add_target.fingerprint[0] = change.add_target.identity[0] = store;
	return change;
}

static inline struct cluster_map *new_cluster(uint8_t id)
{
	struct cluster_map *made = cluster();

	made->cluster[0] = id;
	made->feature_level = FEATURE_INVENTORY;
	accept(made, adding_store("eu", "eu/de", EU_STORE));
	return made;
}

/* Each policy is named after its jurisdiction, and has the keys under that name. */
static inline void create_policy(struct cluster_map *in, const char *name)
{
	char prefix[8];

	snprintf(prefix, sizeof(prefix), "%s/", name);
	struct policy policy = policy_of(name, name, 1, SPREAD_ZONE);
	struct change_binding binding = binding_of(prefix, name);

	assert_int_equal(apply_rules(in, &policy, 1, &binding, 1).status, STATUS_OK);
}

static inline void create_feed(struct cluster_map *in, const char *name, const char *home)
{
	struct change change = { .kind = CHANGE_FEED_CREATE, .feed.home = map_policy_by_name(in, home)->id };

	snprintf(change.feed.name, sizeof(change.feed.name), "%s", name);
	assert_int_equal(apply(in, &change).status, STATUS_OK);
}

static inline struct meta_result try_adopting(struct cluster_map *by, const struct cluster_map *predecessor)
{
	static uint8_t encoded[32 << 10], storage[sizeof(struct backup_change_bytes) + sizeof(encoded)];
	struct backup_change adoption = { .action = BACKUP_ADD_ANCESTORS,
		.add_ancestors.ancestors = predecessor->lineage };
	struct packer packer;
	struct change change;

	memcpy(adoption.add_ancestors.ancestors.at[adoption.add_ancestors.ancestors.count++].cluster,
		predecessor->cluster, LINEAGE_ID_SIZE);
	pack_init(&packer, encoded, sizeof(encoded));
	inheritance_encode(predecessor, false, &packer);
	adoption.add_ancestors.inheritance = pack_result(&packer);
	backup_change_wrap_large(&adoption, storage, &change);
	return apply(by, &change);
}

static inline void adopt(struct cluster_map *by, const struct cluster_map *predecessor)
{
	assert_int_equal(try_adopting(by, predecessor).status, STATUS_OK);
}

static inline void restore_step(struct restore_change restore)
{
	const struct change change = restore_change_of(&restore);

	assert_int_equal(apply(map, &change).status, STATUS_OK);
}

/* Runs a restore of one policy up to its writes, and returns the report of its success. */
static inline struct restore_change begin_restore(const char *policy, const struct cluster_map *from, uint8_t scope)
{
	static uint64_t id;
	const uint64_t nodes[] = {
		strcmp(policy, "us") == 0 ? map->nodes[map->node_count - 1].id : map_node_by_place(map, "n4")->id, 0
	};
	struct restore_task task = task_of(policy, "eu", nodes);

	memcpy(task.source.cluster, from->cluster, sizeof(from->cluster));
	struct restore_change plan = planning(++id, &task, 1);

	plan.request.selection.scope = scope;
	restore_step(plan);
	const struct restore_record *record = restore_record_find(map->restores, id);

	restore_step(reporting(record, restore_tasks_of(map->restores, record), RESTORE_COMPLETE));
	restore_step(beginning(record));
	return reporting(record, restore_tasks_of(map->restores, record), RESTORE_COMPLETE);
}

static inline void restore(const char *policy, const struct cluster_map *from)
{
	if (map_policy_by_name(map, policy) == NULL)
		create_policy(map, policy);
	restore_step(begin_restore(policy, from, RESTORE_ALL));
}

static inline void give_up(const char *policy)
{
	struct backup_change change = { .action = BACKUP_GIVE_UP_POLICY };

	snprintf(change.give_up_policy.name, sizeof(change.give_up_policy.name), "%s", policy);
	accept(map, change);
	assert_refused(submit(map, change), STATUS_NOT_FOUND, "waiting to be restored");
}

static inline int set_up(void **state)
{
	(void)state;
	lost = new_cluster(1);
	accept(lost, adding_store("us", "us/us-east-1", US_STORE));
	create_policy(lost, "eu");
	create_policy(lost, "us");
	create(lost, "");
	complete(lost);
	map = new_cluster(2);
	return 0;
}

static inline int tear_down(void **state)
{
	(void)state;
	free(lost);
	free(reopened(map));
	return 0;
}

static inline void add_policy_in(const char *name, const char *store_in)
{
	struct policy policy = policy_of(name, store_in, 1, SPREAD_ZONE);

	assert_int_equal(apply_rules(map, &policy, 1, NULL, 0).status, STATUS_OK);
}

static inline void bind_now(struct cluster_map *in, struct change_binding binding)
{
	assert_int_equal(set_binding(in, binding).status, STATUS_OK);
	for (uint32_t i = 0; i < in->binding_count; i++) {
		if (in->bindings[i].pending_operation != 0)
			finish_fence(in, in->bindings[i].pending_operation);
	}
}

static inline struct meta_result back_up(const char *policy)
{
	const uint64_t id = htole64(map_policy_by_name(map, policy)->id);

	return submit(
		map, (struct backup_change){ .action = BACKUP_CREATE, .create.policies = bytes_of(&id, sizeof(id)) });
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

#endif
