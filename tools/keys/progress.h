/* What a bulk command says on stderr while it runs: a progress line, and each bad row. */
#ifndef DOMICILE_TOOLS_KEYS_PROGRESS_H
#define DOMICILE_TOOLS_KEYS_PROGRESS_H

#include <jansson.h>

#include "tools/cli/command.h"

struct progress {
	const struct invocation *invocation;
	const char *unit; /* What is counted, such as "keys". */
	uint64_t started_ns, shown_ns;
	bool terminal; /* stderr is one. */
	bool on_line;  /* The terminal's cursor is behind a progress line. */
	uint64_t bad_rows;
	json_t *errors; /* The first 1,000 bad rows, for JSON output. */
};

void progress_start(struct progress *progress, const struct invocation *invocation, const char *unit);
void progress_show(struct progress *progress, uint64_t done); /* Cheap unless an update is due. */
void progress_clear(struct progress *progress);		      /* Before printing anything else. */
/* `line` is 0 if the source has no lines. */
void progress_bad_row(struct progress *progress, const char *source, uint64_t line, const char *reason);
/* `columns` maps names to lines, as from table_ignored_columns(). */
void progress_ignored_columns(struct progress *progress, const char *source, json_t *columns);
double progress_seconds(const struct progress *progress);
void progress_end(struct progress *progress);

bool prints_for_people(const struct invocation *invocation); /* The output is not JSON. */

#endif
