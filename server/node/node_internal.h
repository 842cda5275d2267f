/* server/node_internal.h: what the files of a node share: node.c (life, dispatch), gateway.c (clients), gateway_read.c
 * (their reads), gateway_changes.c (who follows keys), admin.c (administrators), outside.c (the map where meta's log
 * does not come), mover.c (what the map wants), rebind.c (keys whose binding changes), leading.c (where leads belong),
 * rtt.c (how far regions are), erasure.c (what must leave the disk), search.c (what is on it), residency.c (the doors).
 */
#ifndef DOMICILE_SERVER_NODE_INTERNAL_H
#define DOMICILE_SERVER_NODE_INTERNAL_H

#include "base/heap.h"
#include "base/list.h"
#include "policy/leading.h"
#include "replication/cluster_clock.h"
#include "server/node/access/gate.h"
#include "server/node/access_log/access_log.h"
#include "server/node/access/rate.h"
#include "server/node/backup/backup.h"
#include "server/node/backup/capture.h"
#include "server/node/health/disk_loss.h"
#include "server/node/health/fitness.h"
#include "server/node/health/probes.h"
#include "server/node/compliance/erase_demand.h"
#include "server/node/compliance/erasure.h"
#include "server/node/compliance/residency.h"
#include "server/replica/group_driver.h"
#include "server/node/control/map_feed.h"
#include "server/node/control/map_gate.h"
#include "server/node/gateway/subject_gateway.h"
#include "server/node/directory/subject_jobs.h"
#include "server/node/node.h"
#include "server/node/telemetry/lag.h"
#include "server/node/telemetry/node_counts.h"
#include "server/node/compliance/node_ledger.h"
#include "server/node/gateway/fairness.h"
#include "server/node/large/collector.h"
#include "server/node/large/sharing.h"
#include "server/node/placement/autopilot.h"
#include "server/node/placement/moves.h"
#include "server/node/placement/rtt.h"
#include "server/node/placement/split.h"
#include "server/node/recovery/fence.h"
#include "server/node/shard_call.h"
#include "server/node/telemetry/trace.h"
#include "server/node/txn/txn.h"
#include "storage/identity.h"

enum {
	PENDING_MAX = 65536,	 /* requests waiting for a group, all connections together */
	MOVER_PERIOD_MS = 250,	 /* while something is unsettled */
	MOVER_REST_US = 20,	 /* between runs, for each shard: many times what a look at it takes */
	TICK_MS = 5000,		 /* between looks at round trips and leads */
	LEADER_LAG_ENTRIES = 64, /* who lacks so many entries of the log may not vote or lead yet */
	FENCE_SCAN_ROWS = 4096,	 /* keys counted before a fence report says "at least so many" */
};

/* A step of moving keys from or to a shard that is led here (rebind.c); of no more use than to go on with it. */
struct rebind {
	uint64_t operation, term; /* 0: none */
	uint8_t phase;
	struct buffer *after; /* rows up to this key are dealt with; NULL: none */
	bool ended;	      /* all are */
	uint64_t counted;     /* FENCE: of them, what lies behind the fence */
	uint64_t sent_ns;     /* what is out: a batch, or a proposal; 0: nothing */
	uint64_t reported_ns;
	/* COPY: the batch that is out */
	uint64_t number;     /* 0: none */
	struct buffer *next; /* `after` and `ended` when it has arrived */
	bool last, refused;  /* refused: it is never taken there */
	bool records;	     /* the batch is of session records, */
	bool inherited;	     /* all of which are there */
	struct shard_call call;
	struct leader_hint hint;
};

