/* Reads every backup as a restore would, at its cut and at an earlier time, and compares it with the clients' history:
 * each key must have its last write with a version up to that time. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/large_key.h"
#include "replication/group/hlc.h"
#include "storage/backup/bundle.h"
#include "storage/backup/log_objects.h"
#include "tests/sim/backup_read.h"
#include "tests/sim/load.h"
#include "tests/sim/ttl_starts.h"

enum { KEYS_MAX = 256, DOUBT_SECONDS = 15 };

struct restored {
	uint64_t version, value, expires_us; /* Version 0: the key is absent. */
};

struct comparison {
	struct world *world;
	const struct backup_manifest *manifest;
	const struct cluster_map *rules;
	uint64_t version;
	const struct load_record *history;
	size_t count;
	struct restored rows[KEYS_MAX]; /* Of one policy. */
};

static bool is_write(const struct load_record *record)
{
	return record->operation == OPERATION_PUT || record->operation == OPERATION_CAS ||
	       record->operation == OPERATION_DELETE;
}

static bool succeeded(const struct load_record *record)
{
	return record->done && record->status == STATUS_OK && record->version != 0;
}

static bool in_doubt(const struct load_record *record)
{
	return is_write(record) && (!record->done || record->status == STATUS_UNKNOWN_OUTCOME);
}

static uint64_t expiry_of(const struct load_record *record)
{
	return record->life_us != 0 ? ttl_start_us(record->version, record->value) + record->life_us
				    : record->expires_us;
}

/* The last write of the key that a client made or saw. NULL: none. */
static const struct load_record *last_known(const struct comparison *comparison, unsigned key)
{
	const struct load_record *last = NULL;

	for (const struct load_record *at = comparison->history; at < comparison->history + comparison->count; at++)
		if (at->key == key && (is_write(at) || at->operation == OPERATION_GET) && succeeded(at) &&
			at->version <= comparison->version && (last == NULL || at->version > last->version))
			last = at;
	return last;
}

/* A write whose outcome its client never learned may have come after `known`. */
static bool doubt_explains(
	const struct comparison *comparison, unsigned key, const struct load_record *known, const struct restored *row)
{
	for (const struct load_record *at = comparison->history; at < comparison->history + comparison->count; at++) {
		if (at->key != key || !in_doubt(at))
			continue;
		if (row->version != 0 && at->operation != OPERATION_DELETE && at->value == row->value)
			return true;
		if (row->version == 0 &&
			(at->operation == OPERATION_DELETE || at->life_us != 0 || at->expires_us != 0) &&
			at->invoked_ns + DOUBT_SECONDS * (uint64_t)WORLD_SECOND > known->invoked_ns)
			return true;
	}
	return false;
}

static bool row_is_right(const struct comparison *comparison, unsigned key, const struct restored *row)
{
	const struct load_record *known = last_known(comparison, key);
	const bool present = known != NULL && known->operation != OPERATION_DELETE &&
			     (expiry_of(known) == 0 || expiry_of(known) > hlc_wall_us(comparison->version));

	if (row->version == 0)
		return !present || doubt_explains(comparison, key, known, row);
	if (known != NULL && row->version <= known->version)
		return present && row->version == known->version && row->value == known->value &&
		       row->expires_us == expiry_of(known);
	return row->version <= comparison->version && doubt_explains(comparison, key, known, row);
}

static unsigned key_number(const struct world *world, struct bytes key)
{
	char text[64];
	unsigned number = 0;

	for (; number < 2 * world->knobs.keys; number++) {
		load_key_text(world, number, text);
		if (bytes_equal(key, bytes_text(text)))
			break;
	}
	return number;
}

bool backup_is_untracked(struct bytes key)
{
	char text[256];

	snprintf(text, sizeof(text), "%.*s", (int)key.size, (const char *)key.data);
	return strstr(text, BACKUP_UNTRACKED) != NULL || large_row_of(key) == LARGE_ROW_HOLD;
}

