/* See slices.h. This only changes when work runs. A job is a whole batch of entries or a whole page, so no reader can
 * see an entry half applied. Runs on the event loop. */
#include "server/node/slices/slices.h"

#include <assert.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/hash.h"
#include "base/time_units.h"
#include "server/node/gateway/read.h"

enum {
	SHARES = 128,		 /* Principals and shards are hashed to these. Those that collide share their turns. */
	JOB_ROWS = 4,		 /* What a job costs without any row, so that every slice ends. */
	OTHERS_PER_BULK = 4,	 /* While jobs wait, other work gets at most this many times their share of the loop. */
	CATCH_UP_NS = 5 * MS_NS, /* No further slice begins in an iteration that has spent this long on them. */
};

struct job {
	struct list link;
	uint64_t group, replica;
	bool reads;	  /* Otherwise it applies the replica's next entries. */
	uint64_t token;	  /* Of the read. */
	uint64_t applied; /* The replica's applied index when the read was found fresh enough. */
};

struct share {
	struct list link; /* In slices->waiting while it has jobs. */
	struct list jobs; /* Oldest first. */
};

struct slices {
	struct share shares[SHARES];
	struct list waiting;   /* Of shares, in the order of their turns. */
	struct share *running; /* Whose job is running, or NULL. */
	uint64_t rows;	       /* Charged to the current slice. */
	uint64_t paused_ns;    /* Since when the waiting jobs have left the loop to other work. */
	bool rested;	       /* An iteration without a slice has followed the last one. */
};

void slices_charge(struct node *node, uint32_t rows)
{
	slices_state(node)->rows += rows;
}

/* True: the caller does the work now, also if there is no memory to queue it. */
static bool runs_now(struct node *node, struct bytes owner, const struct job *job)
{
	struct slices *slices = slices_state(node);
	struct share *share = &slices->shares[hash64(owner) % SHARES];

	if (slices->rows < SLICE_ROWS && (share == slices->running || list_empty(&slices->waiting)))
		return true;
	struct job *queued = malloc(sizeof(*queued));

	if (queued == NULL)
		return true;
	*queued = *job;
	list_init(&queued->link);
	list_push_back(&share->jobs, &queued->link);
	if (list_empty(&slices->waiting))
		slices->paused_ns = node_clock_ns(node);
	if (!list_linked(&share->link))
		list_push_back(&slices->waiting, &share->link);
	return false;
}

/* --- entries --- */

/* The log names no principal, and its entries are applied in order, so the shard takes the turns. */
static bool takes_slice(void *arg, struct driver *driver, uint32_t rows)
{
	struct node *node = arg;
	const struct job job = { .group = driver_group_id(driver), .replica = driver_replica_id(driver) };

	if (!runs_now(node, bytes_of(&job.group, sizeof(job.group)), &job))
		return false;
	slices_charge(node, rows);
	return true;
}

static void attach(struct driver_owner *owner)
{
	owner->takes_slice = takes_slice;
}

/* --- reads --- */

static bool read_is_bulk(const struct pending *pending)
{
	uint32_t count = 0;
	struct bytes key;

	if (pending->kind == PENDING_SCAN)
		return pending->limit >= BULK_ROWS_MIN;
	if (pending->read.parts == NULL)
		return false;
	for (size_t at = 0; count < BULK_ROWS_MIN && read_next_key(pending, &at, &key);)
		count++;
	return count == BULK_ROWS_MIN;
}

bool slices_await_turn(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	/* A subject's export needs a moment without locks. If it queued again after each wait, it could miss them all.
	 */
	if (!read_is_bulk(pending) || (pending->read.guard_hash != 0 && pending->read.locks_until_ns != 0))
		return true;
	const struct job job = { .group = hosted->group,
		.replica = driver_replica_id(hosted->driver),
		.reads = true,
		.token = token,
		.applied = driver_applied(hosted->driver) };

	return runs_now(node, bytes_text(pending->actor.principal), &job);
}

