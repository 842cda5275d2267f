/* What the main loop (reactors.c) and a reactor's thread (reactor_thread.c) share.
 *
 * A connection's letters travel in order: ADOPT, then REQUEST, READS and REPLY, perhaps CLOSE, then CLOSED and RELEASE.
 * The reactor sends nothing after CLOSED, and the main loop nothing after RELEASE, so the reactor then frees the
 * `struct remote`. The four control letters are part of that struct, so closing needs no memory. For a peer, REQUEST
 * and REPLY are simply the messages from it and to it. */
#ifndef DOMICILE_SERVER_DAEMON_REACTOR_INTERNAL_H
#define DOMICILE_SERVER_DAEMON_REACTOR_INTERNAL_H

#include <pthread.h>
#include <stdatomic.h>

#include "server/daemon/long_polls.h"
#include "server/daemon/thread/mailbox.h"
#include "server/daemon/reactors.h"

enum { CLOSE_REASON_SIZE = 256 };

enum letter_kind {
	LETTER_REQUEST, /* To the main loop, with an encoded message. */
	LETTER_READS,	/* To the main loop, with a struct answered_read for each read. */
	LETTER_REPLY,	/* To the reactor, with an encoded message. */
	LETTER_ADOPT,
	LETTER_CLOSE,
	LETTER_CLOSED,
	LETTER_RELEASE,
	LETTER_STOP,
};

struct letter {
	struct list link;
	enum letter_kind kind;
	struct remote *remote; /* NULL for READS and STOP. */
	size_t size;	       /* Bytes that follow this struct. Only the first three kinds have any. */
};

/* If it is a Redis read and cost.missing is set, the principal follows it, with a NUL. Not aligned. */
struct answered_read {
	struct remote *remote; /* NULL for the Redis port. */
	struct shared_read_cost cost;
};

struct remote {
	/* Constant. */
	struct reactor *reactor;
	struct remote_options options;
	struct x509_st *certificate, *issuer;

	/* Each belongs to whoever holds its letter. */
	struct letter adopt, close, closed, release;
	char close_why[CLOSE_REASON_SIZE], closed_why[CLOSE_REASON_SIZE];
	enum status closed_status;

	atomic_bool closing; /* Set by the main loop. No request is served after that. */
	struct connection_gauges gauges;
	_Atomic size_t queued; /* Bytes of REPLY letters. */

	/* The main loop's. */
	bool abandoned;	       /* Its owner is gone. */
	struct list parked;    /* REQUEST letters of GETs that wait for the client to read its replies. */
	struct list of_parked; /* In reactors->parked while it has any. */

	/* The reactor's. */
	struct list link;
	struct connection *connection; /* NULL once it is closed. */
	uint32_t inflight;	       /* Forwarded requests without a reply, including `polls`. */
	struct long_polls polls;
};

struct reactor {
	/* Constant while the thread runs. */
	struct reactors *all;
	struct event_base *base;
	struct mailbox *to_main, *to_reactor;
	struct mailbox *redis_to_main, *redis_to_reactor;
	pthread_t thread;
	bool started;

	/* The main loop's. */
	uint32_t connections;
	uint64_t reads, forwarded; /* Requests that the reactor answered, and that it passed on. */
	struct letter stop;

	_Atomic size_t backlog; /* Bytes of REQUEST and READS letters. */
	pthread_mutex_t mutex;
	pthread_cond_t drained; /* Signalled when `backlog` has shrunk or `stopping` is set. */
	bool stopping;		/* Under the mutex. */

	/* The reactor's. */
	struct list remotes;
	struct letter *report; /* The READS letter being filled, or NULL. */
	struct event *report_timer;
	struct front_read_cache front_cache;
	struct codec_scratch scratch;
};

struct reactors {
	struct node *mutable_node; /* For the main loop, after reactors_exclude(). */
	const struct node *node;
	pthread_rwlock_t node_lock; /* Shared while a reactor reads the node; exclusive while it is changed. */

	/* The main loop's. */
	bool excluding; /* It holds `node_lock`. */
	struct event *admit_event, *unpark_timer;
	struct list parked; /* Connections with parked requests. */
	struct codec_scratch scratch;
	struct connection_budget peer_budget; /* Unlimited. A connection updates its gauges only if it has a budget. */
	struct reactor peers;		      /* It never takes `node_lock`, so clients cannot hold it up. */
	uint32_t count;
	struct reactor at[];
};

static inline bool remote_is_peer(const struct remote *remote)
{
	return remote->reactor == &remote->reactor->all->peers;
}

static inline struct bytes letter_bytes(const struct letter *letter)
{
	return bytes_of(letter + 1, letter->size);
}

static inline size_t letter_memory(const struct letter *letter)
{
	return sizeof(*letter) + letter->size;
}

bool reactor_thread_start(struct reactor *reactor) MUST;
/* These run on the reactor's thread, or on the main loop after it has ended. */
void reactor_receive(void *reactor, struct list *batch);
void remote_free(struct remote *remote);
bool reactor_reserve_report(struct reactor *reactor, uint32_t reads) MUST; /* Before reactor_report_read(). */
void reactor_report_read(struct reactor *reactor, const struct answered_read *read, const char *principal);

#endif
