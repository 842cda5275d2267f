/* See rebuild.h. As with a snapshot, the engine reaches the new position durably before the journal's reset is
 * appended, and a restart between the two writes the missing reset (recovery/recover.c). */
#include "server/replica/recovery/rebuild.h"

#include <assert.h>

#include "base/hash.h"
#include "replication/group/hlc.h"
#include "server/replica/group_driver_internal.h"
#include "wire/rebuild.h"

/* Two versions: the last one that survived the latest rebuild, and one above all that were lost. With
 * FEATURE_RECONCILE, a later rebuild appends the second version of the one before. */
static const char LOST_ROW[] = "lost";

bool driver_is_damaged(const struct driver *driver)
{
	return driver->reseed.running || repair_awaits_upto(driver, group_last_position(driver->group).index);
}

bool driver_replay_log(struct driver *driver, struct node_time time)
{
	struct group_event event = { .kind = GROUP_COMMIT_LOG };
	if (driver->failed || driver_replacing_engine(driver))
		return false;
	driver_step(driver, &event, time);
	return driver->applied == group_last_position(driver->group).index;
}

bool driver_can_rebuild(const struct driver *driver)
{
	return !driver->failed && !driver->leads && !driver_blocked(driver) && !pool_job_started(&driver->flush.job) &&
	       !pool_job_started(&driver->erase.job) && driver_rows_whole(driver) && !driver_replacing_engine(driver) &&
	       driver_split_stage(driver, 0) == SPLIT_NONE;
}

static void put_lost_versions(const struct driver *driver, const struct driver_rebuild *rebuild, struct node_time time,
	struct engine_batch *batch)
{
	const uint64_t earlier = rebuild->reconciles ? driver_loss(driver).resumed : 0;
	uint8_t row[3 * sizeof(uint64_t)];
	struct packer packer;
	pack_init(&packer, row, sizeof(row));
	pack_u64(&packer, driver->version_max);
	pack_u64(&packer, hlc_next(driver->version_max, time.wall_us));
	if (earlier != 0)
		pack_u64(&packer, earlier);
	engine_batch_put(batch, ENGINE_SPACE_MARKS, bytes_text(LOST_ROW), pack_result(&packer));
}

static void put_state(struct driver *driver, const struct driver_rebuild *rebuild, struct engine_batch *batch)
{
	const struct membership alone = {
		.index = rebuild->base.index,
		.count = 1,
		.map_epoch = rebuild->map_epoch,
		.at = { { .replica = driver->options.replica, .node = driver->options.node, .role_new = ROLE_VOTER } }
	};
	state_put_membership(batch, &alone);
	if (driver->version_max < rebuild->version)
		driver->version_max = rebuild->version;
	state_put_mark(driver, batch);
	/* Q7: a survivor with a conflicting log would take the old terms for a divergence. */
	divergence_delete_terms(batch);
	archive_break(driver, batch, rebuild->base.index);
	if (driver_is_meta(driver))
		engine_batch_put(batch, ENGINE_SPACE_KEYS, bytes_text("map"), rebuild->map);
}

/* Consumers may have seen writes that are now gone. The replica may also have missed the start of a feed, which must
 * not begin here as if it were new. */
static enum status lose_feeds(struct driver *driver, const struct driver_rebuild *rebuild, struct engine_batch *batch)
{
	const struct command sync = { .kind = COMMAND_FEED, .map_epoch = rebuild->map_epoch, .value = rebuild->feeds };
	enum status status = STATUS_OK, verdict;
	if (rebuild->feeds.size > 0)
		status = feed_apply(
			driver, batch, &(struct entry){ .version = driver->version_max + 1 }, &sync, &verdict);
	feed_mark_lost(driver, batch, 0, FEED_LOSS_RECOVERY);
	return status;
}

static void restart_log(struct driver *driver, struct log_position base, struct node_time time)
{
	struct group_event event = { .kind = GROUP_REBUILT,
		.installed = { .index = base.index,
			.term = base.term,
			.version_max = driver->version_max,
			.membership = driver->membership } };
	obsolete_note(driver, base.index); /* The journal still has the old entries. */
	label_write(driver);
	driver->commit = base.index;
	driver_waiters_lost(driver, 0);
	driver_log_reset(driver, base.index, base.term);
	driver_rounds_refuse(driver);
	if (!driver->failed)
		driver_step(driver, &event, time);
	driver_expire_arm(driver, time);
}

enum status driver_rebuild(struct driver *driver, const struct driver_rebuild *rebuild, struct node_time time)
{
	uint64_t flushed;
	assert(driver_can_rebuild(driver));
	assert(!driver->options.witness);
	/* Flushes the bulk first, while a full disk is still harmless. */
	enum status status = driver_flush(driver, UINT64_MAX, time);
	if (status != STATUS_OK)
		return status;
	struct engine_batch *batch = engine_batch_new();
	if (batch == NULL)
		return STATUS_NO_MEMORY;
	put_lost_versions(driver, rebuild, time, batch);
	put_state(driver, rebuild, batch);
	status = lose_feeds(driver, rebuild, batch);
	if (status == STATUS_OK)
		status = engine_apply(driver->engine, batch, rebuild->base.index, rebuild->base.term);
	engine_batch_free(batch);
	if (status == STATUS_OK)
		status = engine_flush(driver->engine, &flushed);
	if (status == STATUS_OK)
		status = state_load(driver);
	if (status != STATUS_OK) {
		driver_fail(driver, status, "cannot write the state of a recovered group");
		return STATUS_IO;
	}
	restart_log(driver, rebuild->base, time);
	return driver->failed ? STATUS_IO : STATUS_OK;
}

uint32_t driver_recovery_stamp(const struct driver *driver)
{
	uint8_t fields[2 * sizeof(uint64_t)];
	struct packer packer;
	pack_init(&packer, fields, sizeof(fields));
	pack_u64(&packer, driver->options.group);
	pack_u64(&packer, group_status(driver->group, 0).term / REBUILD_TERM_JUMP);
	return (uint32_t)(hash64(pack_result(&packer)) % UINT32_MAX);
}

struct shard_loss driver_loss(const struct driver *driver)
{
	struct shard_loss loss = { 0 };
	struct buffer *row = NULL;
	struct unpacker unpacker;
	if (engine_get(driver->engine, ENGINE_SPACE_MARKS, bytes_text(LOST_ROW), &row) != STATUS_OK)
		return loss;
	unpack_init(&unpacker, buffer_bytes(row));
	loss.survived = unpack_u64(&unpacker);
	loss.resumed = unpack_u64(&unpacker);
	loss.earlier = unpack_u64(&unpacker);
	buffer_unref(row);
	return loss;
}

bool driver_lost_versions(const struct driver *driver, uint64_t *survived, uint64_t *resumed)
{
	const struct shard_loss loss = driver_loss(driver);
	*survived = loss.survived;
	*resumed = loss.resumed;
	return loss.resumed != 0;
}

bool driver_may_have_lost(const struct driver *driver, uint64_t version)
{
	uint64_t survived, resumed;
	if (!driver_lost_versions(driver, &survived, &resumed))
		return false;
	return version > survived && version < resumed;
}
