/* struct driver, which only the replica's core may see. Features use core.h. The core's files, by duty:
 *
 *   group_driver.c           lifetime; events in, effects out
 *   group_driver_start.c     joins the journal and the engine at startup
 *   group_driver_propose.c   the turn: gathers proposals and reads, gives them to the group, answers them
 *   group_driver_forward.c   writes that their origin hands to the leader
 *   group_driver_read.c      lease reads, and the age of the state
 *   group_driver_log.c       journal writes, the tail's bodies, outgoing appends, trimming
 *   group_driver_apply.c     turns a shard's committed commands into engine batches and outcomes
 *   group_driver_meta.c      turns meta's committed changes into the cluster map
 *   group_driver_state.c     the engine's rows that are not keys: membership, fences, sessions, marks
 *   group_driver_flush.c     flushes, and reopens the engine after a full disk
 *   group_driver_repair.c    fetches entries that the disk lost
 *   group_driver_reseed.c    asks for a snapshot in place of a damaged engine
 *   group_driver_label.c     what a replica must know of itself without its engine
 *   group_driver_replace.c   puts a new state in place
 *   core.c                   what features and the node may read */
#ifndef DOMICILE_SERVER_GROUP_DRIVER_INTERNAL_H
#define DOMICILE_SERVER_GROUP_DRIVER_INTERNAL_H

#include "base/buffer.h"
#include "server/replica/commit_stall.h"
#include "server/replica/divergence.h"
#include "server/replica/feature.h"
#include "server/replica/queues/tail.h"
#include "server/replica/queues/unapplied_keys.h"
#include "server/replica/replace.h"
#include "wire/codec.h"

enum {
	APPEND_BYTES_MAX = 4 << 20,  /* bodies in one append; at least one entry goes whatever its size */
	PROPOSE_BYTES_MAX = 1 << 20, /* bodies in one GROUP_PROPOSED, likewise */
	PROPOSE_ENTRIES_MAX = 1024,
	APPLY_BYTES_MAX = 1 << 19, /* bodies in one engine batch, likewise */
	APPLY_ENTRIES_MAX = 1024,
	KEEP_BYTES = 64 << 20,
	TRIM_ENTRIES = 1024,	/* the journal is told to forget in steps of at least so many */
	TRIM_BYTES = 16 << 20,	/* or of so many bytes */
	FLUSH_BYTES = 64 << 20, /* applied and not flushed: asks the engine to flush */
	FLUSH_ENTRIES = 20000,	/* so many are applied again after a crash */
	FLUSH_CHUNKS = 128,	/* or so many chunks of large values, which gain nothing from waiting */
	FLUSH_ROWS = 50000,	/* or so many rows: one transaction may write hundreds */
	JOURNAL_PENDING_BYTES =
		24 << 20, /* waiting for the disk: nothing more is taken (the journal refuses at 64 MiB) */
	FENCES_MAX =
		16384, /* one for each prefix that was bound away, or range split off: above the bindings there are */
	NODES_KNOWN_MAX = 2 * REPLICAS_MAX,
	APPEND_WINDOW = 16,
	META_CHECKPOINT_ENTRIES = 64,
	MEMBERSHIP_ROW_MAX = 1024, /* bytes of a packed membership, with room */
};

struct fence {
	uint64_t operation, map_epoch;
	bool exact, range; /* else of a prefix */
	uint64_t exact_hash[2];
	uint64_t hash_first, hash_last;
	struct buffer *prefix; /* NULL: the empty prefix, every key */
};

struct read_round {
	uint64_t request; /* 0: free */
	uint64_t index;
	uint64_t unmatched_term; /* Of the leader that gave the index; 0 once the log has its entries. */
	uint64_t asked_ns;
	bool ready; /* index is known */
	struct tokens tokens;
};

struct forwarded { /* by an origin: numbers that were taken or refused */
	uint64_t replica, boot, last;
	uint64_t taken; /* bit i: last - i was */
};

struct ticket_pair {
	uint64_t group, journal;
};

struct replica_at {
	uint64_t replica, node;
};
struct driver_refusal { /* of the step that has just been made */
	enum status status;
	uint64_t leader;
};
struct missing {
	uint64_t index, term;
};

struct flushing {
	struct pool_job job;  /* Started from the beginning of a flush until its result is taken. */
	bool no_space;	      /* said in the log */
	struct buffer *label; /* to be written with it; NULL: none */
	enum status label_ran;
	bool restore_due;  /* the engine takes no writes until it is reopened and what it lost is applied again */
	uint64_t retry_ns; /* not before; 0: at any time */
	uint64_t rows;	   /* applied since the last one that was due began */
	uint32_t chunks;   /* Those of them that are chunks, in units of LARGE_CHUNK_SIZE. */
};

