/* Why an engine has failed, and how to start again from a damaged one. Call from the engine's writer thread. */
#ifndef DOMICILE_STORAGE_ENGINE_DAMAGE_H
#define DOMICILE_STORAGE_ENGINE_DAMAGE_H

#include "storage/engine/engine.h"

enum engine_disk_error {
	ENGINE_NO_DISK_ERROR, /* The disk has reported none. It may still have returned wrong bytes. */
	ENGINE_READ_ERROR,    /* The engine counts as damaged. */
	ENGINE_WRITE_ERROR,   /* The engine has failed, but its last flush is intact. */
};
enum engine_disk_error engine_disk_error(const struct engine *engine);

/* Durably deletes the engine's files, but not its directory or label. The engine is damaged from then on, also after a
 * restart if it has a label. BUSY: an iterator, a flush or a compaction still uses it. The files of a
 * condemned engine are kept instead (engine_kept.h). */
enum status engine_discard(struct engine *engine) MUST;
/* Makes a discarded engine usable again: empty, and at position 0. */
enum status engine_recreate(struct engine *engine) MUST;

#endif
