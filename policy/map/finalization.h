/* The part of the cluster map that says how far the steps of a finalization have come (policy/upgrade/steps.h). Only
 * meta changes it, and it is not encoded below FEATURE_FINALIZATION_STEPS. Pure. */
#ifndef DOMICILE_POLICY_MAP_FINALIZATION_H
#define DOMICILE_POLICY_MAP_FINALIZATION_H

#include "base/codec.h"

/* The map stores these numbers, so only append. */
enum finalization_step {
	FINALIZATION_DONE,
	FINALIZATION_NODE_ERASURES,   /* Outbox rows and the lines of EXCLUSIONS become erasure records. */
	FINALIZATION_TARGET_ERASURES, /* So do the exclusions that had already left those two for a target. */
	FINALIZATION_STEPS,
};

struct finalization {
	uint8_t step;  /* enum finalization_step */
	uint64_t next; /* The step's units with a lower ID are done. 0 with FINALIZATION_DONE. */
};

void finalization_codec(struct codec codec, struct finalization *finalization);

#endif
