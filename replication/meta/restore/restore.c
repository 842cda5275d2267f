/* See restore/restore.h. RP1: a part ends exactly once, and a record leaves the table only after all of its parts have
 * ended. */
#include "replication/meta/restore/restore.h"

#include <string.h>

#include "policy/map/inventory.h"
#include "policy/restore/change.h"
#include "policy/restore/unfilled.h"
#include "replication/meta/restore/drill.h"
#include "replication/meta/restore/held.h"
#include "replication/meta/restore/rules_check.h"
#include "replication/meta/meta_internal.h"

/* One change that is being applied. */
struct step {
	struct cluster_map *map;
	struct restore_table *table;
	const struct change *change;
	struct restore_change body;
	struct meta_result *result;
	bool changed;
};

static bool is_running(const struct restore_task *task)
{
	return !restore_has_ended(&task->progress);
}

static struct restore_record *find_record(struct restore_table *table, uint64_t id)
{
	const struct restore_record *found = restore_record_find(table, id);

	return found != NULL ? &table->records[found - table->records] : NULL;
}

static bool refuse_malformed(struct meta_result *result)
{
	return meta_refuse(result, STATUS_INVALID, 0, TEXTS("the restore request is malformed"),
		TEXTS("check that domctl and the nodes have the same version"));
}

static bool refuse_unknown(struct meta_result *result, uint64_t id)
{
	return meta_refuse(result, STATUS_NOT_FOUND, 0, TEXTS("there is no restore ", meta_number(id).text),
		TEXTS("see `domctl restore status`"));
}

/* --- parts -------------------------------------------------------------------------------------------------- */

static void assign(const struct cluster_map *map, struct restore_task *task, uint64_t node)
{
	assert(is_running(task));
	task->node = node;
	task->epoch = map->epoch + 1;
}

static void end_task(struct restore_task *task, enum restore_state state, enum status status, const char *const cause[],
	uint64_t now_us)
{
	assert(is_running(task));
	task->progress.state = (uint8_t)state;
	task->progress.status = (uint8_t)status;
	task->progress.ended_us = now_us;
	meta_join(task->progress.cause, sizeof(task->progress.cause), cause);
}

/* Ends a part whose node will not report. */
static void abandon(const struct cluster_map *map, struct restore_task *task, const char *why, uint64_t now_us)
{
	const struct map_node *node = map_node_find(map, task->node);
	const struct number id = meta_number(task->node);
	const char *name = node != NULL ? node->place.text : id.text;

	if (task->cancelling)
		end_task(task, RESTORE_CANCELLED, STATUS_OK,
			TEXTS("it was cancelled; its counts are unknown, because node ", name, " ", why), now_us);
	else
		end_task(task, RESTORE_FAILED, STATUS_CLOSED,
			TEXTS("node ", name, " ", why, ", and no other node of the plan can take over"), now_us);
}

static void review_task(const struct cluster_map *map, struct restore_task *task, uint64_t now_us)
{
	const char *refusal = restore_node_refusal(map, task->node, task->source.policy);

	if (refusal == NULL && map_node_takes_replicas(map, map_node_find(map, task->node)))
		return;
	/* A draining node keeps a part that nobody else can take. */
	const uint64_t other = task->cancelling ? 0 : restore_choose_node(map, task, task->node, refusal != NULL);

	if (other != 0)
		assign(map, task, other);
	else if (refusal != NULL)
		abandon(map, task, refusal, now_us);
}

/* RP2: no part is written unless all were verified. Also drops what only running parts need. */
static void settle_record(struct restore_table *table, struct restore_record *record, uint64_t now_us)
{
	struct restore_task *tasks = restore_tasks_of(table, record);
	const struct restore_task *stopped = NULL;

	for (uint32_t i = 0; record->request.mode == RESTORE_CHECK && stopped == NULL && i < record->task_count; i++)
		stopped = is_running(&tasks[i]) ? NULL : &tasks[i];
	for (struct restore_task *task = tasks; task < tasks + record->task_count; task++) {
		if (stopped != NULL && is_running(task))
			end_task(task, RESTORE_CANCELLED, STATUS_OK,
				TEXTS("nothing was written, because the part of policy ", stopped->source.policy,
					" did not get that far"),
				now_us);
		if (!is_running(task)) {
			task->candidate_count = 0;
			task->cancelling = false;
		}
	}
	if (restore_record_ended(table, record))
		record->signature_size = 0;
}

