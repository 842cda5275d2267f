/* Scenarios of leader placement under a policy that says nothing about leaders. */
#ifndef DOMICILE_TESTS_SIM_STORY_CENTRAL_H
#define DOMICILE_TESTS_SIM_STORY_CENTRAL_H

#include "tests/sim/story.h"

extern const struct stories stories_central;

#endif
