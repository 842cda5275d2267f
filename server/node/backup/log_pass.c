/* Brings the node's archive in one target up to date. A first job stores the new blocks of the access logs. The node
 * then signs the index, and a second job stores the map, the ledger and the index. While a job runs it owns the pass,
 * except for `node`, `stage`, `uploader.stop` and what neither side changes. See log_archiver.h. */
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/time_units.h"
#include "policy/backup/log_archive_rules.h"
#include "server/node/access_log/extent.h"
#include "server/node/backup/access.h"
#include "server/node/backup/control.h"
#include "server/node/backup/ledger.h"
#include "server/node/backup/log_archiver.h"
#include "server/node/backup/targets.h"
#include "server/node/ledger/head.h"
#include "server/node/ledger/node_ledger.h"
#include "server/node/core.h"
#include "storage/backup/rules.h"

enum {
	PERIOD_MS = 60 * 1000,
	CHECK_PERIOD_MS = 400,
	LEAVING_PERIOD_MS = 1000, /* For the ledger of a node that is being drained, and may stop soon. */
	RETRY_MS = 20,		  /* While a key, a ledger record or a block is on its way. */
	PATIENCE_MS = 5000,	  /* For those. The pass then goes on without the log, or fails. */
};

enum pass_stage { PASS_IDLE, PASS_PLAN, PASS_LOGS, PASS_SIGN, PASS_INDEX };

struct planned_log {
	struct log_extent extent;
	char policy[POLICY_NAME_MAX];
	struct backup_key key;
};

struct log_pass {
	struct node *node; /* NULL once the target is removed or the node has closed. */
	uint64_t target;
	enum pass_stage stage;
	uint64_t stage_ns;    /* When PLAN or SIGN began. */
	uint64_t check_ns;    /* Earliest time to look for new records again. */
	uint64_t ended_ns;    /* Of the last pass; 0 if there was none. */
	uint64_t for_epoch;   /* The COMMIT stage that was seen before this pass began, or 0. */
	uint64_t ended_epoch; /* The same for the last pass. */

	/* What the target has. */
	bool loaded; /* The index has been read from it. */
	bool behind; /* The last pass failed, so its index may be older than this one. */
	uint64_t ledger_sequence, map_digest;
	struct log_index index;
	char data[NODE_DATA_PATH_MAX];

	struct backup_access *access;
	struct data_keys *data_keys; /* A reference, since a transfer may outlive the node. */
	struct log_uploader uploader;
	struct planned_log *logs;
	uint32_t log_count;
	struct buffer *map; /* NULL if the target has it. */
	uint64_t new_digest;
	enum status status; /* Of the last job. */
	bool incomplete;    /* A log was left out or failed; `error` says why. */
	struct backup_error error;
};

struct log_pass *log_pass_new(struct node *node, uint64_t target)
{
	struct log_pass *pass = calloc(1, sizeof(*pass));

	if (pass == NULL)
		return NULL;
	pass->node = node;
	pass->target = target;
	pass->data_keys = data_keys_ref(node_data_keys(node));
	memcpy(pass->data, node_data_path(node), sizeof(pass->data));
	memcpy(pass->index.cluster, node_identity(node)->cluster, sizeof(pass->index.cluster));
	pass->index.node = node_self(node);
	pass->index.incarnation = node_identity(node)->incarnation;
	pass->index.place = node_options(node)->place;
	return pass;
}

static void release(struct log_pass *pass)
{
	if (pass->logs != NULL)
		backup_wipe(pass->logs, pass->log_count * sizeof(*pass->logs));
	free(pass->logs);
	buffer_unref(pass->map);
	backup_access_close(pass->access);
	pass->logs = NULL;
	pass->log_count = 0;
	pass->map = NULL;
	pass->access = NULL;
}

static void destroy(struct log_pass *pass)
{
	release(pass);
	data_keys_close(pass->data_keys);
	free(pass);
}

