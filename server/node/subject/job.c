/* Takes a job through the phases of replication/subject/progress.h. A phase makes calls and ends when all are
 * acknowledged. Copying and deleting do so once per round. See docs/internals/subjects.md. */
#include "base/log.h"
#include "base/time_units.h"
#include "policy/erasure/request.h"
#include "server/node/feed/feed.h"
#include "server/node/subject/hold_rows.h"
#include "server/node/subject/runner.h"
#include "server/node/subject/subject_jobs.h"
#include "server/node/placement/moves.h"
#include "wire/txn.h"

enum {
	RETRY_MS = 250,
	BATCH_BYTES = 256 << 10,
	NODE_BATCH_BYTES_MAX = 16 << 20,
	DELETE_COST = 1024, /* Bytes charged to the move rate for deleting a row. */
};

static struct job **bucket_of(const struct subject_runner *runner, struct hash128 hash)
{
	return &runner->buckets[hash.low % RUNNER_BUCKETS];
}

struct job *job_find(const struct subject_runner *runner, struct hash128 hash)
{
	struct job *job = *bucket_of(runner, hash);

	while (job != NULL && !hash128_equal(job->hash, hash))
		job = job->next;
	return job;
}

struct job *job_add(struct subject_runner *runner, struct hash128 hash, struct buffer *key, struct bytes name)
{
	struct job *job = calloc(1, sizeof(*job));

	if (job == NULL || (job->name = buffer_copy(name)) == NULL) {
		free(job);
		return NULL;
	}
	assert(job_find(runner, hash) == NULL);
	job->runner = runner;
	job->hash = hash;
	job->key = buffer_ref(key);
	job->next = *bucket_of(runner, hash);
	*bucket_of(runner, hash) = job;
	list_push_back(&runner->jobs, &job->link);
	runner->job_count++;
	subject_jobs_state(runner->node)->job_count++;
	return job;
}

static void stop_work(struct job *job)
{
	job_calls_clear(job);
	job_aliases_stop(job);
	job_keys_end(job);
	subject_read_free(job->values);
	job->values = NULL;
	job->failed = false;
}

void job_free(struct job *job)
{
	struct subject_runner *runner = job->runner;
	struct job **at = bucket_of(runner, job->hash);

	assert(runner->job_count > 0);
	stop_work(job);
	while (*at != job)
		at = &(*at)->next;
	*at = job->next;
	list_remove(&job->link);
	runner->job_count--;
	subject_jobs_state(runner->node)->job_count--;
	subject_jobs_wake(runner->node, 0);
	buffer_unref(job->key);
	buffer_unref(job->name);
	free(job);
}

static void end_job(struct job *job)
{
	struct node *node = job->runner->node;
	const bool finished = job->progress.phase == JOB_DONE;

	stop_work(job);
	subject_jobs_state(node)->finished += finished && !job->progress.only_aliases; /* That was never queued. */
	subject_jobs_state(node)->retried += !finished;
	job->last_sweep_read = job->runner->sweep_reads;
	job->ended_ns = node_now_ns(node) + (finished ? 0 : RETRY_MS * MS_NS);
	subject_jobs_wake(node, job->ended_ns);
}

/* A read that began before the job finished may return its row, which must not be loaded again. */
static bool may_have_seen(const struct job_sweep *sweep, const struct job *job)
{
	return sweep->scan.read != NULL && sweep->read_number <= job->last_sweep_read;
}

static void free_when_due(struct job *job)
{
	struct subject_runner *runner = job->runner;
	const enum job_phase phase = job->progress.phase;

	if (job->ended_ns > node_now_ns(runner->node)) {
		subject_jobs_wake(runner->node, job->ended_ns);
		return;
	}
	if (phase == JOB_DONE && (may_have_seen(&runner->sweep, job) || may_have_seen(&runner->urgent, job)))
		return;
	if (phase != JOB_DONE)
		runner_sweep_again(runner,
			phase == JOB_FREEZE || phase == JOB_OPEN || job->progress.marker.state == SUBJECT_FROZEN);
	job_free(job);
}

bool job_subject(const struct job *job, struct subject *subject)
{
	const struct cluster_map *map = node_map_in_force(job->runner->node);
	const struct map_shard *shard = map_shard_find(map, job->runner->hosted->group);

	return shard != NULL && map_shard_has(shard, job->hash.low) &&
	       subject_of_key(map, buffer_bytes(job->key), subject) == SUBJECT_KEY_RESERVED;
}

