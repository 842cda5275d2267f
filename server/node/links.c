/* Keeps an outbox and an inbox for each peer, sorts messages into flows, and reports full links. */
#include "server/node/links.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/time_units.h"
#include "server/metrics/metrics.h"
#include "server/node/core.h"
#include "policy/quorum.h"
#include "server/node/flow/inbox.h"
#include "server/node/flow/outbox.h"
#include "wire/codec.h"

enum {
	URGENT_BYTES_MAX = 4 << 10, /* Other than entries, a message of up to this size is sent at once. */
	APPEND_OVERHEAD = 64,	    /* Bytes that a message with entries counts for, and each entry besides its body. */
	ENTRY_OVERHEAD = 32,
	BROKEN_FAILURES = 2,   /* A new connection repairs a single failure, such as a firewall's idle timeout. */
	FAILURE_MEMORY_S = 60, /* Longer than a leader waits before it resends entries. */
};

struct peer_link {
	struct hash_link by_peer; /* The hash is the peer's ID. */
	struct node *node;
	bool is_paced; /* The peer is connected and takes part in flow control. */
	bool was_used; /* Since the last tick. */
	struct outbox outbox;
	struct inbox inbox;
	uint64_t full_ns, full_bytes; /* The outbox's totals at the last tick. */
	/* Bulk connections that have died while the peer was answering pings. */
	struct {
		unsigned count;		/* At most FAILURE_MEMORY_S apart, and all under `support_epoch`. */
		uint64_t last_ns;	/* When the last one died. */
		uint64_t support_epoch; /* Of the peer's support for this node. It changes if pings go unanswered. */
	} failures;
};

struct links {
	struct node *node;
	struct hash_table peers;
	uint64_t outbox_count; /* Ever made. */
	uint64_t full_ns;      /* Of all links, up to the last tick. */
	uint64_t redials;
	struct codec_scratch *scratch; /* For joined messages. NULL until the first. */
};

static struct peer_link *link_of(struct outbox *outbox)
{
	return LIST_ENTRY(outbox, struct peer_link, outbox);
}

static void on_send(struct outbox *outbox, const struct message *message)
{
	const struct peer_link *link = link_of(outbox);
	const struct node_io *io = node_io(link->node);

	io->send(io->arg, link->by_peer.hash, message);
}

static void on_wake(struct outbox *outbox, uint64_t group)
{
	struct node *node = link_of(outbox)->node;
	struct hosted *hosted = node_hosted(node, group);

	if (hosted == NULL)
		return;
	driver_link_ready(hosted->driver, node_time(node));
	node_touch(node, hosted);
}

static uint64_t support_epoch_of(const struct peer_link *link)
{
	return liveness_supported_epoch(node_liveness(link->node), link->by_peer.hash);
}

static unsigned recent_failures(const struct peer_link *link)
{
	const uint64_t epoch = support_epoch_of(link);
	const bool is_recent = node_now_ns(link->node) - link->failures.last_ns <= FAILURE_MEMORY_S * SECOND_NS;

	return is_recent && epoch != 0 && epoch == link->failures.support_epoch ? link->failures.count : 0;
}

static void count_failure(struct peer_link *link)
{
	link->failures.count = recent_failures(link) + 1;
	link->failures.last_ns = node_now_ns(link->node);
	link->failures.support_epoch = support_epoch_of(link);
}

static void on_redial(struct outbox *outbox, bool bulk)
{
	struct peer_link *link = link_of(outbox);
	const struct node_io *io = node_io(link->node);

	if (bulk)
		count_failure(link);
	links_state(link->node)->redials++;
	if (io->redial != NULL)
		io->redial(io->arg, link->by_peer.hash, bulk);
}

static const struct outbox_owner outbox_owner = { on_send, on_wake, on_redial };

static struct peer_link *link_find(const struct node *node, uint64_t peer)
{
	struct hash_link *found = hash_table_find(&links_state(node)->peers, peer);

	return found != NULL ? LIST_ENTRY(found, struct peer_link, by_peer) : NULL;
}

