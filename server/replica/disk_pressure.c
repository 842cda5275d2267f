/* See disk_pressure.h. */
#include "server/replica/disk_pressure.h"

#include <assert.h>

#include "base/log.h"
#include "policy/quorum.h"
#include "server/replica/feature.h"
#include "server/replica/replace.h"
#include "storage/journal/journal_limit.h"
#include "wire/large.h"
#include "wire/txn.h"

/* --- giving up log ------------------------------------------------------------------------------------------ */

/* A follower then needs a snapshot, a move copies its keys again, and a backup's archive reports a gap. */
static void release_retention(struct driver *driver, uint64_t index)
{
	if (driver_log_limit(driver, index) < index)
		log_warn("no longer keeping the log for a replica or backup target",
			LOG_H("group", driver_group_id(driver)),
			LOG_S("why", "the journal has used its share of the disk"));
	HOOKS_RUN(on_log_released, driver, index, true);
}

bool driver_shed_log(struct driver *driver, const struct disk_budget *budget, bool may_flush, struct node_time time)
{
	const struct journal *journal = driver_options(driver)->journal;
	const uint64_t old = journal_last_beyond(journal, driver_group_id(driver), budget->journal_limit);

	if (old == 0 || driver_failed(driver) || !driver_has_started(driver) || driver_engine_damaged(driver) ||
		driver_replacing_engine(driver))
		return false;
	driver_set_time(driver, time);
	const uint64_t flushed = engine_flushed(driver_engine(driver));
	const uint64_t oldest = journal_last_beyond(journal, driver_group_id(driver), budget->retention_limit);
	const uint64_t forced = oldest < flushed ? oldest : flushed, unwanted = driver_log_unwanted(driver, 0);
	uint64_t index = old < unwanted ? old : unwanted;

	assert(oldest <= old);
	if (index < forced) {
		release_retention(driver, forced);
		index = forced;
	}
	driver_log_drop(driver, index, time);
	if (driver_failed(driver) || flushed >= old || flushed == driver_applied(driver))
		return false;
	if (may_flush && !driver_flushing(driver)) {
		driver_flush_soon(driver);
		driver_flush_when_due(driver, time);
	}
	return driver_flushing(driver);
}

/* --- refusing data ------------------------------------------------------------------------------------------ */

/* An erasure needs the small rows that a node writes without a session, and the client's LARGE_ERASURE row, so they do
 * not count. Nor does the COMMIT of a prepared transaction, which holds locks. */
static bool adds_data(const struct command *command)
{
	const uint8_t step = txn_step_kind(command->txn_step);
	struct unpacker parts;
	struct txn_part part;

	if (command_scope(command->kind) != COMMAND_ON_PARTS)
		return command_has_trait(command->kind, COMMAND_STORES);
	if (step != 0 && step != TXN_STEP_PREPARE)
		return false;
	unpack_init(&parts, command->value);
	while (txn_part_next(&parts, &part))
		if ((part.kind == TXN_PUT || part.kind == TXN_ADD) && (command->client != 0 || part.version != 0) &&
			!large_is_erasure(part.key))
			return true;
	return false;
}

static enum disk_level level_of(const struct driver *driver, uint64_t node)
{
	const struct driver_owner *owner = driver_owner(driver);

	return owner->disk_level ? owner->disk_level(owner->arg, node) : DISK_HAS_SPACE;
}

static bool is_alive(const struct driver *driver, uint64_t node)
{
	return node == driver_options(driver)->node ||
	       liveness_alive(driver_options(driver)->liveness, node, driver_now_ns(driver));
}

/* An entry that no quorum can store would block the deletes behind it. Only the leader knows whom it reaches. */
static bool group_is_full(const struct driver *driver)
{
	const struct membership *membership = group_membership(driver_group(driver));
	member_set full = 0, usable = 0;

	for (unsigned i = 0; i < membership->count; i++) {
		const struct member *member = &membership->at[i];

		if (level_of(driver, member->node) == DISK_HAS_SPACE || member_is_witness(member))
			continue;
		if (member->replica == group_status(driver_group(driver), driver_now_ns(driver)).leader)
			return true;
		full |= 1u << i;
	}
	if (full == 0)
		return false;
	for (unsigned i = 0; i < membership->count; i++)
		usable |= (member_set)(!driver_is_raft_leader(driver) || is_alive(driver, membership->at[i].node)) << i;
	return !quorum_commits(membership, usable & ~full);
}

bool driver_lacks_space_for(const struct driver *driver, const struct command *command)
{
	return group_is_full(driver) && adds_data(command);
}

bool driver_refuses_data(struct driver *driver, const struct command *command, struct node_time time)
{
	driver_set_time(driver, time); /* An idle replica's time is that of its last event. */
	return driver_lacks_space_for(driver, command);
}

/* Below level 2, nodes do not tell each other that they are impaired. */
static bool others_can_commit(const struct driver *driver)
{
	const struct membership *membership = group_membership(driver_group(driver));
	member_set healthy = 0;

	for (unsigned i = 0; i < membership->count; i++) {
		const uint64_t node = membership->at[i].node;

		if (node != driver_options(driver)->node && is_alive(driver, node) &&
			!liveness_impaired(driver_options(driver)->liveness, node))
			healthy |= 1u << i;
	}
	return driver_options(driver)->recovery_enabled && membership->count > 0 && quorum_commits(membership, healthy);
}

/* A follower that the quorum needs takes everything, because reads and deletes wait behind it. */
bool driver_lacks_space_for_append(const struct driver *driver, const struct message_append *append)
{
	struct command command;

	if (driver_is_meta(driver) || level_of(driver, driver_options(driver)->node) == DISK_HAS_SPACE ||
		!others_can_commit(driver))
		return false;
	for (uint64_t i = 0; append->first + i <= append->last; i++)
		if (append->entries[i].kind == ENTRY_COMMAND &&
			command_decode(append->bodies[i], &command) == STATUS_OK && adds_data(&command))
			return true;
	return false;
}
