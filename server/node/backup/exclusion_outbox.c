/* The command that erases a subject, or opens it in a new home, also writes an outbox row, whose version is that of
 * the event. A pass reads a shard's rows a slice at a time and stores them in every target that may hold their
 * subjects. Only then does a leader delete them (E4). Any replica can make a pass, since the rows are committed. From
 * level 4 on new rows become erasure records instead (records.h), and passes find only those of before. From level 5 on
 * a pass gives each of those a record too, and a row stays until the shard has that (E17). */
#include <stdio.h>

#include "base/time_units.h"
#include "server/node/backup/records.h"
#include "server/node/core.h"
#include "server/node/subject/subject_rows.h"
#include "wire/txn.h"

enum { ROW_TYPES = 2, PASS_GAP_MS = 20, RECHECK_MS = 500, RETRY_MS = 5000, IDLE_MS = 120000 };
enum { YIELD_MS = 500 }; /* How long one target may delay a pass that was requested for another. */

struct delivery {
	uint64_t target; /* The ID that the other fields are about. */
	struct exclusion_rounds passes;
	uint64_t stored_version; /* Rows up to this version need not be sent again. */
	uint64_t dropped;	 /* The target's count when the slice was queued. */
	bool waiting;		 /* For the slice. */
	bool failed;		 /* In this pass. */
	bool deferred; /* It failed only in that the pass went on without it, so a request for it stays open. */
};

struct outbox {
	struct list link;
	uint64_t group, range_epoch;
	uint64_t due_ns;   /* Of the next pass; UINT64_MAX if none is needed. */
	uint64_t began_ns; /* Of the running or last pass. */
	bool running, found;
	bool all_recorded;  /* The running pass converts rows, and has so far found a record for each. */
	bool converted;	    /* A pass has ended that way. */
	uint64_t map_epoch; /* When the pass began. */
	uint32_t position;  /* Counts each subject binding once for each row type. */
	struct key_scan scan;
	uint64_t queued_ns; /* When the slice was queued; 0 if it was not. */
	/* The highest row version that was seen so far, and before the pass. The pass finds every row up to the latter.
	 */
	uint64_t seen_version, covered_version;
	struct delivery deliveries[BACKUP_TARGETS_MAX]; /* By slot. */
};

static struct delivery *delivery_of(struct node *node, struct outbox *outbox, const struct exclusion_target *target)
{
	struct delivery *delivery = &outbox->deliveries[target - backup_exclusions_state(node)->targets];

	if (delivery->target != target->id) /* A target that is new during a pass has missed a part of it. */
		*delivery = (struct delivery){ .target = target->id, .failed = outbox->running };
	return delivery;
}

static struct exclusion_target *target_at(struct node *node, uint32_t position)
{
	const struct backup_state *state = &node_map_in_force(node)->backup;

	return position < state->target_count ? exclusion_target_of(node, state->targets[position].id) : NULL;
}

static struct outbox *outbox_of(struct node *node, uint64_t group)
{
	struct list *outboxes = &backup_exclusions_state(node)->outboxes;

	for (struct list *at = outboxes->next; at != outboxes; at = at->next)
		if (LIST_ENTRY(at, struct outbox, link)->group == group)
			return LIST_ENTRY(at, struct outbox, link);
	struct outbox *outbox = calloc(1, sizeof(*outbox));

	if (outbox != NULL) {
		*outbox = (struct outbox){ .group = group, .due_ns = UINT64_MAX };
		list_init(&outbox->link);
		list_push_back(outboxes, &outbox->link);
	}
	return outbox;
}

static void free_outbox(struct outbox *outbox)
{
	key_scan_reset(&outbox->scan);
	list_remove(&outbox->link);
	free(outbox);
}

static void schedule(struct node *node, struct outbox *outbox, uint64_t at_ns)
{
	const uint64_t earliest_ns = outbox->began_ns + PASS_GAP_MS * MS_NS;

	at_ns = at_ns > earliest_ns ? at_ns : earliest_ns;
	outbox->due_ns = at_ns < outbox->due_ns ? at_ns : outbox->due_ns;
	node_wake(node, SERVICE_ID(backup_exclusions), outbox->due_ns);
}

static void read_done(void *node)
{
	node_wake(node, SERVICE_ID(backup_exclusions), 0);
}

static bool is_home(struct node *node, const struct hosted *hosted)
{
	const struct map_binding *binding;

	for (uint32_t i = 0; (binding = subject_jobs_binding(node, i)) != NULL; i++)
		if (subject_may_live_in(binding, hosted->policy))
			return !driver_is_witness(hosted->driver);
	return false;
}

