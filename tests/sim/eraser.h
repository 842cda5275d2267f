/* An administrator who changes and erases names. The product's receipt loop (client/erasure/purge_machine.h) polls the
 * nodes, and says when to delete again. The calls run the world until they are done. One run at a time. */
#ifndef DOMICILE_TESTS_SIM_ERASER_H
#define DOMICILE_TESTS_SIM_ERASER_H

#include "client/erasure/purge_machine.h"
#include "tests/sim/caller.h"

enum { ERASER_LIST_MAX = 32 };

struct eraser {
	struct caller *caller;
	/* A scenario may set these. */
	bool sends_no_query; /* As a client of the second release, whose polls do not say what to look for. */
	/* Sees each answer to a poll. */
	void (*answered)(struct world *world, unsigned slot, const struct erase_outcome *outcome);

	struct purge purge; /* The latest. */
	struct purge_options options;
	uint64_t policies[SUBJECT_HOMES_MAX];
	struct sim_call *polls[MAP_NODES_MAX];
	uint64_t wake_ns;
};

struct eraser *eraser_start(struct world *world, unsigned region);
void eraser_free(void); /* After world_free(), and before callers_free(). */

/* Repeats the request until it ends with OK or NOT_FOUND. Returns whether it was OK. */
bool eraser_insist(const struct operation_spec *spec);
void eraser_delete(struct bytes name); /* Deletes a key, or queues the erasure of a subject. */

/* Starts to poll, and drops the purge before it. The name must last until the next. */
void eraser_begin_purge(const struct purge_options *options);
/* The same for a deleted key or an erased subject, in every policy of its binding. */
void eraser_begin_purge_of(struct bytes name);
/* The same for all names at once, beside the purge above. Returns one eraser for each. They delete nothing again. */
const struct eraser *eraser_begin_list(const struct bytes names[], unsigned count);
/* True once every node has confirmed. False if the last round still finds the name, if that takes longer than `ms`, or
 * if the world has failed. Any other end of the erasure fails the world. */
bool eraser_await_purge(unsigned ms);
/* Waits for a complete receipt, and runs the whole erasure again after an incomplete one, as its message advises. The
 * world fails if the nodes take a minute, or if the name keeps coming back. */
void eraser_confirm(void);

#endif
