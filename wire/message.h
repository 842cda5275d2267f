/* wire/message.h: every message that crosses a connection, as plain structs. The codec (wire/codec.h) and
 * the replication core share them, so neither includes the other.
 *
 * Ownership: all pointers and bytes are borrowed. A decoded message borrows from the frame it was decoded
 * from (and from the scratch array given to the decoder); an outgoing one borrows from its sender until the
 * call that takes it returns.
 *
 * Ids: a node id and a replica id are given by meta, start at 1, and are never reused. Group 1 is meta;
 * a shard's group has the shard's id. Indexes of a log start at 1; 0 is "before the first entry".
 * Times: *_ns are CLOCK_BOOTTIME of the node that wrote them and mean nothing to any other; *_us durations. */
#ifndef DOMICILE_WIRE_MESSAGE_H
#define DOMICILE_WIRE_MESSAGE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/actor.h"
#include "base/bytes.h"
#include "base/disk_mark.h"
#include "base/feature.h"
#include "base/membership.h"
#include "base/status.h"
#include "wire/request_kind.h"
#include "wire/trace.h"

enum {
	KEY_SIZE_MAX = 4096,		    /* bytes */
	VALUE_SIZE_MAX = 1 << 20,	    /* bytes */
	APPEND_ENTRIES_MAX = 1024,	    /* entries in one append */
	SCAN_ROWS_MAX = 1000,		    /* rows in one scan reply */
	SCAN_BYTES_MAX = 1 << 20,	    /* keys and values in one scan reply (one row may exceed it alone) */
	DETAIL_SIZE_MAX = 16 << 20,	    /* bytes of a reply's detail: text, JSON, or the map for a JOIN */
	PLACE_SIZE_MAX = 256,		    /* a place's path with its NUL */
	ADDRESS_SIZE_MAX = 256,		    /* host:port with its NUL */
	ADDRESSES_SIZE_MAX = 4096,	    /* bytes of a JOIN's packed addresses */
	VERB_SIZE_MAX = 64,		    /* bytes of an ADMIN's verb */
	ADMIN_SIZE_MAX = 3 << 20,	    /* bytes of an ADMIN's body */
	SNAPSHOT_CHUNK_SIZE_MAX = 16 << 20, /* bytes of data in one chunk */
	RELAYS_MAX = 64,		    /* third nodes in one PONG */
	TERM_HISTORY_SIZE_MAX = 1024,	    /* bytes of an encoded term history */
	CHANGES_WAIT_MS = 10000,	    /* a node answers a CHANGES within this time, whatever happens */
};

#define META_GROUP ((uint64_t)1)

enum entry_kind {
	ENTRY_NOOP = 1,	      /* a leader's first entry in its term */
	ENTRY_COMMAND = 2,    /* body: wire/command.h (a shard) or a meta command (meta) */
	ENTRY_MEMBERSHIP = 3, /* body: struct membership, packed */
};

/* An entry as the core knows it; the driver keeps the body. 48 bytes. */
struct entry {
	uint64_t index, term;
	uint64_t version;  /* HLC: 52 bits of microseconds since 1970, 12 bits of counter; increases along the log */
	uint64_t key_hash; /* hash64 of the key; 0 when the entry is about no single key */
	uint32_t size;	   /* of the body, bytes */
	uint16_t origin;   /* replica id (low 16 bits) of the replica whose client waits; 0: none */
	uint8_t kind;	   /* enum entry_kind */
};

struct log_position {
	uint64_t index, term;
};
/* Whether a log that ends at `a` is less up to date than one that ends at `b` (Raft, section 5.4.1). */
static inline bool log_position_before(struct log_position a, struct log_position b)
{
	return a.term != b.term ? a.term < b.term : a.index < b.index;
}

