/* tests/sim/engine_model.h: what the simulator does to the modelled engines behind storage/engine.h. An engine is an
 * ordered table of rows; what engine_flush has not seen is lost by any crash, as with RocksDB without its log. */
#ifndef DOMICILE_TESTS_SIM_ENGINE_MODEL_H
#define DOMICILE_TESTS_SIM_ENGINE_MODEL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/bytes.h"
#include "base/prng.h"

/* All engines under this data directory lose what was not flushed, and calls through handles of before have no effect
 * any more (their owner is dead and is only being freed). */
void engine_model_crash(const char *dir);
/* Every row of every engine under dir, flushed or not; for canary searches. */
typedef void engine_model_row_fn(void *arg, uint64_t id, struct bytes key, struct bytes value);
void engine_model_rows(const char *dir, engine_model_row_fn *fn, void *arg);
/* The next two serve checkers. They cover ENGINE_SPACE_KEYS, and meet neither damage nor a cold cache. */
struct engine;
struct engine_batch;
/* The engine's rows with this prefix, then those that the batch puts, if it is not NULL. `id` is passed on. */
void engine_model_scan(const struct engine *engine, const struct engine_batch *batch, struct bytes prefix, uint64_t id,
	engine_model_row_fn *fn, void *arg);
/* The writes that were added to the batch since the last call. An absent row is empty. `fn` may be NULL. */
typedef void engine_model_write_fn(void *arg, struct bytes key, struct bytes before, struct bytes after);
void engine_model_new_writes(
	const struct engine *engine, struct engine_batch *batch, engine_model_write_fn *fn, void *arg);
/* Rows that are no row of this engine any more and lie in its files still, of those that did at the last mark. */
size_t engine_model_stale(const char *dir, uint64_t id, bool mark);
/* From now on engine_apply and engine_flush under dir fail with IO / NO_SPACE; 0: work again. */
void engine_model_fail(const char *dir, int status);
/* Something that was flushed of one engine under dir is not any more what was written: sooner or later a call meets it.
 * False: nothing is there. */
bool engine_model_damage(const char *dir, struct prng *prng);
void engine_model_damage_one(const char *dir, uint64_t id);
uint64_t engine_model_condemnations(void);		      /* Calls of engine_condemn() in this run. */
void engine_model_damage_label(const char *dir, uint64_t id); /* Until it is written again. */
void engine_model_meet_damage(struct engine *engine);	      /* As if all its files were read. */
bool engine_model_is_blank(const char *dir, uint64_t id);     /* No row of it is on the disk. */
bool engine_model_is_damaged(const char *dir, uint64_t id);
/* The engine's next flush runs out of space after it has begun. */
void engine_model_exhaust_flush(struct engine *engine);
/* While on, engine_get returns the rows of a damaged engine too. For checkers, which must not miss a change. */
void engine_model_inspect(bool on);
bool engine_model_damaged(void);			  /* some engine anywhere, found or not */
void engine_model_links_fail(const char *dir, bool fail); /* Whether checkpoints under dir fail from now on. */
/* From now on one read in so many finds nothing in the cache; 0: none. */
void engine_model_cold(unsigned one_in);
/* Nodes that start from now on flush an engine after so many bytes. */
void engine_model_write_buffer(uint64_t size);
/* Limits snapshot chunks to about `size` bytes, so that small shards need many; 0 removes the limit. */
void engine_model_chunk_size(size_t size);
enum install_step {
	INSTALL_NONE,
	INSTALL_BEGUN,
	INSTALL_WRITING,
	INSTALL_SEALED,
	INSTALL_DETACHED,
	INSTALL_SWAPPED,
	INSTALL_DISCARDED,
};
/* How far the snapshot that replica `id` is receiving has come. */
enum install_step engine_model_install_step(const char *dir, uint64_t id);
/* Replaces the engines under `to` with what is flushed under `from`. */
void engine_model_copy(const char *from, const char *to);
void engine_model_delete_except(const char *dir, uint64_t id); /* None may be open. */
void engine_model_reset(void);				       /* forget everything: a new run */

#endif
