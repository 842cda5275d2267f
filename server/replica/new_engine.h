/* The first files of a replica, which are on disk before it promises anything. new_engine_prepare() in group_driver.h
 * decides their content, so that writing them needs no driver. */
#ifndef DOMICILE_SERVER_REPLICA_NEW_ENGINE_H
#define DOMICILE_SERVER_REPLICA_NEW_ENGINE_H

#include "storage/engine/engine.h"

struct new_engine {
	struct engine_shared *engines;
	uint64_t group, replica;
	struct engine_batch *rows; /* These two are freed by the write. */
	struct buffer *label;
	enum status status;    /* Of the write. */
	struct engine *engine; /* Open if the write succeeded. */
};

/* Blocks, and may run on any thread. A failure leaves no file of its own behind. */
void new_engine_write(struct new_engine *files);
/* Both free everything. The first keeps what was written, for the next start to find; the second deletes it. */
void new_engine_close(struct new_engine *files);
void new_engine_discard(struct new_engine *files);

#endif
