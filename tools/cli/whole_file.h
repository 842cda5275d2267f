/* An output file that gets its name only once it is complete and on disk. It is readable by its owner alone. A device
 * or pipe is written directly. Only one may be open at a time, because a signal handler removes the partial file. */
#ifndef DOMICILE_TOOLS_TRANSFER_WHOLE_FILE_H
#define DOMICILE_TOOLS_TRANSFER_WHOLE_FILE_H

#include <stdio.h>

FILE *whole_file_open(const char *path); /* NULL with errno set if it fails. */
int whole_file_commit(FILE *file);	 /* Closes it. Returns 0, or an errno value after discarding it. */
void whole_file_discard(FILE *file);

#endif