/* A replica that this node hosts. */
struct hosted {
	struct driver *driver;
	uint64_t group, policy; /* policy 0: meta */
	struct heap_node timer;
	struct list turns;	 /* in node->turns or node->later while it needs one */
	struct list writing;	 /* in node->writing while it awaits the journal */
	uint32_t reading;	 /* jobs on threads that may block: it stays until they are done */
	bool queued, doomed;	 /* doomed: destroy at the end of the turn */
	bool gone;		 /* so is the shard */
	uint64_t named_epoch;	 /* of the last map that was seen to name the shard */
	uint64_t reported_index; /* membership index last reported to meta */
	uint64_t reported_ns;
	uint64_t transfer_ns; /* last hand-over asked */
	uint64_t fence_ns;
	uint64_t copies_index; /* of the membership that the next is of */
	uint32_t copies;       /* that a commit takes at least; 0: not computed yet */
	struct leading leading;
	struct split_progress split;
	struct lag_samples lag;
	struct load_counter load;
	struct cleanliness clean;
	struct erase_demand demand;
	struct rebind rebind;
	struct move_task *move_tasks;	       /* Linked by their `next`. */
	struct shard_capture *capture;	       /* NULL unless it is led here and has backup streams. */
	struct collector *collector;	       /* NULL unless the shard has had an upload of a large value. */
	struct subject_runner *subject_runner; /* NULL unless it has led a home of subjects. */
	struct check_session *checks;	       /* Of `domctl cluster check`, linked by their `next`. */
	uint64_t estimated_ns;		       /* when the next was; 0: never */
	struct latency_estimate estimate;      /* for clients in our region */
	uint64_t leader_seen;		       /* node */
	bool follows;			       /* it is led here, and its leader goes where the writers are */
	struct snapshot_told snapshots;	       /* in the ledger */
	struct keys_told keys;		       /* likewise */
	uint64_t no_subjects_epoch;	       /* The map of this epoch has no subject binding that uses the policy. */
	struct list awaiting;		       /* pending: who waits for changes of its keys */
	/* residency_evacuates, as judged by this map and membership */
	uint64_t evacuates_epoch, evacuates_index, evacuates_term;
	bool evacuates;
};

enum pending_kind {
	PENDING_FREE = 0,
	PENDING_WRITE,
	PENDING_READ,
	PENDING_SCAN,
	PENDING_CHANGES,
	PENDING_CHANGE,
	PENDING_JOIN,
	PENDING_ADOPT,	      /* `connection` is a node, `group` the shard that it leads, `request` its number */
	PENDING_SUBJECT_STEP, /* As PENDING_ADOPT. `status` is the answer if the command succeeds. */
	PENDING_COLLECTION,   /* Deletes chunks of a large value. */
	PENDING_REPAIR,	      /* `request` is a check's ticket, and `limit` the repair's position in its request. */
	PENDING_INTERNAL
};
/* By what a read is known to be as fresh as it must be, when it is answered. */
enum read_by {
	READ_BY_ROUND = 0, /* ReadIndex was asked after it arrived */
	READ_BY_LEASE,	   /* our own, checked after the value was read */
	READ_BY_AGE,	   /* how old the state is at most is known, and told */
};
struct pending {
	enum pending_kind kind;
	uint32_t generation, next_free;
	uint64_t connection, request, group;
	uint64_t policy;
	uint64_t paced_operation; /* ADOPT: see copy_acks_operation. */
	bool gateway;		  /* the asker is a node */
	struct list awaiting;	  /* CHANGES: in the replica's, while it waits */
	struct buffer *key;	  /* GET: the key; SCAN, CHANGES: the prefix */
	struct buffer *after;
	uint32_t limit;
	uint64_t session_index;
	uint64_t map_epoch;	/* the asker's */
	uint64_t judged_epoch;	/* of the newest map by which the key was found to live here */
	uint64_t allowed_epoch; /* of our map that let this reader in */
	uint64_t arrived_ns;	/* our clock */
	struct trace_context trace;
	uint64_t read_ns;  /* when its lease was looked at behind the read; 0: by a lease it was not read */
	uint64_t fresh_ns; /* READ_BY_AGE: what the state was known to be, before it was read */
	uint32_t staleness_max_ms;
	uint64_t held_ns;	 /* since when it waits for a write of its key; 0: it does not */
	uint8_t level;		 /* enum read_level */
	uint8_t by;		 /* enum read_by */
	uint8_t operation, path; /* of a client's; enum operation, enum count_path */
	uint8_t status;		 /* once it is answered */
	struct phases phases;
	struct pending_subject subject;
	struct pending_txn txn;
	struct logged_request *logged; /* NULL unless the policy has an access log. */
	bool erases;		       /* A scan for an erasure. */
	bool yields;		       /* A chunk, whose reply asks the transfer to yield to other traffic. */
	uint64_t restore_version;      /* As in the request. */
	uint64_t restore_ticket;       /* As in the request. */
	bool answered;
	struct place place; /* of the asker; judged again when the answer leaves. Last: only its text is ever touched */
	struct dom_actor actor; /* Of a client's request. Like `place`, it is not zeroed on release. */
};

/* Whom residency_reader said yes to: what the same asks again by the same map needs no second judgement. */
struct let_in {
	uint64_t map_epoch, policy; /* 0: nobody */
	bool gateway;
	struct place place;
};

