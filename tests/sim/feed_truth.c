/* See feed_truth.h. */
#include "tests/sim/feed_truth.h"

#include <inttypes.h>

#include "base/array.h"
#include "base/large_key.h"
#include "replication/group/hlc.h"
#include "server/replica/group_driver_internal.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/feed_rows.h"
#include "tests/sim/ttl_starts.h"

enum { SHARDS_MAX = 512, NAME_SLOTS = 2 * TRUE_NAMES_MAX };

struct followed_shard {
	uint64_t id, policy, applied;
};

struct truth {
	struct world *world;
	struct cluster_map *map;
	struct true_change *changes;
	uint32_t change_count, name_count;
	struct followed_shard shards[SHARDS_MAX]; /* Open addressing, like `slots`. */
	struct name_slot {
		uint64_t hash;
		struct true_name *name;
	} slots[NAME_SLOTS];
	struct true_name names[TRUE_NAMES_MAX];
};

struct applied_entry {
	const struct driver *driver;
	const struct command *command;
	uint64_t policy, version;
};

static struct truth *truth; /* NULL in a run without feeds. */

void truth_begin(struct world *world)
{
	void *memory = calloc(1, cluster_map_size(&map_limits_default));

	truth = calloc(1, sizeof(*truth));
	if (truth == NULL || memory == NULL)
		abort();
	truth->world = world;
	truth->map = cluster_map_init(memory, &map_limits_default);
}

void truth_end(void)
{
	free(truth->map);
	free(truth->changes);
	free(truth);
	truth = NULL;
}

const struct cluster_map *truth_map(void)
{
	const struct cluster_map *newest = world_newest_map(truth->world);

	if (newest != NULL && newest->epoch > truth->map->epoch && !cluster_map_copy(newest, truth->map))
		abort();
	return truth->map;
}

uint32_t truth_last(void)
{
	return truth->change_count;
}

const struct true_change *truth_change(uint32_t number)
{
	return &truth->changes[number - 1];
}

/* --- names ------------------------------------------------------------------------------------------------------- */

const struct true_name *truth_name(unsigned number)
{
	return number < truth->name_count ? &truth->names[number] : NULL;
}

static struct name_slot *slot_of(uint64_t hash)
{
	size_t at = hash % NAME_SLOTS;

	while (truth->slots[at].name != NULL && truth->slots[at].hash != hash)
		at = (at + 1) % NAME_SLOTS;
	return &truth->slots[at];
}

static bool has_subject(struct bytes key, struct subject *subject)
{
	const enum subject_match match = subject_of_key(truth->map, key, subject);

	return match == SUBJECT_KEY_USER || match == SUBJECT_KEY_RESERVED;
}

const struct true_name *truth_key(struct bytes key)
{
	return slot_of(hash64(key))->name;
}

const struct true_name *truth_subject(struct bytes key)
{
	struct subject subject;

	return has_subject(key, &subject) ? slot_of(subject.hash.low)->name : NULL;
}

void truth_key_erased(struct bytes key)
{
	for (uint32_t at = truth_key(key)->last; at != 0; at = truth_change(at)->previous)
		truth->changes[at - 1].optional |= truth_change(at)->kinds == 1U << CONSUMED_PUT;
}

static struct true_name *add_name(uint64_t hash, struct bytes text)
{
	struct name_slot *slot = slot_of(hash);

	if (slot->name != NULL)
		return slot->name;
	if (truth->name_count == TRUE_NAMES_MAX || text.size >= TRUE_TEXT_MAX)
		abort();
	slot->hash = hash;
	slot->name = &truth->names[truth->name_count];
	slot->name->number = truth->name_count++;
	memcpy(slot->name->text, text.data, text.size);
	return slot->name;
}

/* NULL if the key has no subject. */
static struct true_name *add_subject(struct bytes key)
{
	struct subject subject;

	if (!has_subject(key, &subject))
		return NULL;
	return add_name(subject.hash.low, bytes_of(key.data, subject.binding->prefix_size));
}

static struct true_name *add_key(struct bytes text)
{
	struct true_name *key = add_name(hash64(text), text);

	if (key->subject == NULL && (key->subject = add_subject(text)) != NULL) {
		key->next_key = key->subject->next_key;
		key->subject->next_key = key;
	}
	return key;
}

/* --- changes ----------------------------------------------------------------------------------------------------- */

static uint32_t record(const struct applied_entry *entry, struct true_name *name, struct true_change change)
{
	change.name = name;
	change.previous = name->last;
	change.policy = entry->policy;
	if (!ARRAY_APPEND(truth->changes, truth->change_count, change))
		abort();
	name->last = truth->change_count;
	world_log(truth->world,
		"change %u: %s (name %u) kinds %#x version %" PRIx64 " policy %" PRIu64 " shard %" PRIx64 "%s%s",
		name->last, name->text, name->number, change.kinds, change.version, change.policy,
		entry->driver->options.group, change.optional ? " optional" : "", change.purge ? " purge" : "");
	return name->last;
}

/* Its state is 0 if the row is absent. */
static struct subject_marker marker_in(const struct stored_value *row)
{
	struct subject_marker marker = { 0 };

	if (row->version != 0 && subject_marker_decode(row->value, &marker) != STATUS_OK)
		abort();
	return marker;
}

