/* See replica_batch.h. Only batch_run() runs on the pool. The event loop may read `stored` and the counts meanwhile. */
#include "server/node/replica_batch.h"

#include <assert.h>

#include "base/log.h"
#include "base/time_units.h"
#include "server/node/node_internal.h"
#include "server/node/node_job.h"
#include "storage/engine/engine_encryption.h"

uint32_t replica_batch_count(const struct node *node)
{
	return node->replica_batch.creation_count + node->replica_batch.removal_count;
}

const struct stored_replica *replica_batch_at(const struct node *node, uint32_t at)
{
	const struct replica_batch *batch = &node->replica_batch;

	assert(at < replica_batch_count(node));
	return at < batch->creation_count ? &batch->creations[at].stored
					  : &batch->removals[at - batch->creation_count].stored;
}

bool replica_batch_has(const struct node *node, uint64_t group)
{
	for (uint32_t i = 0; i < replica_batch_count(node); i++) {
		if (replica_batch_at(node, i)->group == group)
			return true;
	}
	return false;
}

/* --- creation --- */

static struct driver_options options_of(struct node *node, const struct stored_replica *stored)
{
	struct driver_options options;

	hosted_options(node, stored->group, stored->replica, &options);
	options.witness = stored->witness;
	return options;
}

static enum status host(struct node *node, const struct replica_creation *creation, struct driver *driver)
{
	const struct stored_replica *stored = &creation->stored;
	struct hosted *hosted = hosted_add(node, stored->group, stored->policy, driver);

	if (hosted == NULL) {
		driver_close(driver);
		return STATUS_NO_MEMORY;
	}
	if (stored->group != META_GROUP)
		hosted_protect(node, hosted, stored->policy);
	if (creation->joins)
		services_notify_replica(node, hosted, REPLICA_JOINING);
	log_info("replica created", LOG_H("group", stored->group), LOG_U("replica", stored->replica),
		LOG_B("learns", creation->joins), LOG_B("witness", stored->witness));
	node_touch(node, hosted);
	return STATUS_OK;
}

static bool takes_creation(const struct node *node)
{
	const struct replica_batch *batch = &node->replica_batch;

	return !pool_job_started(&batch->job) && batch->creation_count < REPLICA_BATCH_MAX &&
	       node->time.now_ns >= batch->retry_ns;
}

/* The node serves nothing yet, so it may block. */
enum status node_host_meta(struct node *node, uint64_t replica, const struct membership *birth)
{
	const struct replica_creation creation = {
		.stored = { .group = META_GROUP, .replica = replica },
		.joins = birth == NULL,
	};
	struct driver *driver;
	enum status status = services_replica_creating(node, &creation.stored);

	if (status != STATUS_OK)
		return status;
	const struct driver_options options = options_of(node, &creation.stored);

	engine_protect(node->engines, replica, creation.stored.policy);
	status = driver_create(&options, birth, node->time, &driver);
	return status == STATUS_OK ? host(node, &creation, driver) : status;
}

void replica_batch_create(struct node *node, const struct stored_replica *stored, const struct membership *birth)
{
	struct replica_creation creation = { .stored = *stored, .joins = birth == NULL };

	assert(node_closed(node, stored->group) == NULL);
	assert(!replica_batch_has(node, stored->group));
	if (node_policy_locked(node, stored->policy) || services_replica_creating(node, stored) != STATUS_OK ||
		!takes_creation(node))
		return;
	const struct driver_options options = options_of(node, stored);

	engine_protect(node->engines, stored->replica, stored->policy);
	if (new_engine_prepare(&options, birth, &creation.files) == STATUS_OK)
		node->replica_batch.creations[node->replica_batch.creation_count++] = creation;
}

/* The options are read again, since the node may have learned of a lost disk while the files were written. */
static enum status finish_creation(struct node *node, struct replica_creation *creation)
{
	const struct driver_options options = options_of(node, &creation->stored);
	struct driver *driver;
	const enum status status = driver_create_from(&options, &creation->files, node->time, &driver);

	return status == STATUS_OK ? host(node, creation, driver) : status;
}

/* --- removal --- */

