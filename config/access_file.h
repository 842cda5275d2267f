/* The access file of `domctl access plan` and `apply`: all grants, roles and rate limits, but no credentials.
 *
 *	enabled: true
 *	principals:
 *	  admin:ops: { role: admin }
 *	  client:shop@eu-west-1:
 *	    grants:
 *	      "orders/": [read, write] */
#ifndef DOMICILE_CONFIG_ACCESS_FILE_H
#define DOMICILE_CONFIG_ACCESS_FILE_H

#include <stdio.h>

#include "config/access_draft.h"
#include "config/errors.h"

struct access_file {
	struct access_draft draft;
	bool sets_enabled, sets_require_erase; /* Otherwise the cluster keeps its setting. */
};

/* False: `errors` says why, and there is nothing to free. After success it may hold warnings, and the caller frees the
 * draft. */
bool access_file_parse(
	const char *source, struct bytes text, struct access_file *file, struct config_errors *errors) MUST;
bool access_file_load(const char *path, struct access_file *file, struct config_errors *errors) MUST;
/* Writes a file that reads back as the same draft, without its credentials. */
void access_file_write(FILE *out, const struct access_draft *draft);

#endif
