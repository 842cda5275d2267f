/* See story_jurisdictions.h. */
#include "tests/sim/story_jurisdictions.h"

#include <string.h>

#include "policy/map/change.h"
#include "policy/map/jurisdiction.h"

static bool has_three;

void jurisdictions_begin_run(bool three)
{
	has_three = three;
}

__typeof__(jurisdiction_id) real_jurisdiction_id __asm__("__real_jurisdiction_id");
__typeof__(jurisdiction_id) modelled_jurisdiction_id __asm__("__wrap_jurisdiction_id");

uint64_t modelled_jurisdiction_id(const char *place)
{
	return real_jurisdiction_id(!has_three && strncmp(place, "ap/", 3) == 0 ? "us" : place);
}

static void three_jurisdictions(struct world_knobs *knobs)
{
	story_five_regions(knobs);
	knobs->three_jurisdictions = true;
}

static bool is_in(const struct world *world, unsigned slot, const char *jurisdiction)
{
	return strncmp(world_places[world->nodes[slot].region], jurisdiction, strlen(jurisdiction)) == 0;
}

static void play_jurisdiction_lost(struct world *world)
{
	static const char *const jurisdictions[] = { "eu/", "us/", "ap/" };

	for (unsigned i = 0; i < JURISDICTIONS_NEEDED && world->failure[0] == '\0'; i++) {
		story_wait_ms(world, 10000);
		for (unsigned slot = 0; slot < world->node_count; slot++)
			if (is_in(world, slot, jurisdictions[i]))
				story_kill(world, slot, false);
		/* Only a quorum of meta takes these. */
		story_insist(world, CHANGE_AUTOPILOT_PAUSE, 0, true);
		story_insist(world, CHANGE_AUTOPILOT_PAUSE, 0, false);
		for (unsigned slot = 0; slot < world->node_count; slot++)
			story_start(world, slot);
	}
}

static const struct scenario scenarios[] = {
	{ "jurisdiction-lost", "each of three jurisdictions is down in turn, and meta keeps its quorum",
		three_jurisdictions, play_jurisdiction_lost },
};
const struct stories stories_jurisdictions = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
