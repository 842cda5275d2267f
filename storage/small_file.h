/* Files in the data directory that are replaced as a whole: after a crash, the name has the old content or the new.
 * A new kind of file is a struct small_file, whose layout is 8 bytes of magic, a 32-bit version, the content, and a
 * 64-bit checksum of all three. Files with a layout of their own also end with a checksum, and use small_file_read()
 * and small_file_write().
 *
 * Between two stores, the temporary name holds a spare copy, which is read if the file is damaged. A store begins by
 * deleting that name, also in earlier releases, so the spare is never older than the file and keeps nothing that the
 * file has dropped. It is not synced, and a crash may leave it missing or torn. Blocks; any thread. */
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
/* Removes the file and its spare, without a sync. NOT_FOUND: there was no file. */
enum status small_file_remove(const struct small_file *format, const char *dir) MUST;

/* The whole file, with its head and checksum. */
struct small_file_image {
	struct buffer *bytes;	  /* The caller's reference. NULL after a failure. */
	bool intact;		  /* Otherwise `bytes` are the file's damaged ones. */
	bool from_spare;	  /* `bytes` and the next two are the spare's. */
	uint64_t inode, birth_ns; /* See disk_file_birth(). */
	enum status damage;	  /* CORRUPT or IO if the file itself is damaged; otherwise OK. */
};
/* Falls back to the spare, and then to correcting one flipped bit. NOT_FOUND also if there is a spare: an operator has
 * deleted the file, or its first store was cut short. Writes nothing. */
enum status small_file_read(const struct small_file *format, const char *dir, struct small_file_image *image) MUST;
/* The content of an image in the standard layout. Fails as small_file_load() does. */
enum status small_file_unwrap(const struct small_file *format, struct bytes whole, struct buffer **content) MUST;

/* Adapts the bytes to the file that they are about to be written to. */
typedef enum status small_file_bind_fn(struct disk_file *file, struct buffer *whole);
/* Atomic, and durable on return. `bind` may be NULL. */
enum status small_file_write(
	const struct small_file *format, const char *dir, struct buffer *whole, small_file_bind_fn *bind) MUST;

struct small_file_repair {
	enum status damage;	  /* As in the image. */
	enum status spare_damage; /* The same for the spare, if the file itself is intact. */
	bool lost;		  /* The content cannot be recovered. The files stay as they are. */
};
/* Rewrites a damaged file from what small_file_read() finds. With `renew_spare`, it also replaces a spare that is
 * missing or differs from the file, and removes one without a file. With `bind`, a missing file counts as damaged.
 * Needs only the names in `format`. */
enum status small_file_repair(const struct small_file *format, const char *dir, small_file_bind_fn *bind,
	bool renew_spare, struct small_file_repair *repair) MUST;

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
