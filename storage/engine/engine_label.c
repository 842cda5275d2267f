/* storage/engine_label.c: shards/<id>.label: what an engine is, outside of it, for when it cannot be read any more. The
 * bytes are the caller's, below u64 XXH3-64 of them; written to .label.new, synced, renamed, and the directory synced.
 */
#include "storage/engine/engine_internal.h"

#include <assert.h>
#include <stdio.h>

#include "base/hash.h"
#include "base/pack.h"
#include "storage/small_file.h"

enum { CHECK_SIZE = 8, NAME_SIZE = 32, LABEL_SIZE_MAX = 64 << 20 };

enum status engine_label_write(struct engine_shared *shared, uint64_t id, struct bytes label)
{
	char name[NAME_SIZE], temporary_name[NAME_SIZE];
	struct replacement replacement = { 0 };
	uint8_t check[CHECK_SIZE];
	struct packer packer;
	assert(label.size > 0);
	assert(label.size <= LABEL_SIZE_MAX);
	if (engine_disk_short(shared, label.size))
		return STATUS_NO_SPACE;
	snprintf(name, sizeof(name), "%016llx.label", (unsigned long long)id);
	snprintf(temporary_name, sizeof(temporary_name), "%016llx.label.new", (unsigned long long)id);
	pack_init(&packer, check, sizeof(check));
	pack_u64(&packer, hash64(label));
	const struct bytes slices[] = { bytes_of(check, sizeof(check)), label };
	enum status status = replacement_begin(&replacement, shared->dir, name, temporary_name);
	if (status == STATUS_OK)
		status = replacement_commit(&replacement, slices, 2);
	disk_close(replacement.file);
	return status;
}

static enum status check(struct disk_file *file, struct buffer **label)
{
	uint64_t size = 0;
	uint8_t head[CHECK_SIZE];
	size_t got = 0;
	enum status status = disk_size(file, &size);
	if (status != STATUS_OK)
		return status;
	if (size <= CHECK_SIZE || size > CHECK_SIZE + LABEL_SIZE_MAX)
		return STATUS_CORRUPT;
	struct buffer *bytes = buffer_new((size_t)size - CHECK_SIZE);
	if (!bytes)
		return STATUS_NO_MEMORY;
	status = disk_read(file, 0, head, sizeof(head), &got);
	if (status == STATUS_OK && got == sizeof(head))
		status = disk_read(file, CHECK_SIZE, bytes->data, bytes->size, &got);
	struct unpacker unpacker;
	unpack_init(&unpacker, bytes_of(head, sizeof(head)));
	if (status == STATUS_OK && (got != bytes->size || unpack_u64(&unpacker) != hash64(buffer_bytes(bytes))))
		status = STATUS_CORRUPT;
	if (status == STATUS_OK)
		*label = bytes;
	else
		buffer_unref(bytes);
	return status;
}

enum status engine_label_read(struct engine_shared *shared, uint64_t id, struct buffer **label)
{
	char path[ENGINE_PATH_MAX];
	struct disk_file *file;
	*label = NULL;
	engine_path(shared, id, ".label", path);
	enum status status = disk_open(path, DISK_READ_ONLY, &file);
	if (status != STATUS_OK)
		return status;
	status = check(file, label);
	disk_close(file);
	return status;
}

/* Without its engine a label says nothing. The directory is synced by whoever goes on. */
enum status engine_label_remove(struct engine_shared *shared, uint64_t id)
{
	static const char *const names[] = { ".label", ".label.new" };
	for (unsigned i = 0; i < 2; i++) {
		char path[ENGINE_PATH_MAX];
		engine_path(shared, id, names[i], path);
		enum status status = disk_remove(path);
		if (status != STATUS_OK && status != STATUS_NOT_FOUND)
			return status;
	}
	return STATUS_OK;
}
