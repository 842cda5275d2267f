/* Reads and rewrites the files of a log that is opened after a crash or a disk fault. Blocks; any thread. */
#ifndef DOMICILE_STORAGE_SALVAGE_H
#define DOMICILE_STORAGE_SALVAGE_H

#include "base/buffer.h"
#include "base/status.h"

/* Whether the status of a read says that the file is damaged, and not that the process lacks a right or a resource. */
bool status_is_damage(enum status status);

/* A read error may pass. Only a file that this many hourly checks in a row could not read is replaced by its readable
 * blocks, so that searches for erased data and for uses of a key can finish. */
enum { SALVAGE_UNREADABLE_ROUNDS = 3 };

struct salvaged {
	struct buffer *bytes; /* The caller's reference. NULL after a failure. */
	uint64_t file_size;
	bool unreadable; /* The disk could not read some blocks, which are zeros in `bytes`. */
};
/* Reads at most `max` bytes from the start of a file. */
enum status salvage_read(const char *path, uint64_t max, struct salvaged *salvaged) MUST;

/* Makes `content`, which was read from the file, durable as its whole content. A sync would not: after a failed one,
 * Linux keeps the unwritten pages as clean. */
enum status salvage_rewrite(const char *dir, const char *name, const char *temporary_name, struct bytes content) MUST;

#endif
