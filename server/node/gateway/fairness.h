/* Lets a distant client win a hot key. Its conditional writes are stale by the time they reach the leader, for as long
 * as a nearer client keeps updating the key. Failed writes are in the log, so every replica can see who is starved and
 * make the others wait. At first only front ends' conditional writes wait. If a front end loses to others, its turn
 * becomes exclusive, and every write waits. This only delays requests: safety does not depend on it. See
 * docs/internals/scripts.md.
 *
 * No clock or allocation. A zeroed struct is empty. */
#ifndef DOMICILE_SERVER_NODE_GATEWAY_FAIRNESS_H
#define DOMICILE_SERVER_NODE_GATEWAY_FAIRNESS_H

#include "wire/command.h"

enum { FAIRNESS_BUCKETS = 64, FAIRNESS_WAYS = 16 };

/* One client's consecutive conflicts on one key. */
struct losing_streak {
	uint64_t key_hash, client;
	uint64_t expected; /* The version that its last write expected. */
	uint64_t first_ns, last_ns;
	uint64_t turn_ns;      /* How long it needs for one attempt, with a margin. */
	uint64_t expires_ns;   /* From then on the slot is free. */
	uint64_t exclusive_ns; /* When its turn became exclusive; 0 if it has not. */
	bool overtaken;	       /* A write that does not take turns has changed the key during the streak. */
	uint8_t turn_losses;   /* 0 unless it is starved; then 1 + the conflicts since. */
};

struct fairness {
	uint64_t expires_ns; /* No streak lasts longer. */
	struct losing_streak streaks[FAIRNESS_BUCKETS][FAIRNESS_WAYS];
};

/* For each applied entry. `part` is the expectation that failed, if `status` is CONFLICT. */
void fairness_note(
	struct fairness *fairness, const struct command *command, enum status status, uint32_t part, uint64_t now_ns);
/* Whether the command expects a key on which another client has been starved for longer than its own. */
bool fairness_must_wait(const struct fairness *fairness, const struct command *command, uint64_t now_ns);
/* Whether a write without a step, which arrived at `since_ns`, is to be held back for an exclusive turn. Turns that
 * begin later do not count, so that the write cannot starve in its turn. */
bool fairness_holds(const struct fairness *fairness, const struct command *command, uint64_t since_ns, uint64_t now_ns);
/* The same for a PREPARE. It is refused instead, because the starved client may need its other pieces' keys. */
bool fairness_refuses_prepare(const struct fairness *fairness, const struct command *command, uint64_t now_ns);

#endif
