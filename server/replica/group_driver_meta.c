/* server/group_driver_meta.c: meta's replica. Its state is the cluster map in memory; its engine holds a checkpoint of
 * it, one row, written every META_CHECKPOINT_ENTRIES applied entries, before a snapshot and at close. Between
 * checkpoints the engine's applied index stays behind, the journal keeps what lies above it, and after a restart the
 * group commits those entries again and they are applied to the checkpoint's map. */
#include "server/replica/group_driver_internal.h"

#include <assert.h>
#include <stdlib.h>

#include "replication/meta/meta_consent.h"
#include "wire/copy_check_step.h"

struct meta_memory {
	struct change_scratch scratch;
	struct change change;
	struct meta_result result;
	struct policy policies[MAP_POLICIES_MAX];
	struct change_binding bindings[MAP_BINDINGS_MAX];
};

static enum status memory_of(struct driver *driver)
{
	if (driver->meta)
		return STATUS_OK;
	driver->meta = calloc(1, sizeof(*driver->meta));
	if (!driver->meta)
		return STATUS_NO_MEMORY;
	driver->meta->scratch = (struct change_scratch){ driver->meta->policies, MAP_POLICIES_MAX,
		driver->meta->bindings, MAP_BINDINGS_MAX };
	return STATUS_OK;
}

void meta_forget(struct driver *driver)
{
	free(driver->meta);
	driver->meta = NULL;
}

/* The map as of the engine's applied index. No row: none was ever written, the map is empty. */
enum status meta_load(struct driver *driver)
{
	struct cluster_map *map = driver->options.map;
	enum status status = memory_of(driver);
	if (status == STATUS_OK)
		status = copy_check_load(driver);
	if (status != STATUS_OK)
		return status;
	struct buffer *row = NULL;
	status = engine_get(driver->engine, ENGINE_SPACE_KEYS, bytes_text("map"), &row);
	if (status == STATUS_NOT_FOUND)
		return map->epoch == 0 ? STATUS_OK : STATUS_CORRUPT;
	if (status == STATUS_OK)
		status = cluster_map_decode(buffer_bytes(row), map);
	buffer_unref(row);
	if (status == STATUS_OK)
		driver->owner->map_changed(driver->owner->arg, driver);
	return status;
}

struct buffer *map_packed(const struct cluster_map *map)
{
	struct packer packer;
	pack_init(&packer, NULL, 0);
	cluster_map_encode(map, &packer);
	struct buffer *bytes = buffer_new(packer.size);
	if (!bytes)
		return NULL;
	pack_init(&packer, bytes->data, bytes->size);
	cluster_map_encode(map, &packer);
	assert(!packer.overflow);
	return bytes;
}

/* Brings the engine to the applied index. */
enum status meta_checkpoint(struct driver *driver)
{
	assert(driver_is_meta(driver));
	assert(driver->engine_applied <= driver->applied);
	if (driver->engine_applied == driver->applied)
		return STATUS_OK;
	struct buffer *row = map_packed(driver->options.map);
	struct engine_batch *batch = engine_batch_new();
	enum status status = row && batch ? STATUS_OK : STATUS_NO_MEMORY;
	if (status == STATUS_OK) {
		engine_batch_put(batch, ENGINE_SPACE_KEYS, bytes_text("map"), buffer_bytes(row));
		if (driver->membership.count > 0)
			state_put_membership(batch, &driver->membership);
		state_put_mark(driver, batch);
		copy_check_store(driver, batch);
		divergence_put_terms(driver, batch, driver->applied);
		status = engine_apply(driver->engine, batch, driver->applied, driver->applied_term);
	}
	if (status == STATUS_OK)
		driver->engine_applied = driver->applied;
	if (batch)
		engine_batch_free(batch);
	buffer_unref(row);
	return status;
}

/* A level that every node of the map spoke, and this one does no more: an older version was put here meanwhile. */
static bool outgrown(struct meta_memory *meta, struct cluster_map *map)
{
	struct change *change = &meta->change;
	if (change->kind != CHANGE_FEATURE_LEVEL || change->dry_run || feature_format_known(change->feature_level))
		return false;
	change->dry_run = true;
	meta_apply(map, change, &meta->result);
	change->dry_run = false;
	return meta->result.status == STATUS_OK;
}

