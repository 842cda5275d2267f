/* Reads archived ledgers and access logs for domctl, which verifies them. A request is a log_archive_request. A reply
 * is a u8 status and then the error as text, or with OK:
 *
 *	catalog  for each node: u64 ID, u8 whether its index can be read, and that or the error as bytes; then u64 0,
 *	         and the newest map as bytes, which are empty if there is none
 *	ledger   u64 sequence of the file's last record, then the file
 *	access   runs of blocks as bytes; then empty bytes, u64 next sequence or 0, and u64 log_expiry.allowed_us
 *
 * It also searches an archived access log for another node's console; see policy/access_log/find.h. */
#include <stdlib.h>
#include <string.h>

#include "policy/access_log/find.h"
#include "policy/backup/log_archive_rules.h"
#include "server/node/backup/access.h"
#include "server/node/backup/control.h"
#include "server/node/backup/log_archiver.h"
#include "server/node/core.h"
#include "server/node/reply.h"
#include "server/node/residency.h"
#include "server/node/verbs.h"
#include "storage/backup/log_objects.h"

enum {
	READS_MAX = 4,
	OBJECTS_PER_REPLY = 8,
	REPLY_MAX = DETAIL_SIZE_MAX - 4096,
};
static_assert(OBJECTS_PER_REPLY * (LOG_FILE_MAX + 64) < REPLY_MAX, "the objects fit into a reply");

struct archive_read {
	struct node *node;
	uint64_t connection, request;
	enum status (*read)(struct archive_read *read);
	struct log_archive_request wanted;
	uint64_t subject;    /* If not 0, only this subject's records are wanted. */
	struct place region; /* Of an operator who asks. Its text is empty for anybody else. */
	struct backup_access *access;
	struct log_archive archive;
	struct log_retention retention;
	struct log_index index;
	struct packer answer; /* Its memory is from malloc(), and mostly stays untouched. */
	enum status status;
	struct backup_error error;
};

static void pack_index(struct archive_read *read)
{
	struct packer counter;

	pack_init(&counter, NULL, 0);
	log_index_encode(&read->index, &counter);
	pack_u32(&read->answer, (uint32_t)counter.size);
	log_index_encode(&read->index, &read->answer);
}

/* Replaces *map with that of the node whose index was just read, if it is newer and can be read. */
static enum status take_newer_map(struct archive_read *read, uint64_t *epoch, struct buffer **map)
{
	const struct log_archive *archive = &read->archive;
	struct buffer *newer;

	if (read->index.map_epoch <= *epoch)
		return STATUS_OK;
	const enum status status = backup_blob_get(
		archive->store, log_name_map(archive, read->index.node).text, archive->catalog, &newer, archive->error);

	if (status != STATUS_OK)
		return log_object_is_bad(status) ? STATUS_OK : status;
	buffer_unref(*map);
	*map = newer;
	*epoch = read->index.map_epoch;
	return STATUS_OK;
}

static enum status read_catalog(struct archive_read *read)
{
	struct buffer *map = NULL;
	uint64_t *nodes, epoch = 0;
	size_t count;
	enum status status = log_archive_nodes(&read->archive, true, &nodes, &count);

	for (size_t i = 0; i < count && status == STATUS_OK; i++) {
		status = log_index_get(&read->archive, nodes[i], &read->index);
		pack_u64(&read->answer, nodes[i]);
		pack_u8(&read->answer, status == STATUS_OK);
		if (status == STATUS_OK) {
			pack_index(read);
			status = take_newer_map(read, &epoch, &map);
		} else if (log_object_is_bad(status)) {
			pack_text(&read->answer, read->error.text);
			status = STATUS_OK;
		}
	}
	pack_u64(&read->answer, 0);
	pack_bytes(&read->answer, buffer_bytes(map));
	buffer_unref(map);
	free(nodes);
	return status;
}

/* A region's operator gets only the ledgers of its own nodes, as with live ledgers. */
static enum status check_region(struct archive_read *read)
{
	if (read->region.text[0] == '\0')
		return STATUS_OK;
	const enum status status = log_index_get(&read->archive, read->wanted.node, &read->index);

