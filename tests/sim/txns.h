/* The transactions run: the workload of tests/lib/txn_workload.h on a small cluster, under faults, dying clients and
 * every kind of data movement. Runs are short, so that ten thousand take minutes. */
#ifndef DOMICILE_TESTS_SIM_TXNS_H
#define DOMICILE_TESTS_SIM_TXNS_H

#include "tests/sim/world.h"

/* Returns the finished world, which the caller frees. Without `backups`, the seed decides whether there are any. */
struct world *txns_run(uint64_t seed, bool backups, bool verbose, uint64_t trace_group);

#endif
