/* See slices.h. This only changes when work runs. A job is a whole batch of entries or a whole page, so no reader can
 * see an entry half applied. Runs on the event loop. */
#include "server/node/slices/slices.h"

#include <assert.h>
#include <stdlib.h>

#include "base/buffer.h"
#include "base/hash.h"
#include "base/time_units.h"
#include "server/node/caller.h"
#include "server/node/gateway/read.h"

enum {
	SHARES = 128,		 /* Principals and shards are hashed to these. Those that collide share their turns. */
	JOB_ROWS = 4,		 /* What a job costs without any row, so that every slice ends. */
	OTHERS_PER_BULK = 4,	 /* While jobs wait, other work gets at most this many times their share of the loop. */
	CATCH_UP_NS = 5 * MS_NS, /* No further slice begins in an iteration that has spent this long on them. */
};

/* The first member of each kind of job, which is one allocation. */
struct job {
	struct list link;
	void (*run)(struct node *node, const struct job *job);
};

struct replica_job {
	struct job job;
	uint64_t group, replica;
	uint64_t token;	  /* Of a read. */
	uint64_t applied; /* The replica's applied index when that read was found fresh enough. */
};

struct verb_job {
	struct job job;
	verb_request_fn *serve;
	uint32_t rows;
	struct verb_call call; /* Points to the next two. */
	struct peer_identity who;
	uint8_t body[];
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

/* Queues a job of `size` bytes, which the caller fills in. NULL: the caller does the work now, because the slice has
 * room for its owner or there is no memory. */
static void *defer(struct node *node, struct bytes owner, size_t size, void (*run)(struct node *, const struct job *))
{
	struct slices *slices = slices_state(node);
	struct share *share = &slices->shares[hash64(owner) % SHARES];

	if (slices->rows < SLICE_ROWS && (share == slices->running || list_empty(&slices->waiting)))
		return NULL;
	struct job *job = calloc(1, size);

	if (job == NULL)
		return NULL;
	job->run = run;
	list_init(&job->link);
	list_push_back(&share->jobs, &job->link);
	if (list_empty(&slices->waiting))
		slices->paused_ns = node_clock_ns(node);
	if (!list_linked(&share->link))
		list_push_back(&slices->waiting, &share->link);
	return job;
}

/* NULL if the replica has left this node meanwhile. */
static struct hosted *replica_of(const struct node *node, const struct replica_job *job)
{
	struct hosted *hosted = node_hosted(node, job->group);

	return hosted != NULL && driver_replica_id(hosted->driver) == job->replica ? hosted : NULL;
}

/* --- entries --- */

static void resume_apply(struct node *node, const struct job *job)
{
	struct hosted *hosted = replica_of(node, (const struct replica_job *)job);

	if (hosted == NULL)
		return;
	driver_slice_granted(hosted->driver);
	node_turn_replica(node, hosted);
}

/* The log names no principal, and its entries are applied in order, so the shard takes the turns. */
static bool takes_slice(void *arg, struct driver *driver, uint32_t rows)
{
	struct node *node = arg;
	const uint64_t group = driver_group_id(driver);
	struct replica_job *job = defer(node, bytes_of(&group, sizeof(group)), sizeof(*job), resume_apply);

	if (job == NULL) {
		slices_charge(node, rows);
		return true;
	}
	job->group = group;
	job->replica = driver_replica_id(driver);
	return false;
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

/* A state that has only advanced is still fresh enough. The read repeats its other checks. */
static void resume_read(struct node *node, const struct job *job)
{
	const struct replica_job *read = (const struct replica_job *)job;
	struct pending *pending = pending_find(node, read->token);
	struct hosted *hosted = replica_of(node, read);

	if (pending == NULL)
		return;
	if (hosted == NULL || !driver_rows_whole(hosted->driver) || driver_applied(hosted->driver) < read->applied) {
		pending_refuse(node, pending, STATUS_BUSY, "the read could not be served here; try again");
		pending_release(node, pending);
		return;
	}
	pending_readable(node, hosted, read->token, STATUS_OK, 0);
	node_touch(node, hosted);
}

bool slices_await_turn(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token)
{
	/* A subject's export needs a moment without locks. If it queued again after each wait, it could miss all. */
	if (!read_is_bulk(pending) || (pending->read.guard_hash != 0 && pending->read.locks_until_ns != 0))
		return true;
	struct replica_job *job = defer(node, bytes_text(pending->actor.principal), sizeof(*job), resume_read);

	if (job == NULL)
		return true;
	job->group = hosted->group;
	job->replica = driver_replica_id(hosted->driver);
	job->token = token;
	job->applied = driver_applied(hosted->driver);
	return false;
}

/* --- verbs --- */

static void resume_verb(struct node *node, const struct job *job)
{
	const struct verb_job *verb = (const struct verb_job *)job;

	slices_charge(node, verb->rows);
	verb->serve(node, &verb->call);
}

/* The copies are bounded by the requests that the listener lets each connection have open. */
void slices_serve_verb(struct node *node, const struct verb_call *call, verb_request_fn *serve, uint32_t rows)
{
	char principal[PRINCIPAL_TEXT_MAX];
	struct verb_job *job = NULL;

	if (node_running(node)) { /* Otherwise it has no timers. */
		node_access_principal(node, call->who, principal);
		job = defer(node, bytes_text(principal), sizeof(*job) + call->body.size, resume_verb);
	}
	if (job == NULL) {
		slices_charge(node, rows);
		serve(node, call);
		return;
	}
	job->serve = serve;
	job->rows = rows;
	job->who = *call->who;
	if (call->body.size > 0)
		memcpy(job->body, call->body.data, call->body.size);
	job->call =
		(struct verb_call){ call->connection, call->request, &job->who, bytes_of(job->body, call->body.size) };
}

/* --- slices --- */

/* The first share keeps its turn until the slice is full or it has no more jobs. */
static void run_slice(struct node *node, struct slices *slices)
{
	slices->rows = 0;
	while (slices->rows < SLICE_ROWS && !list_empty(&slices->waiting) && !node_failed(node)) {
		struct share *share = slices->running = LIST_ENTRY(slices->waiting.next, struct share, link);
		struct job *job = LIST_ENTRY(share->jobs.next, struct job, link);

		list_remove(&job->link);
		assert(share->jobs.next != &job->link);
		job->run(node, job);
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
