/* Takes one step of a subject's job at the directory or a destination: checks the request against this node's map,
 * reads the entry or marker, and proposes what replication/subject/step.h decides. */
#include "policy/access_log/record.h"
#include "policy/map/awaited.h"
#include "policy/map/reach.h"
#include "replication/subject/step.h"

#include "base/time_units.h"
#include "replication/group/hlc.h"
#include "server/node/access_log/access_log.h"
#include "server/node/ledger/moved_rows.h"
#include "server/node/residency.h"
#include "server/node/subject/runner.h"
#include "server/node/subject/subject_jobs.h"
#include "server/node/placement/move_room.h"
#include "server/node/placement/moves.h"
#include "server/node/reply.h"
#include "server/replica/recovery/rebuild.h"
#include "storage/backup/exclusion_record.h"
#include "wire/txn.h"

enum { WAITING_BYTES_MAX = 32 << 20, WAITING_OVERHEAD = 16 << 10, LEDGER_POLL_MS = 4, LEDGER_WAIT_MS = 200 };
#define AHEAD_US_MAX (366 * DAY_S * SECOND_US)

/* A request whose row is not in memory, or whose ledger record is not durable yet. */
struct waiting_step {
	struct list link;
	uint64_t from, arrived_ns;
	struct message_subject_step step; /* Borrows from `read` and `data`. */
	struct buffer *data;
	struct row_reader *read;
};

static void send_reply(struct node *node, uint64_t to, const struct message_subject_reply *reply)
{
	shard_message_send(node, to, &(struct message){ .kind = MESSAGE_SUBJECT_REPLY, .subject_reply = *reply });
}

static void refuse(struct node *node, uint64_t to, const struct message_subject_step *step, enum status status)
{
	const struct hosted *hosted = node_hosted(node, step->shard);
	struct message_subject_reply reply = { .source = step->source, .number = step->number, .status = status };

	if (status == STATUS_NOT_LEADER && hosted != NULL)
		reply.leader_node = driver_leader_node(hosted->driver);
	if (status == STATUS_NO_SPACE && hosted != NULL)
		reply.leader_node = move_room_lacking_node(node, hosted, step->data.size > 0);
	send_reply(node, to, &reply);
}

/* The slot holds a struct step_origin: the node as `connection`, and the answer to a success as `status`. */
static void step_proposed(
	struct node *node, struct hosted *hosted, struct pending *pending, const struct driver_outcome *outcome)
{
	struct message_subject_reply reply = { .source = pending->group,
		.number = pending->request,
		.version = outcome->version,
		.status = outcome->status == STATUS_OK ? pending->status : outcome->status };

	if (outcome->status == STATUS_NOT_LEADER)
		reply.leader_node = gateway_leader_node(node, hosted, outcome->leader);
	send_reply(node, pending->connection, &reply);
	pending_release(node, pending);
}

static const struct pending_type step_type = { .kind = PENDING_INTERNAL, .proposed = step_proposed };

/* A deletion that fails is repeated, so it gets no access record. */
static void deletion_proposed(
	struct node *node, struct hosted *hosted, struct pending *pending, const struct driver_outcome *outcome)
{
	pending_answered(pending,
		outcome->status == STATUS_OK || status_maybe_applied(outcome->status) ? outcome->status : STATUS_BUSY);
	step_proposed(node, hosted, pending, outcome);
}

static const struct pending_type deletion_type = { .kind = PENDING_INTERNAL, .proposed = deletion_proposed };

/* Without a slot, the origin is told to try again. */
static void propose_in(struct node *node, struct hosted *hosted, const struct step_origin *origin,
	const struct command *command, struct pending *pending, uint64_t token)
{
	assert(txn_check_copy(command->value) == STATUS_OK);
	if (pending == NULL) {
		send_reply(node, origin->node,
			&(struct message_subject_reply){ origin->shard, origin->number, .status = STATUS_BUSY });
		return;
	}
	pending->connection = origin->node;
	pending->group = origin->shard;
	pending->request = origin->number;
	pending->status = (uint8_t)origin->answer;
	driver_propose(hosted->driver, command, 0, token, node_time(node));
	node_touch(node, hosted);
}

void subject_propose(
	struct node *node, struct hosted *hosted, const struct step_origin *origin, const struct command *command)
{
	uint64_t token = 0;
	struct pending *pending = pending_take(node, &step_type, &token);

	propose_in(node, hosted, origin, command, pending, token);
}