	if (status != STATUS_OK || place_within(&read->index.place, read->region.text))
		return status;
	return backup_fail(&read->error, STATUS_DENIED,
		"an operator reads only the ledgers of its own region; use an admin certificate");
}

static enum status read_ledger(struct archive_read *read)
{
	struct ledger_position end;
	struct buffer *file;
	enum status status = check_region(read);

	if (status == STATUS_OK)
		status = log_ledger_get(&read->archive, read->wanted.node, read->wanted.sequence, &file, &end);
	if (status != STATUS_OK)
		return status == STATUS_NOT_FOUND ? STATUS_CORRUPT : status;
	pack_u64(&read->answer, end.sequence);
	pack_raw(&read->answer, file->data, file->size);
	buffer_unref(file);
	return STATUS_OK;
}

static void pack_blocks(void *answer, struct bytes blocks)
{
	pack_bytes(answer, blocks);
}

struct archive_search {
	struct log_find find;
	struct log_encoder found;
	bool intact;
};

static void search_blocks(void *arg, struct bytes blocks)
{
	struct archive_search *search = arg;

	search->intact &= log_find_in_segment(&search->find, blocks, &search->found);
}

static enum status find_subject(struct archive_read *read, struct log_reading *reading)
{
	struct archive_search search = { .find = { .since_us = read->wanted.since_us, .subject = read->subject },
		.intact = true };
	uint8_t *body = malloc(REPLY_MAX);

	if (body == NULL)
		return backup_fail(&read->error, STATUS_NO_MEMORY, "the node is out of memory");
	log_encoder_init(&search.found, body, REPLY_MAX);
	reading->visit = search_blocks;
	reading->arg = &search;
	const enum status status = log_archive_read(&read->archive, reading);

	pack_u64(&read->answer, reading->log->through_us);
	pack_u64(&read->answer, reading->sequence);
	pack_u8(&read->answer, search.intact);
	pack_raw(&read->answer, body, search.found.body.size);
	free(body);
	return status;
}

static enum status read_access(struct archive_read *read)
{
	const struct log_archive_request *wanted = &read->wanted;
	enum status status = log_index_get(&read->archive, wanted->node, &read->index);

	if (status != STATUS_OK)
		return status;
	const struct archived_log *log = log_index_find(&read->index, wanted->policy);

	if (log == NULL || strcmp(log->policy, wanted->policy_name) != 0)
		return backup_fail(&read->error, STATUS_NOT_FOUND, "the archive has no such access log");
	const struct log_expiry expiry = log_retention_expiry(&read->retention, wanted->cluster, log);
	struct log_reading reading = { wanted->node, log, &read->access->policy, wanted->since_us, expiry.due_us,
		wanted->sequence, OBJECTS_PER_REPLY, pack_blocks, &read->answer };

	if (read->subject != 0)
		return find_subject(read, &reading);
	status = log_archive_read(&read->archive, &reading);
	pack_bytes(&read->answer, bytes_of(NULL, 0));
	pack_u64(&read->answer, reading.sequence);
	pack_u64(&read->answer, expiry.allowed_us);
	return status;
}

static void run_read(void *arg)
{
	struct archive_read *read = arg;

	pack_u8(&read->answer, STATUS_OK);
	read->status = read->read(read);
	if (read->status == STATUS_OK && read->answer.overflow)
		read->status = backup_fail(&read->error, STATUS_TOO_LARGE, "the archive's catalog is too large");
}

static void finish_read(void *arg)
{
	struct archive_read *read = arg;
	struct node *node = read->node;
	struct message reply;

	if (read->status != STATUS_OK) {
		pack_init(&read->answer, read->answer.data, REPLY_MAX);
		pack_u8(&read->answer, (uint8_t)read->status);
		pack_raw(&read->answer, read->error.text, strlen(read->error.text));
	}
	gateway_reply_begin(node, &reply, read->request, STATUS_OK);
	reply.reply.detail = pack_result(&read->answer);
	node_reply(node, read->connection, &reply);
	backup_control_state(node)->logs->reads--;
	backup_access_close(read->access);
	free(read->answer.data);
	free(read);
}

