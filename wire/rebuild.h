/* Bodies of the admin verbs that rebuild a group after it has lost its quorum (docs/internals/recovery.md). They
 * need FEATURE_REBUILD. Decoders report malformed input in unpacker->bad. */
#ifndef DOMICILE_WIRE_REBUILD_H
#define DOMICILE_WIRE_REBUILD_H

#include "base/pack.h"
#include "wire/message.h"

/* No body. The answer is a struct survey_node, then one struct survey_replica per replica. */
#define REBUILD_VERB_SURVEY "recover.survey"
/* These answer with one byte, an enum rebuild_progress. They are idempotent. */
#define REBUILD_VERB_FENCE   "recover.fence"   /* Body: a struct node_set. */
#define REBUILD_VERB_RESIGN  "recover.resign"  /* Body: a group's ID. Releases before 0.4.0 lack it. */
#define REBUILD_VERB_REPLAY  "recover.replay"  /* Body: a struct rebuild_order for meta. */
#define REBUILD_VERB_DISCARD "recover.discard" /* Body: a group's ID. Releases before 0.5.0 lack it. */
#define REBUILD_VERB_REBUILD "recover.rebuild" /* Body: a struct rebuild_order. */

/* A rebuild adds a multiple of this to the term, so term / REBUILD_TERM_JUMP changes with every recovery. */
#define REBUILD_TERM_JUMP (UINT64_C(1) << 24)

enum rebuild_progress { REBUILD_PENDING = 0, REBUILD_DONE = 1 };

enum { NODE_SET_MAX = 512 };
struct node_set {
	uint16_t count;
	uint64_t ids[NODE_SET_MAX]; /* Distinct and not 0, in order of insertion. */
};
bool node_set_has(const struct node_set *set, uint64_t node);
bool node_set_add(struct node_set *set, uint64_t node); /* False if the node is new and the set is full. */
void node_set_encode(const struct node_set *set, struct packer *packer);
void node_set_decode(struct unpacker *unpacker, struct node_set *set);

struct survey_node {
	uint64_t map_epoch;	/* Of the node's active map. */
	uint64_t epoch_seen;	/* The highest epoch that the node or one of its replicas has acted on. */
	uint64_t id_next;	/* Of the active map. */
	struct node_set known;	/* The nodes of the active map. */
	struct node_set heard;	/* The peers that answer its heartbeats. */
	struct node_set fenced; /* Every node that it has ever fenced. */
};

enum replica_condition {
	REPLICA_USABLE = 0, /* A group can be rebuilt from it. */
	REPLICA_IS_WITNESS,
	REPLICA_OUTSIDE_POLICY,
	REPLICA_IS_EMPTY, /* It has not received the group's state yet. */
	REPLICA_IS_DAMAGED,
	REPLICA_HAS_DIVERGED,
	REPLICA_IS_LOCKED, /* Level 3: its policy's key is unavailable, so nothing else is known of it. */
};
const char *replica_condition_name(uint8_t condition);

/* A row with this group describes no replica. It says that the node has its map from a peer, and not from its own log.
 * Earlier releases skip it, like any group that the map lacks. */
#define SURVEY_MAP_FROM_PEER UINT64_MAX

struct survey_replica {
	uint64_t group, replica, term;
	struct log_position last;
	uint64_t version;	      /* The highest in its state and log. */
	uint8_t condition;	      /* enum replica_condition */
	bool serving;		      /* It holds a lease, so the group has a leader. */
	bool recovering;	      /* It has lost state, and counts towards no quorum. */
	struct membership membership; /* The latest in its log. */
};

struct rebuild_order {
	uint64_t group, replica;
	struct log_position base;    /* The new log starts after this position. */
	uint64_t map_epoch, id_next; /* Meta only: the least values for the new map. */
	struct node_set lost;	     /* The node must have fenced all of these. */
	bool empty;		     /* No copy has survived, and the shard starts again from this empty replica. */
	uint64_t version;	     /* New versions are above this one. */
};

void survey_node_encode(const struct survey_node *node, struct packer *packer);
void survey_node_decode(struct unpacker *unpacker, struct survey_node *node);
void survey_replica_encode(const struct survey_replica *replica, struct packer *packer);
void survey_replica_decode(struct unpacker *unpacker, struct survey_replica *replica);
void rebuild_order_encode(const struct rebuild_order *order, struct packer *packer);
void rebuild_order_decode(struct unpacker *unpacker, struct rebuild_order *order);

#endif
