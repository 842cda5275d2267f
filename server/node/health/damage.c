/* See damage.h. Keeps the list of records in the file DAMAGE, and reports it. No failure of that file stops the node.
 */
#include "server/node/health/damage.h"

#include "base/json_writer.h"
#include "base/log.h"
#include "server/metrics/metrics.h"
#include "server/node/closed.h"
#include "server/node/conditions.h"
#include "server/node/core.h"
#include "server/node/health/damage_list.h"
#include "server/node/services.h"
#include "server/node/verbs.h"
#include "storage/small_file.h"

static const struct small_file damage_file = { "DAMAGE", "DAMAGE.new", "DOMIDMG\n", 1 };

/* These names are an interface: the status and the metrics have them. */
static const char *const part_names[DAMAGE_PART_LAST + 1] = {
	[DAMAGE_ENGINE] = "replica",
	[DAMAGE_JOURNAL] = "journal",
	[DAMAGE_LEDGER] = "ledger",
	[DAMAGE_ACCESS_LOG] = "access_log",
	[DAMAGE_SMALL_FILE] = "file",
};
static const char *const cause_names[DAMAGE_CAUSE_LAST + 1] = {
	[DAMAGE_CORRUPT] = "corrupt",
	[DAMAGE_UNREADABLE] = "unreadable",
	[DAMAGE_WRITE_FAILED] = "write_failed",
	[DAMAGE_MISMATCH] = "mismatch",
};

struct damage_records {
	struct damage_list list;
	uint64_t found[DAMAGE_PART_LAST + 1][DAMAGE_CAUSE_LAST + 1]; /* Records added since the process started. */
	bool dirty;						     /* The file differs from the list. */
	bool store_failed;					     /* The last attempt to write the file failed. */
};

/* --- the file --- */

/* The identity has the level before the map is loaded. */
static bool may_store(const struct node *node)
{
	return node_identity(node)->feature_level >= FEATURE_DAMAGE_RECORDS ||
	       map_feature(node_map_in_force(node), FEATURE_DAMAGE_RECORDS);
}

/* Returns false if the file is out of date. Every tick then tries again. */
static bool store(struct node *node)
{
	struct damage_records *records = damage_state(node);
	uint8_t content[sizeof(records->list)];
	struct packer packer;

	if (!records->dirty || !may_store(node))
		return true;
	pack_init(&packer, content, sizeof(content));
	damage_list_encode(&records->list, &packer);
	const enum status status = small_file_store(&damage_file, node_data_path(node), pack_result(&packer));

	if (status != STATUS_OK && !records->store_failed)
		log_warn("cannot write DAMAGE in the data directory", LOG_S("status", status_text(status)));
	records->dirty = records->store_failed = status != STATUS_OK;
	return status == STATUS_OK;
}

static void add(struct node *node, const struct damage *damage)
{
	struct damage_records *records = damage_state(node);

	damage_list_add(&records->list, damage, node_time(node).wall_us);
	records->found[damage->part][damage->cause]++;
	records->dirty = true;
	log_warn("found damage on the disk", LOG_S("part", part_names[damage->part]),
		LOG_S("cause", cause_names[damage->cause]), LOG_H("group", damage->shard),
		LOG_S("detail", records->list.at[records->list.count - 1].detail));
}

static enum status load(struct node *node, const char **why)
{
	struct damage_list *list = &damage_state(node)->list;
	struct buffer *content;
	struct unpacker unpacker;
	enum status status = small_file_load(&damage_file, node_data_path(node), &content);

	(void)why;
	if (status == STATUS_OK) {
		unpack_init(&unpacker, buffer_bytes(content));
		damage_list_decode(&unpacker, list);
		status = unpack_end(&unpacker) ? STATUS_OK : STATUS_CORRUPT;
		buffer_unref(content);
	}
	if (status != STATUS_OK && status != STATUS_NOT_FOUND) {
		*list = (struct damage_list){ 0 };
		add(node, &(struct damage){ .part = DAMAGE_SMALL_FILE,
				  .cause = status == STATUS_IO ? DAMAGE_UNREADABLE : DAMAGE_CORRUPT,
				  .repaired = true,
				  .detail = "DAMAGE: the earlier records of damage are lost" });
		damage_list_note_loss(list);
		(void)store(node);
	}
	for (unsigned i = 0; i < list->count; i++)
		list->at[i].inherited = true;
	return STATUS_OK;
}

