/* See records.h. */
#include "server/daemon/restore/records.h"

#include <stdlib.h>

#include "base/array.h"
#include "base/log.h"
#include "base/time_units.h"
#include "policy/backup/users.h"
#include "policy/map/inventory.h"
#include "policy/map/subject_binding.h"
#include "policy/restore/unfilled.h"
#include "policy/restore/unread.h"
#include "server/node/restore/records.h"
#include "storage/backup/exclusion_record.h"
#include "wire/command_records.h"

enum { PROBES_PER_TARGET = 3, READ_TIMEOUT_MS = 60000, IMPORT_PAUSE_MS = 25, IMPORT_WAIT_S = 30 };
enum { HEAD_SIZE = 1 + sizeof(uint64_t), PAIR_SIZE = 2 * sizeof(uint64_t) };

/* A row that this version cannot read is an error, since it may be an erasure. */
static bool next_record(struct unpacker *rows, struct record_row *row, struct exclusion_record *record)
{
	if (!record_row_next(rows, row))
		return false;
	rows->bad = !exclusion_record_decode(row->body, record);
	record->item.version = row->version;
	return !rows->bad;
}

static enum status obey(struct unpacker rows, struct backup_exclusions *exclusions, struct backup_error *error)
{
	struct exclusion items[RECORDS_PER_STEP_MAX];
	struct exclusion_record record;
	struct record_row row;
	enum status status = STATUS_OK;

	while (status == STATUS_OK && !unpack_end(&rows)) {
		size_t count = 0;

		while (count < RECORDS_PER_STEP_MAX && next_record(&rows, &row, &record))
			items[count++] = record.item;
		status = rows.bad ? backup_fail(error, STATUS_CORRUPT, "a node sent a malformed erasure record")
				  : backup_exclusions_add(exclusions, items, count, error);
	}
	return status;
}

bool restore_trusts_records_of(
	const struct cluster_map *map, const struct restore_source *source, const struct map_node *node)
{
	const struct backup_target *target = backup_target_by_name(&map->backup, source->target);
	const struct policy *policy = map_policy_by_name(map, source->policy);

	return (target != NULL && backup_target_used_by(map, target, node)) ||
	       (policy != NULL && backup_node_may_exclude(map, node->id, policy->id));
}

/* --- shards ------------------------------------------------------------------------------------------------- */

void shard_records_ask(const struct restore_port *port, struct restore_calls *calls, uint64_t node, uint64_t lowest,
	const struct shard_positions *positions)
{
	struct buffer *body = node != 0 ? buffer_new(HEAD_SIZE + (1 + positions->count) * PAIR_SIZE) : NULL;
	struct packer packer;

	pack_init(&packer, body != NULL ? body->data : NULL, buffer_bytes(body).size);
	pack_u8(&packer, positions->settled != 0 ? RECORDS_OF_SHARDS_AFTER : RECORDS_OF_SHARDS);
	pack_u64(&packer, lowest);
	if (positions->settled != 0) {
		pack_u64(&packer, positions->target);
		pack_u64(&packer, positions->settled);
	}
	for (size_t i = 0; body != NULL && i < positions->count; i++) {
		pack_u64(&packer, positions->at[i].shard);
		pack_u64(&packer, positions->at[i].position);
	}
	restore_calls_ask(port, calls, body != NULL ? node : 0, RESTORE_VERB_RECORDS, pack_result(&packer));
	buffer_unref(body);
}

static int compare_shards(const void *a, const void *b)
{
	return ARRAY_ORDER(((const struct shard_position *)a)->shard, ((const struct shard_position *)b)->shard);
}

enum status shard_records_take(struct shard_positions *positions, struct bytes answer, uint64_t *lowest,
	struct backup_exclusions *exclusions, struct backup_error *error)
{
	struct shard_position read, *known = NULL;
	struct unpacker rows;

	unpack_init(&rows, answer);
	*lowest = unpack_u64(&rows);
	read.shard = unpack_u64(&rows);
	read.position = unpack_u64(&rows);
	const enum status status = obey(rows, exclusions, error);

	if (status != STATUS_OK)
		return status;
	if (positions->count > 0)
		known = bsearch(&read, positions->at, positions->count, sizeof(read), compare_shards);
	if (known != NULL) {
		known->position = read.position > known->position ? read.position : known->position;
		return STATUS_OK;
	}
	if (!ARRAY_APPEND(positions->at, positions->count, read))
		return backup_no_memory(error);
	ARRAY_SORT(positions->at, positions->count, compare_shards);
	return STATUS_OK;
}

/* --- importing ---------------------------------------------------------------------------------------------- */

/* The shards of a lost policy have started empty, and so lack this cluster's own records too. */
static bool imports_own(const struct target_records *records)
{
	return policy_is_lost(records->map, records->request->source.policy);
}

