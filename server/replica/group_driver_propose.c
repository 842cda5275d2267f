/* server/group_driver_propose.c: the turn of a replica. What arrives in one turn of the node's loop is gathered: the
 * proposals become one GROUP_PROPOSED (up to a bound), the reads one GROUP_READ. What the group has no room for waits
 * for the next turn, so that load makes batches larger, not queues longer without end: above the bounds the answer is
 * BUSY. Every answer is given from driver_turn or from an event, never from within driver_propose and driver_read. */
#include "server/replica/group_driver_internal.h"

#include <assert.h>

#include "replication/cluster_clock.h"
#include "replication/group/hlc.h"
#include "server/replica/disk_pressure.h"
#include "wire/command_keys.h"
#include "wire/copy_check_step.h"

enum {
	ROUNDS_UNPACED = 8,	   /* ReadIndex rounds that may start back to back. */
	ROUNDS_PER_RTT = 16,	   /* Beyond those, so many start per round trip to the leader. */
	ROUNDS_AT_LEVEL_1 = 8,	   /* Of a follower. A leader of the first release has room for no more. */
	UNAPPLIED_SCAN_MAX = 1024, /* Entries that are searched for a read's key; with more, it waits for them all. */
};

/* Tells the owner, or the feature whose own proposal it was. */
void driver_tell(struct driver *driver, uint64_t token, const struct driver_outcome *outcome)
{
	if (token >= TOKEN_FEATURES_MIN)
		HOOKS_RUN(on_decided, driver, token, outcome->status);
	else
		driver->owner->proposed(driver->owner->arg, driver, token, outcome);
}

static void refuse_later(struct driver *driver, uint64_t token, enum status status)
{
	if (refusals_push(&driver->refusals, (struct refusal){ token, status }) != STATUS_OK)
		driver_fail(driver, STATUS_NO_MEMORY, "out of memory while answering a proposal");
}

static void gather(struct driver *driver, struct buffer *body, uint64_t key_hash, uint64_t token, bool leader_only)
{
	struct entry entry = {
		.kind = ENTRY_COMMAND,
		.key_hash = key_hash,
		.size = (uint32_t)body->size,
		.origin = 0, /* its own: the leader needs nobody to tell it */
	};
	struct proposal proposal = { .body = body, .token = token, .leader_only = leader_only };
	if (proposals_push(&driver->proposals, &entry, &proposal) != STATUS_OK) {
		buffer_unref(body);
		refuse_later(driver, token, STATUS_NO_MEMORY);
	}
}

/* OK, or why nothing can be taken now: decided before anything is encoded. */
enum status driver_room_for_proposal(const struct driver *driver)
{
	if (driver->failed)
		return STATUS_CLOSED;
	if (!driver_takes_writes(driver))
		return STATUS_NOT_LEADER;
	if (driver_journal_busy(driver) || engine_full(driver->engine)) /* the leader may have room */
		return driver->leads ? STATUS_BUSY : STATUS_NOT_LEADER;
	if (proposals_count(&driver->proposals) + forwards_count(&driver->forwards) >= driver->options.inflight_max)
		return STATUS_BUSY;
	if (driver_memory(driver) >= driver->options.tail_size_max)
		return STATUS_BUSY;
	return STATUS_OK;
}

struct buffer *driver_encode_command(const struct command *command)
{
	struct packer packer;
	pack_init(&packer, NULL, 0);
	command_encode(command, &packer);
	struct buffer *body = buffer_new(packer.size);
	if (!body)
		return NULL;
	pack_init(&packer, body->data, body->size);
	command_encode(command, &packer);
	assert(!packer.overflow);
	assert(packer.size == body->size);
	return body;
}

void driver_raise_versions(struct driver *driver, uint64_t floor)
{
	if (floor > driver->version_floor)
		driver->version_floor = floor;
}

void driver_raise_for_commit(struct driver *driver, const struct command *command)
{
	if (command->txn_step.size > 0)
		driver_raise_versions(driver, command_row_version(command, 0));
}

uint64_t driver_version_floor(const struct driver *driver)
{
	return driver->version_floor > driver->version_max ? driver->version_floor : driver->version_max;
}

struct bytes driver_queued_body(const struct driver *driver, uint32_t position)
{
	return buffer_bytes(driver->proposals.about[driver->proposals.begin + position].body);
}

