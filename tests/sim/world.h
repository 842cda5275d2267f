/* tests/sim/world.h: a whole cluster in one thread over virtual time: real nodes (server/node.h) and real client
 * routing between a modelled network, modelled disks and modelled clocks. Everything is a function of the seed: events
 * run in order of (time, sequence), and every random draw comes from a stream of the seed that is named for its
 * purpose.
 *
 * True time is the world's; each node has a clock of its own (offset, rate within the drift bound) and may be paused.
 */
#ifndef DOMICILE_TESTS_SIM_WORLD_H
#define DOMICILE_TESTS_SIM_WORLD_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/heap.h"
#include "base/list.h"
#include "base/prng.h"
#include "replication/group/group.h"
#include "server/node/node.h"
#include "wire/codec.h"

enum {
	WORLD_FORMER_MAX = 16,
	WORLD_DIR_MAX = 32,
	WORLD_NODES_MAX = 40,
	WORLD_REGIONS_MAX = 5,
	WORLD_CLIENTS_MAX = 16,
	WORLD_EVENTS_MAX = 1 << 16,
	WORLD_SECOND = 1000000000,
};

struct world;
struct buffer;

/* --- events ----------------------------------------------------------------------------------------------------------
 * The pool of events is fixed: a run that needs more has lost control of its own traffic, and says so. */
typedef void event_fn(struct world *world, void *arg, uint64_t value, struct buffer *bytes);
void world_at(struct world *world, uint64_t at_ns, event_fn *fn, void *arg, uint64_t value, struct buffer *bytes);

/* --- what is in it ---------------------------------------------------------------------------------------------------
 */
struct world_knobs {
	unsigned regions, nodes_per_region, clients_per_region, keys;
	uint8_t feature_level;		 /* If not 0, the newest one that its nodes know. */
	unsigned fault_gap_ms;		 /* at most, between two faults */
	unsigned copies, value_size_max; /* of the world's policy; bytes of padding */
	uint64_t support_us, heartbeat_us, disk_us, disk_stall_us;
	uint64_t segment_size, memory_size;
	bool large_memtables;		     /* As in a real node. Otherwise engines are flushed after a few writes. */
	uint32_t erase_within_s;	     /* of its policies; 0: the default */
	bool erased_in_time;		     /* whatever happens: an audit must find nothing late */
	uint32_t drift_ppm, clock_error_ppm; /* the bound the nodes assume; how far clocks really stray */
	uint32_t loss_ppm, duplicate_ppm;
	uint32_t jitter_percent;
	struct controller_settings autopilot;
	bool local_reads;	   /* of its policies */
	bool local_in;		   /* With local reads, only some places get leases. */
	bool ordered;		   /* Messages between two nodes arrive in order, as over TCP. */
	uint64_t link_bytes_per_s; /* Of each direction between two regions. 0: unlimited. */
	bool unpaced;		   /* Nodes treat each other as of a release without flow control. */
	bool three_jurisdictions;  /* See story_jurisdictions.h. */
	bool wide;		   /* WAN distances; else a few hundred microseconds */
	bool lives;		   /* some values end by themselves */
	uint32_t wall_error_ms;	   /* of each node's clock at most; with clock_jumps it may be anything */
	bool levels;		   /* clients read at all levels; else strongly */
	bool old_scans;		  /* what they scan may be old, and is of policies too to which keys go and come back */
	bool old_clock;		  /* what a paused node is asked it takes up with the clock of before the pause */
	uint64_t job_wait_us;	  /* so long at most one in four blocking jobs waits for its thread, beside the disk */
	uint64_t job_late_us;	  /* so late at most a node hears that a blocking job has run */
	unsigned cold;		  /* one read in so many misses an engine's cache and blocks; 0: none */
	uint32_t session_clients; /* If not 0, the size of deduplication tables, and clients are short-lived (churn.h).
				   */
	bool unruly_clients;	  /* With that, some writes arrive very late, and some clients' clocks are wrong. */
	uint64_t check_interval_us; /* Of the background check of copies; 0: off. */
	uint32_t check_slice_size;  /* Bytes. */
	/* fault classes in force in this run */
	bool init_interrupted; /* The first `cluster init` fails, and is repeated. */
	bool crashes, power_cuts, all_power_cut, partitions, one_way, pauses, clock_jumps, disk_slow, disk_full, moves,
		transfers, bindings, bit_flips, splits, compactions, overlap, congestion, damages;
	bool failing_disks;  /* Repeated damage gets a node drained. Otherwise each repair is expected at once. */
	bool witness;	     /* the EU's policy: two copies, and a witness outside */
	bool drains;	     /* nodes and regions are drained, had back, decommissioned, and started anew */
	bool loses;	     /* nodes are lost for ever; then no region is declared lost beside */
	bool ranges;	     /* shards are split and merged */
	bool watched;	     /* somebody follows the keys */
	bool txns;	     /* clients write two keys at once; then keys have tags */
	bool outside;	     /* meta has no members but its voters: the other nodes follow the map from outside */
	bool follow;	     /* the world's policy: leaders follow the writers, who shift */
	bool backups;	     /* It has backup targets (backups.h). */
	bool feeds;	     /* Changes are recorded, so that feeds can be checked (feeds.h). */
	bool signed_rules;   /* Signatures are required (signing.h). */
	bool everything;     /* The subjects run has all other features too (everything.h). */
	bool disk_accidents; /* Files are deleted and disks rolled back (accidents.h). */
	bool failed_syncs;   /* Only together with power cuts. */
	bool clock_steps;    /* One node's wall clock is wrong; with clock_jumps, any number are. */
};

