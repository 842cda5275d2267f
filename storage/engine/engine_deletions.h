/* What an engine knows about its deleted rows, and the compactions that use it. */
#ifndef DOMICILE_STORAGE_ENGINE_DELETIONS_H
#define DOMICILE_STORAGE_ENGINE_DELETIONS_H

#include <stdbool.h>

#include "base/status.h"

struct engine;

/* Whether rows were deleted since the last compaction, as far as this process knows. */
bool engine_has_deletions(const struct engine *engine);

/* Takes the place of engine_compact_run(), and erases the same except for overwritten values of keys that were not
 * deleted. It reads and rewrites only the tables around deleted KEYS and ENDS, the feeds' rows and the MARKS. */
enum status engine_compact_deleted_run(struct engine *engine) MUST;
/* False if the engine is small, or was opened after its last compaction and so does not know what was deleted. */
bool engine_compact_deleted_is_cheaper(struct engine *engine);
/* From now on both compactions write tables of about a 32nd of the engine, so that the next erasure rewrites less. */
void engine_use_small_tables(struct engine *engine);

/* That compaction may add a level, which costs later reads and writes. True when it is time to merge it. */
bool engine_merge_due(const struct engine *engine);
enum status engine_merge_run(struct engine *engine) MUST; /* Takes the place of engine_compact_run(). */

#endif