enum status driver_requeue(struct driver *driver, const struct entry *entry, const struct proposal *proposal)
{
	return proposals_push(&driver->proposals, entry, proposal);
}

bool driver_propose_first(struct driver *driver, const struct command *command, uint64_t token)
{
	const size_t before = proposals_count(&driver->proposals);
	struct buffer *body = driver_encode_command(command);
	assert(driver->proposing == 0);
	if (body)
		gather(driver, body, 0, token, true);
	else
		refuse_later(driver, token, STATUS_NO_MEMORY);
	if (proposals_count(&driver->proposals) == before)
		return false;
	proposals_last_to_front(&driver->proposals);
	return true;
}

/* Versions never fall, so they stay ahead after a wrong clock was corrected. Backups and moves pass them on to other
 * shards. */
static bool needs_clock(const struct driver *driver, struct node_time time)
{
	const struct driver_owner *owner = driver->owner;
	const uint64_t limit_us = time.wall_us + CLOCK_TOLERANCE_US;

	if (hlc_wall_us(driver_version_floor(driver)) <= limit_us &&
		hlc_wall_us(group_version_max(driver->group)) <= limit_us)
		return false;
	return !driver_is_meta(driver) &&
	       (owner->has_feature == NULL || owner->has_feature(owner->arg, FEATURE_LEADER_CLOCK));
}

void driver_propose(
	struct driver *driver, const struct command *command, uint64_t key_hash, uint64_t token, struct node_time time)
{
	driver->now_ns = time.now_ns;
	assert(!driver_is_meta(driver));
	enum status status = driver_room_for_proposal(driver);
	bool forwardable = command_is_write(command->kind) && command->client != 0 && command->guard.version_floor == 0;
	if (status == STATUS_OK && !driver->leads && !forwardable)
		status = STATUS_NOT_LEADER;
	if (status == STATUS_OK && forwardable && commit_stall_is_overdue(driver))
		status = driver->leads ? STATUS_QUORUM_UNAVAILABLE : STATUS_NOT_LEADER;
	if (status == STATUS_OK && driver->leads && driver_lacks_space_for(driver, command))
		status = STATUS_BUSY;
	if (status == STATUS_OK && command->kind == COMMAND_FENCE && driver->fence_count >= FENCES_MAX &&
		!driver_fence_of(driver, command->operation))
		status = STATUS_BUSY;
	/* While versions are ahead of the clock, they do not show a transaction's age, so each retry of the fence would
	 * restart the drain. */
	if (status == STATUS_OK && command->kind == COMMAND_FENCE && needs_clock(driver, time) &&
		HOOKS_ANY(fence_is_stuck, driver, command, time.now_ns))
		status = STATUS_LOCKED;
	if (status != STATUS_OK) {
		refuse_later(driver, token, status);
		return;
	}
	struct buffer *body = driver_encode_command(command);
	if (!body) {
		refuse_later(driver, token, STATUS_NO_MEMORY);
		return;
	}
	/* The entry's own version is above those that its keys had, so in any log all later ones are. */
	if (command_has_trait(command->kind, COMMAND_RAISES_VERSIONS) && command->version > driver->version_floor)
		driver->version_floor = command->version;
	if (command->guard.version_floor > driver->version_floor)
		driver->version_floor = command->guard.version_floor;
	driver_raise_for_commit(driver, command);
	if (command->guard.claim.size > 0) /* It writes two keys. */
		key_hash = 0;
	if (!forwardable || !HOOKS_ANY(holds_write, driver, command, body, key_hash, token))
		gather(driver, body, key_hash, token, !forwardable);
}

void driver_propose_change(struct driver *driver, const struct change *change, uint64_t token, struct node_time time)
{
	(void)time;
	assert(driver_is_meta(driver));
	enum status status = driver_room_for_proposal(driver);
	if (status != STATUS_OK) {
		refuse_later(driver, token, status);
		return;
	}
	struct packer count;
	pack_init(&count, NULL, 0);
	change_encode(change, &count);
	struct buffer *body = buffer_new(count.size);
	if (!body) {
		refuse_later(driver, token, STATUS_NO_MEMORY);
		return;
	}
	struct packer packer;
	pack_init(&packer, body->data, body->size);
	change_encode(change, &packer);
	assert(!packer.overflow);
	assert(packer.size == body->size);
	gather(driver, body, 0, token, true);
}

