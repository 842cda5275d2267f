/* See collector.h. A transaction that is applied writes an upload row, which queues its key again. Whatever cannot be
 * done now is found by the next listing.
 *
 * Puts do not read the old value, so they cannot free its chunks. Upload rows therefore have an entry in the expiry
 * index that never comes due. A new leader lists them there, checks each key, and keeps its hash in memory. Any later
 * write of such a key, by any path, queues it for another check. */
#include "server/node/large/collector.h"

#include "base/large_key.h"
#include "base/time_units.h"
#include "policy/map/subject.h"
#include "server/metrics/metrics.h"
#include "server/node/core.h"
#include "server/node/node_job.h"
#include "server/replica/subject/markers.h"
#include "server/replica/row_reader.h"
#include "server/replica/large/upload_tracker.h"
#include "wire/large.h"
#include "wire/row.h"

enum {
	STEPS_MAX = 4,	    /* Reads and proposals in progress, per shard. */
	NODE_READS_MAX = 2, /* The pool also serves clients. */
	PAGE_KEYS = 256,
	LISTING_GAP_MS = 1000, /* Between two listings, */
	LISTING_RESTS = 4,     /* plus this many times the duration of the first. */
	UNREADY_POLL_MS = 100,
};

struct collector {
	struct list link; /* In collectors.waiting. */
	struct hosted *hosted;
	struct list jobs;
	uint32_t steps;
	bool listing, reading_page;
	struct buffer *after; /* The last index entry that the listing has read. */
	uint64_t listing_ns;  /* When the listing began; otherwise, the earliest start of the next. */
};

/* The inspection of `key`, or a page of the listing if that is NULL. */
struct collector_job {
	struct list link;
	struct row_reader reader; /* For a page, it keeps the index entries. */
	struct collector *collector;
	struct buffer *key;
	bool superseded; /* A later job has the same key. */
	uint64_t map_epoch;
	struct bytes marker_key; /* Empty if the key has no subject. */
	uint8_t marker_memory[SUBJECT_ROW_KEY_MAX];
	struct marker_row marker;
	struct inspection inspection;
};

void collectors_metrics(const struct collectors *collectors, struct metrics *metrics)
{
	metrics_family(metrics, METRIC_UPLOADS_COLLECTED);
	metrics_add(metrics, (double)collectors->collected[COLLECT_ABANDONED], "reason", "abandoned", NULL);
	metrics_add(metrics, (double)collectors->collected[COLLECT_REPLACED], "reason", "replaced", NULL);
	metrics_add(metrics, (double)collectors->collected[COLLECT_ERASED], "reason", "erased", NULL);
}

static struct upload_tracker *tracker_of(const struct collector *collector)
{
	return driver_upload_tracker(collector->hosted->driver);
}

static void wake(struct node *node, struct collector *collector, uint64_t at_ns)
{
	if (!list_linked(&collector->link))
		list_push_back(&collectors_state(node)->waiting, &collector->link);
	node_wake(node, SERVICE_ID(collectors), at_ns);
}

static void collector_notice(struct node *node, struct hosted *hosted)
{
	struct upload_tracker *tracker = driver_upload_tracker(hosted->driver);
	struct collector *collector = hosted->collector;

	if (!tracker->needed)
		return;
	if (collector == NULL) {
		collector = hosted->collector = calloc(1, sizeof(*collector));
		if (collector == NULL)
			return;
		collector->hosted = hosted;
		list_init(&collector->link);
		list_init(&collector->jobs);
	}
	if (tracker->active != driver_leads(hosted->driver)) {
		upload_tracker_reset(tracker, !tracker->active);
		tracker->missed = tracker->active;
	}
	if (tracker->queued > 0 || (tracker->missed && !list_linked(&collector->link)))
		wake(node, collector, node_now_ns(node));
}

static void collector_drop(struct hosted *hosted)
{
	struct collector *collector = hosted->collector;

	if (collector == NULL)
		return;
	assert(list_empty(&collector->jobs));
	list_remove(&collector->link);
	buffer_unref(collector->after);
	free(collector);
	hosted->collector = NULL;
}

static bool can_work(const struct collector *collector)
{
	const struct hosted *hosted = collector->hosted;

	return !hosted->doomed && tracker_of(collector)->active && driver_leads(hosted->driver);
}

/* --- jobs --------------------------------------------------------------------------------------------------- */

static enum status keep_entry(void *reader, struct bytes entry, struct bytes value)
{
	(void)value;
	return row_reader_add(reader, entry) != NULL ? STATUS_OK : STATUS_NO_MEMORY;
}

