/* See server/node/backup/tasks.h. A request is held until its task ends or HOLD_NS passes.
 *
 * A prune that finds a backup to delete starts again under a claim in meta (RP6 in meta's restore/restore.c). The map
 * that shows the claim has every restore that can be running until the claim is released.
 *
 * A prune that waits TWIN_WAIT_NS for one read of a twin is abandoned, and starts again as a new task. That task reads
 * no twin, and so keeps the inherited backups. So do the target's other prunes, until the abandoned one has ended. */
#include "server/node/backup/tasks.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/log.h"
#include "base/time_units.h"
#include "policy/access/admin_rules.h"
#include "server/node/backup/backup.h"
#include "server/node/backup/deadline.h"
#include "server/node/backup/restore_step.h"
#include "server/node/backup/retention.h"
#include "server/node/backup/targets.h"
#include "server/node/backup/task_work.h"
#include "server/node/outside.h"
#include "server/node/core.h"
#include "server/node/reply.h"
#include "server/node/services.h"
#include "server/node/verbs.h"

#define HOLD_NS		SECOND_NS
#define FORGET_NS	(15 * HOLD_NS)
#define KEY_RETRY_NS	(HOLD_NS / 10)
#define VERIFY_RETRY_NS (30 * SECOND_NS)
#define TWIN_WAIT_NS	(5 * SECOND_NS)
/* How long a prune waits for its claim, and how long it uses the claim without contact with meta. */
#define CLAIM_NS (RESTORE_SILENT_S / 2 * HOLD_NS)

enum {
	RUNNING_PER_TARGET_MAX = 16,
	RUNNING_SHARED_MAX = 32, /* Beyond that, only a target without a running task gets one. */
	TASKS_MAX = RUNNING_SHARED_MAX + BACKUP_TARGETS_MAX,
};
enum task_state { TASK_AWAITS_KEY, TASK_AWAITS_CLAIM, TASK_RUNNING, TASK_ENDED };

struct task {
	struct node *node;
	enum task_state state;
	bool automatic; /* Started by a timer. */
	bool may_delegate;
	bool held;     /* A request waits for its reply. */
	bool answered; /* The result was sent. */
	uint64_t connection, request;
	uint64_t asked_ns;
	uint64_t claim;	     /* Token of a prune's claim; 0 if it needs none, or none any more. */
	uint64_t claim_ns;   /* When it began to wait for the claim; later, when the claim was last known to hold. */
	uint64_t claimed_ns; /* When it last asked meta for the claim. */
	uint64_t base;	     /* An automatic verification: the full backup that it reads. */
	uint64_t twin_ns;    /* Since when a prune is known to wait for one read of a twin; 0 if it does not. */
	unsigned twin_reads; /* The value of work.twin_reads at `twin_ns`. */
	bool skips_twins;    /* It replaces an abandoned prune, so it must not be abandoned too. */
	struct task_work work;
};

struct backup_tasks {
	struct task *slots[TASKS_MAX];
	uint64_t verify_ns; /* The earliest time of the next automatic verification. */
	struct recorded_absences absences;
	struct recorded_deadline deadlines[BACKUP_TARGETS_MAX];
};

static void task_free(struct task **slot)
{
	task_work_clear(&(*slot)->work);
	free(*slot);
	*slot = NULL;
}

static bool is_abandoned(const struct task *task)
{
	return task->work.twin_read == TWIN_READ_ABANDONED;
}

static void backup_tasks_close(struct node *node)
{
	struct backup_tasks *tasks = backup_tasks_state(node);

	/* A task that still runs was abandoned, and its thread may yet write to it. */
	for (unsigned i = 0; i < TASKS_MAX; i++)
		if (tasks->slots[i] && tasks->slots[i]->state != TASK_RUNNING)
			task_free(&tasks->slots[i]);
	free(tasks->absences.at);
}

static void reply(struct node *node, uint64_t connection, uint64_t request, enum status status, struct bytes text)
{
	struct buffer *detail = text.size < DETAIL_SIZE_MAX ? buffer_new(1 + text.size) : NULL;
	struct message message;

	if (!detail) {
		gateway_reply(node, connection, request, STATUS_TOO_LARGE,
			"the answer is too large for this node; prune old backups");
		return;
	}
	detail->data[0] = (uint8_t)status;
	memcpy(detail->data + 1, text.data, text.size);
	gateway_reply_begin(node, &message, request, STATUS_OK);
	message.reply.detail = buffer_bytes(detail);
	node_reply(node, connection, &message);
	buffer_unref(detail);
}

