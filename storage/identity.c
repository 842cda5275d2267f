/* storage/identity.c: one block, packed little-endian, with a checksum over all of it. It is written to IDENTITY.new,
 * which learns its own inode and birth before it is filled, synced, renamed, and its directory synced. The
 * spare (storage/small_file.h) is bound to its own inode, so a copied directory is refused whichever is read. */
#include "storage/identity.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/codec.h"
#include "base/hash.h"
#include "storage/disk.h"
#include "storage/small_file.h"

enum { IDENTITY_VERSION = 1, IDENTITY_SIZE = 512, IDENTITY_CHECK_AT = IDENTITY_SIZE - 8 };
static const char magic[8] = { 'D', 'O', 'M', 'I', 'D', 'E', 'N', '\n' };

const struct small_file identity_file = { "IDENTITY", "IDENTITY.new", magic, IDENTITY_VERSION };

struct identity_lock {
	struct disk_lock *lock;
};

/* Also syncs the name of a directory that exists, since its creator may not have. That may fail, because the parent of
 * a mount point can be on any kind of file system. */
static enum status make_data_dir(const char *dir)
{
	char parent[DISK_PATH_MAX];
	enum disk_kind kind;
	const bool is_new = disk_kind(dir, &kind) == STATUS_NOT_FOUND;
	enum status status = small_file_path(dir, "..", parent);
	if (status == STATUS_OK)
		status = disk_make_dir(dir);
	if (status != STATUS_OK)
		return status;
	status = disk_sync_dir(parent);
	return is_new && status != STATUS_DENIED ? status : STATUS_OK;
}

enum status identity_lock(const char *dir, struct identity_lock **lock)
{
	*lock = NULL;
	enum status status = make_data_dir(dir);
	if (status != STATUS_OK)
		return status;
	struct identity_lock *held = malloc(sizeof(*held));
	if (!held)
		return STATUS_NO_MEMORY;
	status = disk_lock(dir, &held->lock);
	/* An earlier process may have died, or met an error, between a rename and its sync. */
	if (status == STATUS_OK)
		status = disk_sync_dir(dir);
	if (status != STATUS_OK) {
		disk_unlock(held->lock);
		free(held);
		return status;
	}
	*lock = held;
	return STATUS_OK;
}

void identity_unlock(struct identity_lock *lock)
{
	if (!lock)
		return;
	disk_unlock(lock->lock);
	free(lock);
}

/* Follows the magic and the version. */
static void identity_codec(struct codec codec, struct identity *identity, uint64_t *inode, uint64_t *birth_ns)
{
	CODEC_CLEAR(codec, identity);
	CODEC_RAW(codec, identity->cluster);
	codec_u64(codec, &identity->node);
	codec_u64(codec, &identity->incarnation);
	codec_u64(codec, &identity->support_max_us);
	codec_u64(codec, &identity->boot);
	codec_u64(codec, &identity->map_epoch);
	codec_u64(codec, inode);
	codec_u64(codec, birth_ns);
	CODEC_TEXT(codec, identity->name);
	CODEC_TEXT(codec, identity->place);
	codec_u8(codec, &identity->feature_level);
}

/* The file has 512 bytes: the magic, u32 version, the fields of identity_codec(), zero padding, and in the last 8 bytes
 * the XXH3-64 of the rest. It has no device number, because that can change on reboot. */
static enum status encode(const struct identity *identity, uint64_t inode, uint64_t birth_ns, uint8_t *block)
{
	struct packer packer;
	memset(block, 0, IDENTITY_SIZE);
	pack_init(&packer, block, IDENTITY_CHECK_AT);
	pack_raw(&packer, magic, sizeof(magic));
	pack_u32(&packer, IDENTITY_VERSION);
	identity_codec(codec_writer(&packer), (struct identity *)identity, &inode, &birth_ns);
	if (packer.overflow)
		return STATUS_TOO_LARGE;
	uint64_t check = hash64(bytes_of(block, IDENTITY_CHECK_AT));
	pack_init(&packer, block + IDENTITY_CHECK_AT, 8);
	pack_u64(&packer, check);
	return STATUS_OK;
}