struct damaged_peer {
	uint64_t replica, at_ns; /* when it last said that its engine is damaged; 0: never */
};
struct reseeding {
	bool running;	 /* the engine is damaged: nothing is applied, read or led */
	bool mended;	 /* it is replaced, and the group does not know yet */
	uint64_t ask_ns; /* next round */
	uint32_t rounds,
		all_damaged;	     /* made so far; the last ones in a row in which every other copy was damaged too */
	uint64_t candidate_until_ns; /* An intact copy that this log can bring up to date has asked for a vote. */
	uint32_t leaderless_rounds;
	uint32_t stranded_rounds;  /* Rounds in a row in which it led and had no successor. */
	member_set probed;	   /* In this round, by reseed_probes_instead(). */
	bool caretaker;		   /* It was allowed to campaign. If it leads, its owner sees no leader. */
	bool hurried;		   /* See driver_hurry_repair(). */
	struct membership *mapped; /* The map's replicas, if the group knows no membership; otherwise NULL. Owned. */
};

struct recovered {
	uint64_t term, vote;
	uint64_t base_index, base_term; /* of the last reset; 0: none */
	struct entry *entries;		/* first.., consecutive */
	uint64_t first;
	size_t count, capacity;
	struct membership *memberships; /* of the membership entries among them, in order */
	uint32_t membership_count;
	enum status status;
};

struct meta_memory;

struct driver {
	void *features[REPLICA_FEATURE_COUNT]; /* Their states, which follow this struct in its allocation. */
	struct driver_options options;
	const struct driver_owner *owner;
	struct group *group;
	struct engine *engine;
	bool started, failed;
	bool dismissing; /* It is about to close, and answers those who still wait. */
	bool stopped;	 /* `failed` was set by driver_stop(), and the engine may still be flushed. */
	bool stepping;	 /* within the effects of a step */
	bool leads;	 /* as of the last GROUP_ROLE */
	uint64_t leader; /* replica, likewise; 0: unknown */
	uint64_t now_ns;

	/* the log */
	struct tail tail;
	struct ticket_pair *tickets; /* writes not yet durable; ring, begin and end only rise */
	size_t tickets_begin, tickets_end, tickets_capacity;
	const struct message_append *incoming; /* of the step being made */
	uint32_t proposing, proposed_taken;    /* likewise */
	uint64_t version_floor;		       /* of what is proposed: above what was adopted, applied or not */
	uint64_t trimmed;		       /* the journal was told to forget up to here */
	struct recovered *recovered;	       /* between open and started */

	/* the applied state */
	uint64_t commit;	 /* applied <= commit */
	uint64_t degraded;	 /* what was committed up to here is perhaps on one copy and the witness only */
	uint64_t applied;	 /* engine_applied <= applied; less only for meta */
	uint64_t engine_applied; /* in the engine, flushed or not */
	uint64_t applied_term, version_max;
	uint64_t move_epoch;		      /* what moves keys by an older map is refused */
	uint64_t write_epoch;		      /* so is what writes them: a fence that kept it out is gone */
	uint64_t applied_size, applied_count; /* bodies and entries applied since the start: for their mean size */
	bool apply_stalled;		      /* the next entry is missing */
	bool awaits_slice;		      /* The owner's takes_slice() has put off an entry. */
	bool flush_due;			      /* a membership was applied */
	bool label_due;			      /* the label is not what it should be: with the next flush */
	struct flushing flush;
	uint64_t last_deletion; /* See driver_last_deletion(). */
	uint32_t jobs_running;	/* Jobs of driver_job_start() that have not ended. */
	struct reseeding reseed;
	struct damaged_peer damaged_peers[REPLICAS_MAX];
	struct membership membership; /* as of applied */
	struct fence *fences;	      /* sorted by operation */
	uint32_t fence_count;
	void *sessions_memory;
	struct session_table *sessions; /* NULL: meta */
	struct meta_memory *meta;

	/* who waits */
	struct proposals proposals;
	struct waiters waiters;
	struct refusals refusals;
	struct tokens reads_gathered;
	struct read_round rounds[GROUP_READS_MAX];
	bool rounds_await_entries; /* Spares each append a scan of `rounds` for an `unmatched_term`. */
	uint64_t read_request, change_request;
	struct driver_refusal refusal;
	struct forwards forwards;
	uint64_t leaderless_ns; /* since when no leader is known, last */
	struct commit_stall commit_stall;
	uint64_t spurned;	 /* leader that said it leads no more; 0: none */
	uint64_t forward_number; /* last one given out */
	struct forwarded forwarded[REPLICAS_MAX];
	uint32_t forwarded_next;

