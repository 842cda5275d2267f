/* See capture.h. Brings each led shard's replicated streams into line with the map, runs them, and reports on them. */
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/time_units.h"
#include "replication/group/hlc.h"
#include "server/node/backup/capture.h"
#include "server/node/backup/capture_history.h"
#include "server/node/backup/capture_internal.h"
#include "server/node/placement/moves.h"
#include "server/node/verbs.h"

enum {
	PERIOD_MS = 250,
	BUSY_RETRY_MS = 10,
	STUCK_MS = 2000,       /* For one segment. Less than a handover may take. */
	MERGE_WAIT_MS = 30000, /* Then a merge goes on, and leaves a gap. */
	REST_NS = 3000,	       /* Between runs, per shard: about ten times what a look at it takes. */
};

void capture_wake(struct node *node)
{
	node_wake(node, SERVICE_ID(backup_capture), backup_capture_state(node)->rested_ns);
}

void capture_fail(const struct capture_context *context, struct capture_fault *fault, enum status status,
	const struct backup_error *error)
{
	struct node *node = context->node;

	fault->retry_ns = node_now_ns(node) + (status == STATUS_BUSY ? BUSY_RETRY_MS : CAPTURE_RETRY_MS) * MS_NS;
	node_wake(node, SERVICE_ID(backup_capture), fault->retry_ns);
	if (status == STATUS_BUSY)
		return;
	if (fault->text[0] == '\0')
		log_warn("cannot back up a shard", LOG_H("group", context->shard->id),
			LOG_U("stream", context->wanted->id), LOG_S("cause", error->text));
	fault->permanent = status == STATUS_NO_SPACE || status == STATUS_CORRUPT;
	struct text cause;

	text_init(&cause, fault->text, sizeof(fault->text));
	backup_cause_add(&cause, error->text);
	backup_report_soon(node);
}

bool capture_may_try(struct node *node, const struct capture_fault *fault)
{
	if (node_now_ns(node) >= fault->retry_ns)
		return true;
	node_wake(node, SERVICE_ID(backup_capture), fault->retry_ns);
	return false;
}

void capture_succeed(struct node *node, struct capture_fault *fault)
{
	if (fault->text[0] != '\0' || node_map_in_force(node)->backup.run.id != 0)
		backup_report_soon(node);
	*fault = (struct capture_fault){ 0 };
}

void capture_propose(const struct capture_context *context, struct archive_step step)
{
	struct shard_capture *capture = context->capture;
	struct node *node = context->node;
	uint8_t bytes[ARCHIVE_STEP_SIZE];
	struct packer packer;
	uint64_t token;

	if (capture->proposed_ns != 0 && capture->proposed_count == driver_archive_commands(context->driver) &&
		node_now_ns(node) - capture->proposed_ns < CAPTURE_RETRY_MS * MS_NS)
		return;
	if (pending_take(node, &pending_unobserved, &token) == NULL)
		return;
	if (context->applied != NULL) {
		step.stream = context->applied->id;
		step.started = context->applied->started;
	}
	pack_init(&packer, bytes, sizeof(bytes));
	archive_step_encode(&step, &packer);
	capture->proposed_ns = node_now_ns(node);
	capture->proposed_count = driver_archive_commands(context->driver);
	moves_propose_unread(node, capture->hosted,
		&(struct command){
			.kind = COMMAND_ARCHIVE, .map_epoch = context->map->epoch, .value = pack_result(&packer) },
		token);
	node_touch(node, capture->hosted);
}

/* --- the shard's range -------------------------------------------------------------------------------------- */

static bool precedes_switch(const struct map_operation *operation)
{
	return operation != NULL && operation->state == OPERATION_RUNNING && operation->phase < PHASE_PURGE;
}

static bool is_decided(const struct cluster_map *map, const struct archive_handoff *handoff)
{
	const struct map_operation *operation = map_operation_find(map, handoff->operation);

	return map->epoch >= handoff->map_epoch &&
	       (!precedes_switch(operation) ||
		       (map_operation_copies_online(operation) && operation->phase_epoch > handoff->map_epoch));
}