enum message_kind {
	/* groups: replica to replica */
	MESSAGE_APPEND = 1,
	MESSAGE_APPEND_REPLY = 2,
	MESSAGE_VOTE = 3,
	MESSAGE_VOTE_REPLY = 4,
	MESSAGE_TIMEOUT_NOW = 5,
	MESSAGE_READ_INDEX = 6,
	MESSAGE_READ_INDEX_REPLY = 7,
	MESSAGE_SNAPSHOT = 8,	    /* all chunks are here: may I install? (made by the receiver's driver) */
	MESSAGE_SNAPSHOT_CHUNK = 9, /* driver to driver */
	MESSAGE_SNAPSHOT_ACK = 10,  /* driver to driver: flow control and outcome */
	MESSAGE_REPAIR = 11,	    /* driver to driver: send me again the bodies of first..last */
	MESSAGE_REPAIR_REPLY = 12,
	MESSAGE_GRANT = 13, /* leader to responder: a read lease, or its end */
	MESSAGE_GRANT_REPLY = 14,
	MESSAGE_NOTE = 15,	    /* acceptor to origin: what is durable here */
	MESSAGE_FORWARD = 16,	    /* driver to driver: origin to leader, writes of its clients */
	MESSAGE_FORWARD_REPLY = 17, /* driver to driver: none of these was proposed */
	MESSAGE_RECOVER = 18,	    /* level 2: a replica that lost state asks for term and log end */
	MESSAGE_RECOVER_REPLY = 19,
	/* nodes */
	MESSAGE_HELLO = 20, /* first on every connection, both ways */
	MESSAGE_PING = 21,
	MESSAGE_PONG = 22,
	MESSAGE_MAP_REQUEST = 23,
	MESSAGE_MAP_REPLY = 24,
	MESSAGE_JOIN = 25, /* a node without an id asks to be admitted */
	/* nodes: keys whose binding changes */
	MESSAGE_ADOPT = 26,	  /* leader of the shard that they leave, to the leader of the one that they come to */
	MESSAGE_ADOPT_REPLY = 27, /* they are there, committed and applied; or why not */
	/* nodes, level 2: disk progress, clocks and fitness to lead */
	MESSAGE_HEALTH = 28,
	MESSAGE_HEALTH_REPLY = 29,
	/* nodes, level 2: one step of a subject's job, sent to the leader of the shard that it concerns */
	MESSAGE_SUBJECT_STEP = 30,
	MESSAGE_SUBJECT_REPLY = 31,
	/* nodes, level 2: a shard's leader asks another shard about transactions in which both take part */
	MESSAGE_TXN_QUERY = 32,
	MESSAGE_TXN_ANSWER = 33,
	/* nodes that both support level 5: flow control (docs/internals/flow-control.md) */
	MESSAGE_FRAGMENT = 34,
	MESSAGE_MARK = 35,
	MESSAGE_MARK_REPLY = 36,
	/* clients */
	MESSAGE_REQUEST = 40, /* an operation on keys */
	MESSAGE_REPLY = 41,   /* answers REQUEST, ADMIN and JOIN */
	MESSAGE_ADMIN = 42,   /* an operation on the cluster or on one node */
};

