/* How shards agree on a transaction's outcome without its client: what each reports, and what a leader concludes from
 * the reports. Pure. Time decides only when to ask and to prevent, never the outcome. See
 * docs/internals/transactions.md. */
#ifndef DOMICILE_REPLICATION_TXN_OUTCOME_H
#define DOMICILE_REPLICATION_TXN_OUTCOME_H

#include "replication/txn/admission.h"

enum {
	TXN_RECOVER_MS = 2000, /* A transaction that has made no progress for so long is taken from its client. */
	/* So is one that has held locks for so long, because shards accept no later piece. */
	TXN_DURATION_MAX_MS = TXN_AGE_MAX_US / 1000,
	TXN_SILENT_MS = 1000, /* Recovery waits so long for all shards to answer before it asks any to prevent. */
};

/* A transaction's state in one shard. */
struct txn_standing {
	uint8_t outcome;   /* 0, TXN_COMMITTED or TXN_ABORTED. */
	uint32_t expected; /* Pieces that the participant list assigns to this shard; 0 for a reader. */
	uint32_t held;	   /* Pieces that are prepared and not resolved. */
	uint64_t version;  /* The commit version; until there is one, the highest version of a piece. */
	uint64_t start_us;
};

/* Whether a TXN_STEP_PREVENT aborts the transaction. */
bool txn_is_preventable(const struct txn_standing *standing);

/* What a replica knows besides the transaction's record. */
struct txn_reporter {
	const struct txn_admission *admission;
	uint64_t version_max; /* Of the last applied entry. */
	bool current;	      /* It has applied every committed entry. */
	uint64_t idle_ms;     /* Since it applied a piece of the transaction. */
};
/* Answers one item of a query. `standing` is NULL if the shard has no record. Every state but TXN_INCOMPLETE and
 * TXN_ARRIVING follows from committed entries and is final, so a replica that lags may answer too. */
struct txn_item txn_report(uint8_t query_kind, const struct txn_item *asked, const struct txn_standing *standing,
	const struct txn_reporter *reporter);

/* The last report of one participant; all zero before the first. */
struct txn_vote {
	uint8_t state; /* enum txn_state */
	uint64_t version;
};
void txn_vote_update(struct txn_vote *vote, const struct txn_item *answer);

enum txn_decision {
	TXN_DECIDE_ASK,	    /* Ask the participants that are not TXN_PREPARED. */
	TXN_DECIDE_PREVENT, /* The same, with TXN_QUERY_PREVENT. */
	TXN_DECIDE_COMMIT,
	TXN_DECIDE_ABORT,
};
struct txn_durations {
	uint64_t held_ms;   /* Since this shard prepared the first piece. */
	uint64_t asking_ms; /* Since the first query. */
};
/* Takes one vote for each participant. Sets *version for a commit. */
enum txn_decision txn_decide(
	const struct txn_vote *votes, uint32_t count, struct txn_durations durations, uint64_t *version);
/* Whether the record of a committed transaction may be dropped. */
bool txn_is_resolved_everywhere(const struct txn_vote *votes, uint32_t count);

#endif