static bool needs_passes(const struct cluster_map *map)
{
	return map->backup.target_count > 0 || map->finalization.step == FINALIZATION_NODE_ERASURES;
}

void exclusion_outbox_notice(struct node *node, struct hosted *hosted)
{
	if (!needs_passes(node_map_in_force(node)))
		return;
	struct outbox *outbox = outbox_of(node, hosted->group);

	if (outbox != NULL)
		schedule(node, outbox, 0);
}

enum exclusion_outcome exclusion_outbox_flush(
	struct node *node, const struct hosted *hosted, const struct exclusion_target *target, uint64_t since_ns)
{
	if (hosted->doomed || !is_home(node, hosted))
		return EXCLUSION_DONE;
	struct outbox *outbox = outbox_of(node, hosted->group);

	if (outbox == NULL)
		return EXCLUSION_PENDING;
	const enum exclusion_outcome outcome =
		exclusion_rounds_ask(node, &delivery_of(node, outbox, target)->passes, since_ns);

	if (outcome == EXCLUSION_PENDING && (!outbox->running || outbox->began_ns <= since_ns))
		schedule(node, outbox, since_ns + 1);
	if (outcome == EXCLUSION_PENDING && outbox->running) /* It may have to stop waiting for another target. */
		node_wake(node, SERVICE_ID(backup_exclusions), node_now_ns(node) + YIELD_MS * MS_NS);
	return outcome;
}

bool exclusion_outbox_convert(struct node *node, const struct hosted *hosted)
{
	if (hosted->doomed || !is_home(node, hosted) || map_shard_find(node_map_in_force(node), hosted->group) == NULL)
		return true;
	struct outbox *outbox = outbox_of(node, hosted->group);

	if (outbox != NULL && !outbox->converted && !outbox->running)
		schedule(node, outbox, outbox->began_ns + RECHECK_MS * MS_NS);
	if (outbox != NULL && !outbox->converted && outbox->running) /* It may have to stop waiting for a target. */
		node_wake(node, SERVICE_ID(backup_exclusions), node_now_ns(node) + YIELD_MS * MS_NS);
	return outbox != NULL && outbox->converted;
}

/* False for a row that is gone, or that a split has left behind. */
static bool read_row(
	struct node *node, const struct hosted *hosted, const struct found_row *found, struct exclusion *item)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, hosted->group);
	const struct policy *home = map_policy_find(map, hosted->policy);
	struct stored_value stored;
	struct subject subject;

	if (found->row == NULL || shard == NULL || home == NULL ||
		stored_value_decode(buffer_bytes(found->row), &stored) != STATUS_OK ||
		subject_of_key(map, buffer_bytes(found->key), &subject) != SUBJECT_KEY_RESERVED ||
		!map_shard_has(shard, subject.hash.low))
		return false;
	*item = (struct exclusion){ .kind = EXCLUSION_SUBJECT,
		.subject_by = subject.binding->subject,
		.prefix_size = subject.binding->prefix_size,
		.hash = subject.hash,
		.version = stored.version,
		.in_outbox = true,
		.origin = exclusion_origin_of(map) };
	if (subject_row_of(subject.binding, buffer_bytes(found->key)) == SUBJECT_ROW_ARRIVED) {
		item->kind = EXCLUSION_MOVE;
		snprintf(item->policy, sizeof(item->policy), "%s", home->name);
	}
	return true;
}

/* The record is the one that the job would have left at level 4, with the row's version. */
static void pack_record(
	struct node *node, const struct hosted *hosted, struct bytes key, uint64_t version, struct packer *rows)
{
	const struct cluster_map *map = node_map_in_force(node);
	uint8_t body[RECORD_BODY_MAX];
	struct subject subject;
	struct packer packer;
	const enum subject_match match = subject_of_key(map, key, &subject);

	assert(match == SUBJECT_KEY_RESERVED);
	const enum subject_row row = subject_row_of(subject.binding, key);

	pack_init(&packer, body, sizeof(body));
	subject_record_pack(map, hosted, &subject, row, &packer);
	assert(!packer.overflow);
	record_row_encode(
		&(struct record_row){ record_id_of_subject(subject.hash, (uint8_t)row), version, pack_result(&packer) },
		rows);
}

