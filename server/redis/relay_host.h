/* What the node lends the Redis front end to serve connections on reactor threads. server/daemon/front/redis_reactors.c
 * implements it. See docs/internals/architecture.md. */
#ifndef DOMICILE_SERVER_REDIS_RELAY_HOST_H
#define DOMICILE_SERVER_REDIS_RELAY_HOST_H

#include "base/actor.h"
#include "base/list.h"
#include "wire/message.h"

struct event_base;

enum { RELAY_KEYS_MAX = 64 }; /* In one command that a reactor answers. */

/* Strong reads of some keys at one instant. */
struct relay_read {
	const struct dom_actor *actor;
	uint64_t map_epoch; /* The read fails under any other cluster map. */
	size_t size_max;    /* It also fails if the values have more bytes in total. */
	uint32_t count;
	struct bytes keys[RELAY_KEYS_MAX];

	struct row_read rows[RELAY_KEYS_MAX]; /* The caller releases their owners. */
	uint64_t wall_us;		      /* The time that TTLs count from; 0 if no row has a TTL. */
};

struct relay_host {
	void *arg;
	uint32_t count; /* Of reactors. 0: the main loop serves the connections. */

	/* On the main loop. */
	struct event_base *(*base)(void *arg, uint32_t reactor);
	void (*to_reactor)(void *arg, uint32_t reactor, struct list *letter);
	void (*count_forwarded)(void *arg, uint32_t reactor);
	uint64_t (*applied_epoch)(void *arg); /* Of the node's map; 0 from a change until redis_access_changed(). */
	void (*drain)(void *arg);	      /* Ends the threads, then delivers what is left: to the reactors first. */

	/* On that reactor. */
	void (*to_main)(void *arg, uint32_t reactor, struct list *letter);
	bool (*read)(void *arg, uint32_t reactor, struct relay_read *read); /* False: ask the main loop. */
};

/* The host passes the letters of each direction to these, in order and in batches. `unused` may be anything. */
void relay_receive_on_reactor(void *unused, struct list *batch);
void relay_receive_on_main(void *unused, struct list *batch);

#endif