/* outside.c */
enum { OUTSIDE_QUESTIONS = 32 }; /* an answer to one of the last so many is taken */
struct outside {
	bool is;			  /* by the map in force this node is no member of meta */
	bool keeping;			  /* a newer map is being written */
	bool needs_full;		  /* A delta did not apply, so the next request is for the full map. */
	uint32_t turn;			  /* who is asked next */
	uint64_t next_ns;		  /* when */
	uint64_t asked_ns;		  /* the last time */
	uint64_t asked;			  /* number of the last question */
	uint64_t whom[OUTSIDE_QUESTIONS]; /* the last ones went to these nodes, each at its number */
	uint64_t silent_ns;		  /* since when nobody has answered; 0: somebody did after the last question */
	uint64_t leader;		  /* the node that leads meta, as somebody said at leader_ns */
	uint64_t leader_ns;
	uint64_t head_sequence, head_us; /* of our ledger, as somebody said that meta keeps it */
	uint64_t unheard_ns; /* since when others hear a leader of meta, and our replica does not; 0: it does */
	uint64_t kept_epoch; /* of the map in MAP; 0: none */
	/* At meta's leader: who outside is gone, and may not have heard of it. */
	uint64_t gone;	  /* a hash of their ids; 0: nobody is */
	uint64_t gone_ns; /* since when it is these */
};

struct node {
	struct node_options options;
	struct node_io io;
	struct driver_owner owner;
	char data[512], cluster_name[CLUSTER_NAME_MAX];
	struct identity identity;
	struct identity_lock *lock;
	struct change init_change; /* waits for meta's first leader, which is this node */
	uint64_t init_connection, init_request;
	bool init_pending;
	bool running; /* admitted: journal, engines, meta's replica exist */
	uint64_t boot;
	struct journal *journal;
	struct engine_shared *engines;
	struct node_ledger *ledger; /* NULL: not running */
	struct buffer *certificate; /* our own, DER; NULL: none */
	struct liveness *liveness;
	struct liveness_effects *liveness_out;
	struct cluster_map *map; /* changed by meta's replica */
	struct cluster_map
		*bootstrap_map; /* from the answer to JOIN, or to outside.c; used until meta's replica has caught up */
	bool bootstrap;
	struct cluster_map *directory_map; /* newer than the map in force: whom we listen to, no more */
	bool directory;
	uint64_t stranger_ns; /* since when somebody knocks whom the directory does not name; 0: nobody does */
	struct outside outside;
	struct place region; /* ours */
	struct site site;    /* our own place with its region's tags */

	struct hosted **table; /* open addressing by group */
	size_t table_size, hosted_count;
	struct heap timers;
	struct heap_node **timer_nodes;
	struct list turns, later; /* of hosted: want a turn; want another one, when the loop has come round */
	struct list writing;	  /* of hosted: a flush is nothing to the others, which may be thousands */
	size_t gathered;	  /* bytes of keys and values that clients sent since the last turn */
	bool turn_due;		  /* A peer message has left its turn to node_gathered(). */
	struct group_effects *effects;
	struct codec_scratch *scratch;
	struct hosted *meta;

	struct pending *pending;
	uint32_t pending_free, pending_used, pending_count; /* used: slots that were ever taken */
	uint32_t awaiting_count;			    /* of them, who waits for changes */

