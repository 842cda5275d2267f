/* See policy/restore.h. */
#include "base/large_key.h"
#include "policy/restore.h"

uint8_t restore_unpack_between(struct unpacker *unpacker, unsigned first, unsigned last)
{
	const uint8_t value = unpack_u8(unpacker);

	if (value < first || value > last)
		unpacker->bad = true;
	return value;
}

static void pack_hash(struct packer *packer, struct hash128 hash)
{
	pack_u64(packer, hash.high);
	pack_u64(packer, hash.low);
}

static void unpack_hash(struct unpacker *unpacker, struct hash128 *hash)
{
	hash->high = unpack_u64(unpacker);
	hash->low = unpack_u64(unpacker);
}

void restore_source_encode(const struct restore_source *source, struct packer *packer)
{
	pack_text(packer, source->target);
	pack_text(packer, source->policy);
	pack_raw(packer, source->cluster, sizeof(source->cluster));
	pack_u64(packer, source->backup);
	pack_u64(packer, source->version);
}

void restore_source_decode(struct unpacker *unpacker, struct restore_source *source)
{
	*source = (struct restore_source){ 0 };
	unpack_text(unpacker, source->target, sizeof(source->target));
	unpack_text(unpacker, source->policy, sizeof(source->policy));
	unpack_little(unpacker, source->cluster, sizeof(source->cluster));
	source->backup = unpack_u64(unpacker);
	source->version = unpack_u64(unpacker);
}

void restore_point_encode(const struct restore_point *point, struct packer *packer)
{
	pack_u8(packer, point->kind);
	restore_source_encode(&point->source, packer);
	pack_u64(packer, point->through);
}

void restore_point_decode(struct unpacker *unpacker, struct restore_point *point)
{
	point->kind = restore_unpack_between(unpacker, RESTORE_POINT_HERE, RESTORE_POINT_DAMAGED);
	restore_source_decode(unpacker, &point->source);
	point->through = unpack_u64(unpacker);
}

void restore_request_encode(const struct restore_request *request, struct packer *packer)
{
	pack_u64(packer, request->id);
	pack_u8(packer, request->mode);
	pack_u8(packer, request->overwrite);
	pack_u8(packer, request->relocate);
	pack_u8(packer, request->skips_lost_exclusions);
	pack_u64(packer, request->rate);
	pack_u64(packer, request->map_epoch);
	restore_source_encode(&request->source, packer);
	pack_u8(packer, request->selection.scope);
	pack_u32(packer, request->selection.size);
	pack_hash(packer, request->selection.hash);
}

void restore_request_decode(struct unpacker *unpacker, struct restore_request *request)
{
	request->ancestors.count = 0;
	request->id = unpack_u64(unpacker);
	request->mode = restore_unpack_between(unpacker, RESTORE_CHECK, RESTORE_WRITE);
	request->overwrite = restore_unpack_between(unpacker, 0, 1);
	request->relocate = restore_unpack_between(unpacker, 0, 1);
	request->skips_lost_exclusions = restore_unpack_between(unpacker, 0, 1);
	request->rate = unpack_u64(unpacker);
	request->map_epoch = unpack_u64(unpacker);
	restore_source_decode(unpacker, &request->source);
	request->selection.scope = restore_unpack_between(unpacker, RESTORE_ALL, RESTORE_SUBJECT);
	request->selection.size = unpack_u32(unpacker);
	unpack_hash(unpacker, &request->selection.hash);
	if (request->id == 0 || request->source.version == 0)
		unpacker->bad = true;
}

void restore_progress_encode(const struct restore_progress *progress, struct packer *packer)
{
	pack_u8(packer, progress->state);
	pack_u8(packer, progress->status);
	pack_u64(packer, progress->started_us);
	pack_u64(packer, progress->ended_us);
	pack_u64(packer, progress->done);
	pack_u64(packer, progress->total);
	pack_u64(packer, progress->position);
	for (unsigned i = 0; i < RESTORE_COUNTS; i++) {
		pack_u64(packer, progress->counts[i]);
	}
	pack_text(packer, progress->cause);
}

void restore_progress_decode(struct unpacker *unpacker, struct restore_progress *progress)
{
	progress->state = restore_unpack_between(unpacker, RESTORE_QUEUED, RESTORE_CANCELLED);
	progress->status = unpack_u8(unpacker);
	progress->started_us = unpack_u64(unpacker);
	progress->ended_us = unpack_u64(unpacker);
	progress->done = unpack_u64(unpacker);
	progress->total = unpack_u64(unpacker);
	progress->position = unpack_u64(unpacker);
	for (unsigned i = 0; i < RESTORE_COUNTS; i++) {
		progress->counts[i] = unpack_u64(unpacker);
	}
	unpack_text(unpacker, progress->cause, sizeof(progress->cause));
}

void restore_rehash_encode(const struct restore_rehash *rehash, struct packer *packer)
{
	pack_hash(packer, rehash->old_hash);
	pack_hash(packer, rehash->hash);
	prefix_filter_encode(&rehash->filter, packer);
}

void restore_rehash_decode(struct unpacker *unpacker, struct restore_rehash *rehash)
{
	unpack_hash(unpacker, &rehash->old_hash);
	unpack_hash(unpacker, &rehash->hash);
	prefix_filter_decode(unpacker, &rehash->filter);
}

bool restore_selects(const struct restore_selection *selection, const struct cluster_map *rules, struct bytes key,
	const struct subject *subject)
{
	key = key_owner(key);
	if (selection->scope == RESTORE_SUBJECT)
		return subject->binding != NULL && hash128_equal(subject->hash, selection->hash);
	return selection->scope == RESTORE_ALL ||
	       (key.size >= selection->size &&
		       hash128_equal(
			       hash_keyed(bytes_of(key.data, selection->size), rules->hash_secret), selection->hash));
}

const struct map_node *restore_foreign_node(
	const struct cluster_map *map, const struct policy *then, const struct policy *now)
{
	struct site site;

	for (uint32_t i = 0; i < map->node_count; i++) {
		if (map_site(map, &map->nodes[i].place, &site) && policy_may_store(now, &site) &&
			!policy_may_store(then, &site))
			return &map->nodes[i];
	}
	return NULL;
}