static void answer(struct task *task)
{
	const struct task_work *work = &task->work;
	char progress[48];

	task->held = false;
	if (task->state == TASK_ENDED) {
		task->answered = true;
		reply(task->node, task->connection, task->request, work->status,
			work->status == STATUS_OK ? bytes_of(work->json, work->json_size)
						  : bytes_text(work->error.text));
		return;
	}
	snprintf(progress, sizeof(progress), "{\"bytes\":%" PRIu64 "}", (uint64_t)work->verification.bytes);
	reply(task->node, task->connection, task->request, STATUS_BUSY, bytes_text(progress));
}

static void run_work(void *arg)
{
	task_work_run(&((struct task *)arg)->work);
}

static void await_claim(struct task *task)
{
	const struct backup_task request = task->work.request;

	task_work_clear(&task->work);
	task->work = (struct task_work){ .request = request };
	task->state = TASK_AWAITS_CLAIM;
	task->claim = node_random(task->node) | 1;
	task->claim_ns = node_now_ns(task->node);
	node_wake(task->node, SERVICE_ID(backup_targets), 0);
}

static void release_claim(struct task *task)
{
	if (task->claim != 0)
		services_notify(task->node, NODE_PRUNE_ENDED);
	task->claim = 0;
}

static bool has_claim(const struct task *task)
{
	return task->claim != 0 &&
	       prune_claim_find(node_map_in_force(task->node)->restores, node_self(task->node), task->claim) != NULL;
}

bool backup_tasks_need_claim(const struct node *node, uint64_t token)
{
	for (unsigned i = 0; i < TASKS_MAX; i++)
		if (backup_tasks_state(node)->slots[i] && backup_tasks_state(node)->slots[i]->claim == token)
			return true;
	return false;
}

static void task_done(void *arg)
{
	struct task *task = arg;

	if (task->work.gate.refused && task->claim == 0) {
		await_claim(task);
		return;
	}
	release_claim(task);
	absence_check_end(task->node, &backup_tasks_state(task->node)->absences, &task->work.absence);
	backup_access_close(task->work.access);
	backup_access_close(task->work.replaced);
	task->work.access = task->work.replaced = NULL;
	task->state = TASK_ENDED;
	if (task->held)
		answer(task);
	node_wake(task->node, SERVICE_ID(backup_targets), 0);
}

static void pin_backups(const struct restore_table *table, struct backup_prune *prune)
{
	for (const struct restore_record *record = table->records; record < table->records + table->count; record++) {
		const struct restore_task *parts = restore_tasks_of(table, record);

		for (const struct restore_task *part = parts; part < parts + record->task_count; part++) {
			if (restore_has_ended(&part->progress))
				continue;
			struct backup_pin *pin = &prune->pins[prune->pin_count++];

			memcpy(pin->cluster, part->source.cluster, sizeof(pin->cluster));
			pin->backup = part->source.backup;
			pin->restore = record->request.id;
		}
	}
}

/* A copy of a target has its identity too, so equal identities are no reason to refuse a target. */
static void find_twins(const struct backup_state *state, const struct backup_target *target, struct backup_prune *prune)
{
	for (const struct backup_target *at = state->targets; at < state->targets + state->target_count; at++)
		if (at != target &&
			(!backup_identity_is_known(at->identity) || !backup_identity_is_known(target->identity) ||
				memcmp(at->identity, target->identity, sizeof(at->identity)) == 0))
			prune->twins[prune->twin_count++] = at->id;
}

