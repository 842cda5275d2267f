/* See salvage.h. */
#include "storage/salvage.h"

#include <string.h>

#include "base/io_error.h"
#include "storage/small_file.h"

enum { BLOCK_BYTES = 4096 };

bool status_is_damage(enum status status)
{
	return status == STATUS_CORRUPT || (status == STATUS_IO && !io_error_spares_file());
}

static enum status read_blocks(struct disk_file *file, struct salvaged *salvaged)
{
	struct buffer *bytes = salvaged->bytes;

	for (size_t at = 0, got; at < bytes->size; at += BLOCK_BYTES) {
		const size_t size = bytes->size - at < BLOCK_BYTES ? bytes->size - at : BLOCK_BYTES;

		memset(bytes->data + at, 0, size);
		const enum status status = disk_read(file, at, bytes->data + at, size, &got);
		if (status != STATUS_OK && !status_is_damage(status))
			return status;
		salvaged->unreadable |= status == STATUS_IO;
	}
	return STATUS_OK;
}

enum status salvage_read(const char *path, uint64_t max, struct salvaged *salvaged)
{
	struct disk_file *file;
	size_t got;
	enum status status = disk_open(path, DISK_READ_ONLY, &file);

	*salvaged = (struct salvaged){ 0 };
	if (status != STATUS_OK)
		return status;
	status = disk_size(file, &salvaged->file_size);
	if (status == STATUS_OK) {
		salvaged->bytes = buffer_new(salvaged->file_size < max ? salvaged->file_size : max);
		status = salvaged->bytes == NULL
				 ? STATUS_NO_MEMORY
				 : disk_read(file, 0, salvaged->bytes->data, salvaged->bytes->size, &got);
	}
	if (status == STATUS_OK)
		salvaged->bytes->size = got;
	else if (status == STATUS_IO && salvaged->bytes != NULL)
		status = read_blocks(file, salvaged);
	disk_close(file);
	if (status != STATUS_OK) {
		buffer_unref(salvaged->bytes);
		salvaged->bytes = NULL;
	}
	return status;
}

static enum status overwrite(const char *dir, const char *path, struct bytes content)
{
	struct disk_file *file;
	enum status status = disk_open(path, 0, &file);

	if (status != STATUS_OK)
		return status;
	status = disk_write(file, 0, &content, 1);
	if (status == STATUS_OK)
		status = disk_truncate(file, content.size);
	if (status == STATUS_OK)
		status = disk_sync(file);
	disk_close(file);
	return status == STATUS_OK ? disk_sync_dir(dir) : status;
}

/* A new file is safer than writing in place, which only a full disk forces. A failed write to newly allocated blocks
 * can leave their extent marked as unwritten, and writing the cached pages again need not clear that mark. */
enum status salvage_rewrite(const char *dir, const char *name, const char *temporary_name, struct bytes content)
{
	struct replacement replacement = { .remove_on_failure = true };
	enum status status = replacement_begin(&replacement, dir, name, temporary_name);

	if (status == STATUS_OK)
		status = replacement_commit(&replacement, &content, 1);
	disk_close(replacement.file);
	return status == STATUS_NO_SPACE ? overwrite(dir, replacement.path, content) : status;
}
