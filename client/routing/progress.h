/* Tells how much of a request's wait was spent on the wire: while its bytes were being sent and acknowledged, or while
 * other bytes were arriving ahead of its reply. That time does not count as the node's silence.
 *
 * A proxy acknowledges bytes on behalf of a dead node, and a paused node's kernel does too. Acknowledgements therefore
 * excuse only the requests that they have not reached yet. Pure. */
#ifndef DOMICILE_CLIENT_ROUTING_PROGRESS_H
#define DOMICILE_CLIENT_ROUTING_PROGRESS_H

#include <stdbool.h>
#include <stdint.h>

/* Of one connection. All zero is a new one. */
struct link_progress {
	uint64_t sent, received; /* Bytes of whole frames: queued for sending, and delivered. */
	uint64_t acknowledged;	 /* Of `sent`, at the last sample. */
	uint64_t heard_ns;	 /* When bytes last arrived. */
	uint64_t frame_ns;	 /* When the incomplete frame began to arrive; 0: there is none. */
	uint64_t overtaken_ns;	 /* The latest `moved_ns` of a request that has been answered. */
};

struct request_progress {
	uint64_t sent_ns;
	uint64_t moved_ns;	 /* When it was last seen waiting in an output that drains; at least `sent_ns`. */
	uint64_t sent, received; /* Of its connection, just after it was queued. */
};

struct request_progress progress_begin(const struct link_progress *link, uint64_t now_ns);
/* Whether enough may be unacknowledged that the connection should be sampled. */
bool progress_may_have_backlog(const struct link_progress *link);
/* `acknowledged` has just grown. True: the request is still behind it. */
bool progress_move(struct request_progress *request, const struct link_progress *link, uint64_t now_ns);
void progress_answered(const struct request_progress *request, struct link_progress *link);
uint64_t progress_excused_ns(const struct request_progress *request, const struct link_progress *link);
/* Whether it has waited behind bulk, so that its latency says nothing about distance. */
bool progress_was_queued(const struct request_progress *request, const struct link_progress *link, bool link_is_full);

#endif
