/* The source's side of an online move, at the shard's leader (docs/internals/placement.md). It follows the operation's
 * stage: it streams and checkpoints, fences for the handover, closes its destinations, and reports each step to meta.
 */
#include <assert.h>
#include <stdlib.h>

#include "base/feed_key.h"
#include "base/log.h"
#include "base/time_units.h"
#include "server/node/core.h"
#include "server/node/placement/copy_stream.h"
#include "server/node/services.h"
#include "server/replica/duplicates.h"
#include "server/replica/placement/move_marks.h"
#include "server/replica/recovery/rebuild.h"

enum {
	WINDOW_BYTES = 8 << 20, /* Unacknowledged; then no further round is read. */
	LOG_PERIOD_MS = 100,	/* Between rounds that only follow the log. */
	CHECKPOINT_MS = 1000,
	QUIET_WAIT_MS = 10000, /* A merge that is held for longer is logged. */
	HANDOVER_MS = 3000,    /* Plus two lease times; then the fences are lifted. */
};

struct copy_source {
	struct move_task task;
	struct moves *moves;
	struct copy_stream stream;
	uint64_t copy_epoch, stage_epoch;
	uint8_t stage;
	uint64_t stage_ns;	   /* When this task first saw the stage. */
	bool resumed;		   /* The stream has its starting point. */
	bool fence_proposed;	   /* In this handover. */
	uint64_t fenced_index;	   /* An applied index at which this handover's fence was present, or 0. */
	uint64_t round_ns;	   /* When the last round began. */
	uint64_t checkpoint_ns;	   /* When the last checkpoint was proposed. */
	enum copy_outcome trouble; /* COPY_LOG_LOST or COPY_KEY_STUCK, to be reported; else 0. */
	bool wait_logged;	   /* The log has said why the merge is held. */
	bool overtaken;		   /* The stream must be rewound. */
};

struct move_task *copy_task_new(struct node *node, const struct map_operation *operation, const struct map_shard *shard)
{
	struct copy_source *source = calloc(1, sizeof(*source));

	if (source == NULL || !copy_stream_init(&source->stream, node_map_in_force(node), operation, shard)) {
		free(source);
		return NULL;
	}
	source->task.type = &copy_task_type;
	source->moves = moves_state(node);
	source->copy_epoch = operation->copy_epoch;
	source->stage_epoch = operation->phase_epoch;
	source->stage = operation->stage;
	source->stage_ns = node_now_ns(node);
	return &source->task;
}

static void source_free(struct move_task *task)
{
	struct copy_source *source = (struct copy_source *)task;

	copy_stream_free(&source->stream, source->moves);
	free(source);
}

/* Progress made during a handover may rest on closed destinations, so it does not survive into another stage. */
static bool follow_stage(struct node *node, struct copy_source *source, const struct map_operation *operation)
{
	if (!map_operation_copies_online(operation) || operation->copy_epoch != source->copy_epoch)
		return false;
	if (operation->phase_epoch == source->stage_epoch)
		return true;
	if (source->stage != STAGE_STREAM || operation->stage != STAGE_HANDOVER)
		return false;
	source->stage = operation->stage;
	source->stage_epoch = operation->phase_epoch;
	source->stage_ns = node_now_ns(node);
	source->task.reported_ns = 0;
	return true;
}

/* --- the fence ---------------------------------------------------------------------------------------------- */

/* The map epoch of the operation's applied fence, or 0 if there is none. */
static uint64_t fence_epoch(const struct copy_source *source)
{
	struct command fence;

	for (uint32_t i = 0; driver_fence_at(source->task.hosted->driver, i, &fence); i++)
		if (fence.operation == source->task.operation)
			return fence.map_epoch;
	return 0;
}

static void propose_fence(struct node *node, struct copy_source *source, const struct map_operation *operation)
{
	struct command fence = { .kind = COMMAND_FENCE,
		.ordered = true,
		.range = operation_of_range(operation->kind),
		.exact = operation->exact,
		.exact_hash = { operation->hash.high, operation->hash.low },
		.hash_first = operation->hash_first,
		.hash_last = operation->hash_last,
		.key = bytes_of(operation->prefix, operation->prefix_size) };

	(void)moves_propose(node, &source->task, &fence);
}

