/* Applies SWEEP commands. Each one visits the next rows after a replicated cursor and deletes those that it selects, so
 * all replicas delete the same rows at the same index although the log names none. A step is applied in a batch of its
 * own, after its rows have been read on the block pool. Everything else runs on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_SWEEP_H
#define DOMICILE_SERVER_REPLICA_SWEEP_H

#include "storage/engine/engine.h"
#include "wire/command.h"

struct driver;
struct entry;
struct sweep;
struct sweep_page;
struct sweep_step;

struct sweeps {
	struct sweep *at; /* Replicated: one for each recent operation. */
	uint32_t count;
	struct sweep_page *page;  /* Read ahead for the next entry, or NULL. */
	uint64_t active_until_ns; /* Another step is expected before this time; 0 after a last one. */
};

bool driver_swept(const struct driver *driver, uint64_t operation, uint64_t phase_epoch);
/* A sweep is under way and has advanced recently. */
bool driver_is_sweeping(const struct driver *driver, uint64_t now_ns);
bool sweep_selects(const struct sweep_step *step, struct bytes key, const uint8_t hash_secret[16]);

/* For the driver's own files. */
bool sweeps_reading(const struct sweeps *sweeps); /* A job owns the page; nothing is applied meanwhile. */
bool sweep_is_entry(const struct entry *entry, struct bytes body);
/* `body` is the SWEEP that is applied next. Returns true if it has to wait for its rows. */
bool sweep_read_ahead(struct driver *driver, struct buffer *body);
/* *deleted is set if the step removed a row. An error is the engine's, or NO_MEMORY. */
enum status sweep_apply(
	struct driver *driver, struct engine_batch *batch, const struct command *command, bool *deleted) MUST;
/* Must be called for every user key that an entry deletes. */
void sweeps_note_deletion(struct sweeps *sweeps, struct engine_batch *batch, struct bytes key);
enum status sweeps_load(struct sweeps *sweeps, struct engine *engine) MUST;
void sweeps_free(struct sweeps *sweeps);

#endif