	/* reads by lease */
	struct held_reads held;
	struct unapplied_keys bulk_keys; /* Of large transactions, which would fill every one of the hold_slots. */
	uint64_t *hold_slots;		 /* made by the first such read */
	uint64_t hold_all;		 /* entries up to here hold every read */
	uint64_t fresh_ns;		 /* all that was acknowledged before this instant is applied; 0: never known */
	bool refresh_due;		 /* a round is wanted for that alone */
	bool installed;			 /* a snapshot was put in place since it was opened */

	/* who is where */
	struct replica_at known[NODES_KNOWN_MAX];
	uint32_t known_next;
	uint64_t watched[REPLICAS_MAX];
	unsigned watched_count;

	/* snapshots */
	uint64_t snapshot_wanted[REPLICAS_MAX];
	uint32_t snapshot_wanted_count;
	struct replacement *replacement; /* NULL unless the engine is being replaced. */
	uint64_t install_index;		 /* GROUP_INSTALL to carry out; index 0: none */

	/* repair */
	struct missing *missing; /* sorted by index */
	uint32_t missing_count, repair_tries;
	bool repairing; /* the group waits for group_repaired */
	uint64_t repair_deadline_ns;

	struct divergence divergence;
};

_Static_assert(offsetof(struct driver, features) == 0, "feature.h finds the states there");

/* core.c */
extern const struct replica_feature *const replica_features[REPLICA_FEATURE_COUNT];
struct driver *driver_allocate(void); /* Zeroed, with the features' states. NULL: out of memory. */

/* Calls a hook of struct replica_feature for every feature that has it. The second stops at the first error. */
#define FEATURES_RUN(hook, driver)                                                                                     \
	do {                                                                                                           \
		for (size_t id = 0; id < REPLICA_FEATURE_COUNT; id++)                                                  \
			if (replica_features[id]->hook != NULL)                                                        \
				replica_features[id]->hook(driver);                                                    \
	} while (0)
#define FEATURES_TRY(hook, driver)                                                                                     \
	({                                                                                                             \
		enum status tried = STATUS_OK;                                                                         \
		for (size_t id = 0; id < REPLICA_FEATURE_COUNT && tried == STATUS_OK; id++)                            \
			if (replica_features[id]->hook != NULL)                                                        \
				tried = replica_features[id]->hook(driver);                                            \
		tried;                                                                                                 \
	})

/* group_driver.c */
void driver_members_watch(struct driver *driver);

/* group_driver_propose.c */
void driver_round_ready(struct driver *driver, uint64_t request, uint64_t index, uint64_t term);
uint64_t driver_round_deadline(const struct driver *driver);
void driver_round_refused(struct driver *driver, uint64_t request, enum status status, uint64_t leader);
void driver_rounds_appended(struct driver *driver);
void driver_rounds_applied(struct driver *driver);
void driver_rounds_look_again(struct driver *driver);
void driver_waiters_lost(struct driver *driver, uint64_t first);
void driver_refuse_former_proposals(struct driver *driver); /* When this replica is elected. */
void driver_queues_end(struct driver *driver);
/* Before a COMMIT is proposed: its entry must get a version above the commit version. */
void driver_raise_for_commit(struct driver *driver, const struct command *command);

/* group_driver_forward.c */
void driver_forward_some(struct driver *driver, uint32_t count); /* of the gathered proposals, to the leader */
void driver_forward_seen(struct driver *driver, const struct entry *entry, struct bytes body);
void driver_forward_refused(struct driver *driver, const struct message *message);
/* Answers the forwards that the leader found to be duplicates, if this replica has applied their writes by now. */
void driver_answer_duplicates(struct driver *driver);
void driver_forwards_again(struct driver *driver);
void driver_forwards_lost(struct driver *driver);
bool driver_awaits_leader(const struct driver *driver);	  /* proposals wait for one to be known */
uint64_t driver_patience_ns(const struct driver *driver); /* when that ends; UINT64_MAX: nothing waits */
uint64_t driver_forward_deadline(const struct driver *driver);
void driver_forward_refuse(
	struct driver *driver, uint64_t to, uint64_t first, uint32_t count, enum status status, uint64_t leader);
uint64_t driver_forward_origin(const struct driver *driver, const struct entry *entry);
void driver_forwarded(struct driver *driver, const struct message *message, bool closed);

/* group_driver_read.c */
void driver_pending_note(
	struct driver *driver, const struct entry *entry, struct bytes body); /* it has come into the log */
void driver_pending_unknown(struct driver *driver, uint64_t upto);
void driver_held_applied(struct driver *driver);
void driver_held_look_again(struct driver *driver);
void driver_held_refuse(struct driver *driver); /* Ends every held read with QUORUM_UNAVAILABLE. */
void driver_read_end(struct driver *driver);
void driver_fresh(struct driver *driver, uint64_t asked_ns);