static void marker_written(
	const struct applied_entry *entry, struct true_name *subject, uint8_t before, struct subject_marker marker)
{
	const bool served = before == SUBJECT_OPEN || before == SUBJECT_FROZEN;
	struct true_change change = { .version = entry->version };

	if (marker.state == SUBJECT_OPEN && !served) {
		subject->home = entry->policy;
		subject->homes |= UINT64_C(1) << entry->policy % 64;
		change.kinds = 1U << CONSUMED_ARRIVED;
		if (before == SUBJECT_INCOMING || before == SUBJECT_LEFT) /* The latter: a move was abandoned. */
			subject->arrived = record(entry, subject, change);
	} else if (marker.state == SUBJECT_LEFT && served) {
		subject->home = 0;
		change.kinds = 1U << CONSUMED_LEFT;
		record(entry, subject, change);
	} else if (marker.state == SUBJECT_ERASING && before != SUBJECT_ERASING) {
		subject->home = 0;
		subject->homes |= UINT64_C(1) << entry->policy % 64;
		change.kinds = 1U << CONSUMED_ERASED;
		change.optional = !served;
		if (change.version <=
			marker.id) /* The event follows the subject's creation, whatever the clocks say. */
			change.version = marker.id + 1;
		subject->erased = record(entry, subject, change);
	}
}

/* Copies and leftovers expire too. Behind a fence, the key may already have been overwritten in its next shard. */
static void key_expired(const struct applied_entry *entry, struct true_name *key, uint64_t put_version)
{
	const struct map_shard *shard = map_shard_find(truth->map, entry->driver->options.group);
	const struct bytes text = bytes_text(key->text);

	if (put_version != key->put_version || (key->subject != NULL && key->subject->home != entry->policy))
		return;
	const bool fenced =
		key->subject != NULL ? entry->driver->fence_count > 0 : state_key_fenced(entry->driver, text);
	const bool serves = shard != NULL && map_lives_in(truth->map, shard, text) && !fenced;

	record(entry, key,
		(struct true_change){ .kinds = 1U << CONSUMED_EXPIRE, .version = entry->version, .optional = !serves });
}

static void key_deleted(const struct applied_entry *entry, struct true_name *key, const struct stored_value *before)
{
	const bool expired = before->expires_us != 0 && before->expires_us <= hlc_wall_us(entry->version);

	record(entry, key,
		(struct true_change){ .kinds = 1U << CONSUMED_DELETE | (unsigned)expired << CONSUMED_EXPIRE,
			.version = command_row_version(entry->command, entry->version),
			.optional = before->version == 0 });
}

static void key_written(const struct applied_entry *entry, struct true_name *key, const struct stored_value *before,
	const struct stored_value *after)
{
	const struct command *command = entry->command;

	if (command->kind == COMMAND_EXPIRE) {
		key_expired(entry, key, before->version);
	} else if ((command->kind == COMMAND_PURGE || command->kind == COMMAND_SWEEP) && !command->range) {
		record(entry, key,
			(struct true_change){ .kinds = 1U << CONSUMED_DELETE,
				.version = entry->version,
				.optional = true,
				.purge = true });
	} else if (!command_is_write(command->kind) || guard_is_job_step(&command->guard)) {
		key->copied |= after->version != 0;
	} else if (after->version == 0) {
		key_deleted(entry, key, before);
	} else {
		key->put_version = after->version;
		record(entry, key,
			(struct true_change){ .kinds = 1U << CONSUMED_PUT,
				.version = after->version,
				.expires_us = after->expires_us,
				.value_hash = hash64(after->value) });
	}
}

static struct stored_value decode(struct bytes row)
{
	struct stored_value value = { 0 };

	if (row.size > 0 && stored_value_decode(row, &value) != STATUS_OK)
		abort();
	return value;
}

static void row_written(void *arg, struct bytes key, struct bytes old_row, struct bytes new_row)
{
	const struct applied_entry *entry = arg;
	const struct stored_value before = decode(old_row), after = decode(new_row);

	if (key_is_internal(key))
		return;
	if (memchr(key.data, SUBJECT_RESERVED_BYTE, key.size) == NULL)
		key_written(entry, add_key(key), &before, &after);
	else if (guard_is_marker_key(key) && command_is_write(entry->command->kind))
		marker_written(entry, add_subject(key), marker_in(&before).state, marker_in(&after));
}

static struct followed_shard *followed(uint64_t id)
{
	for (unsigned i = 0; i < SHARDS_MAX; i++) {
		struct followed_shard *shard = &truth->shards[(id + i) % SHARDS_MAX];

		if (shard->id == 0) {
			const struct map_shard *mapped = map_shard_find(truth_map(), id);

			*shard = (struct followed_shard){ .id = id, .policy = mapped != NULL ? mapped->policy : 0 };
		}
		if (shard->id == id)
			return shard;
	}
	abort();
}

static void command_applied(const struct driver *driver, struct engine_batch *batch, const struct entry *entry,
	const struct command *command)
{
	struct followed_shard *shard = followed(driver->options.group);
	struct applied_entry applied = { driver, command, shard->policy, entry->version };

	if (entry->index <= shard->applied) {
		engine_model_new_writes(driver->engine, batch, NULL, NULL);
		return;
	}
	shard->applied = entry->index;
	truth_map();
	engine_model_new_writes(driver->engine, batch, row_written, &applied);
	if (!command_is_of_keys(command->kind))
		feed_rows_observe(truth->world, driver, batch, shard->policy);
}

/* This consumer gets each entry's record first, and the linker sends those calls here (mk/sim.mk). */
__typeof__(archive_consume) real_archive_consume __asm__("__real_archive_consume");
__typeof__(archive_consume) observed_archive_consume __asm__("__wrap_archive_consume");

enum status observed_archive_consume(struct driver *driver, const struct change_record *change)
{
	if (truth != NULL && change->entry.kind == ENTRY_COMMAND && change->entry.size > 0)
		command_applied(driver, change->batch, &change->entry, &change->command);
	ttl_starts_observe(change);
	return real_archive_consume(driver, change);
}
