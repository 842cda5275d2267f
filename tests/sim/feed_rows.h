/* Checks the rows that shards queue for feeds: where they lie, and whether they justify a loss. */
#ifndef DOMICILE_TESTS_SIM_FEED_ROWS_H
#define DOMICILE_TESTS_SIM_FEED_ROWS_H

#include "server/replica/group_driver.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/world.h"

void feed_rows_begin(void);
/* For each entry that may remove feed rows, while it is in the batch. So every row is seen, and each queue's peak. */
void feed_rows_observe(
	struct world *world, const struct driver *driver, const struct engine_batch *batch, uint64_t policy);
bool feed_rows_exceeded(uint64_t feed); /* Some shard has held more, or older, rows than it has to keep. */
/* Visits the rows with this prefix in every replica of every shard. The callback's `id` is the shard's policy. */
void feed_rows_scan(struct world *world, struct bytes prefix, engine_model_row_fn *fn, void *arg);
bool feed_rows_remain(struct world *world);
bool feed_rows_dropped(const struct world *world, uint64_t feed); /* Some replica has marked the feed as lost. */

#endif
