/* A checksummed file in the data directory that is read and replaced as a whole. Layout: 8 bytes of magic, a 32-bit
 * version, the content, and a 64-bit checksum of all three. Blocks; one thread at a time per file. */
#ifndef DOMICILE_STORAGE_SMALL_FILE_H
#define DOMICILE_STORAGE_SMALL_FILE_H

#include "base/buffer.h"
#include "base/status.h"

enum { SMALL_FILE_MAGIC_SIZE = 8 };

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

#endif