/* A state that has only advanced is still fresh enough. The read repeats its other checks. */
static void resume_read(struct node *node, struct hosted *hosted, const struct job *job)
{
	struct pending *pending = pending_find(node, job->token);

	if (pending == NULL)
		return;
	if (hosted == NULL || !driver_rows_whole(hosted->driver) || driver_applied(hosted->driver) < job->applied) {
		pending_refuse(node, pending, STATUS_BUSY, "the read could not be served here; try again");
		pending_release(node, pending);
		return;
	}
	pending_readable(node, hosted, job->token, STATUS_OK, 0);
	node_touch(node, hosted);
}

/* --- slices --- */

static void run_job(struct node *node, const struct job *job)
{
	struct hosted *hosted = node_hosted(node, job->group);

	if (hosted != NULL && driver_replica_id(hosted->driver) != job->replica)
		hosted = NULL;
	if (job->reads) {
		resume_read(node, hosted, job);
	} else if (hosted != NULL) {
		driver_slice_granted(hosted->driver);
		node_turn_replica(node, hosted);
	}
}

/* The first share keeps its turn until the slice is full or it has no more jobs. */
static void run_slice(struct node *node, struct slices *slices)
{
	slices->rows = 0;
	while (slices->rows < SLICE_ROWS && !list_empty(&slices->waiting) && !node_failed(node)) {
		struct share *share = slices->running = LIST_ENTRY(slices->waiting.next, struct share, link);
		struct job *job = LIST_ENTRY(share->jobs.next, struct job, link);

		list_remove(&job->link);
		assert(share->jobs.next != &job->link);
		run_job(node, job);
		free(job);
		slices->running = NULL;
		slices->rows += JOB_ROWS;
		if (list_empty(&share->jobs) || slices->rows >= SLICE_ROWS)
			list_remove(&share->link);
		if (!list_empty(&share->jobs) && !list_linked(&share->link))
			list_push_back(&slices->waiting, &share->link);
	}
}

/* One slice, and more if the rest of the loop has just taken so long that it would starve the bulk work.
 *
 * The loop writes to its sockets at the end of an iteration. Every second one therefore has no slice, so that the
 * requests that arrived during a slice are answered before the next. */
static void run_slices(struct node *node)
{
	struct slices *slices = slices_state(node);

	slices->rested = !slices->rested || list_empty(&slices->waiting);
	if (slices->rested)
		return;
	const uint64_t began_ns = node_clock_ns(node);
	const uint64_t share_ns = (began_ns - slices->paused_ns) / OTHERS_PER_BULK;
	const uint64_t owed_ns = share_ns < CATCH_UP_NS ? share_ns : CATCH_UP_NS;
	unsigned count = 0;

	do {
		run_slice(node, slices);
		slices->paused_ns = node_clock_ns(node);
	} while (++count < SLICES_MAX && !list_empty(&slices->waiting) && slices->paused_ns - began_ns < owed_ns);
}

/* The timer expires once the loop has polled its sockets. */
static uint64_t next_slice_ns(const struct node *node)
{
	return list_empty(&slices_state(node)->waiting) ? UINT64_MAX : node_now_ns(node);
}

static enum status slices_open(struct node *node, const char **why)
{
	struct slices *slices = slices_state(node);

	(void)why;
	list_init(&slices->waiting);
	for (struct share *share = slices->shares; share < slices->shares + SHARES; share++) {
		list_init(&share->link);
		list_init(&share->jobs);
	}
	return STATUS_OK;
}

static void slices_close(struct node *node)
{
	struct slices *slices = slices_state(node);

	for (struct share *share = slices->shares; share < slices->shares + SHARES; share++) {
		LIST_EACH_SAFE(link, &share->jobs)
		{
			free(LIST_ENTRY(link, struct job, link));
		}
	}
}

const struct service slices_service = {
	.state_size = sizeof(struct slices),
	.open = slices_open,
	.close = slices_close,
	.deadline = next_slice_ns,
	.on[NODE_TIMERS_RAN] = run_slices,
	.attach = attach,
};
