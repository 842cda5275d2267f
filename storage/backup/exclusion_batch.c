/* The encoding of a batch of exclusions, and of their index; see exclusion.h and exclusion_index.h. Pure. */
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "storage/backup/exclusion_index.h"

enum { FORMAT = 1, FORMAT_WITH_CLUSTER = 2 };

void exclusion_batch_set_cluster(struct exclusion_batch *batch, const struct cluster_map *map)
{
	memcpy(batch->hash_secret, map->hash_secret, sizeof(batch->hash_secret));
	batch->names_cluster = map_feature(map, FEATURE_LINEAGE);
	memcpy(batch->cluster, map->cluster, sizeof(batch->cluster));
	memcpy(batch->cluster_name, map->name, sizeof(batch->cluster_name));
	batch->lineage = map->lineage;
}

void exclusion_batch_encode(const struct exclusion_batch *batch, struct packer *packer)
{
	pack_u8(packer, batch->names_cluster ? FORMAT_WITH_CLUSTER : FORMAT);
	if (batch->names_cluster) {
		pack_raw(packer, batch->cluster, sizeof(batch->cluster));
		pack_text(packer, batch->cluster_name);
		lineage_encode(&batch->lineage, packer);
	}
	pack_raw(packer, batch->hash_secret, sizeof(batch->hash_secret));
	pack_u32(packer, batch->count);
	for (const struct exclusion *item = batch->items; item < batch->items + batch->count; item++) {
		pack_u8(packer, item->kind);
		pack_u8(packer, item->subject_by);
		pack_u32(packer, item->prefix_size);
		pack_u64(packer, item->hash.low);
		pack_u64(packer, item->hash.high);
		pack_u64(packer, item->version);
		pack_bytes(packer, bytes_text(item->policy));
	}
}

static bool is_subject_binding(const struct exclusion *item)
{
	return item->prefix_size <= BINDING_PREFIX_MAX &&
	       (item->subject_by == SUBJECT_BY_KEY || item->subject_by == SUBJECT_BY_SEGMENT ||
		       item->subject_by == SUBJECT_BY_TAG);
}

static bool decode_item(struct unpacker *unpacker, struct exclusion *item)
{
	item->kind = unpack_u8(unpacker);
	item->subject_by = unpack_u8(unpacker);
	item->prefix_size = unpack_u32(unpacker);
	item->hash.low = unpack_u64(unpacker);
	item->hash.high = unpack_u64(unpacker);
	item->version = unpack_u64(unpacker);
	const struct bytes policy = unpack_bytes(unpacker, POLICY_NAME_MAX - 1);

	if (policy.size > 0)
		memcpy(item->policy, policy.data, policy.size);
	return !unpacker->bad && strlen(item->policy) == policy.size && item->kind >= EXCLUSION_KEY &&
	       item->kind <= EXCLUSION_MOVE &&
	       (item->kind >= EXCLUSION_SUBJECT
			       ? is_subject_binding(item)
			       : item->subject_by == SUBJECT_NONE && item->prefix_size <= EXCLUSION_PREFIX_MAX &&
					 (item->prefix_size > 0) == (item->kind == EXCLUSION_PREFIX));
}

enum status exclusion_batch_decode(struct bytes bytes, struct exclusion_batch *batch)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	const uint8_t format = unpack_u8(&unpacker);

	*batch = (struct exclusion_batch){ .names_cluster = format == FORMAT_WITH_CLUSTER };
	if (batch->names_cluster) {
		unpack_little(&unpacker, batch->cluster, sizeof(batch->cluster));
		unpack_text(&unpacker, batch->cluster_name, sizeof(batch->cluster_name));
		lineage_decode(&unpacker, &batch->lineage);
	}
	const struct bytes secret = unpack_raw(&unpacker, sizeof(batch->hash_secret));

	batch->count = unpack_u32(&unpacker);
	if (unpacker.bad || (format != FORMAT && !batch->names_cluster) || batch->count == 0 ||
		batch->count > EXCLUSION_BATCH_MAX)
		return STATUS_CORRUPT;
	memcpy(batch->hash_secret, secret.data, secret.size);
	batch->items = calloc(batch->count, sizeof(*batch->items));
	if (batch->items == NULL)
		return STATUS_NO_MEMORY;
	bool valid = true;
	for (uint32_t i = 0; valid && i < batch->count; i++)
		valid = decode_item(&unpacker, &batch->items[i]) &&
			(i == 0 || batch->items[i - 1].version <= batch->items[i].version);
	if (valid && unpack_end(&unpacker))
		return STATUS_OK;
	free(batch->items);
	batch->items = NULL;
	return STATUS_CORRUPT;
}

int exclusion_object_compare(const void *a, const void *b)
{
	const struct exclusion_object *left = a, *right = b;

	return left->version != right->version ? ARRAY_ORDER(left->version, right->version)
					       : ARRAY_ORDER(left->nonce, right->nonce);
}

enum status exclusion_index_decode(struct bytes bytes, struct exclusion_index *index)
{
	struct unpacker unpacker;

	*index = (struct exclusion_index){ 0 };
	unpack_init(&unpacker, bytes);
	if (unpack_u8(&unpacker) != EXCLUSION_INDEX_FORMAT)
		return STATUS_CORRUPT;
	while (!unpack_end(&unpacker)) {
		struct exclusion_object object;

		object.version = unpack_u64(&unpacker);
		object.nonce = unpack_u64(&unpacker);
		if (unpacker.bad ||
			(index->count > 0 && exclusion_object_compare(&index->objects[index->count - 1], &object) >= 0))
			return STATUS_CORRUPT;
		if (!ARRAY_APPEND(index->objects, index->count, object))
			return STATUS_NO_MEMORY;
	}
	return STATUS_OK;
}
