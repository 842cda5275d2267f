/* The requests that wait for a Raft group, in a table of slots. A token names a slot and its generation, so an outcome
 * for a request that is gone finds nothing. The slot's type says what happens next. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_PENDING_H
#define DOMICILE_SERVER_NODE_PENDING_H

#include "base/actor.h"
#include "policy/place.h"
#include "server/node/pending_table.h"
#include "server/node/phases.h"
#include "wire/message.h"

struct command;
struct driver_outcome;
struct hosted;
struct request_handler;

enum { PENDING_MAX = 65536 }; /* Slots, for all connections together. */

enum pending_kind {
	PENDING_FREE = 0,
	PENDING_WRITE,
	PENDING_READ,	  /* Of the keys that it names. */
	PENDING_SCAN,	  /* Of the rows under a prefix. */
	PENDING_CHANGES,  /* Of the changes under a prefix. */
	PENDING_ADMIN,	  /* A change of the map. */
	PENDING_INTERNAL, /* No connection waits for it. Its type decides what `connection` and `request` mean. */
};

/* `proposed` and `readable` take over the slot: they release it, or wait again. */
struct pending_type {
	enum pending_kind kind;
	/* Its proposal has an outcome, which is never LOCKED. If this is NULL, the slot is just released. */
	void (*proposed)(struct node *node, struct hosted *hosted, struct pending *pending,
		const struct driver_outcome *outcome);
	/* Its ReadIndex round, or its wait for a write or lock, has ended. `leader` is a replica's ID, or 0. */
	void (*readable)(
		struct node *node, struct hosted *hosted, struct pending *pending, enum status status, uint64_t leader);
	/* Frees what `own` holds. Also called if the connection closes. May be NULL. */
	void (*released)(struct node *node, struct pending *pending);
};

/* For a proposal whose sender looks at the replica's state later, and needs no outcome. */
extern const struct pending_type pending_unobserved;

/* What proves that a read is fresh enough. */
enum read_by {
	READ_BY_ROUND = 0, /* A ReadIndex round that began after it arrived. */
	READ_BY_LEASE,	   /* This replica's lease, checked after the value was read. */
	READ_BY_AGE,	   /* A bound on the state's age, which the reply carries. */
};

struct pending_read {
	const struct request_handler *handler;
	struct buffer *parts;	 /* The keys of a read of several; otherwise NULL. */
	uint64_t guard_hash;	 /* Of the key of another row that the answer depends on; 0 if there is none. */
	uint64_t session_index;	 /* The replica must have applied this. */
	uint64_t map_epoch;	 /* Of the requester's map. */
	uint64_t judged_epoch;	 /* Of the newest map that places the key in this shard. */
	uint64_t allowed_epoch;	 /* Of the map under which the reader was admitted. */
	uint64_t read_ns;	 /* When the lease was checked after the read; 0 if none was used. */
	uint64_t fresh_ns;	 /* READ_BY_AGE: the state was current as of this time. */
	uint64_t held_ns;	 /* Since when it has waited for a write to its key; 0 if it does not. */
	uint64_t locks_until_ns; /* When its wait for locks ends; 0 until it could first be served. */
	uint64_t hint_epoch;	 /* Of a hint for an alias: the epoch that its reply carries (wire/alias.h). */
	uint32_t staleness_max_ms;
	uint8_t level;	   /* enum read_level */
	uint8_t by;	   /* enum read_by */
	bool from_node;	   /* The requester is a node's front end. */
	bool hint;	   /* Any replica answers it, whatever the age of its state. */
	bool version_only; /* The reply must not show the value. */
};

/* Room for a struct that only one feature knows. It starts zeroed. */
#define PRIVATE_ROOM(member, size) _Alignas(8) unsigned char member[size]; /* NOLINT(bugprone-macro-parentheses) */
/* Defines `part *function(const holder *)`, which returns the contents of such a member. */
#define PRIVATE_PART(function, part, holder, member)                                                                   \
	static inline __typeof__(part) *function(const holder *of)                                                     \
	{                                                                                                              \
		_Static_assert(sizeof(part) <= sizeof(of->member), "the member needs more room");                      \
		return (void *)of->member;                                                                             \
	}

struct pending {
	const struct pending_type *type; /* It may be replaced by another of the same kind. */
	uint32_t generation, next_free;
	uint64_t connection, request, group, policy;
	uint8_t kind;		 /* That of its type. */
	uint8_t operation, path; /* Of a client's request: enum operation, enum count_path. */
	bool lists_names;	 /* It is a scan that returns only the names of a subject's keys, or its aliases. */
	uint8_t status;		 /* Valid once `answered` is set. */
	bool answered;
	bool lock_timed_out; /* Its outcome is BUSY because a lock was not released in time. */
	bool yields;	     /* Its reply asks the client to yield to other traffic. */

	/* Copies from a client's request. */
	uint32_t limit;
	uint32_t page_bytes;	    /* 1 to SCAN_BYTES_MAX. */
	struct buffer *key, *after; /* `key` is the prefix of a scan or watch. The release unreferences both. */
	uint64_t restore_version;
	struct trace_context trace;

	uint64_t arrived_ns; /* On the node's monotonic clock. */
	struct phases phases;
	struct pending_read read;
	/* For a client's write: hands its final command to the replica. */
	void (*propose)(struct node *node, struct hosted *hosted, uint64_t token, const struct command *command);
	PRIVATE_ROOM(own, 24) /* Belongs to its type. */
	PENDING_PARTS(PRIVATE_ROOM)

	/* The release clears only the texts of these two. */
	struct place place; /* The requester's, checked again for the reply. */
	struct dom_actor actor;
};

/* Returns a zeroed slot, or NULL if all are in use. */
struct pending *pending_take(struct node *node, const struct pending_type *type, uint64_t *token);
struct pending *pending_find(struct node *node, uint64_t token); /* NULL if it has been released. */
uint64_t pending_token(const struct node *node, const struct pending *pending);
void pending_release(struct node *node, struct pending *pending);

/* These call the function of the slot's type, unless the slot has been released. */
void pending_proposed(struct node *node, struct hosted *hosted, uint64_t token, const struct driver_outcome *outcome);
void pending_readable(struct node *node, struct hosted *hosted, uint64_t token, enum status status, uint64_t leader);

/* The answer is counted when the slot is released. */
static inline void pending_answered(struct pending *pending, enum status status)
{
	pending->status = (uint8_t)status;
	pending->answered = true;
}

#endif
