/* Notices by polling that a file was rewritten or replaced, also by swapping a symbolic link on its path. */
#ifndef DOMICILE_CLIENT_WATCHED_FILE_H
#define DOMICILE_CLIENT_WATCHED_FILE_H

#include <sys/stat.h>

#include "base/status.h"

struct watched_file { /* All zero: nothing is watched. */
	char *path;   /* Absolute, since the host may change its directory. Links are not resolved. */
	bool present; /* It was a regular file at the last poll. A pipe could not be read again without blocking. */
	struct stat seen;
};

/* Call these two before reading the file, so that no change is missed. */
bool watched_file_start(struct watched_file *file, const char *path) MUST; /* False: no memory. */
bool watched_file_changed(struct watched_file *file);			   /* Since the last poll. */
void watched_file_stop(struct watched_file *file);

#endif
