/* The writes of one policy and principal that a client has in flight to one node: how many there may be, and how long
 * each should take. See docs/internals/flow-control.md. Pure; runs on the router's thread. */
#ifndef DOMICILE_CLIENT_ROUTING_SEND_WINDOW_H
#define DOMICILE_CLIENT_ROUTING_SEND_WINDOW_H

#include "base/flow_window.h"
#include "base/list.h"
#include "wire/message.h"

struct send_window {
	uint64_t in_flight;	   /* The cost of `counted`. */
	uint64_t delivered;	   /* The cost of all writes that were answered with an outcome. */
	struct list counted;	   /* The writes in flight that have not lapsed, oldest first. */
	uint64_t latency_ns;	   /* Moving average from send to outcome; 0 before the first. */
	uint64_t answered_ns;	   /* When the last outcome arrived. */
	uint64_t answered_sent_ns; /* When the write of that outcome was sent. */
	uint64_t ns_per_byte;	   /* Of the last large write that was answered. */
	uint64_t large_until_ns;   /* When the large writes in flight should have been answered. */
	uint64_t shed_ns;	   /* When a write was last given up unsent; 0 if none has been. The owner sets it. */
	struct flow_window flow;
};

/* It lives in its owner, from send_window_add() to send_window_remove(). */
struct sent_write {
	struct list counted;
	uint64_t sent_ns;
	uint64_t delivered;   /* The window's count when it was sent. */
	uint64_t transfer_ns; /* How long it and the large writes ahead of it should take; 0 if none is large. */
	uint32_t cost;
};

void send_window_init(struct send_window *window);
/* Starts no larger than the window for another replica of the same shards, whose limit is probably the same. */
void send_window_inherit(struct send_window *window, const struct send_window *other);
/* An empty window has room for a write of any size. Very late writes lapse here: they no longer count. */
bool send_window_has_room(struct send_window *window, uint64_t now_ns);
/* How much of its timeout a write that has had to wait must have left when it is sent. */
uint64_t send_window_needed_ns(const struct send_window *window, size_t size, uint64_t timeout_ns, uint64_t now_ns);

void send_window_add(struct send_window *window, struct sent_write *write, size_t size, uint64_t now_ns);
void send_window_answered(
	struct send_window *window, struct sent_write *write, const struct message_reply *reply, uint64_t now_ns);
void send_window_remove(struct send_window *window, struct sent_write *write); /* It may be repeated. */

/* The write's answer is due send_window_expected_ns() after send_window_since_ns(). */
uint64_t send_window_since_ns(const struct send_window *window, const struct sent_write *write);
/* The same for a node that was last heard at `heard_ns`. It is later only if large writes are in flight. */
uint64_t send_window_heard_since_ns(
	const struct send_window *window, const struct sent_write *write, uint64_t heard_ns);
uint64_t send_window_expected_ns(const struct send_window *window, const struct sent_write *write);

#endif