void log_pass_free(struct log_pass *pass)
{
	if (pass == NULL)
		return;
	pass->node = NULL;
	pass->uploader.stop = true;
	if (pass->stage == PASS_LOGS || pass->stage == PASS_INDEX)
		return;
	destroy(pass);
}

uint64_t log_pass_target(const struct log_pass *pass)
{
	return pass->target;
}

static void end_pass(struct log_pass *pass, enum status status)
{
	const bool failed = status != STATUS_OK || pass->incomplete;

	if (failed && status != STATUS_CANCELLED && (!pass->behind || pass->for_epoch != 0))
		log_warn("cannot archive the ledger or an access log", LOG_U("target", pass->target),
			LOG_S("error", pass->error.text));
	release(pass);
	pass->behind = failed;
	pass->stage = PASS_IDLE;
	pass->ended_ns = node_now_ns(pass->node);
	if (pass->for_epoch != 0)
		pass->ended_epoch = pass->for_epoch;
}

/* Covers what an auditor needs of the map: the rules, nodes, shards, CAs and hash secret. */
static uint64_t map_digest(const struct cluster_map *map)
{
	uint64_t digest = hash64_seeded(bytes_of(map->hash_secret, sizeof(map->hash_secret)), map->backup.rules_epoch);

	for (uint32_t i = 0; i < map->node_count; i++)
		digest = hash64_seeded(bytes_of(&map->nodes[i].id, sizeof(uint64_t)), digest);
	for (uint32_t i = 0; i < map->shard_count; i++)
		digest = digest * 31 + map->shards[i].range_epoch;
	for (uint32_t i = 0; i < map->region_count; i++) {
		digest = hash64_seeded(bytes_of(map->regions[i].spki_sha256, SHA256_SIZE), digest);
		digest = hash64_seeded(bytes_of(map->regions[i].successor.authority.spki_sha256, SHA256_SIZE), digest);
	}
	return digest;
}

/* Without the access table, which holds credentials. NULL: out of memory. */
static struct buffer *encode_map(const struct cluster_map *map)
{
	struct cluster_map *copy = malloc(sizeof(*copy));

	if (copy == NULL)
		return NULL;
	*copy = *map;
	copy->access.withheld = true;
	copy->access.principal_count = 0;
	struct buffer *encoded = backup_rules_encode(copy);

	free(copy);
	return encoded;
}

static void store_logs(void *arg)
{
	struct log_pass *pass = arg;

	pass->status = pass->loaded ? STATUS_OK : log_upload_begin(&pass->uploader);
	if (pass->status == STATUS_OK && !pass->loaded)
		pass->status = log_upload_compare_ledger(&pass->uploader, &pass->ledger_sequence);
	if (pass->status != STATUS_OK)
		return;
	pass->loaded = true;
	for (const struct planned_log *log = pass->logs; log < pass->logs + pass->log_count; log++) {
		const enum status status = log_upload_access(&pass->uploader, &log->extent, log->policy, &log->key);

		pass->incomplete |= status != STATUS_OK;
		if (status != STATUS_OK && status != STATUS_CORRUPT) /* The target fails, and would for each log. */
			break;
	}
}

static void store_index(void *arg)
{
	struct log_pass *pass = arg;
	const uint64_t head = pass->index.ledger.at.sequence;

	pass->status = log_upload_finish(&pass->uploader, buffer_bytes(pass->map), pass->ledger_sequence + 1);
	if (pass->status != STATUS_OK)
		return;
	pass->ledger_sequence = head;
	pass->map_digest = pass->new_digest;
}

static void job_done(void *arg)
{
	struct log_pass *pass = arg;
	struct node *node = pass->node;

	if (node == NULL) {
		destroy(pass);
		return;
	}
	if (pass->stage == PASS_LOGS && pass->status == STATUS_OK) {
		pass->stage = PASS_SIGN;
		pass->stage_ns = node_now_ns(node);
	} else {
		end_pass(pass, pass->status);
	}
	node_wake(node, SERVICE_ID(backup_control), 0);
}

