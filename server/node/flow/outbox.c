/* A flow is on one connection at a time:
 *
 *     main --- a message does not fit there ---> held ---> bulk --- all is confirmed, and a message fits ---> main
 *
 * It is held until its last message on the main connection has had time to arrive. Only the bulk connection has a
 * queue. Its flows take turns of one fragment's size, whenever the window has room. */
#include "server/node/flow/outbox.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/time_units.h"
#include "wire/codec.h"

enum {
	/* Unconfirmed bytes on the main connection. On a long link, more would make urgent messages wait for TCP's
	 * congestion window. A short one takes twice what it has just delivered without a queue, up to a
	 * limit that protects the leases if it narrows. */
	MAIN_LONG_BYTES = 24 << 10,
	MAIN_SHORT_BYTES_MAX = 256 << 10,
	/* A flow is light while it sends at most this much per round trip. Light flows together may exceed the limit of
	 * either connection by LIGHT_RESERVE. */
	LIGHT_BYTES = 8 << 10,
	LIGHT_RESERVE = 64 << 10,
	FRAGMENT_BYTES_MIN = 8 << 10,
	FRAGMENT_BYTES_MAX = 256 << 10,
	FRAGMENTS_PER_WINDOW = 8,
	APPEND_ROOM_MIN = 128 << 10,
	APPEND_ROOM_MAX = 4 << 20,
};
#define SHORT_LINK_NS	    (5 * MS_NS)
#define LIGHT_PERIOD_MIN_NS (50 * MS_NS)
#define PROVEN_NS	    SECOND_NS	  /* For this long, what a link has delivered says what it can deliver. */
#define ANSWER_TIME_NS	    (500 * MS_NS) /* For the peer to act on a message that has arrived. */

static const struct flow_limits window_limits = {
	.min = 32 << 10, .initial = 128 << 10, .max = 64 << 20, .target_ns = 40 * MS_NS, .is_link = true
};

struct queued_message {
	struct list link;
	uint64_t handed_ns, number;
	uint32_t size, sent; /* Bytes. */
	uint8_t stream;	     /* Valid once 0 < sent < size. */
	uint8_t encoded[];
};

struct flow {
	struct hash_link by_id;
	struct flow_id id;
	struct list turn;     /* In the outbox's backlog. */
	struct list messages; /* Oldest first. */
	uint64_t queued;      /* Bytes of those messages that are unsent. */
	uint64_t *waiting;    /* Groups that wait for room, oldest first. */
	uint32_t waiting_count;
	uint64_t main_end, bulk_end; /* Each lane's position after the flow's last message on it. */
	uint64_t held_until_ns;	     /* By when its last message on the main connection should have arrived. */
	uint64_t heavy_end;	     /* The bulk lane's position after its last message that was not light. */
	uint64_t returns_ns;	     /* By when its last light message there should have passed the link's queue. */
	uint64_t period_ns, period_bytes; /* The start of the current round trip, and what was handed over since. */
};

static uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static uint64_t clamp(uint64_t value, uint64_t min, uint64_t max)
{
	return value < min ? min : value > max ? max : value;
}

/* --- Flows --- */

static uint64_t hash_of(struct flow_id id)
{
	return id.policy * FLOW_KINDS + id.kind;
}

static struct flow *flow_find(const struct outbox *outbox, struct flow_id id)
{
	struct hash_link *link = hash_table_find(&outbox->flows, hash_of(id));

	return link != NULL ? LIST_ENTRY(link, struct flow, by_id) : NULL;
}

/* NULL if out of memory. */
static struct flow *flow_add(struct outbox *outbox, struct flow_id id)
{
	struct flow *flow = hash_table_reserve(&outbox->flows, 1) ? calloc(1, sizeof(*flow)) : NULL;

	if (flow == NULL)
		return NULL;
	flow->id = id;
	list_init(&flow->turn);
	list_init(&flow->messages);
	hash_table_add(&outbox->flows, &flow->by_id, hash_of(id));
	return flow;
}

static struct queued_message *first_message(const struct flow *flow)
{
	return list_empty(&flow->messages) ? NULL : LIST_ENTRY(flow->messages.next, struct queued_message, link);
}