/* IV4: a later cluster that has not restored the policy has backups of it without those keys. */
static bool has_keys_of(const struct cluster_map *map, const uint8_t *source, const struct inherited_policy *policy)
{
	const struct ancestor *used = lineage_find(&map->lineage, source);
	const struct ancestor *wanted = lineage_find(&map->lineage, policy->cluster);

	if (memcmp(source, map->cluster, sizeof(map->cluster)) == 0)
		return memcmp(policy->cluster, map->cluster, sizeof(map->cluster)) == 0;
	return used != NULL && (wanted == NULL || used <= wanted);
}

/* A schedule that an earlier stage has started would leave the policy without a backup for up to its whole period. */
static void make_schedules_due(struct cluster_map *map, const char *name)
{
	const struct policy *policy = map_policy_by_name(map, name);

	for (uint32_t i = 0; policy != NULL && i < map->backup.target_count; i++) {
		struct backup_target *target = &map->backup.targets[i];

		if (target->schedule.every_s != 0 && backup_target_takes(map, policy, target))
			target->scheduled_us = 0;
	}
}

/* UF4: nothing else clears `unfilled`. */
void meta_restore_release_policy(struct cluster_map *map, const char *name, bool is_restored)
{
	const struct inherited_policy *found = inventory_policy_by_name(map, name);

	assert(found != NULL && (found->unrestored || found->emptied || is_restored));
	struct inherited_policy *policy = &map->inventory->policies[found - map->inventory->policies];

	if (policy->unrestored && (is_restored || policy->unfilled))
		make_schedules_due(map, name);
	policy->unrestored = policy->begun = policy->unfilled = false;
	policy->given_up = !is_restored && map_feature(map, FEATURE_UNFILLED);
	if (!policy->given_up)
		return;
	if (!policy->emptied)
		policy->intact_backup = map->id_next - 1;
	policy->emptied = false;
}

void meta_restore_cancel_filling(struct cluster_map *map, const char *policy)
{
	struct restore_table *table = map->restores;

	for (const struct restore_record *at = table->records; at < table->records + table->count; at++) {
		struct restore_task *tasks = restore_tasks_of(table, at);

		if (at->request.mode != RESTORE_WRITE || at->request.selection.scope != RESTORE_ALL)
			continue;
		for (struct restore_task *task = tasks; task < tasks + at->task_count; task++)
			task->cancelling |= is_running(task) && strcmp(task->source.policy, policy) == 0;
	}
}

/* Whether the cluster took the backup after the keys were gone. */
static bool is_after_loss(
	const struct cluster_map *map, const struct restore_source *source, const struct inherited_policy *policy)
{
	return (policy->emptied || policy->given_up) && source->backup > policy->intact_backup &&
	       memcmp(source->cluster, map->cluster, sizeof(map->cluster)) == 0;
}

/* Call it when a part begins to write, and when it ends. */
static void note_in_inventory(
	struct cluster_map *map, const struct restore_record *record, const struct restore_task *part)
{
	const struct inherited_policy *found = inventory_policy_by_name(map, part->source.policy);

	if (found == NULL || record->request.mode != RESTORE_WRITE || record->request.selection.scope != RESTORE_ALL)
		return;
	struct inherited_policy *policy = &map->inventory->policies[found - map->inventory->policies];
	const bool is_complete = part->progress.state == RESTORE_COMPLETE &&
				 part->progress.counts[RESTORE_REFUSED] == 0 &&
				 (!policy->emptied || (part->epoch > policy->emptied_epoch && !part->cancelling));
	const bool is_intact = !is_after_loss(map, &part->source, policy);

	if (is_complete && is_intact &&
		(memcmp(part->source.cluster, map->cluster, sizeof(map->cluster)) == 0 ||
			lineage_find(&map->lineage, part->source.cluster) != NULL))
		policy->emptied = false;
	if (!has_keys_of(map, part->source.cluster, policy))
		return;
	if (is_complete && (is_intact || policy->unrestored))
		meta_restore_release_policy(map, policy->name, true);
	policy->begun = policy->unrestored;
}

static void remove_claim(struct restore_table *table, uint32_t position)
{
	assert(position < table->claim_count);
	table->claim_count--;
	memmove(table->claims + position, table->claims + position + 1,
		(table->claim_count - position) * sizeof(*table->claims));
}