/* Returns true once this handover's fence is applied. A fence from an earlier one may still be lifted. */
static bool await_fence(struct node *node, struct copy_source *source, const struct map_operation *operation)
{
	if (fence_epoch(source) < operation->phase_epoch) {
		if (source->task.proposals == 0 || !source->fence_proposed)
			propose_fence(node, source, operation);
		source->fence_proposed = true;
		return false;
	}
	if (source->fenced_index == 0) {
		source->fenced_index = driver_applied(source->task.hosted->driver);
		/* Reading the undelivered rounds again is quicker than waiting for their acknowledgements. */
		source->overtaken = true;
	}
	return true;
}

/* --- checkpoints -------------------------------------------------------------------------------------------- */

/* M3: a checkpoint covers only acknowledged rounds, and the first is applied before anything is sent. The next leader
 * must see every later change. */
static void propose_checkpoint(struct node *node, struct copy_source *source, const struct copy_checkpoint *checkpoint)
{
	uint8_t bytes[COPY_CHECKPOINT_SIZE];
	struct packer packer;

	pack_init(&packer, bytes, sizeof(bytes));
	copy_checkpoint_encode(checkpoint, &packer);
	assert(!packer.overflow);
	source->checkpoint_ns = node_now_ns(node);
	(void)moves_propose(
		node, &source->task, &(struct command){ .kind = COMMAND_CHECKPOINT, .value = pack_result(&packer) });
}

static const struct copy_checkpoint *applied_checkpoint(const struct copy_source *source)
{
	const struct copy_checkpoint *checkpoint =
		driver_copy_checkpoint(source->task.hosted->driver, source->task.operation);

	return checkpoint != NULL && checkpoint->copy_epoch == source->copy_epoch ? checkpoint : NULL;
}

/* Nothing is sent before the first checkpoint is applied. Otherwise a later leader would not know from which index on
 * keys that were already sent may have been deleted. */
static bool resume(struct node *node, struct copy_source *source)
{
	const struct copy_checkpoint *checkpoint = applied_checkpoint(source);

	if (checkpoint != NULL) {
		copy_stream_resume(&source->stream, checkpoint);
		source->resumed = true;
	} else if (source->stage == STAGE_HANDOVER) {
		source->trouble = COPY_LOG_LOST;
	} else if (source->task.proposals == 0) {
		propose_checkpoint(node, source,
			&(struct copy_checkpoint){ .copy_epoch = source->copy_epoch,
				.position = driver_applied(source->task.hosted->driver),
				.part = COPY_KEYS });
	}
	return source->resumed;
}

static void checkpoint_when_due(struct node *node, struct copy_source *source)
{
	const struct copy_checkpoint *last = applied_checkpoint(source);
	const struct copy_checkpoint now = copy_stream_checkpoint(&source->stream, node_map_in_force(node));

	if (last == NULL || source->task.proposals > 0)
		return;
	bool advanced = !hash128_equal(now.cursor, last->cursor) || now.position > last->position;
	if (now.part != last->part ||
		(advanced && period_elapsed(node_now_ns(node), source->checkpoint_ns, CHECKPOINT_MS * MS_NS)))
		propose_checkpoint(node, source, &now);
}

/* --- rounds ------------------------------------------------------------------------------------------------- */

static bool is_drained(const struct copy_source *source)
{
	const struct copy_checkpoint *queued = &source->stream.queued.at;

	return source->fenced_index != 0 && queued->part == COPY_SCANNED && queued->position >= source->fenced_index;
}

static bool any_link(const struct copy_stream *stream, bool (*test)(const struct copy_link *))
{
	for (uint32_t i = 0; i < stream->link_count; i++)
		if (test(&stream->links[i]))
			return true;
	return false;
}

static enum copy_result start_round(
	struct node *node, struct copy_source *source, const struct map_operation *operation)
{
	const struct copy_progress *queued = &source->stream.queued;
	const uint64_t applied = driver_applied(source->task.hosted->driver);

