/* The replicas that this node hosts. Implemented in node_hosted.c; runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_HOSTED_H
#define DOMICILE_SERVER_NODE_HOSTED_H

#include "base/heap.h"
#include "base/list.h"
#include "server/node/service_table.h"
#include "server/replica/group_driver.h"

struct node;

#define HOSTED_MEMBER(service, type, member) type *member;

struct hosted {
	struct driver *driver;
	uint64_t group, policy; /* Meta's policy is 0. */
	struct heap_node timer;
	struct list turns;   /* In node->turns or node->later while `queued`. */
	struct list writing; /* In node->writing while it awaits the journal. */
	uint32_t reading;    /* Pool jobs that pin it. */
	bool queued;
	bool doomed;		      /* It is to be destroyed at the end of the event. */
	bool closing;		      /* It has stopped, and is to be closed instead (closed.h). Implies `doomed`. */
	uint64_t key_policy;	      /* The policy, also before the map is known. 0 for meta, and if nothing tells. */
	uint64_t promise_end_ns;      /* While `closing`: see driver_stop(). */
	bool gone;		      /* Its shard has left the map. */
	uint64_t leader_seen;	      /* The last node that was known to lead; 0 before the first. */
	uint64_t reconcile_index;     /* node_reconcile_soon() follows once this index is applied; 0 for none. */
	REPLICA_STATES(HOSTED_MEMBER) /* Each belongs to its service. */
};

struct hosted *node_hosted(const struct node *node, uint64_t group); /* NULL if the group has no replica here. */
/* Must follow any call that changes the replica's driver, to schedule its timer and its turn. */
void node_touch(struct node *node, struct hosted *hosted);
void node_turn_replica(struct node *node, struct hosted *hosted); /* Gives it a turn now. Not from its own callbacks. */
/* Creates meta's replica. Others are created in batches (replica_batch.h). */
enum status node_host_meta(struct node *node, uint64_t replica, const struct membership *birth) MUST;
bool node_may_block(const struct node *node); /* False while the loop rests from closing and reopening replicas. */
/* Recovering, and expected to finish: no leader feeds a removed replica, or meta's on a node outside meta. */
bool hosted_recovering(const struct node *node, const struct hosted *hosted);
/* Whether the replica leads, or currently hears its leader. */
bool node_leader_heard(const struct node *node, const struct hosted *hosted);

#endif
