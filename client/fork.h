/* Keeps the library usable across fork().
 *
 * A child shares its parent's sockets, epoll sets and eventfds, but has none of its threads. So each handle and queue
 * records the generation in which it was created, and one from an earlier generation touches no descriptor or lock.
 * A handle on the caller's event_base is exempt: it has no thread, and goes on wherever that loop runs.
 *
 * A child may also connect again, which would hang if a thread of the parent had held a lock of OpenSSL's. Threads use
 * OpenSSL inside a guard, and fork() waits until they have left it. Any thread. */
#ifndef DOMICILE_CLIENT_FORK_H
#define DOMICILE_CLIENT_FORK_H

#include <pthread.h>
#include <stdint.h>

#include "base/list.h"

struct queue;
struct fork_guard {
	struct list link;
	pthread_t thread;
	struct queue *queue; /* Woken before a fork, so that its loop calls fork_guard_yield(). May be NULL. */
};

void fork_init(void); /* Precedes the first handle or queue. May be repeated. */
uint32_t fork_generation(void);
void fork_guard_enter(struct fork_guard *guard, struct queue *queue);
void fork_guard_yield(struct fork_guard *guard); /* Lets a waiting fork() go ahead. */
void fork_guard_leave(struct fork_guard *guard);

#endif