static void drop_messages(struct outbox *outbox, struct flow *flow)
{
	LIST_EACH_SAFE(link, &flow->messages)
	{
		struct queued_message *message = LIST_ENTRY(link, struct queued_message, link);

		if (message->sent > 0)
			outbox->streams_in_use &= ~(1U << message->stream);
		free(message);
	}
	list_init(&flow->messages);
	outbox->queued -= flow->queued;
	flow->queued = 0;
}

static void flow_free(struct outbox *outbox, struct flow *flow)
{
	drop_messages(outbox, flow);
	list_remove(&flow->turn);
	hash_table_remove(&outbox->flows, &flow->by_id);
	free(flow->waiting);
	free(flow);
}

/* A steady trickle is never all confirmed, so a pause between two light messages also ends the stay. */
static bool is_on_bulk(const struct outbox *outbox, const struct flow *flow, uint64_t now_ns)
{
	return flow->queued > 0 || flow->heavy_end > outbox->bulk.confirmed ||
	       (flow->bulk_end > outbox->bulk.confirmed && now_ns < flow->returns_ns);
}

static bool is_held(const struct outbox *outbox, const struct flow *flow, uint64_t now_ns)
{
	return flow->main_end > outbox->main.confirmed && now_ns < flow->held_until_ns;
}

/* Counts the message, and returns whether the flow is light with it. */
static bool count_message(const struct outbox *outbox, struct flow *flow, size_t size, uint64_t now_ns)
{
	if (now_ns - flow->period_ns >= clamp(outbox->window.base_ns, LIGHT_PERIOD_MIN_NS, SECOND_NS)) {
		flow->period_ns = now_ns;
		flow->period_bytes = 0;
	}
	flow->period_bytes += size;
	return flow->period_bytes <= LIGHT_BYTES;
}

void outbox_init(struct outbox *outbox, const struct outbox_owner *owner, uint64_t epoch)
{
	*outbox = (struct outbox){ .owner = owner,
		.epoch = epoch,
		.bulk.is_bulk = true,
		.release_ns = UINT64_MAX,
		.return_min_ns = { INT64_MAX, INT64_MAX } };
	flow_window_init(&outbox->window, window_limits);
	list_init(&outbox->backlog);
}

void outbox_deinit(struct outbox *outbox)
{
	HASH_TABLE_EACH_SAFE(link, &outbox->flows)
	flow_free(outbox, LIST_ENTRY(link, struct flow, by_id));
	assert(outbox->queued == 0 && outbox->streams_in_use == 0);
	hash_table_deinit(&outbox->flows);
}

/* --- Sending --- */

static bool is_short(const struct outbox *outbox)
{
	return outbox->window.base_ns != 0 && outbox->window.base_ns <= SHORT_LINK_NS;
}

/* The head start that keeps a message ahead of one that follows on the other connection. On a short link the two differ
 * by the peer's scheduling, and a mark is answered long before this time has passed. */
static uint64_t head_start_ns(const struct outbox *outbox)
{
	return is_short(outbox) ? 200 * MS_NS : 2 * MS_NS + outbox->window.base_ns / 16;
}

static uint64_t main_limit(const struct outbox *outbox, uint64_t now_ns)
{
	if (!is_short(outbox) || now_ns - outbox->proven_ns >= PROVEN_NS)
		return MAIN_LONG_BYTES;
	return clamp(least(2 * outbox->proven_bytes, outbox->window.bytes), MAIN_LONG_BYTES, MAIN_SHORT_BYTES_MAX);
}

static uint64_t fragment_bytes(const struct outbox *outbox)
{
	return clamp(outbox->window.bytes / FRAGMENTS_PER_WINDOW, FRAGMENT_BYTES_MIN, FRAGMENT_BYTES_MAX);
}

static void send_mark(struct outbox *outbox, struct lane *lane, uint64_t now_ns)
{
	struct message message = { .kind = MESSAGE_MARK, .bulk = lane->is_bulk };

	message.mark = lane_mark(lane, outbox->window.base_ns, now_ns);
	message.mark.epoch = outbox->epoch;
	outbox->owner->send(outbox, &message);
}