static void open_outbox(struct links *links, struct peer_link *link)
{
	const struct node_io *io = node_io(links->node);

	link->is_paced = io->takes_fragments != NULL && io->takes_fragments(io->arg, link->by_peer.hash);
	link->was_used = false;
	link->full_ns = link->full_bytes = 0;
	outbox_init(&link->outbox, &outbox_owner, node_boot(links->node) + (++links->outbox_count << 40));
}

/* NULL if out of memory. */
static struct peer_link *link_get(const struct node *node, uint64_t peer)
{
	struct links *links = links_state(node);
	struct peer_link *link = link_find(node, peer);

	if (link != NULL)
		return link;
	link = hash_table_reserve(&links->peers, 1) ? calloc(1, sizeof(*link)) : NULL;
	if (link == NULL)
		return NULL;
	link->node = links->node;
	hash_table_add(&links->peers, &link->by_peer, peer);
	open_outbox(links, link);
	return link;
}

static void link_free(struct links *links, struct peer_link *link)
{
	outbox_deinit(&link->outbox);
	inbox_deinit(&link->inbox);
	hash_table_remove(&links->peers, &link->by_peer);
	free(link);
}

static void schedule(struct peer_link *link)
{
	const uint64_t deadline_ns = outbox_deadline(&link->outbox);

	if (deadline_ns != UINT64_MAX)
		node_wake(link->node, SERVICE_ID(links), deadline_ns);
}

/* --- Sending --- */

static size_t size_of_entries(const struct bytes *bodies, uint64_t count)
{
	size_t size = APPEND_OVERHEAD + count * ENTRY_OVERHEAD;

	for (uint64_t i = 0; i < count; i++)
		size += bodies[i].size;
	return size;
}

static size_t encoded_size(const struct message *message)
{
	struct packer packer;

	pack_init(&packer, NULL, 0);
	message_encode(message, &packer);
	return packer.size;
}

/* Returns about the message's size, or 0 if it is urgent. */
static size_t classify(const struct message *message, enum flow_kind *kind)
{
	const struct message_append *append = &message->append;
	const bool is_background = message->bulk || message->kind == MESSAGE_SNAPSHOT_CHUNK;

	*kind = FLOW_CALLS;
	switch (message->kind) {
	case MESSAGE_APPEND:
		*kind = FLOW_APPENDS;
		return message->overtakes ? 0 : size_of_entries(append->bodies, append->last + 1 - append->first);
	case MESSAGE_FORWARD:
		return size_of_entries(message->forward.bodies, message->forward.count);
	case MESSAGE_SNAPSHOT_CHUNK:
	case MESSAGE_REPAIR_REPLY:
	case MESSAGE_MAP_REPLY:
	case MESSAGE_ADOPT:
	case MESSAGE_SUBJECT_STEP:
	case MESSAGE_TXN_QUERY:
	case MESSAGE_TXN_ANSWER:
	case MESSAGE_ADMIN: {
		const size_t size = encoded_size(message);

		*kind = is_background ? FLOW_BACKGROUND : FLOW_CALLS;
		/* Batches of one move are applied in the order in which they were sent. */
		return is_background || size > URGENT_BYTES_MAX || message->kind == MESSAGE_ADOPT ? size : 0;
	}
	default:
		return 0;
	}
}

static uint64_t policy_of(const struct node *node, const struct message *message)
{
	const uint64_t group = message->kind == MESSAGE_ADOPT	       ? message->adopt.source
			       : message->kind == MESSAGE_SUBJECT_STEP ? message->subject_step.source
								       : message->group;
	const struct hosted *hosted = group != 0 ? node_hosted(node, group) : NULL;

	return hosted != NULL ? hosted->policy : 0;
}

void links_send(const struct node *node, uint64_t to, const struct message *message)
{
	const struct node_io *io = node_io(node);
	enum flow_kind kind = FLOW_CALLS;

	if (io->lets_send != NULL && !io->lets_send(io->arg, to, message))
		return;
	struct peer_link *link = links_state(node) != NULL ? link_get(node, to) : NULL;
	const bool is_paced = link != NULL && link->is_paced;
	const size_t size = is_paced ? classify(message, &kind) : 0;

	if (is_paced)
		link->was_used = true;
	if (size > 0) {
		outbox_send(&link->outbox, (struct flow_id){ policy_of(node, message), kind }, message, size,
			node_now_ns(node));
		schedule(link);
	} else if (is_paced && message->bulk) {
		struct message urgent = *message;

		urgent.bulk = false;
		io->send(io->arg, to, &urgent);
	} else {
		io->send(io->arg, to, message);
	}
}