struct world_node {
	struct world *world;
	unsigned slot, region;
	char dir[WORLD_DIR_MAX];
	struct peer_identity who;
	struct node *node; /* NULL: down */
	uint64_t id;	   /* given by meta; 0: none yet */
	unsigned former_count;
	uint64_t former[WORLD_FORMER_MAX]; /* ids of those that were decommissioned here before */
	uint64_t incarnation;		   /* counts starts: deliveries to an earlier one are dropped */
	double rate;
	uint64_t offset_ns;
	int64_t wall_error_us;
	uint64_t paused_until_ns, last_local_ns;
	struct node_time before_pause;
	struct {
		uint64_t source, number, to;
	} last_adopt;		    /* The last batch of moving keys that it sent. */
	uint64_t timer_ns;	    /* true time for which a timer event is queued; UINT64_MAX: none */
	uint64_t timers_ms, timers; /* events of that millisecond of true time */
	struct journal_flush *flush;
	struct list jobs; /* given to threads that may block, not yet done */
	bool flush_queued, gather_queued, slow_disk, failed;
	bool dead;	      /* it is being freed: what it says is said to nobody */
	bool flipped, ruined; /* a bit of its disk was flipped; it found that it cannot be trusted any more */
	bool lost;	      /* for ever, with its disk: until another is started in its place */
	bool fenced;	      /* An operator has declared it lost. It may stop, and refuse to start. */
	struct prng prng;
	uint64_t join_ns;
	uint64_t sync_delay_us; /* Added to every sync. */
	bool abandoned;		/* Clients have closed their connections to it, and new ones get no answer. */
	bool lost_state;	/* Its disk has had an accident. No other node may report a loss. */
	bool sync_fails;	/* A sync was made to fail, which may also end a start. */
	bool accept_data_loss;	/* It starts with --accept-data-loss. */
};

struct world_stats {
	uint64_t events, messages, dropped, faults, operations, acknowledged, refused, unknown, reads_checked;
	uint64_t crashes, power_cuts, partitions, pauses, moves, transfers, stalls, compactions, rebinds, damages,
		drains, decommissions, cancels, levellings, removals, ranges, txns, told, gaps;
	uint64_t subjects_moved, subjects_erased, aliases_claimed, aliases_taken;
	uint64_t replicas_locked, replicas_reopened, keys_retired;
	uint64_t encrypted_files, signed_changes; /* Counted only with knobs.everything. */
	uint64_t cross_shard_commits, consistent_reads, conflicts, client_deaths;
	uint64_t backups, restores; /* Checked: manifests, and states of a policy. */
	uint64_t restored_keys;	    /* That restore jobs wrote. */
	uint64_t feed_events[7];    /* By enum consumed_kind, from 1. */
	uint64_t feed_existing, feed_repeats, feed_restarts, feed_losses, feed_compared, feed_replaced;
	uint64_t rollbacks, lost_files, clock_steps;
	uint64_t degraded;	 /* times that a witness stood in for a copy */
	uint64_t moved, aborted; /* changes of bindings and ranges that took keys along, or tried */
};