static void note_row(void *arg, const struct backup_row *row)
{
	struct comparison *comparison = arg;
	const unsigned key = key_number(comparison->world, row->key);

	if (backup_is_untracked(row->key))
		return;
	if (comparison->rows[key].version != 0 || key == 2 * comparison->world->knobs.keys)
		world_fail(comparison->world, "backup %" PRIu64 " has a key twice, or an unknown one",
			comparison->manifest->id);
	comparison->rows[key] = (struct restored){ row->version, load_value_number(row->value), row->expires_us };
}

/* NULL if the key has no policy. */
static const char *policy_of(const struct comparison *comparison, unsigned key)
{
	char text[64];

	load_key_text(comparison->world, key, text);
	const struct map_binding *binding = map_binding_of(comparison->rules, bytes_text(text));
	return binding == NULL ? NULL : map_policy_find(comparison->rules, binding->policy)->name;
}

static void check_policy(struct comparison *comparison, const struct stored_backup *backup,
	const struct backup_manifest_policy *policy, uint64_t version)
{
	struct world *world = comparison->world;
	const struct restored *rows = comparison->rows;

	memset(comparison->rows, 0, sizeof(comparison->rows));
	comparison->version = version;
	stored_backup_rows(backup, policy, version, note_row, comparison);
	for (unsigned i = 0; i < 2 * world->knobs.keys; i++) {
		const char *name = policy_of(comparison, i);

		if (name == NULL || strcmp(name, policy->stream.policy) != 0 || row_is_right(comparison, i, &rows[i]))
			continue;
		const struct load_record *known = last_known(comparison, i);
		world_fail(world,
			"backup %" PRIu64 " of %s at %016" PRIx64 " (cut %016" PRIx64
			") has key %u at version %016" PRIx64 "; its last known write is %016" PRIx64,
			comparison->manifest->id, name, comparison->version, comparison->manifest->cut, i,
			rows[i].version, known == NULL ? 0 : known->version);
	}
}

/* No write in the backup began after one that is not in it had been acknowledged. */
static void check_order(const struct comparison *comparison)
{
	uint64_t first_out_ns = UINT64_MAX, last_in_ns = 0;
	bool included[KEYS_MAX];

	for (unsigned i = 0; i < 2 * comparison->world->knobs.keys; i++)
		included[i] = policy_of(comparison, i) != NULL &&
			      backup_manifest_find(comparison->manifest, policy_of(comparison, i)) != NULL;
	for (const struct load_record *at = comparison->history; at < comparison->history + comparison->count; at++) {
		if (!is_write(at) || !succeeded(at) || !included[at->key])
			continue;
		if (at->version > comparison->version && at->returned_ns < first_out_ns)
			first_out_ns = at->returned_ns;
		if (at->version <= comparison->version && at->invoked_ns > last_in_ns)
			last_in_ns = at->invoked_ns;
	}
	if (last_in_ns > first_out_ns)
		world_fail(comparison->world,
			"backup %" PRIu64 " has a write that began %" PRIu64
			" us after one that it lacks was acknowledged",
			comparison->manifest->id, (last_in_ns - first_out_ns) / 1000);
}

static struct comparison comparison_of(const struct stored_backup *backup)
{
	struct comparison comparison = { backup->world, &backup->manifest, backup->rules,
		.version = backup->manifest.cut };

	comparison.history = load_history(backup->world, &comparison.count);
	return comparison;
}