/* The shard's log may already have a handoff that is not decided. */
static bool may_be_handing_off(const struct cluster_map *map, const struct map_shard *shard)
{
	for (uint32_t i = 0; i < map->operation_count; i++) {
		const struct map_operation *operation = &map->operations[i];

		if (operation_of_range(operation->kind) && precedes_switch(operation) &&
			(operation->shard_from == shard->id || operation->shard_to == shard->id) &&
			(!map_operation_copies_online(operation) || operation->stage == STAGE_HANDOVER))
			return true;
	}
	return false;
}

static void settle_range(const struct capture_context *context)
{
	const struct archive_marks *marks = context->marks;
	const struct hash_range range = capture_range_of(context->shard);

	if (marks == NULL || context->map->epoch < marks->map_epoch)
		return;
	if (marks->open.index != 0 ? is_decided(context->map, &marks->open) : !hash_range_equal(range, marks->range))
		capture_propose(context,
			(struct archive_step){ .kind = ARCHIVE_RANGE, .index = marks->open.index, .range = range });
}

/* --- streams ------------------------------------------------------------------------------------------------ */

static struct stream_capture *find_stream(struct shard_capture *capture, uint64_t id)
{
	for (unsigned i = 0; i < ARCHIVE_STREAMS_MAX; i++)
		if (capture->streams[i].id == id)
			return &capture->streams[i];
	return NULL;
}

static void end_stream(struct stream_capture *stream)
{
	capture_changes_end(&stream->changes);
	capture_scan_end(&stream->scan);
	stream->id = 0;
}

static bool is_lost(const struct archive_marks *marks, const struct stream_capture *stream)
{
	return stream->changes.lost || stream->changes.stored.index < marks->forgotten;
}

static const struct backup_stream *wanted_stream(const struct cluster_map *map, uint64_t policy, uint64_t id)
{
	uint32_t count;
	const struct backup_stream *streams = backup_streams_of(&map->backup, policy, &count);

	for (uint32_t i = 0; i < count; i++)
		if (streams[i].id != 0 && (id == 0 || streams[i].id == id))
			return &streams[i];
	return NULL;
}

/* A shard that joins a stream in any other way than by scanning has missed changes. BA3: it reports that gap, as it
 * does a lost entry, so that the next backup is full. */
static void start_stream(const struct capture_context *context)
{
	const struct backup_run *run = &context->map->backup.run;
	const bool full = context->wanted->role == BACKUP_ROLE_FULL;
	struct archive_step step = { .kind = ARCHIVE_START,
		.stream = context->wanted->id,
		.gap = context->applied != NULL || !full || run->stage != BACKUP_SCAN,
		.range = capture_range_of(context->shard) };

	if (context->applied != NULL)
		step.base = context->applied->scan.base;
	else if (step.gap)
		step.base = full ? run->id : context->wanted->base;
	if (!may_be_handing_off(context->map, context->shard))
		capture_propose(context, step);
}

static bool has_tried_for(const struct node *node, const struct capture_changes *changes, uint64_t ms)
{
	return changes->trying_ns != 0 && node_now_ns(node) - changes->trying_ns >= ms * MS_NS;
}

static bool is_merge_source(const struct cluster_map *map, uint64_t shard)
{
	for (uint32_t i = 0; i < map->operation_count; i++)
		if (map->operations[i].kind == OPERATION_MERGE && map->operations[i].shard_from == shard &&
			precedes_switch(&map->operations[i]))
			return true;
	return false;
}