	struct node_time time; /* of the event being handled */
	int64_t wall_ahead_us; /* of its two clocks the one before the other, when timers were last set by both */
	bool mover_wanted, resigning, failed;
	uint64_t addresses_ns; /* last told to meta */
	uint64_t issuer_ns;    /* likewise: whose key signed our certificate */
	uint64_t features_ns;  /* likewise: which feature levels we speak */
	bool addresses_agreed; /* the map has said what is configured here, since this start */
	uint64_t mover_ns;     /* next run; UINT64_MAX: nothing unsettled */
	uint64_t mover_ran_ns; /* last run */
	uint64_t blocked_ns;   /* for so long making and removing replicas has held the loop since its last rest */
	uint64_t rested_ns;    /* when it will have had its rest */
	uint64_t tick_ns;
	bool leads_move; /* a lead here may have to go elsewhere without anything else changing: the tick looks */
	struct rtt_rows *rtt;
	uint64_t map_epoch_seen;
	uint64_t switches, switched_ns; /* when the map last said that keys live elsewhere; map_switches */
	uint64_t switched_epoch;	/* which map that was */
	uint64_t operation_seen;	/* the newest of the map; 0: none yet */
	uint64_t adopt_number;		/* of the last batch of keys sent */
	struct map_feed map_feed;
	struct map_gate gate;
	uint64_t probe_ns; /* Next check of a disk that is short of space; UINT64_MAX: it is not. */
	bool disk_full;	   /* said in the log */
	struct disk_space *disk_space;
	struct residency_counters residency;
	struct let_in let_in[2]; /* the last reader, the last writer */
	struct node_erasure erasure;
	bool searching;	    /* a slice of a search of the disk is out */
	uint64_t search_ns; /* no other one before */
	uint64_t requests, replies, dropped;
	struct node_counts counts;
	struct snapshot_totals snapshots;
	struct slow_log slow;
	struct spans spans;
	struct cluster_clock clock; /* Turns the system clock into time.wall_us. */
	struct fitness fitness;
	struct node_fence fence;
	struct autopilot autopilot;
	struct node_rate rate;
	struct node_access access;
	struct disk_loss *disk_loss; /* NULL until the node is admitted. */
	struct probes *probes;	     /* NULL until the node is admitted. */
	struct node_conditions conditions;
	struct moves moves;
	struct subject_jobs subject_jobs;
	struct node_txns txns;
	struct collectors collectors;
	struct sharing sharing;
	struct fairness fairness;
	struct access_logs *access_logs; /* NULL until the node is admitted. */
	struct node_backup *backup;	 /* NULL until the node is admitted. */
};

/* node.c */
void node_enter(struct node *node, struct node_time time); /* the begin of every entry point */
void node_turn(struct node *node);			   /* and its end */
void node_peer_changed(struct node *node, uint64_t peer);  /* Its health did: the groups shared with it take a step. */
/* The time of the current event on a wall clock with one of the offsets in node->clock. */
static inline uint64_t node_wall_us(const struct node *node, int64_t offset_us)
{
	return node->time.now_ns / 1000 + (uint64_t)offset_us;
}
void node_map_noticed(struct node *node);
void node_journal_judged(struct node *node);
const struct cluster_map *node_map_in_force(const struct node *node);
struct bytes node_map_bytes(struct node *node); /* encoded, cached by epoch */

/* node_open.c */
enum status node_begin(struct node *node, const char **why) MUST; /* opens journal, engines, replicas */

/* node_hosted.c */
extern const struct driver_owner hosted_callbacks; /* their arg is the node */
bool hosted_grow(struct node *node) MUST;	   /* room for more replicas; false: no memory */
struct hosted *hosted_add(
	struct node *node, uint64_t group, uint64_t policy, struct driver *driver); /* NULL: no memory */
void hosted_free(struct hosted *hosted);					    /* Its driver is already closed. */
void hosted_options(struct node *node, uint64_t group, uint64_t replica, struct driver_options *options);
struct hosted *node_hosted(const struct node *node, uint64_t group);
enum status node_host(struct node *node, uint64_t group, uint64_t replica, bool witness, uint64_t policy,
	const struct membership *birth) MUST;
/* Recovering, and expected to finish: no leader feeds a removed replica, or meta's on a node outside meta. */
bool hosted_recovering(const struct node *node, const struct hosted *hosted);
bool node_may_block(const struct node *node); /* false: the loop wants a rest from making and removing replicas */
void node_unhost(struct node *node, struct hosted *hosted);
void node_touch(struct node *node, struct hosted *hosted); /* after any call of its driver */

/* node_pending.c */
struct pending *pending_take(struct node *node, enum pending_kind kind, uint64_t *token); /* NULL: full */
struct pending *pending_find(struct node *node, uint64_t token);
void pending_release(struct node *node, struct pending *pending);
static inline void pending_answered(struct pending *pending, enum status status) /* it is counted when it is released */
{
	pending->status = (uint8_t)status;
	pending->answered = true;
}

/* gateway.c */
bool gateway_keys_fit(const struct cluster_map *map, const struct map_shard *shard, const struct message_request *ask);
void gateway_request(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message);
void gateway_proposed(struct node *node, struct hosted *hosted, uint64_t token, const struct driver_outcome *outcome);
void gateway_reply_begin(const struct node *node, struct message *reply, uint64_t request, enum status status);
void gateway_busy(struct node *node, uint64_t connection, uint64_t request, enum busy reason, const char *detail);
void gateway_not_leader(struct node *node, uint64_t connection, uint64_t request, uint64_t leader_node);

