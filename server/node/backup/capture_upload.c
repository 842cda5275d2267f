/* Stores one chunk or segment. While the job runs it owns the upload; the event loop may only set `abandoned`. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/node/backup/capture_internal.h"
#include "server/node/backup/ledger.h"
#include "server/node/backup/rules_archive.h"

static enum status check_place(
	const struct cluster_map *map, uint64_t policy, uint64_t target, struct backup_error *error)
{
	if (backup_target_complies(map, policy, target))
		return STATUS_OK;
	return backup_fail(error, STATUS_RESIDENCY_REFUSED, "the policy does not allow the target's place");
}

enum status capture_target_open(struct node *node, const struct backup_stream *stream, struct backup_access **access,
	struct backup_stream_id *id, struct backup_error *error)
{
	const struct cluster_map *map = node_map_in_force(node);
	const struct backup_target *target = backup_target_find(&map->backup, stream->target);
	enum status status = check_place(map, stream->policy, stream->target, error);

	if (status == STATUS_OK)
		status = backup_rules_stored(node, target, error);
	if (status != STATUS_OK)
		return status;
	status = backup_ledger_record(node, stream->policy, target, stream->id);
	if (status != STATUS_OK)
		return backup_fail(error, status, "cannot record the transfer in the ledger: %s", status_name(status));
	*id = (struct backup_stream_id){ .number = stream->id };
	memcpy(id->cluster, map->cluster, sizeof(id->cluster));
	snprintf(id->policy, sizeof(id->policy), "%s", map_policy_find(map, stream->policy)->name);
	return backup_access_open(node, target->name, id->policy, access, error);
}

unsigned capture_slot_of(struct backup_capture *all, uint64_t target)
{
	for (unsigned i = 0; i < BACKUP_TARGETS_MAX; i++)
		if (all->slot_targets[i] == target)
			return i;
	for (unsigned i = 0; i < BACKUP_TARGETS_MAX; i++) {
		if (all->segments[i] + all->watermarks[i] + all->chunks[i] == 0) {
			all->slot_targets[i] = target;
			return i;
		}
	}
	return target % BACKUP_TARGETS_MAX; /* Removed targets still hang in some. */
}

static bool is_chunk(const struct capture_upload *upload)
{
	struct backup_capture *all = upload->node->backup->capture;

	return upload->slots == &all->chunks[capture_slot_of(all, upload->target)];
}

static struct backup_writer *take_writer(struct backup_capture *all, const struct capture_upload *upload)
{
	struct backup_writer *writer = all->spare;

	if (writer == NULL || !is_chunk(upload))
		return backup_writer_new();
	all->spare = NULL;
	return writer;
}

static void return_writer(struct backup_capture *all, const struct capture_upload *upload)
{
	if (all->spare == NULL && is_chunk(upload))
		all->spare = upload->writer;
	else
		backup_writer_free(upload->writer);
}

struct capture_upload *capture_upload_new(
	const struct capture_context *context, uint32_t *slots, struct capture_fault *fault)
{
	struct capture_upload *upload = calloc(1, sizeof(*upload));
	struct backup_error error;

	if (upload == NULL) {
		capture_fail(context, fault, backup_no_memory(&error), &error);
		return NULL;
	}
	*upload = (struct capture_upload){ .node = context->node,
		.policy = context->wanted->policy,
		.target = context->wanted->target,
		.slots = slots };
	++*slots;
	enum status status =
		capture_target_open(context->node, context->wanted, &upload->access, &upload->stream, &error);
	if (status == STATUS_OK && (upload->writer = take_writer(context->all, upload)) == NULL)
		status = backup_no_memory(&error);
	if (status != STATUS_OK) {
		capture_upload_free(upload);
		capture_fail(context, fault, status, &error);
		return NULL;
	}
	upload->rules_epoch = backup_rules_epoch(context->node, upload->target);
	const struct backup_salt salt = backup_access_salt(context->node);
	backup_writer_begin(upload->writer, &upload->access->policy, &salt);
	return upload;
}

static void put(void *arg)
{
	struct capture_upload *upload = arg;
	struct bytes object;

	upload->status = backup_writer_finish(upload->writer, upload->name.text, &object, &upload->error);
	if (upload->status == STATUS_OK)
		upload->status = backup_store_put(upload->access->store, upload->name.text, object, &upload->error);
}

static void put_done(void *arg)
{
	struct capture_upload *upload = arg;
	struct node *node = upload->node;

	upload->running = false;
	upload->done = true;
	if (upload->abandoned)
		capture_upload_free(upload);
	capture_wake(node);
	node->io.flush_wanted(node->io.arg); /* Makes the event loop look at the deadline again. */
}

void capture_upload_start(struct capture_upload *upload, struct backup_name name)
{
	upload->name = name;
	upload->status = check_place(node_map_in_force(upload->node), upload->policy, upload->target, &upload->error);
	if (upload->status != STATUS_OK) {
		put_done(upload);
		return;
	}
	upload->status = backup_fail(&upload->error, STATUS_CANCELLED, "the node is stopping");
	upload->running = true;
	backup_access_run(upload->access, put, put_done, upload);
}

void capture_upload_free(struct capture_upload *upload)
{
	if (upload == NULL)
		return;
	if (upload->running) {
		upload->abandoned = true;
		return;
	}
	--*upload->slots;
	return_writer(upload->node->backup->capture, upload);
	backup_access_close(upload->access);
	free(upload);
}
