/* The requests that wait for a Raft group. Implemented in node/pending.c; runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_PENDING_H
#define DOMICILE_SERVER_NODE_PENDING_H

#include "base/actor.h"
#include "base/list.h"
#include "policy/place.h"
#include "server/node/telemetry/slow.h"
#include "wire/message.h"

struct node;
struct request_handler;

enum { PENDING_MAX = 65536 }; /* Slots, for all connections together. */

/* The part of a pending request that concerns its subject. */
struct pending_subject {
	struct request_subject expected; /* Its id is 0 if no marker applies to the request. */
	struct hash128 hash;		 /* Reads: with the first `prefix_size` bytes of the key, names the marker. */
	uint16_t prefix_size;
	uint8_t failures; /* Writes: how often the guard has failed. */
	uint8_t cancels;  /* Jobs: how often it has tried to replace a move. */
	bool confirmed;	  /* Writes: a ReadIndex round has ended since the request arrived or its guard last failed. */
	bool admitted;	  /* Reads: the marker was as expected before the rows were read. */
	bool loading;	  /* Watches: the marker is being loaded. */
	bool hint;	  /* A NEAREST read of an entry, which any replica answers whatever its age. */
};

/* The part of a pending request that concerns transactions. */
struct pending_txn {
	struct buffer *keys; /* GET_MANY: its parts. NULL for any other request. */
	uint64_t version; /* Reads: they wait for the intents up to this version. 0 until they could first be served. */
	uint64_t until_ns; /* Reads: when that wait ends. */
	uint32_t size;	   /* PREPARE, LOCK: its share of `memory.proposed`. */
	uint8_t step;	   /* Writes: enum txn_step_kind, or 0. */
	bool loaded;	   /* GET_MANY: a pool job has brought its rows into the cache. */
};

enum pending_kind {
	PENDING_FREE = 0,
	PENDING_WRITE,
	PENDING_READ,
	PENDING_SCAN,
	PENDING_CHANGES,
	PENDING_CHANGE,
	PENDING_JOIN,
	PENDING_ADOPT,	      /* `connection` is a node, `group` the shard that it leads, and `request` the batch. */
	PENDING_SUBJECT_STEP, /* As PENDING_ADOPT. `status` is the answer if the command succeeds. */
	PENDING_COLLECTION,   /* Deletes chunks of a large value. */
	PENDING_REPAIR,	      /* `request` is a check's ticket, and `limit` the repair's position in its request. */
	PENDING_FEED,	      /* A command of the feed service; `request` is its enum feed_step_kind. */
	PENDING_INTERNAL
};
/* What proves that a read is fresh enough. */
enum read_by {
	READ_BY_ROUND = 0, /* A ReadIndex round that began after it arrived. */
	READ_BY_LEASE,	   /* This replica's lease, checked after the value was read. */
	READ_BY_AGE,	   /* A bound on the state's age, which the reply carries. */
};
struct pending {
	enum pending_kind kind;
	uint32_t generation, next_free;
	uint64_t connection, request, group;
	uint64_t policy;
	uint64_t paced_operation; /* ADOPT: see copy_acks_operation. */
	bool gateway;		  /* The requester is a node. */
	struct list awaiting;	  /* CHANGES: in the replica's `awaiting` list while it waits. */
	struct buffer *key;	  /* GET: the key; SCAN, CHANGES: the prefix */
	struct buffer *after;
	uint32_t limit;
	uint64_t session_index;
	uint64_t map_epoch;	/* Of the requester's map. */
	uint64_t judged_epoch;	/* Of the newest map that places the key in this shard. */
	uint64_t allowed_epoch; /* Of the map under which the reader was admitted. */
	uint64_t arrived_ns;	/* On the node's monotonic clock. */
	struct trace_context trace;
	uint64_t read_ns;  /* When the lease was checked after the read; 0 if none was used. */
	uint64_t fresh_ns; /* READ_BY_AGE: the state was current as of this time. */
	uint32_t staleness_max_ms;
	uint64_t held_ns;	 /* Since when it has waited for a write to its key; 0 if it does not. */
	uint8_t level;		 /* enum read_level */
	uint8_t by;		 /* enum read_by */
	uint8_t operation, path; /* Of a client's request: enum operation, enum count_path. */
	uint8_t status;		 /* Valid once `answered` is set. */
	struct phases phases;
	const struct request_handler *handler; /* Set for reads and watches. */
	struct pending_subject subject;
	struct pending_txn txn;
	struct request_listing listing;
	struct buffer *before;	       /* Owns listing.before. */
	struct feed_call *feed;	       /* SCAN: set if it reads or acknowledges a feed. */
	struct logged_request *logged; /* NULL unless the policy has an access log. */
	bool erases;		       /* A scan for an erasure. */
	bool yields;		       /* A chunk, whose reply asks the transfer to yield to other traffic. */
	uint64_t restore_version;      /* As in the request. */
	uint64_t restore_ticket;       /* As in the request. */
	bool answered;
	struct place place;	/* The requester's, checked again for the reply. Release clears only its text. */
	struct dom_actor actor; /* Of a client's request. Like `place`, it is not zeroed on release. */
};

struct pending *pending_take(struct node *node, enum pending_kind kind, uint64_t *token); /* NULL if full. */
struct pending *pending_find(struct node *node, uint64_t token);
void pending_release(struct node *node, struct pending *pending);
/* The answer is counted when the slot is released. */
static inline void pending_answered(struct pending *pending, enum status status)
{
	pending->status = (uint8_t)status;
	pending->answered = true;
}

#endif