/* A twin that this node cannot open keeps counting as the same store. */
static void open_twin(struct task *task, const struct backup_target *listed)
{
	const struct backup_state *state = &node_map_in_force(task->node)->backup;
	struct task_work *work = &task->work;
	struct backup_access **access = &work->twin_accesses[work->twin_count];
	struct backup_twin twin = { .target = listed->id,
		.streams = calloc(state->stream_count + 1, sizeof(uint64_t)) };
	struct backup_error error;

	if (twin.streams == NULL || backup_access_open(task->node, listed->name, access, &error) != STATUS_OK) {
		free(twin.streams);
		return;
	}
	twin.store = (*access)->store;
	for (const struct backup_stream *at = state->streams; at < state->streams + state->stream_count; at++) {
		if (at->target == listed->id && at->id != 0)
			twin.streams[twin.stream_count++] = at->id;
		if (at->target == listed->id && at->last > twin.last_backup)
			twin.last_backup = at->last;
	}
	work->twins[work->twin_count++] = twin;
}

static bool has_abandoned_prune(const struct node *node, uint64_t target)
{
	for (unsigned i = 0; i < TASKS_MAX; i++) {
		const struct task *task = backup_tasks_state(node)->slots[i];

		if (task != NULL && is_abandoned(task) && task->work.pruned_target == target)
			return true;
	}
	return false;
}

/* A target without a known identity may be unrelated, and a prune must not wait for that. */
static void open_twins(struct task *task, const struct backup_target *target)
{
	const struct backup_state *state = &node_map_in_force(task->node)->backup;

	task->work.pruned_target = target->id;
	for (const struct backup_target *at = state->targets; at < state->targets + state->target_count; at++)
		if (at != target && backup_identity_is_known(at->identity) &&
			memcmp(at->identity, target->identity, sizeof(at->identity)) == 0)
			open_twin(task, at);
}

/* Tells the prune what the cluster is still writing and reading. */
static enum status prepare_prune(struct task *task)
{
	const struct cluster_map *map = node_map_in_force(task->node);
	const struct backup_state *state = &map->backup;
	struct task_work *work = &task->work;
	struct backup_prune *prune = &work->prune;

	*prune = (struct backup_prune){
		.now_us = node_time(task->node).wall_us,
		.keep_us = work->request.keep_us,
		.label = work->request.label[0] != '\0' ? work->request.label : NULL,
		.dry_run = work->request.dry_run,
		.running = state->run.id,
		.id_next = map->id_next,
		.streams = calloc(state->stream_count + 1, sizeof(*prune->streams)),
		.last_backups = calloc(map->policy_count + 1, sizeof(*prune->last_backups)),
		.policies = calloc(map->policy_count + 1, sizeof(*prune->policies)),
		.twins = calloc(BACKUP_TARGETS_MAX, sizeof(*prune->twins)),
		.pins = calloc(map->restores->task_count + 1, sizeof(*prune->pins)),
		.gate = map_feature(map, FEATURE_RESTORE_PLAN) ? &work->gate : NULL,
		.on_former_policy = absence_check_add,
		.arg = &work->absence,
	};
	if (!prune->streams || !prune->last_backups || !prune->policies || !prune->twins || !prune->pins)
		return backup_no_memory(&work->error);
	pin_backups(map->restores, prune);
	work->gate.open = has_claim(task);
	memcpy(prune->cluster, map->cluster, sizeof(prune->cluster));
	const struct backup_target *target = backup_target_by_name(state, work->request.target);

	if (target->read_only)
		return backup_fail(&work->error, STATUS_CONFLICT, "target %s was added with --read-only", target->name);
	if (task->automatic && target->schedule.erase_within_s != 0 && !map->restores->is_drill) {
		prune->deadline = &work->deadline;
		if (!backup_deadline_init(prune->deadline, map, target))
			return backup_no_memory(&work->error);
	}
	for (uint32_t i = 0; i < map->policy_count; i++) {
		const struct backup_stream *stream = backup_stream_find(state, map->policies[i].id, target->id);

		if (!backup_place_complies(map, &map->policies[i], &target->place))
			continue;
		memcpy(prune->policies[prune->policy_count++], map->policies[i].name, POLICY_NAME_MAX);
		if (stream != NULL && stream->last != 0)
			prune->last_backups[prune->last_backup_count++] = stream->last;
	}
	find_twins(state, target, prune);
	if (!task->skips_twins && !has_abandoned_prune(task->node, target->id))
		open_twins(task, target);
	/* Those of all targets, since two targets may have the same URL. */
	for (uint32_t i = 0; i < state->stream_count; i++)
		if (state->streams[i].id != 0)
			prune->streams[prune->stream_count++] = state->streams[i].id;
	return STATUS_OK;
}

