/* Copies values of any size between files and the cluster, in bounded memory. */
#ifndef DOMICILE_TOOLS_KEYS_VALUE_STREAM_H
#define DOMICILE_TOOLS_KEYS_VALUE_STREAM_H

#include <stdio.h>

#include "tools/cli/command.h"
#include "client/domicile.h"

struct value_source {
	FILE *file; /* NULL if the argument is the value itself. */
	const char *name;
};

/* These return an exit code, and have printed why unless it is EXIT_OK. */

/* Opens a VALUE argument if it is - or @FILE. */
int value_source_open(const struct invocation *invocation, const char *argument, struct value_source *source);
void value_source_close(struct value_source *source);
/* Takes over `upload`. *call is then its commit, or the call that failed, which is for the caller to report. */
int value_stream_put(
	const struct invocation *invocation, const struct value_source *source, dom_upload *upload, dom_call **call);
/* Writes the range that --offset and --length select to `path`, or to standard output if that is NULL. A file gets its
 * name only when it is complete. *call is the last read, which is for the caller to report if it failed. */
int value_stream_get(const struct invocation *invocation, dom_download *download, const char *path, dom_call **call);

#endif