void meta_restore_observe(struct cluster_map *map, const struct change *change)
{
	struct restore_table *table = map->restores;

	for (uint32_t i = 0; i < table->task_count; i++)
		if (is_running(&table->tasks[i]))
			review_task(map, &table->tasks[i], change->now_us);
	for (uint32_t i = 0; i < table->count; i++) {
		settle_record(table, &table->records[i], change->now_us);
		table->awaits_restore &= table->all_unfilled || table->records[i].request.mode != RESTORE_WRITE;
	}
	for (uint32_t i = table->claim_count; i-- > 0;)
		if (restore_node_refusal(map, table->claims[i].node, "") != NULL)
			remove_claim(table, i);
	meta_drill_observe(map);
	if (!change_has_trait(change->kind, CHANGE_KEEPS_RULES))
		meta_held_observe(map);
}

/* --- room --------------------------------------------------------------------------------------------------- */

/* Moves the parts of the records after `record`, so that it has room for `count`. */
static void resize(struct restore_table *table, struct restore_record *record, uint32_t count)
{
	const uint32_t end = record->first + record->task_count;

	assert(table->task_count - record->task_count + count <= table->task_max);
	memmove(table->tasks + record->first + count, table->tasks + end,
		(table->task_count - end) * sizeof(*table->tasks));
	for (struct restore_record *later = record + 1; later < table->records + table->count; later++)
		later->first = later->first - record->task_count + count;
	table->task_count = table->task_count - record->task_count + count;
	record->task_count = count;
}

/* Whether the restore `id` can get `count` more parts, if other restores that have ended make room. */
static bool check_room(const struct step *step, uint64_t id, uint32_t count)
{
	const struct restore_table *table = step->table;
	uint32_t records = 1;

	for (const struct restore_record *record = table->records; record < table->records + table->count; record++) {
		const bool own = record->request.id == id, stays = own || !restore_record_ended(table, record);

		records += stays && !own;
		count += stays ? record->task_count : 0;
	}
	return (records <= table->max && count <= table->task_max) ||
	       meta_refuse(step->result, STATUS_CONFLICT, 0, TEXTS("too many restores are running"),
		       TEXTS("wait for some, or run `domctl restore cancel`"));
}

/* Appends `count` parts, which the caller fills in, to the request's record. Creates the record if need be. */
static struct restore_record *extend(struct restore_table *table, const struct restore_request *request, uint32_t count)
{
	const uint32_t new_records = find_record(table, request->id) == NULL;
	uint32_t ended = 0;

	for (uint32_t i = 0; i < table->count; i++)
		ended += restore_record_ended(table, &table->records[i]);
	for (struct restore_record *old = table->records; old < table->records + table->count;) {
		const bool crowded = ended > RESTORES_ENDED_MAX || table->count + new_records > table->max ||
				     table->task_count + count > table->task_max;

		if (!crowded || old->request.id == request->id || !restore_record_ended(table, old)) {
			old++;
			continue;
		}
		resize(table, old, 0);
		table->count--;
		ended--;
		memmove(old, old + 1, (size_t)(table->records + table->count - old) * sizeof(*old));
	}
	struct restore_record *record = find_record(table, request->id);

	if (record == NULL) {
		assert(table->records != NULL && table->count < table->max);
		record = &table->records[table->count++];
		*record = (struct restore_record){ .request = *request, .first = table->task_count };
	}
	resize(table, record, record->task_count + count);
	return record;
}

/* --- an administrator's changes ----------------------------------------------------------------------------- */

/* RP6: a prune keeps the backups of parts that have not ended. It deletes manifests only under a claim in the map, and
 * no restore from a claimed target is recorded. A node that has not heard from meta for 10 s stops deleting, before it
 * can lose its claim. */
static bool check_no_prune(const struct step *step, const struct backup_target *target)
{
	for (uint32_t i = 0; target != NULL && i < step->table->claim_count; i++)
		if (step->table->claims[i].target == target->id)
			return meta_refuse(step->result, STATUS_CONFLICT, 0, TEXTS(META_PRUNE_RUNS, target->name),
				TEXTS("run the restore again when it has ended"));
	return true;
}

/* Whether one of the first `count` parts of the plan has this policy. */
static bool plan_has_policy(struct bytes plan, uint32_t count, const char *policy)
{
	struct unpacker unpacker;
	struct restore_task task;

	unpack_init(&unpacker, plan);
	while (count-- > 0) {
		restore_task_decode(&unpacker, &task);
		if (strcmp(task.source.policy, policy) == 0)
			return true;
	}
	return false;
}

