/* Reads every backup as a restore would, at its cut and at an earlier time, and compares it with the clients' history:
 * each key must have its last write with a version up to that time. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "replication/group/hlc.h"
#include "server/node/backup/restore_formats.h"
#include "storage/backup/listing.h"
#include "storage/backup/object.h"
#include "storage/backup/rules.h"
#include "tests/sim/backups.h"
#include "tests/sim/load.h"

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
	return record->life_us != 0 ? hlc_wall_us(record->version) + record->life_us : record->expires_us;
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

static enum status read_policy(const struct comparison *comparison, const struct backup_replay_options *options,
	struct restored rows[KEYS_MAX], struct backup_error *error)
{
	struct backup_replay *replay = NULL;
	struct backup_row row;
	enum status status = backup_replay_open(options, &replay, error);

	while (status == STATUS_OK && (status = backup_replay_next(replay, &row, error)) == STATUS_OK) {
		struct restored *slot = &rows[key_number(comparison->world, row.key)];

		if (slot->version != 0 || slot == &rows[2 * comparison->world->knobs.keys])
			status = backup_fail(error, STATUS_CORRUPT, "a key is unknown or comes twice");
		*slot = (struct restored){ row.version, load_value_number(row.value), row.expires_us };
	}
	backup_replay_close(replay);
	return status == STATUS_END ? STATUS_OK : status;
}

/* NULL if the key has no policy. */
static const char *policy_of(const struct comparison *comparison, unsigned key)
{
	char text[64];

	load_key_text(comparison->world, key, text);
	const struct map_binding *binding = map_binding_of(comparison->rules, bytes_text(text));
	return binding == NULL ? NULL : map_policy_find(comparison->rules, binding->policy)->name;
}

static void check_policy(const struct comparison *comparison, const struct sim_target *target,
	struct backup_store *store, const struct backup_manifest_policy *policy)
{
	const struct backup_key key = backup_key_policy(&target->master, policy->stream.policy);
	const struct backup_replay_options options = { store, &target->catalog, &key, policy, comparison->version,
		comparison->rules, &restore_formats, .scratch = "/restore" };
	struct world *world = comparison->world;
	struct restored rows[KEYS_MAX] = { 0 };
	struct backup_error error;

	if (read_policy(comparison, &options, rows, &error) != STATUS_OK)
		world_fail(world, "cannot restore backup %" PRIu64 ": %s", comparison->manifest->id, error.text);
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
	world->stats.restores++;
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

static void check_backup(struct world *world, const struct sim_target *target, struct backup_store *store,
	const struct backup_manifest *listed, uint64_t version)
{
	struct backup_manifest manifest = { 0 };
	struct cluster_map *rules = NULL;
	struct backup_error error;

	if (backup_manifest_get(store, &target->catalog, listed->cluster, listed->id, &manifest, &error) != STATUS_OK ||
		backup_rules_decode(buffer_bytes(manifest.rules), &rules, &error) != STATUS_OK)
		world_fail(world, "cannot read backup %" PRIu64 ": %s", listed->id, error.text);
	struct comparison comparison = { world, &manifest, rules, .version = manifest.cut };
	comparison.history = load_history(world, &comparison.count);
	/* Clocks that go wrong while a leader cannot hear of the cut are beyond the guarantee. */
	if (rules != NULL && !world->knobs.clock_jumps && !world->knobs.clock_steps)
		check_order(&comparison);
	for (uint32_t i = 0; i < manifest.policy_count && world->failure[0] == '\0'; i++) {
		const struct backup_manifest_policy *policy = &manifest.policies[i];

		comparison.version = version;
		check_policy(&comparison, target, store, policy);
		if (world->stats.rebinds > 0 || policy->base_cut == manifest.cut) /* The rules are those at the cut. */
			continue;
		comparison.version = manifest.cut - prng_below(&world->backups->prng, manifest.cut - policy->base_cut);
		check_policy(&comparison, target, store, policy);
	}
	world->stats.backups++;
	backup_rules_free(rules);
	backup_manifest_clear(&manifest);
}

/* Also covers the objects of backups that never finished. */
static void check_abroad(struct world *world, const struct sim_target *target, struct backup_store *store)
{
	for (size_t i = 0; i < target->memory.count; i++) {
		const char *object = target->memory.objects[i].name;
		struct backup_reader *reader = NULL;
		struct backup_parsed_name name;
		struct backup_record record;
		struct backup_error error;

		backup_name_parse(object, &name);
		if (name.kind != BACKUP_OBJECT_CHUNK && name.kind != BACKUP_OBJECT_SEGMENT)
			continue;
		const struct backup_key key = backup_key_policy(&target->master, name.stream.policy);
		enum status status = backup_reader_open(store, object, &key, &reader, &error);
		while (status == STATUS_OK && (status = backup_reader_next(reader, &record, &error)) == STATUS_OK)
			if (bytes_starts_with(record.key, bytes_text("eu/")))
				status = STATUS_RESIDENCY_REFUSED;
		backup_reader_close(reader);
		if (status != STATUS_END || bytes_starts_with(bytes_text(name.stream.policy), bytes_text("eu-")))
			world_fail(world, "%s is outside the EU, and is unreadable or holds EU data", object);
	}
}

/* With `version` 0 checks every backup at its cut, otherwise the latest one at that version. */
static void check_target(struct world *world, unsigned number, uint64_t version)
{
	struct sim_target *target = &world->backups->targets[number];
	struct backup_store *store = backup_memory_open(&target->memory);
	struct backup_listing listing;
	struct backup_error error;

	if (store == NULL)
		abort();
	if (backup_listing_load(store, &target->catalog, &listing, &error) != STATUS_OK || listing.damaged_count > 0 ||
		(number == TARGET_EU && listing.count == 0))
		world_fail(world, "cannot list the backups in target %s", target->name);
	for (size_t i = version == 0 ? 0 : listing.count - 1; i < listing.count; i++)
		check_backup(
			world, target, store, &listing.manifests[i], version == 0 ? listing.manifests[i].cut : version);
	if (number == TARGET_US)
		check_abroad(world, target, store);
	backup_listing_clear(&listing);
	backup_store_close(store);
}

void backups_check(struct world *world)
{
	(void)backups_complete(world, false);
	for (unsigned i = 0; i < SIM_TARGETS && world->failure[0] == '\0'; i++)
		check_target(world, i, 0);
}

void backups_check_time(struct world *world, uint64_t time_us)
{
	check_target(world, TARGET_EU, time_us << HLC_COUNTER_BITS);
}
