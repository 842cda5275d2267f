/* See client/routing/send_window.h. */
#include "client/routing/send_window.h"

#include "base/time_units.h"

enum {
	WRITE_COST = 4096,	  /* What a write costs besides its bytes. The initial window thus has about 500. */
	LARGE_COST = 64 << 10,	  /* From here on, a write's latency depends on its size. */
	FIRST_NS_PER_BYTE = 1000, /* Assumed until a large write has been answered: 8 Mbit/s. */
	NARROW_TRANSFERS = 4,	  /* The link behind a node that is alive may be this many times slower. */
	PING_GAP_MS = 2500,	  /* A node that is alive is heard this often, since a quiet connection is pinged. */
	LAPSE_MS = 1000,	  /* A write that is this late is taken to wait for a lock or a quorum. */
	MARGIN_MS = 500,	  /* To spare when a write is sent; at most an eighth of its timeout. */
	SHEDDING_MS = 1000,	  /* After a write was given up, others need more time to spare for this long: */
	SHEDDING_MARGIN_MS = 400, /* this much, but no more than */
	SHEDDING_LATENCIES = 3,	  /* this many latencies. */
};

/* The target exceeds that of a node's own window, so that the node has writes to choose from. */
static const struct flow_limits limits = {
	.min = 32 << 10, .initial = 2 << 20, .max = 64 << 20, .target_ns = 250 * MS_NS
};

static uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static uint64_t most(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

void send_window_init(struct send_window *window)
{
	*window = (struct send_window){ .ns_per_byte = FIRST_NS_PER_BYTE };
	list_init(&window->counted);
	flow_window_init(&window->flow, limits);
}

void send_window_inherit(struct send_window *window, const struct send_window *other)
{
	if (other->flow.bytes < window->flow.bytes)
		window->flow.bytes = other->flow.bytes;
}

uint64_t send_window_expected_ns(const struct send_window *window, const struct sent_write *write)
{
	return most(window->latency_ns, write->transfer_ns);
}

/* A node takes a connection's writes in order. While it answers those that were sent no later than this one, this one
 * is only waiting for its turn. */
uint64_t send_window_since_ns(const struct send_window *window, const struct sent_write *write)
{
	const bool overtaken = window->answered_sent_ns > write->sent_ns + window->latency_ns;

	return overtaken ? write->sent_ns : most(write->sent_ns, window->answered_ns);
}

/* A copy of a large write would share the link that delays it. A node that is alive gives up by itself if the shard is
 * stuck. */
uint64_t send_window_heard_since_ns(const struct send_window *window, const struct sent_write *write, uint64_t heard_ns)
{
	const uint64_t gap_ns = PING_GAP_MS * MS_NS;
	const uint64_t alive_ns = heard_ns + gap_ns - least(gap_ns, 3 * send_window_expected_ns(window, write));
	const uint64_t since_ns = send_window_since_ns(window, write);

	return most(since_ns, least(alive_ns, since_ns + NARROW_TRANSFERS * write->transfer_ns));
}

bool send_window_has_room(struct send_window *window, uint64_t now_ns)
{
	while (window->in_flight >= window->flow.bytes) {
		struct sent_write *oldest = LIST_ENTRY(window->counted.next, struct sent_write, counted);

		if (now_ns < send_window_since_ns(window, oldest) + 2 * send_window_expected_ns(window, oldest) +
				     LAPSE_MS * MS_NS)
			return false;
		send_window_remove(window, oldest);
	}
	return true;
}

/* In a lasting overload every write is sent at the last moment, and the node would refuse most. Giving up sooner then
 * costs nothing, as newer writes take its place. */
uint64_t send_window_needed_ns(const struct send_window *window, size_t size, uint64_t timeout_ns, uint64_t now_ns)
{
	const uint64_t transfer_ns = size >= LARGE_COST ? size * window->ns_per_byte : 0;
	uint64_t needed_ns = most(window->latency_ns, transfer_ns) + least(timeout_ns / 8, MARGIN_MS * MS_NS);

	if (!period_elapsed(now_ns, window->shed_ns, SHEDDING_MS * MS_NS))
		needed_ns += least(SHEDDING_LATENCIES * window->latency_ns, SHEDDING_MARGIN_MS * MS_NS);
	return least(needed_ns, timeout_ns - timeout_ns / 4);
}

void send_window_add(struct send_window *window, struct sent_write *write, size_t size, uint64_t now_ns)
{
	write->cost = (uint32_t)size + WRITE_COST;
	if (write->cost >= LARGE_COST)
		window->large_until_ns = most(window->large_until_ns, now_ns + write->cost * window->ns_per_byte);
	write->sent_ns = now_ns;
	write->delivered = window->delivered;
	write->transfer_ns = most(window->large_until_ns, now_ns) - now_ns;
	list_push_back(&window->counted, &write->counted);
	window->in_flight += write->cost;
}

void send_window_remove(struct send_window *window, struct sent_write *write)
{
	if (!list_linked(&write->counted))
		return;
	assert(window->in_flight >= write->cost);
	window->in_flight -= write->cost;
	list_remove(&write->counted);
}

/* The sample counts what was delivered meanwhile, and not what was in flight, since the node may have refused that. */
static void note_outcome(struct send_window *window, const struct sent_write *write, uint64_t now_ns)
{
	const uint64_t delay_ns = now_ns - write->sent_ns;

	window->delivered += write->cost;
	window->answered_ns = now_ns;
	window->answered_sent_ns = write->sent_ns;
	window->latency_ns = window->latency_ns == 0 ? delay_ns : (7 * window->latency_ns + delay_ns) / 8;
	if (write->cost >= LARGE_COST) {
		window->ns_per_byte = delay_ns / write->cost;
		window->large_until_ns = least(window->large_until_ns, now_ns + VALUE_SIZE_MAX * window->ns_per_byte);
	}
	flow_window_sample(&window->flow,
		(struct flow_sample){ .in_flight = window->delivered - write->delivered,
			.delay_ns = delay_ns,
			.offered = window->in_flight },
		now_ns);
}

/* A refusal is a late sample that supports only the smallest window. */
static void note_busy(struct send_window *window, uint64_t now_ns)
{
	const struct flow_sample late = { .in_flight = limits.min + 1,
		.delay_ns = window->flow.base_ns + limits.target_ns + 1 };

	flow_window_sample(&window->flow, late, now_ns);
}

void send_window_answered(
	struct send_window *window, struct sent_write *write, const struct message_reply *reply, uint64_t now_ns)
{
	const bool has_outcome =
		reply->status == STATUS_OK || reply->status == STATUS_CONFLICT || reply->status == STATUS_NOT_FOUND;

	if (has_outcome && !reply->duplicate)
		note_outcome(window, write, now_ns);
	else if (reply->status == STATUS_BUSY &&
		 !reply->more) /* With `more`, it is another client's turn on the key. */
		note_busy(window, now_ns);
	send_window_remove(window, write);
}
