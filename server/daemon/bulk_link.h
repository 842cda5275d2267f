/* A second connection to a peer, for bulk messages, so that they never queue in front of heartbeats or leases. It is
 * dialled when first needed, and within a region closed when idle. Messages are held back until the peer has been
 * verified. Runs on the event loop. */
#ifndef DOMICILE_SERVER_DAEMON_BULK_LINK_H
#define DOMICILE_SERVER_DAEMON_BULK_LINK_H

#include "server/daemon/link.h"

/* As the request ID of a HELLO between nodes. From the acceptor: it allows a bulk connection beside the main one. From
 * the dialler: this is that connection. The first release sends 0 and ignores the value. */
enum { HELLO_BULK = 1 };

struct bulk_link {
	struct link link;
	bool up; /* The peer has been verified. */
	struct held_message *held, *held_last;
	size_t held_bytes;
	uint64_t dial_after_ns; /* Set by a failed attempt. Until one succeeds, bulk messages share the main connection.
				 */
};

bool message_is_bulk(const struct message *message);
/* Sends, or holds the message while the link is connecting. BUSY if more than `queue_max` bytes would wait. */
enum status bulk_link_send(struct bulk_link *link, const struct message *message, size_t queue_max) MUST;
/* Sends a bulk message on a connection shared with other traffic, which keeps half of `queue_max` to itself. */
enum status bulk_send_shared(struct link link, const struct message *message, size_t queue_max) MUST;
/* Passes the held messages to `send` in order, or drops them if it is NULL. */
void bulk_link_release(struct bulk_link *link, void (*send)(void *arg, const struct message *message), void *arg);

#endif
