/* server/group_driver.c: see server/group_driver.h. Events go to the group, its effects are carried out in the order
 * given, and what an effect asks for that is itself an event (installed, applied) follows as the next step: group_step
 * is never entered from within an effect, because the effects' memory is shared by all drivers of the thread. */
#include "server/replica/group_driver_internal.h"

#include <assert.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/log.h"
#include "server/replica/new_engine.h"
#include "policy/quorum.h"
#include "server/replica/entry_references.h"

void driver_fail(struct driver *driver, enum status status, const char *what)
{
	assert(status != STATUS_OK);
	if (driver->failed)
		return;
	driver->failed = true;
	driver->owner->fatal(driver->owner->arg, driver, status, what);
}

/* --- who is where ------------------------------------------------------------------------------- */

uint64_t driver_node_of(const struct driver *driver, uint64_t replica)
{
	const struct membership *membership = group_membership(driver->group);
	int at = membership_find(membership, replica);
	if (at >= 0)
		return membership->at[at].node;
	for (unsigned i = 0; i < NODES_KNOWN_MAX; i++)
		if (driver->known[i].replica == replica)
			return driver->known[i].node;
	return 0;
}

/* A sender outside the membership in force (a leader that this learner has not heard of, a replica that is being
 * removed) can be answered, as long as it is one of the last few. False: it is not who it says. */
static bool node_learned(struct driver *driver, uint64_t replica, uint64_t node)
{
	uint64_t known = driver_node_of(driver, replica);
	if (known != 0)
		return known == node;
	driver->known[driver->known_next % NODES_KNOWN_MAX] = (struct replica_at){ replica, node };
	driver->known_next++;
	return true;
}

/* Liveness pairs this node with the nodes of the membership in force. */
void driver_members_watch(struct driver *driver)
{
	const struct driver_owner *owner = driver->owner;
	uint64_t nodes[REPLICAS_MAX];
	unsigned count = 0;
	const struct membership *membership = group_membership(driver->group);
	for (unsigned i = 0; i < membership->count; i++)
		if (membership->at[i].node != driver->options.node)
			nodes[count++] = membership->at[i].node;
	for (unsigned i = 0; i < count; i++) {
		bool watched = false;
		for (unsigned j = 0; j < driver->watched_count; j++)
			watched = watched || driver->watched[j] == nodes[i];
		if (!watched)
			owner->watch(owner->arg, nodes[i], true);
	}
	for (unsigned j = 0; j < driver->watched_count; j++) {
		bool member = false;
		for (unsigned i = 0; i < count; i++)
			member = member || driver->watched[j] == nodes[i];
		if (!member)
			owner->watch(owner->arg, driver->watched[j], false);
	}
	memcpy(driver->watched, nodes, count * sizeof(nodes[0]));
	driver->watched_count = count;
}

static void unwatch_members(struct driver *driver)
{
	for (unsigned i = 0; i < driver->watched_count; i++)
		driver->owner->watch(driver->owner->arg, driver->watched[i], false);
	driver->watched_count = 0;
}

/* --- effects -------------------------------------------------------------------------------------- */

void driver_send(struct driver *driver, uint64_t replica, const struct message *message)
{
	uint64_t node = driver_node_of(driver, replica);
	if (node == 0 || node == driver->options.node)
		return;
	if (entry_references_allowed(driver, message))
		entry_references_send(driver, node, message);
	else
		driver->owner->send(driver->owner->arg, driver, node, message);
}

static void refused(struct driver *driver, const struct group_effect *effect)
{
	switch (effect->refuse.what) {
	case GROUP_READ:
		driver_round_refused(driver, effect->refuse.request, effect->refuse.status, effect->refuse.leader);
		break;
	case GROUP_PROPOSED:
	case GROUP_CHANGE:
	case GROUP_TRANSFER:
		driver->refusal = (struct driver_refusal){ effect->refuse.status, effect->refuse.leader };
		break;
	default:
		break;
	}
}

