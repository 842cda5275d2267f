/* An operator who runs domctl's recovery procedure against the simulated cluster, and checks while it runs that no
 * group is rebuilt before the survivors' promises to the lost nodes have ended. */
#ifndef DOMICILE_TESTS_SIM_OPERATOR_H
#define DOMICILE_TESTS_SIM_OPERATOR_H

#include "tests/sim/world.h"
#include "tools/recovery/check.h"

struct operator_orders {
	uint64_t scope;	  /* As for recovery_plan(). */
	uint64_t lost;	  /* Bits of the slots that the operator cannot reach. */
	unsigned crashes; /* This many attempts are interrupted at a random step, with a power cut of a survivor. */
	bool starts_empty;
	bool skips_repair; /* As if the command were interrupted before its last step. */
	/* Called between the plan and its first step. May be NULL. */
	void (*confirmed)(struct world *world, const struct operator_orders *orders);
};
/* Repeats the procedure until the scope has a quorum. Returns false after failing the run. */
bool operator_recover(struct world *world, const struct operator_orders *orders);
/* Runs the check, whose options the caller has set, and fails the run if that fails. The result lasts until the next
 * check or recovery, and the caller frees it. */
void operator_check(struct world *world, uint64_t lost, struct check *check);
/* The status of a plan that is not carried out. */
enum status operator_plan(struct world *world, const struct operator_orders *orders);
/* Drains and decommissions the fenced nodes, and joins empty ones in their places. */
void operator_replace_fenced(struct world *world);

#endif
