/* Files in the data directory that are replaced as a whole: after a crash, the name has the old content or the new.
 * A new kind of file is a struct small_file, whose layout is 8 bytes of magic, a 32-bit version, the content, and a
 * 64-bit checksum of all three. Files with a layout of their own use struct replacement. Blocks; one thread at a time
 * per file. */
#ifndef DOMICILE_STORAGE_SMALL_FILE_H
#define DOMICILE_STORAGE_SMALL_FILE_H

#include "base/buffer.h"
#include "base/status.h"
#include "storage/disk.h"

enum { SMALL_FILE_MAGIC_SIZE = 8, SMALL_FILE_HEAD_SIZE = 12 /* The magic and the version. */ };

struct small_file {
	const char *name;
	const char *temporary_name; /* Written first, then renamed to `name`. */
	const char *magic;	    /* SMALL_FILE_MAGIC_SIZE characters. */
	uint32_t version;
};

/* Fails with NOT_FOUND, CORRUPT, or UNSUPPORTED if a newer version wrote the file. */
enum status small_file_load(const struct small_file *format, const char *dir, struct buffer **content) MUST;
/* Atomic, and durable on return. */
enum status small_file_store(const struct small_file *format, const char *dir, struct bytes content) MUST;

/* A file that is written under a temporary name. It starts zeroed, but for `remove_on_failure`. The caller ends it with
 * disk_close(file), whatever has failed. */
struct replacement {
	bool remove_on_failure; /* Give the space back if the content cannot be written, and not only at the next
				   attempt. */
	struct disk_file *file;
	const char *dir; /* Borrowed. */
	char path[DISK_PATH_MAX], temporary_path[DISK_PATH_MAX];
};

/* Creates the temporary file, in place of any that an earlier attempt left. */
enum status replacement_begin(
	struct replacement *replacement, const char *dir, const char *name, const char *temporary_name) MUST;
/* Writes the slices from offset 0 and gives the file its name. Atomic, and durable on return. The file stays open. */
enum status replacement_commit(struct replacement *replacement, const struct bytes *slices, size_t count) MUST;

/* "dir/name", or TOO_LARGE. */
enum status small_file_path(const char *dir, const char *name, char path[DISK_PATH_MAX]) MUST;

#endif