static void committed(struct driver *driver, uint64_t first, uint64_t last, bool degraded)
{
	assert(first <= last);
	assert(first <= driver->commit + 1);
	if (degraded)
		driver->degraded = last;
	if (last > driver->commit)
		driver->commit = last;
	waiters_reach(&driver->waiters, WRITE_COMMITTED, driver->commit, driver->now_ns);
}

static void carry_out(struct driver *driver, const struct group_effect *effect)
{
	const struct driver_owner *owner = driver->owner;
	switch (effect->kind) {
	case GROUP_OWN_ENTRY:
		driver_log_own_entry(driver, &effect->own.entry, effect->own.membership);
		break;
	case GROUP_WRITE:
		driver_log_write(driver, effect);
		break;
	case GROUP_SEND:
		if (effect->send->kind == MESSAGE_APPEND)
			driver_log_send_append(driver, effect->send);
		else if (effect->send->kind == MESSAGE_VOTE)
			divergence_send_vote(driver, effect->send);
		else
			driver_send(driver, effect->send->to, effect->send);
		break;
	case GROUP_COMMIT:
		committed(driver, effect->commit.first, effect->commit.last, effect->commit.degraded);
		break;
	case GROUP_READABLE:
		driver_round_ready(driver, effect->readable.request, effect->readable.index, effect->readable.term);
		break;
	case GROUP_REFUSE:
		refused(driver, effect);
		break;
	case GROUP_SNAPSHOT:
		assert(driver->snapshot_wanted_count < REPLICAS_MAX);
		driver->snapshot_wanted[driver->snapshot_wanted_count++] = effect->snapshot.to;
		break;
	case GROUP_INSTALL:
		driver->install_index = effect->install.index;
		break;
	case GROUP_ROLE:
		if (effect->role.leader == 0 && (driver->leader != 0 || driver->leaderless_ns == 0))
			driver->leaderless_ns = driver->now_ns;
		driver->leads = effect->role.role == GROUP_LEADER;
		driver->leader = effect->role.leader;
		if (!driver->leads)
			HOOKS_RUN(on_source_lost, driver, false);
		else
			driver_refuse_former_proposals(driver);
		driver->spurned = 0;
		driver_forwards_again(driver);
		driver_held_look_again(driver);
		driver_rounds_look_again(driver);
		owner->role_changed(owner->arg, driver);
		break;
	case GROUP_MEMBERSHIP:
		driver_members_watch(driver);
		owner->membership_changed(owner->arg, driver, false);
		break;
	case GROUP_CHANGED:
		if (effect->changed.status == STATUS_OK)
			owner->membership_changed(owner->arg, driver, true);
		break;
	case GROUP_TRUNCATED:
		driver_waiters_lost(driver, effect->truncated.first);
		driver_held_look_again(driver);
		break;
	}
}

static void step_once(struct driver *driver, struct group_event *event, struct node_time time)
{
	assert(!driver->stepping);
	event->now_ns = time.now_ns;
	event->wall_us = time.wall_us;
	driver->now_ns = time.now_ns;
	struct group_effects *effects = driver->options.effects;
	driver->stepping = true;
	group_step(driver->group, event, effects);
	for (uint32_t i = 0; i < effects->count && !driver->failed; i++)
		carry_out(driver, &effects->at[i]);
	driver->stepping = false;
}

void driver_step(struct driver *driver, struct group_event *event, struct node_time time)
{
	step_once(driver, event, time);
	while (!driver->failed && driver->snapshot_wanted_count > 0) {
		uint64_t to = driver->snapshot_wanted[--driver->snapshot_wanted_count];
		HOOKS_RUN(on_snapshot_wanted, driver, to, true, time);
	}
	repair_settle(driver);
	reseed_settle(driver);
	HOOKS_RUN(on_stepped, driver);
	divergence_settle(driver);
}

/* --- events --------------------------------------------------------------------------------------- */

