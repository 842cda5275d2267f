/* The thread that inserts applied rows into RocksDB's memtables. Without it, engine_apply() does that itself, which
 * takes milliseconds once in every few thousand rows. */
#ifndef DOMICILE_STORAGE_ENGINE_WRITER_H
#define DOMICILE_STORAGE_ENGINE_WRITER_H

#include "storage/engine/engine.h"

/* Call it before any engine is opened. engine_shared_close() stops the thread. */
enum status engine_writer_start(struct engine_shared *shared) MUST;

#endif
