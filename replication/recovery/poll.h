/* One round in which a replica that lost state asks the other voters for their terms and log ends. Whatever it voted
 * for or acknowledged, another voter asked it to, so the answers bound what it forgot (docs/internals/recovery.md).
 * Pure; the caller sends the messages. */
#ifndef DOMICILE_REPLICATION_RECOVERY_POLL_H
#define DOMICILE_REPLICATION_RECOVERY_POLL_H

#include "wire/message.h"

enum { POLL_ANSWERS_MAX = 4 * REPLICAS_MAX }; /* A round may pass through several outdated memberships. */

struct recovery_poll {
	uint64_t nonce;			    /* Answers must echo it. */
	uint64_t term;			    /* The highest term reported. */
	struct log_position floor;	    /* The most up-to-date log end reported. */
	struct log_position previous_floor; /* That of the round before; zero in the first. */
	/* Whom to ask: the membership of the most up-to-date log that has one. The replica's own may be outdated. */
	struct membership roster;
	struct log_position roster_from; /* The end of that log. */
	uint32_t answer_count;
	struct poll_answer {
		uint64_t replica;
		struct log_position last;
		bool recovering; /* That replica lost state too. */
		bool unchecked;	 /* That replica cannot tell yet whether it did, and must be asked again. */
	} answers[POLL_ANSWERS_MAX];
};

enum poll_result {
	POLL_WAITING,  /* Too few voters have answered, or no membership is known. */
	POLL_PARTIAL,  /* Enough to elect a leader have answered, but not all, or not conclusively. */
	POLL_COMPLETE, /* `term` and `floor` cover everything that the replica promised. */
	/* All answered, but the replicas that lost state could have committed entries alone, or with witnesses. */
	POLL_QUORUM_LOST,
};

void poll_begin(struct recovery_poll *poll, uint64_t nonce);
void poll_next_round(struct recovery_poll *poll);
/* The polling replica adds its own state as an answer too. A replica may answer more than once. */
void poll_add(struct recovery_poll *poll, uint64_t replica, uint64_t term, const struct message_recover_reply *reply);
bool poll_has_answer(const struct recovery_poll *poll, uint64_t replica); /* False for an unchecked one. */
enum poll_result poll_result(const struct recovery_poll *poll);
/* The most up-to-date log end among the voters that hold data. Only they can lead and supply entries. */
struct log_position poll_best_copy(const struct recovery_poll *poll);

#endif