static void store_if_dirty(struct node *node)
{
	(void)store(node);
}

/* --- findings and repairs --- */

void damage_found(struct node *node, const struct damage *damage)
{
	struct damage_records *records = damage_state(node);
	struct damage_record *known = damage_list_find(&records->list, damage);
	const bool overflows = records->list.count == DAMAGE_RECORDS_MAX;

	if (known != NULL) {
		known->inherited = false;
		known->repaired = damage->repaired;
		records->dirty |= damage->repaired;
		damage_list_prune(&records->list);
		return;
	}
	add(node, damage);
	/* The node may stop next, so the loop waits for the file. That must not happen for each of a thousand replicas
	 * on a failing disk, except for a mismatch, whose kept files depend on the record. */
	if (damage->cause == DAMAGE_MISMATCH || (!overflows && !records->store_failed))
		(void)store(node);
}

void damage_found_lasting(struct node *node, enum damage_part part, enum damage_cause cause, const char *detail)
{
	struct damage_records *records = damage_state(node);
	const struct damage damage = { .part = part, .cause = cause, .repaired = true, .detail = detail };

	if (damage_list_has_lasting(&records->list, &damage))
		return;
	add(node, &damage);
	/* The next tick stores the record, or else the next start finds the damage. */
	records->list.at[records->list.count - 1].lasting = true;
}

void damage_repaired(struct node *node, enum damage_part part, uint64_t shard)
{
	struct damage_records *records = damage_state(node);
	struct damage_list *list = &records->list;
	bool mismatch = false;

	for (struct damage_record *record = list->at; record < list->at + list->count; record++) {
		if (record->repaired || record->part != part || record->shard != shard)
			continue;
		records->dirty = record->repaired = true;
		mismatch |= record->cause == DAMAGE_MISMATCH;
	}
	damage_list_prune(list);
	if (mismatch) /* Otherwise a restart could take the next one for this one, which may be acknowledged by then. */
		(void)store(node);
}

unsigned damage_incidents(const struct node *node)
{
	return damage_list_incidents(&damage_state(node)->list);
}

bool damage_unacknowledged(const struct node *node, enum damage_cause cause, uint64_t shard)
{
	return damage_list_is_unacknowledged(&damage_state(node)->list, cause, shard);
}

static bool is_assigned(const struct node *node, uint64_t group)
{
	const struct map_shard *shard = map_shard_find(node_map_in_force(node), group);

	for (unsigned i = 0; shard != NULL && i < shard->replica_count; i++) {
		if (shard->replicas[i].node == node_self(node))
			return true;
	}
	return false;
}

/* Whether the damage is gone although nobody will call damage_repaired(): its replica has left the node, or the node
 * has restarted, has not met it again and has caught up. */
static bool is_gone(const struct node *node, const struct damage_record *record)
{
	if (record->part != DAMAGE_ENGINE || record->shard == 0)
		return record->inherited && !node_condition_active(node, CONDITION_RECOVERING);
	const struct hosted *hosted = node_hosted(node, record->shard);

	if (hosted == NULL)
		return node_replica_of(node, record->shard) == 0 && !is_assigned(node, record->shard);
	return record->inherited && !driver_engine_damaged(hosted->driver) && !hosted_recovering(node, hosted);
}

static void tick(struct node *node)
{
	struct damage_records *records = damage_state(node);
	struct damage_list *list = &records->list;

	for (struct damage_record *record = list->at; record < list->at + list->count; record++) {
		if (!record->repaired && node_map_in_force(node)->epoch != 0 && is_gone(node, record))
			records->dirty = record->repaired = true;
	}
	damage_list_prune(list);
	(void)store(node);
}