void subject_propose_deletion(
	struct node *node, struct hosted *hosted, const struct step_origin *origin, const struct command *command)
{
	const struct own_step step = {
		.policy = hosted->policy, .principal = LOG_PRINCIPAL_ERASURE, .parts = command->value
	};
	uint64_t token = 0;
	struct pending *pending = pending_take(node, &deletion_type, &token);

	assert(origin->answer == STATUS_OK);
	if (pending != NULL && !access_log_own_step(node, pending, &step)) {
		pending_release(node, pending);
		pending = NULL;
	}
	propose_in(node, hosted, origin, command, pending, token);
}

void subject_marker_pack(const struct node *node, const struct hosted *hosted, struct bytes key,
	const struct subject_marker *marker, struct packer *parts)
{
	const uint64_t expires_us =
		step_marker_expiry_us(marker, node_time(node).wall_us, driver_version_max(hosted->driver));
	uint8_t value[SUBJECT_MARKER_SIZE];

	txn_part_pack(&(struct txn_part){ .kind = TXN_PUT,
			      .key = key,
			      .value = subject_marker_encode(marker, value),
			      .ends = expires_us != 0,
			      .expires_us = expires_us },
		parts);
}

void subject_record_pack(const struct cluster_map *map, const struct hosted *hosted, const struct subject *subject,
	enum subject_row row, struct packer *packer)
{
	const struct map_binding *binding = subject->binding;
	const struct policy *home = map_policy_find(map, hosted->policy);
	struct exclusion_record record = { .item = { .kind = EXCLUSION_SUBJECT,
						   .subject_by = binding->subject,
						   .prefix_size = binding->prefix_size,
						   .hash = subject->hash,
						   .origin = exclusion_origin_of(map) },
		.policy_count = binding->among_count };

	memcpy(record.policies, binding->among, binding->among_count * sizeof(*binding->among));
	record.policies[record.policy_count++] = binding->directory;
	if (row == SUBJECT_ROW_ARRIVED) {
		assert(home != NULL); /* The binding names it. */
		record.item.kind = EXCLUSION_MOVE;
		memcpy(record.item.policy, home->name, sizeof(record.item.policy));
	}
	exclusion_record_encode(&record, packer);
}

void subject_outbox_pack(const struct node *node, const struct hosted *hosted, const struct subject *subject,
	enum subject_row row, struct packer *parts)
{
	const struct cluster_map *map = node_map_in_force(node);
	uint8_t key[SUBJECT_ROW_KEY_MAX], value[RECORD_BODY_MAX];
	struct packer record;

	pack_init(&record, value, sizeof(value));
	if (map_feature(map, FEATURE_ERASURE_RECORDS))
		subject_record_pack(map, hosted, subject, row, &record);
	assert(!record.overflow);
	if (record.size > 0 || map->backup.target_count > 0)
		txn_part_pack(&(struct txn_part){ .kind = TXN_PUT,
				      .key = subject_row_key(subject, row, key),
				      .value = pack_result(&record) },
			parts);
}

/* A request that has passed the checks. */
struct checked_step {
	struct hosted *hosted;
	struct subject subject;
	uint64_t sender;    /* Policy ID. */
	bool awaits_ledger; /* Only the ledger record is missing. Waiting for it saves the sender a round trip. */
};

static enum status check_data(
	const struct cluster_map *map, const struct subject *subject, const struct message_subject_step *step)
{
	struct unpacker parts;
	struct txn_part part;

	/* A subject opens only once this shard knows the source's newest feed, so that a feed that has its
	 * departure gets its arrival. */
	if (step->kind == SUBJECT_STEP_OPEN && step->home >= map->id_next)
		return STATUS_STALE_MAP;
	if (step->kind == SUBJECT_STEP_OPEN && step->data.size == 0)
		return STATUS_OK;
	if (step->kind == SUBJECT_STEP_DISCARD || step->kind == SUBJECT_STEP_OPEN)
		return subject_has_key(map, subject, step->data) ? STATUS_OK : STATUS_INVALID;
	unpack_init(&parts, step->data);
	while (txn_part_next(&parts, &part)) {
		if (part.kind == TXN_EXPECT || (part.kind == TXN_PUT && part.version == 0) ||
			part.version > step->version)
			return STATUS_INVALID;
		if (!subject_has_key(map, subject, part.key))
			return STATUS_RESIDENCY_REFUSED;
	}
	return step->data.size == 0 ? STATUS_OK : txn_check_copy(step->data);
}

static enum subject_row row_of_step(const struct message_subject_step *step)
{
	if (step->kind == SUBJECT_STEP_ALIAS)
		return SUBJECT_ROW_ALIAS;
	return subject_step_is_for_directory(step->kind) ? SUBJECT_ROW_ENTRY : SUBJECT_ROW_MARKER;
}

