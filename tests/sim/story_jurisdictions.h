/* Scenarios in which a cluster spans three jurisdictions. */
#ifndef DOMICILE_TESTS_SIM_STORY_JURISDICTIONS_H
#define DOMICILE_TESTS_SIM_STORY_JURISDICTIONS_H

#include "tests/sim/story.h"

extern const struct stories stories_jurisdictions;

/* Without `three`, placement takes `ap` and `us` for one jurisdiction. Five regions then give meta five voters, where
 * three jurisdictions would give it three. */
void jurisdictions_begin_run(bool three);

#endif