static bool has_erasure_row(struct engine *engine, const struct buffer *owner)
{
	const struct large_key erasure = { buffer_bytes(owner), LARGE_ROW_UPLOAD, LARGE_ERASURE, 0 };
	uint8_t key[LARGE_KEY_SIZE];
	struct buffer *row = NULL;
	const enum status status = engine_get(engine, ENGINE_SPACE_KEYS, large_key_encode(&erasure, key), &row);

	buffer_unref(row);
	return status == STATUS_OK;
}

static enum status run_job(void *arg)
{
	struct collector_job *job = arg;
	const struct pool_job *pool = &job->reader.job;

	if (job->key == NULL)
		return row_reader_scan(&job->reader, pool->iter, (struct row_limits){ .kept_rows = PAGE_KEYS },
			keep_entry, &job->reader);
	const enum status status = inspect_uploads(pool->engine, pool->iter, buffer_bytes(job->key), &job->inspection);

	if (job->inspection.erases) /* Caches the row for the event loop. */
		(void)has_erasure_row(pool->engine, job->key);
	if (status != STATUS_OK || job->inspection.parts == NULL || job->marker_key.size == 0)
		return status;
	return marker_read(pool->engine, job->marker_key, true, &job->marker);
}

static void page_read(const struct collector_job *job)
{
	struct collector *collector = job->collector;
	const uint64_t now_ns = node_now_ns(job->reader.job.node);
	const size_t skip = upload_index_prefix().size;

	for (uint32_t i = 0; i < job->reader.count && can_work(collector); i++) {
		const struct buffer *entry = job->reader.rows[i].key;

		upload_tracker_add(tracker_of(collector), key_owner(bytes_of(entry->data + skip, entry->size - skip)));
	}
	collector->reading_page = false;
	collector->listing = job->reader.last != NULL;
	buffer_unref(collector->after);
	collector->after = collector->listing ? buffer_ref(job->reader.last) : NULL;
	if (!collector->listing)
		collector->listing_ns =
			now_ns + (uint64_t)LISTING_GAP_MS * MS_NS + LISTING_RESTS * (now_ns - collector->listing_ns);
}

/* The slot's `request` is the reason for the collection. */
static void step_proposed(
	struct node *node, struct hosted *hosted, struct pending *pending, const struct driver_outcome *outcome)
{
	struct collector *collector = hosted->collector;
	const enum status status = outcome->status;
	const uint64_t reason = pending->request;

	collector->steps--;
	if (status == STATUS_OK && reason != COLLECT_NONE)
		collectors_state(node)->collected[reason]++;
	/* After a conflict, the write that caused it has queued the key, or the end of its lease will. */
	if (status != STATUS_OK && status != STATUS_CONFLICT)
		tracker_of(collector)->missed = true;
	wake(node, collector, node_now_ns(node));
	pending_release(node, pending);
}

static const struct pending_type step_type = { .kind = PENDING_INTERNAL, .proposed = step_proposed };

/* The guard keeps it out of a subject that is not open, whose rows may be a partial copy. */
static bool propose(const struct collector_job *job)
{
	struct node *node = job->reader.job.node;
	struct hosted *hosted = job->collector->hosted;
	struct command command = {
		.kind = COMMAND_TXN, .map_epoch = job->map_epoch, .value = buffer_bytes(job->inspection.parts)
	};
	uint64_t token;

	if (job->marker_key.size > 0 && job->marker.marker.state != SUBJECT_OPEN)
		return false;
	if (job->marker_key.size > 0)
		command.guard = (struct command_guard){
			.kind = GUARD_CLIENT, .marker = job->marker_key, .version = job->marker.version
		};
	struct pending *pending = pending_take(node, &step_type, &token);
	if (pending == NULL)
		return false;
	pending->request = job->inspection.reason;
	job->collector->steps++;
	driver_propose(hosted->driver, &command, 0, token, node_time(node));
	return true;
}

/* False: the key has to be checked again. */
static bool inspected(const struct collector_job *job)
{
	if (job->reader.job.status != STATUS_OK || !can_work(job->collector))
		return false;
	upload_tracker_note_size(tracker_of(job->collector), job->inspection.size);
	if (!job->inspection.has_uploads && !job->superseded)
		upload_tracker_forget(tracker_of(job->collector), buffer_bytes(job->key));
	/* Another job may have ended the erasure, and a log entry would bring its key back. */
	if (job->inspection.erases && !has_erasure_row(driver_engine(job->collector->hosted->driver), job->key))
		return false;
	return job->inspection.parts == NULL || propose(job);
}

static void end_job(void *arg)
{
	struct collector_job *job = arg;
	struct collector *collector = job->collector;
	struct node *node = job->reader.job.node;

	list_remove(&job->link);
	collector->steps--;
	collectors_state(node)->reads--;
	if (job->key == NULL)
		page_read(job);
	if (job->key == NULL ? job->reader.job.status != STATUS_OK : !inspected(job))
		tracker_of(collector)->missed = true;
	wake(node, collector, node_now_ns(node));
	row_reader_clear(&job->reader);
	buffer_unref(job->inspection.parts);
	buffer_unref(job->key);
	free(job);
}