/* What follows is asked of and answered by the group core. */
struct message_append {
	uint64_t prev_index, prev_term;
	uint64_t commit;
	uint64_t first, last;	     /* first..last follow; last < first: none. The core sets these; */
	const struct entry *entries; /* the driver fills in entries and bodies before it encodes */
	const struct bytes *bodies;
	uint64_t probe;	       /* echoed: tells the leader which of its sends was answered */
	uint64_t prev_term_id; /* Level 2: identifies the leader of prev_term (term_history.h); 0 if unknown. */
};
struct message_append_reply {
	uint64_t match;	 /* durable and equal to the leader's up to here; when rejected: a hint, try here */
	uint64_t commit; /* what the follower knows as committed */
	uint64_t probe;
	uint64_t support_epoch; /* the epoch of node-level support to which this voter bound itself; 0: not bound */
	uint64_t incarnation;	/* of this replica's log in memory */
	bool rejected;
	bool polling; /* Level 2: the follower may have forgotten a higher term, so it counts towards no quorum. */
};
struct message_vote {
	uint64_t last_index, last_term; /* the candidate's durable log */
	bool pre;
	bool transfer;	    /* the old leader asked for this election and has given up reading */
	struct bytes terms; /* Level 2: the candidate's encoded term history; may be empty. */
};
struct message_vote_reply {
	bool pre, granted;
};
struct message_read_index {
	uint64_t nonce; /* of the asker, never reused; answered in kind */
};
struct message_read_index_reply {
	uint64_t nonce, index;
	bool refused; /* not leader, or not yet: ask again */
};
/* G1 in replication/group/group_grant.c. */
struct message_grant {
	uint64_t number;      /* rises with each grant and revocation of a term */
	uint64_t roster;      /* index of the membership in force at the leader */
	uint64_t floor;	      /* reads need the log verified up to here */
	uint64_t incarnation; /* of the responder's log, for which this is */
	uint64_t lent_epoch;  /* of the time that the leader's node lends the responder's; 0: a revocation */
	uint8_t count;
	uint64_t support_epochs[REPLICAS_MAX]; /* by position in that membership; 0: not bound to the leader */
};
struct message_grant_reply {
	uint64_t number; /* taken, or refused because of another incarnation: this one */
	uint64_t incarnation;
	bool refused;
};
struct message_note {
	uint64_t match; /* my log is that of this term's leader up to here, durably */
};
struct message_forward { /* entries: kind, size and key hash count */
	uint64_t boot;	 /* of the origin's process */
	uint64_t first;	 /* number of the first, by that process; the others follow */
	uint32_t count;
	const struct entry *entries;
	const struct bytes *bodies;
};
struct message_forward_reply {
	uint64_t first;
	uint32_t count;
	uint32_t status; /* why nothing was proposed */
	uint64_t leader; /* replica id, with NOT_LEADER; 0: unknown */
};
struct message_snapshot {
	uint64_t index, term;
	struct membership membership;
};
struct message_snapshot_chunk {
	uint64_t transfer; /* chosen by the sender, one per attempt */
	uint64_t index, term;
	uint64_t sequence;    /* 0-based chunk number */
	uint64_t count, hash; /* in the last chunk: totals */
	bool last;
	struct membership membership; /* only in chunk 0 */
	struct bytes terms;	      /* Level 2, chunk 0: the encoded term history of the snapshot; may be empty. */
	struct bytes data;
};
struct message_snapshot_ack {
	uint64_t transfer, sequence; /* chunk `sequence` was taken */
	uint32_t status;	     /* not OK: the transfer is off */
	bool installed;
};
struct message_repair {
	uint64_t first, last;
};

struct message_recover {
	uint64_t nonce;
};
struct message_recover_reply {
	uint64_t nonce;
	struct log_position last;
	bool recovering;	      /* The sender lost state too. */
	struct membership membership; /* The latest in the sender's log; may be empty. */
	struct bytes terms;	      /* The sender's encoded term history; may be empty. */
	bool unchecked;		      /* Not every voter has compared the sender's disk with its mark yet. */
};

struct message_health {
	uint64_t boot, sent_ns;
	struct disk_mark held; /* The receiver's mark, as the sender has stored it. */
};
struct message_health_reply {
	struct message_health echo; /* The probe being answered. */
	struct message_health own;  /* The same fields for the answering node. */
	struct disk_mark mark;	    /* The answering node's current mark, to replace echo.held. */
	uint64_t system_us;	    /* Its system clock, since 1970. */
	uint64_t confirmed_us;	    /* The wall time that it uses, if a majority has confirmed it; else 0. */
	uint64_t current_epoch;	    /* From meta's leader: no newer map exists. 0 from other nodes. */
	bool impaired;		    /* The answering node should neither lead nor hold read leases. */
	bool disk_full;		    /* Level 3, only with `impaired`: it has no space for more data. */
	uint8_t txn_room;	    /* enum txn_room */
	bool low_space;		    /* Level 4, never with `disk_full`: it takes writes, but has no room for moves. */
};