/* --- reports --- */

void damage_json(const struct node *node, struct json_writer *json)
{
	const struct damage_list *list = &damage_state(node)->list;
	unsigned shown = 0;

	for (unsigned i = 0; i < list->count; i++)
		shown += !damage_record_is_closed(&list->at[i]);
	if (shown == 0 && list->omitted == 0)
		return;
	json_begin_object(json, "damage");
	json_write_id(json, "boot", node_boot(node));
	json_write_id(json, "last_id", list->last_id);
	json_write_u64(json, "omitted", list->omitted);
	json_begin_array(json, "records");
	for (const struct damage_record *record = list->at; record < list->at + list->count; record++) {
		if (damage_record_is_closed(record))
			continue;
		json_begin_object(json, NULL);
		json_write_id(json, "id", record->id);
		json_write_u64(json, "found_us", record->found_us);
		json_write_string(json, "part", part_names[record->part]);
		json_write_string(json, "cause", cause_names[record->cause]);
		if (record->shard != 0)
			json_write_id(json, "shard", record->shard);
		json_write_bool(json, "repaired", record->repaired);
		json_write_bool(json, "acknowledged", record->acknowledged);
		json_write_string(json, "detail", record->detail);
		json_end(json);
	}
	json_end(json);
	json_end(json);
}

static void write_metrics(const struct node *node, struct metrics *metrics)
{
	const struct damage_records *records = damage_state(node);

	metrics_family(metrics, METRIC_DAMAGE_FOUND);
	for (unsigned part = DAMAGE_ENGINE; part <= DAMAGE_PART_LAST; part++) {
		for (unsigned cause = DAMAGE_CORRUPT; cause <= DAMAGE_CAUSE_LAST; cause++) {
			if (cause != DAMAGE_MISMATCH || part == DAMAGE_ENGINE)
				metrics_add(metrics, (double)records->found[part][cause], "part", part_names[part],
					"cause", cause_names[cause], NULL);
		}
	}
	metrics_family(metrics, METRIC_DAMAGE_UNACKNOWLEDGED);
	metrics_add(metrics, (double)damage_list_unacknowledged_count(&records->list), NULL);
}

/* The request has the boot ID, because a node that has lost its records uses their IDs again. If the file cannot be
 * written, the acknowledgement still takes effect: it may free the space that the file needs. */
void damage_acknowledge_requested(struct node *node, const struct verb_call *call)
{
	struct damage_records *records = damage_state(node);
	struct unpacker unpacker;

	unpack_init(&unpacker, call->body);
	const uint64_t boot = unpack_u64(&unpacker);
	const uint64_t last_id = unpack_u64(&unpacker);

	if (!unpack_end(&unpacker) || (boot == node_boot(node) && last_id > records->list.last_id)) {
		verb_reply(node, call, STATUS_INVALID, "malformed acknowledgement");
		return;
	}
	if (boot != node_boot(node) || !node_running(node)) {
		verb_reply(
			node, call, STATUS_CONFLICT, "the node has restarted since it listed its records; try again");
		return;
	}
	const bool changed = damage_list_acknowledge(&records->list, last_id);

	records->dirty |= changed;
	const bool stored = store(node);

	if (changed) {
		log_info("damage acknowledged", LOG_U("last_id", last_id), LOG_S("by", call->who->name));
		services_notify(node, NODE_DAMAGE_ACKNOWLEDGED);
	}
	if (stored)
		verb_reply(node, call, STATUS_OK, "");
	else
		verb_reply(node, call, STATUS_IO,
			"the node cannot write DAMAGE in its data directory, so the records may return after a "
			"restart; "
			"check its disk");
}

const struct service damage_service = {
	.stage = SERVICE_KEYS,
	.state_size = sizeof(struct damage_records),
	.open = load,
	.close = store_if_dirty,
	.tick = tick,
	.metrics = write_metrics,
};
