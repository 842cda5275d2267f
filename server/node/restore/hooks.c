/* The node's part of a restore: the verbs with which domctl chooses what to restore (policy/map/restore.h), and the
 * start of a job. */
#include "policy/signed/verify.h"
#include "policy/restore/signature.h"
#include "server/node/backup/backup.h"
#include "server/node/backup/ledger.h"
#include "server/node/restore/restore.h"
#include "server/node/restore/rosters.h"
#include "server/node/restore/watch.h"
#include "server/node/node_internal.h"
#include "server/node/reply.h"
#include "server/node/verbs.h"
#include "storage/backup/clusters.h"
#include "storage/backup/restore_point.h"
#include "storage/backup/rules.h"
#include "storage/backup/settings.h"

enum question { ASK_POINTS, ASK_RULES, ASK_CLUSTERS, ASK_SETTINGS, ASK_CRL };

#define MAP_PAUSE_NS UINT64_C(100000000) /* One run serves the maps that arrive within this time. */

struct backup_restore {
	bool writing;	      /* See node_restore_set_writing(). */
	uint64_t unfenced_ns; /* When a job was last known to write without the restore fence; 0 if none was. */
	struct restore_watch watch;
	struct restore_rosters rosters;
};

struct inquiry {
	struct node *node; /* Only for the event loop. */
	uint64_t connection, request;
	struct backup_access *access;
	struct restore_source source;
	enum question question;
	uint8_t detail; /* enum restore_detail */
	uint64_t now_us;
	uint8_t level; /* The newest feature level that the asker can decode. */
	uint8_t ca[SHA256_SIZE];
	enum status status;
	struct buffer *answer;
	struct backup_error error;
};

static void inquiry_run(void *arg)
{
	struct inquiry *inquiry = arg;
	const struct backup_access *access = inquiry->access;
	struct backup_manifest manifest = { 0 };

	if (inquiry->question == ASK_CLUSTERS) {
		inquiry->status =
			backup_list_clusters(access->store, &access->catalog, &inquiry->answer, &inquiry->error);
		return;
	}
	if (inquiry->question == ASK_SETTINGS) {
		inquiry->status = backup_settings_get(
			access->store, &access->catalog, inquiry->source.cluster, &inquiry->answer, &inquiry->error);
		return;
	}
	if (inquiry->question == ASK_CRL) {
		inquiry->status = backup_settings_get_crl(access->store, &access->catalog, inquiry->source.cluster,
			inquiry->ca, &inquiry->answer, &inquiry->error);
		return;
	}
	if (inquiry->question == ASK_POINTS && inquiry->detail == RESTORE_DETAIL_BASE) {
		inquiry->status = backup_get_base_cut(
			access->store, &access->catalog, &inquiry->source, &inquiry->answer, &inquiry->error);
		return;
	}
	if (inquiry->question == ASK_POINTS) {
		inquiry->status = backup_list_points(access->store, &access->catalog, inquiry->source.target,
			inquiry->detail, inquiry->now_us, &inquiry->answer, &inquiry->error);
		return;
	}
	inquiry->status =
		backup_load_source(access->store, &access->catalog, &inquiry->source, &manifest, &inquiry->error);
	if (inquiry->status == STATUS_OK)
		inquiry->status =
			backup_rules_for_level(manifest.rules, inquiry->level, &inquiry->answer, &inquiry->error);
	backup_manifest_clear(&manifest);
}

static void inquiry_done(void *arg)
{
	struct inquiry *inquiry = arg;
	struct node *node = inquiry->node;
	const struct bytes content =
		inquiry->status == STATUS_OK ? buffer_bytes(inquiry->answer) : bytes_text(inquiry->error.text);
	struct buffer *detail = content.size < ADMIN_SIZE_MAX ? buffer_new(1 + content.size) : NULL;
	struct message reply;
	struct packer packer;

	if (detail == NULL) {
		gateway_reply(node, inquiry->connection, inquiry->request, STATUS_TOO_LARGE,
			"the target has too many backups to list; run `domctl backup prune`");
	} else {
		pack_init(&packer, detail->data, detail->size);
		pack_u8(&packer, (uint8_t)inquiry->status);
		pack_raw(&packer, content.data, content.size);
		gateway_reply_begin(node, &reply, inquiry->request, STATUS_OK);
		reply.reply.detail = buffer_bytes(detail);
		node->io.reply(node->io.arg, inquiry->connection, &reply);
	}
	buffer_unref(detail);
	buffer_unref(inquiry->answer);
	backup_access_close(inquiry->access);
	free(inquiry);
}

static void inquire(struct node *node, const struct verb_call *call, enum question question)
{
	struct unpacker unpacker;

	struct inquiry *inquiry = calloc(1, sizeof(*inquiry));
	if (inquiry == NULL) {
		verb_reply(node, call, STATUS_BUSY, "this node is out of memory");
		return;
	}
	*inquiry = (struct inquiry){ .node = node, .connection = call->connection, .request = call->request };
	unpack_init(&unpacker, call->body);
	restore_source_decode(&unpacker, &inquiry->source);
	inquiry->question = question;
	inquiry->detail = question == ASK_POINTS ? unpack_u8(&unpacker) : RESTORE_DETAIL_NONE;
	inquiry->now_us = node->time.wall_us;
	if (question == ASK_CRL)
		unpack_little(&unpacker, inquiry->ca, sizeof(inquiry->ca));
	inquiry->level = question != ASK_RULES || unpack_end(&unpacker) ? FEATURE_BACKUP : unpack_u8(&unpacker);
	inquiry->status = unpack_end(&unpacker) && inquiry->level >= FEATURE_BACKUP
				  ? backup_access_open(node, inquiry->source.target, &inquiry->access, &inquiry->error)
				  : backup_fail(&inquiry->error, STATUS_INVALID, "the request is malformed");
	if (inquiry->status == STATUS_OK)
		backup_access_run(inquiry->access, inquiry_run, inquiry_done, inquiry);
	else
		inquiry_done(inquiry);
}