bool links_is_delivering(const struct node *node, uint64_t to, uint64_t sent_ns)
{
	const struct peer_link *link = link_find(node, to);

	return link != NULL && outbox_is_delivering(&link->outbox, sent_ns, node_now_ns(node));
}

bool links_is_broken(const struct node *node, uint64_t to)
{
	const struct peer_link *link = link_find(node, to);

	return link != NULL && recent_failures(link) >= BROKEN_FAILURES;
}

static bool link_limits(const struct node *node, uint64_t to, struct flow_id id, uint64_t bytes)
{
	const struct peer_link *link = link_find(node, to);
	const uint64_t window = link != NULL ? outbox_limiting_window(&link->outbox, id, node_now_ns(node)) : 0;

	return window != 0 && window <= bytes;
}

bool links_limit_writes(const struct node *node, uint64_t group, uint64_t bytes)
{
	const struct hosted *hosted = node_hosted(node, group);

	if (hosted == NULL || driver_leader_node(hosted->driver) == 0)
		return false;
	if (!driver_leads(hosted->driver))
		return link_limits(node, driver_leader_node(hosted->driver),
			(struct flow_id){ hosted->policy, FLOW_CALLS }, bytes);
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	member_set unlimited = 0, limited = 0;

	for (unsigned i = 0; i < membership->count; i++) {
		const struct member *member = &membership->at[i];
		const bool is_peer = member->node != driver_leader_node(hosted->driver);
		struct group_progress progress;

		if (is_peer &&
			(!group_progress(driver_group(hosted->driver), member->replica, &progress) || !progress.active))
			continue;
		if (is_peer && link_limits(node, member->node, (struct flow_id){ hosted->policy, FLOW_APPENDS }, bytes))
			limited |= 1U << i;
		else
			unlimited |= 1U << i;
	}
	return limited != 0 && !quorum_commits(membership, unlimited) &&
	       quorum_commits(membership, unlimited | limited);
}

static uint32_t append_room(void *arg, struct driver *driver, uint64_t to)
{
	const struct node *node = arg;
	struct peer_link *link = link_find(node, to);

	if (link == NULL || !link->is_paced)
		return UINT32_MAX;
	const uint64_t group = driver_group_id(driver);
	const struct hosted *hosted = node_hosted(node, group);

	return outbox_append_room(&link->outbox, hosted != NULL ? hosted->policy : 0, group);
}

static bool is_delivering(void *arg, uint64_t to, uint64_t sent_ns)
{
	return links_is_delivering(arg, to, sent_ns);
}

/* --- Receiving --- */

bool links_join(
	struct node *node, uint64_t from, const struct message_fragment *fragment, struct message *whole, void **memory)
{
	struct links *links = links_state(node);
	struct peer_link *link = link_get(node, from);

	*memory = NULL;
	if (links->scratch == NULL)
		links->scratch = malloc(sizeof(*links->scratch));
	if (link == NULL || links->scratch == NULL)
		return false;
	const struct bytes encoded = inbox_take(&link->inbox, fragment, memory);

	if (encoded.size == 0)
		return false;
	if (message_decode(encoded, links->scratch, whole) == STATUS_OK && whole->kind != MESSAGE_FRAGMENT)
		return true;
	node_count_dropped(node);
	return false;
}

static bool received(struct node *node, uint64_t from, const struct message *message)
{
	if (message->kind == MESSAGE_MARK) {
		struct message reply = { .kind = MESSAGE_MARK_REPLY, .mark = message->mark };

		reply.mark.received_ns = node_now_ns(node);
		links_send(node, from, &reply);
		return true;
	}
	if (message->kind != MESSAGE_MARK_REPLY)
		return false;
	struct peer_link *link = link_find(node, from);

	if (link != NULL) {
		if (outbox_reply_shows_loss(&link->outbox, &message->mark))
			count_failure(link);
		outbox_mark_answered(&link->outbox, &message->mark, node_now_ns(node));
		schedule(link);
	}
	return true;
}

