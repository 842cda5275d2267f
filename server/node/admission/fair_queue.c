/* Deficit round robin between principals. A principal or a sender exists only while it has items. */
#include "server/node/admission/fair_queue.h"

#include <stdlib.h>

enum { QUANTUM = 16 << 10 }; /* The cost that a principal earns in each round. */

struct fair_principal {
	struct hash_link by_name;
	struct list turn;
	struct list senders; /* The first one has its turn. */
	uint64_t credit;
};

/* One principal on one connection. */
struct fair_sender {
	struct hash_link by_connection;
	struct list turn;
	struct list items;
	struct fair_principal *principal;
	uint64_t connection;
};

void fair_queue_init(struct fair_queue *queue)
{
	*queue = (struct fair_queue){ 0 };
	list_init(&queue->turns);
}

void fair_queue_deinit(struct fair_queue *queue)
{
	assert(fair_queue_empty(queue));
	hash_table_deinit(&queue->principals);
	hash_table_deinit(&queue->senders);
}

bool fair_queue_has_principal(const struct fair_queue *queue, uint64_t principal)
{
	return hash_table_find(&queue->principals, principal) != NULL;
}

static struct fair_principal *principal_of(struct fair_queue *queue, uint64_t name)
{
	struct hash_link *link = hash_table_find(&queue->principals, name);

	if (link != NULL)
		return LIST_ENTRY(link, struct fair_principal, by_name);
	struct fair_principal *principal =
		hash_table_reserve(&queue->principals, 1) ? malloc(sizeof(*principal)) : NULL;
	if (principal == NULL)
		return NULL;
	principal->credit = QUANTUM;
	list_init(&principal->senders);
	list_push_back(&queue->turns, &principal->turn);
	hash_table_add(&queue->principals, &principal->by_name, name);
	return principal;
}

static struct fair_sender *sender_of(struct fair_queue *queue, uint64_t name, uint64_t connection)
{
	const uint64_t hash = name ^ connection;

	for (struct hash_link *link = hash_table_find(&queue->senders, hash); link != NULL;
		link = hash_table_find_next(link)) {
		struct fair_sender *sender = LIST_ENTRY(link, struct fair_sender, by_connection);

		if (sender->connection == connection)
			return sender;
	}
	struct fair_sender *sender = hash_table_reserve(&queue->senders, 1) ? malloc(sizeof(*sender)) : NULL;
	struct fair_principal *principal = sender != NULL ? principal_of(queue, name) : NULL;
	if (principal == NULL) {
		free(sender);
		return NULL;
	}
	sender->principal = principal;
	sender->connection = connection;
	list_init(&sender->items);
	list_push_back(&principal->senders, &sender->turn);
	hash_table_add(&queue->senders, &sender->by_connection, hash);
	return sender;
}

bool fair_queue_push(struct fair_queue *queue, struct fair_item *item, uint64_t principal, uint64_t connection)
{
	item->sender = sender_of(queue, principal, connection);
	if (item->sender != NULL)
		list_push_back(&item->sender->items, &item->link);
	return item->sender != NULL;
}

static void free_sender(struct fair_queue *queue, struct fair_sender *sender)
{
	struct fair_principal *principal = sender->principal;

	list_remove(&sender->turn);
	hash_table_remove(&queue->senders, &sender->by_connection);
	free(sender);
	if (!list_empty(&principal->senders))
		return;
	list_remove(&principal->turn);
	hash_table_remove(&queue->principals, &principal->by_name);
	free(principal);
}

void fair_queue_remove(struct fair_queue *queue, struct fair_item *item)
{
	struct fair_sender *sender = item->sender;

	list_remove(&item->link);
	item->sender = NULL;
	if (list_empty(&sender->items))
		free_sender(queue, sender);
}

static void rotate(struct list *turns)
{
	list_push_back(turns, list_pop_front(turns));
}

struct fair_item *fair_queue_pop(struct fair_queue *queue)
{
	while (!fair_queue_empty(queue)) {
		struct fair_principal *principal = LIST_ENTRY(queue->turns.next, struct fair_principal, turn);
		struct fair_sender *sender = LIST_ENTRY(principal->senders.next, struct fair_sender, turn);
		struct fair_item *item = LIST_ENTRY(sender->items.next, struct fair_item, link);

		if (principal->credit >= item->cost) {
			principal->credit -= item->cost;
			rotate(&principal->senders);
			fair_queue_remove(queue, item);
			return item;
		}
		principal->credit += QUANTUM;
		rotate(&queue->turns);
	}
	return NULL;
}

void fair_queue_remove_connection(struct fair_queue *queue, uint64_t connection, struct list *items)
{
	HASH_TABLE_EACH_SAFE(link, &queue->senders)
	{
		struct fair_sender *sender = LIST_ENTRY(link, struct fair_sender, by_connection);

		if (sender->connection != connection)
			continue;
		for (struct list *item; (item = list_pop_front(&sender->items)) != NULL;) {
			LIST_ENTRY(item, struct fair_item, link)->sender = NULL;
			list_push_back(items, item);
		}
		free_sender(queue, sender);
	}
}