void restore_points_requested(struct node *node, const struct verb_call *call)
{
	inquire(node, call, ASK_POINTS);
}

void restore_rules_requested(struct node *node, const struct verb_call *call)
{
	inquire(node, call, ASK_RULES);
}

void restore_clusters_requested(struct node *node, const struct verb_call *call)
{
	inquire(node, call, ASK_CLUSTERS);
}

void restore_settings_requested(struct node *node, const struct verb_call *call)
{
	inquire(node, call, ASK_SETTINGS);
}

void restore_crl_requested(struct node *node, const struct verb_call *call)
{
	inquire(node, call, ASK_CRL);
}

static void restore_close(struct node *node)
{
	restore_rosters_clear(&node->backup_restore->rosters);
}

static void restore_run(struct node *node)
{
	restore_watch_run(node, &node->backup_restore->watch);
}

static void restore_map_changed(struct node *node)
{
	const struct restore_table *table = node_map_in_force(node)->restores;

	if (table->count + table->claim_count > 0)
		node_wake(node, SERVICE_ID(backup_restore), node->time.now_ns + MAP_PAUSE_NS);
}

void restore_alive_heard(struct node *node, uint64_t from, struct bytes body)
{
	(void)body;
	restore_watch_heard(node, &node->backup_restore->watch, from);
}

static void restore_prune_ended(struct node *node)
{
	node_wake(node, SERVICE_ID(backup_restore), 0);
}

const struct service backup_restore_service = {
	.stage = SERVICE_ENGINES_OPEN,
	.state_size = sizeof(struct backup_restore),
	.close = restore_close,
	.woken = restore_run,
	.map_changed = restore_map_changed,
	.on[NODE_PRUNE_ENDED] = restore_prune_ended,
};

struct restore_rosters *node_restore_rosters(const struct node *node)
{
	return &node->backup_restore->rosters;
}

static void note_unfenced(struct node *node)
{
	if (node->backup_restore->writing && !map_feature(node_map_in_force(node), FEATURE_RESTORE_FENCE))
		node->backup_restore->unfenced_ns = node->time.now_ns;
}

void node_restore_set_writing(struct node *node, bool writing)
{
	if (node->backup_restore == NULL)
		return;
	note_unfenced(node);
	node->backup_restore->writing = writing;
}

bool node_restore_ran_unfenced(struct node *node, uint64_t since_ns)
{
	if (node->backup_restore == NULL)
		return false;
	note_unfenced(node);
	return node->backup_restore->unfenced_ns >= since_ns;
}

static enum status begin(struct node *node, const struct restore_request *request, uint64_t *ledger_sequence,
	struct backup_access **access, struct backup_error *error)
{
	const struct restore_source *source = &request->source;
	const struct cluster_map *map = node_map_in_force(node);
	const struct backup_target *target = backup_target_by_name(&map->backup, source->target);
	const char *refusal = restore_node_refusal(map, node->identity.node, source->policy);

	if (map->epoch < request->map_epoch)
		return backup_fail(error, STATUS_BUSY, "waiting for the cluster map");
	if (refusal != NULL)
		return backup_fail(error, STATUS_RESIDENCY_REFUSED, "node %s %s", node->options.place.text, refusal);
	const enum status status = request->mode == RESTORE_WRITE && target != NULL
					   ? backup_ledger_restore(node, source, target, ledger_sequence)
					   : STATUS_OK;
	if (status != STATUS_OK)
		return backup_fail(error, status, "cannot record the restore in the ledger: %s", status_text(status));
	return backup_access_open_download(node, source->target, source->policy, access, error);
}

enum status node_restore_begin(struct node *node, const struct restore_request *request, struct node_time time,
	uint64_t *ledger_sequence, struct backup_access **access, struct backup_error *error)
{
	node_enter(node, time);
	const enum status status = begin(node, request, ledger_sequence, access, error);
	node_turn(node);
	return status;
}

void node_restore_send(struct node *node, const struct restore_change *step, struct node_time time)
{
	node_enter(node, time);
	restore_send_step(node, step);
	node_turn(node);
}

static const char *refuses_signer(void *arg, const struct signature *signature, const struct signer_identity *signer)
{
	const struct node *node = arg;

	if (node->io.signer_revoked != NULL && node->io.signer_revoked(node->io.arg, signature))
		return "revoked";
	return signer->expires_s < (int64_t)(node->time.wall_us / 1000000) - RESTORE_KEPT_S ? "expired" : NULL;
}

const char *node_restore_refusal(const struct node *node, const struct restore_record *record)
{
	const struct rules_verifier verifier = {
		.check = node->io.check_signature, .arg = (void *)node, .refuses_signer = refuses_signer
	};

	return restore_record_refusal(node_map_in_force(node), record, &verifier, node->time.wall_us);
}
