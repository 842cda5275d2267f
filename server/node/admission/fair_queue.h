/* A queue that takes principals in turn, by cost, and each principal's connections in turn. The items of one principal
 * and connection keep their order. The caller owns the items. No clock; one thread. */
#ifndef DOMICILE_SERVER_NODE_ADMISSION_FAIR_QUEUE_H
#define DOMICILE_SERVER_NODE_ADMISSION_FAIR_QUEUE_H

#include "base/hash_table.h"

struct fair_sender;

struct fair_item {
	struct list link;	    /* The caller may use it while the item is not queued. */
	struct fair_sender *sender; /* NULL while the item is not queued. */
	uint32_t cost;
};

struct fair_queue {
	struct list turns; /* The principals that have items. The first one has its turn. */
	struct hash_table principals, senders;
};

void fair_queue_init(struct fair_queue *queue);
void fair_queue_deinit(struct fair_queue *queue); /* It must be empty. */

/* `principal` is a hash of the name. False: out of memory. */
bool fair_queue_push(struct fair_queue *queue, struct fair_item *item, uint64_t principal, uint64_t connection) MUST;
struct fair_item *fair_queue_pop(struct fair_queue *queue); /* NULL if it is empty. */
void fair_queue_remove(struct fair_queue *queue, struct fair_item *item);
/* Removes the connection's items, and appends them to `items`. */
void fair_queue_remove_connection(struct fair_queue *queue, uint64_t connection, struct list *items);
bool fair_queue_has_principal(const struct fair_queue *queue, uint64_t principal);

static inline bool fair_queue_empty(const struct fair_queue *queue)
{
	return list_empty(&queue->turns);
}

#endif
