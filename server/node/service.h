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

#include "server/node/node.h"
#include "server/node/service_table.h"

struct hosted;

enum { TICK_MS = 5000 }; /* The period of the `tick` hook. */

/* When a service opens. Until then its state is NULL, and only replica_open and replica_close are called. A node whose
 * admission was cut short closes the services of the later stages, and opens them again when it is admitted. */
enum service_stage {
	SERVICE_LOCKED,	      /* The data directory is locked. The node may belong to no cluster yet. */
	SERVICE_ADMITTED,     /* The node has an ID. Engines and journal are still closed. */
	SERVICE_ENGINES_OPEN, /* The replicas are known. The journal is still closed. */
};

struct service {
	enum service_stage stage;
	size_t state_size;   /* The node allocates this much, zeroed, before `open` and frees it after `close`. */
	size_t replica_size; /* The same for each replica. If 0, the member of struct hosted is the service's to set. */

	/* On failure these two set *why, and the node does not start. */
	enum status (*open)(struct node *node, const char **why);
	enum status (*recovered)(struct node *node, const char **why); /* The journal has been replayed. */
	void (*close)(struct node *node); /* After all replicas have closed. Also follows an `open` that failed. */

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
};

#define SERVICE_ID(name)	      SERVICE_ID_##name
#define SERVICE_ENUMERATE(name, type) SERVICE_ID(name),
enum service_id { NODE_SERVICES(SERVICE_ENUMERATE) SERVICE_COUNT };

#define SERVICE_DECLARE(name, type) extern const struct service name##_service;
NODE_SERVICES(SERVICE_DECLARE)

/* Schedules the service's `woken` hook, unless it is already due earlier. 0 means at the end of this event. */
void node_wake(struct node *node, enum service_id service, uint64_t at_ns);

#endif
