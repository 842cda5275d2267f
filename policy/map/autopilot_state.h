/* The placement controller's part of the cluster map: the pause flag, dead nodes, what operators have pinned, and the
 * latest decisions. Only meta changes it (autopilot/decisions.c). It is empty and not encoded below FEATURE_AUTOPILOT.
 */
#ifndef DOMICILE_POLICY_CONTROLLER_STATE_H
#define DOMICILE_POLICY_CONTROLLER_STATE_H

#include "base/codec.h"
#include "base/feature.h"

#define PIN_US (UINT64_C(3600) * 1000000)

enum { DEAD_NODES_MAX = 256, PINS_MAX = 64, DECISIONS_MAX = 64 };

/* Each comment names the fields of struct decision that the kind uses. */
enum decision_kind {
	DECISION_NODE_DEAD = 1,	     /* from; value: microseconds of silence; limit: dead_after. */
	DECISION_NODE_BACK = 2,	     /* from. */
	DECISION_HOLD = 3,	     /* value: unreachable nodes; limit: all nodes. */
	DECISION_RELEASE = 4,	     /* As DECISION_HOLD. */
	DECISION_REPLACE_VOTER = 5,  /* from; meta chooses `to`. */
	DECISION_REPAIR = 6,	     /* shard, from, to. */
	DECISION_SPLIT_SIZE = 7,     /* shard; value: bytes; limit: split_size. */
	DECISION_SPLIT_LOAD = 8,     /* shard; value: requests per second; limit: split_rate. */
	DECISION_SPLIT_BALANCE = 9,  /* shard, from, to; value: its bytes; limit: the gap between the nodes. */
	DECISION_COLOCATE = 10,	     /* shard moves to the nodes of other; value: bytes of both; limit: merge_size. */
	DECISION_MERGE = 11,	     /* shard goes into other; value and limit as DECISION_COLOCATE. */
	DECISION_BALANCE_BYTES = 12, /* shard, from, to; value: bytes on `from`; limit: bytes on `to`. */
	DECISION_BALANCE_LOAD = 13,  /* As DECISION_BALANCE_BYTES, in requests per second. */
	DECISION_PAUSE = 14,	     /* By an operator. */
	DECISION_RESUME = 15,	     /* By an operator. */
	/* Needs FEATURE_CAPACITY. shard; from: a destination without room; to: the node that takes its place, or 0 to
	 * revert the operation; value: the shard's bytes; limit: free bytes on `from`. */
	DECISION_ABANDON = 16,
	DECISION_SPREAD = 17, /* Needs FEATURE_HOSTS. shard, from, to. */
	DECISION_KIND_LAST = DECISION_SPREAD,
};

struct decision {
	uint8_t kind;	       /* enum decision_kind */
	uint64_t epoch;	       /* Of the map that the decision was based on. */
	uint64_t time_us;      /* Wall clock; set by meta. */
	uint64_t operation;    /* The operation that carries it out, or 0; set by meta. */
	uint64_t shard, other; /* Shard ids, or 0. */
	uint64_t from, to;     /* Node ids, or 0. */
	uint64_t value, limit; /* The measurement behind the decision, and what it was compared with. */
};

struct dead_node {
	uint64_t node;
	uint64_t since_us; /* Wall clock when it was declared dead. */
};

/* An operator's explicit placement, split or merge, which the controller must not undo for PIN_US. */
struct pin {
	uint64_t id;	   /* A shard to leave alone, or a policy whose shards must not be merged. */
	uint64_t since_us; /* Wall clock. */
};

struct controller_state {
	bool paused;
	bool holding; /* Too many nodes are unreachable for repairs to start. */
	uint16_t dead_count, pin_count, decision_count;
	uint64_t pin_evicted_us; /* since_us of the newest pin that had to make room; it now covers every id. */
	struct dead_node dead[DEAD_NODES_MAX];	  /* Sorted by node id. */
	struct pin pins[PINS_MAX];		  /* Oldest first. */
	struct decision decisions[DECISIONS_MAX]; /* Oldest first. */
};

const struct dead_node *controller_dead(const struct controller_state *state, uint64_t node); /* NULL: not dead. */
void controller_mark_dead(struct controller_state *state, uint64_t node, uint64_t now_us);
void controller_unmark_dead(struct controller_state *state, uint64_t node);
void controller_pin(struct controller_state *state, uint64_t id, uint64_t now_us);
bool controller_pinned(const struct controller_state *state, uint64_t id, uint64_t now_us);
void controller_record(struct controller_state *state, const struct decision *decision);
/* Drops the decisions of later kinds than `last`, which an older client cannot decode. */
void controller_forget_after(struct controller_state *state, enum decision_kind last);

/* A decision's kind is for the caller to check. */
void decision_codec(struct codec codec, struct decision *decision);
void controller_state_codec(struct codec codec, struct controller_state *state);
uint64_t controller_state_digest(const struct controller_state *state);

#endif
