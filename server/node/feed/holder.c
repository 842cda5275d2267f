/* Keeps a consumer's late acknowledgement from deleting rows under its successor. That one may have been given an old
 * value of a key again, and would never get the newer one. So a consumer takes a queue by reading it from the start,
 * which begins a new tenure, and a cursor is valid only in the tenure that made it. A dead consumer's late read may
 * begin one too, but no request can have a cursor of it. No tenure outlasts the leader's term. See feed.h. */
#include "base/array.h"
#include "base/hash.h"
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

static void begin_tenure(struct shard_feeds *own, struct feed_holder *holder, uint64_t consumer, uint64_t term)
{
	const uint64_t parts[] = { term, ++own->takeovers };

	holder->term = term;
	holder->consumer = consumer;
	holder->tenure = hash64(bytes_of(parts, sizeof(parts))) | 1;
	holder->awaits_acks = holder->acks > 0;
}

enum status feed_holder_admit(const struct node *node, struct hosted *hosted, struct feed_call *call)
{
	const uint64_t term = group_status(driver_group(hosted->driver), node_now_ns(node)).term;
	struct feed_holder *holder = feed_holder_of(hosted, call->feed);
	const bool may_take = call->tenure == 0 && !call->acknowledges && call->cursor.size == 0;

	if (holder == NULL && (holder = add_holder(hosted, call->feed)) == NULL)
		return STATUS_BUSY;
	if (holder->term != term || holder->consumer != call->consumer) {
		if (!may_take)
			return STATUS_CONFLICT;
		begin_tenure(hosted->feeds, holder, call->consumer, term);
	}
	if (call->tenure == 0)
		call->tenure = holder->tenure;
	return call->tenure == holder->tenure ? STATUS_OK : STATUS_CONFLICT;
}