static void run_stream(struct capture_context context)
{
	context.writer = capture_writer_of(context.node, context.wanted);
	if (context.writer == NULL)
		return;
	if (context.all->opened_us == 0)
		context.all->opened_us = node_time(context.node).wall_us;
	context.applied = archive_stream_find(context.marks, context.wanted->id);
	if (context.applied == NULL) {
		start_stream(&context);
		return;
	}
	context.stream = find_stream(context.capture, context.wanted->id);
	if (context.stream == NULL) {
		context.stream = find_stream(context.capture, 0);
		*context.stream = (struct stream_capture){ .id = context.applied->id,
			.started = context.applied->started,
			.changes.stored = context.applied->position };
	}
	/* A running merge holds up erasure receipts and binding changes. */
	if (has_tried_for(context.node, &context.stream->changes, MERGE_WAIT_MS) &&
		is_merge_source(context.map, context.shard->id))
		context.stream->changes.lost = true;
	if (!is_lost(context.marks, context.stream))
		capture_resume_run(&context);
	if (is_lost(context.marks, context.stream)) {
		start_stream(&context);
		return;
	}
	capture_cut_seal(&context);
	capture_changes_run(&context);
	capture_scan_run(&context);
}

static void stop_streams(struct capture_context context)
{
	for (unsigned i = 0; i < ARCHIVE_STREAMS_MAX; i++) {
		struct stream_capture *stream = &context.capture->streams[i];
		const struct archive_stream *applied = archive_stream_find(context.marks, stream->id);

		if (stream->id != 0 && (applied == NULL || applied->started != stream->started ||
					       wanted_stream(context.map, context.shard->policy, stream->id) == NULL))
			end_stream(stream);
	}
	for (uint32_t i = 0; context.marks != NULL && i < context.marks->stream_count; i++) {
		context.applied = &context.marks->streams[i];
		if (context.map->epoch >= context.applied->map_epoch &&
			wanted_stream(context.map, context.shard->policy, context.applied->id) == NULL)
			capture_propose(&context, (struct archive_step){ .kind = ARCHIVE_STOP });
	}
}

/* --- shards ------------------------------------------------------------------------------------------------- */

static uint64_t term_of(const struct node *node, const struct hosted *hosted)
{
	return group_status(driver_group(hosted->driver), node_now_ns(node)).term;
}

static bool has_work(const struct node *node, const struct hosted *hosted)
{
	return !hosted->doomed && driver_leads(hosted->driver) &&
	       (driver_archive(hosted->driver) != NULL ||
		       wanted_stream(node_map_in_force(node), hosted->policy, 0) != NULL);
}

void capture_drop(struct hosted *hosted)
{
	if (hosted->capture == NULL)
		return;
	for (unsigned i = 0; i < ARCHIVE_STREAMS_MAX; i++)
		end_stream(&hosted->capture->streams[i]);
	list_remove(&hosted->capture->link);
	free(hosted->capture);
	hosted->capture = NULL;
}

/* Starts capturing a shard that is led here, if it has streams. That ends by itself with the term or the streams. */
static void capture_plan(struct node *node, struct hosted *hosted)
{
	if (hosted->capture != NULL || !has_work(node, hosted))
		return;
	hosted->capture = calloc(1, sizeof(*hosted->capture));
	if (hosted->capture == NULL) {
		node_reconcile_soon(node);
		return;
	}
	hosted->capture->hosted = hosted;
	hosted->capture->term = term_of(node, hosted);
	backup_capture_state(node)->active_ns = node_now_ns(node);
	list_init(&hosted->capture->link);
	list_push_back(&backup_capture_state(node)->shards, &hosted->capture->link);
	capture_wake(node);
}

static void run_shard(struct node *node, struct hosted *hosted)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct capture_context context = { node, backup_capture_state(node), map, map_shard_find(map, hosted->group),
		hosted->capture, hosted->driver, .marks = driver_archive(hosted->driver) };
	uint32_t count;

	if (context.shard == NULL || !has_work(node, hosted) || term_of(node, hosted) != hosted->capture->term) {
		if (driver_hold_at_cut(hosted->driver, 0))
			node_touch(node, hosted);
		capture_drop(hosted);
		if (context.shard != NULL)
			capture_plan(node, hosted);
		return;
	}
	capture_cut_hold(&context);
	if (map_shard_empty(context.shard) || !driver_archive_is_current(hosted->driver))
		return;
	capture_history_note(node, hosted);
	if (hosted->capture->reported_count != driver_archive_commands(hosted->driver) && map->backup.run.id != 0)
		backup_report_soon(node);
	hosted->capture->reported_count = driver_archive_commands(hosted->driver);
	settle_range(&context);
	stop_streams(context);
	const struct backup_stream *streams = backup_streams_of(&map->backup, hosted->policy, &count);
	for (context.wanted = streams; context.wanted < streams + count; context.wanted++)
		if (context.wanted->id != 0)
			run_stream(context);
}

