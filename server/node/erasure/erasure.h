/* server/node/erasure/erasure.h: the promise of `erase_within`: bytes that are no copy any more are gone from this
 * node's disk in time. Two kinds:
 *
 *   a replica that left: its engine is unlinked and its log's segments are emptied at once; when that is done the files
 *   are searched for it, and only what was not found counts as erased;
 *   what was deleted or overwritten in a replica that stays: marked when half of the time is over, cleaned
 * (driver_erase, journal_erase) when three quarters are, so that followers have a quarter to get the log before it is
 * cut.
 *
 * What is owed outlives the process (storage/erasure/erasures.h). While it runs the clock that counts is the one of
 * leases. */
#ifndef DOMICILE_SERVER_ERASURE_H
#define DOMICILE_SERVER_ERASURE_H

#include "base/status.h"
#include "server/node/erasure/debt.h"
#include "server/node/erasure/reclaim.h"
#include "storage/erasure/erasures.h"

struct node;
struct hosted;
struct json_writer;

enum cleaning { CLEANING_IDLE = 0, CLEANING_MARKED, CLEANING_ENGINE, CLEANING_LOG_DONE, CLEANING_JOURNAL };

/* Of a replica that stays; in struct hosted. */
struct cleanliness {
	int64_t since_ns;  /* our clock, perhaps from before the start: what was deleted before is gone */
	uint32_t within_s; /* by which since_ns counts */
	int64_t marked_ns;
	int64_t feeds_ns;		    /* When it was last seen to have a feed; 0 if never. */
	uint64_t marked_index, clean_index; /* clean: nothing was applied since the last time */
	uint64_t found_index;		    /* the end of the log that an earlier process left; 0: none did */
	enum cleaning state;
	bool known, late; /* known: since_ns is set; late: said */
	bool newcomer;	  /* it is being filled, and may be with what others have deleted already */
	bool hurry;	  /* marked, and to be cleaned at once */
	bool asking;	  /* marked, and waits for what was in the log then to be applied */
	bool doubtful;	  /* what is being cleaned is not all that may have been deleted before the mark */

	bool tail_searched;	/* The entries up to found_index have been searched for a debt that was not stored. */
	bool on_demand;		/* Only a request has hurried the pass. */
	bool only_deleted;	/* The running pass may leave overwritten values, so it does not meet the deadline. */
	uint64_t deleted_index; /* What was deleted up to here has left the node's files; 0 before the first pass. */
	bool log_seen;		/* erasure/journal.c has considered flushing it for the next rewrite of the journal. */
	uint64_t log_flush_index; /* The index that such a flush covers; 0 if there was none. */

	bool reclaim_queued;   /* reclaim_run has seen that the engine is due. */
	bool merge_queued;     /* The same for engine_merge_due(). */
	bool reencrypt_queued; /* See reclaim_reencrypt. */
	bool reencrypted_last; /* Its last job of reclaim.c was of that kind. */
	struct erase_debt debt;
};

struct node_erasure {
	struct erasures owed;
	struct erasures_writer writer;
	struct pool_job storing; /* The periodic write of ERASURES. */
	struct reclaim reclaim;
	uint64_t next_ns;	    /* the next look; UINT64_MAX: none */
	uint64_t stored_ns;	    /* the file was written then */
	uint64_t mark;		    /* the journal's, for all in CLEANING_JOURNAL */
	uint64_t shortening_ns;	    /* When erasure/journal.c began to shorten the logs; 0 while it is not doing so. */
	bool dirty, checking;	    /* the file is to be written; a search is out */
	struct purge_search *ended; /* a search that has come back, not judged yet */
	bool awaits_journal;	    /* segments are on their way out: the next flush may have been the last */
	bool records_lost;	    /* ERASURES was corrupt at startup, so any replica may hold obsolete data. */
	uint64_t finished, late;    /* purges of replicas that left; promises not kept in time */
	uint64_t cleaned;	    /* times that a replica was cleaned */
	uint64_t last_us, last_ms;  /* the last purge that finished: when, and what it took */
};

/* Stores what was noted without the usual delay. If the disk is full, that is tried again later. */
void erasure_store(struct node *node);
/* Before `child` gets hard links to the files of `parent`: it takes over the deadline for what was deleted in them.
 * Returns false, and must be called again, if that could not be stored. */
bool erasure_inherit(struct node *node, struct hosted *child, struct hosted *parent) MUST;
void erasure_take_gone(struct node *node);  /* the ledger has removals that did not come by node_unhost */
bool erasure_owed(const struct node *node); /* replicas left, and are not known to be gone */
/* Cleans the replica up to the applied `index` now, which covers everything deleted before `before_ns`. Has no effect
 * while a pass is running; call it again until deleted_index has reached `index`. */
void erasure_hurry(struct node *node, struct hosted *hosted, uint64_t index, uint64_t before_ns);
void erasure_wake(struct node *node); /* Checks all erasures at the end of this event. */
struct erasure_numbers {
	uint64_t pending, late;	    /* replicas that left; promises that are not kept, of those that stay too */
	uint64_t oldest_s;	    /* since the first of them left */
	uint64_t oldest_deletion_s; /* since which something deleted may still be here */
};
void erasure_numbers(const struct node *node, struct erasure_numbers *numbers);
bool erasure_pending(const struct node *node, const struct erasure *erasure); /* of one that left */
void erasure_json(const struct node *node, struct json_writer *json);

#endif
