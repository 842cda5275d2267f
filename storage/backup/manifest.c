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

/* One encoding or decoding of a manifest. */
struct pass {
	struct backup_manifest *manifest;
	struct bytes rules;
	bool out_of_memory;
};

/* Returns *count zeroed items, if the rest of the input can hold that many. *count is 0 if it returns NULL. */
static void *allocate(
	struct unpacker *in, struct pass *pass, uint32_t *count, size_t item_size, size_t encoded_size_min)
{
	void *items = NULL;

	in->bad |= *count > (in->size - in->at) / encoded_size_min;
	if (!in->bad && *count > 0 && (items = calloc(*count, item_size)) == NULL)
		pass->out_of_memory = in->bad = true;
	if (items == NULL)
		*count = 0;
	return items;
}

/* The length of an array that a reader allocates. */
#define ARRAY_COUNT(items, count, encoded_size_min)                                                                    \
	do {                                                                                                           \
		codec_u32(codec, &(count));                                                                            \
		CODEC_SET(codec, items, allocate(codec.in, pass, &(count), sizeof(*(items)), encoded_size_min));       \
	} while (0)

static void piece_codec(struct codec codec, struct pass *pass, uint64_t base, struct backup_piece *piece)
{
	uint64_t cursor = BACKUP_CURSOR_START;

	backup_rect_codec(codec, &piece->rect);
	ARRAY_COUNT(piece->chunks, piece->chunk_count, CHUNK_SIZE);
	for (uint32_t i = 0; i < piece->chunk_count; i++) {
		struct backup_chunk *chunk = &piece->chunks[i];

		CODEC_SET(codec, chunk->base, base);
		backup_rect_codec(codec, &chunk->rect);
		codec_u64(codec, &chunk->attempt);
		codec_u64(codec, &chunk->from);
		codec_u64(codec, &chunk->to);
		codec_u64(codec, &chunk->size);
		CODEC_CHECK(codec, chunk->from == cursor);
		CODEC_CHECK(codec, chunk->rect.first <= piece->rect.first && chunk->rect.last >= piece->rect.last);
		cursor = chunk->to;
	}
	CODEC_CHECK(codec, cursor == BACKUP_CURSOR_END);
}

static void manifest_policy_codec(struct codec codec, struct pass *pass, struct backup_manifest_policy *policy)
{
	const char *name = policy->stream.policy;
	uint64_t next_hash = 0;

	if (codec.in)
		memcpy(policy->stream.cluster, pass->manifest->cluster, sizeof(policy->stream.cluster));
	CODEC_TEXT(codec, policy->stream.policy);
	CODEC_CHECK(codec, name[0] != '\0' && backup_policy_name_length(name) == strlen(name));
	codec_u64(codec, &policy->stream.number);
	codec_u64(codec, &policy->base);
	codec_u64(codec, &policy->parent);
	codec_u64(codec, &policy->base_cut);
	codec_u64(codec, &policy->size);
	codec_u64(codec, &policy->total_size);
	ARRAY_COUNT(policy->pieces, policy->piece_count, PIECE_SIZE_MIN);
	CODEC_CHECK(codec, policy->base_cut <= pass->manifest->cut && policy->piece_count > 0);
	for (uint32_t i = 0; i < policy->piece_count; i++) {
		const struct backup_rect *rect = &policy->pieces[i].rect;

		piece_codec(codec, pass, policy->base, &policy->pieces[i]);
		CODEC_CHECK(codec, rect->first == next_hash && rect->through <= policy->base_cut);
		CODEC_CHECK(codec, (rect->last == UINT64_MAX) == (i + 1 == policy->piece_count));
		next_hash = rect->last + 1;
	}
	ARRAY_COUNT(policy->idle, policy->idle_count, BACKUP_RECT_SIZE);
	for (uint32_t i = 0; i < policy->idle_count; i++)
		backup_rect_codec(codec, &policy->idle[i]);
}

/* What follows the version. */
static void manifest_codec(struct codec codec, struct pass *pass)
{
	struct backup_manifest *manifest = pass->manifest;

	CODEC_RAW(codec, manifest->cluster);
	CODEC_TEXT(codec, manifest->cluster_name);
	codec_u64(codec, &manifest->id);
	codec_u64(codec, &manifest->cut);
	codec_u64(codec, &manifest->started_us);
	codec_u64(codec, &manifest->ended_us);
	codec_u64(codec, &manifest->epoch);
	ARRAY_COUNT(manifest->policies, manifest->policy_count, POLICY_SIZE_MIN);
	for (uint32_t i = 0; i < manifest->policy_count; i++)
		manifest_policy_codec(codec, pass, &manifest->policies[i]);
	ARRAY_COUNT(manifest->elsewhere, manifest->elsewhere_count, ELSEWHERE_SIZE_MIN);
	for (uint32_t i = 0; i < manifest->elsewhere_count; i++) {
		CODEC_TEXT(codec, manifest->elsewhere[i].policy);
		CODEC_TEXT(codec, manifest->elsewhere[i].target);
	}
	codec_bytes(codec, &pass->rules, BACKUP_BLOB_MAX);
}

void backup_manifest_encode(const struct backup_manifest *manifest, struct packer *packer)
{
	struct pass pass = { .manifest = (struct backup_manifest *)manifest, .rules = buffer_bytes(manifest->rules) };

	pack_u32(packer, MANIFEST_VERSION);
	manifest_codec(codec_writer(packer), &pass);
}

enum status backup_manifest_decode(struct bytes bytes, struct backup_manifest *manifest)
{
	struct pass pass = { .manifest = manifest };
	struct unpacker unpacker;

	*manifest = (struct backup_manifest){ 0 };
	unpack_init(&unpacker, bytes);
	const uint32_t version = unpack_u32(&unpacker);

	if (version != MANIFEST_VERSION)
		return version > MANIFEST_VERSION ? STATUS_UNSUPPORTED : STATUS_CORRUPT;
	manifest_codec(codec_reader(&unpacker), &pass);
	manifest->rules = buffer_copy(pass.rules);
	if (manifest->rules && unpack_end(&unpacker))
		return STATUS_OK;
	const enum status status = !manifest->rules || pass.out_of_memory ? STATUS_NO_MEMORY : STATUS_CORRUPT;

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
