/* An object store in a directory, for file:// targets. */
#ifndef DOMICILE_STORAGE_BACKUP_STORE_FILE_H
#define DOMICILE_STORAGE_BACKUP_STORE_FILE_H

#include "storage/backup/store.h"

/* `root` is an absolute path. Does no I/O. Writing the identity object creates the directory. Every other call fails
 * with CANNOT_CONNECT while that object is absent, so that an unmounted volume is not taken for an empty target. */
struct backup_store *backup_file_open(const char *root) MUST; /* NULL: out of memory. */

#endif
