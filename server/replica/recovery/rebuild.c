/* See rebuild.h. As with a snapshot, the engine reaches the new position durably before the journal's reset is
 * appended, and a restart between the two writes the missing reset (group_driver_start.c). */
#include "server/replica/recovery/rebuild.h"

#include <assert.h>

#include "base/hash.h"
#include "policy/map/subject.h"
#include "replication/group/hlc.h"
#include "server/replica/apply.h"
#include "server/replica/backup/archive_marks.h"
#include "server/replica/divergence.h"
#include "server/replica/feature.h"
#include "server/replica/feed/queue.h"
#include "server/replica/placement/split_point.h"
#include "server/replica/replace.h"
#include "server/replica/rows/lost_versions.h"
#include "server/replica/txn/intents.h"
#include "wire/rebuild.h"

bool driver_is_damaged(const struct driver *driver)
{
	return driver_engine_damaged(driver) || driver_log_damaged(driver);
}

bool driver_resign(struct driver *driver, struct node_time time)
{
	struct group_event event = { .kind = GROUP_RESIGN };
	if (driver_failed(driver) || !driver_is_raft_leader(driver))
		return false;
	driver_step(driver, &event, time);
	return true;
}

bool driver_replay_log(struct driver *driver, struct node_time time)
{
	struct group_event event = { .kind = GROUP_COMMIT_LOG };
	if (driver_failed(driver) || driver_replacing_engine(driver))
		return false;
	driver_step(driver, &event, time);
	return driver_applied(driver) == group_last_position(driver_group(driver)).index;
}

bool driver_can_rebuild(const struct driver *driver)
{
	return !driver_failed(driver) && !driver_is_raft_leader(driver) && !driver_blocked(driver) &&
	       !driver_flushing(driver) && !HOOKS_ANY(blocks_replacement, driver) &&
	       (driver_rows_whole(driver) || driver_engine_damaged(driver)) && !driver_replacing_engine(driver) &&
	       driver_split_stage(driver, 0) == SPLIT_NONE;
}

static bool is_created_entry(const void *driver, struct bytes key)
{
	struct hash128 subject;

	return guard_parse_key(key, &subject) == SUBJECT_ROW_ENTRY && driver_key_has_intent(driver, key, UINT64_MAX);
}

/* C8: an entry that is only prepared has its id already, and its COMMIT may be among the lost writes. */
static void put_lost_versions(const struct driver *driver, const struct driver_rebuild *rebuild, struct node_time time,
	struct engine_batch *batch)
{
	const uint64_t survived = driver_version_max(driver);
	const uint64_t highest = rebuild->version > survived ? rebuild->version : survived;
	const bool creates = driver_any_lock(driver, is_created_entry, driver);
	lost_versions_put(batch, (struct shard_loss){ .survived = survived,
					 .resumed = hlc_next(highest, time.wall_us),
					 .earlier = rebuild->reconciles ? driver_loss(driver).resumed : 0,
					 .entries_held = creates ? driver_txn_counts(driver).oldest : 0 });
}

static void put_state(struct driver *driver, const struct driver_rebuild *rebuild, struct engine_batch *batch)
{
	const struct membership alone = { .index = rebuild->base.index,
		.count = 1,
		.map_epoch = rebuild->map_epoch,
		.at = { { .replica = driver_replica_id(driver),
			.node = driver_options(driver)->node,
			.role_new = ROLE_VOTER } } };
	state_put_membership(batch, &alone);
	state_put_version(driver, batch, rebuild->version);
	/* The term history starts afresh, or a survivor with a conflicting log would report a divergence. */
	divergence_delete_terms(batch);
	archive_break(driver, batch, rebuild->base.index);
	if (rebuild->write_epoch != 0)
		state_unfence(
			driver, batch, &(struct command){ .kind = COMMAND_UNFENCE, .map_epoch = rebuild->write_epoch });
	if (rebuild->suspends)
		state_put_fence(batch, &(struct command){ .kind = COMMAND_FENCE,
					       .operation = CHECK_FENCE_ID,
					       .map_epoch = rebuild->map_epoch,
					       .range = true,
					       .hash_last = UINT64_MAX });
	if (driver_is_meta(driver))
		engine_batch_put(batch, ENGINE_SPACE_KEYS, bytes_text("map"), rebuild->map);
}

/* Consumers may have seen writes that are now gone. The replica may also have missed the start of a feed, which must
 * not begin here as if it were new. */
static enum status lose_feeds(struct driver *driver, const struct driver_rebuild *rebuild, struct engine_batch *batch)
{
	struct change_record sync = { .batch = batch,
		.entry.version = driver_version_max(driver) + 1,
		.command = { .kind = COMMAND_FEED, .map_epoch = rebuild->map_epoch, .value = rebuild->feeds } };
	const enum status status = rebuild->feeds.size > 0 ? feed_apply(driver, &sync) : STATUS_OK;
	feed_mark_lost(driver, batch, 0, FEED_LOSS_RECOVERY);
	return status;
}

enum status driver_rebuild(struct driver *driver, const struct driver_rebuild *rebuild, struct node_time time)
{
	uint64_t flushed;
	assert(driver_can_rebuild(driver));
	assert(!driver_is_witness(driver));
	struct engine_batch *batch = engine_batch_new();
	if (batch == NULL)
		return STATUS_NO_MEMORY;
	/* Flushes the bulk first, while a full disk is still harmless. */
	enum status status =
		driver_engine_damaged(driver) ? driver_empty_damaged(driver) : driver_flush(driver, UINT64_MAX, time);
	if (status != STATUS_OK) {
		engine_batch_free(batch);
		return status;
	}
	put_lost_versions(driver, rebuild, time, batch);
	put_state(driver, rebuild, batch);
	status = lose_feeds(driver, rebuild, batch);
	if (status == STATUS_OK)
		status = engine_apply(driver_engine(driver), batch, rebuild->base.index, rebuild->base.term);
	engine_batch_free(batch);
	if (status == STATUS_OK)
		status = engine_flush(driver_engine(driver), &flushed);
	if (status == STATUS_OK)
		status = state_load(driver);
	if (status != STATUS_OK) {
		driver_fail(driver, status, "cannot write the state of a recovered group");
		return STATUS_IO;
	}
	driver_restart_log(driver, rebuild->base, time);
	return driver_failed(driver) ? STATUS_IO : STATUS_OK;
}

bool driver_is_suspended(const struct driver *driver)
{
	return driver_fence_of(driver, CHECK_FENCE_ID);
}

uint32_t driver_recovery_stamp(const struct driver *driver)
{
	uint8_t fields[2 * sizeof(uint64_t)];
	struct packer packer;
	pack_init(&packer, fields, sizeof(fields));
	pack_u64(&packer, driver_group_id(driver));
	pack_u64(&packer, group_status(driver_group(driver), 0).term / REBUILD_TERM_JUMP);
	return (uint32_t)(hash64(pack_result(&packer)) % UINT32_MAX);
}

struct shard_loss driver_loss(const struct driver *driver)
{
	return lost_versions_read(driver_engine(driver));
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
	const struct shard_loss loss = driver_loss(driver);

	return version < loss.resumed &&
	       (version > loss.survived || (loss.entries_held != 0 && version >= loss.entries_held));
}