static bool names_home(const struct message_subject_step *step)
{
	return step->kind == SUBJECT_STEP_SET_HOME ||
	       (step->kind != SUBJECT_STEP_OPEN && step->kind != SUBJECT_STEP_COPY && step->home != 0);
}

/* Whether, by this node's map, the sender holds a home of the subject and this shard is where the row belongs.
 *
 * J10: both ends check a step against their own map, and record the transfer in their ledgers first. One record, with
 * operation 0, covers a pair of shards and a peer for a minute. */
static enum status check_route(
	const struct node *node, uint64_t from, const struct message_subject_step *step, struct checked_step *checked)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_shard *source = map_shard_find(map, step->source), *shard = map_shard_find(map, step->shard);
	const bool for_directory = subject_step_is_for_directory(step->kind);

	if (source == NULL || shard == NULL || !shard_has_copy_on(source, from) ||
		subject_of_key(map, step->key, &checked->subject) != SUBJECT_KEY_RESERVED ||
		!map_shard_has(shard, checked->subject.hash.low))
		return STATUS_STALE_MAP;
	const struct map_binding *binding = checked->subject.binding;
	if (step->id == 0 || step->generation == 0 ||
		hlc_wall_us(step->version) > node_time(node).wall_us + AHEAD_US_MAX ||
		subject_row_of(binding, step->key) != row_of_step(step) ||
		(names_home(step) && !subject_may_live_in(binding, step->home)))
		return STATUS_INVALID;
	if (!subject_may_live_in(binding, source->policy) ||
		!(for_directory ? shard->policy == binding->directory : subject_may_live_in(binding, shard->policy)))
		return STATUS_RESIDENCY_REFUSED;
	/* A10: a closed home sends no keys for a move, and no home takes them from it. Both ends check, since the
	 * source may not have heard that it is closed. */
	if (step->kind == SUBJECT_STEP_COPY && policy_is_closed(map, map_policy_find(map, source->policy)))
		return STATUS_BUSY;
	checked->sender = source->policy;
	return check_data(map, &checked->subject, step);
}

/* AL11: a copy may have an alias that a recovery brought back. So this shard first logs that it refuses maps from
 * before that recovery, as in old_fences.h. Returns the answer to the step, which its sender repeats. */
static enum status log_recovery(struct node *node, struct hosted *hosted, uint64_t epoch)
{
	if (recovered_homes_last_epoch(&node_map_in_force(node)->recovered_homes) < epoch)
		return STATUS_STALE_MAP;
	moves_propose_unread(node, hosted, &(struct command){ .kind = COMMAND_UNFENCE, .map_epoch = epoch }, 0);
	node_touch(node, hosted);
	return STATUS_BUSY;
}

static enum status check_step(
	struct node *node, uint64_t from, const struct message_subject_step *step, struct checked_step *checked)
{
	struct hosted *hosted = node_hosted(node, step->shard);

	checked->awaits_ledger = false;
	if (hosted == NULL || hosted == node_meta(node) || !subject_shard_is_usable(hosted))
		return STATUS_NOT_LEADER;
	checked->hosted = hosted;
	const enum status status = check_route(node, from, step, checked);
	if (!residency_adopt_receive(node, hosted->policy, status))
		return STATUS_RESIDENCY_REFUSED;
	if (status != STATUS_OK)
		return status;
	const struct map_shard *source = map_shard_find(node_map_in_force(node), step->source);
	if (residency_pauses_writes(node, hosted))
		return STATUS_BUSY;
	if (step->kind == SUBJECT_STEP_COPY && move_room_lacking_node(node, hosted, step->data.size > 0) != 0)
		return STATUS_NO_SPACE;
	if (step->kind == SUBJECT_STEP_COPY && driver_write_epoch(hosted->driver) < step->home)
		return log_recovery(node, hosted, step->home);
	checked->awaits_ledger = step->data.size > 0 && !shard_call_record_arrival(node, hosted, 0, source, from);
	return checked->awaits_ledger ? STATUS_BUSY : STATUS_OK;
}