void driver_propose_check(
	struct driver *driver, struct bytes step, uint64_t map_epoch, uint64_t token, struct node_time time)
{
	if (!driver_is_meta(driver)) {
		const struct command command = { .kind = COMMAND_COPY_CHECK, .map_epoch = map_epoch, .value = step };
		driver_propose(driver, &command, 0, token, time);
		return;
	}
	const enum status status = driver_room_for_proposal(driver);
	struct buffer *body = status == STATUS_OK ? buffer_new(1 + step.size) : NULL;
	if (!body) {
		refuse_later(driver, token, status == STATUS_OK ? STATUS_NO_MEMORY : status);
		return;
	}
	body->data[0] = COPY_CHECK_META_TAG;
	memcpy(body->data + 1, step.data, step.size);
	gather(driver, body, 0, token, true);
}

void driver_read(struct driver *driver, uint64_t token, struct node_time time)
{
	driver->now_ns = time.now_ns;
	if (tokens_push(&driver->reads_gathered, token) != STATUS_OK)
		driver_fail(driver, STATUS_NO_MEMORY, "out of memory while queuing a read");
}

/* How many of the gathered proposals go together now. */
static uint32_t proposals_fit(const struct driver *driver, uint64_t room)
{
	const struct proposals *proposals = &driver->proposals;
	uint64_t size = 0;
	uint32_t count = 0;
	for (size_t i = proposals->begin; i < proposals->end; i++) {
		size += proposals->entries[i].size;
		if (count > 0 && size > PROPOSE_BYTES_MAX)
			break;
		if (count == room || count == PROPOSE_ENTRIES_MAX)
			break;
		count++;
	}
	return count;
}

/* By this replica, and it goes no further: it will never be in a log, unless an earlier leader put it there. */
void driver_proposal_refused(
	struct driver *driver, const struct proposal *proposal, enum status status, uint64_t leader)
{
	const struct write_times times = { .ns = { [WRITE_HANDED] = proposal->handed_ns } };
	struct driver_outcome outcome = { .status = status, .leader = leader, .times = &times, .body = proposal->body };
	if (proposal->doubtful)
		outcome.status = STATUS_UNKNOWN_OUTCOME;
	driver_tell(driver, proposal->token, &outcome);
}

/* The first `count` gathered proposals. */
static void proposals_refused(struct driver *driver, uint32_t count, enum status status, uint64_t leader)
{
	for (uint32_t i = 0; i < count; i++) {
		size_t at = driver->proposals.begin + i;
		const struct proposal *proposal = &driver->proposals.about[at];
		uint64_t origin = driver_forward_origin(driver, &driver->proposals.entries[at]);
		if (origin != 0)
			driver_forward_refuse(driver, origin, proposal->token, 1, status, leader);
		else if (driver->proposals.entries[at].origin == 0)
			driver_proposal_refused(driver, proposal, status, leader);
	}
	proposals_pop(&driver->proposals, count);
}

/* Proposals wait through a handover and an election, which the same replica may win. What it decided in its former
 * term must not enter the log now: services start again from the state at the new term's first entry.
 * This refuses the queued proposals. Those parked on a lock are refused when they resume (txn/intents_wait.c). */
void driver_refuse_former_proposals(struct driver *driver)
{
	struct proposals *proposals = &driver->proposals;
	size_t end = proposals->begin;

	assert(driver->proposing == 0);
	for (size_t i = proposals->begin; i < proposals->end; i++) {
		const struct proposal proposal = proposals->about[i];

		if (!proposal.leader_only) {
			proposals->entries[end] = proposals->entries[i];
			proposals->about[end++] = proposal;
			continue;
		}
		refuse_later(driver, proposal.token, proposal.doubtful ? STATUS_UNKNOWN_OUTCOME : STATUS_NOT_LEADER);
		proposals->size -= proposal.body->size;
		buffer_unref(proposal.body);
	}
	proposals->end = end;
}