static bool check_plan(const struct step *step, uint32_t *count)
{
	struct unpacker unpacker;
	struct restore_task task;

	unpack_init(&unpacker, step->body.tasks);
	for (*count = 0; *count == 0 || !unpack_end(&unpacker); (*count)++) {
		restore_task_decode(&unpacker, &task);
		if (unpacker.bad || *count == MAP_POLICIES_MAX ||
			plan_has_policy(step->body.tasks, *count, task.source.policy))
			return refuse_malformed(step->result);
		const struct backup_target *target = backup_target_by_name(&step->map->backup, task.source.target);

		if (target == NULL)
			return meta_refuse(step->result, STATUS_NOT_FOUND, 0,
				TEXTS("there is no backup target ", task.source.target),
				TEXTS("see `domctl backup target list`"));
		if (restore_choose_node(step->map, &task, 0, true) == 0)
			return meta_refuse(step->result, STATUS_CONFLICT, 0,
				TEXTS("no node of the plan may restore policy ", task.source.policy),
				TEXTS("see `domctl node list`, and run the restore again"));
		if (!check_no_prune(step, target))
			return false;
	}
	return true;
}

static void set_signature(struct restore_record *record, struct bytes signature)
{
	assert(signature.size <= sizeof(record->signature));
	record->signature_size = (uint32_t)signature.size;
	if (signature.size > 0)
		memcpy(record->signature, signature.data, signature.size);
}

static bool submit(struct step *step)
{
	const struct restore_request *request = &step->body.request;
	const struct restore_record *known = restore_record_find(step->table, request->id);
	struct unpacker unpacker;
	uint32_t count;

	if (known != NULL) /* The reply to the first attempt was lost. */
		return restore_same_options(&known->request, request) ||
		       meta_refuse(step->result, STATUS_CONFLICT, 0,
			       TEXTS("another restore has the ID ", meta_number(request->id).text),
			       TEXTS("run the restore again"));
	if (!check_plan(step, &count) || !check_room(step, request->id, count))
		return false;
	step->changed = true;
	if (step->change->dry_run)
		return true;
	struct restore_record *record = extend(step->table, request, count);
	struct restore_task *tasks = restore_tasks_of(step->table, record);

	set_signature(record, step->body.signature);
	unpack_init(&unpacker, step->body.tasks);
	for (struct restore_task *task = tasks; task < tasks + count; task++) {
		restore_task_decode(&unpacker, task);
		task->verified = task->cancelling = false;
		task->progress =
			(struct restore_progress){ .state = RESTORE_QUEUED, .started_us = step->change->now_us };
		task->first_node = restore_choose_node(step->map, task, 0, true);
		assign(step->map, task, task->first_node);
	}
	return true;
}

/* The jobs find the records in the policy's shards. */
static bool check_records_taken(const struct step *step, const struct restore_task *task)
{
	const struct policy *policy = map_policy_by_name(step->map, task->source.policy);

	return policy == NULL || !held_records_await_policy(step->map, policy->id) ||
	       meta_refuse(step->result, STATUS_CONFLICT, 0, TEXTS(META_HOLDS_RECORDS, policy->name),
		       TEXTS("see `domctl status`, and run the restore again when its shards have leaders"));
}

/* UF4: without an inventory, nothing would record which policies the restore leaves unfilled. */
static bool check_inventoried(const struct step *step)
{
	return !step->table->all_unfilled || meta_refuse(step->result, STATUS_CONFLICT, 0,
						     TEXTS(UNFILLED_OLD_DOMCTL_TEXT), TEXTS(unfilled_fix(step->map)));
}