/* Node-level support (replication/liveness.h). A ping asks for support and names what it has heard. */
struct message_ping {
	uint64_t sent_ns;    /* sender's clock; echoed */
	uint64_t boot;	     /* sender's start: a new random number each */
	uint64_t heard_boot; /* the peer's boot as last heard, 0: none */
	uint64_t map_epoch;  /* newest map the sender has applied */
	uint32_t rtt_us;     /* sender's smoothed RTT to the receiver, 0: unknown */
};
/* How long a third node still supports the ponging one (rule N3). */
struct relay {
	uint64_t node, epoch;
	uint64_t remaining_us; /* on the clock of the ponging node, from the pong on */
};
struct message_pong {
	uint64_t echo_ns;
	uint64_t boot;		/* of the ponging node */
	uint64_t echo_boot;	/* of the ping */
	uint64_t support_epoch; /* epoch of the support granted to the pinging node */
	uint64_t support_us;	/* duration granted, from echo_ns on the holder's clock; 0: refused */
	uint64_t map_epoch;
	uint64_t lent_epoch;  /* of the time lent to the pinging node's responders; 0: none */
	uint64_t lent_us;     /* duration, as support_us */
	uint32_t relay_count; /* 0 unless time is lent */
	const struct relay *relays;
};
/* The same in all versions, for ever: it is how two of them find out whether they understand each other. */
struct message_hello {
	uint8_t feature_level;	       /* the cluster's, as the sender knows it; 0: not known yet */
	struct feature_range features; /* that the sender speaks */
	uint8_t cluster[16];	       /* cluster id; zeros: not known yet */
	uint64_t node;		       /* node id; 0: a client, or a node not admitted */
	uint64_t boot;
	uint64_t map_epoch;
	struct bytes place; /* what the sender believes its place is; the certificate decides */
};
struct message_map_request {
	uint64_t epoch; /* I have this one; 0: none */
	bool delta;	/* Level 2: the reply may be a delta against that map (policy/map/delta.h). */
};
struct message_map_reply {
	uint64_t epoch;
	uint64_t leader_node; /* who leads meta, to a node that asks; 0: not heard, or not said */
	/* The head of that node's ledger which meta keeps: maps of one epoch differ in it. 0: likewise. */
	uint64_t head_sequence, head_us;
	struct bytes map; /* cluster_map_encode; empty: yours is current */
};
struct message_join {
	struct bytes place;
	uint64_t incarnation;	/* random, made with the data directory */
	struct bytes addresses; /* packed: policy/map/map.h address list */
	struct feature_range features;
};

struct message_adopt {
	uint64_t operation;	/* that moves them */
	uint64_t source, shard; /* from, to */
	uint64_t map_epoch;	/* of the sender's map */
	uint64_t version;	/* no row of the source has a higher one */
	uint64_t number;	/* echoed */
	bool records;		/* of sessions, as an INHERIT command carries them; else rows, as an ADOPT does */
	bool evicted;		/* records: there were others */
	bool online;		/* Level 2: `rows` is a struct import_batch, and `records` is false. */
	struct bytes rows;
};
struct message_adopt_reply {
	uint64_t source, number;
	uint64_t leader_node; /* with NOT_LEADER; 0: unknown */
	uint32_t status;
};

