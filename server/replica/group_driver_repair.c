/* server/replica/group_driver_repair.c: entries that the journal acknowledged and the disk lost. Their (index, term)
 * are known, so the log check still holds; their bodies are asked of the leader, or of the members in turn while none
 * is known. What comes back is believed only under the same index and term, by which it is the same entry. Until the
 * last of them is back, or cut off by a leader, the replica does not campaign (the group) and does not apply past the
 * first (the driver). The group hears of a membership among them when it is back. */
#include "server/replica/group_driver_internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/array.h"
#include "base/log.h"
#include "policy/quorum.h"

enum { STUCK_AFTER_TRIES = 2 * REPLICAS_MAX }; /* Each member has been asked by then. */

enum status repair_add(struct driver *driver, uint64_t index, uint64_t term)
{
	if (!ARRAY_MAKE_ROOM(driver->missing, driver->missing_count))
		return STATUS_NO_MEMORY;
	struct missing *missing = driver->missing;
	uint32_t at = driver->missing_count;
	for (; at > 0 && missing[at - 1].index > index; at--)
		missing[at] = missing[at - 1];
	if (at > 0 && missing[at - 1].index == index) { /* reported twice */
		for (; at < driver->missing_count; at++)
			missing[at] = missing[at + 1];
		return STATUS_OK;
	}
	missing[at] = (struct missing){ index, term };
	driver->missing_count++;
	return STATUS_OK;
}

static int compare_missing(const void *index, const void *missing)
{
	return ARRAY_ORDER(*(const uint64_t *)index, ((const struct missing *)missing)->index);
}

static uint32_t missing_find(const struct driver *driver, uint64_t index)
{
	const struct missing *found =
		driver->missing_count == 0
			? NULL
			: bsearch(&index, driver->missing, driver->missing_count, sizeof(*found), compare_missing);
	return found ? (uint32_t)(found - driver->missing) : driver->missing_count;
}

bool repair_awaits(const struct driver *driver, uint64_t index)
{
	return driver->missing_count > 0 && missing_find(driver, index) < driver->missing_count;
}

/* Something at or below the index is missing. */
bool repair_awaits_upto(const struct driver *driver, uint64_t index)
{
	return driver->missing_count > 0 && driver->missing[0].index <= index;
}

bool driver_log_damaged(const struct driver *driver)
{
	return repair_awaits_upto(driver, group_last_position(driver->group).index);
}

bool driver_needs_lost_entries(const struct driver *driver)
{
	return driver->missing_count > 0 && driver->missing[driver->missing_count - 1].index > driver->applied;
}

bool driver_repair_is_stuck(const struct driver *driver)
{
	return driver_needs_lost_entries(driver) && driver->repair_tries >= STUCK_AFTER_TRIES;
}

static void missing_remove(struct driver *driver, uint32_t at, uint32_t count)
{
	assert(at + count <= driver->missing_count);
	driver->missing_count -= count;
	memmove(driver->missing + at, driver->missing + at + count,
		(driver->missing_count - at) * sizeof(*driver->missing));
	driver->apply_stalled = false; /* looked at again */
	if (driver->missing_count > 0)
		return;
	free(driver->missing);
	driver->missing = NULL;
	driver->repair_tries = 0;
	driver->repair_deadline_ns = UINT64_MAX;
}

/* Entries from `from` on are gone from the log; so is what was missing of them. */
void repair_cut(struct driver *driver, uint64_t from)
{
	while (driver->missing_count > 0 && driver->missing[driver->missing_count - 1].index >= from)
		missing_remove(driver, driver->missing_count - 1, 1);
}

/* What is applied, or below the log's start, is not needed any more. */
void repair_release(struct driver *driver, uint64_t upto)
{
	uint32_t count = 0;
	while (count < driver->missing_count && driver->missing[count].index <= upto)
		count++;
	if (count > 0)
		missing_remove(driver, 0, count);
}

/* After anything that may have ended it. Not from within a step. */
void repair_settle(struct driver *driver)
{
	assert(!driver->stepping);
	if (!driver->repairing || driver->missing_count > 0 || driver->failed)
		return;
	driver->repairing = false;
	group_repaired(driver->group);
}

static uint64_t whom_to_ask(struct driver *driver)
{
	uint64_t leader = driver->leader;
	if (leader != 0 && leader != driver->options.replica && driver->repair_tries % 2 == 0)
		return leader;
	const struct membership *membership = group_membership(driver->group);
	for (unsigned i = 0; i < membership->count; i++) {
		const struct member *member = &membership->at[(driver->repair_tries / 2 + i) % membership->count];
		if (member->replica != driver->options.replica && !member_is_witness(member))
			return member->replica;
	}
	return 0;
}

static void bypass_lost_entry(struct driver *driver, uint64_t peer, struct node_time time);

static void ask(struct driver *driver, struct node_time time)
{
	assert(driver->missing_count > 0);
	driver->repair_deadline_ns = time.now_ns + group_retransmit_ns(driver->group);
	uint64_t to = whom_to_ask(driver);
	driver->repair_tries++;
	if (driver->repair_tries == STUCK_AFTER_TRIES && driver_needs_lost_entries(driver))
		log_warn("no peer has sent a log entry that the journal lost; if none can, restart with "
			 "--accept-data-loss",
			LOG_H("group", driver->options.group), LOG_U("index", driver->missing[0].index));
	/* Until the engine has flushed an applied entry, a crash would lose the only copy that is within reach. */
	if (driver->missing[0].index <= driver->applied && (to == 0 || driver->repair_tries > STUCK_AFTER_TRIES))
		bypass_lost_entry(driver, 0, time);
	if (to == 0 || driver->missing_count == 0 || driver->failed)
		return;
	uint32_t last = 0;
	while (last + 1 < driver->missing_count && driver->missing[last + 1].index == driver->missing[last].index + 1 &&
		last + 1 < APPEND_ENTRIES_MAX)
		last++;
	struct message message = { .kind = MESSAGE_REPAIR,
		.group = driver->options.group,
		.from = driver->options.replica,
		.to = to,
		.term = group_status(driver->group, time.now_ns).term };
	message.repair.first = driver->missing[0].index;
	message.repair.last = driver->missing[last].index;
	driver_send(driver, to, &message);
}

