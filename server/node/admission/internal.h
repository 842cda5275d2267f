/* Admission control for clients' writes, at their origin. See docs/internals/flow-control.md. Runs on the event loop.
 *
 *   window.c      counts each policy's admitted and unanswered writes, and sizes its window
 *   queue.c       keeps the writes beyond the window, and admits or refuses them
 *   fair_queue.c  the order in which they are admitted
 *   service.c     the hooks, the condition and the metrics
 *
 * A queued write is only a copy of its request. It has no slot and has changed nothing, so refusing it is certain. */
#ifndef DOMICILE_SERVER_NODE_ADMISSION_INTERNAL_H
#define DOMICILE_SERVER_NODE_ADMISSION_INTERNAL_H

#include "base/flow_window.h"
#include "base/timers.h"
#include "server/metrics/histogram.h"
#include "server/node/admission/fair_queue.h"
#include "server/node/gateway/write.h"
#include "wire/codec.h"

enum { ADMISSION_LINK_CHECK_MS = 1 };

struct policy_admission {
	uint64_t in_flight;  /* The cost of its admitted and unanswered writes, except in stalled shards. */
	uint64_t service_ns; /* Moving average of the time from admission to answer; 0 before the first. */
	uint32_t delivered;  /* The cost of all its applied writes, modulo 2^32. */
	bool link_is_full;   /* Its writes already wait for a link, so the window has no room whatever its size. */
	struct fair_queue queue;
	struct flow_window window;
	struct timers refusals; /* One for each queued or held write. */
	uint64_t policy;
	uint64_t stalls_checked_ns, links_checked_ns;
	uint64_t unchecked;    /* The cost admitted since the links were checked. */
	uint64_t link_full_ns; /* When its writes were last found waiting for a link; 0 if never. */
	uint64_t counted_ns;   /* `full_ns` is complete up to this time. */
	uint64_t full_ns;      /* How long `queue` has had writes since the last tick. */
	uint64_t refused;      /* Writes refused from `queue` since the last tick. */
	uint64_t refused_ns;   /* When the last one was; 0 if none has been. */
	struct list shards;
	struct list holding; /* The shards that have held writes. */
	struct list link;    /* In admission->policies. */
	struct list waiting; /* In admission->waiting while `refusals` is not empty. */
};

/* It outlives its replica until the replica's writes are answered. */
struct shard_admission {
	struct policy_admission *policy;
	uint64_t in_flight;   /* The cost of its admitted and unanswered writes. */
	uint64_t progress_ns; /* When it last answered a write, got one while idle, or got one while stalled. */
	uint32_t largest;     /* The largest cost since it was last idle. */
	bool stalled;	      /* It answers nothing, so its writes do not count against the policy's window. */
	bool closed;	      /* Its replica is gone. */
	struct list held;     /* Writes whose turn came while it was stalled, oldest first. */
	struct list holding;  /* In policy->holding if `held` may have writes. */
	struct list link;     /* In policy->shards. */
	uint64_t group;
};

struct admission {
	struct list policies;
	struct list waiting;   /* The policies that have queued or held writes, in the order of their turns. */
	uint64_t queued_bytes; /* The memory of those writes. */
	struct histogram waits;
	struct codec_scratch scratch;
};

/* What an admitted write holds of its policy's window. */
struct pending_admission {
	struct shard_admission *shard; /* NULL if it holds nothing. */
	uint64_t admitted_ns;
	uint32_t cost;
	uint32_t delivered; /* The policy's count at that time. */
};
PRIVATE_PART(pending_admission, struct pending_admission, struct pending, admission)

/* window.c */
struct shard_admission *admission_open_shard(struct node *node, struct hosted *hosted); /* NULL: out of memory. */
void admission_free_unused(struct admission *admission, bool all); /* With `all`, no write may be queued. */
void admission_find_stalls(struct node *node, struct policy_admission *policy);
void admission_check_links(struct node *node, struct policy_admission *policy); /* Before admission_has_room(). */
/* Whether the shard takes a write if the window has room. A stalled shard takes one now and then, in case it has only
 * lost a message. */
bool admission_shard_takes_write(const struct shard_admission *shard, uint64_t now_ns);
void admission_write_parked(void *node, uint64_t token); /* For struct driver_owner. */

/* This admits one write of any size to an idle policy. */
static inline bool admission_has_room(const struct policy_admission *policy)
{
	return policy->in_flight < policy->window.bytes && !policy->link_is_full;
}

/* queue.c */
void admission_enqueue(struct node *node, const struct client_write *write); /* It may refuse the write instead. */
void admission_serve_queues(struct node *node);
void admission_drop_queues(struct admission *admission);
void admission_count_full_time(struct policy_admission *policy, uint64_t now_ns); /* Before `queue` changes. */

#endif