static enum status apply_decoded(struct driver *driver)
{
	struct meta_memory *meta = driver->meta;
	struct cluster_map *map = driver->options.map;
	if (meta->change.kind != CHANGE_CONSENT && !meta_may_need_signature(map, &meta->change)) {
		meta_apply(map, &meta->change, &meta->result);
		return STATUS_OK;
	}
	void *memory = calloc(1, cluster_map_size(&map_limits_default));
	if (!memory)
		return STATUS_NO_MEMORY;
	const struct consent_scratch scratch = { cluster_map_init(memory, &map_limits_default), meta->scratch };
	if (meta->change.kind == CHANGE_CONSENT)
		meta_apply_consent(map, &meta->change, driver->options.check_signature, &scratch, &meta->result);
	else
		meta_apply_signed(map, &meta->change, driver->options.check_signature, scratch.draft, &meta->result);
	free(memory);
	return STATUS_OK;
}

static enum status change_apply(struct driver *driver, const struct entry *entry, struct bytes body)
{
	struct meta_memory *meta = driver->meta;
	struct cluster_map *map = driver->options.map;
	struct driver_outcome outcome = { .index = entry->index, .version = entry->version, .meta = &meta->result };
	enum status status = change_decode(body, &meta->scratch, &meta->change);
	if (status == STATUS_UNSUPPORTED)
		return status;
	if (status == STATUS_OK && outgrown(meta, map))
		return STATUS_UNSUPPORTED;
	uint64_t epoch = map->epoch;
	if (status != STATUS_OK)
		meta->result = (struct meta_result){ .status = STATUS_INVALID, .epoch = epoch };
	else if (apply_decoded(driver) != STATUS_OK)
		return STATUS_NO_MEMORY;
	outcome.status = meta->result.status;
	assert(map->epoch >= epoch);
	driver->applied = entry->index; /* what the owner sees from within the callbacks */
	/* A node that comes back must not act on rules that it has seen replaced: the log above the checkpoint is its
	 * own again only when meta's quorum says so. Nor on a feature level that the next version does not read. */
	if (map->epoch != epoch && !change_has_trait(meta->change.kind, CHANGE_MAY_LAG))
		driver->flush_due = true;
	if (map->epoch != epoch)
		driver->owner->map_changed(driver->owner->arg, driver);
	driver_answer(driver, entry->index, entry->term, &outcome);
	return STATUS_OK;
}

static enum status check_step_apply(struct driver *driver, const struct entry *entry, struct bytes body)
{
	driver->applied = entry->index; /* A slice is opened at the applied index. */
	const enum status status =
		copy_check_apply_to_meta(driver, bytes_of((const uint8_t *)body.data + 1, body.size - 1));
	if (status == STATUS_OK)
		driver_answer(driver, entry->index, entry->term, &(struct driver_outcome){ .index = entry->index });
	return status;
}

static enum status meta_entry(struct driver *driver, const struct entry *entry, struct bytes body)
{
	enum status status = STATUS_OK;
	assert(entry->index == driver->applied + 1);
	if (entry->version > driver->version_max)
		driver->version_max = entry->version;
	if (entry->kind == ENTRY_MEMBERSHIP)
		status = driver_apply_membership(driver, entry, body);
	else if (entry->kind == ENTRY_COMMAND && entry->size > 0 && *(const uint8_t *)body.data == COPY_CHECK_META_TAG)
		status = check_step_apply(driver, entry, body);
	else if (entry->kind == ENTRY_COMMAND && entry->size > 0)
		status = change_apply(driver, entry, body);
	driver->applied = entry->index;
	driver->applied_term = entry->term;
	driver->applied_size += entry->size;
	driver->applied_count++;
	driver->flush_due = driver->flush_due || entry->kind == ENTRY_MEMBERSHIP;
	return status;
}

void meta_apply_batch(struct driver *driver)
{
	enum status status = STATUS_OK;
	for (unsigned i = 0; i < META_CHECKPOINT_ENTRIES && driver->applied < driver->commit; i++) {
		struct entry entry;
		struct buffer *body = NULL;
		status = driver_log_entry(driver, driver->applied + 1, &entry, &body);
		if (status == STATUS_NOT_FOUND) {
			driver->apply_stalled = true;
			return;
		}
		if (status == STATUS_OK)
			status = meta_entry(driver, &entry, buffer_bytes(body));
		buffer_unref(body);
		if (status != STATUS_OK)
			break;
	}
	if (status == STATUS_OK && driver->applied - driver->engine_applied >= META_CHECKPOINT_ENTRIES)
		status = meta_checkpoint(driver);
	if (status == STATUS_NO_SPACE)
		driver->flush.restore_due = true;
	else if (status == STATUS_UNSUPPORTED)
		driver_engine_failed(driver, status,
			"this version is too old for the cluster's feature level: install the version that the other "
			"nodes run");
	else if (status != STATUS_OK)
		driver_engine_failed(driver, status, "a committed change of the cluster map could not be applied");
}