/* Bodies of the membership entries of an append, decoded for the group. False: malformed, from a peer. */
static bool memberships_of(const struct message_append *append, struct membership *memberships, uint32_t *count)
{
	*count = 0;
	for (uint64_t index = append->first; index <= append->last; index++) {
		size_t at = (size_t)(index - append->first);
		if (append->entries[at].kind != ENTRY_MEMBERSHIP)
			continue;
		if (*count == GROUP_MEMBERSHIPS_MAX)
			return false;
		struct unpacker unpacker;
		unpack_init(&unpacker, append->bodies[at]);
		if (membership_decode(&unpacker, &memberships[*count]) != STATUS_OK || !unpack_end(&unpacker))
			return false;
		memberships[*count].index = index;
		++*count;
	}
	return true;
}

/* What a peer says of its entries, checked before anything is believed. */
static bool append_well_formed(const struct message_append *append)
{
	if (append->last < append->first)
		return true;
	if (append->first != append->prev_index + 1 || append->last - append->first >= APPEND_ENTRIES_MAX)
		return false;
	for (uint64_t index = append->first; index <= append->last; index++) {
		const struct entry *entry = &append->entries[index - append->first];
		if (entry->index != index || entry->size != append->bodies[index - append->first].size)
			return false;
	}
	return true;
}

static void group_received(struct driver *driver, const struct message *message, struct node_time time)
{
	struct membership memberships[GROUP_MEMBERSHIPS_MAX];
	struct group_event event = { .kind = GROUP_RECEIVED };
	event.received.message = message;
	event.received.memberships = memberships;
	if (message->kind == MESSAGE_APPEND) {
		if (!append_well_formed(&message->append))
			return;
		if (driver_append_busy(driver, &message->append))
			return; /* as if lost: the leader sends again */
		if (!memberships_of(&message->append, memberships, &event.received.membership_count))
			return;
		driver->incoming = &message->append;
	}
	driver_step(driver, &event, time);
	driver->incoming = NULL;
	if (message->kind == MESSAGE_APPEND && !driver->failed)
		driver_rounds_appended(driver);
	if (message->kind == MESSAGE_APPEND_REPLY && !driver->failed)
		driver_log_tail_trim(
			driver); /* it may have been the last that somebody lacked; an idle replica has no turn */
}

void driver_received(struct driver *driver, uint64_t from_node, const struct message *message, struct node_time time)
{
	if (driver->failed || !driver->started)
		return;
	if (message->group != driver->options.group || message->to != driver->options.replica)
		return;
	if (driver_replacing_engine(driver))
		return; /* The log must not change meanwhile. Senders retransmit. */
	if (message->from == 0 || message->from == message->to || !node_learned(driver, message->from, from_node))
		return;
	driver->now_ns = time.now_ns;
	if (message->kind != MESSAGE_RECOVER_REPLY)
		HOOKS_RUN(on_peer_heard, driver, message->from);
	if (!divergence_admits(driver, message, time))
		return;
	HOOKS_RUN(on_message, driver, message, time);
	switch (message->kind) {
	case MESSAGE_APPEND:
		entry_references_receive(driver, message, time, group_received);
		break;
	case MESSAGE_VOTE:
		reseed_note_candidate(driver, message);
		group_received(driver, message, time);
		break;
	case MESSAGE_APPEND_REPLY:
	case MESSAGE_VOTE_REPLY:
	case MESSAGE_TIMEOUT_NOW:
	case MESSAGE_READ_INDEX:
	case MESSAGE_READ_INDEX_REPLY:
	case MESSAGE_GRANT:
	case MESSAGE_GRANT_REPLY:
	case MESSAGE_NOTE:
		group_received(driver, message, time);
		break;
	case MESSAGE_FORWARD_REPLY:
		driver_forward_refused(driver, message);
		break;
	case MESSAGE_REPAIR:
		driver_repair_asked(driver, message, time);
		break;
	case MESSAGE_REPAIR_REPLY:
		driver_repair_received(driver, message, time);
		break;
	default: /* A feature's, or MESSAGE_SNAPSHOT, which is made here and never received. */
		break;
	}
}

