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

static bool is_subject_binding(const struct exclusion *item)
{
	return item->prefix_size <= BINDING_PREFIX_MAX &&
	       (item->subject_by == SUBJECT_BY_KEY || item->subject_by == SUBJECT_BY_SEGMENT ||
		       item->subject_by == SUBJECT_BY_TAG);
}

static bool is_prefix_valid(const struct exclusion *item)
{
	return item->subject_by == SUBJECT_NONE && item->prefix_size <= EXCLUSION_PREFIX_MAX &&
	       (item->prefix_size > 0) == (item->kind == EXCLUSION_PREFIX);
}

static void head_codec(struct codec codec, struct exclusion_batch *batch)
{
	CODEC_CLEAR(codec, batch);
	uint8_t format = batch->names_cluster ? FORMAT_WITH_CLUSTER : FORMAT;

	codec_enum(codec, &format, FORMAT, FORMAT_WITH_CLUSTER);
	CODEC_SET(codec, batch->names_cluster, format == FORMAT_WITH_CLUSTER);
	if (batch->names_cluster) {
		CODEC_RAW(codec, batch->cluster);
		CODEC_TEXT(codec, batch->cluster_name);
		lineage_codec(codec, &batch->lineage);
	}
	CODEC_RAW(codec, batch->hash_secret);
	codec_u32(codec, &batch->count);
	CODEC_CHECK(codec, batch->count > 0 && batch->count <= EXCLUSION_BATCH_MAX);
}

static void items_codec(struct codec codec, struct exclusion *items, uint32_t count)
{
	for (struct exclusion *item = items; item < items + count; item++) {
		codec_enum(codec, &item->kind, EXCLUSION_KEY, EXCLUSION_MOVE);
		codec_u8(codec, &item->subject_by);
		codec_u32(codec, &item->prefix_size);
		codec_u64(codec, &item->hash.low);
		codec_u64(codec, &item->hash.high);
		codec_u64(codec, &item->version);
		CODEC_TEXT(codec, item->policy);
		CODEC_CHECK(codec, item->kind >= EXCLUSION_SUBJECT ? is_subject_binding(item) : is_prefix_valid(item));
		CODEC_CHECK(codec, item == items || item[-1].version <= item->version);
	}
}

void exclusion_batch_encode(const struct exclusion_batch *batch, struct packer *packer)
{
	head_codec(codec_writer(packer), (struct exclusion_batch *)batch);
	items_codec(codec_writer(packer), batch->items, batch->count);
}

enum status exclusion_batch_decode(struct bytes bytes, struct exclusion_batch *batch)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	head_codec(codec_reader(&unpacker), batch);
	if (unpacker.bad)
		return STATUS_CORRUPT;
	batch->items = calloc(batch->count, sizeof(*batch->items));
	if (batch->items == NULL)
		return STATUS_NO_MEMORY;
	items_codec(codec_reader(&unpacker), batch->items, batch->count);
	if (unpack_end(&unpacker))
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