static bool begin_writes(struct step *step)
{
	struct restore_record *record = find_record(step->table, step->body.request.id);
	struct restore_request checked = step->body.request;

	if (record == NULL)
		return refuse_unknown(step->result, checked.id);
	checked.mode = record->request.mode;
	checked.map_epoch = record->request.map_epoch;
	if (record->adopted || !restore_same_options(&record->request, &checked))
		return refuse_malformed(step->result);
	if (record->request.mode == RESTORE_WRITE)
		return true;
	struct restore_task *tasks = restore_tasks_of(step->table, record);

	if (!restore_record_waits(step->table, record))
		return meta_refuse(step->result, STATUS_CONFLICT, 0,
			TEXTS("restore ", meta_number(checked.id).text,
				is_running(tasks) ? " is not verified yet" : " has ended: ", tasks->progress.cause),
			TEXTS("see `domctl restore status -o wide`, and run the restore again"));
	if (!check_inventoried(step))
		return false;
	for (uint32_t i = 0; i < record->task_count; i++)
		if (!check_records_taken(step, &tasks[i]))
			return false;
	step->changed = true;
	if (step->change->dry_run)
		return true;
	record->request.mode = RESTORE_WRITE;
	record->request.map_epoch = step->body.request.map_epoch;
	set_signature(record, step->body.signature);
	for (uint32_t i = 0; i < record->task_count; i++) {
		assign(step->map, &tasks[i], tasks[i].node);
		note_in_inventory(step->map, record, &tasks[i]);
	}
	return true;
}

/* RP5: a part that may be writing ends only when its node says so. */
static void cancel_record(struct step *step, const struct restore_record *record, const char *cause)
{
	struct restore_task *tasks = restore_tasks_of(step->table, record);

	for (struct restore_task *task = tasks; task < tasks + record->task_count; task++) {
		if (!is_running(task) || task->cancelling)
			continue;
		step->changed = true;
		if (!step->change->dry_run && record->request.mode == RESTORE_WRITE)
			task->cancelling = true;
		else if (!step->change->dry_run)
			end_task(task, RESTORE_CANCELLED, STATUS_OK, TEXTS(cause), step->change->now_us);
	}
}

static bool cancel(struct step *step)
{
	const uint64_t id = step->body.id;
	const char *cause = step->body.task.progress.cause;

	for (uint32_t i = 0; i < step->table->count; i++)
		if (id == 0 || step->table->records[i].request.id == id)
			cancel_record(step, &step->table->records[i], cause[0] != '\0' ? cause : "it was cancelled");
	return id == 0 || restore_record_find(step->table, id) != NULL || refuse_unknown(step->result, id);
}

/* --- a node's changes --------------------------------------------------------------------------------------- */

static bool adopt(struct step *step)
{
	const struct restore_request *request = &step->body.request;
	const struct restore_record *known = restore_record_find(step->table, request->id);
	const struct backup_target *target = backup_target_by_name(&step->map->backup, request->source.target);
	const char *refusal = restore_node_refusal(step->map, step->body.node, request->source.policy);

	if (known != NULL && (!known->adopted || !restore_same_options(&known->request, request)))
		return refuse_malformed(step->result);
	if (restore_task_find(step->table, known, request->source.policy) != NULL)
		return true;
	if (!check_room(step, request->id, 1) || (is_running(&step->body.task) && !check_no_prune(step, target)))
		return false;
	step->changed = true;
	if (step->change->dry_run)
		return true;
	struct restore_record *record = extend(step->table, request, 1);
	struct restore_task *task = restore_tasks_of(step->table, record) + record->task_count - 1;

	record->adopted = true;
	*task = step->body.task;
	task->source = request->source;
	task->node = task->first_node = step->body.node;
	task->epoch = step->map->epoch + 1;
	task->verified = true;
	task->cancelling = false;
	if (!is_running(task))
		return true;
	task->progress = (struct restore_progress){ .state = RESTORE_QUEUED, .started_us = task->progress.started_us };
	/* A node that may not run the part must not get another node to run it. */
	if (refusal != NULL)
		abandon(step->map, task, refusal, step->change->now_us);
	else if (target == NULL)
		end_task(task, RESTORE_FAILED, STATUS_NOT_FOUND,
			TEXTS("there is no backup target ", task->source.target), step->change->now_us);
	else if (step->table->all_unfilled) /* See check_inventoried(). The node would repeat a refused change. */
		end_task(task, RESTORE_FAILED, STATUS_CONFLICT, TEXTS(UNFILLED_OLD_DOMCTL_TEXT), step->change->now_us);
	return true;
}

/* RP4: only the job that the map has assigned can speak for a part. Any other message is late or repeated. */
static struct restore_task *task_of_sender(const struct step *step)
{
	const struct restore_record *record = restore_record_find(step->table, step->body.id);
	const struct restore_task *found = restore_task_find(step->table, record, step->body.task.source.policy);

