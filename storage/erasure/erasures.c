/* storage/erasure/erasures.c: see storage/erasure/erasures.h and docs/internals/storage.md. */
#include "storage/erasure/erasures.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/codec.h"
#include "base/hash.h"
#include "storage/disk.h"
#include "storage/small_file.h"

enum { VERSION = 1, HEAD_SIZE = 16, ITEM_SIZE = 37, CHECK_SIZE = 8 };
enum { STATE_STAYS = 0, STATE_LEFT = 1, STATE_OWES_NOTHING = 2 }; /* Level 1 reads 2 as 0. */
static const char magic[8] = { 'D', 'O', 'M', 'E', 'R', 'A', 'S', '\n' };
static const struct small_file erasures_file = { "ERASURES", "ERASURES.new", magic, VERSION };

static size_t size_of(uint32_t count)
{
	return HEAD_SIZE + (size_t)count * ITEM_SIZE + CHECK_SIZE;
}

struct erasure *erasures_find(const struct erasures *erasures, uint64_t replica)
{
	uint32_t first = 0, behind = erasures->count;
	while (first < behind) {
		uint32_t middle = first + (behind - first) / 2;
		if (erasures->at[middle].replica < replica)
			first = middle + 1;
		else
			behind = middle;
	}
	return first < erasures->count && erasures->at[first].replica == replica ? &erasures->at[first] : NULL;
}

enum status erasures_get(struct erasures *erasures, uint64_t replica, struct erasure **out)
{
	*out = erasures_find(erasures, replica);
	if (*out)
		return STATUS_OK;
	if (erasures->count == ERASURES_MAX)
		return STATUS_BUSY;
	if (!ARRAY_RESERVE(erasures->at, erasures->capacity, erasures->count, 1))
		return STATUS_NO_MEMORY;
	uint32_t to = erasures->count++;
	for (; to > 0 && erasures->at[to - 1].replica > replica; to--)
		erasures->at[to] = erasures->at[to - 1];
	erasures->at[to] = (struct erasure){ .replica = replica };
	*out = &erasures->at[to];
	return STATUS_OK;
}

void erasures_drop(struct erasures *erasures, uint64_t replica)
{
	struct erasure *erasure = erasures_find(erasures, replica);
	if (!erasure)
		return;
	uint32_t at = (uint32_t)(erasure - erasures->at);
	erasures->count--;
	memmove(erasure, erasure + 1, (erasures->count - at) * sizeof(*erasure));
}

void erasures_deinit(struct erasures *erasures)
{
	free(erasures->at);
	*erasures = (struct erasures){ 0 };
}

/* --- bytes --------------------------------------------------------------------------------------- */

static void erasure_codec(struct codec codec, struct erasure *erasure)
{
	CODEC_CLEAR(codec, erasure);
	uint8_t state = erasure->left ? STATE_LEFT : erasure->owes_nothing ? STATE_OWES_NOTHING : STATE_STAYS;

	codec_u64(codec, &erasure->replica);
	codec_u64(codec, &erasure->group);
	codec_u64(codec, &erasure->policy);
	codec_u64(codec, &erasure->since_us);
	codec_u32(codec, &erasure->within_s);
	codec_u8(codec, &state);
	CODEC_SET(codec, erasure->left, state == STATE_LEFT);
	CODEC_SET(codec, erasure->owes_nothing, state == STATE_OWES_NOTHING);
}

/* The file is the magic, u32 version, u32 count, the entries by rising replica, and the XXH3-64 of all that precedes
 * it. */
static void encode(const struct erasures *erasures, uint8_t *data, size_t size)
{
	struct packer packer;
	pack_init(&packer, data, size);
	pack_raw(&packer, magic, sizeof(magic));
	pack_u32(&packer, VERSION);
	pack_u32(&packer, erasures->count);
	for (uint32_t i = 0; i < erasures->count; i++)
		erasure_codec(codec_writer(&packer), &erasures->at[i]);
	pack_u64(&packer, hash64(bytes_of(data, packer.size)));
	assert(packer.size == size);
	assert(!packer.overflow);
}

