/* Scenarios in which a node loses a policy's encryption key. */
#ifndef DOMICILE_TESTS_SIM_STORY_LOCKING_H
#define DOMICILE_TESTS_SIM_STORY_LOCKING_H

#include "tests/sim/story.h"

extern const struct stories stories_locking;

#endif