static bool imports(const struct target_records *records)
{
	return records->request->mode == RESTORE_WRITE && (records->map->lineage.count > 0 || imports_own(records));
}

static bool imports_from(const struct target_records *records, const struct exclusion_origin *origin)
{
	const uint8_t *cluster = origin->names_cluster ? origin->cluster : records->request->source.cluster;

	return lineage_find(&records->map->lineage, cluster) != NULL ||
	       (imports_own(records) && memcmp(cluster, records->map->cluster, LINEAGE_ID_SIZE) == 0);
}

/* The first shard of the restored policy. If the cluster has none of that name, one that accepts the job's node,
 * preferably with a copy there. */
static const struct map_shard *import_shard(const struct target_records *records)
{
	const struct cluster_map *map = records->map;
	const struct policy *policy = map_policy_by_name(map, records->request->source.policy);
	uint32_t count;
	const struct map_shard *shard = policy != NULL ? map_shards_of(map, policy->id, &count) : NULL;

	for (uint32_t i = 0; shard == NULL && i < map->policy_count; i++)
		if (map_node_has_copy(map, map->policies[i].id, records->node))
			shard = map_shards_of(map, map->policies[i].id, &count);
	for (uint32_t i = 0; shard == NULL && i < map->policy_count; i++)
		if (backup_node_may_exclude(map, records->node, map->policies[i].id))
			shard = map_shards_of(map, map->policies[i].id, &count);
	return shard != NULL || map->shard_count == 0 ? shard : map->shards;
}

/* Leaves `step` NULL if the page has no more rows for the shard. */
static enum status pack_import(struct target_records *records, uint64_t shard)
{
	struct buffer *step = buffer_new(HEAD_SIZE + RECORDS_STEP_SIZE_MAX);
	struct exclusion_record record;
	struct record_row row;
	struct packer packer;
	unsigned count = 0;

	if (step == NULL)
		return backup_no_memory(records->error);
	pack_init(&packer, step->data, step->size);
	pack_u8(&packer, RECORDS_IMPORT);
	pack_u64(&packer, shard);
	pack_u8(&packer, RECORDS_ADD);
	while (count < RECORDS_PER_STEP_MAX && next_record(&records->rows, &row, &record)) {
		if (imports_from(records, &record.item.origin)) {
			record_row_encode(&row, &packer);
			count++;
		}
	}
	step->size = packer.size;
	records->step = count > 0 ? buffer_ref(step) : NULL;
	records->attempts = 0;
	records->attempt_ns = 0;
	records->give_up_ns = records->port->moment.now_ns + IMPORT_WAIT_S * SECOND_NS;
	buffer_unref(step);
	return STATUS_OK;
}

/* A replica submits the rows at the first request, and has them by a later one. One that fails is passed over. */
static enum status continue_import(struct target_records *records, const struct map_shard *shard)
{
	struct restore_port *port = records->port;

	if (records->import.count > 0) {
		const struct restore_reply *reply = records->import.at;

		if (reply->status == STATUS_OK && bytes_equal(reply->value, bytes_of("\1", 1))) {
			buffer_unref(records->step);
			records->step = NULL;
		}
		records->attempts += reply->status != STATUS_OK;
		records->attempt_ns = port->moment.now_ns + IMPORT_PAUSE_MS * MS_NS;
		restore_calls_clear(port, &records->import);
	} else if (port->moment.now_ns >= records->give_up_ns) {
		return backup_fail(records->error, STATUS_QUORUM_UNAVAILABLE,
			"shard %llu cannot commit the erasure records of the backup; check `domctl status`",
			(unsigned long long)shard->id);
	} else if (!restore_pauses(port, records->attempt_ns)) {
		const struct map_replica *own = map_replica_on(shard->replicas, shard->replica_count, records->node);
		const uint32_t turn = records->attempts + (own != NULL ? (uint32_t)(own - shard->replicas) : 0);

		restore_calls_ask(port, &records->import, shard->replicas[turn % shard->replica_count].node,
			RESTORE_VERB_RECORDS, buffer_bytes(records->step)); /* NOLINT(*.Malloc): reference counted. */
	}
	return STATUS_OK;
}

/* --- targets ------------------------------------------------------------------------------------------------ */

static bool is_source(const struct target_records *records, uint32_t target)
{
	return strcmp(records->map->backup.targets[target].name, records->request->source.target) == 0;
}

/* E16: a job obeys only the nodes that use its target or may add records to its policy, and the targets that only such
 * nodes use. Any node that uses a target can have written its exclusions. */
static bool is_trusted(const struct target_records *records, uint32_t target)
{
	const struct cluster_map *map = records->map;

	for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++)
		if (backup_target_used_by(map, &map->backup.targets[target], node) &&
			!restore_trusts_records_of(map, &records->request->source, node))
			return false;
	return true;
}