/* Whether the replica has a record for each row of the slice, or needs none at this level. If not, and with
 * `submits`, it proposes them. Nothing waits for that, so a shard without a quorum still serves its targets. */
static bool record_slice(struct node *node, const struct outbox *outbox, struct hosted *hosted, bool submits)
{
	static_assert((int)EXCLUSION_ROWS_MAX <= (int)RECORDS_PER_STEP_MAX, "one step has the records of a slice");
	const struct row_reader *read = outbox->scan.read;
	struct exclusion item;
	struct packer rows;

	if (read->count == 0 || !map_feature(node_map_in_force(node), FEATURE_FINALIZATION_STEPS))
		return true;
	struct buffer *step = buffer_new(RECORDS_STEP_SIZE_MAX);

	if (step == NULL)
		return false;
	pack_init(&rows, step->data, step->size);
	pack_u8(&rows, RECORDS_ADD);
	for (uint32_t i = 0; i < read->count; i++)
		if (read_row(node, hosted, &read->rows[i], &item))
			pack_record(node, hosted, buffer_bytes(read->rows[i].key), item.version, &rows);
	const bool held = erasure_records_held(hosted, pack_result(&rows));

	if (!held && submits && rows.size > 1)
		erasure_records_submit(node, hosted, pack_result(&rows));
	buffer_unref(step);
	return held;
}

static void queue_slice(struct node *node, struct outbox *outbox, const struct hosted *hosted)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct row_reader *read = outbox->scan.read;
	struct exclusion_target *target;
	struct exclusion item;

	outbox->queued_ns = node_now_ns(node);
	for (uint32_t i = 0; i < read->count; i++) {
		if (!read_row(node, hosted, &read->rows[i], &item))
			continue;
		const struct map_binding *binding = map_binding_of(map, buffer_bytes(read->rows[i].key));

		outbox->found = true;
		if (item.version > outbox->seen_version)
			outbox->seen_version = item.version;
		for (uint32_t j = 0; (target = target_at(node, j)) != NULL; j++) {
			struct delivery *delivery = delivery_of(node, outbox, target);

			if (delivery->failed || item.version <= delivery->stored_version ||
				!backup_target_may_hold_subjects(map, binding, target->id) ||
				backup_target_find(&map->backup, target->id)->read_only)
				continue;
			delivery->failed = !exclusion_enqueue(node, target, &item);
			delivery->dropped = target->dropped;
			delivery->waiting = true;
		}
	}
}

/* Whether somebody waits for a pass on behalf of a target that has the slice. */
static bool delays_request(struct node *node, struct outbox *outbox)
{
	struct exclusion_target *target;

	for (uint32_t i = 0; (target = target_at(node, i)) != NULL; i++) {
		const struct delivery *delivery = delivery_of(node, outbox, target);

		if (!delivery->waiting && !delivery->deferred && exclusion_rounds_wanted(&delivery->passes))
			return true;
	}
	return false;
}

/* Without a leader no row gets its record, and deferring a slow target in every pass would starve that target. */
static bool delays_conversion(struct node *node, const struct outbox *outbox)
{
	const struct hosted *hosted = node_hosted(node, outbox->group);

	return node_map_in_force(node)->finalization.step == FINALIZATION_NODE_ERASURES && !outbox->converted &&
	       node_leader_heard(node, hosted);
}

/* A target that hangs must not keep a restore or receipt from using another, nor the rows from getting their records.
 * It gets the rows in a later pass. */
static bool defer_slow_targets(struct node *node, struct outbox *outbox)
{
	const uint64_t due_ns = outbox->queued_ns + YIELD_MS * MS_NS;
	struct exclusion_target *target;

	if (!delays_request(node, outbox) && !delays_conversion(node, outbox))
		return false;
	if (node_now_ns(node) < due_ns) {
		node_wake(node, SERVICE_ID(backup_exclusions), due_ns);
		return false;
	}
	for (uint32_t i = 0; (target = target_at(node, i)) != NULL; i++) {
		struct delivery *delivery = delivery_of(node, outbox, target);

		delivery->deferred |= delivery->waiting;
		delivery->failed |= delivery->waiting;
		delivery->waiting = false;
	}
	return true;
}

static enum exclusion_outcome slice_outcome(struct node *node, struct outbox *outbox)
{
	enum exclusion_outcome worst = EXCLUSION_DONE;
	struct exclusion_target *target;