bool replica_batch_takes_removal(const struct node *node)
{
	return !pool_job_started(&node->replica_batch.job) && node->replica_batch.removal_count < REPLICA_BATCH_MAX;
}

void replica_batch_remove(struct node *node, const struct stored_replica *stored, struct engine *engine)
{
	struct replica_batch *batch = &node->replica_batch;

	assert(replica_batch_takes_removal(node));
	assert(!replica_batch_has(node, stored->group));
	services_replica_removing(node, stored);
	batch->removals[batch->removal_count++] = (struct replica_removal){ *stored, engine, STATUS_CANCELLED };
}

static void close_engine(struct replica_removal *removal)
{
	if (removal->engine != NULL)
		engine_close(removal->engine);
	removal->engine = NULL;
}

/* The log goes after the engine. A restart would otherwise find a replica that has forgotten its votes. */
static void finish_removal(struct node *node, const struct replica_removal *removal)
{
	const struct stored_replica *stored = &removal->stored;
	enum status status = removal->status;

	if (status == STATUS_OK)
		status = journal_append_remove(node->journal, stored->group);
	log_info("replica removed", LOG_H("group", stored->group), LOG_U("replica", stored->replica),
		LOG_S("status", status_name(status)));
	if (status == STATUS_OK)
		services_replica_removed(node, stored);
	else
		node_fail(node, status, "a removed replica's files could not be deleted");
}

/* --- the job --- */

static enum status batch_run(void *arg)
{
	struct node *node = arg;
	struct replica_batch *batch = &node->replica_batch;
	/* Writes ERASURES. If that fails, removals still run, since they free space. Creations do not, because the old
	 * ERASURES may ask for a purge of the new replica's ID. */
	const enum status recorded = node->owner.persist_barrier(node->owner.arg);

	for (uint32_t i = 0; i < batch->removal_count; i++) {
		close_engine(&batch->removals[i]);
		batch->removals[i].status = engine_remove(node->engines, batch->removals[i].stored.replica);
	}
	for (uint32_t i = 0; i < batch->creation_count; i++) {
		if (recorded == STATUS_OK)
			new_engine_write(&batch->creations[i].files);
		else
			batch->creations[i].files.status = recorded;
	}
	return STATUS_OK;
}

/* Removals end here, so that a node that is stopping still records them. */
static void batch_done(void *arg)
{
	struct node *node = arg;
	struct replica_batch *batch = &node->replica_batch;

	if (batch->job.status == STATUS_OK) {
		for (uint32_t i = 0; i < batch->removal_count && !node->failed; i++)
			finish_removal(node, &batch->removals[i]);
		batch->removal_count = 0;
	}
	/* A pool that refused the job would do so again at once. */
	node->reconcile_ns = node->time.now_ns + (batch->job.status == STATUS_OK ? 0 : RECONCILE_PERIOD_MS * MS_NS);
	node_flush_wanted(node);
}

void replica_batch_start(struct node *node)
{
	static const struct pool_job_type type = { .run = batch_run, .done = batch_done };

	if (replica_batch_count(node) > 0 && !pool_job_started(&node->replica_batch.job) && !node->failed)
		node_job_start(&node->replica_batch.job, node, NULL, &type, node);
}

void replica_batch_settle(struct node *node)
{
	struct replica_batch *batch = &node->replica_batch;

	if (!pool_job_ended(&batch->job) || node->failed)
		return;
	pool_job_reset(&batch->job);
	if (batch->job.status != STATUS_OK)
		return; /* It did not run, and is started again. */
	for (uint32_t i = 0; i < batch->creation_count; i++) {
		if (finish_creation(node, &batch->creations[i]) != STATUS_OK)
			batch->retry_ns = node->time.now_ns + RECONCILE_PERIOD_MS * MS_NS;
	}
	batch->creation_count = 0;
}

void replica_batch_close(struct node *node)
{
	struct replica_batch *batch = &node->replica_batch;

	assert(!pool_job_running(&batch->job));
	for (uint32_t i = 0; i < batch->removal_count; i++)
		close_engine(&batch->removals[i]);
	for (uint32_t i = 0; i < batch->creation_count; i++)
		new_engine_close(&batch->creations[i].files);
}
