/* Lets a distant client win a hot key. Its conditional writes are stale by the time they reach the leader, for as long
 * as a nearer client keeps updating the key. Failed writes are in the log, so every replica can see who is starved and
 * make the others wait. At first only conditional writes wait. If the client loses to other writes, its turn becomes
 * exclusive, and every write waits. This only delays requests: safety does not depend on it. See
 * docs/internals/transactions.md.
 *
 * No clock or allocation. A zeroed struct is empty. */
#ifndef DOMICILE_SERVER_NODE_TXN_FAIRNESS_H
#define DOMICILE_SERVER_NODE_TXN_FAIRNESS_H

#include "wire/command.h"

enum { FAIRNESS_BUCKETS = 32, FAIRNESS_WAYS = 32 };

enum streak_state {
	STREAK_LOSING, /* It has no claim to a turn yet. */
	STREAK_STARVED,
	STREAK_SERVED, /* It was starved, and has won since. */
};

/* One client's conflicts on one key. A client is a library handle or a node's front ends, so it may have several
 * attempts in progress. */
struct losing_streak {
	uint64_t key_hash, client;
	uint64_t expected;	  /* The newest version that it has expected. */
	uint64_t newest;	  /* The key has had this version, so no lower one can match again. */
	bool exists;		  /* The key did when it was last seen. */
	uint64_t rank;		  /* The version since which it has been losing. The lowest goes first. */
	uint64_t eligible_ns;	  /* Its time as a loser counts from here. In the future after an unused turn. */
	uint64_t last_ns;	  /* Its last conflict or success. */
	uint64_t attempt_ns;	  /* The longest time between two of them: an estimate of one attempt. */
	uint64_t turn_began_ns;	  /* 0 unless it is first in line, or was until its turn ran out. */
	uint64_t blocks_until_ns; /* While it is starved, others wait for it until then. */
	uint64_t exclusive_ns;	  /* When its turn became exclusive; 0 if it has not. */
	uint64_t expires_ns;	  /* From then on the slot is free. */
	struct txn_id prepared;	  /* If `has_prepared`: its last transaction across shards that expects the key. */
	bool has_prepared;
	uint8_t state;	/* enum streak_state */
	uint8_t yields; /* Commits that others may still make before its next turn. */
	bool distant;	/* It has lost by more than a round trip within a data centre. */
	bool overtaken; /* A write that does not take turns has changed the key during the streak. */

	/* These are 0 unless the key's writes carry the leader's clock. */
	uint64_t sampled_version, sampled_us; /* A recent write and its clock. */
	uint64_t stale_version; /* The previous sample. A client that expects no later version is distant. */
};

struct fairness {
	bool all_clients;    /* The C library takes turns too, and not only front ends. Set by the owner. */
	uint64_t expires_ns; /* No streak lasts longer. */
	struct losing_streak streaks[FAIRNESS_BUCKETS][FAIRNESS_WAYS];
};

/* What applying a log entry has resulted in. */
struct fairness_result {
	enum status status;
	uint32_t part;	  /* CONFLICT: the expectation that failed. */
	uint64_t version; /* OK: of the write. CONFLICT: the key's current one, or 0. */
};

/* For each applied entry. */
void fairness_note(
	struct fairness *fairness, const struct command *command, struct fairness_result result, uint64_t now_ns);
/* Whether the command expects a key on which another client has been starved for longer than its own. It never waits if
 * it is certain to fail, or with less than 0.5 s of its timeout left. */
bool fairness_must_wait(
	const struct fairness *fairness, const struct command *command, uint32_t timeout_ms, uint64_t now_ns);
/* Whether a write without a step, which arrived at `since_ns`, is to be held back for an exclusive turn. Turns that
 * begin later do not count, so that the write cannot starve in its turn. */
bool fairness_holds(const struct fairness *fairness, const struct command *command, uint64_t since_ns, uint64_t now_ns);
/* The same for a PREPARE. It is refused instead, because the starved client may need its other pieces' keys. */
bool fairness_refuses_prepare(const struct fairness *fairness, const struct command *command, uint64_t now_ns);

#endif