static uint64_t last_base_of(const struct cluster_map *map, const struct backup_task *request)
{
	const struct backup_target *target = backup_target_by_name(&map->backup, request->target);
	const struct policy *policy = map_policy_by_name(map, request->policy);
	const struct backup_stream *stream =
		target != NULL && policy != NULL ? backup_stream_find(&map->backup, policy->id, target->id) : NULL;

	return stream != NULL ? stream->base : 0;
}

static enum status prepare_verify(struct task *task)
{
	struct node *node = task->node;
	struct task_work *work = &task->work;

	work->encrypts = node_encrypts(node);
	work->last_base = last_base_of(node_map_in_force(node), &work->request);
	memcpy(work->history.cluster, node_map_in_force(node)->cluster, sizeof(work->history.cluster));
	(void)map_site(
		node_map_in_force(node), &node_options(node)->place, &work->site); /* Without a site, this fails: */
	const struct policy *policy = map_policy_by_name(node_map_in_force(node), work->request.policy);
	const enum status status = backup_access_open_download(
		node, work->request.target, work->request.policy, &work->access, &work->error);

	if (status != STATUS_RESIDENCY_REFUSED || policy == NULL || task->automatic ||
		!backup_access_open_replaced(node, work->request.target, work->request.policy, &work->access))
		return status;
	work->refused_policy = policy->id;
	work->refusal = work->error;
	return STATUS_OK;
}

/* Credentials that this node cannot open do not work, and any may replace them. */
static void open_replaced(struct task *task, const char *name)
{
	const struct backup_target *target = backup_target_by_name(&node_map_in_force(task->node)->backup, name);
	struct backup_error ignored;

	if (target != NULL && !target->read_only && !task->work.access->store->is_directory &&
		backup_access_open(task->node, name, &task->work.replaced, &ignored) != STATUS_OK)
		task->work.replaced = NULL;
}

static enum status prepare_probe(struct task *task, struct bytes encoded_secrets)
{
	const struct cluster_map *map = node_map_in_force(task->node);
	struct task_work *work = &task->work;
	const uint8_t kind = work->request.kind;
	struct backup_secrets secrets;
	enum status status = key_rotation_accept(task->node, encoded_secrets,
		kind != BACKUP_TASK_PEEK && kind != BACKUP_TASK_GET_HISTORY, &secrets, &work->error);

	work->salt = backup_access_salt(task->node);
	work->nonce = backup_access_salt(task->node);
	target_history_begin(map, &work->history);
	memcpy(work->history.target.name, secrets.target, sizeof(secrets.target));
	memcpy(work->history.target.url, secrets.url, sizeof(secrets.url));
	memset(secrets.identity, 0, sizeof(secrets.identity)); /* The task reads it, perhaps with another key. */
	if (status == STATUS_OK)
		status = backup_access_probe(task->node, &secrets, &work->access, &work->error);
	if (status == STATUS_OK && secrets.inherits)
		work->access->store->read_only = backup_target_by_name(&map->backup, secrets.target)->read_only;
	if (status == STATUS_OK && kind == BACKUP_TASK_CLAIM && !secrets.inherits && !work->request.dry_run)
		open_replaced(task, secrets.target);
	backup_wipe(&secrets, sizeof(secrets));
	return status;
}

static enum status prepare(struct task *task, struct bytes encoded_secrets)
{
	struct task_work *work = &task->work;
	uint8_t kind = work->request.kind;

	if (backup_task_has_secrets(kind))
		return prepare_probe(task, encoded_secrets);
	log_retention_init(&work->logs, node_map_in_force(task->node), node_time(task->node).wall_us);
	const enum status status = kind == BACKUP_TASK_VERIFY ? prepare_verify(task)
							      : backup_access_open(task->node, work->request.target,
									&work->access, &work->error);

	if (status == STATUS_NOT_FOUND)
		return backup_fail(
			&work->error, STATUS_STALE_MAP, "its map does not have target %s", work->request.target);
	return status == STATUS_OK && kind == BACKUP_TASK_PRUNE ? prepare_prune(task) : status;
}