static void run(struct node *node)
{
	struct backup_capture *all = backup_capture_state(node);

	list_init(&all->served);
	all->rested_ns = node_now_ns(node) + REST_NS * node_hosted_count(node);
	LIST_EACH_SAFE(at, &all->shards)
	{
		run_shard(node, LIST_ENTRY(at, struct shard_capture, link)->hosted);
	}
	while (!list_empty(&all->served))
		list_push_back(&all->shards, list_pop_front(&all->served));
	if (node_map_in_force(node)->backup.run.id == 0 || list_empty(&all->shards)) {
		backup_writer_free(all->spare);
		all->spare = NULL;
	}
	capture_writers_run(node);
	if (list_empty(&all->shards))
		return;
	capture_clock_run(node);
	capture_announce_activity(node);
	node_wake(node, SERVICE_ID(backup_capture), node_now_ns(node) + PERIOD_MS * MS_NS);
}

bool backup_capture_report(
	struct node *node, struct hosted *hosted, const struct backup_stream *stream, struct backup_report *report)
{
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), hosted->group);
	const struct archive_marks *marks = driver_archive(hosted->driver);
	const struct archive_stream *applied = archive_stream_find(marks, stream->id);
	const struct stream_capture *own = hosted->capture != NULL ? find_stream(hosted->capture, stream->id) : NULL;

	if (shard == NULL || applied == NULL || own == NULL || own->started != applied->started ||
		!hash_range_equal(marks->range, capture_range_of(shard)))
		return false;
	const struct capture_changes *changes = &own->changes;
	const struct capture_fault *fault = own->scan.fault.text[0] != '\0' ? &own->scan.fault : &changes->fault;
	const bool gap = applied->gap || is_lost(marks, own);
	/* A reverted or recovered shard may name an older full backup as its base. Meta would ignore that gap. */
	const uint64_t base = gap && applied->scan.base < stream->base ? stream->base : applied->scan.base;

	*report = (struct backup_report){ .shard = shard->id,
		.stream = stream->id,
		.hash_first = shard->hash_first,
		.hash_last = shard->hash_last,
		.base = base,
		.scanned = applied->scan.cursor == BACKUP_CURSOR_END &&
			   hash_range_covers(applied->scan.range, marks->range),
		.gap = gap,
		.bytes = applied->scan.bytes,
		.highest = driver_version_max(hosted->driver),
		.archived = hash_range_equal(changes->stored.range, marks->range) ? changes->stored.version : 0,
		.lag_us = changes->pending_ns != 0
				  ? changes->inherited_us + (node_now_ns(node) - changes->pending_ns) / 1000
				  : 0,
		.permanent = fault->permanent };
	snprintf(report->error, sizeof(report->error), "%s",
		engine_damaged(driver_engine(hosted->driver)) ? "the shard's data on its leader is damaged"
							      : fault->text);
	return true;
}

/* --- hooks -------------------------------------------------------------------------------------------------- */

static enum status open_capture(struct node *node, const char **why)
{
	(void)why;
	list_init(&backup_capture_state(node)->shards);
	list_init(&backup_capture_state(node)->writers);
	return STATUS_OK;
}

static void close_capture(struct node *node)
{
	capture_writers_close(backup_capture_state(node));
	backup_writer_free(backup_capture_state(node)->spare);
}

