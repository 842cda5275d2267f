/* Keeps a consumer's late acknowledgement from deleting rows under its successor. That one may have been given an old
 * value of a key again, and would never get the newer one. So a queue is held by the consumer that last read it from
 * the start, and the others' cursors are refused. Only the leader knows, and only for its term. See feed.h. */
#include "base/array.h"
#include "server/node/feed/internal.h"

struct feed_holder *feed_holder_of(const struct hosted *hosted, uint64_t feed)
{
	const struct shard_feeds *own = hosted->feeds;

	for (uint32_t i = 0; i < own->holder_count; i++)
		if (own->holders[i].feed == feed)
			return &own->holders[i];
	return NULL;
}

static struct feed_holder *add_holder(struct hosted *hosted, uint64_t feed)
{
	struct shard_feeds *own = hosted->feeds;

	for (uint32_t i = own->holder_count; i-- > 0;)
		if (own->holders[i].acks == 0 && driver_feed(hosted->driver, own->holders[i].feed) == NULL)
			own->holders[i] = own->holders[--own->holder_count];
	return ARRAY_APPEND(own->holders, own->holder_count, (struct feed_holder){ .feed = feed })
		       ? &own->holders[own->holder_count - 1]
		       : NULL;
}

enum status feed_holder_admit(const struct node *node, struct hosted *hosted, struct feed_call *call)
{
	const uint64_t term = group_status(driver_group(hosted->driver), node_now_ns(node)).term;
	struct feed_holder *holder = feed_holder_of(hosted, call->feed);
	const bool is_new_read = !call->acknowledges && !call->admitted;

	if (holder == NULL && (holder = add_holder(hosted, call->feed)) == NULL)
		return STATUS_BUSY;
	call->admitted = true;
	if (holder->term == term && holder->consumer == call->consumer)
		return STATUS_OK;
	if (!is_new_read || (holder->term == term && call->cursor.size > 0))
		return STATUS_CONFLICT;
	holder->term = term;
	holder->consumer = call->consumer;
	holder->awaits_acks = holder->acks > 0;
	return STATUS_OK;
}