static struct step_verdict decide(
	const struct message_subject_step *step, const struct checked_step *checked, const struct stored_value *row)
{
	const struct step_verdict unreadable = { .action = STEP_REFUSE, .answer = STATUS_CORRUPT };
	const bool exists = row->version != 0;
	struct subject_marker marker;
	struct subject_entry entry;
	struct alias_entry alias;

	if (step->kind == SUBJECT_STEP_ALIAS) {
		if (exists && !alias_entry_decode(row->value, row->version, &alias))
			return unreadable;
		return step_at_index(step, exists ? &alias : NULL);
	}
	if (subject_step_is_for_directory(step->kind)) {
		if (exists && subject_entry_decode(row->value, row->version, &entry) != STATUS_OK)
			return unreadable;
		if (step_misses_entry(step, exists ? &entry : NULL) &&
			driver_may_have_lost(checked->hosted->driver, step->id))
			return step_recreate_entry(step, checked->sender);
		return step_at_directory(step, checked->sender, exists ? &entry : NULL);
	}
	if (exists && subject_marker_decode(row->value, &marker) != STATUS_OK)
		return unreadable;
	return step_at_destination(
		step, checked->sender, exists ? &marker : NULL, driver_recovery_stamp(checked->hosted->driver));
}

/* The job row makes this shard delete the discarded keys as it would after a move. */
static void pack_cleanup_job(const struct checked_step *checked, struct bytes name, struct packer *parts)
{
	const struct subject_job job = { .kind = SUBJECT_JOB_MOVE, .destination = checked->sender, .name = name };
	uint8_t key[SUBJECT_ROW_KEY_MAX], value[SUBJECT_JOB_HEAD_SIZE + KEY_SIZE_MAX];

	txn_part_pack(&(struct txn_part){ .kind = TXN_PUT,
			      .key = subject_row_key(&checked->subject, SUBJECT_ROW_JOB, key),
			      .value = subject_job_encode(&job, value) },
		parts);
}

static void pack_writes(const struct node *node, const struct message_subject_step *step,
	const struct checked_step *checked, const struct step_verdict *verdict, struct packer *parts)
{
	uint8_t value[ALIAS_ENTRY_SIZE_MAX];

	if (verdict->action == STEP_DELETE)
		txn_part_pack(&(struct txn_part){ .kind = TXN_DELETE, .key = step->key }, parts);
	else if (verdict->action == STEP_WRITE && step->kind == SUBJECT_STEP_ALIAS)
		alias_index_pack(step->key, alias_entry_encode(&verdict->alias, value), parts);
	else if (verdict->action == STEP_WRITE && subject_step_is_for_directory(step->kind))
		txn_part_pack(&(struct txn_part){ .kind = TXN_PUT,
				      .key = step->key,
				      .value = subject_entry_encode(&verdict->entry, value) },
			parts);
	else if (verdict->action == STEP_WRITE)
		subject_marker_pack(node, checked->hosted, step->key, &verdict->marker, parts);
	if (verdict->marker.state == SUBJECT_OPEN)
		subject_outbox_pack(node, checked->hosted, &checked->subject, SUBJECT_ROW_ARRIVED, parts);
	if (verdict->marker.state == SUBJECT_LEFT)
		pack_cleanup_job(checked, step->data, parts);
	if (step->kind == SUBJECT_STEP_COPY)
		pack_raw(parts, step->data.data, step->data.size);
}

/* The command is applied only if the row that the verdict rests on still has this version. */
static struct command_guard guard_of(
	const struct message_subject_step *step, const struct step_verdict *verdict, uint64_t version)
{
	if (subject_step_is_for_directory(step->kind))
		return (struct command_guard){ .kind = GUARD_ENTRIES, .version_floor = step->version };
	return (struct command_guard){ .kind = verdict->marker.state == SUBJECT_OPEN ? GUARD_ARRIVES : GUARD_SILENT,
		.marker = step->key,
		.name = step->kind == SUBJECT_STEP_OPEN ? step->data : bytes_of(NULL, 0),
		.version = version,
		.deadline_us = verdict->deadline_us,
		.version_floor = step->version };
}