void capture_activity_heard(struct node *node, uint64_t from, struct bytes body)
{
	(void)from;
	(void)body;
	backup_capture_state(node)->active_ns = node_now_ns(node);
}

static void map_changed(struct node *node)
{
	backup_capture_state(node)->active_ns = node_now_ns(node);
	if (!list_empty(&backup_capture_state(node)->shards))
		capture_wake(node);
}

/* Whether a working stream still lacks a change that was applied before the last flush. `restart` makes that now. */
static bool flush_is_pending(struct backup_capture *all, bool restart)
{
	bool pending = false;

	LIST_EACH_SAFE(at, &all->shards)
	{
		struct shard_capture *capture = LIST_ENTRY(at, struct shard_capture, link);

		for (unsigned i = 0; i < ARCHIVE_STREAMS_MAX; i++) {
			struct capture_changes *changes = &capture->streams[i].changes;

			if (capture->streams[i].id == 0)
				continue;
			if (restart)
				changes->flush_index = driver_applied(capture->hosted->driver);
			pending |= changes->fault.text[0] == '\0' &&
				   driver_next_change(capture->hosted->driver, changes->stored.index) <=
					   changes->flush_index;
		}
	}
	return pending;
}

/* Makes the present time restorable without waiting for the next segments and watermarks. A request with a body only
 * asks how far that is. The answer is "pending" or empty, which also holds for versions that are ahead of the clock. */
void capture_flush_requested(struct node *node, const struct verb_call *call)
{
	struct backup_capture *all = backup_capture_state(node);
	const bool restart = call->body.size == 0;

	if (restart)
		all->flush_version = node_time(node).wall_us << HLC_COUNTER_BITS;
	capture_wake(node);
	verb_reply(node, call, STATUS_OK, flush_is_pending(all, restart) ? "pending" : "");
}

/* Whether a backup needs the shard's unarchived changes, and meta has not recorded them as a gap. A merge removes the
 * shard and its report of the gap, so a running full backup must first have returned to its scan. */
static bool is_relied_on(
	const struct cluster_map *map, const struct backup_stream *wanted, const struct archive_stream *applied)
{
	if (wanted->role == BACKUP_ROLE_FULL && (map->backup.run.stage != BACKUP_SCAN || !applied->gap))
		return true;
	return wanted->base != 0 && !wanted->gap;
}

/* A merge removes its source's log. It may fence the source only while archiving works, and switch only once the log
 * is archived up to the fence. A target that keeps failing gets a gap instead, and then holds up nothing. */
static bool capture_needs_log(struct node *node, const struct hosted *source)
{
	const struct archive_marks *marks = driver_archive(source->driver);

	for (uint32_t i = 0; marks != NULL && i < marks->stream_count; i++) {
		const struct archive_stream *applied = &marks->streams[i];
		const struct backup_stream *wanted =
			wanted_stream(node_map_in_force(node), source->policy, applied->id);
		const struct stream_capture *own =
			source->capture != NULL ? find_stream(source->capture, applied->id) : NULL;

		if (own == NULL || wanted == NULL)
			return true;
		const bool stuck = own->changes.fault.text[0] != '\0' || has_tried_for(node, &own->changes, STUCK_MS);
		if ((stuck || applied->gap) && is_relied_on(node_map_in_force(node), wanted, applied))
			return true;
		if (!stuck && applied->position.index < marks->open.index)
			return true;
	}
	return false;
}

static void capture_fenced(struct node *node, struct hosted *hosted, const struct command *fence)
{
	(void)fence;
	if (hosted->capture != NULL)
		capture_wake(node);
}

const struct service backup_capture_service = {
	.stage = SERVICE_ENGINES_OPEN,
	.state_size = sizeof(struct backup_capture),
	.open = open_capture,
	.close = close_capture,
	.woken = run,
	.map_changed = map_changed,
	.replica_close = capture_drop,
	.on_replica[REPLICA_LED] = capture_plan,
	.needs_log = capture_needs_log,
	.fenced = capture_fenced,
};
