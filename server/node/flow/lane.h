/* Counts the bytes that one connection to a peer has yet to deliver. The sender puts marks between its messages, and
 * the peer itself answers them, so a proxy's acknowledgements count for nothing. Pure. */
#ifndef DOMICILE_SERVER_NODE_FLOW_LANE_H
#define DOMICILE_SERVER_NODE_FLOW_LANE_H

#include "wire/message.h"

enum { LANE_SILENCES_MAX = 6 }; /* So many marks in a row, a second or more apart, show that a connection is dead. */

/* Positions in bytes; confirmed <= marked <= sent. A mark counts as one byte. All zero is a new main connection. */
struct lane {
	bool is_bulk;
	uint8_t silences; /* Times that `silent_ns` has passed since the last reply. */
	uint64_t sent, marked, confirmed;
	uint64_t overdue;     /* `marked` at the first silence. Valid while silences > 0. */
	uint64_t unmarked_ns; /* When the first byte after `marked` was sent. */
	uint64_t silent_ns;   /* When a reply is overdue. Valid while confirmed < marked. */
};

static inline uint64_t lane_in_flight(const struct lane *lane)
{
	return lane->sent - lane->confirmed;
}

static inline uint64_t lane_unmarked(const struct lane *lane)
{
	return lane->sent - lane->marked;
}

static inline void lane_count(struct lane *lane, uint64_t bytes, uint64_t now_ns)
{
	if (lane->sent == lane->marked)
		lane->unmarked_ns = now_ns;
	lane->sent += bytes;
}

/* UINT64_MAX if no mark is unanswered. */
static inline uint64_t lane_deadline(const struct lane *lane)
{
	return lane->confirmed < lane->marked ? lane->silent_ns : UINT64_MAX;
}

/* Returns the mark to send now. In all three functions, `rtt_ns` is the unloaded round trip, or 0 if it is unknown. */
struct message_mark lane_mark(struct lane *lane, uint64_t rtt_ns, uint64_t now_ns);
/* False if the reply confirms nothing new. */
bool lane_confirm(struct lane *lane, const struct message_mark *reply, uint64_t rtt_ns, uint64_t now_ns);
/* Call at the deadline. True: send another mark. False: the connection is dead, and its bytes no longer count. */
bool lane_expire(struct lane *lane, uint64_t rtt_ns, uint64_t now_ns);

#endif