void driver_received_forward(
	struct driver *driver, uint64_t from_node, const struct message *message, bool closed, struct node_time time)
{
	if (driver->failed || !driver->started || message->to != driver->options.replica)
		return;
	if (message->from == 0 || message->from == message->to || driver_node_of(driver, message->from) != from_node)
		return;
	driver->now_ns = time.now_ns;
	driver_forwarded(driver, message, closed);
}

void driver_expired(struct driver *driver, struct node_time time)
{
	if (driver->failed || !driver->started)
		return;
	driver->now_ns = time.now_ns;
	reseed_notice(driver);
	if (group_deadline(driver->group) <= time.now_ns) {
		struct group_event event = { .kind = GROUP_EXPIRED };
		driver_step(driver, &event, time);
	}
	HOOKS_RUN(on_timer, driver, time);
	HOOKS_RUN(on_rearm, driver, time);
}

void driver_wall_moved(struct driver *driver, struct node_time time)
{
	if (!driver->failed && driver->started)
		HOOKS_RUN(on_rearm, driver, time);
}

uint64_t driver_deadline(const struct driver *driver)
{
	if (driver->failed || !driver->started)
		return UINT64_MAX;
	const uint64_t deadlines[] = { group_deadline(driver->group), driver_round_deadline(driver),
		driver_trim_deadline(driver), driver_forward_deadline(driver), driver_patience_ns(driver),
		commit_stall_deadline(driver), divergence_deadline(driver), driver_reseed_deadline(driver),
		driver->repair_deadline_ns };
	uint64_t earliest = HOOKS_LOWEST(timer_deadlines, driver);
	for (size_t i = 0; i < sizeof(deadlines) / sizeof(deadlines[0]); i++)
		earliest = deadlines[i] < earliest ? deadlines[i] : earliest;
	return earliest;
}

void driver_peer(struct driver *driver, uint64_t node, enum liveness_change change, struct node_time time)
{
	if (driver->failed || !driver->started)
		return;
	if (change == LIVENESS_RESTARTED || change == LIVENESS_CLOSED)
		HOOKS_RUN(on_peer_restarted, driver, node);
	HOOKS_RUN(on_peer_heard, driver, 0);
	struct group_event event = { .kind = GROUP_PEER };
	event.peer.node = node;
	event.peer.change = change;
	driver_step(driver, &event, time);
}

void driver_link_ready(struct driver *driver, struct node_time time)
{
	if (!driver->failed && driver->started)
		driver_step(driver, &(struct group_event){ .kind = GROUP_LINK_READY }, time);
}

void driver_durable(struct driver *driver, uint64_t journal_ticket, struct node_time time)
{
	if (driver->failed || !driver->started)
		return;
	uint64_t ticket = driver_log_durable(driver, journal_ticket);
	if (ticket == 0)
		return;
	struct group_event event = { .kind = GROUP_DURABLE };
	event.durable.ticket = ticket;
	driver_step(driver, &event, time);
	if (waiters_count(&driver->waiters) > 0)
		waiters_reach(
			&driver->waiters, WRITE_DURABLE, group_status(driver->group, time.now_ns).durable, time.now_ns);
}

enum status driver_change_membership(struct driver *driver, const struct membership *wanted, struct node_time time)
{
	if (driver->failed)
		return STATUS_CLOSED;
	driver->refusal = (struct driver_refusal){ .status = STATUS_OK };
	struct group_event event = { .kind = GROUP_CHANGE };
	event.change.membership = wanted;
	event.change.request = ++driver->change_request;
	driver_step(driver, &event, time);
	return driver->refusal.status;
}