struct world {
	uint64_t seed, now_ns, end_ns;
	struct world_knobs knobs;
	struct prng network, disk, faults, load, clocks, drains, ranges, lives, accidents;
	struct heap events;
	struct heap_node **event_nodes;
	struct world_event *event_pool;
	uint32_t event_free;
	unsigned node_count;
	struct world_node nodes[WORLD_NODES_MAX];
	uint64_t delay_ns[WORLD_REGIONS_MAX][WORLD_REGIONS_MAX]; /* one way */
	struct peer_identity admin;
	bool cut[WORLD_NODES_MAX][WORLD_NODES_MAX]; /* [from][to] */
	bool cut_clients[WORLD_NODES_MAX];	    /* clients of other regions do not reach it */
	bool mute;				    /* no answer reaches a client */
	uint64_t health_lost_until_ns;		    /* Health probes are dropped until then. */
	uint64_t adopts_lost_until_ns;		    /* So are batches of moving keys. */
	uint64_t silent_group;			    /* If not 0, this group's messages are dropped. */
	/* When the running pool job ends. A model that makes the job hang raises it. */
	uint64_t job_end_ns;
	/* Sees every step of a subject's job that is sent, and drops it by returning false. May be NULL. */
	bool (*step_filter)(struct world *world, uint64_t from, const struct message_subject_step *step);
	/* Sees every reply to a client, and consumes it by returning false. May be NULL. */
	bool (*reply_filter)(struct world *world, unsigned client, const struct message *reply);
	uint64_t arrival_ns[WORLD_NODES_MAX][WORLD_NODES_MAX];	    /* Of the last message, with knobs.ordered. */
	uint64_t bulk_arrival_ns[WORLD_NODES_MAX][WORLD_NODES_MAX]; /* Of the last one on the bulk connection. */
	struct world_link {
		uint64_t free_ns; /* When it has sent all that it was given. */
		uint64_t bytes;
	} links[WORLD_REGIONS_MAX][WORLD_REGIONS_MAX]; /* Between nodes, from one region to another. */
	/* Sees every message that is sent, by nodes and clients. May be NULL. */
	void (*tap)(void *arg, const struct message *message, struct bytes encoded);
	void *tap_arg;
	/* Runs after every event, whichever part of the workload advances the world. May be NULL. */
	void (*observer)(void *arg);
	void *observer_arg;
	struct codec_scratch scratch;
	struct world_stats stats;
	uint64_t digest;	       /* folded over every event */
	char failure[512];	       /* "": all is well */
	uint64_t trace_group;	       /* verbose: print every message of this group */
	unsigned writers;	       /* bits of the regions whose clients write; 0: all */
	unsigned silent;	       /* bits of those whose clients ask for nothing */
	unsigned removed;	       /* bits of those that are, or were, perhaps not in the map */
	unsigned congested;	       /* messages take so many times longer; 0: as ever */
	bool verbose, healing, ruined; /* ruined: a region is lost for good; no more faults */
	bool forging;		       /* A node is compromised, so the others may reject maps. */
	bool copies_differ;	       /* A scenario has edited a copy, so a check may find a difference. */
	struct checkers *checkers;
	struct load *load_state;
	struct sim_backups *backups; /* NULL without knobs.backups. */
	struct watchers *watchers;   /* NULL: nobody watches */
};

/* --- life ------------------------------------------------------------------------------------------------------------
 */
typedef void knobs_fn(struct world_knobs *knobs);
struct world *world_new(uint64_t seed, knobs_fn *adjust, bool verbose); /* adjust: after the seed's choice; or NULL */
void world_free(struct world *world);
void world_knobs_from_seed(struct world *world);
bool world_run_until(struct world *world, uint64_t at_ns); /* false: failed */
bool world_step(struct world *world);			   /* one event; false: none left, or failed */
void world_fail(struct world *world, const char *format, ...) __attribute__((format(printf, 2, 3)));
void world_log(struct world *world, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* --- nodes -----------------------------------------------------------------------------------------------------------
 */
extern const char *const world_places[WORLD_REGIONS_MAX]; /* of the regions */
extern const char *const world_region_names[WORLD_REGIONS_MAX];
void node_start(struct world *world, unsigned slot);
void node_crash(struct world *world, unsigned slot, bool power_cut);
void node_pause(struct world *world, unsigned slot, uint64_t for_ns);
struct node_time node_now(struct world_node *node);
uint64_t world_wall_us(const struct world *world); /* what a clock without fault says, us since 1970 */
void node_kick(struct world_node *node);	   /* after any call: timers and flushes */
bool world_node_up(const struct world *world, unsigned slot);
const struct cluster_map *world_newest_map(const struct world *world); /* of those that nodes have; NULL: none */
struct world_node *world_node_by_id(struct world *world, uint64_t id);
struct world_node *world_node_of(struct world *world, uint64_t id);	    /* also by an id that it had before */
void world_node_dir(unsigned slot, unsigned life, char dir[WORLD_DIR_MAX]); /* life 0: its first */
/* The machine gets an empty disk, and what is started on it then is another node, of the same place. */
void node_replace(struct world *world, unsigned slot);
/* Everything connected, nobody cut off, clocks and disks healthy, every node up. */
void world_heal(struct world *world);

/* --- the side of clients: requests go to a node over the network, replies come back to `client`
 * ------------------------ */
typedef void world_reply_fn(struct world *world, unsigned client, const struct message *reply);
void world_request(struct world *world, unsigned client, unsigned region, const struct peer_identity *who,
	unsigned slot, const struct message *message);
void world_request_late(struct world *world, unsigned client, unsigned region, const struct peer_identity *who,
	unsigned slot, const struct message *message, uint64_t delay_ns); /* It takes that much longer to arrive. */
/* The connection of a client (UINT32_MAX: of all) to this node broke. All that was under way may have arrived, but for
 * the request of this number (0: none). */
typedef void world_lost_fn(struct world *world, unsigned client, unsigned slot, uint64_t undelivered);
void world_on_reply(struct world *world, world_reply_fn *fn, world_lost_fn *lost);

/* The cluster from nothing: init, joins, policies. False: it did not come up within the time. */
bool world_found(struct world *world);

#endif