static bool is_patient(const struct log_pass *pass)
{
	return node_now_ns(pass->node) < pass->stage_ns + PATIENCE_MS * MS_NS;
}

/* Whether the node is decommissioned, has no replica left, and waits only for its archives before it stops. */
static bool ends_logs(const struct node *node)
{
	return backup_control_state(node)->logs->stopping_ns != 0 &&
	       map_feature(node_map_in_force(node), FEATURE_REMOVED_REGIONS);
}

static bool has_unwritten_records(const struct node *node, const struct log_extent *extent)
{
	return extent->through_us < node_time(node).wall_us;
}

/* NOT_FOUND: the log does not go to this target. */
static enum status plan_log(
	struct log_pass *pass, const struct backup_target *target, uint32_t position, struct planned_log *log)
{
	struct node *node = pass->node;
	const struct cluster_map *map = node_map_in_force(node);
	const struct backup_stream *stream =
		access_log_extent(node, position, &log->extent)
			? log_archive_stream(map, &node_options(node)->place, log->extent.policy, target)
			: NULL;
	struct backup_access *access;

	if (stream == NULL)
		return STATUS_NOT_FOUND;
	assert(!target->read_only);
	if (pass->for_epoch != 0 && log->extent.through_us < backup_control_state(node)->logs->commit_us &&
		is_patient(pass))
		return STATUS_BUSY;
	if (ends_logs(node) && !has_unwritten_records(node, &log->extent))
		log->extent.through_us = LOG_COMPLETE_US;
	memcpy(log->policy, map_policy_find(map, stream->policy)->name, sizeof(log->policy));
	enum status status = backup_ledger_record(node, stream->policy, target, stream->id);

	if (status != STATUS_OK)
		return backup_fail(&pass->error, status, "cannot record the upload in the ledger");
	status = backup_access_open_upload(node, stream, &access, &pass->error);
	if (status == STATUS_OK)
		log->key = access->policy;
	backup_access_close(access);
	return status;
}

static enum status plan(struct log_pass *pass, const struct backup_target *target)
{
	struct node *node = pass->node;
	const uint32_t count = access_log_count(node);
	enum status status = backup_access_open(node, target->name, &pass->access, &pass->error);

	if (status != STATUS_OK)
		return status;
	pass->logs = calloc(count + 1, sizeof(*pass->logs));
	if (pass->logs == NULL)
		return backup_no_memory(&pass->error);
	pass->incomplete = false;
	for (uint32_t i = 0; i < count; i++) {
		const enum status planned = plan_log(pass, target, i, &pass->logs[pass->log_count]);

		if (planned == STATUS_OK)
			pass->log_count++;
		else if (planned == STATUS_BUSY && is_patient(pass))
			status = STATUS_BUSY;
		else if (planned != STATUS_NOT_FOUND)
			pass->incomplete = true;
	}
	if (status != STATUS_OK)
		return status;
	pass->uploader = (struct log_uploader){
		.archive = { pass->access->store, &pass->access->catalog, pass->index.cluster, &pass->error },
		.data = pass->data,
		.data_keys = pass->data_keys,
		.salt = backup_access_salt(node),
		.index = &pass->index,
	};
	pass->stage = PASS_LOGS;
	backup_access_run(pass->access, store_logs, job_done, pass);
	return STATUS_OK;
}

/* The index names such a log even in a target that may not store it, since the entry holds no record. */
static void end_handed_over_logs(struct log_pass *pass)
{
	const struct node *node = pass->node;
	struct log_extent extent;

	for (uint32_t i = 0; i < access_log_count(node); i++) {
		if (access_log_extent(node, i, &extent) || !access_log_is_handed_over(node, i))
			continue;
		const struct policy *policy = map_policy_find(node_map_in_force(node), extent.policy);
		struct archived_log *log = log_index_entry(&pass->index, extent.policy);

		if (policy != NULL)
			memcpy(log->policy, policy->name, sizeof(log->policy));
		log->keep_s = extent.keep_s;
		log->through_us = LOG_HANDED_OVER_US + access_log_handed_over_us(node, i);
	}
}