void driver_repair_expired(struct driver *driver, struct node_time time)
{
	if (!driver->failed && driver->missing_count > 0 && driver->repair_deadline_ns <= time.now_ns)
		ask(driver, time);
}

void driver_repair_asked(struct driver *driver, const struct message *message, struct node_time time)
{
	const struct message_repair *repair = &message->repair;
	if (repair->first == 0 && repair->last == 0 && driver_may_reseed(driver, message->from))
		driver_reseed_asked(driver, message->from, time);
	if (membership_find(group_membership(driver->group), message->from) < 0)
		return;
	if (repair->first == 0 || repair->last < repair->first || repair->last - repair->first >= APPEND_ENTRIES_MAX)
		return;
	struct message reply = { .kind = MESSAGE_REPAIR_REPLY,
		.group = driver->options.group,
		.from = driver->options.replica,
		.to = message->from,
		.term = group_status(driver->group, driver->now_ns).term };
	reply.repair_reply.first = repair->first;
	reply.repair_reply.last = repair->last;
	driver_log_send_entries(driver, &reply, &reply.repair_reply);
}

/* At the start, the group took a lost entry for a command. */
static enum status restore_membership(struct driver *driver, uint64_t index, struct bytes body)
{
	struct membership membership;
	struct unpacker unpacker;
	unpack_init(&unpacker, body);
	if (membership_decode(&unpacker, &membership) != STATUS_OK || !unpack_end(&unpacker) ||
		!membership_valid(&membership))
		return STATUS_CORRUPT;
	group_membership_repaired(driver->group, &membership, index);
	return STATUS_OK;
}

static enum status take(struct driver *driver, const struct entry *entry, struct bytes body)
{
	uint32_t at = missing_find(driver, entry->index);
	if (at == driver->missing_count || driver->missing[at].term != entry->term || entry->size != body.size)
		return STATUS_OK;
	if (entry->kind == ENTRY_MEMBERSHIP && restore_membership(driver, entry->index, body) != STATUS_OK)
		return STATUS_OK; /* Another peer may have a valid one. */
	enum status status = driver_log_repair(driver, entry, body);
	if (status != STATUS_OK)
		return status;
	driver->repair_tries = 0;
	missing_remove(driver, at, 1);
	return STATUS_OK;
}

bool driver_find_lost_entries(struct driver *driver, struct node_time time)
{
	const uint32_t before = driver->missing_count;
	uint64_t index = driver->trimmed, term;
	while (driver->started && !driver->failed &&
		(index = journal_next_lost(driver->options.journal, driver->options.group, index, &term)) != 0) {
		const struct tail_entry *cached = tail_find(&driver->tail, index);
		if (cached && driver_log_repair(driver, &cached->entry, buffer_bytes(cached->body)) == STATUS_OK)
			continue;
		if (repair_add(driver, index, term != 0 ? term : group_term_of(driver->group, index)) != STATUS_OK)
			driver_fail(driver, STATUS_NO_MEMORY, "out of memory while repairing the log");
	}
	if (driver->missing_count == before)
		return false;
	driver->repair_deadline_ns = time.now_ns;
	return true;
}

/* The peer does not have the first missing entry, usually because it has applied and trimmed it. Waiting cannot help,
 * so the entry is made unnecessary. */
static void bypass_lost_entry(struct driver *driver, uint64_t peer, struct node_time time)
{
	const uint64_t index = driver->missing[0].index;

	if (index <= driver->applied) {
		/* Followers that still need it get a snapshot once it is trimmed here. */
		if (driver->reseed.running || driver_replacing_engine(driver))
			return;
		if (index <= engine_flushed(driver->engine)) {
			HOOKS_RUN(on_log_released, driver, index, false);
			driver_log_trim_to(driver, index, 0, time);
			return;
		}
		driver->flush_due = true;
		driver_flush_when_due(driver, time);
	} else if (driver->leads) {
		driver_transfer(driver, peer, time); /* Only a follower can be sent a snapshot. */
	} else if (peer == driver->leader) {
		struct message request = { .kind = MESSAGE_REPAIR, /* Entry 0 requests a snapshot. */
			.group = driver->options.group,
			.from = driver->options.replica,
			.to = peer,
			.term = group_status(driver->group, time.now_ns).term };
		driver_send(driver, peer, &request);
	}
}

void driver_repair_received(struct driver *driver, const struct message *message, struct node_time time)
{
	const struct message_append *reply = &message->repair_reply;
	uint32_t before = driver->missing_count;
	if (before > 0 && reply->last < reply->first && reply->first == driver->missing[0].index) {
		bypass_lost_entry(driver, message->from, time);
		return;
	}
	for (uint64_t index = reply->first; reply->entries && index <= reply->last && !driver->failed; index++) {
		size_t at = (size_t)(index - reply->first);
		if (at >= APPEND_ENTRIES_MAX || reply->entries[at].index != index)
			return;
		enum status status = take(driver, &reply->entries[at], reply->bodies[at]);
		if (status != STATUS_OK)
			driver_fail(driver, status, "a repaired entry could not be written");
	}
	if (driver->failed)
		return;
	if (driver->missing_count > 0 && driver->missing_count < before)
		ask(driver, time); /* without progress only at the deadline */
	repair_settle(driver);
}
