/* Compares the rows of a range with what a transaction expects of them. Any thread; it may block on the disk. */
#ifndef DOMICILE_SERVER_REPLICA_ROWS_RANGE_ROWS_H
#define DOMICILE_SERVER_REPLICA_ROWS_RANGE_ROWS_H

#include "server/replica/rows/overlay.h"
#include "storage/engine/engine.h"
#include "wire/txn.h"

/* `part` is a valid range. The overlay's rows replace the engine's, and the result does not depend on which of the two
 * has a row. It reads at most one row more than a page of a scan has. OK: they match. CONFLICT: they differ. BUSY: it
 * would have to block, and `may_block` is false. */
enum status range_rows_compare(
	struct engine *engine, const struct overlay *overlay, const struct txn_part *part, bool may_block) MUST;

#endif