	if (found == NULL || !is_running(found) || found->node != step->body.node ||
		found->epoch != step->body.task.epoch)
		return NULL;
	return &step->table->tasks[found - step->table->tasks];
}

/* A node that has restarted may have an old map. The new epoch proves to it that the part is still its own. */
static bool resume(struct step *step)
{
	struct restore_task *task = task_of_sender(step);

	step->changed = task != NULL;
	if (task != NULL && !step->change->dry_run)
		assign(step->map, task, task->node);
	return true;
}

static bool report(struct step *step)
{
	const struct restore_task *reported = &step->body.task;
	const struct restore_record *record = restore_record_find(step->table, step->body.id);
	struct restore_task *task = task_of_sender(step);

	if (is_running(reported))
		return refuse_malformed(step->result);
	if (task == NULL)
		return true;
	const bool verifies = record->request.mode == RESTORE_CHECK && reported->progress.state == RESTORE_COMPLETE;

	step->changed = !verifies || !task->verified;
	if (step->change->dry_run)
		return true;
	if (verifies)
		task->verified = true;
	else
		task->progress = reported->progress;
	note_in_inventory(step->map, record, task);
	return true;
}

static bool claim_prune(struct step *step)
{
	struct restore_table *table = step->table;
	const struct prune_claim claim = { step->body.id, step->body.node, step->body.token };

	if (prune_claim_find(table, claim.node, claim.token) != NULL)
		return true;
	if (map_node_find(step->map, claim.node) == NULL)
		return meta_refuse_node(step->result, claim.node);
	if (table->claim_count == PRUNE_CLAIMS_MAX)
		return meta_refuse(step->result, STATUS_CONFLICT, 0, TEXTS("too many prunes are running"),
			TEXTS("try again later"));
	step->changed = true;
	if (!step->change->dry_run)
		table->claims[table->claim_count++] = claim;
	return true;
}

static bool release_prune(struct step *step)
{
	const struct prune_claim *claim = prune_claim_find(step->table, step->body.node, step->body.token);

	step->changed = claim != NULL;
	if (claim != NULL && !step->change->dry_run)
		remove_claim(step->table, (uint32_t)(claim - step->table->claims));
	return true;
}

static bool note_holds(struct step *step)
{
	if (!map_feature(step->map, FEATURE_HOLDS))
		return refuse_malformed(step->result);
	step->changed = !step->table->has_holds;
	if (!step->change->dry_run)
		step->table->has_holds = true;
	return true;
}

/* --- the leader's changes ----------------------------------------------------------------------------------- */

/* Otherwise a part could go back and forth between two dead nodes. */
static void drop_candidate(struct restore_task *task, uint64_t node)
{
	uint8_t kept = 0;

	for (unsigned i = 0; i < task->candidate_count; i++)
		if (task->candidates[i] != node)
			task->candidates[kept++] = task->candidates[i];
	task->candidate_count = kept;
}

static bool leave_node(struct step *step, bool dead)
{
	struct restore_table *table = step->table;
	const uint64_t node = step->body.id;

	for (struct restore_task *task = table->tasks; task < table->tasks + table->task_count; task++) {
		if (!is_running(task) || task->node != node)
			continue;
		const uint64_t other = task->cancelling ? 0 : restore_choose_node(step->map, task, node, dead);

		if (other == 0 && !dead && !task->cancelling)
			continue;
		step->changed = true;
		if (step->change->dry_run)
			continue;
		drop_candidate(task, node);
		if (other != 0)
			assign(step->map, task, other);
		else
			abandon(step->map, task, "is unreachable", step->change->now_us);
	}
	for (uint32_t i = table->claim_count; i-- > 0;) {
		step->changed |= table->claims[i].node == node;
		if (table->claims[i].node == node && !step->change->dry_run)
			remove_claim(table, i);
	}
	return true;
}

static bool expire(struct step *step)
{
	const struct restore_record *record = restore_record_find(step->table, step->body.id);

	if (record != NULL && restore_record_waits(step->table, record))
		cancel_record(step, record, "the backup was verified, but domctl did not start the writes");
	return true;
}

