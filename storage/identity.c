/* storage/identity.c: one block, packed little-endian, with a checksum over all of it. It is written to IDENTITY.new,
 * which learns its own inode and birth before it is filled, synced, renamed, and its directory synced. */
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
	if (status != STATUS_OK) {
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

enum status identity_load(const char *dir, struct identity *identity)
{
	char path[DISK_PATH_MAX];
	uint8_t block[IDENTITY_SIZE + 1];
	struct disk_file *file;
	size_t got;
	uint64_t inode, birth_ns, inode_bound, birth_bound_ns;
	enum status status = small_file_path(dir, "IDENTITY", path);
	if (status == STATUS_OK)
		status = disk_open(path, DISK_READ_ONLY, &file);
	if (status != STATUS_OK)
		return status;
	status = disk_read(file, 0, block, sizeof(block), &got);
	if (status == STATUS_OK)
		status = disk_file_birth(file, &inode, &birth_ns);
	disk_close(file);
	if (status == STATUS_OK)
		status = decode(block, got, identity, &inode_bound, &birth_bound_ns);
	if (status != STATUS_OK)
		return status;
	if (inode != inode_bound)
		return STATUS_CONFLICT;
	return birth_ns == birth_bound_ns ? STATUS_OK : STATUS_CONFLICT;
}

/* Leaves a placeholder that the next store removes first. A node must store its identity before it deletes a replica,
 * so without this a full disk could never be emptied. */
static void reserve_space(const char *path)
{
	static const uint8_t zeroes[IDENTITY_SIZE];
	const struct bytes slice = bytes_of(zeroes, sizeof(zeroes));
	struct disk_file *file;
	if (disk_open(path, DISK_CREATE | DISK_EXCLUSIVE, &file) != STATUS_OK)
		return;
	(void)!disk_write(file, 0, &slice, 1);
	disk_close(file);
}

enum status identity_store(const char *dir, const struct identity *identity)
{
	assert(memchr(identity->name, 0, sizeof(identity->name)));
	assert(memchr(identity->place, 0, sizeof(identity->place)));
	struct replacement replacement = { 0 };
	uint8_t block[IDENTITY_SIZE];
	uint64_t inode = 0, birth_ns = 0;
	enum status status = replacement_begin(&replacement, dir, "IDENTITY", "IDENTITY.new");
	if (status == STATUS_OK)
		status = disk_file_birth(replacement.file, &inode, &birth_ns);
	if (status == STATUS_OK)
		status = encode(identity, inode, birth_ns, block);
	if (status == STATUS_OK)
		status = replacement_commit(&replacement, &(struct bytes){ block, sizeof(block) }, 1);
	disk_close(replacement.file);
	if (status == STATUS_OK)
		reserve_space(replacement.temporary_path);
	return status;
}
