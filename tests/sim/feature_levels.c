/* Replaces base/feature.c in the simulator, so that a run can limit all its nodes to feature level 1. */
#include "tests/sim/feature_levels.h"

#include "base/feature.h"

static struct feature_range levels = { FEATURE_OLDEST, FEATURE_NEWEST };
extern const struct feature_range feature_range_own __attribute__((alias("levels")));

void feature_levels_limit_to_first(void)
{
	levels.newest = FEATURE_FIRST;
}