/* The job's own node if it may use the target, and then the nearest others. The job reads its source itself, so that
 * is read again only for the import. */
static void choose_readers(const struct target_records *records, uint32_t target, uint64_t nodes[PROBES_PER_TARGET])
{
	const struct cluster_map *map = records->map;
	const struct backup_target *listed = &map->backup.targets[target];
	const struct map_node *own = map_node_find(map, records->node);
	uint32_t order[MAP_NODES_MAX];
	unsigned count = 0;

	memset(nodes, 0, PROBES_PER_TARGET * sizeof(*nodes));
	if (is_source(records, target) || !is_trusted(records, target))
		return;
	if (own != NULL && backup_target_used_by(map, listed, own))
		nodes[count++] = own->id;
	nodes_by_nearness(map, &listed->place, order);
	for (uint32_t i = 0; i < map->node_count && count < PROBES_PER_TARGET; i++)
		if (&map->nodes[order[i]] != own && backup_target_used_by(map, listed, &map->nodes[order[i]]))
			nodes[count++] = map->nodes[order[i]].id;
}

static void send_probes(struct target_records *records)
{
	for (uint32_t i = 0; i < records->map->backup.target_count; i++) {
		uint64_t nodes[PROBES_PER_TARGET];
		uint8_t body[HEAD_SIZE];
		struct packer packer;

		pack_init(&packer, body, sizeof(body));
		pack_u8(&packer, RECORDS_PROBE_TARGET);
		pack_u64(&packer, records->map->backup.targets[i].id);
		choose_readers(records, i, nodes);
		for (unsigned j = 0; j < PROBES_PER_TARGET; j++)
			restore_calls_ask(
				records->port, &records->page, nodes[j], RESTORE_VERB_RECORDS, pack_result(&packer));
	}
	records->stage = TARGETS_PROBING;
}

static void leave_out(struct target_records *records, uint32_t target, const char *cause)
{
	records->unread[target] = true;
	log_warn("a restore cannot read the erasures in another backup target, and goes on without them",
		LOG_H("restore", records->request->id), LOG_S("target", records->map->backup.targets[target].name),
		LOG_S("cause", cause != NULL ? cause : "no node answers"));
}

static void take_probes(struct target_records *records)
{
	for (uint32_t i = 0; i < records->map->backup.target_count; i++) {
		const struct restore_reply *replies = &records->page.at[(size_t)i * PROBES_PER_TARGET];
		uint64_t nodes[PROBES_PER_TARGET];

		choose_readers(records, i, nodes);
		for (unsigned j = PROBES_PER_TARGET; j-- > 0;)
			if (replies[j].status == STATUS_OK)
				records->readers[i] = nodes[j];
		if (is_source(records, i) && imports(records))
			records->readers[i] = records->node;
		else if (!is_source(records, i) && records->readers[i] == 0 && is_trusted(records, i))
			leave_out(records, i, replies->message);
	}
}

static void ask_reader(struct target_records *records, struct restore_calls *calls, uint8_t kind, struct bytes objects)
{
	const struct restore_io *io = &records->port->io;
	uint8_t body[HEAD_SIZE + RECORDS_OBJECTS_MAX * PAIR_SIZE];
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	pack_u8(&packer, kind);
	pack_u64(&packer, records->map->backup.targets[records->target].id);
	pack_raw(&packer, objects.data, objects.size);
	restore_calls_clear(records->port, calls);
	struct restore_reply *reply = restore_calls_add(calls);

	if (reply != NULL)
		reply->call = io->ask(io->arg, records->readers[records->target], RESTORE_VERB_RECORDS,
			pack_result(&packer), READ_TIMEOUT_MS);
}

/* E21: unless the cluster has yet to import them, its shards or the job's own target have the settled records. */
static void take_objects(struct target_records *records, struct packer *wanted)
{
	const uint64_t settled = imports(records) ? 0 : backup_exclusions_settled(records->exclusions);

	while (wanted->size < wanted->capacity && records->objects.size - records->objects.at >= PAIR_SIZE) {
		struct exclusion_object object;

		object.version = unpack_u64(&records->objects);
		object.nonce = unpack_u64(&records->objects);
		if (exclusion_object_is_settled(object, settled))
			continue;
		pack_u64(wanted, object.version);
		pack_u64(wanted, object.nonce);
	}
}

