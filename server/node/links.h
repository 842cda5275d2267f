/* Flow control towards other nodes; see docs/internals/flow-control.md. Every message to a peer passes through
 * links_send(). A peer of an earlier release gets each message at once and whole. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_LINKS_H
#define DOMICILE_SERVER_NODE_LINKS_H

#include "wire/message.h"

struct node;

void links_send(const struct node *node, uint64_t to, const struct message *message);
/* Takes a FRAGMENT. Returns whether it completes a message. That borrows from the fragment and from *memory, which the
 * caller frees in either case, and is valid until the next call. */
bool links_join(struct node *node, uint64_t from, const struct message_fragment *fragment, struct message *whole,
	void **memory);
/* Whether a message that was sent at `sent_ns` may be unanswered only because the link is slow. Its sender should then
 * go on waiting, since another copy would add to the queue. */
bool links_is_delivering(const struct node *node, uint64_t to, uint64_t sent_ns);
/* Whether the peer answers pings, but two bulk connections to it have recently died with unconfirmed data. */
bool links_is_broken(const struct node *node, uint64_t to);
/* Whether the group's writes wait here for a link that is delivering, and `bytes` would fill that link's window. For a
 * leader, these are links without which it has no quorum. For a follower, it is the link to the leader. */
bool links_limit_writes(const struct node *node, uint64_t group, uint64_t bytes);

#endif