static enum status decode(
	const uint8_t *block, size_t size, struct identity *identity, uint64_t *inode, uint64_t *birth_ns)
{
	struct unpacker unpacker;
	if (size < sizeof(magic) + 4 || memcmp(block, magic, sizeof(magic)) != 0)
		return STATUS_CORRUPT;
	unpack_init(&unpacker, bytes_of(block + sizeof(magic), size - sizeof(magic)));
	uint32_t version = unpack_u32(&unpacker);
	bool whole = false;
	if (size == IDENTITY_SIZE) {
		struct unpacker tail;
		unpack_init(&tail, bytes_of(block + IDENTITY_CHECK_AT, 8));
		whole = unpack_u64(&tail) == hash64(bytes_of(block, IDENTITY_CHECK_AT));
	}
	if (version != IDENTITY_VERSION)
		return version > IDENTITY_VERSION ? STATUS_UNSUPPORTED : STATUS_CORRUPT;
	if (!whole)
		return STATUS_CORRUPT;
	identity_codec(codec_reader(&unpacker), identity, inode, birth_ns);
	return unpacker.bad ? STATUS_CORRUPT : STATUS_OK;
}

static bool note_entry(void *arg, const char *name)
{
	bool *found = arg;
	*found |= strcmp(name, "lost+found") != 0;
	return !*found;
}

/* OK if the directory has a journal or a replica, which are created only after IDENTITY is durable; else NOT_FOUND. */
static enum status find_data(const char *dir)
{
	static const char *const names[] = { "journal", "shards" };
	bool found = false;
	for (size_t i = 0; i < sizeof(names) / sizeof(names[0]) && !found; i++) {
		char path[DISK_PATH_MAX];
		enum status status = small_file_path(dir, names[i], path);
		if (status == STATUS_OK)
			status = disk_list(path, note_entry, &found);
		if (!found && status != STATUS_OK && status != STATUS_NOT_FOUND)
			return status;
	}
	return found ? STATUS_OK : STATUS_NOT_FOUND;
}

/* Only a directory without data is new. In any other, a missing IDENTITY is damage. */
static enum status read_file_or_spare(const char *dir, struct small_file_image *image)
{
	const char *spare = identity_file.temporary_name;
	enum status status = small_file_read(&identity_file, dir, image);
	if (status != STATUS_NOT_FOUND)
		return status;
	status = find_data(dir);
	if (status != STATUS_OK)
		return status;
	status = small_file_read(&(struct small_file){ .name = spare, .temporary_name = spare }, dir, image);
	return status == STATUS_NOT_FOUND || (status == STATUS_OK && image->damage != STATUS_OK) ? STATUS_CORRUPT
												 : status;
}

enum status identity_load(const char *dir, struct identity *identity)
{
	struct small_file_image image;
	uint64_t inode, birth_ns;
	enum status status = read_file_or_spare(dir, &image);
	if (status == STATUS_OK)
		status = decode(image.bytes->data, image.bytes->size, identity, &inode, &birth_ns);
	buffer_unref(image.bytes);
	if (status != STATUS_OK)
		return status;
	return inode == image.inode && birth_ns == image.birth_ns ? STATUS_OK : STATUS_CONFLICT;
}

enum status identity_bind(struct disk_file *file, struct buffer *whole)
{
	struct identity identity;
	uint64_t inode, birth_ns;
	enum status status = decode(whole->data, whole->size, &identity, &inode, &birth_ns);
	if (status == STATUS_OK)
		status = disk_file_birth(file, &inode, &birth_ns);
	return status == STATUS_OK ? encode(&identity, inode, birth_ns, whole->data) : status;
}

enum status identity_store(const char *dir, const struct identity *identity)
{
	assert(memchr(identity->name, 0, sizeof(identity->name)));
	assert(memchr(identity->place, 0, sizeof(identity->place)));
	struct buffer *whole = buffer_new(IDENTITY_SIZE);
	enum status status = whole ? encode(identity, 0, 0, whole->data) : STATUS_NO_MEMORY;
	if (status == STATUS_OK)
		status = small_file_write(&identity_file, dir, whole, identity_bind);
	buffer_unref(whole);
	return status;
}
