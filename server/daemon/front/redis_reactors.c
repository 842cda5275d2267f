/* See server/daemon/front/redis_reactors.h. server/redis/relay_host.h says on which thread each function runs. */
#include "server/daemon/front/redis_reactors.h"

#include "base/buffer.h"
#include "server/daemon/reactor_internal.h"
#include "server/daemon/server_internal.h"

static struct reactor *reactor_at(void *arg, uint32_t number)
{
	return &((struct server *)arg)->reactors->at[number];
}

static struct event_base *base(void *arg, uint32_t number)
{
	return reactor_at(arg, number)->base;
}

static void to_reactor(void *arg, uint32_t number, struct list *letter)
{
	mailbox_add(reactor_at(arg, number)->redis_to_reactor, letter);
}

static void to_main(void *arg, uint32_t number, struct list *letter)
{
	mailbox_add(reactor_at(arg, number)->redis_to_main, letter);
}

static void count_forwarded(void *arg, uint32_t number)
{
	reactor_at(arg, number)->forwarded++;
}

static uint64_t applied_epoch(void *arg)
{
	const struct server *server = arg;

	return server->map_changed ? 0 : node_map(server->node)->epoch;
}

static void drain(void *arg)
{
	struct reactors *reactors = ((struct server *)arg)->reactors;

	reactors_stop(reactors);
	for (uint32_t i = 0; i < reactors->count; i++) {
		mailbox_deliver(reactors->at[i].redis_to_reactor);
		mailbox_deliver(reactors->at[i].redis_to_main);
	}
}

/* The node does not change while the lock is held, so the keys are read at one instant. */
static bool read_keys(struct reactor *reactor, struct relay_read *read, struct shared_read_cost *costs)
{
	const struct node *node = reactor->all->node;
	size_t size = 0;
	uint32_t done = 0;
	bool expiring = false;

	pthread_rwlock_rdlock(&reactor->all->node_lock);
	for (; done < read->count && size <= read->size_max; done++) {
		struct row_read *row = &read->rows[done];

		if (!node_read_key_shared(node, &reactor->front_cache, read->actor, read->keys[done], read->map_epoch,
			    row, &costs[done]))
			break;
		size += row->row.value.size;
		expiring = expiring || row->row.expires_us != 0;
	}
	read->wall_us = expiring ? node_shared_time_us(node, server_time()) : 0;
	pthread_rwlock_unlock(&reactor->all->node_lock);
	if (done == read->count && size <= read->size_max)
		return true;
	while (done > 0)
		buffer_unref(read->rows[--done].owner);
	return false;
}

static bool read_and_report(void *arg, uint32_t number, struct relay_read *read)
{
	struct reactor *reactor = reactor_at(arg, number);
	struct shared_read_cost costs[RELAY_KEYS_MAX];

	if (!reactor_reserve_report(reactor, read->count) || !read_keys(reactor, read, costs))
		return false;
	for (uint32_t i = 0; i < read->count; i++)
		reactor_report_read(reactor, &(struct answered_read){ .cost = costs[i] }, read->actor->principal);
	return true;
}

struct relay_host redis_reactors(struct server *server)
{
	return (struct relay_host){ .arg = server,
		.count = server->reactors != NULL ? server->reactors->count : 0,
		.base = base,
		.to_reactor = to_reactor,
		.count_forwarded = count_forwarded,
		.applied_epoch = applied_epoch,
		.drain = drain,
		.to_main = to_main,
		.read = read_and_report };
}
