/* Finds the keys that a job must copy or delete. A scan supplies those that exist. While a job copies, the leader
 * adds every key that is written from the start of the scan on, so the two together miss none (J1).
 *
 * The keys of a `tag` subject can be anywhere under the binding's prefix, so all waiting jobs share one scan. */
#include <string.h>

#include "server/node/subject/runner.h"
#include "server/node/subject/subject_jobs.h"
#include "wire/alias.h"

enum {
	SCAN_BYTES_LIMIT = 16 << 20, /* Of waiting keys on the node; scans pause above it. */
	KEY_BYTES_LIMIT = 64 << 20,  /* Of the same; above it, a job that cannot keep up with writes fails. */
	KEY_OVERHEAD = 48,
};

static void release_key(struct job *job, struct buffer *key)
{
	subject_jobs_state(job->runner->node)->key_bytes -= key->size + KEY_OVERHEAD;
	buffer_unref(key);
}

void job_keys_drop_last(struct job *job, uint32_t count)
{
	assert(count <= job->key_count);
	for (; count > 0; count--)
		release_key(job, job->keys[--job->key_count]);
}

static int compare_descending(const void *a, const void *b)
{
	return bytes_compare(buffer_bytes(*(struct buffer *const *)b), buffer_bytes(*(struct buffer *const *)a));
}

static void deduplicate(struct job *job)
{
	uint32_t kept = 0;

	if (job->key_count > 1)
		qsort(job->keys, job->key_count, sizeof(struct buffer *), compare_descending);
	for (uint32_t i = 0; i < job->key_count; i++) {
		if (kept > 0 && compare_descending(&job->keys[kept - 1], &job->keys[i]) == 0)
			release_key(job, job->keys[i]);
		else
			job->keys[kept++] = job->keys[i];
	}
	job->key_count = kept;
}

uint32_t job_keys_round(struct job *job)
{
	deduplicate(job);
	return job->key_count < COPY_ROUND_KEYS ? job->key_count : COPY_ROUND_KEYS;
}

static void fail(struct job *job)
{
	job->failed = true;
	subject_jobs_wake(job->runner->node, 0);
}

static bool make_room(struct job *job)
{
	if (job->key_count < job->key_capacity)
		return true;
	deduplicate(job);
	if (job->key_count < job->key_capacity / 2)
		return true;
	const uint32_t capacity = 2 * job->key_capacity + 16;
	if (job->key_count > COPY_ROUND_KEYS && subject_jobs_state(job->runner->node)->key_bytes > KEY_BYTES_LIMIT)
		return false;
	struct buffer **keys = realloc(job->keys, capacity * sizeof(struct buffer *));
	if (keys == NULL)
		return false;
	job->keys = keys;
	job->key_capacity = capacity;
	return true;
}

void job_keys_add(struct job *job, struct bytes key)
{
	struct buffer *copy = !job->failed && make_room(job) ? buffer_copy(key) : NULL;

	if (copy == NULL) {
		fail(job);
		return;
	}
	job->keys[job->key_count++] = copy;
	subject_jobs_state(job->runner->node)->key_bytes += key.size + KEY_OVERHEAD;
}

static struct job *job_of_key(const struct subject_runner *runner, struct bytes key)
{
	struct subject subject;

	if (subject_of_key(node_map_in_force(runner->node), key, &subject) != SUBJECT_KEY_USER)
		return NULL;
	return job_find(runner, subject.hash);
}

void job_keys_begin(struct job *job, bool follow)
{
	assert(job->scan_state == SCAN_NONE);
	job->scan_state = SCAN_WANTED;
	job->following = follow;
	job->drained = false;
	subject_jobs_wake(job->runner->node, 0); /* For the shared scan. */
}

void job_keys_end(struct job *job)
{
	job->following = false;
	job_keys_drop_last(job, job->key_count);
	free(job->keys);
	job->keys = NULL;
	job->key_capacity = 0;
	key_scan_reset(&job->scan);
	job->scan_state = SCAN_NONE;
}

void job_keys_written(struct subject_runner *runner, struct bytes key, size_t value_size)
{
	struct job *job = job_of_key(runner, key);

	if (job == NULL || !job->following)
		return;
	job_keys_add(job, key);
	job->backlog.bytes += key.size + value_size;
	if (key.size + value_size > job->backlog.largest)
		job->backlog.largest = key.size + value_size;
}

/* Hands the keys of a finished read to their jobs, and returns true if that was the scan's last read. */
static bool distribute(struct subject_runner *runner, struct key_scan *scan, const struct job *only)
{
	const struct row_reader *read = scan->read;

	for (uint32_t i = 0; i < read->count; i++) {
		const struct bytes key = buffer_bytes(read->rows[i].key);
		struct job *job = job_of_key(runner, key);

		if (job == NULL || (i < read->named && read->rows[i].row == NULL))
			continue;
		if (only != NULL ? job != only : job->scan_state != SCAN_SHARED)
			continue;
		if (job->progress.phase == JOB_DELETE_KEYS && key_is_alias_row(key))
			job->has_aliases = true;
		else
			job_keys_add(job, key);
	}
	return key_scan_advance(scan);
}

