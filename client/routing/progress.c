/* See client/routing/progress.h. */
#include "client/routing/progress.h"

#include "base/time_units.h"
#include "client/routing/downlink.h"

static uint64_t later(uint64_t a_ns, uint64_t b_ns)
{
	return a_ns > b_ns ? a_ns : b_ns;
}

struct request_progress progress_begin(const struct link_progress *link, uint64_t now_ns)
{
	return (struct request_progress){
		.sent_ns = now_ns, .moved_ns = now_ns, .sent = link->sent, .received = link->received
	};
}

bool progress_may_have_backlog(const struct link_progress *link)
{
	return link->sent >= link->acknowledged + DOWNLINK_LARGE_BYTES;
}

bool progress_move(struct request_progress *request, const struct link_progress *link, uint64_t now_ns)
{
	if (request->sent < link->acknowledged + DOWNLINK_LARGE_BYTES)
		return false;
	request->moved_ns = later(request->moved_ns, now_ns);
	return true;
}

void progress_answered(const struct request_progress *request, struct link_progress *link)
{
	link->overtaken_ns = later(link->overtaken_ns, request->moved_ns);
}

/* A few small frames delay nothing. */
static bool has_received_much(const struct request_progress *request, const struct link_progress *link)
{
	return link->received >= request->received + DOWNLINK_LARGE_BYTES;
}

/* Replies arrive in the order in which the node makes them. Once a later request has been answered, the node is known
 * to have held this one until then, however busy the connection is. */
uint64_t progress_excused_ns(const struct request_progress *request, const struct link_progress *link)
{
	const uint64_t held_ns = later(request->moved_ns, link->overtaken_ns);
	const uint64_t receiving_ns = link->frame_ns != 0 || has_received_much(request, link) ? link->heard_ns : 0;

	return request->moved_ns - request->sent_ns + later(receiving_ns, held_ns) - held_ns;
}

bool progress_was_queued(const struct request_progress *request, const struct link_progress *link, bool link_is_full)
{
	return request->moved_ns - request->sent_ns >= DOWNLINK_FULL_MS * MS_NS ||
	       (link_is_full && has_received_much(request, link));
}