static void transmit(
	struct outbox *outbox, struct lane *lane, const struct message *message, size_t size, uint64_t now_ns)
{
	if (message->bulk == lane->is_bulk) {
		outbox->owner->send(outbox, message);
	} else {
		struct message copy = *message;

		copy.bulk = lane->is_bulk;
		outbox->owner->send(outbox, &copy);
	}
	lane_count(lane, size, now_ns);
}

static void mark_if_due(struct outbox *outbox, struct lane *lane, uint64_t now_ns)
{
	if (lane_unmarked(lane) >= (lane->is_bulk ? fragment_bytes(outbox) : main_limit(outbox, now_ns) / 2))
		send_mark(outbox, lane, now_ns);
}

/* False if every stream is in use. */
static bool claim_stream(struct outbox *outbox, struct queued_message *message)
{
	for (unsigned stream = 0; stream < FRAGMENT_STREAMS; stream++) {
		if ((outbox->streams_in_use >> stream & 1) == 0) {
			outbox->streams_in_use |= 1U << stream;
			message->stream = (uint8_t)stream;
			return true;
		}
	}
	return false;
}

/* Sends up to `room` bytes of the flow's first message, and returns their number. */
static uint32_t send_fragment(struct outbox *outbox, struct flow *flow, uint64_t room, uint64_t now_ns)
{
	struct queued_message *queued = first_message(flow);
	const uint32_t size = (uint32_t)least(queued->size - queued->sent, room);
	const bool is_whole = size == queued->size;
	struct message message = { .kind = MESSAGE_FRAGMENT, .bulk = true };

	if (queued->sent == 0 && !is_whole && !claim_stream(outbox, queued))
		return 0;
	message.fragment = (struct message_fragment){ .number = queued->number,
		.offset = queued->sent,
		.total = queued->size,
		.stream = queued->stream,
		.data = bytes_of(queued->encoded + queued->sent, size) };
	transmit(outbox, &outbox->bulk, &message, size, now_ns);
	flow->bulk_end = flow->heavy_end = outbox->bulk.sent;
	flow->queued -= size;
	outbox->queued -= size;
	queued->sent += size;
	if (queued->sent < queued->size)
		return size;
	if (!is_whole)
		outbox->streams_in_use &= ~(1U << queued->stream);
	list_remove(&queued->link);
	free(queued);
	return size;
}

/* Returns whether the flow has sent anything. */
static bool take_turn(struct outbox *outbox, struct flow *flow, uint64_t now_ns)
{
	const uint64_t share = fragment_bytes(outbox);
	uint64_t sent = 0;

	if (flow->queued > 0 && is_held(outbox, flow, now_ns)) {
		outbox->release_ns = least(flow->held_until_ns, outbox->release_ns);
		return false;
	}
	for (uint32_t size = 1; flow->queued > 0 && sent < share && size > 0; sent += size)
		size = send_fragment(outbox, flow, share - sent, now_ns);
	mark_if_due(outbox, &outbox->bulk, now_ns);
	return sent > 0;
}

static void send_queued(struct outbox *outbox, uint64_t now_ns)
{
	const struct list *first_passed_over = NULL;

	outbox->release_ns = UINT64_MAX;
	while (outbox->queued > 0 && lane_in_flight(&outbox->bulk) < outbox->window.bytes &&
		outbox->backlog.next != first_passed_over) {
		struct list *turn = list_pop_front(&outbox->backlog);
		struct flow *flow = LIST_ENTRY(turn, struct flow, turn);

		if (take_turn(outbox, flow, now_ns))
			first_passed_over = NULL;
		else if (first_passed_over == NULL)
			first_passed_over = turn;
		if (flow->queued > 0 || flow->waiting_count > 0)
			list_push_back(&outbox->backlog, turn);
		else if (first_passed_over == turn)
			first_passed_over = NULL;
	}
}

