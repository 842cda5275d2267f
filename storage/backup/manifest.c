/* See storage/backup/manifest.h. */
#include "storage/backup/manifest.h"

#include "storage/backup/object.h"

enum {
	MANIFEST_VERSION = 1,
	/* The fewest bytes that encode an item. They bound what a count can make the decoder allocate. */
	CHUNK_SIZE = BACKUP_RECT_SIZE + 4 * 8,
	PIECE_SIZE_MIN = BACKUP_RECT_SIZE + 4 + CHUNK_SIZE,
	POLICY_SIZE_MIN = 6 * 8 + PIECE_SIZE_MIN,
	ELSEWHERE_SIZE_MIN = 2 * 4,
};

static void encode_piece(const struct backup_piece *piece, struct packer *packer)
{
	backup_rect_encode(&piece->rect, packer);
	pack_u32(packer, piece->chunk_count);
	for (uint32_t i = 0; i < piece->chunk_count; i++) {
		const struct backup_chunk *chunk = &piece->chunks[i];

		backup_rect_encode(&chunk->rect, packer);
		pack_u64(packer, chunk->attempt);
		pack_u64(packer, chunk->from);
		pack_u64(packer, chunk->to);
		pack_u64(packer, chunk->size);
	}
}

static void encode_policy(const struct backup_manifest_policy *policy, struct packer *packer)
{
	pack_text(packer, policy->stream.policy);
	pack_u64(packer, policy->stream.number);
	pack_u64(packer, policy->base);
	pack_u64(packer, policy->parent);
	pack_u64(packer, policy->base_cut);
	pack_u64(packer, policy->size);
	pack_u64(packer, policy->total_size);
	pack_u32(packer, policy->piece_count);
	for (uint32_t i = 0; i < policy->piece_count; i++)
		encode_piece(&policy->pieces[i], packer);
	pack_u32(packer, policy->idle_count);
	for (uint32_t i = 0; i < policy->idle_count; i++)
		backup_rect_encode(&policy->idle[i], packer);
}

void backup_manifest_encode(const struct backup_manifest *manifest, struct packer *packer)
{
	pack_u32(packer, MANIFEST_VERSION);
	pack_raw(packer, manifest->cluster, sizeof(manifest->cluster));
	pack_text(packer, manifest->cluster_name);
	pack_u64(packer, manifest->id);
	pack_u64(packer, manifest->cut);
	pack_u64(packer, manifest->started_us);
	pack_u64(packer, manifest->ended_us);
	pack_u64(packer, manifest->epoch);
	pack_u32(packer, manifest->policy_count);
	for (uint32_t i = 0; i < manifest->policy_count; i++)
		encode_policy(&manifest->policies[i], packer);
	pack_u32(packer, manifest->elsewhere_count);
	for (uint32_t i = 0; i < manifest->elsewhere_count; i++) {
		pack_text(packer, manifest->elsewhere[i].policy);
		pack_text(packer, manifest->elsewhere[i].target);
	}
	pack_bytes(packer, buffer_bytes(manifest->rules));
}

struct decoder {
	struct unpacker in;
	bool out_of_memory;
};

static void expect(struct decoder *decoder, bool condition)
{
	if (!condition)
		decoder->in.bad = true;
}

/* Reads a count and returns that many zeroed items. *count is 0 if it returns NULL. */
static void *decode_array(struct decoder *decoder, uint32_t *count, size_t item_size, size_t encoded_size_min)
{
	uint32_t wanted = unpack_u32(&decoder->in);

	*count = 0;
	expect(decoder, wanted <= (decoder->in.size - decoder->in.at) / encoded_size_min);
	if (decoder->in.bad || wanted == 0)
		return NULL;
	void *items = calloc(wanted, item_size);

	if (items)
		*count = wanted;
	else
		decoder->out_of_memory = decoder->in.bad = true;
	return items;
}

static void decode_piece(struct decoder *decoder, uint64_t base, struct backup_piece *piece)
{
	uint64_t cursor = BACKUP_CURSOR_START;

	piece->rect = backup_rect_decode(&decoder->in);
	piece->chunks = decode_array(decoder, &piece->chunk_count, sizeof(*piece->chunks), CHUNK_SIZE);
	for (uint32_t i = 0; i < piece->chunk_count; i++) {
		struct backup_chunk *chunk = &piece->chunks[i];

		chunk->base = base;
		chunk->rect = backup_rect_decode(&decoder->in);
		chunk->attempt = unpack_u64(&decoder->in);
		chunk->from = unpack_u64(&decoder->in);
		chunk->to = unpack_u64(&decoder->in);
		chunk->size = unpack_u64(&decoder->in);
		expect(decoder, chunk->from == cursor && chunk->rect.first <= piece->rect.first &&
					chunk->rect.last >= piece->rect.last);
		cursor = chunk->to;
	}
	expect(decoder, cursor == BACKUP_CURSOR_END);
}

