/* What a node knows of a subject's erasure. The request is a poll (request.h) whose `start.ns` is a random number that
 * the client repeats. Answering it erases nothing. Pure. */
#ifndef DOMICILE_POLICY_ERASURE_STATE_H
#define DOMICILE_POLICY_ERASURE_STATE_H

#include "policy/erasure/request.h"
#include "policy/map/backup.h"

#define ERASE_STATE_VERB "erase.state"

enum { ERASE_WAITS_MAX = 32, ERASE_WAIT_TEXT_MAX = 320 };

/* What an erasure must reach after it was requested, in order. */
enum erase_stage { ERASE_STAGE_DISKS, ERASE_STAGE_TARGETS, ERASE_STAGE_FEEDS, ERASE_STAGES };

/* Something that keeps an erasure from reaching a stage. */
struct erase_wait {
	uint8_t stage; /* enum erase_stage */
	/* Unix time. An erasure that ended earlier is not affected. The node cannot check that itself, because another
	 * home may be the one that knows when the subject was erased. */
	uint64_t since_us;
	char text[ERASE_WAIT_TEXT_MAX];
};

struct erase_target_state {
	uint64_t id;
	bool is_clear; /* A receipt would say that none of the target's backups holds the subject. */
};

struct erase_state {
	bool is_final;	    /* False while a replica is still being checked, so asking again may tell more. */
	bool has_gaps;	    /* A replica could not be checked, so it may know of an erasure. */
	uint64_t erased_us; /* Unix time of the subject's latest erasure in the node's replicas; 0 if it knows none. */
	/* Unix time of a record of its erasure, or 0. A subject that only backups had has no other trace. */
	uint64_t recorded_us;
	uint8_t wait_count;
	struct erase_wait waits[ERASE_WAITS_MAX]; /* Distinct. */
	/* Set only if the poll has `level5`, which asks for the targets that concern the node. */
	bool has_targets;
	uint8_t target_count;
	struct erase_target_state targets[BACKUP_TARGETS_MAX];
};

/* Adds a wait, unless the state has it. A full list keeps the strictest wait of each stage, so no stage is ever
 * reached for lack of room. */
void erase_state_add_wait(struct erase_state *state, const struct erase_wait *wait);
/* Whether a wait keeps the state's erasure from reaching its stage. */
static inline bool erase_wait_applies(const struct erase_state *state, const struct erase_wait *wait)
{
	return wait->since_us <= state->erased_us;
}
bool erase_state_has_reached(const struct erase_state *state, enum erase_stage stage);
/* Adds one node's finding. A target is clear only if every node that has it says so. */
void erase_state_add_target(struct erase_state *state, struct erase_target_state target);
/* False also if that is unknown. */
bool erase_state_target_is_clear(const struct erase_state *state, uint64_t id);

void erase_state_encode(const struct erase_state *state, struct packer *packer);
bool erase_state_decode(struct bytes bytes, struct erase_state *state) MUST;

#endif