enum subject_step_kind {
	SUBJECT_STEP_PIN = 1,
	SUBJECT_STEP_SET_HOME,
	SUBJECT_STEP_REMOVE, /* Deletes the entry. Up to here, steps go to the directory. */
	SUBJECT_STEP_COPY,   /* Level 4: `home` is the map epoch of the last recovery of any home, or 0. */
	SUBJECT_STEP_OPEN,
	SUBJECT_STEP_DISCARD, /* Removes every copy with a lower generation. */
	SUBJECT_STEP_REVOKE,  /* Ensures that a copy never opens. Answered END if it has. */
	SUBJECT_STEP_LOCATE,  /* To the directory. Answered END unless the entry names the sender. */
	/* Level 3. Sets the `home` of the alias index row `key`, or deletes the row if that is 0. `id` is the low half
	 * of the subject's hash, and `version` that of the alias's text row. */
	SUBJECT_STEP_ALIAS,
};
static inline bool subject_step_is_for_directory(uint8_t kind)
{
	return kind <= SUBJECT_STEP_REMOVE || kind == SUBJECT_STEP_LOCATE || kind == SUBJECT_STEP_ALIAS;
}
struct message_subject_step {
	uint8_t kind;		/* enum subject_step_kind */
	uint64_t source, shard; /* The shard that runs the job, and the one that takes the step. */
	uint64_t number;	/* Echoed. */
	uint64_t id;
	uint32_t generation;
	uint32_t round;	   /* COPY: from 1. A round's batches have no key in common. OPEN: 1 if END is allowed. */
	uint64_t home;	   /* SET_HOME: policy ID. OPEN (level 3): the ID of the source's newest feed, or 0. */
	uint64_t until_us; /* COPY creates no marker after this Unix time, and a tombstone must outlive it. */
	uint64_t version;  /* COPY, OPEN: no version in the source is higher. */
	struct bytes key;  /* Of the entry or marker. */
	struct bytes data; /* COPY: puts and deletes as in wire/txn.h. DISCARD: the subject's name. Otherwise empty. */
};
struct message_subject_reply {
	uint64_t source, number;
	uint64_t leader_node; /* With NOT_LEADER; 0 if unknown. At level 4 also with NO_SPACE: the node without room. */
	uint64_t version;     /* With OK or END: of the log entry that took the step. */
	uint32_t status;
};

/* The body of both MESSAGE_TXN_QUERY and MESSAGE_TXN_ANSWER. */
struct message_txn_query {
	uint8_t kind;		/* enum txn_query_kind (wire/command_txn.h) */
	uint64_t source, shard; /* The shard that asks, and the one that answers. */
	uint64_t leader_node;	/* In an answer: the leader of `shard`; 0 if unknown. */
	struct bytes items;	/* Packed struct txn_item. */
};

enum {
	FRAGMENT_STREAMS = 16,	   /* Messages from one node that may be incomplete at the same time. */
	FRAGMENTED_MAX = 17 << 20, /* Bytes of such a message; the limit of a frame between nodes. */
};
/* Part of another message's encoding. The parts are sent in order. */
struct message_fragment {
	uint64_t number; /* Of the whole message. The sender never uses it for another. */
	uint32_t offset, total;
	uint8_t stream; /* Below FRAGMENT_STREAMS. Unused if the fragment is the whole message. */
	struct bytes data;
};
/* The body of both MESSAGE_MARK and MESSAGE_MARK_REPLY. The reply confirms what was sent before the mark on the same
 * connection. It echoes all fields but the last. */
struct message_mark {
	uint64_t epoch;	    /* Tells the sender's counts from those of before a reconnection or a restart. */
	uint64_t position;  /* Bytes that the sender has counted on this connection. */
	uint64_t in_flight; /* Those of them that were unconfirmed. */
	uint64_t sent_ns;
	bool is_bulk;	      /* The mark travels on the bulk connection. Replies use the main one. */
	uint64_t received_ns; /* The receiver's clock; 0 in a mark. */
};

enum read_level { READ_STRONG = 1, READ_SESSION = 2, READ_BOUNDED = 3, READ_NEAREST = 4 };
/* Lives and ends of values. Versions have 52 bits of us, so a life after any of them does not overflow. */
#define LIFE_US_MAX   ((uint64_t)1 << 62)
#define LIFE_FOR_EVER UINT64_MAX
/* What a client expects of the marker of a request's subject. Level 2; omitted from the wire when `id` is 0.
 * A mismatch is answered with NOT_HOME, whose one row has the marker as its value; there is no row without a marker. */