/* The entries have their index and term, and their bodies are in the tail: from here the waiters hold the tokens. */
static void proposals_accepted(struct driver *driver, uint32_t count)
{
	struct proposals *proposals = &driver->proposals;
	for (uint32_t i = 0; i < count; i++) {
		const struct entry *entry = &proposals->entries[proposals->begin + i];
		const struct proposal *proposal = &proposals->about[proposals->begin + i];
		assert(entry->index > 0);
		assert(tail_find(&driver->tail, entry->index));
		if (entry->origin != 0) {
			if (driver->owner->forwarded)
				driver->owner->forwarded(
					driver->owner->arg, driver, entry->origin, buffer_bytes(proposal->body));
			continue; /* its origin answers */
		}
		struct waiter waiter = { entry->index, entry->term, proposal->token, proposal->doubtful,
			proposal->leader_only,
			.times.ns = { [WRITE_HANDED] = driver->now_ns, [WRITE_LOGGED] = driver->now_ns } };
		if (waiters_push(&driver->waiters, waiter) != STATUS_OK)
			driver_fail(driver, STATUS_NO_MEMORY, "out of memory while tracking a proposal");
	}
	proposals_pop(proposals, count);
}

/* Entries that the group may still be given. What is committed and not yet durable here counts as in flight, so this is
 * never more than the group's own view. */
static uint64_t proposals_room(const struct driver *driver)
{
	assert(driver->tail.last >= driver->commit);
	uint64_t inflight = driver->tail.last - driver->commit;
	return inflight < driver->options.inflight_max ? driver->options.inflight_max - inflight : 0;
}

/* The first gathered ones that are of the same origin as the very first, own or not. */
static uint32_t proposals_alike(const struct driver *driver, uint32_t most)
{
	const struct entry *entries = driver->proposals.entries + driver->proposals.begin;
	uint32_t count = 0;
	while (count < most && entries[count].origin == entries[0].origin)
		count++;
	return count;
}

/* This replica does not lead (any more): its own clients' writes go to who does. False: nothing is left. */
static bool forward_or_refuse(struct driver *driver)
{
	if (driver_awaits_leader(driver))
		return false;
	uint32_t count = proposals_alike(driver, proposals_fit(driver, APPEND_ENTRIES_MAX));
	bool own = driver->proposals.entries[driver->proposals.begin].origin == 0;
	const struct proposal *first = &driver->proposals.about[driver->proposals.begin];
	for (uint32_t i = 1; i < count; i++)
		if (first[i].leader_only != first->leader_only)
			count = i;
	if (own && !first->leader_only && driver_takes_writes(driver))
		driver_forward_some(driver, count);
	else
		proposals_refused(driver, count, STATUS_NOT_LEADER, driver->leader);
	return !driver->failed;
}

/* Writes this leader's clock into the first `count` gathered proposals. An origin could not do that, because it does
 * not know which versions they will get. False: out of memory. */
static bool add_clock(struct proposals *proposals, uint32_t count, struct node_time time)
{
	for (size_t i = proposals->begin; i < proposals->begin + count; i++) {
		struct proposal *proposal = &proposals->about[i];
		struct command command;

		if (command_decode(buffer_bytes(proposal->body), &command) != STATUS_OK ||
			!command_takes_clock(command.kind))
			continue;
		command.clock_us = time.wall_us;
		struct buffer *body = driver_encode_command(&command);
		if (body == NULL)
			return false;
		proposals->size = proposals->size - proposal->body->size + body->size;
		proposals->entries[i].size = (uint32_t)body->size;
		buffer_unref(proposal->body);
		proposal->body = body;
		proposal->origin = 0; /* The origin's copy differs now, so it must not be sent a reference. */
	}
	return true;
}