/* group_driver_log.c */
bool driver_journal_overloaded(const struct driver *driver);
bool driver_journal_busy(const struct driver *driver);
bool driver_append_busy(const struct driver *driver, const struct message_append *append);
uint64_t driver_trim_deadline(const struct driver *driver); /* When driver_log_trim() is needed without a turn. */
enum status driver_log_clear(struct driver *driver) MUST;
enum status driver_log_born(struct driver *driver) MUST;
void driver_log_own_entry(struct driver *driver, const struct entry *entry, const struct membership *membership);
void driver_log_write(struct driver *driver, const struct group_effect *effect);
uint64_t driver_log_durable(struct driver *driver, uint64_t journal_ticket);
void driver_log_tickets_free(struct driver *driver);
void driver_log_reset(struct driver *driver, uint64_t index, uint64_t term);
enum status driver_log_repair(struct driver *driver, const struct entry *entry, struct bytes body) MUST;
void driver_log_send_append(struct driver *driver, const struct message *message);
extern const struct group_links driver_links; /* Their argument is the driver. */
void driver_log_send_entries(struct driver *driver, struct message *message, struct message_append *append);
void driver_log_tail_trim(struct driver *driver);

/* group_driver_flush.c */
uint64_t driver_flush_deadline(const struct driver *driver);
void driver_announce_persisting(struct driver *driver); /* Calls the owner's `persisting`. */
void driver_flush_drop(struct driver *driver);		/* the driver ends */
/* Stops or resumes applying, flushing and erasing, as for an engine that awaits reopening. */
void driver_engine_suspend(struct driver *driver, bool suspend);

/* group_driver_start.c */
void driver_recovery_drop(struct driver *driver);

/* group_driver_apply.c */
bool driver_applicable(const struct driver *driver);
void driver_apply(struct driver *driver, struct node_time time);
/* What was applied up to there is applied to an engine that has lost it; nobody is told again. */
enum status driver_apply_again(struct driver *driver, uint64_t upto) MUST;
enum status driver_apply_membership(struct driver *driver, const struct entry *entry, struct bytes body) MUST;
void driver_answer(struct driver *driver, uint64_t index, uint64_t term, const struct driver_outcome *outcome);

/* group_driver_meta.c */
enum status meta_load(struct driver *driver) MUST;
void meta_apply_batch(struct driver *driver);
void meta_forget(struct driver *driver);

/* group_driver_state.c */
void state_put_secret(struct driver *driver, struct engine_batch *batch);
void state_put_mark(struct driver *driver, struct engine_batch *batch);
enum status state_load_birth(struct driver *driver) MUST;
void state_forget(struct driver *driver);

/* group_driver_repair.c */
enum status repair_add(struct driver *driver, uint64_t index, uint64_t term) MUST;
bool repair_awaits(const struct driver *driver, uint64_t index);
bool repair_awaits_upto(const struct driver *driver, uint64_t index);
void repair_cut(struct driver *driver, uint64_t from);
void repair_release(struct driver *driver, uint64_t upto);
void repair_settle(struct driver *driver);
void driver_repair_asked(struct driver *driver, const struct message *message, struct node_time time);
void driver_repair_received(struct driver *driver, const struct message *message, struct node_time time);

/* group_driver_reseed.c */
void reseed_notice(struct driver *driver);
enum status reseed_open(struct driver *driver, bool behind) MUST;
/* Durably deletes the damaged engine's files. BUSY or NO_SPACE: try again later. */
enum status reseed_discard_engine(struct driver *driver) MUST;
/* The same, and then starts an empty engine. `batch` gets its first rows. Until they are flushed, a restart finds the
 * engine damaged. */
enum status reseed_recreate_engine(struct driver *driver, struct engine_batch *batch) MUST;
void reseed_report_label(struct driver *driver); /* The label alone was damaged, and is being rewritten. */
void reseed_ended(struct driver *driver);
void reseed_settle(struct driver *driver);
uint64_t driver_reseed_deadline(const struct driver *driver);
void reseed_note_candidate(struct driver *driver, const struct message *vote);
void driver_reseed_asked(struct driver *driver, uint64_t replica, struct node_time time);

/* group_driver_label.c */
struct buffer *label_of(const struct driver *driver) MUST;
struct buffer *label_with_membership(const struct driver *driver, const struct membership *members) MUST;
void label_write(struct driver *driver);
bool label_exists(const struct driver *driver); /* Even if it is damaged. */
void label_check(struct driver *driver);
enum status label_load(struct driver *driver) MUST;

#endif