struct request_subject {
	uint64_t id;
	uint32_t generation;
	uint64_t claim_until_us; /* A write may create the marker before this Unix time; 0: it may not. */
};
enum listing_flag {
	LISTING_REVERSE = 1 << 0,
	LISTING_KEYS_ONLY = 1 << 1,
	LISTING_INCLUSIVE = 1 << 2, /* The key `after` itself is in the range. */
	LISTING_SUBJECTS = 1 << 3,  /* `key` is a subject binding's prefix. Rows and bounds are names of subjects. */
	LISTING_EXPORT = 1 << 4,    /* `key` names a subject. With `more`, the reply's version is a snapshot's ID. */
	LISTING_CHUNKS = 1 << 5,    /* In an export: the rows are chunks of the large value of the key `after`. */
	/* Level 5: the page becomes a transaction's condition (wire/txn_range.h). No key may be hidden from the caller,
	 * values count towards the page's size even if they are left out, and the reply's version is as for GET_MANY.
	 */
	LISTING_TXN = 1 << 6,
	LISTING_FLAGS = (1 << 7) - 1,
};
/* Level 3, SCAN; omitted from the wire when it is all zero. */
struct request_listing {
	struct bytes before; /* Only keys below this one; empty: no such bound. */
	uint64_t snapshot;   /* The export to continue; 0 begins one. */
	uint32_t chunk;	     /* LISTING_CHUNKS: the index of the first. */
	uint8_t flags;	     /* enum listing_flag */
};
struct message_request {
	uint8_t operation;     /* enum operation */
	uint8_t level;	       /* enum read_level, for reads */
	bool retry;	       /* this (client, sequence) may have been sent before */
	uint64_t map_epoch;    /* of the map by which the client chose policy and shard */
	uint64_t policy;       /* policy id */
	uint64_t policy_epoch; /* of the map that last changed that policy, as the client knows it; 0: not said */
	uint64_t shard;
	uint64_t client;   /* random id of the client instance */
	uint64_t sequence; /* of the write, from 1; 0 for reads */
	union {
		uint64_t low_water; /* all sequences below are answered for; never asked again */
		/* SCAN, CHANGES, FEED_READ: a page should end at this size, for a narrow link. 0: at the usual one.
		 * Nodes of 0.4.0 and before ignore it. */
		uint64_t page_bytes;
	};
	uint64_t version;	/* CAS: expected; 0: absent */
	uint64_t life_us;	/* PUT, CAS, TXN: how long the value lives; 0: as the policy says; LIFE_FOR_EVER */
	uint64_t expires_us;	/* likewise, and life_us is 0: when it ends, us since 1970; 0: not given */
	uint64_t session_index; /* reads: wait until applied >= this; CHANGES: told behind this */
	uint32_t staleness_max_ms;
	uint32_t limit;	     /* SCAN: rows */
	uint32_t timeout_ms; /* what is left of the caller's patience */
	struct bytes key;    /* or SCAN's prefix */
	struct bytes after;  /* SCAN: resume behind this key */
	struct bytes value;
	struct trace_context trace; /* none: not on the wire */
	struct request_subject subject;
	struct request_listing listing;
	/* Level 2. If not 0, a node asks for a restore of this version, and a write gets a higher one. */
	uint64_t restore_version;
	uint64_t restore_ticket; /* Level 3, with a restore's write: see server/node/restore/fence.c. 0: none. */
	/* Level 2. The struct dom_actor for which a node asks; refused from other certificates. No origin without a
	 * principal. */
	struct bytes principal, origin;
	/* Level 2, SCAN: the keys are to be erased, so none may be hidden from the caller. Level 5, also DELETE and
	 * TXN: the request is a step of an erasure, which an unfilled policy accepts. */
	bool erases;
	struct bytes txn_step; /* Level 2, TXN: an encoded struct txn_step (wire/command_txn.h), or empty. */
	uint64_t start_us;     /* Level 4, writes: see docs/internals/replication.md. 0: none. */
};
#define ROW_GONE UINT64_MAX
struct reply_row {
	struct bytes key, value;
	uint64_t version;
	uint64_t expires_us; /* when the value ends, us since 1970; 0: never. CHANGES, ROW_GONE: the key went */
	bool large;	     /* Level 2. The value is a manifest (wire/large.h). */
};
/* What is read without a message, by who lives in the same process. */
struct row_read {
	enum status status;   /* OK, NOT_FOUND */
	struct reply_row row; /* OK: but for the key */
	struct buffer *owner; /* of its value, the caller's reference; NULL: there is none */
	uint64_t shard, index;
};
struct message_reply {
	uint32_t status;      /* enum status */
	uint64_t version;     /* of the written or read value; of the current one on CONFLICT */
	uint64_t index;	      /* log index the answer includes: for sessions */
	uint64_t leader_node; /* with NOT_LEADER and with success; 0: unknown */
	uint64_t map_epoch;   /* newest the server has: the client refetches when it is newer */
	union {
		uint32_t staleness_ms; /* of a read */
		uint32_t copies;       /* of a write: it is durable on so many at least; 0: not said */
	};
	bool more;	/* SCAN: rows are left */
	bool duplicate; /* the write had been applied before; this is the first answer */
	bool degraded;	/* the write is perhaps on one copy and the witness only (docs/internals/replication.md) */
	uint32_t row_count;
	const struct reply_row *rows; /* GET: one row; SCAN, CHANGES: many; TXN: on CONFLICT the key that differs */
	struct bytes detail;	      /* text for people; ADMIN: JSON */
};
struct message_admin {
	struct bytes verb; /* "change", "node.status", "shard.transfer", "cluster.init", ... */
	struct bytes body; /* "change": a packed change (policy/map/change.h); else as the verb says */
	uint32_t timeout_ms;
};