/* Asks for the next objects of the target, or else for the listing of the next one. */
static void read_on(struct target_records *records)
{
	uint8_t objects[RECORDS_OBJECTS_MAX * PAIR_SIZE];
	struct packer wanted;

	pack_init(&wanted, objects, sizeof(objects));
	take_objects(records, &wanted);
	records->stage = TARGETS_READING;
	if (wanted.size > 0) {
		ask_reader(records, &records->page, RECORDS_OF_OBJECTS, pack_result(&wanted));
		return;
	}
	if (records->objects.size > 0)
		records->readers[records->target] = 0;
	records->objects = (struct unpacker){ 0 };
	while (records->target < records->map->backup.target_count && records->readers[records->target] == 0)
		records->target++;
	records->stage = records->target < records->map->backup.target_count ? TARGETS_LISTING : TARGETS_ENDED;
	if (records->stage == TARGETS_LISTING)
		ask_reader(records, &records->listing, RECORDS_LIST_TARGET, bytes_of(NULL, 0));
}

/* The source's failures are the job's. */
static enum status take_reply(struct target_records *records, const struct restore_reply *reply)
{
	const bool of_source = is_source(records, records->target);

	if (reply->status != STATUS_OK && of_source)
		return backup_fail(
			records->error, STATUS_IO, "cannot read the target's exclusions: %s", reply->message);
	if (reply->status != STATUS_OK) {
		leave_out(records, records->target, reply->message);
		records->objects = (struct unpacker){ 0 };
	} else if (records->stage == TARGETS_LISTING) {
		unpack_init(&records->objects, reply->value);
	} else {
		unpack_init(&records->rows, reply->value);
		if (unpack_u8(&records->rows) != 0 && !of_source)
			leave_out(records, records->target, "some of them are damaged");
		records->stage = TARGETS_IMPORTING;
		return of_source ? STATUS_OK : obey(records->rows, records->exclusions, records->error);
	}
	records->stage = TARGETS_IMPORTING;
	records->rows = (struct unpacker){ 0 };
	return STATUS_OK;
}

static enum status import_page(struct target_records *records)
{
	const struct map_shard *shard = imports(records) ? import_shard(records) : NULL;
	const enum status status = shard != NULL && records->step == NULL ? pack_import(records, shard->id) : STATUS_OK;

	if (status != STATUS_OK)
		return status;
	if (shard != NULL && records->step != NULL)
		return continue_import(records, shard);
	if (records->objects.size - records->objects.at < PAIR_SIZE)
		records->readers[records->target] = 0;
	read_on(records);
	return STATUS_OK;
}

static enum status take_step(struct target_records *records)
{
	struct restore_calls *calls = records->stage == TARGETS_LISTING ? &records->listing : &records->page;

	if (records->stage == TARGETS_NEW) {
		send_probes(records);
		return STATUS_OK;
	}
	if (restore_awaits(records->port, records->import.count > 0 ? &records->import : calls))
		return STATUS_OK;
	if (calls->out_of_memory || records->import.out_of_memory)
		return backup_no_memory(records->error);
	if (records->port->moment.stop)
		return restore_cancelled(records->error);
	if (records->stage == TARGETS_IMPORTING)
		return import_page(records);
	if (records->stage != TARGETS_PROBING)
		return take_reply(records, calls->at);
	take_probes(records);
	read_on(records);
	return STATUS_OK;
}

enum status target_records_continue(struct target_records *records)
{
	assert(records->stage != TARGETS_ENDED);
	const bool wanted = map_feature(records->map, FEATURE_ERASURE_RECORDS) &&
			    (records->map->backup.target_count > 1 || imports(records));
	const enum status status = wanted ? take_step(records) : STATUS_OK;

	if (wanted && status == STATUS_OK && records->stage != TARGETS_ENDED)
		return STATUS_OK;
	restore_calls_clear(records->port, &records->listing);
	restore_calls_clear(records->port, &records->page);
	restore_calls_clear(records->port, &records->import);
	buffer_unref(records->step);
	records->step = NULL;
	records->stage = TARGETS_ENDED;
	return status;
}

/* The absent targets that may have erasures of the policy's names. Those of a subject are in every home's targets. */
static uint64_t absent_holders(const struct target_records *records)
{
	const char *name = records->request->source.policy;
	const struct policy *policy = map_policy_by_name(records->map, name);

	return policy != NULL && map_stores_subjects_in(records->map, policy->id)
		       ? UINT64_MAX
		       : inventory_holders_of(records->map, name);
}

void target_records_report(const struct target_records *records, struct restore_progress *progress)
{
	const struct cluster_map *map = records->map;
	const char *names[BACKUP_TARGETS_MAX + INVENTORY_TARGETS_MAX];
	unsigned count = 0;

	if (map == NULL) /* A CHECK reads no records. */
		return;
	for (uint32_t i = 0; i < map->backup.target_count; i++)
		if (records->unread[i])
			names[count++] = map->backup.targets[i].name;
	for (uint32_t i = 0; i < map->inventory->target_count; i++)
		if ((absent_holders(records) >> i & 1) != 0)
			names[count++] = map->inventory->targets[i].name;
	restore_unread_add(progress, names, count);
}