static bool dispatch(struct step *step)
{
	switch ((enum restore_action)step->body.action) {
	case RESTORE_SUBMIT:
		return submit(step);
	case RESTORE_BEGIN_WRITES:
		return begin_writes(step);
	case RESTORE_CANCEL:
		return cancel(step);
	case RESTORE_ADOPT:
		return adopt(step);
	case RESTORE_REPORT:
		return report(step);
	case RESTORE_RESUME:
		return resume(step);
	case RESTORE_CLAIM_PRUNE:
		return claim_prune(step);
	case RESTORE_RELEASE_PRUNE:
		return release_prune(step);
	case RESTORE_NOTE_HOLDS:
		return note_holds(step);
	case RESTORE_NODE_SILENT:
	case RESTORE_NODE_DEAD:
		return leave_node(step, step->body.action == RESTORE_NODE_DEAD);
	case RESTORE_EXPIRE:
		return expire(step);
	case RESTORE_RECORD_DRILL:
		return meta_drill_record(step->map, step->change, step->body.tasks, step->result, &step->changed);
	}
	return refuse_malformed(step->result);
}

static bool apply_restore(
	struct cluster_map *map, const struct change *change, struct meta_result *result, bool *changed)
{
	struct step step = { .map = map, .table = map->restores, .change = change, .result = result };

	if (!restore_change_unwrap(change, &step.body))
		return refuse_malformed(result);
	const bool taken = dispatch(&step);

	*changed = step.changed;
	return taken;
}

bool meta_restore_check_unused(
	const struct cluster_map *map, const char *target, const char *policy, struct meta_result *result)
{
	const struct restore_table *table = map->restores;

	assert((target == NULL) != (policy == NULL));
	for (const struct restore_record *record = table->records; record < table->records + table->count; record++) {
		const struct restore_task *tasks = restore_tasks_of(table, record);
		const struct number id = meta_number(record->request.id);

		for (const struct restore_task *task = tasks; task < tasks + record->task_count; task++)
			if (is_running(task) && (target != NULL ? strcmp(task->source.target, target)
								: strcmp(task->source.policy, policy)) == 0)
				return meta_refuse(result, STATUS_CONFLICT, 0,
					TEXTS("restore ", id.text, " is restoring policy ", task->source.policy,
						" from target ", task->source.target),
					TEXTS("wait for it, or run `domctl restore cancel ", id.text, "`"));
	}
	return true;
}

void meta_restore_check(const struct cluster_map *map)
{
	const struct restore_table *table = map->restores;
	uint32_t first = 0;

	assert(map_feature(map, FEATURE_RESTORE_PLAN) || table->count + table->claim_count == 0);
	for (const struct restore_record *record = table->records; record < table->records + table->count; record++) {
		const struct restore_task *tasks = restore_tasks_of(table, record);
		const bool writes = record->request.mode == RESTORE_WRITE;

		assert(record->first == first && record->task_count > 0);
		assert(restore_record_find(table, record->request.id) == record);
		first += record->task_count;
		for (const struct restore_task *task = tasks; task < tasks + record->task_count; task++) {
			assert(restore_task_find(table, record, task->source.policy) == task);
			assert(task->epoch <= map->epoch);
			assert(writes ? task->verified : is_running(task) == is_running(tasks));
			assert(writes || task->progress.state != RESTORE_COMPLETE);
			assert(!is_running(task) || restore_node_refusal(map, task->node, task->source.policy) == NULL);
			assert(!is_running(task) || backup_target_by_name(&map->backup, task->source.target) != NULL);
		}
	}
	assert(first == table->task_count);
	meta_drill_check(map);
	meta_restore_rules_check(map);
	meta_held_assert_invariants(map);
	for (uint32_t i = 0; i < table->claim_count; i++)
		assert(map_node_find(map, table->claims[i].node) != NULL);
}

static void after_change(struct cluster_map *map, const struct change *change, const struct meta_memo *memo)
{
	(void)memo;
	meta_restore_observe(map, change);
}

static bool check_policy_idle(const struct cluster_map *map, const struct policy *policy, struct meta_result *result)
{
	return meta_restore_check_unused(map, NULL, policy->name, result);
}

static const struct level_refusal below_level = {
	.status = STATUS_CONFLICT,
	.reason = "recording a restore requires feature level 3",
	.fix = META_FINALIZE_UPGRADE,
};

META_HANDLER(CHANGE_RESTORE, apply_restore, .below_level = &below_level);
META_HANDLER(CHANGE_RESTORE_STEP, apply_restore, .below_level = &below_level);

const struct meta_hooks meta_restore_hooks = {
	.after = after_change,
	.check_policy_idle = check_policy_idle,
	.assert_invariants = meta_restore_check,
};