static void enqueue(struct outbox *outbox, struct flow *flow, const struct message *message, uint64_t now_ns)
{
	struct packer packer;

	pack_init(&packer, NULL, 0);
	message_encode(message, &packer);
	if (packer.size > FRAGMENTED_MAX || (flow->queued > 0 && outbox->queued + packer.size > OUTBOX_QUEUE_MAX))
		return;
	struct queued_message *queued = malloc(sizeof(*queued) + packer.size);

	if (queued == NULL)
		return;
	*queued = (struct queued_message){
		.handed_ns = now_ns, .number = outbox->epoch + ++outbox->message_count, .size = (uint32_t)packer.size
	};
	pack_init(&packer, queued->encoded, queued->size);
	message_encode(message, &packer);
	assert(!packer.overflow);
	list_push_back(&flow->messages, &queued->link);
	flow->queued += queued->size;
	outbox->queued += queued->size;
	if (!list_linked(&flow->turn))
		list_push_back(&outbox->backlog, &flow->turn);
}

static uint64_t oldest_handed_ns(const struct outbox *outbox, uint64_t now_ns)
{
	uint64_t oldest_ns = now_ns;

	LIST_EACH_SAFE(turn, &outbox->backlog)
	{
		const struct queued_message *message = first_message(LIST_ENTRY(turn, struct flow, turn));

		if (message != NULL && message->handed_ns < oldest_ns)
			oldest_ns = message->handed_ns;
	}
	return oldest_ns;
}

static void advance_checkpoint(struct outbox *outbox, uint64_t now_ns)
{
	if (outbox->checkpoint.position > outbox->bulk.confirmed)
		return;
	if (outbox->checkpoint.confirmed_ns == 0)
		outbox->checkpoint.confirmed_ns = now_ns;
	if (now_ns - outbox->checkpoint.confirmed_ns < ANSWER_TIME_NS)
		return;
	outbox->delivered_ns = outbox->checkpoint.handed_ns;
	outbox->checkpoint.handed_ns = oldest_handed_ns(outbox, now_ns);
	outbox->checkpoint.position = outbox->bulk.sent;
	outbox->checkpoint.confirmed_ns = 0;
}

static bool is_bulk_idle(const struct outbox *outbox)
{
	return outbox->queued == 0 && lane_in_flight(&outbox->bulk) == 0;
}

/* A message that needs no turn is spared the copies of fragmenting it. */
static bool may_send_whole(const struct outbox *outbox, size_t size, bool is_light)
{
	const uint64_t window = outbox->window.bytes, in_flight = lane_in_flight(&outbox->bulk) + size;

	if (is_light)
		return in_flight <= window + LIGHT_RESERVE;
	return outbox->queued == 0 && in_flight <= window &&
	       size <= (window > window_limits.initial ? window / 2 : fragment_bytes(outbox));
}

static void send_on_bulk(struct outbox *outbox, struct flow *flow, const struct message *message, size_t size,
	bool is_light, uint64_t now_ns)
{
	if (is_bulk_idle(outbox)) {
		outbox->confirmed_ns = now_ns;
		advance_checkpoint(outbox, now_ns);
	}
	if (flow->queued == 0 && !is_held(outbox, flow, now_ns) && may_send_whole(outbox, size, is_light)) {
		transmit(outbox, &outbox->bulk, message, size, now_ns);
		flow->bulk_end = outbox->bulk.sent;
		if (is_light)
			flow->returns_ns = now_ns + head_start_ns(outbox) + outbox->window.delay_ns -
					   least(outbox->window.base_ns, outbox->window.delay_ns);
		else
			flow->heavy_end = flow->bulk_end;
		mark_if_due(outbox, &outbox->bulk, now_ns);
		return;
	}
	if (is_held(outbox, flow, now_ns) && flow->main_end > outbox->main.marked)
		send_mark(outbox, &outbox->main, now_ns);
	enqueue(outbox, flow, message, now_ns);
	send_queued(outbox, now_ns);
}

void outbox_send(struct outbox *outbox, struct flow_id id, const struct message *message, size_t size, uint64_t now_ns)
{
	struct flow *flow = flow_find(outbox, id);

	if (flow == NULL && (flow = flow_add(outbox, id)) == NULL)
		return;
	const bool is_light = count_message(outbox, flow, size, now_ns);

	if (id.kind == FLOW_BACKGROUND || is_on_bulk(outbox, flow, now_ns) ||
		lane_in_flight(&outbox->main) + size > main_limit(outbox, now_ns) + (is_light ? LIGHT_RESERVE : 0)) {
		send_on_bulk(outbox, flow, message, size, is_light, now_ns);
		return;
	}
	transmit(outbox, &outbox->main, message, size, now_ns);
	flow->main_end = outbox->main.sent;
	flow->held_until_ns = now_ns + head_start_ns(outbox);
	mark_if_due(outbox, &outbox->main, now_ns);
}

