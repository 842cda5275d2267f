/* A map with backup targets, and the changes that tests of meta and of the coordinator share. Include cmocka.h first.
 */
#ifndef DOMICILE_TESTS_REPLICATION_BACKUP_CLUSTER_H
#define DOMICILE_TESTS_REPLICATION_BACKUP_CLUSTER_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "policy/backup/change.h"
#include "tests/unit/replication/meta_apply.h"

#define SECOND UINT64_C(1000000)
#define NOON   (UINT64_C(1800000000) * SECOND)

static inline struct meta_result submit_at(struct cluster_map *map, struct backup_change backup, uint64_t wall_us)
{
	struct backup_change_bytes storage;
	struct change change;

	backup_change_wrap(&backup, &storage, &change);
	change.now_us = wall_us;
	return apply(map, &change);
}

static inline struct meta_result submit(struct cluster_map *map, struct backup_change backup)
{
	return submit_at(map, backup, NOON);
}

static inline struct backup_change naming(enum backup_action action, const char *target)
{
	struct backup_slots slots = { 0 };

	snprintf(slots.target.name, sizeof(slots.target.name), "%s", target);
	return backup_change_from_slots(action, &slots);
}

static inline struct backup_change adding(const char *name, const char *place)
{
	struct backup_change backup = naming(BACKUP_ADD_TARGET, name);

	snprintf(backup.add_target.url, sizeof(backup.add_target.url), "file:///%s", name);
	snprintf(backup.add_target.place.text, sizeof(backup.add_target.place.text), "%s", place);
	backup.add_target.archive = true;
	return backup;
}

static inline void add_to_history(uint8_t history[BACKUP_POLICY_SLOTS / 8], uint64_t policy)
{
	struct backup_target target = { 0 };

	memcpy(target.history, history, sizeof(target.history));
	backup_history_add(&target, policy);
	memcpy(history, target.history, sizeof(target.history));
}

/* The policies `default` and `eu`, and the targets `us` and `eu` in that order. */
static inline struct cluster_map *targeted(void)
{
	struct cluster_map *map = ruled();

	assert_int_equal(submit(map, adding("us", "us/us-east-1")).status, STATUS_OK);
	assert_int_equal(submit(map, adding("eu", "eu/de")).status, STATUS_OK);
	return map;
}

static inline uint64_t target_id(const struct cluster_map *map, const char *name)
{
	return backup_target_by_name(&map->backup, name)->id;
}

static inline const struct backup_stream *stream_of(
	const struct cluster_map *map, const char *policy, const char *target)
{
	return backup_stream_find(&map->backup, map_policy_by_name(map, policy)->id, target_id(map, target));
}

static inline const struct backup_result *last_result(const struct cluster_map *map)
{
	assert_true(map->backup.result_count > 0);
	return &map->backup.results[map->backup.result_count - 1];
}

static inline struct backup_change stepping(
	const struct cluster_map *map, enum backup_action action, const char *target)
{
	const struct backup_slots slots = { .run = map->backup.run.id,
		.stage_epoch = map->backup.run.stage_epoch,
		.cut = NOON << BACKUP_VERSION_SHIFT,
		.bytes = 100,
		.target.id = target == NULL ? 0 : target_id(map, target) };

	return backup_change_from_slots(action, &slots);
}

static inline uint64_t create(struct cluster_map *map, const char *target)
{
	const struct meta_result result = submit(map, naming(BACKUP_CREATE, target));

	assert_int_equal(result.status, STATUS_OK);
	return result.id;
}

static inline void reach_commit(struct cluster_map *map)
{
	assert_int_equal(submit(map, stepping(map, BACKUP_BEGIN_SEAL, NULL)).status, STATUS_OK);
	assert_int_equal(submit(map, stepping(map, BACKUP_BEGIN_COMMIT, NULL)).status, STATUS_OK);
}

static inline void complete(struct cluster_map *map)
{
	reach_commit(map);
	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		const char *name = map->backup.targets[i].name;

		if (backup_targets_to_commit(&map->backup) & (1U << i))
			assert_int_equal(submit(map, stepping(map, BACKUP_NOTE_MANIFEST, name)).status, STATUS_OK);
	}
	assert_int_equal(last_result(map)->outcome, BACKUP_COMPLETE);
}

#endif