/* With signed rules: how the sender of a shard's data knows the shard's policy. */
struct rules_stamp {
	uint64_t policy;   /* Hash of its name. */
	uint64_t revision; /* Sequence of the statement that last changed its places. 0: there is no stamp. */
};
struct message {
	uint8_t kind;	   /* enum message_kind */
	bool bulk;	   /* Not encoded. The sender wants it on the bulk connection (server/daemon/bulk_link.h). */
	bool overtakes;	   /* Not encoded. An APPEND that follows no unanswered one, and so need not queue. */
	uint64_t group;	   /* groups' messages only; else 0 */
	uint64_t from, to; /* replica ids, groups' messages only */
	uint64_t term;	   /* groups' messages only */
	uint64_t request;  /* request id chosen by the asking side of a connection; echoed in REPLY */
	struct rules_stamp stamp;
	union {
		struct message_append append;
		struct message_append_reply append_reply;
		struct message_vote vote;
		struct message_vote_reply vote_reply;
		struct message_read_index read_index;
		struct message_read_index_reply read_index_reply;
		struct message_grant grant;
		struct message_grant_reply grant_reply;
		struct message_note note;
		struct message_forward forward;
		struct message_forward_reply forward_reply;
		struct message_snapshot snapshot;
		struct message_snapshot_chunk chunk;
		struct message_snapshot_ack snapshot_ack;
		struct message_repair repair;
		struct message_append repair_reply; /* entries and bodies */
		struct message_recover recover;
		struct message_recover_reply recover_reply;
		struct message_health health;
		struct message_health_reply health_reply;
		struct message_ping ping;
		struct message_pong pong;
		struct message_hello hello;
		struct message_map_request map_request;
		struct message_map_reply map_reply;
		struct message_join join;
		struct message_adopt adopt;
		struct message_adopt_reply adopt_reply;
		struct message_subject_step subject_step;
		struct message_subject_reply subject_reply;
		struct message_txn_query txn_query;
		struct message_fragment fragment;
		struct message_mark mark;
		struct message_request ask;
		struct message_reply reply;
		struct message_admin admin;
	};
};

#endif
