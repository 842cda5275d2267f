/* Remembers why storage last returned STATUS_IO, so that running out of file descriptors is not reported as a disk
 * fault. It has no status of its own because statuses travel on the wire, where older nodes reject unknown ones.
 * Any thread may call these functions. */
#ifndef DOMICILE_BASE_IO_ERROR_H
#define DOMICILE_BASE_IO_ERROR_H

#include <stdbool.h>

#include "base/status.h"

/* Records an errno value as the cause of the latest I/O failure and returns STATUS_IO. */
enum status io_error_record(int error);
bool io_error_is_descriptor_limit(void); /* Of the latest I/O failure. */
/* Whether the latest I/O failure came from a descriptor limit or from the way to the storage, and not from a file. */
bool io_error_spares_file(void);
/* Like status_text(), but names the cause and the fix if STATUS_IO came from a descriptor limit. */
const char *io_error_text(enum status status);

#endif
