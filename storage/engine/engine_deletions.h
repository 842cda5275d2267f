/* For a node whose disk is full, where any compaction that frees space is worth its cost. */
#ifndef DOMICILE_STORAGE_ENGINE_DELETIONS_H
#define DOMICILE_STORAGE_ENGINE_DELETIONS_H

#include <stdbool.h>

struct engine;

/* Whether rows were deleted since the last compaction, as far as this process knows. */
bool engine_has_deletions(const struct engine *engine);

#endif
