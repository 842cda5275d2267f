/* tests/sim/scenarios.c: see tests/sim/scenarios.h. */
#include "tests/sim/scenarios.h"

#include <string.h>

#include "tests/sim/story_central.h"
#include "tests/sim/story_directory_outage.h"
#include "tests/sim/story_finalization.h"
#include "tests/sim/story_jurisdictions.h"
#include "tests/sim/story_locking.h"

static const struct stories *const themes[] = { &stories_faults, &stories_witness, &stories_moves, &stories_leads,
	&stories_latency, &stories_drains, &stories_ack, &stories_bindings, &stories_batches, &stories_ranges,
	&stories_erasure, &stories_lives, &stories_txns, &stories_authorities, &stories_watches, &stories_outside,
	&stories_gone, &stories_autopilot, &stories_accidents, &stories_copy_check, &stories_lost_quorum,
	&stories_snapshots, &stories_split, &stories_online, &stories_pause, &stories_receipts, &stories_records,
	&stories_backups, &stories_backup_intents, &stories_subjects, &stories_subject_requests,
	&stories_subject_outsiders, &stories_lost_subjects, &stories_reconcile, &stories_signed, &stories_restore_fence,
	&stories_disk_space, &stories_damage, &stories_feeds, &stories_locking, &stories_central,
	&stories_directory_outage, &stories_move_room, &stories_churn, &stories_erase_list, &stories_restore_homes,
	&stories_counters, &stories_succession, &stories_journal, &stories_overload, &stories_jurisdictions,
	&stories_finalization, &stories_holds };

const struct scenario *scenario_at(unsigned index)
{
	for (unsigned i = 0; i < sizeof(themes) / sizeof(themes[0]); i++) {
		if (index < themes[i]->count)
			return &themes[i]->at[index];
		index -= themes[i]->count;
	}
	return NULL;
}

const struct scenario *scenario_find(const char *name)
{
	const struct scenario *scenario;

	for (unsigned i = 0; (scenario = scenario_at(i)) != NULL; i++) {
		if (strcmp(scenario->name, name) == 0)
			return scenario;
	}
	return NULL;
}
