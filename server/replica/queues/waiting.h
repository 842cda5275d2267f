/* server/replica/queues/waiting.h: who waits for what in a replica: proposals gathered in this turn, proposals that
 * have an index and wait to be applied, reads that wait for an index. Plain growing queues; they hold no memory when
 * empty. Their owners bound them. One thread. */
#ifndef DOMICILE_SERVER_GROUP_DRIVER_QUEUE_H
#define DOMICILE_SERVER_GROUP_DRIVER_QUEUE_H

#include "base/buffer.h"
#include "server/replica/queues/write_times.h"
#include "wire/message.h"

struct proposal {
	struct buffer *body; /* a reference */
	uint64_t token;
	uint64_t handed_ns;	      /* to the first leader; 0: not yet */
	uint64_t origin, origin_boot; /* At a leader: the replica and process that forwarded it, or 0. */
	unsigned forwarded;	      /* so many times before, to leaders that lead no more */
	bool doubtful;		      /* one of them may have put it into its log */
	bool leader_only;	      /* Not a client's write: refused, not forwarded, if leadership is lost first. */
};

/* Gathered, not yet given to the group. Two arrays in step, because the group wants the entries consecutive. */
struct proposals {
	struct entry *entries;
	struct proposal *about;
	size_t begin, end, capacity;
	uint64_t size; /* bytes of bodies */
};
/* Takes over the reference to the body, unless it fails. */
enum status proposals_push(
	struct proposals *proposals, const struct entry *entry, const struct proposal *proposal) MUST;
void proposals_pop(struct proposals *proposals, size_t count); /* from the front; drops the bodies */
void proposals_last_to_front(struct proposals *proposals);
void proposals_deinit(struct proposals *proposals);
static inline size_t proposals_count(const struct proposals *proposals)
{
	return proposals->end - proposals->begin;
}

/* In the log under (index, term); indexes rise. */
struct waiter {
	uint64_t index, term, token;
	bool doubtful;	  /* another copy of the entry may come later */
	bool leader_only; /* As in its proposal. False for a client's write. */
	struct write_times times;
};
struct waiters {
	struct waiter *at;
	size_t begin, end, capacity;
	size_t reached[WRITE_STAGES]; /* the first that has not come so far, or before begin */
};
enum status waiters_push(struct waiters *waiters, struct waiter waiter) MUST;
/* All entries up to index have come so far; each waiter is told once. */
void waiters_reach(struct waiters *waiters, enum write_stage stage, uint64_t index, uint64_t now_ns);
void waiters_deinit(struct waiters *waiters);
static inline size_t waiters_count(const struct waiters *waiters)
{
	return waiters->end - waiters->begin;
}
static inline struct waiter *waiters_first(struct waiters *waiters)
{
	return waiters->begin < waiters->end ? &waiters->at[waiters->begin] : NULL;
}
static inline struct waiter *waiters_last(struct waiters *waiters)
{
	return waiters->begin < waiters->end ? &waiters->at[waiters->end - 1] : NULL;
}
void waiters_pop_first(struct waiters *waiters);
void waiters_pop_last(struct waiters *waiters);

/* Sent to the leader, not yet seen in the own log; numbers rise. */
struct forward {
	uint64_t number, client, sequence, sent_ns, until_ns;
	struct entry entry;
	struct proposal proposal;
	bool duplicate; /* The leader has applied another copy, and will not log this one. */
};
struct forwards {
	struct forward *at;
	size_t duplicates; /* How many have `duplicate` set. */
	size_t begin, end, capacity;
	uint64_t size; /* bytes of bodies */
};
/* Takes over the reference to the body, unless it fails. */
enum status forwards_push(struct forwards *forwards, const struct forward *forward) MUST;
/* The first with that client and sequence, or with that number, which leaves, and its body with it. False: there is
 * none. */
bool forwards_take(struct forwards *forwards, uint64_t client, uint64_t sequence, struct forward *forward);
bool forwards_take_number(struct forwards *forwards, uint64_t number, struct forward *forward);
const struct forward *forwards_find(const struct forwards *forwards, uint64_t number); /* NULL: there is none. */
/* Sets `duplicate` in those whose numbers are among the `count` from `first` on. */
void forwards_mark_duplicates(struct forwards *forwards, uint64_t first, uint32_t count);
void forwards_deinit(struct forwards *forwards);
static inline size_t forwards_count(const struct forwards *forwards)
{
	return forwards->end - forwards->begin;
}

/* Reads by lease that wait until an index is applied. */
struct held {
	uint64_t index, token;
};
struct held_reads {
	struct held *at;
	size_t count, capacity;
};
enum status held_push(struct held_reads *held, struct held read) MUST;
void held_deinit(struct held_reads *held);

/* A list of tokens: the reads of one turn, which share one round. */
struct tokens {
	uint64_t *at;
	size_t count, capacity;
};
enum status tokens_push(struct tokens *tokens, uint64_t token) MUST;
void tokens_deinit(struct tokens *tokens);

/* Proposals refused before they were gathered: answered at the next turn. */
struct refusal {
	uint64_t token;
	enum status status;
};
struct refusals {
	struct refusal *at;
	size_t count, capacity;
};
enum status refusals_push(struct refusals *refusals, struct refusal refusal) MUST;
void refusals_deinit(struct refusals *refusals);

#endif