	for (uint32_t i = 0; (target = target_at(node, i)) != NULL; i++) {
		struct delivery *delivery = delivery_of(node, outbox, target);

		delivery->failed |= delivery->waiting && delivery->dropped != target->dropped;
		delivery->waiting = delivery->waiting && !delivery->failed &&
				    exclusion_rounds_ask(node, &target->stores, outbox->queued_ns) != EXCLUSION_DONE;
		if (delivery->waiting)
			worst = EXCLUSION_PENDING;
		else if (delivery->failed && worst == EXCLUSION_DONE)
			worst = EXCLUSION_FAILED;
	}
	return worst == EXCLUSION_PENDING && defer_slow_targets(node, outbox) ? EXCLUSION_FAILED : worst;
}

/* The next pass shows whether it took effect. */
static void delete_slice(struct node *node, struct outbox *outbox, struct hosted *hosted)
{
	uint8_t packed[2 * EXCLUSION_ROWS_MAX * (TXN_PART_HEAD_MAX + SUBJECT_ROW_KEY_MAX)];
	const struct row_reader *read = outbox->scan.read;
	struct exclusion item;
	struct packer parts;

	for (uint32_t i = 0; i < node_map_in_force(node)->backup.target_count; i++) {
		const struct delivery *delivery = delivery_of(node, outbox, target_at(node, i));

		assert(!delivery->waiting && !delivery->failed); /* E4: every target has the rows. */
	}
	pack_init(&parts, packed, sizeof(packed));
	for (uint32_t i = 0; i < read->count; i++) {
		const struct bytes key = buffer_bytes(read->rows[i].key);

		if (!read_row(node, hosted, &read->rows[i], &item))
			continue;
		txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = key, .version = item.version }, &parts);
		txn_part_pack(&(struct txn_part){ .kind = TXN_DELETE, .key = key }, &parts);
	}
	assert(!parts.overflow);
	if (parts.size > 0)
		subject_propose(node, hosted, &(struct step_origin){ .node = node_self(node), .shard = hosted->group },
			&(struct command){ .kind = COMMAND_TXN,
				.map_epoch = node_map_in_force(node)->epoch,
				.value = pack_result(&parts),
				.guard = { .kind = GUARD_ENTRIES } });
}

static void begin_pass(struct node *node, struct outbox *outbox, const struct map_shard *shard)
{
	const bool resized = outbox->range_epoch != shard->range_epoch; /* A merge brings rows with old versions. */
	struct exclusion_target *target;

	for (uint32_t i = 0; (target = target_at(node, i)) != NULL; i++) {
		struct delivery *delivery = delivery_of(node, outbox, target);

		delivery->failed = delivery->deferred = delivery->waiting = false;
		delivery->stored_version = resized ? 0 : delivery->stored_version;
	}
	outbox->seen_version = resized ? 0 : outbox->seen_version;
	outbox->covered_version = outbox->seen_version;
	outbox->range_epoch = shard->range_epoch;
	outbox->map_epoch = node_map_in_force(node)->epoch;
	outbox->began_ns = node_now_ns(node);
	outbox->due_ns = UINT64_MAX;
	outbox->position = 0;
	outbox->running = true;
	outbox->found = false;
	outbox->all_recorded = map_feature(node_map_in_force(node), FEATURE_FINALIZATION_STEPS);
}

static void end_pass(struct node *node, struct outbox *outbox, const struct hosted *hosted)
{
	struct exclusion_target *target;
	bool failed = false;

	for (uint32_t i = 0; (target = target_at(node, i)) != NULL; i++) {
		struct delivery *delivery = delivery_of(node, outbox, target);

		failed |= delivery->failed;
		if (delivery->deferred)
			continue;
		if (delivery->failed) {
			delivery->passes.failed_ns = outbox->began_ns;
		} else {
			delivery->passes.done_ns = outbox->began_ns;
			delivery->stored_version = outbox->covered_version;
		}
	}
	outbox->running = false;
	outbox->converted = outbox->all_recorded;
	if (outbox->found && driver_leads(hosted->driver))
		schedule(node, outbox, node_now_ns(node) + (failed ? RETRY_MS : RECHECK_MS) * MS_NS);
}

static void abandon_pass(struct node *node, struct outbox *outbox, uint64_t pause_ms)
{
	key_scan_reset(&outbox->scan);
	outbox->queued_ns = 0;
	outbox->running = false;
	outbox->due_ns = UINT64_MAX;
	schedule(node, outbox, node_now_ns(node) + pause_ms * MS_NS);
}