	/* While a destination holds back, changes collect in the log and make one larger round later. */
	if (is_drained(source) || copy_stream_queued_bytes(&source->stream) >= WINDOW_BYTES ||
		any_link(&source->stream, copy_link_has_unsent))
		return COPY_FINE;
	bool scan = queued->at.part != COPY_SCANNED && !any_link(&source->stream, copy_link_is_congested) &&
		    moves_may_scan(node);
	bool behind = queued->at.position < applied || !queued->caught_up;
	if (!scan && !behind)
		return COPY_FINE;
	if (!scan && queued->caught_up && source->fenced_index == 0 &&
		!period_elapsed(node_now_ns(node), source->round_ns, LOG_PERIOD_MS * MS_NS)) {
		moves_wake(node, source->round_ns + (uint64_t)LOG_PERIOD_MS * 1000000);
		return COPY_FINE;
	}
	source->round_ns = node_now_ns(node);
	return copy_stream_read(&source->stream, node, source->task.hosted, operation, scan);
}

/* Returns false if the stream has failed for now. */
static bool advance_stream(struct node *node, struct copy_source *source, const struct map_operation *operation)
{
	struct copy_stream *stream = &source->stream;
	enum copy_result result = COPY_FINE;

	copy_stream_settle(stream);
	if (source->overtaken)
		copy_stream_rewind(stream, source->moves);
	source->overtaken = false;
	if (stream->read != NULL && pool_job_ended(&stream->read->reader.job))
		result = copy_stream_queue(stream, node, source->task.hosted, operation);
	if (result == COPY_FINE && stream->read == NULL)
		result = start_round(node, source, operation);
	if (result == COPY_FINE) {
		if (stream->read != NULL && pool_job_ended(&stream->read->reader.job) &&
			stream->read->reader.job.status == STATUS_OK)
			moves_wake(node, 0);
		copy_stream_settle(stream);
		return true;
	}
	copy_stream_rewind(stream, source->moves);
	if (result != COPY_RETRY)
		source->trouble = result == COPY_LOST ? COPY_LOG_LOST : COPY_KEY_STUCK;
	if (result == COPY_LOST)
		log_warn("a move starts again because the log entries that it needs were removed",
			LOG_U("operation", operation->id), LOG_H("group", source->task.hosted->group));
	return false;
}

/* M4: a batch closes its destination only after the fence is applied, the log is read up to it, and all earlier batches
 * are acknowledged. Otherwise an acknowledged write could be missing after the switch.
 *
 * Returns true if every destination has answered or, in a handover, is closed. An empty batch finds a destination's
 * leader before the pause, and closes one that has nothing left to receive. */
static bool send_batches(struct node *node, struct copy_source *source)
{
	struct copy_stream *stream = &source->stream;
	const struct driver *driver = source->task.hosted->driver;
	const struct session_bounds bounds =
		stream->sends_records ? driver_session_bounds(driver) : (struct session_bounds){ 0 };
	const struct copy_sender sender = { .task = &source->task,
		.stage_epoch = source->stage_epoch,
		.urgent = source->stage == STAGE_HANDOVER,
		.drained = is_drained(source),
		.records_lost = stream->sends_records && driver_evicted_ever(driver),
		.floor_us = bounds.floor_us,
		.newest_us = bounds.newest_us };
	bool all = true;

	for (uint32_t i = 0; i < stream->link_count; i++) {
		struct copy_link *link = &stream->links[i];
		const bool done = source->stage == STAGE_HANDOVER ? link->closed : link->reached;
		const bool needs_batch = !done && (sender.drained || source->stage == STAGE_STREAM);

		all = all && done;
		if (needs_batch && list_empty(&link->batches) &&
			!copy_link_add(link, source->moves, stream->last_round, stream->read_position, NULL, NULL))
			continue;
		copy_link_send(node, link, &sender);
	}
	return all;
}

/* A suspended directory's fence does not pass to the shard that it is merged into, which would take missing rows as
 * absent. */
static bool holds_merge(struct node *node, const struct hosted *hosted)
{
	return services_need_log(node, hosted) || driver_is_suspended(hosted->driver);
}