void job_add_call(struct job *job, struct bytes parts)
{
	struct buffer *data = buffer_copy(parts);

	if (data == NULL)
		job->failed = true;
	else
		job_calls_add(job, data);
}

static void begin_command(struct job *job, const struct subject *subject)
{
	const struct node *node = job->runner->node;
	const enum job_phase phase = job->progress.phase;
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	uint8_t packed[2 * (SUBJECT_ROW_KEY_MAX + TXN_PART_HEAD_MAX) + SUBJECT_MARKER_SIZE + RECORD_BODY_MAX];
	struct packer parts;

	pack_init(&parts, packed, sizeof(packed));
	job->writes_marker = job_next_marker(&job->progress, node_time(node).wall_us, &job->written);
	if (job->writes_marker)
		subject_marker_pack(node, job->runner->hosted, subject_row_key(subject, SUBJECT_ROW_MARKER, key),
			&job->written, &parts);
	if (phase == JOB_BEGIN_ERASE)
		subject_outbox_pack(node, job->runner->hosted, subject, SUBJECT_ROW_ERASED, &parts);
	if (phase == JOB_BURY || phase == JOB_CANCEL)
		txn_part_pack(&(struct txn_part){ .kind = TXN_DELETE, .key = buffer_bytes(job->key) }, &parts);
	assert(!parts.overflow);
	job_add_call(job, pack_result(&parts));
}

/* FQ8: the ERASING marker's version separates the subject's events from a successor's in another home, if their clocks
 * agree within 2 s. The tombstone's does not, because the successor can be created as soon as the entry is gone. */
static void scrub_feeds(const struct job *job)
{
	struct subject subject;

	assert(job->progress.marker.state == SUBJECT_ERASING);
	if (job_subject(job, &subject))
		feeds_scrub_erased(job->runner->node, job->runner->hosted, ERASE_SUBJECT, buffer_bytes(job->name),
			job->marker_version, true);
}

static void end_phase(struct job *job)
{
	const enum job_phase phase = job->progress.phase;

	assert(job->call_count == 0 && job->values == NULL && !job->failed);
	assert(job->key_count == 0 || phase != JOB_COPY_FROZEN); /* J1: the destination has every key. */
	if (phase == JOB_BURY && job->progress.erases)
		scrub_feeds(job);
	if (job->writes_marker)
		job->marker_version = job->answer_version;
	job_advance(&job->progress, job->writes_marker ? &job->written : NULL, job->answer_version);
	job->writes_marker = false;
	if (phase == JOB_ABANDON) { /* After a refused OPEN, this job also runs the next attempt. */
		job->round = 0;
		job->backlog = (struct copy_backlog){ 0 };
	}
	if (phase == JOB_FREEZE)
		job->frozen_ns = node_now_ns(job->runner->node);
	if (phase == JOB_COPY_FROZEN || phase == JOB_DELETE_KEYS)
		job_keys_end(job);
	if (job->progress.phase == JOB_DONE || job->gave_up)
		end_job(job);
	else if (phase == JOB_ABANDON)
		subject_jobs_state(job->runner->node)->retried++;
}

/* Packs parts into calls. */
struct batcher {
	struct job *job;
	struct packer parts;
	uint32_t count;
};

static void batcher_init(struct batcher *batcher, struct job *job)
{
	struct subject_jobs *jobs = subject_jobs_state(job->runner->node);

	*batcher = (struct batcher){ .job = job };
	pack_init(&batcher->parts, jobs->sent_parts, sizeof(jobs->sent_parts));
}

static void batcher_flush(struct batcher *batcher)
{
	assert(!batcher->parts.overflow);
	job_add_call(batcher->job, pack_result(&batcher->parts));
	batcher_init(batcher, batcher->job);
}

/* Returns false if the round is full. */
static bool batcher_add(struct batcher *batcher, const struct txn_part *part)
{
	const size_t size = batcher->parts.size + part->key.size + part->value.size;
	/* The largest rows fit only alone, and a round's first batch shares its command with the marker. */
	const bool shared = batcher->count > 0 || batcher->job->call_count == 0;

	if (batcher->count == COPY_BATCH_KEYS || (shared && size > BATCH_BYTES)) {
		if (batcher->job->call_count == JOB_CALLS_MAX - 1)
			return false;
		batcher_flush(batcher);
	}
	txn_part_pack(part, &batcher->parts);
	batcher->count++;
	return true;
}