static const struct pool_job_type job_type = { .run = run_job, .done = end_job };

/* Takes over `key`, which is NULL for a page of the listing. */
static void start_job(struct node *node, struct collector *collector, struct buffer *key)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct collector_job *job = calloc(1, sizeof(*job));
	struct subject subject;

	if (job == NULL) {
		buffer_unref(key);
		tracker_of(collector)->missed = true;
		collector->listing = collector->reading_page;
		return;
	}
	LIST_EACH_SAFE(at, &collector->jobs)
	{
		struct collector_job *other = LIST_ENTRY(at, struct collector_job, link);

		other->superseded |= bytes_equal(buffer_bytes(other->key), buffer_bytes(key));
	}
	job->collector = collector;
	job->key = key;
	job->map_epoch = map->epoch;
	if (key != NULL && subject_of_key(map, buffer_bytes(key), &subject) == SUBJECT_KEY_USER)
		job->marker_key = subject_row_key(&subject, SUBJECT_ROW_MARKER, job->marker_memory);
	list_init(&job->link);
	list_push_back(&collector->jobs, &job->link);
	collector->steps++;
	collector->reading_page |= key == NULL;
	collectors_state(node)->reads++;
	struct engine *engine = driver_engine(collector->hosted->driver);
	struct pool_job *pool = &job->reader.job;
	const enum status status = key != NULL ? inspect_open(engine, buffer_bytes(key), &pool->iter)
					       : engine_iter_open(engine, ENGINE_SPACE_ENDS, upload_index_prefix(),
							 buffer_bytes(collector->after), &pool->iter);
	if (status == STATUS_OK)
		node_job_start(pool, node, collector->hosted, &job_type, job);
	else
		node_job_fail(pool, node, collector->hosted, &job_type, job, status);
}

/* --- scheduling --------------------------------------------------------------------------------------------- */

/* Rows of a key that does not live here may be a partial copy. */
static void check_next_key(struct node *node, struct collector *collector)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, collector->hosted->group);
	struct buffer *key = upload_tracker_take(tracker_of(collector));

	if (shard != NULL && map_lives_in(map, shard, buffer_bytes(key))) {
		start_job(node, collector, key);
		return;
	}
	buffer_unref(key);
	tracker_of(collector)->missed = true;
}

static bool has_room(const struct node *node, const struct collector *collector)
{
	return collector->steps < STEPS_MAX && collectors_state(node)->reads < NODE_READS_MAX;
}

static void run_collector(struct node *node, struct collector *collector)
{
	struct upload_tracker *tracker = tracker_of(collector);
	struct driver *driver = collector->hosted->driver;

	if (!driver_rows_whole(driver) || engine_install_pending(driver_engine(driver))) {
		wake(node, collector, node_now_ns(node) + (uint64_t)UNREADY_POLL_MS * MS_NS);
		return;
	}
	if (tracker->missed && !collector->listing && collector->listing_ns <= node_now_ns(node)) {
		tracker->missed = false;
		collector->listing = true;
		collector->listing_ns = node_now_ns(node);
	}
	if (collector->listing && !collector->reading_page && tracker->queued < PAGE_KEYS && has_room(node, collector))
		start_job(node, collector, NULL);
	for (unsigned i = 0; i < PAGE_KEYS && tracker->queued > 0 && has_room(node, collector); i++)
		check_next_key(node, collector);
	if (tracker->queued > 0 || collector->listing) /* Without room, the end of a job wakes the collectors. */
		wake(node, collector,
			tracker->queued > 0 && has_room(node, collector) ? node_now_ns(node) : UINT64_MAX);
	if (tracker->missed && !collector->listing)
		wake(node, collector, collector->listing_ns);
}

static void collectors_run(struct node *node)
{
	struct collectors *collectors = collectors_state(node);
	struct list due;

	list_init(&due);
	while (!list_empty(&collectors->waiting))
		list_push_back(&due, list_pop_front(&collectors->waiting));
	while (!list_empty(&due)) {
		struct collector *collector = LIST_ENTRY(list_pop_front(&due), struct collector, link);

		if (can_work(collector))
			run_collector(node, collector);
	}
	if (!list_empty(&collectors->waiting)) /* Shards take turns at the pool. */
		list_push_back(&collectors->waiting, list_pop_front(&collectors->waiting));
}

static enum status collectors_open(struct node *node, const char **why)
{
	(void)why;
	list_init(&collectors_state(node)->waiting);
	return STATUS_OK;
}

const struct service collectors_service = {
	.state_size = sizeof(struct collectors),
	.open = collectors_open,
	.woken = collectors_run,
	.replica_turned = collector_notice,
	.replica_close = collector_drop,
};