/* --- Groups that wait for room --- */

/* Enough stays queued for the flow's next turns, so that it gets its share. */
static bool has_room(const struct outbox *outbox, const struct flow *flow)
{
	return flow->queued < 2 * fragment_bytes(outbox);
}

uint32_t outbox_append_room(struct outbox *outbox, uint64_t policy, uint64_t group)
{
	const uint32_t room = (uint32_t)clamp(outbox->window.bytes / 2, APPEND_ROOM_MIN, APPEND_ROOM_MAX);
	struct flow *flow =
		list_empty(&outbox->backlog) ? NULL : flow_find(outbox, (struct flow_id){ policy, FLOW_APPENDS });

	if (flow == NULL || (has_room(outbox, flow) && (flow->waiting_count == 0 || group == outbox->woken_group)))
		return room;
	assert(list_linked(&flow->turn));
	for (uint32_t i = 0; i < flow->waiting_count; i++)
		if (flow->waiting[i] == group)
			return 0;
	return ARRAY_APPEND(flow->waiting, flow->waiting_count, group) ? 0 : room;
}

static struct flow *flow_to_wake(struct outbox *outbox)
{
	LIST_EACH_SAFE(turn, &outbox->backlog)
	{
		struct flow *flow = LIST_ENTRY(turn, struct flow, turn);

		if (flow->waiting_count > 0 && has_room(outbox, flow))
			return flow;
	}
	return NULL;
}

/* A woken group sends or has nothing left to send, so this ends. */
static void wake_groups(struct outbox *outbox)
{
	for (struct flow *flow; (flow = flow_to_wake(outbox)) != NULL;) {
		outbox->woken_group = flow->waiting[0];
		memmove(flow->waiting, flow->waiting + 1, --flow->waiting_count * sizeof(flow->waiting[0]));
		if (flow->waiting_count == 0 && flow->queued == 0)
			list_remove(&flow->turn);
		outbox->owner->wake(outbox, outbox->woken_group);
	}
	outbox->woken_group = 0;
}

/* --- Replies and timers --- */

bool outbox_is_delivering(const struct outbox *outbox, uint64_t handed_ns, uint64_t now_ns)
{
	if (handed_ns < outbox->delivered_ns)
		return false;
	if (is_bulk_idle(outbox))
		return handed_ns <= outbox->confirmed_ns && now_ns - outbox->confirmed_ns < ANSWER_TIME_NS;
	return outbox->bulk.silences < 2;
}

uint64_t outbox_limiting_window(const struct outbox *outbox, struct flow_id id, uint64_t now_ns)
{
	const struct flow *flow = outbox->queued > 0 ? flow_find(outbox, id) : NULL;

	if (flow == NULL || flow->queued == 0 || now_ns - outbox->confirmed_ns >= SECOND_NS + outbox->window.base_ns)
		return 0;
	return outbox->window.bytes;
}

/* How long the reply has queued on its way back, behind the peer's own traffic or in this node's event loop. */
static uint64_t return_queue_ns(struct outbox *outbox, const struct message_mark *reply, uint64_t now_ns)
{
	const int64_t return_ns = (int64_t)(now_ns - reply->received_ns);
	int64_t *min_ns = outbox->return_min_ns;

	if (return_ns < min_ns[0])
		min_ns[0] = return_ns;
	return (uint64_t)return_ns - (uint64_t)(min_ns[0] < min_ns[1] ? min_ns[0] : min_ns[1]);
}

static void note_proven_bytes(struct outbox *outbox, uint64_t in_flight, uint64_t now_ns)
{
	if (outbox->window.delay_ns > outbox->window.base_ns + window_limits.target_ns ||
		(in_flight < outbox->proven_bytes && now_ns - outbox->proven_ns < PROVEN_NS / 2))
		return;
	outbox->proven_bytes = in_flight;
	outbox->proven_ns = now_ns;
}