void driver_transfer(struct driver *driver, uint64_t to_replica, struct node_time time)
{
	if (driver->failed)
		return;
	struct group_event event = { .kind = GROUP_TRANSFER };
	event.transfer.to = to_replica;
	driver_step(driver, &event, time);
}

void driver_state_lost(struct driver *driver, struct node_time time)
{
	struct group_event event = { .kind = GROUP_STATE_LOST };
	driver->options.state_lost = true;
	HOOKS_RUN(on_state_lost, driver);
	if (driver->started && !driver->failed)
		driver_step(driver, &event, time);
}

void driver_snapshot_sent(struct driver *driver, uint64_t replica, uint64_t index, bool ok)
{
	group_snapshot_sent(driver->group, replica, index, ok);
}

bool driver_is_catching_up(const struct driver *driver)
{
	if (driver->leads || driver_is_meta(driver))
		return false;
	return HOOKS_ANY(lags_behind, driver) ||
	       membership_find(group_membership(driver->group), driver->options.replica) < 0;
}

/* --- life ----------------------------------------------------------------------------------------- */

static void driver_free(struct driver *driver)
{
	proposals_deinit(&driver->proposals);
	waiters_deinit(&driver->waiters);
	refusals_deinit(&driver->refusals);
	tokens_deinit(&driver->reads_gathered);
	for (unsigned i = 0; i < GROUP_READS_MAX; i++)
		tokens_deinit(&driver->rounds[i].tokens);
	driver_recovery_drop(driver);
	driver_log_tickets_free(driver);
	tail_deinit(&driver->tail);
	state_forget(driver);
	meta_forget(driver);
	free(driver->hold_slots);
	unapplied_keys_clear(&driver->bulk_keys);
	FEATURES_RUN(free, driver);
	free(driver->missing);
	free(driver->reseed.mapped);
	if (driver->group)
		group_end(driver->group);
	free(driver->group);
	free(driver);
}

static struct driver *driver_new(const struct driver_options *options)
{
	assert(options->replica != 0);
	assert(options->node != 0);
	struct driver *driver = driver_allocate();
	if (!driver)
		return NULL;
	driver->options = *options;
	driver->owner = options->owner;
	driver->options.seed += options->reopened_ns;
	driver->forward_number = options->reopened_ns;
	driver->repair_deadline_ns = UINT64_MAX;
	tail_init(&driver->tail);
	driver->recovered = calloc(1, sizeof(*driver->recovered));
	if (!driver->recovered) {
		free(driver);
		return NULL;
	}
	driver->recovered->first = 1;
	FEATURES_RUN(init, driver);
	return driver;
}

static enum status group_new(struct driver *driver)
{
	struct group_config config = { .group = driver->options.group,
		.replica = driver->options.replica,
		.node = driver->options.node,
		.seed = driver->options.seed,
		.liveness = driver->options.liveness,
		.inflight_max = driver->options.inflight_max,
		.append_entries_max = APPEND_ENTRIES_MAX,
		.append_window = APPEND_WINDOW,
		.slot_bytes = PROPOSE_BYTES_MAX,
		.election_us = driver->options.election_us,
		.retransmit_us = driver->options.retransmit_us,
		.drift_ppm = driver->options.drift_ppm,
		.reopened_ns = driver->options.reopened_ns,
		.links = &driver_links,
		.links_arg = driver };
	void *memory = calloc(1, group_size(&config));
	if (!memory)
		return STATUS_NO_MEMORY;
	driver->group = group_init(memory, &config);
	assert((void *)driver->group == memory);
	return STATUS_OK;
}

static enum status put_first_rows(struct driver *driver, const struct membership *membership, struct new_engine *files)
{
	files->rows = engine_batch_new();
	files->label = label_with_membership(driver, membership ? membership : &driver->membership);
	if (!files->rows || !files->label)
		return STATUS_NO_MEMORY;
	state_put_birth(driver, files->rows);
	state_put_secret(driver, files->rows);
	state_put_mark(driver, files->rows);
	if (membership)
		state_put_membership(files->rows, membership);
	return STATUS_OK;
}