/* False: nothing more can be given to the group now. */
static bool propose_some(struct driver *driver, struct node_time time)
{
	if (!driver->leads)
		return forward_or_refuse(driver);
	if (driver->reseed.running) { /* until somebody else leads */
		proposals_refused(driver, (uint32_t)proposals_count(&driver->proposals), STATUS_BUSY, 0);
		return false;
	}
	if (HOOKS_ANY(holds_proposals, driver, time))
		return false;
	uint64_t room = proposals_room(driver);
	uint32_t count = driver_awaits_leader(driver) ? 0 : proposals_fit(driver, room);
	if (count == 0)
		return false;
	/* Writes that waited, for a lock or a leader, were admitted long ago and may all arrive here at once. */
	if (driver_journal_overloaded(driver)) {
		proposals_refused(driver, count, STATUS_BUSY, driver->leader);
		return true;
	}
	const size_t gathered = proposals_count(&driver->proposals);
	if (driver->owner->proposing && !driver->owner->proposing(driver->owner->arg, driver)) {
		proposals_refused(driver, count, STATUS_BUSY, driver->leader);
		return true;
	}
	const uint32_t added = (uint32_t)(proposals_count(&driver->proposals) - gathered);
	if (added > 0)
		count = added;
	enum status refusal = STATUS_OK;
	HOOKS_EACH(i, screens_proposals)
	{
		if (count > 0)
			count = screens_proposals[i](driver, count, time, &refusal);
	}
	if (refusal != STATUS_OK)
		proposals_refused(driver, 1, refusal, 0);
	if (count == 0)
		return refusal != STATUS_OK;
	if (needs_clock(driver, time) && !add_clock(&driver->proposals, count, time)) {
		driver_fail(driver, STATUS_NO_MEMORY, "out of memory while proposing a write");
		return false;
	}
	struct group_event event = { .kind = GROUP_PROPOSED };
	event.proposed.entries = driver->proposals.entries + driver->proposals.begin;
	event.proposed.count = count;
	event.proposed.version_floor = driver_version_floor(driver);
	driver->proposing = count;
	driver->proposed_taken = 0;
	driver->refusal = (struct driver_refusal){ .status = STATUS_OK };
	driver_step(driver, &event, time);
	driver->proposing = 0;
	if (driver->failed)
		return false;
	if (driver->refusal.status == STATUS_OK)
		proposals_accepted(driver, count);
	else /* If only the owner's command were refused, it would be added again without end. */
		proposals_refused(driver, count + added, driver->refusal.status, driver->refusal.leader);
	return true;
}

/* Position of a free round; GROUP_READS_MAX: all are out. */
static unsigned round_free(const struct driver *driver)
{
	unsigned i = 0;
	while (i < GROUP_READS_MAX && driver->rounds[i].request != 0)
		i++;
	return i;
}

/* When the next round may start; UINT64_MAX: none is wanted, or all are out. Rounds are spread over the round trip,
 * because a burst that used them all would make the next read wait for a whole one. */
static uint64_t round_due_ns(const struct driver *driver)
{
	unsigned out = 0;
	uint64_t latest_ns = 0;
	if (driver->reads_gathered.count == 0 && !driver->refresh_due)
		return UINT64_MAX;
	for (unsigned i = 0; i < GROUP_READS_MAX; i++) {
		out += driver->rounds[i].request != 0;
		if (driver->rounds[i].asked_ns > latest_ns)
			latest_ns = driver->rounds[i].asked_ns;
	}
	if (out >= (driver->options.recovery_enabled || driver->leads ? GROUP_READS_MAX : ROUNDS_AT_LEVEL_1))
		return UINT64_MAX;
	const uint64_t leader = out < ROUNDS_UNPACED || driver->leads ? 0 : driver_leader_node(driver);
	if (leader == 0)
		return 0;
	return latest_ns + (uint64_t)liveness_rtt_us(driver->options.liveness, leader) * 1000 / ROUNDS_PER_RTT;
}

uint64_t driver_round_deadline(const struct driver *driver)
{
	const uint64_t due_ns = round_due_ns(driver);
	return due_ns > driver->now_ns ? due_ns : UINT64_MAX; /* Once it is due, driver_needs_turn says so. */
}

/* The reads of a turn share a round; while all rounds are out, the next one gathers. */
static void read_some(struct driver *driver, struct node_time time)
{
	unsigned at = round_free(driver);
	if (driver->reseed.running || driver_is_catching_up(driver))
		driver_rounds_refuse(driver);
	if (round_due_ns(driver) > time.now_ns)
		return;
	driver->refresh_due = false;
	struct read_round *round = &driver->rounds[at];
	assert(round->tokens.count == 0);
	round->request = ++driver->read_request;
	round->ready = false;
	round->asked_ns = time.now_ns;
	round->tokens = driver->reads_gathered;
	driver->reads_gathered = (struct tokens){ 0 };
	struct group_event event = { .kind = GROUP_READ };
	event.read.request = round->request;
	driver_step(driver, &event, time);
}

static void round_end(struct driver *driver, struct read_round *round, enum status status, uint64_t leader)
{
	struct tokens tokens = round->tokens;
	if (status == STATUS_OK)
		driver_fresh(driver, round->asked_ns);
	*round = (struct read_round){ 0 };
	for (size_t i = 0; i < tokens.count; i++)
		driver->owner->readable(driver->owner->arg, driver, tokens.at[i], status, leader);
	tokens_deinit(&tokens);
}

