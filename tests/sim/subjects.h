/* The run of `sim --subjects`: clients create, write, move and erase subjects under faults, splits and merges.
 * See docs/internals/subjects.md. */
#ifndef DOMICILE_TESTS_SIM_SUBJECTS_H
#define DOMICILE_TESTS_SIM_SUBJECTS_H

#include "tests/sim/world.h"

/* Each has all that the one before has. */
enum subjects_mix { SUBJECTS_ALONE, SUBJECTS_AND_ALIASES, SUBJECTS_AND_EVERYTHING };

/* Returns the world after the run, with its failure if there was one. The caller frees it. */
struct world *subjects_run(uint64_t seed, enum subjects_mix mix, bool backups, bool verbose, uint64_t trace_group);

#endif
