/* A service is a feature of the node with its own state and hooks. The node's core knows it only by its row in
 * service_table.h. To add one:
 *
 *     struct greeter { uint64_t greetings; };
 *
 *     static void greet(struct node *node)
 *     {
 *             greeter_state(node)->greetings++;
 *     }
 *
 *     const struct service greeter_service = { .state_size = sizeof(struct greeter), .tick = greet };
 *
 * and the row SERVICE(greeter, struct greeter). core.h has what it may ask of the node. All hooks are optional, and run
 * on the event loop. */
#ifndef DOMICILE_SERVER_NODE_SERVICE_H
#define DOMICILE_SERVER_NODE_SERVICE_H

#include "server/node/events.h"
#include "server/node/node.h"
#include "server/node/service_table.h"

struct command;
struct driver;
struct driver_options;
struct driver_outcome;
struct driver_owner;
struct hosted;
struct verb_call;

enum { TICK_MS = 5000 }; /* The period of the `tick` hook. */

/* When a service opens. Until then its state is NULL, and only attach, replica_open and replica_close are called. A
 * node whose admission was cut short closes the services of the later stages, and opens them again when it is admitted.
 */
enum service_stage {
	SERVICE_KEYS = -1,    /* Before the others, which read encrypted files. */
	SERVICE_LOCKED,	      /* The data directory is locked. The node may belong to no cluster yet. */
	SERVICE_ADMITTED,     /* The node has an ID. Engines and journal are still closed. */
	SERVICE_ENGINES_OPEN, /* The replicas are known. The journal is still closed. */
};

/* A replica on this node's disk, which need not be open. */
struct stored_replica {
	uint64_t group, replica;
	uint64_t policy; /* 0 for meta, and if it is unknown. */
	uint64_t size;	 /* Bytes of its engine. Only set for a removal. */
	bool witness;	 /* Only set for a creation. */
};

struct service {
	enum service_stage stage;
	size_t state_size;   /* The node allocates this much, zeroed, before `open` and frees it after `close`. */
	size_t replica_size; /* The same for each replica. If 0, the member of struct hosted is the service's to set. */

	/* On failure these two set *why, and the node does not start. */
	enum status (*open)(struct node *node, const char **why);
	enum status (*recovered)(struct node *node, const char **why); /* The journal has been replayed. */
	void (*close)(struct node *node); /* After all replicas have closed. Also follows an `open` that failed. */
	enum status (*start[START_STEPS])(struct node *node, struct start *start); /* See events.h. */

	/* At the end of an event: `woken` once the time given to node_wake() has come, unless the event has
	 * made the node fail, and `run` always. */
	void (*woken)(struct node *node);
	void (*run)(struct node *node);
	/* For a service that computes when it needs an event, instead of calling node_wake(). UINT64_MAX: never. */
	uint64_t (*deadline)(const struct node *node);
	void (*expired)(struct node *node); /* Any timer of the node has expired. Precedes the replicas' timers. */
	void (*tick)(struct node *node);

	/* The active map has a new epoch. This may happen in the middle of an event: act on replicas in `woken`. */
	void (*map_changed)(struct node *node);
	/* A peer's message that is not for a Raft group, nor a verb. Returns false for another service's kind. */
	bool (*received)(struct node *node, uint64_t from, const struct message *message);
	void (*metrics)(const struct node *node, struct metrics *metrics); /* Only on an admitted node. */

	void (*replica_open)(struct node *node, struct hosted *hosted);
	void (*replica_turned)(struct node *node, struct hosted *hosted); /* After each driver_turn(). */
	void (*replica_close)(struct hosted *hosted);			  /* Its driver is already closed. */
	/* BUSY delays the creation, and any other failure refuses it. */
	enum status (*replica_creating)(struct node *node, const struct stored_replica *stored);
	void (*replica_removing)(struct node *node, const struct stored_replica *stored); /* Before its files go. */
	void (*replica_removed)(struct node *node, const struct stored_replica *stored);
	/* At startup, before the engine opens: sets the group and policy of `replica`, or returns false. */
	bool (*identifies)(const struct node *node, struct stored_replica *stored);

	/* Events; see events.h. */
	void (*on[NODE_EVENTS])(struct node *node);
	void (*on_replica[REPLICA_EVENTS])(struct node *node, struct hosted *hosted);
	void (*on_peer[PEER_EVENTS])(struct node *node, uint64_t peer);

	/* Questions. The first service that returns true settles one, and the later services are not asked. */
	/* It has taken a message on the client port that is not a verb. */
	bool (*requested)(
		struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message);
	/* It has refused a verb that is meant for `callers` (policy/access/admin_rules.h), and has replied. */
	bool (*refuses_verb)(struct node *node, const struct verb_call *call, uint8_t callers);
	/* It has taken a peer's message of any kind, before the node looks at it. */
	bool (*intercepts)(struct node *node, uint64_t from, const struct message *message);
	/* A group's message from or to the peer is to be dropped, although it has passed the residency check. */
	bool (*drops[DIRECTIONS])(
		struct node *node, struct hosted *hosted, uint64_t peer, const struct message *message);
	bool (*needs_log)(struct node *node, const struct hosted *hosted); /* The shard may not be merged yet. */
	/* The shard has left the map, but its replica may not be removed yet. */
	bool (*keeps_replica)(struct node *node, const struct hosted *hosted);
	bool (*delays_unlock)(struct node *node, struct driver *driver); /* It has its log, but must not start yet. */

	/* The replicas' drivers (server/replica/group_driver.h). A callback that concerns one service is set by its
	 * `attach`, with the node as `arg`. The core passes on the three that concern several. */
	void (*attach)(struct driver_owner *owner); /* Once, before any service opens. */
	void (*fenced)(struct node *node, struct hosted *hosted, const struct command *fence);
	void (*decided)(struct node *node, const struct command *command, const struct driver_outcome *outcome);
	bool (*proposing)(struct node *node, struct hosted *hosted);

	/* These fill in the service's own fields. */
	void (*configure)(const struct node *node, struct driver_options *options);
	void (*health)(struct node *node, struct message_health_reply *reply); /* The answer to a peer's probe. */
};

#define SERVICE_ID(name)	      SERVICE_ID_##name
#define SERVICE_ENUMERATE(name, type) SERVICE_ID(name),
enum service_id { NODE_SERVICES(SERVICE_ENUMERATE) SERVICE_COUNT };

#define SERVICE_DECLARE(name, type) extern const struct service name##_service;
NODE_SERVICES(SERVICE_DECLARE)

/* Schedules the service's `woken` hook, unless it is already due earlier. 0 means at the end of this event. */
void node_wake(struct node *node, enum service_id service, uint64_t at_ns);

#endif
