/* Keeps the exclusions in the data directory while a target does not take them (E10), except those that a shard has.
 * From level 4 on a shard has every new one, and the file only drains.
 * The file has a map epoch, and then a target's ID and a batch of one for each exclusion.
 * It is written on the event loop, but only while a target fails or is slow. See exclusions.h. */
#include "base/log.h"
#include "base/time_units.h"
#include "server/node/backup/exclusions.h"
#include "server/node/core.h"
#include "storage/encryption/private_file.h"

enum { SAVE_DELAY_MS = 500, BATCH_SIZE_MAX = 64 + POLICY_NAME_MAX };

static const struct small_file format = { "EXCLUSIONS", "EXCLUSIONS.new", "DOMEXCLU", 1 };

enum status exclusion_file_load(struct node *node, const char **why)
{
	const enum status status = private_file_load(
		&format, node_data_path(node), node_data_keys(node), &backup_exclusions_state(node)->file.loaded);

	if (status == STATUS_OK || status == STATUS_NOT_FOUND)
		return STATUS_OK;
	*why = "cannot read EXCLUSIONS in the data directory; delete it, and repeat the erasures whose receipts are "
	       "incomplete";
	return status;
}

/* Meta's log comes back step by step after a restart, and an older map may lack a target. */
static void adopt(struct node *node, struct exclusion_file *file)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct unpacker unpacker;

	unpack_init(&unpacker, buffer_bytes(file->loaded));
	if (map->epoch < unpack_u64(&unpacker))
		return;
	while (!unpacker.bad && !unpack_end(&unpacker)) {
		const uint64_t target = unpack_u64(&unpacker);
		struct exclusion_batch batch = { 0 };
		const enum status status = exclusion_batch_decode(unpack_bytes(&unpacker, BATCH_SIZE_MAX), &batch);

		if (status == STATUS_OK)
			batch.items->origin = exclusion_origin_of(map);
		if (status != STATUS_OK ||
			(backup_target_find(&map->backup, target) != NULL &&
				!exclusion_enqueue(node, exclusion_target_of(node, target), batch.items)))
			log_warn("cannot queue a saved exclusion; repeat the erasures whose receipts are incomplete",
				LOG_H("target", target));
		free(batch.items);
		file->has_items = true;
	}
	buffer_unref(file->loaded);
	file->loaded = NULL;
	exclusion_file_touch(node);
}

/* Returns whether there are any exclusions. */
static bool encode(struct node *node, struct packer *packer)
{
	const struct cluster_map *map = node_map_in_force(node);
	bool any = false;

	pack_u64(packer, map->epoch);
	for (uint32_t i = 0; i < map->backup.target_count; i++) {
		const struct exclusion_target *target = exclusion_target_of(node, map->backup.targets[i].id);

		for (size_t j = 0; j < target->queued; j++) {
			uint8_t encoded[BATCH_SIZE_MAX];
			struct packer batch;

			if (target->queue[j].in_outbox)
				continue;
			pack_init(&batch, encoded, sizeof(encoded));
			exclusion_batch_encode(
				&(struct exclusion_batch){ .items = &target->queue[j], .count = 1 }, &batch);
			assert(!batch.overflow);
			pack_u64(packer, target->id);
			pack_bytes(packer, pack_result(&batch));
			any = true;
		}
	}
	return any;
}

static enum status store(struct node *node, size_t size)
{
	struct buffer *content = buffer_new(size);
	struct packer packer;

	if (content == NULL)
		return STATUS_NO_MEMORY;
	pack_init(&packer, content->data, content->size);
	(void)encode(node, &packer);
	const enum status status =
		private_file_store(&format, node_data_path(node), node_data_keys(node), buffer_bytes(content));

	buffer_unref(content);
	return status;
}

void exclusion_file_touch(struct node *node)
{
	struct exclusion_file *file = &backup_exclusions_state(node)->file;

	if (file->due_ns == 0)
		file->due_ns = node_now_ns(node) + SAVE_DELAY_MS * MS_NS;
	node_wake(node, SERVICE_ID(backup_exclusions), file->due_ns);
}

void exclusion_file_save(struct node *node)
{
	struct exclusion_file *file = &backup_exclusions_state(node)->file;
	struct packer measured;

	if (file->due_ns == 0 || file->loaded != NULL)
		return;
	pack_init(&measured, NULL, 0);
	const bool any = encode(node, &measured);
	const enum status status = any || file->has_items ? store(node, measured.size) : STATUS_OK;

	if (status != STATUS_OK && !file->failing)
		log_warn("cannot save the exclusions that wait for a backup target; retrying",
			LOG_S("status", status_text(status)));
	file->failing = status != STATUS_OK;
	file->has_items = any || file->failing;
	file->due_ns = 0;
	if (file->failing)
		exclusion_file_touch(node);
}

void exclusion_file_run(struct node *node)
{
	struct exclusion_file *file = &backup_exclusions_state(node)->file;

	if (file->loaded != NULL)
		adopt(node, file);
	if (file->due_ns > node_now_ns(node))
		node_wake(node, SERVICE_ID(backup_exclusions), file->due_ns);
	else
		exclusion_file_save(node);
}