/* gateway_changes.c */
void gateway_changes(struct node *node, struct hosted *hosted, struct pending *pending); /* takes the slot */
void gateway_changes_look(struct node *node, struct hosted *hosted); /* its log went on, or the map did */
void gateway_changes_tick(struct node *node);
void gateway_changes_end(struct node *node, struct hosted *hosted); /* the replica goes */

/* gateway_read.c */
/* The rules and the map speak against an answer from here, by now. True: that was answered. */
bool gateway_refused(struct node *node, const struct hosted *hosted, struct pending *pending);
/* After rows were read. False: the lease has lapsed, and the read comes back after a round of ReadIndex. */
bool gateway_lease_stood(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);
void gateway_readable(struct node *node, struct hosted *hosted, uint64_t token, enum status status, uint64_t leader);
void gateway_reply(struct node *node, uint64_t connection, uint64_t request, enum status status, const char *detail);
uint64_t gateway_leader_node(const struct node *node, const struct hosted *hosted, uint64_t leader_replica);

/* admin.c */
void admin_join(struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message);
void admin_init_continue(struct node *node);
/* Answers NOT_LEADER, with who leads meta. */
void admin_not_leader(struct node *node, uint64_t connection, uint64_t request);
/* A change of an administrator or a node; *memory is the caller's to free when it is OK, NULL otherwise. */
enum status admin_change_decode(struct bytes body, struct change *change, void **memory) MUST;
/* Names those who do not answer, in a change that asks for it. */
void admin_name_away(const struct node *node, struct change *change);
/* Answers as if the change had been applied. */
void admin_answer_judged(struct node *node, uint64_t connection, uint64_t request, enum pending_kind kind,
	const struct meta_result *result);

/* node_metrics.c */
bool node_leader_heard(const struct node *node, const struct hosted *hosted); /* by now; it may be this one */

/* outside.c */
enum status outside_begin(
	struct node *node, const char **why) MUST; /* the map that was in force before, if it is newer */
void outside_map_noticed(struct node *node);
void outside_expired(struct node *node);
void outside_heard(struct node *node, uint64_t map_epoch); /* somebody has this map */
void outside_asked(struct node *node, uint64_t from, const struct message *message);
void outside_told(struct node *node, uint64_t from, const struct message *message);
/* Meta's replica here takes itself for a voter, and was voted out while this node was away: no log will tell it. */
bool outside_left_out(const struct node *node);
uint64_t outside_meta_leader(const struct node *node); /* the node, as far as it is known here, in or outside; 0: not */

/* mover.c */
void mover_soon(struct node *node); /* for what may befall all shards, one after the other: one run serves many */
void mover_run(struct node *node);
/* Nothing behind this fence of ours lives here any more, by our map; the fence stays for who has an older one. */
bool mover_fence_moved(const struct node *node, const struct hosted *hosted, const struct command *fence);
void mover_hand_over(struct node *node, struct hosted *hosted); /* gives the lead to a live, caught-up voter */
void mover_send_change(struct node *node, struct change *change);

/* rebind.c */
bool rebind_run(struct node *node, struct hosted *hosted, const struct map_shard *shard); /* true: nothing to do */
void rebind_forget(struct hosted *hosted);
void rebind_applied(struct hosted *hosted, const struct command *command);
void rebind_adopt(struct node *node, uint64_t from, const struct message *message);
void rebind_adopted(struct node *node, uint64_t from, const struct message *message);
void rebind_proposed(struct node *node, const struct hosted *hosted, const struct pending *pending,
	const struct driver_outcome *outcome);

/* leading.c */
/* A write at its client's place, or at its origin (low bits of a replica's id). A transaction counts by its keys. */
void leading_wrote_at(
	struct node *node, struct hosted *hosted, const struct place *place, const struct message_request *ask);
void leading_forwarded(struct node *node, struct hosted *hosted, uint16_t origin, struct bytes body);
bool leading_noticed(struct node *node, struct hosted *hosted, const struct map_shard *shard);
struct leading_choice leading_wanted(struct node *node, struct hosted *hosted, const struct map_shard *shard);
void leading_offer(struct node *node, struct hosted *hosted, const struct map_shard *shard, uint64_t to);
/* Another member of a shard that is led here could take over at once: it votes, answers, is sound, and has nearly all
 * of the log. */
bool leading_able(const struct node *node, const struct hosted *hosted, const struct member *member);

#endif
