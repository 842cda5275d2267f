/* tools/tar.h: files into one compressed archive (ustar, gzip), one after the other. */
#ifndef DOMICILE_TOOLS_TAR_H
#define DOMICILE_TOOLS_TAR_H

#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>

#include "base/bytes.h"

struct tar {
	FILE *file;
	const char *path; /* Borrowed. */
	void *out;	  /* gzFile */
	uint64_t at_s;	  /* that its files were made, since 1970 */
	bool failed;
};
bool tar_open(struct tar *tar, const char *path, uint64_t at_s);     /* false: errno says why */
void tar_add(struct tar *tar, const char *name, struct bytes bytes); /* the name has less than 100 bytes */
bool tar_close(struct tar *tar);				     /* false: not all could be written */

#endif