static enum status decode_item(struct unpacker *unpacker, struct erasures *erasures)
{
	struct erasure item, *added;
	erasure_codec(codec_reader(unpacker), &item);
	if (item.replica == 0 || erasures_find(erasures, item.replica))
		return STATUS_CORRUPT;
	enum status status = erasures_get(erasures, item.replica, &added);
	if (status == STATUS_OK)
		*added = item;
	return status;
}

static enum status decode(const uint8_t *data, size_t size, struct erasures *erasures)
{
	struct unpacker unpacker, tail;
	if (size < size_of(0) || memcmp(data, magic, sizeof(magic)) != 0)
		return STATUS_CORRUPT;
	unpack_init(&unpacker, bytes_of(data + sizeof(magic), size - sizeof(magic) - CHECK_SIZE));
	uint32_t version = unpack_u32(&unpacker), count = unpack_u32(&unpacker);
	if (version > VERSION)
		return STATUS_UNSUPPORTED;
	unpack_init(&tail, bytes_of(data + size - CHECK_SIZE, CHECK_SIZE));
	if (unpack_u64(&tail) != hash64(bytes_of(data, size - CHECK_SIZE)))
		return STATUS_CORRUPT;
	if (version == 0 || count > ERASURES_MAX || size != size_of(count))
		return STATUS_CORRUPT;
	enum status status = STATUS_OK;
	for (uint32_t i = 0; i < count && status == STATUS_OK; i++)
		status = decode_item(&unpacker, erasures);
	return status;
}

/* --- the file ------------------------------------------------------------------------------------ */

enum status erasures_load(const char *dir, struct erasures *erasures)
{
	struct small_file_image image;
	*erasures = (struct erasures){ 0 };
	enum status status = small_file_read(&erasures_file, dir, &image);
	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? STATUS_OK : status;
	status = image.intact ? decode(image.bytes->data, image.bytes->size, erasures) : STATUS_CORRUPT;
	buffer_unref(image.bytes);
	if (status != STATUS_OK)
		erasures_deinit(erasures);
	return status;
}

enum status erasures_store(const char *dir, const struct erasures *erasures)
{
	struct buffer *whole = buffer_new(size_of(erasures->count));
	if (!whole)
		return STATUS_NO_MEMORY;
	encode(erasures, whole->data, whole->size);
	const enum status status = small_file_write(&erasures_file, dir, whole, NULL);
	buffer_unref(whole);
	return status;
}

/* --- storing from other threads ------------------------------------------------------------------ */

static void free_copy(struct erasures *copy)
{
	if (copy != NULL)
		erasures_deinit(copy);
	free(copy);
}

void erasures_writer_init(struct erasures_writer *writer, const char *dir)
{
	writer->dir = dir;
	pthread_mutex_init(&writer->lock, NULL);
	atomic_init(&writer->posted, NULL);
}

void erasures_writer_deinit(struct erasures_writer *writer)
{
	free_copy(atomic_exchange(&writer->posted, NULL));
	pthread_mutex_destroy(&writer->lock);
}

enum status erasures_post(struct erasures_writer *writer, const struct erasures *erasures)
{
	struct erasures *copy = calloc(1, sizeof(*copy));

	if (copy == NULL || !ARRAY_RESERVE(copy->at, copy->capacity, 0, erasures->count)) {
		free(copy);
		return STATUS_NO_MEMORY;
	}
	for (; copy->count < erasures->count; copy->count++)
		copy->at[copy->count] = erasures->at[copy->count];
	free_copy(atomic_exchange(&writer->posted, copy));
	return STATUS_OK;
}

enum status erasures_store_posted(struct erasures_writer *writer)
{
	pthread_mutex_lock(&writer->lock);
	struct erasures *copy = atomic_exchange(&writer->posted, NULL), *none = NULL;
	const enum status status = copy != NULL ? erasures_store(writer->dir, copy) : STATUS_OK;

	if (status == STATUS_OK || !atomic_compare_exchange_strong(&writer->posted, &none, copy))
		free_copy(copy);
	pthread_mutex_unlock(&writer->lock);
	return status;
}
