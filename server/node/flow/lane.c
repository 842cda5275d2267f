/* See lane.h. */
#include "server/node/flow/lane.h"

#include <assert.h>

#include "base/time_units.h"

static void await_reply(struct lane *lane, uint64_t rtt_ns, uint64_t now_ns)
{
	lane->silent_ns = now_ns + SECOND_NS + (rtt_ns < SECOND_NS ? rtt_ns : SECOND_NS);
}

struct message_mark lane_mark(struct lane *lane, uint64_t rtt_ns, uint64_t now_ns)
{
	assert(lane->confirmed <= lane->marked && lane->marked <= lane->sent);
	if (lane->confirmed == lane->marked)
		await_reply(lane, rtt_ns, now_ns);
	lane->marked = ++lane->sent;
	return (struct message_mark){
		.position = lane->sent, .in_flight = lane_in_flight(lane), .sent_ns = now_ns, .is_bulk = lane->is_bulk
	};
}

bool lane_confirm(struct lane *lane, const struct message_mark *reply, uint64_t rtt_ns, uint64_t now_ns)
{
	if (reply->position <= lane->confirmed || reply->position > lane->marked || reply->sent_ns > now_ns)
		return false;
	lane->confirmed = reply->position;
	lane->silences = 0;
	await_reply(lane, rtt_ns, now_ns);
	return true;
}

/* Silences are counted rather than timed, so that a pause of this process does not condemn its connections. */
bool lane_expire(struct lane *lane, uint64_t rtt_ns, uint64_t now_ns)
{
	assert(lane_deadline(lane) <= now_ns);
	if (lane->silences == 0)
		lane->overdue = lane->marked;
	if (++lane->silences < LANE_SILENCES_MAX) {
		await_reply(lane, rtt_ns, now_ns);
		return true;
	}
	lane->silences = 0;
	lane->confirmed = lane->marked = lane->sent;
	return false;
}