/* Returns false at the end of the pass. */
static bool start_read(struct node *node, struct outbox *outbox, struct hosted *hosted)
{
	const struct map_binding *binding;
	uint8_t key[SUBJECT_ROW_KEY_MAX];

	while ((binding = subject_jobs_binding(node, outbox->position / ROW_TYPES)) != NULL &&
		!subject_may_live_in(binding, hosted->policy))
		outbox->position++;
	if (binding == NULL)
		return false;
	struct bytes prefix = subject_row_key(&(struct subject){ .binding = binding },
		outbox->position % ROW_TYPES == 0 ? SUBJECT_ROW_ERASED : SUBJECT_ROW_ARRIVED, key);

	prefix.size -= sizeof(struct hash128);
	outbox->scan.read = subject_read_new(READ_EXCLUSIONS);
	if (outbox->scan.read == NULL) {
		abandon_pass(node, outbox, RECHECK_MS);
		return true;
	}
	subject_read_notify(outbox->scan.read, read_done, node);
	subject_read_start(outbox->scan.read, node, hosted, &prefix, buffer_bytes(outbox->scan.after));
	return true;
}

static void run_pass(struct node *node, struct outbox *outbox, struct hosted *hosted, const struct map_shard *shard)
{
	const struct row_reader *read = outbox->scan.read;

	if (read != NULL && !pool_job_ended(&read->job))
		return;
	if ((read != NULL && read->job.status != STATUS_OK) || !driver_rows_whole(hosted->driver) ||
		shard->range_epoch != outbox->range_epoch) {
		abandon_pass(node, outbox, RECHECK_MS);
		return;
	}
	if (read != NULL) {
		if (outbox->queued_ns == 0) {
			(void)record_slice(node, outbox, hosted, true);
			queue_slice(node, outbox, hosted);
		}
		const enum exclusion_outcome outcome = slice_outcome(node, outbox);

		if (outcome == EXCLUSION_PENDING)
			return;
		const bool recorded = record_slice(node, outbox, hosted, false);

		outbox->all_recorded &= recorded;
		if (outcome == EXCLUSION_DONE && recorded && driver_leads(hosted->driver))
			delete_slice(node, outbox, hosted);
		outbox->queued_ns = 0;
		outbox->position += key_scan_advance(&outbox->scan);
	}
	if (outbox->map_epoch != node_map_in_force(node)->epoch) /* The bindings may have new positions. */
		abandon_pass(node, outbox, 0);
	else if (!start_read(node, outbox, hosted))
		end_pass(node, outbox, hosted);
}

static void run_outbox(struct node *node, struct outbox *outbox)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *shard = map_shard_find(map, outbox->group);
	struct hosted *hosted = node_hosted(node, outbox->group);
	const bool idle = !outbox->running && outbox->due_ns == UINT64_MAX;

	if (shard == NULL || hosted == NULL || hosted->doomed || !needs_passes(map) ||
		(idle && node_now_ns(node) > outbox->began_ns + IDLE_MS * MS_NS)) {
		free_outbox(outbox);
		return;
	}
	if (!outbox->running && outbox->due_ns <= node_now_ns(node))
		begin_pass(node, outbox, shard);
	if (outbox->running)
		run_pass(node, outbox, hosted, shard);
	if (!outbox->running)
		node_wake(node, SERVICE_ID(backup_exclusions), outbox->due_ns);
}

void exclusion_outboxes_run(struct node *node)
{
	LIST_EACH_SAFE(at, &backup_exclusions_state(node)->outboxes)
	{
		run_outbox(node, LIST_ENTRY(at, struct outbox, link));
	}
}

void exclusion_outboxes_close(struct node *node)
{
	LIST_EACH_SAFE(at, &backup_exclusions_state(node)->outboxes)
	{
		free_outbox(LIST_ENTRY(at, struct outbox, link));
	}
}

void exclusion_outboxes_check(const struct node *node)
{
	LIST_EACH_SAFE(at, &backup_exclusions_state(node)->outboxes)
	{
		const struct outbox *outbox = LIST_ENTRY(at, struct outbox, link);

		/* E4: a pass keeps a queued slice, and skips for a target only the rows that an earlier pass found. */
		assert(outbox->queued_ns == 0 || (outbox->running && outbox->scan.read != NULL));
		assert(outbox->covered_version <= outbox->seen_version);
		for (unsigned i = 0; i < BACKUP_TARGETS_MAX; i++)
			assert(!outbox->deliveries[i].deferred || outbox->deliveries[i].failed);
	}
}