/* Whether an unapplied entry up to `index` may write the key. */
static bool may_write_key(const struct driver *driver, uint64_t key_hash, uint64_t index)
{
	for (; index > driver->applied; index--) {
		const struct tail_entry *at = tail_find(&driver->tail, index);
		if (!at || (at->entry.kind == ENTRY_COMMAND &&
				   (at->entry.key_hash == 0 || at->entry.key_hash == key_hash)))
			return true;
	}
	return false;
}

/* A read of one key does not wait for entries that write other keys. That needs the read index to be from the current
 * term, and the log to match the leader's through it. A transaction counts for the keys that it writes, and any other
 * entry without a single key counts for all. The exception is a batch of keys that are moving in: nobody may read those
 * before the closing batch, which does count. */
static void round_serve_unwritten(struct driver *driver, struct read_round *round)
{
	struct tokens ready = { 0 };
	size_t left = 0;
	if (!driver->owner->read_key_hash || !driver_rows_whole(driver) || driver->apply_stalled ||
		round->index - driver->applied > UNAPPLIED_SCAN_MAX)
		return;
	for (size_t i = 0; i < round->tokens.count; i++) {
		const uint64_t token = round->tokens.at[i];
		const uint64_t key_hash = driver->owner->read_key_hash(driver->owner->arg, driver, token);
		/* The second check knows the keys of transactions, but also counts later entries. */
		if (key_hash == 0 ||
			(may_write_key(driver, key_hash, round->index) && !driver_key_settled(driver, key_hash)) ||
			tokens_push(&ready, token) != STATUS_OK)
			round->tokens.at[left++] = token;
	}
	round->tokens.count = left;
	for (size_t i = 0; i < ready.count; i++)
		driver->owner->readable(driver->owner->arg, driver, ready.at[i], STATUS_OK, 0);
	tokens_deinit(&ready);
}

static void round_check_log(struct driver *driver, struct read_round *round)
{
	if (round->unmatched_term == 0 || round->index <= driver->applied)
		return;
	if (!group_matches_leader(driver->group, round->unmatched_term, round->index)) {
		driver->rounds_await_entries = true;
		return;
	}
	round->unmatched_term = 0;
	round_serve_unwritten(driver, round);
}

/* A read index can arrive before its entries, which may take the bulk connection. */
void driver_rounds_appended(struct driver *driver)
{
	if (!driver->rounds_await_entries)
		return;
	driver->rounds_await_entries = false;
	for (unsigned i = 0; i < GROUP_READS_MAX; i++)
		round_check_log(driver, &driver->rounds[i]);
}

void driver_round_ready(struct driver *driver, uint64_t request, uint64_t index, uint64_t term)
{
	for (unsigned i = 0; i < GROUP_READS_MAX; i++) {
		struct read_round *round = &driver->rounds[i];
		if (round->request != request)
			continue;
		round->ready = true;
		round->index = index;
		round->unmatched_term = term;
		if (index <= driver->applied)
			round_end(driver, round, STATUS_OK, 0);
		else
			round_check_log(driver, round);
		return;
	}
}

void driver_round_refused(struct driver *driver, uint64_t request, enum status status, uint64_t leader)
{
	for (unsigned i = 0; i < GROUP_READS_MAX; i++)
		if (driver->rounds[i].request == request)
			round_end(driver, &driver->rounds[i], status, leader);
}

/* Another leader or term: an index that the old one named may never come. */
void driver_rounds_look_again(struct driver *driver)
{
	for (unsigned i = 0; i < GROUP_READS_MAX; i++) {
		struct read_round *round = &driver->rounds[i];
		if (round->request == 0 || !round->ready)
			continue;
		for (size_t n = 0; n < round->tokens.count; n++)
			if (tokens_push(&driver->reads_gathered, round->tokens.at[n]) != STATUS_OK)
				driver_fail(driver, STATUS_NO_MEMORY, "out of memory while queuing a read");
		tokens_deinit(&round->tokens);
		*round = (struct read_round){ 0 };
	}
}

void driver_rounds_applied(struct driver *driver)
{
	for (unsigned i = 0; i < GROUP_READS_MAX; i++) {
		struct read_round *round = &driver->rounds[i];
		if (round->request != 0 && round->ready && round->index <= driver->applied)
			round_end(driver, round, STATUS_OK, 0);
	}
}

