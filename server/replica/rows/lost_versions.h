/* The row in which a forced recovery records which versions it may have discarded. Any thread. */
#ifndef DOMICILE_SERVER_REPLICA_ROWS_LOST_VERSIONS_H
#define DOMICILE_SERVER_REPLICA_ROWS_LOST_VERSIONS_H

#include "storage/engine/engine.h"
#include "wire/check.h"

void lost_versions_put(struct engine_batch *batch, struct shard_loss loss);
/* Zero if there was no rebuild. Reads one row, and may block. */
struct shard_loss lost_versions_read(struct engine *engine);

#endif