static enum status open_archive(struct archive_read *read, struct bytes body)
{
	struct node *node = read->node;
	const struct cluster_map *map = node_map_in_force(node);
	const struct log_archive_request *wanted = &read->wanted;
	const char *policy = read->read == read_access ? wanted->policy_name : NULL;

	if (!log_archive_request_decode(body, &read->wanted))
		return backup_fail(&read->error, STATUS_INVALID, "the request is malformed");
	const struct backup_target *target = backup_target_find(&map->backup, wanted->target);

	if (target == NULL || (memcmp(wanted->cluster, map->cluster, sizeof(map->cluster)) != 0 &&
				      lineage_find(&map->lineage, wanted->cluster) == NULL))
		return backup_fail(&read->error, STATUS_STALE_MAP, "the node's map has no such target or ancestor");
	if (policy != NULL && !log_archive_may_read(map, &node_options(node)->place, policy, target))
		return backup_fail(&read->error, STATUS_RESIDENCY_REFUSED,
			"no node that answers may hold the data of policy %s", policy);
	const enum status status =
		policy != NULL ? backup_access_open_download(node, target->name, policy, &read->access, &read->error)
			       : backup_access_open(node, target->name, &read->access, &read->error);

	if (status != STATUS_OK)
		return status;
	read->archive =
		(struct log_archive){ read->access->store, &read->access->catalog, wanted->cluster, &read->error };
	log_retention_init(&read->retention, map, node_time(node).wall_us);
	return STATUS_OK;
}

static void start_read(struct node *node, const struct verb_call *call,
	enum status (*reader)(struct archive_read *read), uint64_t subject)
{
	struct log_archiver *archiver = backup_control_state(node)->logs;

	struct archive_read *read = archiver->reads < READS_MAX ? calloc(1, sizeof(*read)) : NULL;
	void *answer = read != NULL ? malloc(REPLY_MAX) : NULL;

	if (answer == NULL) {
		free(read);
		gateway_busy(node, call->connection, call->request, BUSY_REQUESTS,
			"too many reads of archived logs are pending on this node; retry shortly");
		return;
	}
	archiver->reads++;
	read->node = node;
	read->connection = call->connection;
	read->request = call->request;
	if (node_access_roles(node, call->who) == ACCESS_ROLE_OPERATOR)
		read->region = call->who->place;
	read->read = reader;
	read->subject = subject;
	pack_init(&read->answer, answer, REPLY_MAX);
	read->status = open_archive(read, call->body);
	if (read->status == STATUS_OK)
		backup_access_run(read->access, run_read, finish_read, read);
	else
		finish_read(read);
}

void log_archive_catalog_requested(struct node *node, const struct verb_call *call)
{
	start_read(node, call, read_catalog, 0);
}

void log_archive_ledger_requested(struct node *node, const struct verb_call *call)
{
	start_read(node, call, read_ledger, 0);
}

void log_archive_access_requested(struct node *node, const struct verb_call *call)
{
	start_read(node, call, read_access, 0);
}

/* As with a live log, records go only to a node that could hold them itself, and whose clients may read the keys. */
void log_archive_find_requested(struct node *node, const struct verb_call *call)
{
	const struct cluster_map *map = node_map_in_force(node);
	struct verb_call rest = *call;
	struct log_archive_request wanted;
	struct unpacker body;

	unpack_init(&body, call->body);
	const uint64_t subject = unpack_u64(&body);

	rest.body = unpack_raw(&body, body.size - body.at);
	if (call->who->role != PEER_NODE)
		verb_reply_unknown(node, call);
	else if (subject == 0 || !log_archive_request_decode(rest.body, &wanted))
		verb_reply(node, call, STATUS_INVALID, "the request is malformed");
	else if (!residency_allows_gateway(map, map_policy_by_name(map, wanted.policy_name), &call->who->place,
			 RESIDENCY_STORE | RESIDENCY_READ))
		verb_reply(node, call, STATUS_RESIDENCY_REFUSED,
			"the asking node may not both store and read the policy's data");
	else
		start_read(node, &rest, read_access, subject);
}