enum status new_engine_prepare(
	const struct driver_options *options, const struct membership *membership, struct new_engine *files)
{
	assert(options->group != 0);
	assert(options->journal);
	if (membership)
		assert(membership->index == 0);
	*files = (struct new_engine){ options->engines, options->group, options->replica, .status = STATUS_CANCELLED };
	struct driver *driver = driver_new(options);
	if (!driver)
		return STATUS_NO_MEMORY;
	enum status status = driver_log_clear(driver);
	if (status == STATUS_OK)
		status = put_first_rows(driver, membership, files);
	if (status != STATUS_OK)
		new_engine_discard(files);
	driver_free(driver);
	return status;
}

enum status driver_create_from(
	const struct driver_options *options, struct new_engine *files, struct node_time time, struct driver **out)
{
	*out = NULL;
	struct driver *driver = files->status == STATUS_OK ? driver_new(options) : NULL;
	if (!driver) {
		new_engine_discard(files);
		return files->status == STATUS_OK ? STATUS_NO_MEMORY : files->status;
	}
	driver->engine = files->engine;
	enum status status = state_load(driver);
	if (status == STATUS_OK)
		status = group_new(driver);
	if (status == STATUS_OK)
		label_check(driver);
	if (status == STATUS_OK)
		status = driver_log_born(driver);
	if (status == STATUS_OK)
		status = driver_started(driver, time);
	if (status != STATUS_OK) {
		new_engine_discard(files);
		driver_free(driver);
		return status;
	}
	files->engine = NULL;
	*out = driver;
	return STATUS_OK;
}

enum status driver_create(const struct driver_options *options, const struct membership *membership,
	struct node_time time, struct driver **out)
{
	struct new_engine files;
	*out = NULL;
	const enum status status = new_engine_prepare(options, membership, &files);
	if (status != STATUS_OK)
		return status;
	new_engine_write(&files);
	return driver_create_from(options, &files, time, out);
}

enum status driver_open(const struct driver_options *options, struct driver **out)
{
	*out = NULL;
	struct driver *driver = driver_new(options);
	if (!driver)
		return STATUS_NO_MEMORY;
	enum status status = engine_open(options->engines, options->replica, false, &driver->engine);
	if (status == STATUS_OK)
		status = state_load_birth(driver);
	if (status == STATUS_NOT_FOUND && driver->engine && label_exists(driver))
		status = STATUS_CORRUPT; /* The label is written after the first flush. */
	if (status == STATUS_OK && driver->options.group != META_GROUP)
		driver->options.map = NULL; /* offered before the group was known */
	if (status == STATUS_OK)
		status = state_load(driver);
	if (status == STATUS_OK)
		status = FEATURES_TRY(resume, driver);
	if (status == STATUS_OK)
		label_check(driver);
	else if (status == STATUS_CORRUPT)
		status = reseed_open(driver, false);
	if (status == STATUS_OK)
		status = group_new(driver);
	if (status != STATUS_OK) {
		if (driver->engine)
			engine_close(driver->engine);
		driver_free(driver);
		return status;
	}
	*out = driver;
	return STATUS_OK;
}

void driver_set_journal(struct driver *driver, struct journal *journal)
{
	assert(!driver->started);
	driver->options.journal = journal;
}

static void driver_end(struct driver *driver)
{
	driver_flush_drop(driver);
	driver->dismissing = true;
	driver_queues_end(driver);
	driver->dismissing = false;
	FEATURES_RUN(end, driver);
	unwatch_members(driver);
}

uint64_t driver_stop(struct driver *driver, struct node_time time)
{
	struct group_event event = { .kind = GROUP_CLOSING };
	assert(driver->started);
	if (driver->failed)
		return UINT64_MAX; /* The node is stopping. */
	driver_step(driver, &event, time);
	divergence_store_hint(driver);
	engine_compact_cancel(driver->engine);
	driver->stopped = !driver->failed && !driver_replacing_engine(driver);
	driver->failed = true;
	driver->tickets_begin = driver->tickets_end;
	return group_promise_end_ns(driver->group);
}