/* Whatever crashed during an upload, each index that was stored has its ledger up to the signed head. */
static void check_archived_ledgers(const struct stored_backup *backup)
{
	static struct log_index index;
	struct backup_error error;
	const struct log_archive archive = { backup->store, &backup->target->catalog, backup->manifest.cluster,
		&error };
	uint64_t *nodes;
	size_t count;
	enum status status = log_archive_nodes(&archive, true, &nodes, &count);

	for (size_t i = 0; i < count && status == STATUS_OK; i++) {
		struct ledger_position end = { 0 };

		status = log_index_get(&archive, nodes[i], &index);
		while (status == STATUS_OK && end.sequence < index.ledger.at.sequence) {
			struct buffer *file;

			status = log_ledger_get(&archive, nodes[i], end.sequence + 1, &file, &end);
			buffer_unref(file);
		}
	}
	free(nodes);
	if (status != STATUS_OK)
		world_fail(backup->world, "an archived ledger in target %s is damaged: %s", backup->target->name,
			error.text);
}

static void check_backup(void *arg, const struct stored_backup *backup)
{
	struct world *world = arg;
	struct comparison comparison = comparison_of(backup);
	const uint64_t cut = backup->manifest.cut;

	/* Clocks that go wrong while a leader cannot hear of the cut are beyond the guarantee. */
	if (!world->knobs.clock_jumps && !world->knobs.clock_steps)
		check_order(&comparison);
	for (uint32_t i = 0; i < backup->manifest.policy_count; i++) {
		const struct backup_manifest_policy *policy = &backup->manifest.policies[i];

		check_policy(&comparison, backup, policy, cut);
		if (world->stats.rebinds == 0 && policy->base_cut < cut) /* The rules are those at the cut. */
			check_policy(&comparison, backup, policy,
				cut - prng_below(&world->backups->prng, cut - policy->base_cut));
	}
	if (backup->latest && world->stats.rollbacks == 0) /* A rollback replaces files that were archived. */
		check_archived_ledgers(backup);
	world->stats.backups++;
}

/* Also covers the objects of backups that never finished. */
static void check_abroad(struct world *world)
{
	struct sim_target *target = &world->backups->targets[TARGET_US];
	struct backup_store *store = backup_memory_open(&target->memory);

	if (store == NULL)
		abort();
	for (size_t i = 0; i < target->memory.count; i++) {
		const char *object = target->memory.objects[i].name;
		struct backup_reader *reader = NULL;
		struct backup_parsed_name name;
		struct backup_record record;
		struct backup_error error;

		backup_name_parse(object, &name);
		if (name.kind != BACKUP_OBJECT_CHUNK && name.kind != BACKUP_OBJECT_SEGMENT &&
			name.kind != BACKUP_OBJECT_BUNDLE)
			continue;
		const struct backup_key key = backup_key_policy(&target->master, name.stream.policy);
		const struct backup_stream_access access = { store, NULL, &key, &name.stream };
		struct backup_view view;
		enum status status =
			name.kind != BACKUP_OBJECT_BUNDLE
				? backup_reader_open(store, object, &key, &reader, &error)
				: backup_bundle_open_body(&access, &name.bundle,
					  buffer_bytes(target->memory.objects[i].content), &view, &reader, &error);
		while (status == STATUS_OK && (status = backup_reader_next(reader, &record, &error)) == STATUS_OK)
			if (bytes_starts_with(record.key, bytes_text("eu/")))
				status = STATUS_RESIDENCY_REFUSED;
		backup_reader_close(reader);
		if (status != STATUS_END || bytes_starts_with(bytes_text(name.stream.policy), bytes_text("eu-")))
			world_fail(world, "%s is outside the EU, and is unreadable or holds EU data", object);
	}
	backup_store_close(store);
}

void backups_check(struct world *world)
{
	(void)backups_complete(world, false);
	stored_backups_each(world, check_backup, world);
	check_abroad(world);
}

static void check_latest(void *version, const struct stored_backup *backup)
{
	struct comparison comparison = comparison_of(backup);

	for (uint32_t i = 0; backup->latest && i < backup->manifest.policy_count; i++)
		check_policy(&comparison, backup, &backup->manifest.policies[i], *(const uint64_t *)version);
}

void backups_check_time(struct world *world, uint64_t time_us)
{
	stored_backups_each(world, check_latest, &(uint64_t){ time_us << HLC_COUNTER_BITS });
}