static enum status sign(struct log_pass *pass)
{
	struct node *node = pass->node;
	const struct cluster_map *map = node_map_in_force(node);
	struct log_index *index = &pass->index;
	uint8_t digest[SHA256_SIZE];
	uint64_t altered_us;
	size_t size = 0;

	if (!access_log_checked(node, &altered_us))
		return backup_fail(&pass->error, STATUS_BUSY, "the access logs are not checked against meta yet");
	const enum status status = node_ledger_head(node, &index->ledger);

	if (status != STATUS_OK)
		return backup_fail(&pass->error, status, "cannot write or sign the ledger");
	if (altered_us > index->altered_us)
		index->altered_us = altered_us;
	if (ends_logs(node))
		end_handed_over_logs(pass);
	pass->new_digest = map_digest(map);
	if (pass->new_digest != pass->map_digest) {
		index->map_epoch = map->epoch;
		pass->map = encode_map(map);
		if (pass->map == NULL)
			return backup_no_memory(&pass->error);
	}
	if (!node_io(node)->sign(node_io(node)->arg, log_index_text(index, digest), index->signature,
		    sizeof(index->signature), &size))
		return backup_fail(&pass->error, STATUS_DENIED, "cannot sign the index; check node.key");
	index->signature_size = (uint16_t)size;
	pass->uploader.stop = false;
	pass->stage = PASS_INDEX;
	backup_access_run(pass->access, store_index, job_done, pass);
	return STATUS_OK;
}

static bool has_news(const struct log_pass *pass, const struct backup_target *target)
{
	const struct node *node = pass->node;
	const struct cluster_map *map = node_map_in_force(node);
	struct log_extent extent;

	for (uint32_t i = 0; i < access_log_count(node); i++) {
		if (!access_log_extent(node, i, &extent) ||
			log_archive_stream(map, &node_options(node)->place, extent.policy, target) == NULL)
			continue;
		const struct archived_log *log = log_index_find(&pass->index, extent.policy);

		if (log == NULL || log->end.at.sequence != extent.last)
			return true;
	}
	return pass->behind || pass->ledger_sequence != node_ledger_durable(node) ||
	       pass->map_digest != map_digest(map);
}

/* Whether the node is being drained or has been decommissioned. A fenced node must not write. */
static bool is_leaving(const struct node *node)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_node *own = map_node_find(map, node_self(node));

	return own == NULL || (!map_node_takes_replicas(map, own) && !map_node_fenced(map, own->id));
}

/* The policies that took a node's ledger to a target move away before the node leaves, and its last records say so.
 * It therefore completes its archive with the credentials that it still has. A ledger holds no policy's data. */
static bool takes_last_records(const struct log_pass *pass, const struct backup_target *target)
{
	struct node *node = pass->node;

	return is_leaving(node) && !target->read_only &&
	       (pass->ledger_sequence != 0 || log_archive_takes_ledgers(node_map_in_force(node), target)) &&
	       keyring_find(&backup_targets_state(node)->keyring, target) != NULL;
}

/* Whether the target takes a log, or can say that it was handed over, and lacks its end. No job may be running. */
static bool lacks_end_of_logs(const struct log_pass *pass, const struct backup_target *target)
{
	const struct node *node = pass->node;
	struct log_extent extent;

	assert(pass->stage == PASS_IDLE);
	for (uint32_t i = 0; i < access_log_count(node); i++) {
		const bool is_taken = access_log_extent(node, i, &extent) &&
				      log_archive_stream(node_map_in_force(node), &node_options(node)->place,
					      extent.policy, target) != NULL;
		const struct archived_log *log = log_index_find(&pass->index, extent.policy);

		if (!is_taken && !access_log_is_handed_over(node, i))
			continue;
		if (pass->behind || log == NULL || log->through_us < LOG_HANDED_OVER_US)
			return true;
		if (is_taken && (log->end.at.sequence != extent.last || has_unwritten_records(node, &extent)))
			return true;
	}
	return false;
}