void driver_close(struct driver *driver)
{
	driver_end(driver);
	if (driver->stopped) /* Nothing can call it any more. */
		driver->failed = false;
	enum status status = STATUS_OK;
	if (!driver->failed && driver->started)
		status = driver_is_meta(driver) ? meta_checkpoint(driver) : FEATURES_TRY(save, driver);
	uint64_t flushed = 0;
	if (!driver->failed && driver->started && status == STATUS_OK)
		status = engine_flush(driver->engine, &flushed);
	if (status != STATUS_OK)
		log_warn("replica closed without an engine flush; the journal will be replayed",
			LOG_H("group", driver->options.group), LOG_S("status", status_name(status)));
	engine_close(driver->engine);
	driver_free(driver);
}

struct engine *driver_release_engine(struct driver *driver)
{
	driver_end(driver);
	struct engine *engine = driver->engine;
	driver_free(driver);
	return engine;
}

void driver_abandon(struct driver *driver)
{
	engine_close(driver_release_engine(driver));
}

/* --- for tests ------------------------------------------------------------------------------------ */

void driver_check(const struct driver *driver)
{
	if (driver->failed || !driver->started)
		return;
	group_check(driver->group);
	tail_check(&driver->tail);
	struct group_status status = group_status(driver->group, driver->now_ns);
	assert(driver->engine_applied <= driver->applied);
	assert(driver->applied <= driver->commit);
	assert(driver->commit <= status.commit || driver->commit == driver->engine_applied);
	assert(driver->tail.last == status.last);
	assert(driver->leads == (status.role == GROUP_LEADER));
	assert(driver->leader == status.leader);
	for (size_t i = driver->waiters.begin; i < driver->waiters.end; i++)
		assert(driver->waiters.at[i].index > driver->applied);
	for (uint32_t i = 0; i + 1 < driver->missing_count; i++)
		assert(driver->missing[i].index < driver->missing[i + 1].index);
	for (uint32_t i = 0; i + 1 < driver->fence_count; i++)
		assert(driver->fences[i].operation < driver->fences[i + 1].operation);
	if (driver_rows_whole(driver))
		FEATURES_RUN(check, driver);
}

/* Of what replicas at the same index must have alike: keys, fences, sessions; meta's is its map. */
uint64_t driver_digest(const struct driver *driver)
{
	uint64_t digest = hash64(bytes_of(&driver->applied, sizeof(driver->applied)));
	digest = hash64_seeded(bytes_of(&driver->version_max, sizeof(driver->version_max)), digest);
	if (driver_is_meta(driver))
		return digest ^ meta_digest(driver->options.map);
	uint64_t rows = 0;
	if (engine_digest(driver->engine, &rows) != STATUS_OK)
		return 0; /* the engine has failed, and says so at the next apply */
	digest ^= rows;
	digest = hash64_seeded(bytes_of(&driver->move_epoch, sizeof(driver->move_epoch)), digest);
	digest = hash64_seeded(bytes_of(&driver->write_epoch, sizeof(driver->write_epoch)), digest);
	for (uint32_t i = 0; i < driver->fence_count; i++) {
		const struct fence *fence = &driver->fences[i];
		digest = hash64_seeded(bytes_of(&fence->operation, sizeof(fence->operation)), digest);
		digest = hash64_seeded(buffer_bytes(fence->prefix), digest);
		digest = hash64_seeded(bytes_of(&fence->hash_first, sizeof(fence->hash_first)), digest);
		digest = hash64_seeded(bytes_of(&fence->hash_last, sizeof(fence->hash_last)), digest);
	}
	return driver->sessions ? digest ^ session_digest(driver->sessions) : digest;
}
