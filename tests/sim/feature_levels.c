/* Replaces base/feature.c in the simulator, so that a run can limit all its nodes to a lower feature level. */
#include "tests/sim/feature_levels.h"

#include "base/feature.h"

static struct feature_range levels = { FEATURE_OLDEST_OPERATED, FEATURE_NEWEST };
extern const struct feature_range feature_range_own __attribute__((alias("levels")));
static uint8_t newest = FEATURE_NEWEST; /* Of all runs. */

void feature_levels_limit_to_first(void)
{
	newest = FEATURE_FIRST;
}

void feature_levels_begin_run(unsigned level)
{
	levels.newest = level != 0 && level < newest ? (uint8_t)level : newest;
}