static void report_step(struct node *node, struct copy_source *source, const struct map_operation *operation)
{
	const struct copy_checkpoint *queued = &source->stream.queued.at;

	if (!map_operation_awaits(operation, source->task.hosted->group))
		return;
	if (operation->kind != OPERATION_MERGE || !holds_merge(node, source->task.hosted)) {
		moves_report(node, &source->task, operation, COPY_STEP_DONE,
			queued->keys > 0 ? queued->keys : queued->sent_rows);
	} else if (!source->wait_logged && period_elapsed(node_now_ns(node), source->stage_ns, QUIET_WAIT_MS * MS_NS)) {
		source->wait_logged = true;
		log_warn("a merge waits for a backup or a restore; run `domctl doctor`",
			LOG_U("operation", operation->id), LOG_H("group", source->task.hosted->group));
	}
}

static void run_stream(struct node *node, struct copy_source *source, const struct map_operation *operation)
{
	const struct copy_progress *delivered = &source->stream.delivered;

	if ((!source->resumed && !resume(node, source)) || !advance_stream(node, source, operation))
		return;
	bool reached = send_batches(node, source);
	checkpoint_when_due(node, source);
	if (reached && delivered->at.part == COPY_SCANNED && delivered->caught_up &&
		!any_link(&source->stream, copy_link_has_unsent))
		report_step(node, source, operation);
}

static void run_handover(struct node *node, struct copy_source *source, const struct map_operation *operation)
{
	if (period_elapsed(node_now_ns(node), source->stage_ns,
		    (HANDOVER_MS + 2 * node_options(node)->support_us / 1000) * MS_NS))
		moves_report(node, &source->task, operation, COPY_STALLED, 0);
	if (!await_fence(node, source, operation) || (!source->resumed && !resume(node, source)) ||
		!advance_stream(node, source, operation))
		return;
	if (send_batches(node, source) && is_drained(source))
		report_step(node, source, operation);
}

static bool source_run(struct node *node, struct move_task *task, const struct map_operation *operation)
{
	struct copy_source *source = (struct copy_source *)task;

	if (!follow_stage(node, source, operation))
		return false;
	if (task->failed) { /* A refused proposal is repeated in the next period, not at once. */
		task->failed = false;
		return true;
	}
	if (source->trouble == 0 && source->stage == STAGE_STREAM)
		run_stream(node, source, operation);
	else if (source->trouble == 0)
		run_handover(node, source, operation);
	if (source->trouble != 0)
		moves_report(node, task, operation, source->trouble, 0);
	return true;
}

void copy_acknowledged(struct node *node, struct hosted *hosted, uint64_t from, const struct message_adopt_reply *reply)
{
	for (struct move_task *task = hosted->move_tasks; task != NULL; task = task->next) {
		struct copy_source *source = (struct copy_source *)task;

		for (uint32_t i = 0; task->type == &copy_task_type && i < source->stream.link_count; i++) {
			enum copy_answer answer = copy_link_answered(node, &source->stream.links[i], from, reply,
				source->stage == STAGE_HANDOVER ? source->stage_epoch : 0);

			if (answer == COPY_ANSWER_UNKNOWN)
				continue;
			source->overtaken = source->overtaken || answer == COPY_ANSWER_OVERTAKEN;
			if (answer == COPY_ANSWER_REFUSED)
				source->trouble = COPY_KEY_STUCK;
			moves_wake(node, 0);
			return;
		}
	}
}

bool copy_task_progress(const struct node *node, const struct move_task *task, uint64_t *sent, uint64_t *left)
{
	const struct map_operation *operation = map_operation_find(node_map_in_force(node), task->operation);
	const struct copy_source *source = (const struct copy_source *)task;

	if (task->type != &copy_task_type || operation == NULL || !source->resumed || source->stream.delivered.seeking)
		return false;
	const struct copy_progress *delivered = &source->stream.delivered;
	*sent = delivered->at.bytes;
	*left = delivered->at.part != COPY_KEYS || operation->exact || key_is_feed_row(buffer_bytes(delivered->after))
			? 0
			: engine_size_after(driver_engine(task->hosted->driver),
				  bytes_of(operation->prefix, operation->prefix_size), buffer_bytes(delivered->after));
	return true;
}

const struct move_task_type copy_task_type = { .run = source_run, .free = source_free };
