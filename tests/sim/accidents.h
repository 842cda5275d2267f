/* Operator accidents: deleted files, a disk restored from an image, and a wrong wall clock. Each affects one node at a
 * time, so no acknowledged write may be lost and no version may be assigned from the wrong clock. */
#ifndef DOMICILE_TESTS_SIM_ACCIDENTS_H
#define DOMICILE_TESTS_SIM_ACCIDENTS_H

#include "tests/sim/world.h"

enum lost_files {
	LOST_JOURNAL,
	LOST_NEWEST_SEGMENT,
	LOST_ENGINES,
	LOST_PROGRESS,
	LOST_OLD_SEGMENT,
	ZEROED_JOURNAL_BLOCK,
	UNREADABLE_JOURNAL_BLOCK,
	LOST_FILES_KINDS
};

/* Starts the random accidents that the knobs ask for. They end when the world heals. */
void accidents_start(struct world *world);
void accidents_take_image(struct world *world, unsigned slot); /* Of a running node; replaces the previous image. */
/* These two kill the node and leave it down. */
void accidents_restore_image(struct world *world, unsigned slot);
void accidents_lose_files(struct world *world, unsigned slot, enum lost_files what);
/* No running node has a replica that is recovering, or would have after a restart. */
bool accidents_recovered(const struct world *world);
/* One of the last three kinds, to a random segment. The node is not stopped. */
void accidents_damage_journal(struct world *world, unsigned slot, enum lost_files what);
void accidents_fail_sync(struct world *world, unsigned slot, const char *part); /* See disk_model_drop_next_sync. */
bool accidents_journal_is_whole(const struct node *node);

#endif
