/* A topology file's reference to a file that holds a secret. */
#ifndef DOMICILE_CONFIG_SECRET_FILE_H
#define DOMICILE_CONFIG_SECRET_FILE_H

#include <stdint.h>

enum { SECRET_PATH_MAX = 200 }; /* Bytes, with the NUL. */

struct secret_file {
	char path[SECRET_PATH_MAX]; /* As written: absolute, or inside the prepared directory. "" if there is none. */
	uint32_t line, column;
};

#endif
