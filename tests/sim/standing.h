/* Standing faults (--standing): one node or one jurisdiction stays down, silent, cut off, full, slow or locked while
 * the workload goes on. After the failover, every request whose policy keeps a majority of healthy copies must succeed
 * in about its usual time. No other fault is injected. Without the flag, nothing here changes a run. */
#ifndef DOMICILE_TESTS_SIM_STANDING_H
#define DOMICILE_TESTS_SIM_STANDING_H

#include "tests/sim/world.h"

struct policy;

extern bool standing_everywhere; /* --standing */

/* Chooses the seed's fault, and adjusts the knobs to it. */
void standing_begin(struct world *world);
/* The whole EU fails, and with it meta's quorum. */
bool standing_loses_eu(void);
void standing_place(struct policy *policy); /* In that case, stores the policy on the three nodes of the US. */

/* Gives the nodes what the fault needs. Call it on a cluster with policies, before the workload starts. */
void standing_prepare(struct world *world);
uint64_t standing_duration_ns(void); /* Of standing_play(). */
/* Measures the usual latency, injects the fault and lets it stand. Afterwards world_heal() ends it. */
void standing_play(struct world *world);
/* The node to ask for the map: `drawn`, unless that is sick. The library asks the node whose reply showed a newer one.
 */
unsigned standing_map_source(const struct world *world, unsigned drawn);

struct standing_request {
	unsigned region, kind; /* For the message: the client's region, and the workload's number for the operation. */
	uint64_t invoked_ns;
	unsigned restarts; /* How often a transaction began again, as it must when it meets another. */
	unsigned rivals;   /* Older transactions that committed on its keys meanwhile. It had to yield to them. */
	bool needs_eu;	   /* It uses a policy that is stored in the EU only. */
	bool answered;	   /* With success, "not found" or a conflict. */
	enum status status;
	const char *text;
};
/* Checks a request that has just ended. */
void standing_check(struct world *world, const struct standing_request *request);

#endif