static void try_start(struct task *task, struct bytes encoded_secrets)
{
	enum status status = prepare(task, encoded_secrets);

	if (status == STATUS_OK) {
		const struct backup_task *request = &task->work.request;

		if (request->kind == BACKUP_TASK_LIST || (request->kind == BACKUP_TASK_PRUNE && !request->dry_run))
			absence_check_begin(task->node, &backup_tasks_state(task->node)->absences, request->target,
				&task->work.absence);
		task->state = TASK_RUNNING;
		backup_access_run(task->work.access, run_work, task_done, task);
	} else if (status != STATUS_BUSY) {
		task->work.status = status;
		task_done(task);
	}
}

/* A task keeps its slot for as long as its target hangs. */
static bool target_has_room(const struct node *node, const char *target)
{
	unsigned running = 0, own = 0;

	for (unsigned i = 0; i < TASKS_MAX; i++) {
		const struct task *task = backup_tasks_state(node)->slots[i];

		if (!task || task->state != TASK_RUNNING)
			continue;
		running++;
		own += !is_abandoned(task) && strcmp(task->work.request.target, target) == 0;
	}
	return own == 0 || (own < RUNNING_PER_TARGET_MAX && running < RUNNING_SHARED_MAX);
}

static struct task *task_new(struct node *node, const struct backup_task *request)
{
	struct task **slots = backup_tasks_state(node)->slots, **chosen = NULL;

	if (!target_has_room(node, request->target))
		return NULL;
	/* An answered task is kept only in case its reply was lost. */
	for (struct task **slot = slots; slot < slots + TASKS_MAX; slot++)
		if (!*slot || (!chosen && (*slot)->state == TASK_ENDED && (*slot)->answered))
			chosen = slot;
	if (chosen && *chosen)
		task_free(chosen);
	struct task *task = chosen ? calloc(1, sizeof(*task)) : NULL;

	if (!task)
		return NULL;
	task->node = node;
	task->asked_ns = node_now_ns(node);
	task->work.request = *request;
	task->work.now_us = node_time(node).wall_us;
	task->work.request.secrets = bytes_of(NULL, 0);
	node_wake(node, SERVICE_ID(backup_targets), node_now_ns(node) + KEY_RETRY_NS);
	return *chosen = task;
}

/* The kind must match too: callers choose IDs, and an auditor's listing must not join or block another kind of task. */
static struct task *find_task(const struct node *node, const struct backup_task *request)
{
	for (unsigned i = 0; i < TASKS_MAX; i++) {
		struct task *task = backup_tasks_state(node)->slots[i];

		if (task && !is_abandoned(task) && task->work.request.id == request->id &&
			task->work.request.kind == request->kind)
			return task;
	}
	return NULL;
}

/* One verb carries every kind of task. Auditors may use the kind that only lists a target. */
uint8_t backup_task_callers(struct bytes body)
{
	struct backup_task task;

	if (backup_task_decode(body, &task) && task.kind == BACKUP_TASK_LIST)
		return ACCESS_ROLE_ADMIN | ACCESS_ROLE_AUDITOR;
	return ACCESS_ROLE_ADMIN;
}

void backup_task_requested(struct node *node, const struct verb_call *call)
{
	struct backup_task request;

	if (!backup_task_decode(call->body, &request)) {
		verb_reply(node, call, STATUS_INVALID,
			"cannot decode the request; use the same version of domctl and domiciled");
		return;
	}
	struct task *task = find_task(node, &request);
	bool is_new = task == NULL;

	if (is_new)
		task = task_new(node, &request);
	if (!task) {
		reply(node, call->connection, call->request, STATUS_TOO_LARGE,
			bytes_text("this node runs too many backup commands; try again later"));
		return;
	}
	if (task->held)
		answer(task);
	task->held = true;
	task->connection = call->connection;
	task->request = call->request;
	task->asked_ns = node_now_ns(node);
	node_wake(node, SERVICE_ID(backup_targets), task->asked_ns + HOLD_NS);
	if (is_new)
		try_start(task, request.secrets);
	else if (task->state == TASK_ENDED)
		answer(task);
}

void backup_list_requested(struct node *node, const struct verb_call *call)
{
	struct backup_task request;

	if (backup_task_decode(call->body, &request) && request.kind != BACKUP_TASK_LIST)
		verb_reply(node, call, STATUS_DENIED, "this command can only list a backup target");
	else
		backup_task_requested(node, call);
}

