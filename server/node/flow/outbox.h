/* Decides when, and on which of the two connections, the data for one peer is sent. docs/internals/flow-control.md has
 * the design. Messages belong to flows, and those of one flow arrive in order unless a packet is lost just as the flow
 * changes its connection. Urgent messages do not pass through here. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_FLOW_OUTBOX_H
#define DOMICILE_SERVER_NODE_FLOW_OUTBOX_H

#include "base/flow_window.h"
#include "base/hash_table.h"
#include "server/node/flow/lane.h"

enum flow_kind {
	FLOW_APPENDS,
	FLOW_CALLS,	 /* Forwarded writes, and other large messages for which somebody waits. */
	FLOW_BACKGROUND, /* Snapshots and moves. They never use the main connection. */
	FLOW_KINDS,
};

struct flow_id {
	uint64_t policy; /* 0 for meta and for messages between nodes. */
	enum flow_kind kind;
};

struct outbox;

struct outbox_owner {
	/* `message->bulk` names the connection. */
	void (*send)(struct outbox *outbox, const struct message *message);
	/* The group that outbox_append_room() made wait may send now. It may call the outbox. */
	void (*wake)(struct outbox *outbox, uint64_t group);
	void (*redial)(struct outbox *outbox, bool bulk); /* The connection is dead. */
};

struct outbox {
	const struct outbox_owner *owner;
	uint64_t epoch;
	struct lane main, bulk;
	struct flow_window window; /* Of the bulk connection. */
	struct hash_table flows;
	struct list backlog; /* The flows that have queued messages or waiting groups, in the order of their turns. */
	uint64_t queued;     /* Bytes of all queued messages. */
	uint64_t message_count;	  /* Numbers the fragmented messages. */
	uint32_t streams_in_use;  /* A bit for each of the FRAGMENT_STREAMS. */
	uint64_t release_ns;	  /* When a flow that has left the main connection may start; UINT64_MAX: none waits. */
	uint64_t woken_group;	  /* During the `wake` callback; else 0. */
	int64_t return_min_ns[2]; /* The least one-way delay of replies, plus the clocks' offset: now and last tick. */
	/* Messages that were handed over before `delivered_ns` have arrived, and the peer has had time to answer them.
	 */
	uint64_t delivered_ns;
	struct {
		uint64_t handed_ns, position; /* Those before this time have arrived once `bulk` is confirmed so far. */
		uint64_t confirmed_ns;	      /* When that was; 0 until then. */
	} checkpoint;
	uint64_t proven_bytes, proven_ns; /* The most in flight that was recently delivered in time, and when. */
	uint64_t confirmed_ns;		  /* When `bulk` was last confirmed, or ceased to be idle. */
	uint64_t full_ns;		  /* Total time for which messages have waited for the window. */
	uint64_t full_bytes;		  /* What was delivered in that time. */
};

/* `epoch` must differ from that of every earlier outbox for this peer, also in earlier processes. */
void outbox_init(struct outbox *outbox, const struct outbox_owner *owner, uint64_t epoch);
void outbox_deinit(struct outbox *outbox);

/* Sends or queues the message, of about `size` bytes. It is dropped if it would wait behind others
 * of its flow, and all flows together have OUTBOX_QUEUE_MAX bytes queued. */
enum { OUTBOX_QUEUE_MAX = 64 << 20 };
void outbox_send(struct outbox *outbox, struct flow_id id, const struct message *message, size_t size, uint64_t now_ns);
/* The bytes of entries that the group's next append should have at most. With 0 it has to wait for `wake`. */
uint32_t outbox_append_room(struct outbox *outbox, uint64_t policy, uint64_t group);
/* Whether a message that was handed over at `handed_ns` may be unanswered only because the link is slow. */
bool outbox_is_delivering(const struct outbox *outbox, uint64_t handed_ns, uint64_t now_ns);
/* The window, if the flow has messages that wait for it and the peer is confirming bytes. Otherwise 0. */
uint64_t outbox_limiting_window(const struct outbox *outbox, struct flow_id id, uint64_t now_ns);

/* Whether the reply ends a long silence of the bulk connection, and passes over the marks that were overdue. A slow
 * link answers every mark in order, so these were lost with a connection that TCP has given up. Call it first. */
bool outbox_reply_shows_loss(const struct outbox *outbox, const struct message_mark *reply);
void outbox_mark_answered(struct outbox *outbox, const struct message_mark *reply, uint64_t now_ns);
uint64_t outbox_deadline(const struct outbox *outbox);
void outbox_expired(struct outbox *outbox, uint64_t now_ns);
/* Every few seconds. Forgets idle flows, and with `probes` checks that the main connection is alive. */
void outbox_tick(struct outbox *outbox, bool probes, uint64_t now_ns);

#endif