static bool may_start_round(const struct job *job)
{
	struct node *node = job->runner->node;

	if (moves_state(node)->paced_ns > node_now_ns(node)) {
		subject_jobs_wake(node, moves_state(node)->paced_ns);
		return false;
	}
	return subject_jobs_state(node)->batch_bytes < NODE_BATCH_BYTES_MAX;
}

/* The last round begins after the scan has ended, even if it is empty. Its success shows that the scan saw all rows. */
static void begin_delete_round(struct job *job)
{
	const uint32_t count = job_keys_round(job);
	struct batcher batcher;
	uint32_t taken = 0;

	batcher_init(&batcher, job);
	for (; taken < count; taken++) {
		const struct txn_part part = { .kind = TXN_DELETE,
			.key = buffer_bytes(job->keys[job->key_count - 1 - taken]) };

		if (!batcher_add(&batcher, &part))
			break;
	}
	batcher_flush(&batcher);
	job_keys_drop_last(job, taken);
	moves_charge(job->runner->node, (size_t)taken * DELETE_COST);
	job->drained = job->scan_state == SCAN_ENDED && job->key_count == 0;
}

/* LH3: the first batch of a copy has the hold row, so that the destination expires no preserved key. */
static bool add_hold_row(struct job *job)
{
	struct subject subject;
	struct stored_holds holds;

	if (!job_subject(job, &subject))
		return false;
	const enum status status =
		hold_rows_read(job->runner->hosted, subject.binding, buffer_bytes(job->name), &holds);

	buffer_unref(holds.stored);
	return status == STATUS_OK &&
	       (holds.version == 0 || row_reader_add(job->values, bytes_of(holds.key, sizeof(holds.key))) != NULL);
}

/* The keys leave the list before they are read, so a write during the read lists its key again. */
static void start_reading_values(struct job *job)
{
	const uint32_t count = job_keys_round(job);

	job->values = subject_read_new(READ_VALUES);
	job->failed = job->failed || job->values == NULL || (job->round == 0 && !add_hold_row(job));
	for (uint32_t i = 0; i < count && !job->failed; i++)
		job->failed = !row_reader_add(job->values, buffer_bytes(job->keys[job->key_count - 1 - i]));
	job->backlog.bytes = job->backlog.largest = 0;
	job_keys_drop_last(job, count);
	job->drained = job->scan_state == SCAN_ENDED && job->key_count == 0;
	if (!job->failed)
		subject_read_start(job->values, job->runner->node, job->runner->hosted, NULL, bytes_of(NULL, 0));
}

/* J1: every key written since the scan began is sent again, with its version and expiry time, so that the destination
 * equals the source at the commit point. An absent key is sent too, since an earlier round may have copied it.
 *
 * SR7: copied rows keep their versions. A copy raises the destination's versions above the source's, so later writes
 * get higher ones. */
static bool part_of_row(const struct found_row *found, struct txn_part *part)
{
	struct stored_value stored;

	*part = (struct txn_part){ .kind = TXN_DELETE, .key = buffer_bytes(found->key) };
	if (found->row == NULL)
		return true;
	if (stored_value_decode(buffer_bytes(found->row), &stored) != STATUS_OK)
		return false;
	part->kind = TXN_PUT;
	part->version = stored.version;
	part->ends = stored.expires_us != 0;
	part->expires_us = stored.expires_us;
	part->value = stored.value;
	part->large = stored.large;
	return true;
}

static void begin_copy_round(struct job *job)
{
	struct row_reader *read = job->values;
	struct batcher batcher;
	struct txn_part part;
	uint32_t taken = 0;

	job->failed = job->failed || read->job.status != STATUS_OK;
	batcher_init(&batcher, job);
	for (; taken < read->named && !job->failed; taken++) {
		job->failed = !part_of_row(&read->rows[taken], &part);
		if (job->failed || !batcher_add(&batcher, &part))
			break;
		moves_charge(job->runner->node, part.key.size + part.value.size);
	}
	batcher_flush(&batcher);
	job->drained = job->drained && taken == read->count;
	job->backlog.drained_rounds = job->drained ? job->backlog.drained_rounds + 1 : 0;
	for (; taken < read->count; taken++)
		job_keys_add(job, buffer_bytes(read->rows[taken].key));
	job->round++;
	subject_read_free(read);
	job->values = NULL;
}

