/* Reads one feed from all of its shards, orders the events and acknowledges them. A state machine without sockets or
 * clock: it asks its driver to run operations (client/routing/operation.h), and is told how they ended. It keeps
 * nothing that has to survive a crash. See docs/internals/feeds.md.
 *
 * The driver calls feed_consumer_next() until it returns NULL: at the start, after any other call, and at
 * feed_consumer_wake_ns(). It then takes events whenever it wants them. One thread, the router's. */
#ifndef DOMICILE_CLIENT_ROUTING_FEED_CONSUMER_H
#define DOMICILE_CLIENT_ROUTING_FEED_CONSUMER_H

#include "client/routing/operation.h"

enum consumed_kind { /* The values of enum dom_event. */
	CONSUMED_PUT = 1,
	CONSUMED_DELETE,
	CONSUMED_EXPIRE,
	CONSUMED_LEFT,
	CONSUMED_ARRIVED,
	CONSUMED_ERASED,
	CONSUMED_MARK,
};

struct consumed_event {
	uint8_t kind;	    /* enum consumed_kind */
	bool large;	    /* A put of a large value, which is not included. */
	bool ends_page;	    /* A good point to stop and acknowledge. */
	struct bytes key;   /* Or the subject's name. Empty in a mark. */
	struct bytes value; /* Empty unless it is a put. */
	uint64_t version;
	uint64_t position;   /* As in struct feed_event. A mark has its version. */
	uint64_t expires_us; /* 0: no TTL. */
	uint64_t size;	     /* Bytes of the whole value. */
	uint64_t policy;     /* The policy in which it happened; 0 in a mark. */
};

struct feed_consumer_spec {
	struct router *router;
	struct lanes *lanes;		/* Its generator supplies the readers' IDs. */
	uint64_t feed;			/* The ID of a feed that is, or was, in the router's map. */
	uint32_t page_events;		/* At most this many per read; 0: the default. */
	uint64_t generation;		/* To continue as that consumer; 0 for a new one. */
	void *(*allocate)(size_t size); /* Like malloc(). */
	void (*release)(void *memory);	/* Like free(). */
};

struct feed_consumer;
struct feed_exchange; /* One running operation. */

struct feed_consumer *feed_consumer_new(const struct feed_consumer_spec *spec); /* NULL: no memory. */
void feed_consumer_free(struct feed_consumer *consumer); /* The driver has abandoned the running operations. */

/* The next operation to run, or NULL. `spec` points into the exchange. */
struct feed_exchange *feed_consumer_next(struct feed_consumer *consumer, uint64_t now_ns, struct operation_spec *spec);
uint64_t feed_consumer_wake_ns(const struct feed_consumer *consumer); /* UINT64_MAX: no timer is needed. */
/* The operation has FINISHED with this `text`. `reply` is used only if the action is `answered`. Frees the exchange. */
void feed_consumer_ended(struct feed_consumer *consumer, struct feed_exchange *exchange,
	const struct operation_action *finished, const struct message_reply *reply, const char *text, uint64_t now_ns);

uint64_t feed_consumer_generation(const struct feed_consumer *consumer); /* 0 until it has one. */
/* Goes back to the first event that the shards have not deleted. */
void feed_consumer_rewind(struct feed_consumer *consumer);
/* False: no event can be delivered now. The event's bytes are valid until the next call of any function here. */
bool feed_consumer_take(struct feed_consumer *consumer, struct consumed_event *event) MUST;
/* Every change that was committed before the consumer was created has been taken. */
bool feed_consumer_caught_up(const struct feed_consumer *consumer);
/* Starts to acknowledge all events taken so far. Returns a number for feed_consumer_acknowledged(). */
uint64_t feed_consumer_acknowledge(struct feed_consumer *consumer);
/* The shards have deleted those events, except for any that may be delivered again: those whose keys or leader have
 * moved, and those of a page that was taken only in part. */
bool feed_consumer_acknowledged(const struct feed_consumer *consumer, uint64_t number);
/* OK, or why some shard cannot be read or acknowledged now. The consumer keeps trying, and goes on with the others.
 * NOT_FOUND (the feed was deleted), CONFLICT (it has lost events) and REPLACED are final. */
enum status feed_consumer_failure(const struct feed_consumer *consumer, const char **text) MUST;

#endif
