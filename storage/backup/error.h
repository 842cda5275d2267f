/* The explanation of a failed backup operation, for administrators. It never holds a secret or a user's key. */
#ifndef DOMICILE_STORAGE_BACKUP_ERROR_H
#define DOMICILE_STORAGE_BACKUP_ERROR_H

#include "base/status.h"

enum { BACKUP_ERROR_MAX = 640 };

struct backup_error {
	char text[BACKUP_ERROR_MAX];
};

/* Sets the text and returns `status`. An argument may be the previous text. */
enum status backup_fail(struct backup_error *error, enum status status, const char *format, ...)
	__attribute__((format(printf, 3, 4)));

static inline enum status backup_no_memory(struct backup_error *error)
{
	backup_fail(error, STATUS_NO_MEMORY, "out of memory");
	return STATUS_NO_MEMORY;
}

#endif
