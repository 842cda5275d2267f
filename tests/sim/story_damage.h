/* Damages one replica's engine, for scenarios. The node must be running. */
#ifndef DOMICILE_TESTS_SIM_STORY_DAMAGE_H
#define DOMICILE_TESTS_SIM_STORY_DAMAGE_H

#include "tests/sim/world.h"

void story_damage_engine(struct world *world, unsigned slot, uint64_t group, bool and_label);
void story_read_damage(struct world *world, unsigned slot, uint64_t group); /* The node finds the damage now. */

#endif
