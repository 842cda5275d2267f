/* base/search.c: see base/search.h. */
#include "base/search.h"

#include <string.h>

#include "base/codec.h"

static const char *const layer_names[SEARCH_LAYERS] = { "journal", "tables", "table-list", "engine", "engine-log",
	"label", "erasures", "ledger", "identity", "other", "file-name", "log", "status" };

const char *search_layer_name(unsigned layer)
{
	return layer < SEARCH_LAYERS ? layer_names[layer] : "?";
}

static bool begins(const char *text, const char *with)
{
	return strncmp(text, with, strlen(with)) == 0;
}

static bool ends(const char *text, const char *with)
{
	size_t size = strlen(text), tail = strlen(with);
	return size >= tail && strcmp(text + size - tail, with) == 0;
}

enum search_layer search_layer_of(const char *path)
{
	const char *name = path;
	for (const char *at = path; *at; at++)
		name = *at == '/' ? at + 1 : name;
	if (begins(path, "journal/"))
		return SEARCH_JOURNAL;
	if (begins(path, "ledger/"))
		return SEARCH_LEDGER;
	if (begins(path, "ERASURES"))
		return SEARCH_ERASURES;
	if (begins(path, "IDENTITY") || strcmp(path, "LOCK") == 0)
		return SEARCH_IDENTITY;
	if (!begins(path, "shards/"))
		return SEARCH_OTHER;
	if (name == path + strlen("shards/"))
		return ends(name, ".label") || ends(name, ".label.new") ? SEARCH_LABEL : SEARCH_OTHER;
	if (ends(name, ".sst") || ends(name, ".blob"))
		return SEARCH_TABLES;
	if (begins(name, "MANIFEST"))
		return SEARCH_TABLE_LIST;
	return begins(name, "LOG") ? SEARCH_ENGINE_LOG : SEARCH_ENGINE;
}

int search_path_compare(const char *a, const char *b)
{
	while (*a && *a == *b)
		a++, b++;
	unsigned left = *a == '/' ? 1 : (unsigned char)*a, right = *b == '/' ? 1 : (unsigned char)*b;
	return left < right ? -1 : left > right;
}

static void search_place_codec(struct codec codec, struct search_place *place)
{
	codec_enum(codec, &place->stage, SEARCH_FILES, SEARCH_ENDED);
	CODEC_TEXT(codec, place->path);
	codec_u64(codec, &place->offset);
}

static void request_codec(struct codec codec, struct search_place *from, struct needles *needles)
{
	search_place_codec(codec, from);
	CODEC_RAW(codec, needles->salt);
	codec_u64(codec, &needles->multiplier);
	CODEC_COUNT(codec, uint32_t, needles->mark_count, NEEDLES_MAX);
	for (uint32_t i = 0; i < needles->mark_count; i++)
		codec_u32(codec, &needles->marks[i]);
	CODEC_COUNT(codec, uint32_t, needles->count, NEEDLES_MAX);
	for (uint32_t i = 0; i < needles->count; i++) {
		CODEC_RAW(codec, needles->at[i].digest);
		codec_u16(codec, &needles->at[i].of);
		codec_u8(codec, &needles->at[i].form);
	}
	CODEC_CHECK(codec, needles_valid(needles));
}

void search_request_encode(const struct search_place *from, const struct needles *needles, struct packer *packer)
{
	pack_u32(packer, SEARCH_VERSION);
	request_codec(codec_writer(packer), (struct search_place *)from, (struct needles *)needles);
}

enum status search_request_decode(struct bytes bytes, struct search_place *from, struct needles *needles)
{
	struct unpacker unpacker;
	unpack_init(&unpacker, bytes);
	if (unpack_u32(&unpacker) != SEARCH_VERSION)
		return unpacker.bad ? STATUS_INVALID : STATUS_UNSUPPORTED;
	request_codec(codec_reader(&unpacker), from, needles);
	if (!unpack_end(&unpacker))
		return STATUS_INVALID;
	needles_seal(needles);
	return STATUS_OK;
}

static void slice_codec(struct codec codec, struct search_slice *slice)
{
	search_place_codec(codec, &slice->next);
	codec_u64(codec, &slice->size);
	codec_u32(codec, &slice->files);
	codec_u32(codec, &slice->unread);
	CODEC_TEXT(codec, slice->unread_path);
	codec_bool(codec, &slice->own_log);
	codec_u32(codec, &slice->pause_ms);
	CODEC_COUNT(codec, uint32_t, slice->count, SEARCH_HITS_MAX);
	for (struct search_hit *hit = slice->at; hit < slice->at + slice->count; hit++) {
		codec_u16(codec, &hit->of);
		CODEC_CHECK(codec, hit->of < NEEDLE_SECRETS_MAX);
		codec_enum(codec, &hit->form, NEEDLE_RAW, NEEDLE_BASE64);
		codec_enum(codec, &hit->layer, SEARCH_JOURNAL, SEARCH_LAYERS - 1);
		codec_u32(codec, &hit->times);
		codec_u64(codec, &hit->offset);
		CODEC_TEXT(codec, hit->path);
	}
}

void search_slice_encode(const struct search_slice *slice, struct packer *packer)
{
	pack_u32(packer, SEARCH_VERSION);
	slice_codec(codec_writer(packer), (struct search_slice *)slice);
}

enum status search_slice_decode(struct bytes bytes, struct search_slice *slice)
{
	struct unpacker unpacker;
	unpack_init(&unpacker, bytes);
	if (unpack_u32(&unpacker) != SEARCH_VERSION)
		return unpacker.bad ? STATUS_INVALID : STATUS_UNSUPPORTED;
	slice_codec(codec_reader(&unpacker), slice);
	return unpack_end(&unpacker) ? STATUS_OK : STATUS_INVALID;
}
