/* Makes files and directories outside a node's data directory survive a power cut. Blocks. Each function returns 0 or
 * an errno value.
 *
 * What cannot be synced is no error: a pipe, a terminal, a directory on a file system that has no directory sync, or a
 * directory that this user may not read. A failed sync must not be repeated, since the kernel may have dropped the data
 * and would then report success. */
#ifndef DOMICILE_BASE_DURABLE_H
#define DOMICILE_BASE_DURABLE_H

#include <stdio.h>
#include <sys/types.h>

#include "base/status.h"

#define DURABLE_STDOUT "/proc/self/fd/1" /* The path of standard output's file. */

/* Flushes the stream, and syncs its file and the name that `path` leads to. Also reports a write that failed earlier.
 * `path` is NULL if the name needs no sync, as for a file that durable_rename() will move. */
int durable_flush(FILE *file, const char *path) MUST;
int durable_close(FILE *file, const char *path) MUST;	   /* The same, and closes the stream in any case. */
int durable_rename(const char *from, const char *to) MUST; /* Within one directory. */

/* Creates the directory and those above it if they are missing. Also syncs the names of those that exist, since whoever
 * created them may not have done so. */
int durable_make_directory(const char *path, mode_t mode) MUST;
/* For a file that is reused, but whose writer may have been killed before its sync. A file that is missing, or that
 * this user may not read, is no error. */
int durable_adopt(const char *path) MUST;

#endif