static void start_retention(struct node *node, const struct backup_target *target, bool may_delegate)
{
	struct backup_task request = {
		.id = target->id,
		.kind = BACKUP_TASK_PRUNE,
		.keep_us = (uint64_t)target->schedule.keep_s * 1000000,
	};

	snprintf(request.target, sizeof(request.target), "%s", target->name);
	struct task *task = find_task(node, &request) ? NULL : task_new(node, &request);

	if (!task)
		return;
	task->automatic = true;
	task->may_delegate = may_delegate;
	try_start(task, request.secrets);
}

void backup_retention_start(struct node *node, const struct backup_target *target)
{
	start_retention(node, target, true);
}

void backup_retention_delegated(struct node *node, uint64_t from, struct bytes body)
{
	struct unpacker unpacker;

	(void)from;
	unpack_init(&unpacker, body);
	const struct backup_target *target =
		backup_target_find(&node_map_in_force(node)->backup, unpack_u64(&unpacker));

	if (target)
		start_retention(node, target, false);
}

/* Hands the prune to a random node among those nearest to the target. False if this node is one of them. */
static bool delegate_retention(struct node *node, uint64_t target_id)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct backup_target *target = backup_target_find(&map->backup, target_id);
	uint32_t start = (uint32_t)node_random(node) % MAP_NODES_MAX;
	const struct place *best = &node_options(node)->place;
	uint64_t chosen = 0;
	uint8_t body[8];
	struct packer packer;

	for (uint32_t i = 0; target && i < map->node_count; i++) {
		const struct map_node *peer = &map->nodes[(start + i) % map->node_count];

		if (backup_nearness(&peer->place, &target->place) > backup_nearness(best, &target->place)) {
			best = &peer->place;
			chosen = peer->id;
		}
	}
	if (chosen == 0)
		return false;
	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, target_id);
	verb_send(node, chosen, BACKUP_VERB_RETENTION, pack_result(&packer));
	return true;
}

static void end_retention(const struct task *task)
{
	const struct task_work *work = &task->work;

	if (work->status != STATUS_OK && task->may_delegate && delegate_retention(task->node, work->request.id))
		return;
	if (work->status != STATUS_OK)
		log_warn("cannot prune a backup target", LOG_S("target", work->request.target),
			LOG_S("error", work->error.text));
	else if (work->pruned_objects > 0)
		log_info("pruned a backup target", LOG_S("target", work->request.target), LOG_S("result", work->json));
	backup_deadline_report_prune(task->node, work);
	backup_deadline_record_prune(task->node, work, backup_tasks_state(task->node)->deadlines);
}

static void start_verification(struct node *node)
{
	struct backup_task request;
	uint64_t base;

	if (node_now_ns(node) < backup_tasks_state(node)->verify_ns ||
		!backup_deadline_next_verification(node, &request, &base) || find_task(node, &request) != NULL)
		return;
	struct task *task = task_new(node, &request);

	if (task == NULL)
		return;
	task->automatic = true;
	task->base = base;
	try_start(task, request.secrets);
}

/* Meta needs some time to record the result. */
static void end_verification(const struct task *task)
{
	backup_tasks_state(task->node)->verify_ns =
		node_now_ns(task->node) + (task->work.status == STATUS_OK ? HOLD_NS : VERIFY_RETRY_NS);
	backup_deadline_report_verification(task->node, &task->work, task->base);
}

static void ask_for_claim(struct task *task)
{
	struct node *node = task->node;
	const struct backup_target *target =
		backup_target_by_name(&node_map_in_force(node)->backup, task->work.request.target);

	if (has_claim(task) || target == NULL) {
		try_start(task, bytes_of(NULL, 0));
	} else if (node_now_ns(node) >= task->claim_ns + CLAIM_NS) {
		task->work.status = backup_fail(&task->work.error, STATUS_QUORUM_UNAVAILABLE,
			"cannot record the prune in meta, so no backup was deleted; check `domctl status` and try "
			"again");
		task_done(task);
	} else if (task->claimed_ns == 0 || node_now_ns(node) >= task->claimed_ns + HOLD_NS) {
		task->claimed_ns = node_now_ns(node);
		restore_send_step(node, &(struct restore_change){ RESTORE_CLAIM_PRUNE, node_self(node),
						.id = target->id, .token = task->claim });
	}
}

