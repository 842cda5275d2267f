/* The run of `sim --subjects`: clients create, write, move and erase subjects under faults, splits and merges.
 * See docs/internals/subjects.md. */
#ifndef DOMICILE_TESTS_SIM_SUBJECTS_H
#define DOMICILE_TESTS_SIM_SUBJECTS_H

#include "tests/sim/world.h"

/* Returns the world after the run, with its failure if there was one. The caller frees it. */
struct world *subjects_run(uint64_t seed, bool backups, bool aliases, bool verbose, uint64_t trace_group);

#endif