static void decode_policy(struct decoder *decoder, uint64_t cut, struct backup_manifest_policy *policy)
{
	const char *name = policy->stream.policy;
	uint64_t next_hash = 0;

	unpack_text(&decoder->in, policy->stream.policy, sizeof(policy->stream.policy));
	policy->stream.number = unpack_u64(&decoder->in);
	policy->base = unpack_u64(&decoder->in);
	policy->parent = unpack_u64(&decoder->in);
	policy->base_cut = unpack_u64(&decoder->in);
	policy->size = unpack_u64(&decoder->in);
	policy->total_size = unpack_u64(&decoder->in);
	policy->pieces = decode_array(decoder, &policy->piece_count, sizeof(*policy->pieces), PIECE_SIZE_MIN);
	expect(decoder, name[0] != '\0' && backup_policy_name_length(name) == strlen(name) && policy->base_cut <= cut &&
				policy->piece_count > 0);
	for (uint32_t i = 0; i < policy->piece_count; i++) {
		const struct backup_rect *rect = &policy->pieces[i].rect;

		decode_piece(decoder, policy->base, &policy->pieces[i]);
		expect(decoder, rect->first == next_hash && rect->through <= policy->base_cut &&
					(rect->last == UINT64_MAX) == (i + 1 == policy->piece_count));
		next_hash = rect->last + 1;
	}
	policy->idle = decode_array(decoder, &policy->idle_count, sizeof(*policy->idle), BACKUP_RECT_SIZE);
	for (uint32_t i = 0; i < policy->idle_count; i++)
		policy->idle[i] = backup_rect_decode(&decoder->in);
}

enum status backup_manifest_decode(struct bytes bytes, struct backup_manifest *manifest)
{
	struct decoder decoder = { 0 };
	struct unpacker *in = &decoder.in;

	*manifest = (struct backup_manifest){ 0 };
	unpack_init(in, bytes);
	uint32_t version = unpack_u32(in);

	if (version != MANIFEST_VERSION)
		return version > MANIFEST_VERSION ? STATUS_UNSUPPORTED : STATUS_CORRUPT;
	unpack_little(in, manifest->cluster, sizeof(manifest->cluster));
	unpack_text(in, manifest->cluster_name, sizeof(manifest->cluster_name));
	manifest->id = unpack_u64(in);
	manifest->cut = unpack_u64(in);
	manifest->started_us = unpack_u64(in);
	manifest->ended_us = unpack_u64(in);
	manifest->epoch = unpack_u64(in);
	manifest->policies =
		decode_array(&decoder, &manifest->policy_count, sizeof(*manifest->policies), POLICY_SIZE_MIN);
	for (uint32_t i = 0; i < manifest->policy_count; i++) {
		memcpy(manifest->policies[i].stream.cluster, manifest->cluster, sizeof(manifest->cluster));
		decode_policy(&decoder, manifest->cut, &manifest->policies[i]);
	}
	manifest->elsewhere =
		decode_array(&decoder, &manifest->elsewhere_count, sizeof(*manifest->elsewhere), ELSEWHERE_SIZE_MIN);
	for (uint32_t i = 0; i < manifest->elsewhere_count; i++) {
		unpack_text(in, manifest->elsewhere[i].policy, sizeof(manifest->elsewhere[i].policy));
		unpack_text(in, manifest->elsewhere[i].target, sizeof(manifest->elsewhere[i].target));
	}
	manifest->rules = buffer_copy(unpack_bytes(in, BACKUP_BLOB_MAX));
	if (manifest->rules && unpack_end(in))
		return STATUS_OK;
	enum status status = !manifest->rules || decoder.out_of_memory ? STATUS_NO_MEMORY : STATUS_CORRUPT;

	backup_manifest_clear(manifest);
	return status;
}

void backup_manifest_clear(struct backup_manifest *manifest)
{
	for (uint32_t i = 0; i < manifest->policy_count; i++) {
		struct backup_manifest_policy *policy = &manifest->policies[i];

		for (uint32_t j = 0; j < policy->piece_count; j++)
			free(policy->pieces[j].chunks);
		free(policy->pieces);
		free(policy->idle);
	}
	free(manifest->policies);
	free(manifest->elsewhere);
	buffer_unref(manifest->rules);
	*manifest = (struct backup_manifest){ 0 };
}

const struct backup_manifest_policy *backup_manifest_find(const struct backup_manifest *manifest, const char *policy)
{
	for (uint32_t i = 0; i < manifest->policy_count; i++)
		if (strcmp(manifest->policies[i].stream.policy, policy) == 0)
			return &manifest->policies[i];
	return NULL;
}

enum status backup_manifest_get(struct backup_store *store, const struct backup_key *catalog,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE], uint64_t id, struct backup_manifest *manifest,
	struct backup_error *error)
{
	struct backup_name name = backup_name_manifest(cluster, id);
	struct buffer *content;
	enum status status = backup_blob_get(store, name.text, catalog, &content, error);

	*manifest = (struct backup_manifest){ 0 };
	if (status != STATUS_OK)
		return status;
	status = backup_manifest_decode(buffer_bytes(content), manifest);
	buffer_unref(content);
	if (status == STATUS_NO_MEMORY)
		return backup_no_memory(error);
	if (status == STATUS_UNSUPPORTED)
		return backup_fail(error, status, "a newer version of Domicile wrote %s; upgrade this node", name.text);
	return status == STATUS_OK ? status
				   : backup_fail(error, status, "object %s is not a valid manifest", name.text);
}
