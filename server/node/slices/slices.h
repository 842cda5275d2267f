/* Shares the event loop between bulk work and everything else. Bulk work is a log entry or a read with at least
 * BULK_ROWS_MIN rows, or a costly verb. It runs at once while the current slice has room. Otherwise it waits for a
 * later iteration of the loop, in which the principals and shards that wait take turns. See
 * docs/internals/flow-control.md. */
#ifndef DOMICILE_SERVER_NODE_SLICES_H
#define DOMICILE_SERVER_NODE_SLICES_H

#include "server/node/verbs.h"

enum {
	SLICE_ROWS = 256, /* A slice ends with the entry or page that reaches this, which is never divided. */
	SLICES_MAX = 16,  /* In one iteration of the loop. */
};

void slices_charge(struct node *node, uint32_t rows); /* A read has read this many rows on the loop. */
/* Calls `serve` now, or with a copy of the call when its principal has a turn. It costs as much as so many rows. */
void slices_serve_verb(struct node *node, const struct verb_call *call, verb_request_fn *serve, uint32_t rows);

#endif