/* A job without keys always may, since it cannot free any memory. */
static bool wants_keys(const struct job *job)
{
	const size_t bytes = subject_jobs_state(job->runner->node)->key_bytes;

	return job->key_count < COPY_ROUND_KEYS && (job->key_count == 0 || bytes < SCAN_BYTES_LIMIT);
}

bool job_keys_wait_for_scan(const struct job *job)
{
	return job->scan_state != SCAN_ENDED && wants_keys(job);
}

static bool may_read(const struct node *node)
{
	return subject_jobs_state(node)->reads < JOB_READS_MAX &&
	       subject_jobs_state(node)->key_bytes < 2 * (size_t)SCAN_BYTES_LIMIT;
}

/* The subject's name is one of its keys. Those of a `segment` subject also include all under the name and a slash. */
static void start_own_read(struct job *job, const struct map_binding *binding)
{
	uint8_t prefix[KEY_SIZE_MAX];
	const bool has_prefix = binding->subject == SUBJECT_BY_SEGMENT && job->name->size < KEY_SIZE_MAX;
	const struct bytes under = { prefix, has_prefix ? job->name->size + 1 : 0 };

	job->scan.read = subject_read_new(READ_KEYS);
	if (job->scan.read == NULL ||
		(job->scan.after == NULL && !row_reader_add(job->scan.read, buffer_bytes(job->name)))) {
		fail(job);
		return;
	}
	subject_read_internal_rows(job->scan.read, job->name);
	if (has_prefix) {
		memcpy(prefix, job->name->data, job->name->size);
		prefix[job->name->size] = '/';
	}
	subject_read_start(job->scan.read, job->runner->node, job->runner->hosted, has_prefix ? &under : NULL,
		buffer_bytes(job->scan.after));
}

void job_keys_scan(struct job *job, const struct subject *subject)
{
	if (job->scan_state == SCAN_WANTED && subject->binding->subject != SUBJECT_BY_TAG)
		job->scan_state = SCAN_OWN;
	if (job->scan_state != SCAN_OWN)
		return;
	if (job->scan.read != NULL && pool_job_ended(&job->scan.read->job)) {
		if (job->scan.read->job.status != STATUS_OK) {
			fail(job);
			return;
		}
		if (distribute(job->runner, &job->scan, job)) {
			job->scan_state = SCAN_ENDED;
			return;
		}
	}
	if (job->scan.read == NULL && wants_keys(job) && may_read(job->runner->node))
		start_own_read(job, subject->binding);
}

static void end_shared_scan(struct subject_runner *runner, bool complete)
{
	key_scan_reset(&runner->shared);
	LIST_EACH_SAFE(at, &runner->jobs)
	{
		struct job *job = LIST_ENTRY(at, struct job, link);

		if (job->scan_state == SCAN_SHARED && complete)
			job->scan_state = SCAN_ENDED;
		else if (job->scan_state == SCAN_SHARED)
			fail(job);
	}
}

/* Counts the members of the shared scan. If that is at its start, the waiting jobs of one binding join it. */
static uint32_t gather_members(struct subject_runner *runner, const struct map_binding **binding, bool *paused)
{
	uint32_t count = 0;

	LIST_EACH_SAFE(at, &runner->jobs)
	{
		struct job *job = LIST_ENTRY(at, struct job, link);
		const bool member = job->scan_state == SCAN_SHARED;
		struct subject subject;

		if (!member && (job->scan_state != SCAN_WANTED || runner->shared.after != NULL))
			continue;
		const bool fits = job_subject(job, &subject) && subject.binding->subject == SUBJECT_BY_TAG &&
				  (*binding == NULL || *binding == subject.binding);
		job->scan_state = fits ? SCAN_SHARED : SCAN_WANTED;
		if (!fits)
			continue;
		*binding = subject.binding;
		*paused = *paused || !wants_keys(job);
		count++;
	}
	return count;
}

void job_keys_scan_shared(struct subject_runner *runner)
{
	struct key_scan *scan = &runner->shared;
	const struct map_binding *binding = NULL;
	bool paused = false;

	if (scan->read != NULL && pool_job_ended(&scan->read->job)) {
		const bool ok = scan->read->job.status == STATUS_OK;

		if (!ok || distribute(runner, scan, NULL))
			end_shared_scan(runner, ok);
	}
	if (scan->read != NULL || !may_read(runner->node))
		return;
	uint32_t count = gather_members(runner, &binding, &paused);
	if (count == 0 && scan->after != NULL) { /* All members have gone. */
		key_scan_reset(scan);
		subject_jobs_wake(runner->node, 0);
	}
	if (count == 0 || paused)
		return;
	uint64_t *hashes = calloc(count, sizeof(*hashes));
	scan->read = subject_read_new(READ_KEYS);
	if (hashes == NULL || scan->read == NULL) {
		free(hashes);
		end_shared_scan(runner, false);
		return;
	}
	count = 0;
	LIST_EACH_SAFE(at, &runner->jobs)
	{
		if (LIST_ENTRY(at, struct job, link)->scan_state == SCAN_SHARED)
			hashes[count++] = LIST_ENTRY(at, struct job, link)->hash.low;
	}
	subject_read_filter(scan->read, node_map_in_force(runner->node), binding, hashes, count);
	const struct bytes prefix = bytes_of(binding->prefix, binding->prefix_size);
	subject_read_start(scan->read, runner->node, runner->hosted, &prefix, buffer_bytes(scan->after));
}