static void take_step(struct node *node, uint64_t from, const struct message_subject_step *step,
	const struct checked_step *checked, const struct buffer *row)
{
	struct subject_jobs *jobs = subject_jobs_state(node);
	struct stored_value stored = { 0 };
	struct packer parts;

	if (row != NULL && stored_value_decode(buffer_bytes(row), &stored) != STATUS_OK) {
		refuse(node, from, step, STATUS_CORRUPT);
		return;
	}
	const struct step_verdict verdict = decide(step, checked, &stored);
	if (verdict.action == STEP_REFUSE) {
		refuse(node, from, step, verdict.answer);
		return;
	}
	if (verdict.marker.state == SUBJECT_OPEN && step->data.size == 0 && node_map_in_force(node)->feed_count > 0) {
		refuse(node, from, step, STATUS_STALE_MAP); /* FQ8: feeds need the name. */
		return;
	}
	if (row == NULL && subject_step_is_for_directory(step->kind) && step->home != 0 &&
		(driver_is_suspended(checked->hosted->driver) ||
			directory_may_lack_rows(node_map_in_force(node), checked->hosted->policy)))
		jobs->unrecorded_moves++;
	pack_init(&parts, jobs->taken_parts, sizeof(jobs->taken_parts));
	if (step->data.size == 0 ||
		step->kind != SUBJECT_STEP_COPY) /* An entry's only guard; also, a transaction needs a part. */
		txn_part_pack(
			&(struct txn_part){ .kind = TXN_EXPECT, .key = step->key, .version = stored.version }, &parts);
	pack_writes(node, step, checked, &verdict, &parts);
	assert(!parts.overflow);
	const struct step_origin origin = { from, step->source, step->number, verdict.answer };
	const struct command command = { .kind = COMMAND_TXN,
		.map_epoch = node_map_in_force(node)->epoch,
		.value = pack_result(&parts),
		.guard = guard_of(step, &verdict, stored.version) };
	if (txn_check_copy(command.value) == STATUS_OK)
		subject_propose(node, checked->hosted, &origin, &command);
	else
		refuse(node, from, step, STATUS_TOO_LARGE);
}

static void free_waiting(struct node *node, struct waiting_step *waiting)
{
	subject_jobs_state(node)->step_bytes -= waiting->step.data.size + WAITING_OVERHEAD;
	list_remove(&waiting->link);
	subject_read_free(waiting->read);
	buffer_unref(waiting->data);
	free(waiting);
}

static bool wait_for_row(
	struct node *node, uint64_t from, const struct message_subject_step *step, struct hosted *hosted)
{
	struct subject_jobs *jobs = subject_jobs_state(node);
	struct waiting_step *waiting = jobs->step_bytes < WAITING_BYTES_MAX ? calloc(1, sizeof(*waiting)) : NULL;

	if (waiting == NULL)
		return false;
	*waiting = (struct waiting_step){ .from = from,
		.arrived_ns = node_now_ns(node),
		.step = *step,
		.data = buffer_copy(step->data),
		.read = subject_read_new(READ_ROW) };
	list_push_back(&jobs->steps, &waiting->link);
	jobs->step_bytes += step->data.size + WAITING_OVERHEAD;
	if (waiting->data == NULL || waiting->read == NULL || !row_reader_add(waiting->read, step->key)) {
		free_waiting(node, waiting);
		return false;
	}
	waiting->step.key = buffer_bytes(waiting->read->rows[0].key);
	waiting->step.data = buffer_bytes(waiting->data);
	subject_read_start(waiting->read, node, hosted, NULL, bytes_of(NULL, 0));
	return true;
}

void subject_step_received(struct node *node, uint64_t from, const struct message_subject_step *step)
{
	struct checked_step checked;
	struct buffer *row = NULL;
	enum status status = check_step(node, from, step, &checked);

	if (status != STATUS_OK) {
		if (!checked.awaits_ledger || !wait_for_row(node, from, step, checked.hosted))
			refuse(node, from, step, status);
		return;
	}
	status = engine_get_cached(driver_engine(checked.hosted->driver), ENGINE_SPACE_KEYS, step->key, &row);
	if (status == STATUS_OK || status == STATUS_NOT_FOUND)
		take_step(node, from, step, &checked, row);
	else if (!wait_for_row(node, from, step, checked.hosted))
		refuse(node, from, step, STATUS_BUSY);
	buffer_unref(row);
}

void subject_steps_resume(struct node *node)
{
	LIST_EACH_SAFE(at, &subject_jobs_state(node)->steps)
	{
		struct waiting_step *waiting = LIST_ENTRY(at, struct waiting_step, link);
		struct checked_step checked = { 0 };

		if (!pool_job_ended(&waiting->read->job))
			continue;
		const enum status status = waiting->read->job.status == STATUS_OK
						   ? check_step(node, waiting->from, &waiting->step, &checked)
						   : STATUS_BUSY;
		if (checked.awaits_ledger && node_now_ns(node) < waiting->arrived_ns + LEDGER_WAIT_MS * MS_NS) {
			subject_jobs_wake(node, node_now_ns(node) + LEDGER_POLL_MS * MS_NS);
			continue;
		}
		if (status == STATUS_OK)
			take_step(node, waiting->from, &waiting->step, &checked, waiting->read->rows[0].row);
		else
			refuse(node, waiting->from, &waiting->step, status);
		free_waiting(node, waiting);
	}
}

void subject_steps_drop(struct node *node)
{
	LIST_EACH_SAFE(at, &subject_jobs_state(node)->steps)
	{
		free_waiting(node, LIST_ENTRY(at, struct waiting_step, link));
	}
}