bool log_pass_owes_last_records(const struct log_pass *pass, const struct backup_target *target)
{
	const struct node *node = pass->node;

	return node_io(node)->sign != NULL && takes_last_records(pass, target) &&
	       (pass->stage != PASS_IDLE || !node_ledger_is_synced(node) ||
		       pass->ledger_sequence != node_ledger_durable(node) ||
		       (ends_logs(node) && lacks_end_of_logs(pass, target)));
}

static bool is_due(struct log_pass *pass, const struct backup_target *target)
{
	const struct node *node = pass->node;
	const struct cluster_map *map = node_map_in_force(node);
	const struct map_node *own = map_node_find(map, node_self(node));
	const uint64_t rested_ns = node_now_ns(node) - pass->ended_ns;

	if (backup_control_state(node)->logs->stopping_ns != 0 && log_pass_owes_last_records(pass, target))
		return rested_ns >= (pass->behind ? LEAVING_PERIOD_MS : RETRY_MS) * MS_NS;
	if (node_now_ns(node) < pass->check_ns)
		return false;
	pass->check_ns = node_now_ns(node) + CHECK_PERIOD_MS * MS_NS;
	if (pass->ended_ns == 0 || rested_ns >= PERIOD_MS * MS_NS)
		return has_news(pass, target);
	return own != NULL && !map_node_takes_replicas(map, own) && !pass->behind &&
	       rested_ns >= LEAVING_PERIOD_MS * MS_NS && pass->ledger_sequence != node_ledger_durable(node);
}

/* A long upload must not go on after a policy has forbidden the target. */
static void stop_if_forbidden(struct log_pass *pass, const struct backup_target *target)
{
	const struct node *node = pass->node;

	for (const struct planned_log *log = pass->logs; log < pass->logs + pass->log_count; log++)
		if (!log_archive_stream(
			    node_map_in_force(node), &node_options(node)->place, log->extent.policy, target))
			pass->uploader.stop = true;
}

bool log_pass_run(struct log_pass *pass, const struct backup_target *target, uint64_t commit_epoch)
{
	struct node *node = pass->node;
	const bool is_last = takes_last_records(pass, target);
	const bool taken =
		node_io(node)->sign != NULL && (is_last || log_archive_takes_ledgers(node_map_in_force(node), target));
	const bool owed = commit_epoch != 0 && pass->ended_epoch != commit_epoch;

	if (pass->stage == PASS_LOGS)
		stop_if_forbidden(pass, target);
	if (pass->stage == PASS_IDLE) {
		if (!taken || !(owed || is_due(pass, target)))
			return true;
		pass->for_epoch = commit_epoch;
		pass->incomplete = false;
		if (!is_last && !backup_access_needed(node, target)) { /* The node has no credentials for it. */
			end_pass(pass, STATUS_OK);
			return true;
		}
		pass->stage = PASS_PLAN;
		pass->stage_ns = node_now_ns(node);
	}
	if (pass->stage == PASS_PLAN || pass->stage == PASS_SIGN) {
		const enum status status = !taken		      ? STATUS_CANCELLED
					   : pass->stage == PASS_PLAN ? plan(pass, target)
								      : sign(pass);

		if (status == STATUS_BUSY && is_patient(pass)) {
			if (pass->stage == PASS_PLAN)
				release(pass);
			node_wake(node, SERVICE_ID(backup_control), node_now_ns(node) + RETRY_MS * MS_NS);
		} else if (status != STATUS_OK) {
			end_pass(pass, status);
		}
	}
	return commit_epoch == 0 || (pass->stage == PASS_IDLE && pass->ended_epoch == commit_epoch);
}