/* The state here is not to be read: whoever leads has one; while that is this replica, somebody else soon. */
void driver_rounds_refuse(struct driver *driver)
{
	enum status status = driver->leads ? STATUS_BUSY : STATUS_NOT_LEADER;
	struct tokens tokens = driver->reads_gathered;
	driver->reads_gathered = (struct tokens){ 0 };
	for (unsigned i = 0; i < GROUP_READS_MAX; i++)
		round_end(driver, &driver->rounds[i], status, driver->leader);
	for (size_t i = 0; i < tokens.count; i++)
		driver->owner->readable(driver->owner->arg, driver, tokens.at[i], status, driver->leader);
	tokens_deinit(&tokens);
}

static void refusals_answer(struct driver *driver, uint64_t leader)
{
	struct refusals refusals = driver->refusals;
	driver->refusals = (struct refusals){ 0 };
	for (size_t i = 0; i < refusals.count; i++) {
		struct driver_outcome outcome = { .status = refusals.at[i].status, .leader = leader };
		driver_tell(driver, refusals.at[i].token, &outcome);
	}
	refusals_deinit(&refusals);
}

/* Whether driver_turn would get anything done: a full window or a full set of rounds waits for events, not turns. */
bool driver_needs_turn(const struct driver *driver)
{
	if (driver->failed)
		return false;
	if (driver->refusals.count > 0 || driver_applicable(driver))
		return true;
	if (driver->started && !driver->reseed.running && engine_damaged(driver->engine))
		return true;
	if (driver->started && !pool_job_started(&driver->flush.job) && !driver->reseed.running &&
		driver->flush.retry_ns == 0 && (driver->flush.restore_due || engine_flush_wanted(driver->engine)))
		return true;
	if (round_due_ns(driver) <= driver->now_ns)
		return true;
	if (proposals_count(&driver->proposals) == 0 || driver_awaits_leader(driver))
		return false;
	return !driver->leads || (proposals_room(driver) > 0 && !HOOKS_ANY(proposals_wait, driver));
}

void driver_turn(struct driver *driver, struct node_time time)
{
	if (driver->failed)
		return;
	driver->now_ns = time.now_ns;
	driver_flush_settle(driver, time);
	reseed_notice(driver);
	refusals_answer(driver, driver->leader);
	read_some(driver, time);
	while (!driver->failed && proposals_count(&driver->proposals) > 0)
		if (!propose_some(driver, time))
			break;
	if (!driver->failed)
		driver_apply(driver, time);
	if (!driver->failed)
		driver_log_trim(driver, time);
	HOOKS_RUN(on_rearm, driver, time);
	commit_stall_update(driver);
}

/* The replica goes away: whoever still waits is told what is known. */
void driver_queues_end(struct driver *driver)
{
	refusals_answer(driver, 0);
	HOOKS_RUN(on_waiters_end, driver);
	proposals_refused(driver, (uint32_t)proposals_count(&driver->proposals), STATUS_NOT_LEADER, 0);
	driver_forwards_lost(driver);
	driver_waiters_lost(driver, 0);
	driver_read_end(driver);
	for (unsigned i = 0; i < GROUP_READS_MAX; i++)
		round_end(driver, &driver->rounds[i], STATUS_NOT_LEADER, 0);
	struct tokens tokens = driver->reads_gathered;
	driver->reads_gathered = (struct tokens){ 0 };
	for (size_t i = 0; i < tokens.count; i++)
		driver->owner->readable(driver->owner->arg, driver, tokens.at[i], STATUS_NOT_LEADER, 0);
	tokens_deinit(&tokens);
}

/* Entries from `first` on are no longer this replica's to tell: they may have been replaced, or applied unseen. */
void driver_waiters_lost(struct driver *driver, uint64_t first)
{
	struct driver_outcome outcome = { .status = STATUS_UNKNOWN_OUTCOME };
	for (struct waiter *last; (last = waiters_last(&driver->waiters)) && last->index >= first;) {
		uint64_t token = last->token;
		const struct write_times times = last->times;
		outcome.index = last->index;
		outcome.times = &times;
		waiters_pop_last(&driver->waiters);
		driver_tell(driver, token, &outcome);
	}
}