bool outbox_reply_shows_loss(const struct outbox *outbox, const struct message_mark *reply)
{
	enum { SILENCES_MIN = 3 }; /* TCP gives up after 4 s without an acknowledgement. */

	return reply->is_bulk && reply->epoch == outbox->epoch && outbox->bulk.silences >= SILENCES_MIN &&
	       reply->position > outbox->bulk.overdue;
}

void outbox_mark_answered(struct outbox *outbox, const struct message_mark *reply, uint64_t now_ns)
{
	struct lane *lane = reply->is_bulk ? &outbox->bulk : &outbox->main;
	const uint64_t confirmed = lane->confirmed;
	const bool was_full = outbox->queued > 0 && lane_in_flight(&outbox->bulk) >= outbox->window.bytes;

	if (reply->epoch != outbox->epoch || !lane_confirm(lane, reply, outbox->window.base_ns, now_ns))
		return;
	flow_window_sample(&outbox->window,
		(struct flow_sample){ .in_flight = reply->in_flight,
			.delay_ns = now_ns - reply->sent_ns,
			.foreign_ns = return_queue_ns(outbox, reply, now_ns) },
		now_ns);
	note_proven_bytes(outbox, reply->in_flight, now_ns);
	if (lane->is_bulk) {
		outbox->full_ns += was_full ? now_ns - outbox->confirmed_ns : 0;
		outbox->full_bytes += was_full ? lane->confirmed - confirmed : 0;
		outbox->confirmed_ns = now_ns;
		advance_checkpoint(outbox, now_ns);
	}
	send_queued(outbox, now_ns);
	wake_groups(outbox);
}

/* The last bytes of a burst get a mark of their own, so that their flow can return to the main connection. */
static uint64_t tail_mark_ns(const struct outbox *outbox)
{
	return lane_unmarked(&outbox->bulk) > 0 ? outbox->bulk.unmarked_ns + 2 * MS_NS + outbox->window.base_ns / 4
						: UINT64_MAX;
}

uint64_t outbox_deadline(const struct outbox *outbox)
{
	const uint64_t deadline = least(lane_deadline(&outbox->main), lane_deadline(&outbox->bulk));

	return least(deadline, least(outbox->release_ns, tail_mark_ns(outbox)));
}

/* Queued messages are dropped with their connection, so that none is kept for long or arrives long after its time. */
static void give_up_bulk(struct outbox *outbox)
{
	LIST_EACH_SAFE(turn, &outbox->backlog)
	{
		struct flow *flow = LIST_ENTRY(turn, struct flow, turn);

		drop_messages(outbox, flow);
		if (flow->waiting_count == 0)
			list_remove(turn);
	}
	flow_window_init(&outbox->window, window_limits);
}

static void check_lane(struct outbox *outbox, struct lane *lane, uint64_t now_ns)
{
	if (lane_deadline(lane) > now_ns)
		return;
	if (lane_expire(lane, outbox->window.base_ns, now_ns)) {
		send_mark(outbox, lane, now_ns);
		return;
	}
	if (lane->is_bulk)
		give_up_bulk(outbox);
	outbox->owner->redial(outbox, lane->is_bulk);
}

void outbox_expired(struct outbox *outbox, uint64_t now_ns)
{
	check_lane(outbox, &outbox->main, now_ns);
	check_lane(outbox, &outbox->bulk, now_ns);
	send_queued(outbox, now_ns);
	wake_groups(outbox);
	if (tail_mark_ns(outbox) <= now_ns)
		send_mark(outbox, &outbox->bulk, now_ns);
}

void outbox_tick(struct outbox *outbox, bool probes, uint64_t now_ns)
{
	HASH_TABLE_EACH_SAFE(link, &outbox->flows)
	{
		struct flow *flow = LIST_ENTRY(link, struct flow, by_id);

		if (!list_linked(&flow->turn) && !is_on_bulk(outbox, flow, now_ns) &&
			now_ns - flow->period_ns > 2 * SECOND_NS)
			flow_free(outbox, flow);
	}
	outbox->return_min_ns[1] = outbox->return_min_ns[0];
	outbox->return_min_ns[0] = INT64_MAX;
	if (probes && lane_deadline(&outbox->main) == UINT64_MAX)
		send_mark(outbox, &outbox->main, now_ns);
}