/* Each of these three starts the phase's next calls if it can, and returns true if the phase needs no more. */
static bool run_delete(struct job *job)
{
	if (job->drained && job->has_aliases) {
		job_aliases_run(job);
		return false;
	}
	if (job->drained)
		return true;
	if (!job_keys_wait_for_scan(job) && may_start_round(job))
		begin_delete_round(job);
	return false;
}

static bool run_copy(struct job *job)
{
	if (job->drained) {
		(void)job_keys_round(job);
		job->backlog.keys = job->key_count;
	}
	if (job_may_freeze(&job->backlog))
		return true;
	if (job_keys_wait_for_scan(job) || subject_jobs_state(job->runner->node)->reads >= JOB_READS_MAX ||
		!may_start_round(job))
		return false;
	start_reading_values(job);
	return false;
}

static bool run_copy_frozen(struct job *job)
{
	if (job->key_count == 0)
		return true;
	start_reading_values(job);
	return false;
}

static bool run_rounds(struct job *job)
{
	if (job->values != NULL) {
		if (pool_job_ended(&job->values->job))
			begin_copy_round(job);
		return false;
	}
	if (job->progress.phase == JOB_DELETE_KEYS)
		return run_delete(job);
	return job->progress.phase == JOB_COPY ? run_copy(job) : run_copy_frozen(job);
}

/* Returns true if the phase has succeeded. */
static bool run_phase(struct job *job, const struct subject *subject)
{
	const enum job_phase phase = job->progress.phase;
	const bool has_rounds = phase >= JOB_COPY;

	if (has_rounds && job->scan_state == SCAN_NONE)
		job_keys_begin(job, phase == JOB_COPY);
	job_keys_scan(job, subject);
	if (job->call_count > 0) {
		if (!job_calls_run(job, subject))
			return false;
		job_calls_clear(job);
		if (!has_rounds)
			return true;
	}
	if (job->failed)
		return false;
	if (has_rounds && run_rounds(job))
		return true;
	if (phase < JOB_PIN)
		begin_command(job, subject);
	else if (!has_rounds)
		job_calls_add(job, NULL);
	if (job->call_count > 0 && !job->failed)
		(void)job_calls_run(job, subject);
	if (has_rounds)
		job_keys_scan(job, subject);
	return false;
}

/* Another attempt would fill the destination again, so the job discards the copy and ends like a cancelled one. */
static void cancel_for_lack_of_room(struct job *job)
{
	const struct map_node *full = map_node_find(node_map_in_force(job->runner->node), job->full_node);

	log_warn("cancelling a subject's move: not enough disk space at the destination",
		LOG_H("group", job->runner->hosted->group), LOG_S("node", full != NULL ? full->place.text : "unknown"));
	job->progress.destination = 0;
	job->gave_up = false;
}

/* RT4: the rules may have changed since the move was requested. */
static bool would_shorten_retention(const struct job *job)
{
	return (job->progress.phase == JOB_COPY || job->progress.phase == JOB_COPY_FROZEN) &&
	       home_retains_less(
		       node_map_in_force(job->runner->node), job->progress.destination, job->runner->hosted->policy);
}

/* J6: an attempt that fails or stalls is abandoned at once, because a frozen subject is not served. */
static void handle_failure(struct job *job)
{
	if (job->progress.phase != JOB_COPY && job->progress.phase != JOB_COPY_FROZEN) {
		end_job(job);
		return;
	}
	const bool shortens = would_shorten_retention(job);

	stop_work(job);
	job->progress.phase = JOB_ABANDON;
	job->gave_up = !shortens;
	if (shortens) {
		log_warn("cancelling a subject's move: the destination retains keys for less time",
			LOG_H("group", job->runner->hosted->group));
		job->progress.destination = 0;
	} else if (job->full_node != 0) {
		cancel_for_lack_of_room(job);
	}
}

void job_run(struct job *job)
{
	struct subject subject;

	if (job->ended_ns != 0) {
		free_when_due(job);
		return;
	}
	const bool scans = job->scan_state == SCAN_WANTED || job->scan_state == SCAN_OWN;
	if (job->call_count > 0 && !job->failed && !scans && job->idle_until_ns > node_now_ns(job->runner->node)) {
		subject_jobs_wake(job->runner->node, job->idle_until_ns);
		return;
	}
	if (!job_subject(job, &subject))
		end_job(job);
	while (job->ended_ns == 0) {
		job->failed = job->failed || would_shorten_retention(job);
		const bool succeeded = !job->failed && run_phase(job, &subject);

		if (job->failed)
			handle_failure(job);
		else if (succeeded)
			end_phase(job);
		else
			return;
	}
}