/* --- Events --- */

/* What was queued is lost with what the old connection held. Leaders probe their followers after a reconnection. */
static void start_over(struct node *node, uint64_t peer)
{
	struct peer_link *link = link_find(node, peer);

	if (link == NULL)
		return;
	outbox_deinit(&link->outbox);
	open_outbox(links_state(node), link);
}

static void woken(struct node *node)
{
	HASH_TABLE_EACH_SAFE(at, &links_state(node)->peers)
	{
		struct peer_link *link = LIST_ENTRY(at, struct peer_link, by_peer);

		if (outbox_deadline(&link->outbox) <= node_now_ns(node))
			outbox_expired(&link->outbox, node_now_ns(node));
		schedule(link);
	}
}

/* A link counts as full if messages have waited for it during half of the time since the last tick. */
static void report_full_links(struct node *node)
{
	struct links *links = links_state(node);
	char detail[CONDITION_DETAIL_MAX] = "";
	uint64_t longest_ns = TICK_MS * MS_NS / 2;

	HASH_TABLE_EACH_SAFE(at, &links->peers)
	{
		struct peer_link *link = LIST_ENTRY(at, struct peer_link, by_peer);
		const struct map_node *peer = map_node_find(node_directory(node), at->hash);
		const uint64_t full_ns = link->outbox.full_ns - link->full_ns;
		const uint64_t bytes = link->outbox.full_bytes - link->full_bytes;

		links->full_ns += full_ns;
		link->full_ns = link->outbox.full_ns;
		link->full_bytes = link->outbox.full_bytes;
		if (peer == NULL || full_ns < longest_ns)
			continue;
		longest_ns = full_ns;
		snprintf(detail, sizeof(detail), "the link to %.160s is full at %.1f Mbit/s, before compression",
			peer->place.text, (double)bytes * 8000 / (double)full_ns);
	}
	node_condition_set(node, CONDITION_LINK_FULL, detail[0] != '\0' ? detail : NULL);
}

static void tick(struct node *node)
{
	struct links *links = links_state(node);

	report_full_links(node);
	HASH_TABLE_EACH_SAFE(at, &links->peers)
	{
		struct peer_link *link = LIST_ENTRY(at, struct peer_link, by_peer);

		if (map_node_find(node_directory(node), at->hash) == NULL) {
			link_free(links, link);
			continue;
		}
		inbox_drop_stale(&link->inbox);
		outbox_tick(&link->outbox, link->was_used, node_now_ns(node));
		link->was_used = false;
		schedule(link);
	}
}

static void add_metrics(const struct node *node, struct metrics *metrics)
{
	const struct links *links = links_state(node);
	uint64_t queued = 0;

	HASH_TABLE_EACH_SAFE(at, &links->peers)
	queued += LIST_ENTRY(at, struct peer_link, by_peer)->outbox.queued;
	metrics_family(metrics, METRIC_LINK_QUEUED_BYTES);
	metrics_add(metrics, (double)queued, NULL);
	metrics_family(metrics, METRIC_LINK_FULL_SECONDS);
	metrics_add(metrics, (double)links->full_ns / (double)SECOND_NS, NULL);
	metrics_family(metrics, METRIC_PEER_REDIALS);
	metrics_add(metrics, (double)links->redials, NULL);
}

static enum status open_links(struct node *node, const char **why)
{
	(void)why;
	links_state(node)->node = node;
	return STATUS_OK;
}

static void close_links(struct node *node)
{
	struct links *links = links_state(node);

	HASH_TABLE_EACH_SAFE(at, &links->peers)
	link_free(links, LIST_ENTRY(at, struct peer_link, by_peer));
	hash_table_deinit(&links->peers);
	free(links->scratch);
}

static void attach(struct driver_owner *owner)
{
	owner->append_room = append_room;
	owner->is_delivering = is_delivering;
}

const struct service links_service = {
	.state_size = sizeof(struct links),
	.open = open_links,
	.close = close_links,
	.attach = attach,
	.woken = woken,
	.tick = tick,
	.received = received,
	.metrics = add_metrics,
	.on_peer = { [PEER_CONNECTED] = start_over, [PEER_DISCONNECTED] = start_over },
};
