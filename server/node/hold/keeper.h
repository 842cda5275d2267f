/* At each shard's leader: releases the holds whose end has come, runs the erasures that neither a hold nor
 * retention defers any more, and counts the rest. The hold rows are the only durable state. Runs on the event loop;
 * rows are read on the block pool. See docs/internals/holds.md. */
#ifndef DOMICILE_SERVER_NODE_HOLD_KEEPER_H
#define DOMICILE_SERVER_NODE_HOLD_KEEPER_H

#include <stdint.h>

struct hosted;

struct hold_counts {
	uint64_t subjects; /* That have a hold. */
	uint64_t erasures; /* That are deferred, or have not finished. */
};

/* As of the last pass over the shard's hold rows. Zero unless this replica leads. */
struct hold_counts hold_keeper_counts(const struct hosted *hosted);

#endif
