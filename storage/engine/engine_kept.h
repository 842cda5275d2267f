/* The files of a condemned engine (engine_scrub.h) stay in shards/<id>.differing/ when an install replaces it, because
 * the copies that outvoted it may be the wrong ones. Nothing opens them. An engine has at most one such kept copy, its
 * first, which survives restarts. engine_remove() deletes it, and so does engine_reencrypt_run() if one of its files is
 * under a key that is no longer in use for new files. Any thread. */
#ifndef DOMICILE_STORAGE_ENGINE_KEPT_H
#define DOMICILE_STORAGE_ENGINE_KEPT_H

#include "storage/engine/engine.h"

/* These do not block. A copy counts until its last file is gone. */
bool engine_has_kept_copy(const struct engine *engine);
bool engine_kept_exists(struct engine_shared *shared, uint64_t id);
uint64_t engine_kept_next(struct engine_shared *shared, uint64_t after); /* The lowest ID above `after`, or 0. */

/* Blocks. OK: the engine has no kept copy, and a crash brings none back. `reason` is for the log. */
enum status engine_kept_remove(struct engine_shared *shared, uint64_t id, const char *reason) MUST;

#endif