/* Meta takes the claim from a node that it does not hear, so such a node stops deleting before that. */
static void keep_claim(struct task *task)
{
	const uint64_t now_ns = node_now_ns(task->node);

	if (outside_meta_leader(task->node) != 0)
		task->claim_ns = now_ns;
	if (task->work.gate.passed)
		release_claim(task);
	else if (!has_claim(task) || now_ns >= task->claim_ns + CLAIM_NS)
		task->work.gate.open = false;
}

/* A caller repeats its request after BUSY, and then finds the new task. */
static void abandon_prune(struct task *task)
{
	log_warn("a target with the same identity does not answer, so the prune keeps the backups that were written to "
		 "it",
		LOG_S("target", task->work.request.target));
	release_claim(task);
	if (task->held)
		answer(task);
	struct task *successor = task_new(task->node, &task->work.request);

	if (successor == NULL)
		return;
	successor->automatic = task->automatic;
	successor->may_delegate = task->may_delegate;
	successor->asked_ns = task->asked_ns;
	successor->skips_twins = true;
	try_start(successor, bytes_of(NULL, 0));
}

static void limit_twin_wait(struct task *task)
{
	const uint64_t now_ns = node_now_ns(task->node);
	const unsigned reads = task->work.twin_reads;
	enum twin_read reading = TWIN_READ_READING;

	if (task->work.twin_read != reading)
		task->twin_ns = 0;
	else if (task->twin_ns == 0 || reads != task->twin_reads)
		task->twin_ns = now_ns;
	else if (now_ns >= task->twin_ns + TWIN_WAIT_NS &&
		 atomic_compare_exchange_strong(&task->work.twin_read, &reading, TWIN_READ_ABANDONED))
		abandon_prune(task);
	task->twin_reads = reads;
	if (!is_abandoned(task))
		node_wake(task->node, SERVICE_ID(backup_targets), now_ns + HOLD_NS);
}

/* Returns when to look at the task again. */
static uint64_t step(struct task **slot)
{
	struct task *task = *slot;
	uint64_t now_ns = node_now_ns(task->node);
	bool forgotten = !task->automatic && now_ns >= task->asked_ns + FORGET_NS;

	if (task->state == TASK_RUNNING && task->work.twin_count > 0)
		limit_twin_wait(task);
	if (is_abandoned(task)) {
		if (task->state == TASK_ENDED)
			task_free(slot);
		return UINT64_MAX;
	}
	if (task->state == TASK_AWAITS_KEY && !forgotten)
		try_start(task, bytes_of(NULL, 0));
	if (task->state == TASK_AWAITS_CLAIM && !forgotten)
		ask_for_claim(task);
	if (task->state == TASK_RUNNING && task->claim != 0)
		keep_claim(task);
	if (task->held && now_ns >= task->asked_ns + HOLD_NS)
		answer(task);
	if (task->claim != 0 && (task->state == TASK_RUNNING || !forgotten))
		return now_ns + KEY_RETRY_NS;
	if (task->state == TASK_RUNNING && (forgotten || task->automatic)) {
		task->work.verification.stop = forgotten;
		return UINT64_MAX;
	}
	if (task->state == TASK_ENDED && task->automatic)
		(task->work.request.kind == BACKUP_TASK_PRUNE ? end_retention : end_verification)(task);
	if (forgotten || (task->state == TASK_ENDED && task->automatic)) {
		task_free(slot);
		return UINT64_MAX;
	}
	if (task->state == TASK_AWAITS_KEY)
		return now_ns + KEY_RETRY_NS;
	return task->asked_ns + (task->held ? HOLD_NS : FORGET_NS);
}

void backup_tasks_run(struct node *node)
{
	struct task **slots = backup_tasks_state(node)->slots;

	for (struct task **slot = slots; slot < slots + TASKS_MAX; slot++)
		if (*slot)
			node_wake(node, SERVICE_ID(backup_targets), step(slot));
}

const struct service backup_tasks_service = {
	.stage = SERVICE_ENGINES_OPEN,
	.state_size = sizeof(struct backup_tasks),
	.close = backup_tasks_close,
	.tick = start_verification,
};
