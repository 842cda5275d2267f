/* The downstream copy that an application builds from one feed. It survives its consumers, and checks every event
 * against feed_truth.h. A key's events may start again from an earlier one, but never skip one. */
#ifndef DOMICILE_TESTS_SIM_FEED_INDEX_H
#define DOMICILE_TESTS_SIM_FEED_INDEX_H

#include "policy/map/feed.h"
#include "tests/sim/feed_truth.h"

struct feed_index {
	struct world *world;
	struct feed_definition feed;
	/* truth_last() when the feed was requested, when its creation returned (UINT32_MAX until then), and when the
	 * marks were last checked. */
	uint32_t requested, created, marked;
	uint64_t mark; /* The highest so far. */
	struct indexed_name {
		uint32_t position; /* The change that was applied last. */
		bool stored;	   /* The final check has found the key in the store. */
		uint64_t version;  /* Of the value that the index holds; 0: none. */
	} names[TRUE_NAMES_MAX];
};

void feed_index_apply(struct feed_index *index, const struct consumed_event *event);
/* The consumer claims to have delivered all changes up to this one. */
void feed_index_check_caught_up(struct feed_index *index, uint32_t last);
/* Once all is acknowledged: no change is missing, and the index equals the store. */
void feed_index_check_final(struct feed_index *index);

#endif
