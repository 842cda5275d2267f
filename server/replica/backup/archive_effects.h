/* Which log entries changed rows that a backup needs. The log cannot tell, because a command may have been a duplicate
 * or have failed a comparison. Two bits per entry, in memory and in the engine's marks, so that they survive restarts
 * and travel in snapshots. Each block of entries also has the lowest stamp of its transactions' commits. Runs on the
 * event loop. */
#ifndef DOMICILE_SERVER_REPLICA_ARCHIVE_EFFECTS_H
#define DOMICILE_SERVER_REPLICA_ARCHIVE_EFFECTS_H

#include "storage/engine/engine.h"

enum {
	ARCHIVE_ROWS = 1,  /* The command wrote or deleted the rows that it names. */
	ARCHIVE_CLAIM = 2, /* It wrote its guard's claim. */
};

struct archive_effects {
	struct effect_block *blocks; /* Ascending. Stretches of the log without effects have none. */
	uint32_t count, capacity;
	bool dirty; /* The last block is newer than its row. */
};

/* `index` is above all earlier ones. `commit_version` is UINT64_MAX unless the entry commits a piece of a transaction.
 * archive_effects_store() must follow before the batch is applied. */
enum status archive_effects_add(struct archive_effects *effects, struct engine_batch *batch, uint64_t index,
	unsigned effect, uint64_t commit_version) MUST;
void archive_effects_store(struct archive_effects *effects, struct engine_batch *batch);
unsigned archive_effects_at(const struct archive_effects *effects, uint64_t index);
/* The first entry above `index` that had an effect, or UINT64_MAX. */
uint64_t archive_effects_next(const struct archive_effects *effects, uint64_t index);
/* The same, but it skips blocks without a commit at or below `version`. */
uint64_t archive_effects_next_commit(const struct archive_effects *effects, uint64_t index, uint64_t version);

void archive_effects_drop(struct archive_effects *effects, struct engine_batch *batch, uint64_t upto);
bool archive_effects_full(const struct archive_effects *effects);
/* Returns the index up to which effects are no longer known. */
uint64_t archive_effects_drop_oldest(struct archive_effects *effects, struct engine_batch *batch);

enum status archive_effects_load(struct archive_effects *effects, struct engine *engine) MUST;
void archive_effects_free(struct archive_effects *effects);

#endif
