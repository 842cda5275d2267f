/* Clients that compete for two keys in optimistic transactions, through the product's coordinator. They run next to a
 * scenario's usual load. Each commit that counts raises a counter by one, so the run fails if two of them wrote the
 * same number. One set at a time. */
#ifndef DOMICILE_TESTS_SIM_CONTENDERS_H
#define DOMICILE_TESTS_SIM_CONTENDERS_H

#include "tests/sim/world.h"

enum { CONTENDER_CLIENT = 8000, CONTENDERS_MAX = 16 }; /* Their numbers on the network start here. */

enum contender_kind {
	CONTENDER_COUNTS,     /* Expects both keys' versions, and writes both. */
	CONTENDER_NEVER_WINS, /* The same, but with expectations that are always out of date. */
	/* The second key is a lock that comes and goes, and nothing else protects the counter. A commit deletes the
	 * lock, and expects its version or its continued absence. */
	CONTENDER_WATCHES,
};

struct contender_tally {
	unsigned commits[WORLD_REGIONS_MAX], total;
	unsigned absences_held, absences_broken; /* Broken: the key was absent again when the commit failed. */
	uint64_t pause_max_ns;			 /* The longest time without a commit. */
};

/* `name` begins both keys. With `together` they are in one shard. */
void contenders_begin(struct world *world, const char *name, bool together);
void contenders_add(unsigned region, enum contender_kind kind, bool faulty);
/* Waits for the open calls, and frees the clients. */
struct contender_tally contenders_end(void);

/* For the world's callbacks (world_on_reply). */
void contenders_replied(unsigned number, const struct message *message);
void contenders_lost(unsigned number, unsigned slot, uint64_t undelivered);

#endif
