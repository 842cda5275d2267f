/* Scenarios in which an upgraded cluster converts what earlier levels left behind. */
#ifndef DOMICILE_TESTS_SIM_STORY_FINALIZATION_H
#define DOMICILE_TESTS_SIM_STORY_FINALIZATION_H

#include "tests/sim/story.h"

extern const struct stories stories_finalization;

#endif
