/* The node's entry points (node.h) and their dispatch. Most end with node_turn(), in which the drivers propose what
 * they have gathered, the replicas are reconciled with the map if that is due, and the services run. Clients' requests
 * wait for the next turn, so that many for one shard are one step of its group. Runs on the event loop. */
#include "server/node/node_internal.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/log.h"
#include "server/node/links.h"
#include "server/node/map_feed.h"
#include "server/node/residency.h"
#include "server/node/map_gate.h"
#include "server/node/outside.h"
#include "server/node/reply.h"
#include "server/node/verbs.h"

/* --- maps -----------------------------------------------------------------------------------------------------------
 */

const struct cluster_map *node_map_in_force(const struct node *node)
{
	if (node->map_gate != NULL && node->map_gate->active) /* Damage is reported before the gate opens. */
		return node->map_gate->verified;
	return node->bootstrap ? node->bootstrap_map : node->map;
}

const struct cluster_map *node_directory(const struct node *node)
{
	return node->directory ? node->directory_map : node_map_in_force(node);
}

void node_stranger(struct node *node, struct node_time time)
{
	if (node->running && node->stranger_ns == 0)
		node->stranger_ns = time.now_ns;
}

const struct cluster_map *node_map(const struct node *node)
{
	return node_map_in_force(node);
}

struct bytes node_map_bytes(struct node *node)
{
	return map_feed_full(node->map_feed, node_map_in_force(node));
}

void node_map_noticed(struct node *node)
{
	const struct cluster_map *map;

	if (node->bootstrap && node->map->epoch >= node->bootstrap_map->epoch)
		node->bootstrap = false;
	(void)map_gate_update(node); /* It reports a rejection itself. */
	map = node_map_in_force(node);
	if (node->directory && map->epoch >= node->directory_map->epoch)
		node->directory = false;
	if (map->epoch == node->map_epoch_seen)
		return;
	node->map_epoch_seen = map->epoch;
	node->stranger_ns = 0; /* who is still none knocks again */
	node->reconcile_wanted = true;
	/* Who was away for long may have missed a switch that the map does not tell any more. */
	if (map_switches(map) != node->switches || !map_operations_since(map, node->operation_seen)) {
		node->switches = map_switches(map);
		node->switched_ns = node->time.now_ns;
		node->switched_epoch = map->epoch;
	}
	if (map->operation_count > 0)
		node->operation_seen = map->operations[map->operation_count - 1].id;
	if (!map_site(map, &node->options.place, &node->site)) {
		memset(&node->site, 0, sizeof(node->site));
		node->site.place = node->options.place;
	}
	for (size_t i = 0; i < node->table_size; i++) {
		struct hosted *hosted = node->table[i];
		const struct map_shard *shard = hosted == NULL ? NULL : map_shard_find(map, hosted->group);

		if (shard != NULL)
			hosted->policy = shard->policy;
		if (shard != NULL && hosted->key_policy == 0)
			hosted_protect(node, hosted, shard->policy);
	}
	services_map_changed(node);
	node->io.map_changed(node->io.arg, map);
}

/* --- the turn -------------------------------------------------------------------------------------------------------
 */

/* A diverged replica may hold the only copy of acknowledged writes. */
static bool may_delete(const struct node *node, const struct hosted *hosted)
{
	return !hosted->closing && (!driver_diverged(hosted->driver) || node->options.accept_data_loss);
}

static void sweep_doomed(struct node *node)
{
	for (size_t i = 0; i < node->table_size && replica_batch_takes_removal(node);) {
		struct hosted *hosted = node->table[i];

		/* A leader that was voted out hands over first: it leads no more within an election time. Where the
		 * whole shard is gone there is nobody to hand over to. */
		if (hosted != NULL && hosted->doomed && hosted->reading == 0 && hosted != node->meta &&
			may_delete(node, hosted) && (hosted->gone || !driver_leads(hosted->driver)))
			node_unhost(node, hosted); /* another may have moved into slot i */
		else
			i++;
	}
}

/* All memtables together are above their budget, and one that is not written now is the largest. */
static void flushes_wanted(struct node *node)
{
	if (!engine_shared_flush_wanted(node->engines))
		return;
	for (size_t i = 0; i < node->table_size; i++)
		if (node->table[i] != NULL)
			node_touch(node, node->table[i]);
}

/* How many entries it applied. A replica that wants another turn (it has much to apply, after a start) gets that one
 * when the loop has looked at messages and clocks, not after each message: peers would take the node for dead
 * meanwhile. */
static uint64_t turn_of(struct node *node, struct hosted *hosted)
{
	uint64_t applied = driver_applied(hosted->driver);

	if (hosted->queued)
		list_remove(&hosted->turns);
	hosted->queued = false;
	driver_turn(hosted->driver, node->time);
	services_replica_turned(node, hosted);
	node_touch(node, hosted);
	if (driver_applied(hosted->driver) != applied)
		services_notify_replica(node, hosted, REPLICA_APPLIED);
	if (hosted->queued) {
		list_remove(&hosted->turns);
		list_push_back(&node->later, &hosted->turns);
	}
	flushes_wanted(node);
	return driver_applied(hosted->driver) - applied;
}

static uint64_t turn_take(struct node *node, struct list *turns)
{
	return turn_of(node, LIST_ENTRY(list_first(turns), struct hosted, turns));
}

/* Rounds of reads begin in a turn, and a leader answers its own by its lease: by a clock read after they were asked,
 * whenever the caller read its own. The turn is an event's end: nothing goes on with the older time. */
static void clock_look(struct node *node)
{
	uint64_t now_ns = node->io.now(node->io.arg);

	if (now_ns > node->time.now_ns)
		node->time.now_ns = now_ns;
}

void node_turn_replica(struct node *node, struct hosted *hosted)
{
	clock_look(node);
	(void)turn_of(node, hosted);
}

enum { LATER_ENTRIES = 2048, TURNS_NS = 5000000 };

/* After a restart every replica has a full batch to apply per turn, which would add up to a long pause. */
static bool turns_overdue(const struct node *node)
{
	return node->io.now(node->io.arg) > node->time.now_ns + TURNS_NS;
}

static void later_turns(struct node *node)
{
	uint64_t applied = 0;

	clock_look(node);
	for (size_t i = 0; i < node->hosted_count && !list_empty(&node->later) && !node->failed; i++) {
		applied += turn_take(node, &node->later);
		if (applied >= LATER_ENTRIES || turns_overdue(node))
			return;
	}
}

void node_turn(struct node *node)
{
	if (!node->running || node->failed)
		return;
	clock_look(node);
	node->gathered = 0;
	node->turn_due = false;
	for (unsigned round = 0; round < 64; round++) {
		while (!list_empty(&node->turns) && !node->failed) {
			turn_take(node, &node->turns);
			if (!list_empty(&node->turns) && turns_overdue(node))
				while (!list_empty(&node->turns))
					list_push_back(&node->later, list_pop_front(&node->turns));
		}
		node_map_noticed(node);
		if (!node->reconcile_wanted && node->reconcile_ns > node->time.now_ns)
			break;
		replica_batch_settle(node);
		services_notify(node, NODE_RECONCILE);
		sweep_doomed(node);
		node->reconcile_wanted = false;
		if (node->reconcile_ns <= node->time.now_ns)
			node->reconcile_ns = node->time.now_ns + (uint64_t)RECONCILE_PERIOD_MS * 1000000;
		replica_batch_start(node);
		if (list_empty(&node->turns))
			break;
	}
	services_run(node);
	/* What the mover's own effects changed is looked at in its next period. */
	if (node->reconcile_wanted) {
		uint64_t soon = node->time.now_ns + (uint64_t)RECONCILE_PERIOD_MS * 1000000;

		node->reconcile_wanted = false;
		if (node->reconcile_ns > soon)
			node->reconcile_ns = soon;
	}
}

static void peer_changed(struct node *node, uint64_t peer, enum liveness_change change)
{
	static const char *const words[] = { [LIVENESS_UP] = "up",
		[LIVENESS_DOWN] = "down",
		[LIVENESS_RESTARTED] = "restarted",
		[LIVENESS_DISCONNECTED] = "disconnected",
		[LIVENESS_LENDING] = "lending" };

	log_info("peer", LOG_U("node", peer), LOG_S("change", words[change]));
	node->lease_expired += change == LIVENESS_DOWN;
	for (size_t i = 0; i < node->table_size; i++) {
		struct hosted *hosted = node->table[i];
		const struct membership *membership;

		if (hosted == NULL)
			continue;
		membership = group_membership(driver_group(hosted->driver));
		for (unsigned m = 0; m < membership->count; m++) {
			if (membership->at[m].node == peer) {
				driver_peer(hosted->driver, peer, change, node->time);
				node_touch(node, hosted);
				break;
			}
		}
	}
	node_reconcile_soon(node);
}

void node_peer_changed(struct node *node, uint64_t peer)
{
	peer_changed(node, peer, LIVENESS_UP);
}

static void liveness_carry_out(struct node *node)
{
	/* peer_changed may make a group withdraw support, never send a ping: the list is stable while we walk it. */
	for (uint32_t i = 0; i < node->liveness_out->count; i++) {
		const struct liveness_effect *effect = &node->liveness_out->at[i];

		if (effect->kind != LIVENESS_SEND) {
			peer_changed(node, effect->node, effect->change);
			continue;
		}
		node_send(node, effect->node, &effect->message);
		if (effect->message.kind == MESSAGE_PING)
			services_notify_peer(node, effect->node, PEER_PINGED);
	}
	node->liveness_out->count = 0;
}

/* --- entry points ---------------------------------------------------------------------------------------------------
 */

enum { WALL_MOVED_US = 50000 };

/* Values end by the wall clock, and timers run by ours: when the one has moved against the other they are set anew. */
static void wall_look(struct node *node)
{
	int64_t ahead_us = (int64_t)(node->time.wall_us - node->time.now_ns / 1000);
	int64_t moved_us = ahead_us - node->wall_ahead_us;

	if (moved_us <= WALL_MOVED_US && moved_us >= -WALL_MOVED_US)
		return;
	node->wall_ahead_us = ahead_us;
	for (size_t i = 0; i < node->table_size; i++) {
		if (node->table[i] == NULL)
			continue;
		driver_wall_moved(node->table[i]->driver, node->time);
		node_touch(node, node->table[i]);
	}
}

uint64_t node_cluster_time_us(struct node *node, struct node_time time)
{
	return cluster_clock_read(&node->clock, time.now_ns, time.wall_us);
}

void node_enter(struct node *node, struct node_time time)
{
	assert(time.now_ns >= node->time.now_ns);
	node->time = time;
	node->time.wall_us = node_cluster_time_us(node, time);
	wall_look(node);
}

/* A replica answers for the node the map says it is on: a member cannot speak for another. */
static bool sender_is_member(
	const struct hosted *hosted, uint64_t from_node, uint64_t from_replica, const struct cluster_map *map)
{
	const struct membership *membership = group_membership(driver_group(hosted->driver));
	int at = membership_find(membership, from_replica);
	const struct map_shard *shard;

	if (at >= 0)
		return membership->at[at].node == from_node;
	/* A membership that this replica has not heard of yet: then the map must know the sender. */
	if (hosted->group == META_GROUP) {
		const struct map_node *there = map_node_find(map, from_node);

		return there == NULL || there->meta_replica == from_replica;
	}
	shard = map_shard_find(map, hosted->group);
	if (shard == NULL)
		return false;
	for (unsigned i = 0; i < shard->replica_count; i++) {
		if (shard->replicas[i].replica == from_replica)
			return shard->replicas[i].node == from_node;
	}
	for (unsigned i = 0; i < shard->wanted_count; i++) {
		if (shard->wanted[i].replica == from_replica)
			return shard->wanted[i].node == from_node;
	}
	return false;
}

static void group_received(struct node *node, uint64_t from, const struct message *message)
{
	struct hosted *hosted = node_hosted(node, message->group);

	if (hosted == NULL || (hosted->doomed && !driver_leads(hosted->driver)) ||
		message->to != driver_replica_id(hosted->driver) ||
		!sender_is_member(hosted, from, message->from, node_map_in_force(node))) {
		node->dropped++;
		return;
	}
	if (!residency_receive(node, hosted, from, message) || services_drop(node, INBOUND, hosted, from, message))
		return;
	if (message->kind == MESSAGE_FORWARD)
		driver_received_forward(
			hosted->driver, from, message, residency_pauses_writes(node, hosted), node->time);
	else
		driver_received(hosted->driver, from, message, node->time);
	node_touch(node, hosted);
}

/* The journal has a hard bound. Whether it has room is asked before each write, and speaks of what was proposed. */
enum { GATHERED_MAX = 1 << 20 };

/* A shard's replication traffic leaves the turn to node_gathered(), so that one event-loop iteration applies and
 * proposes one batch per shard. Meta's does not, because the next message may need the map that it commits. */
static bool turn_can_wait(struct node *node, const struct message *message)
{
	const enum message_kind kind = message->kind;

	if (kind == MESSAGE_MARK || kind == MESSAGE_MARK_REPLY)
		return true;
	if (kind != MESSAGE_APPEND && kind != MESSAGE_APPEND_REPLY && kind != MESSAGE_NOTE && kind != MESSAGE_FORWARD)
		return false;
	for (uint32_t i = 0; kind == MESSAGE_FORWARD && i < message->forward.count; i++)
		node->gathered += message->forward.bodies[i].size;
	return message->group != META_GROUP && node->gathered < GATHERED_MAX;
}

static void peer_received(struct node *node, uint64_t from, const struct message *message, struct node_time time)
{
	if (services_intercept(node, from, message))
		return;
	if (map_node_fenced(node_directory(node), from)) { /* declared lost: nothing it says counts */
		if (outside_meta_leader(node) == 0)
			node_stranger(node, time); /* or readmitted, and leads meta: who else would tell us? */
		node->dropped++;
		return;
	}
	if (!map_gate_accepts_stamp(node, message)) {
		node->dropped++;
		return;
	}
	switch (message->kind) {
	case MESSAGE_APPEND:
	case MESSAGE_APPEND_REPLY:
	case MESSAGE_VOTE:
	case MESSAGE_VOTE_REPLY:
	case MESSAGE_TIMEOUT_NOW:
	case MESSAGE_READ_INDEX:
	case MESSAGE_READ_INDEX_REPLY:
	case MESSAGE_SNAPSHOT:
	case MESSAGE_SNAPSHOT_CHUNK:
	case MESSAGE_SNAPSHOT_ACK:
	case MESSAGE_REPAIR:
	case MESSAGE_REPAIR_REPLY:
	case MESSAGE_GRANT:
	case MESSAGE_GRANT_REPLY:
	case MESSAGE_NOTE:
	case MESSAGE_FORWARD:
	case MESSAGE_FORWARD_REPLY:
	case MESSAGE_RECOVER:
	case MESSAGE_RECOVER_REPLY:
		if (node->owner.disk_checked(node, from))
			group_received(node, from, message);
		break;
	case MESSAGE_PING:
	case MESSAGE_PONG:
		outside_heard(node, message->kind == MESSAGE_PING ? message->ping.map_epoch : message->pong.map_epoch);
		liveness_received(node->liveness, from, message, node->time.now_ns, node_map_in_force(node)->epoch,
			node->liveness_out);
		liveness_carry_out(node);
		break;
	case MESSAGE_ADMIN:
		verb_received(node, from, message->admin.verb, message->admin.body);
		break;
	default:
		if (!services_received(node, from, message))
			node->dropped++;
		break;
	}
	if (turn_can_wait(node, message))
		node->turn_due = true;
	else
		node_turn(node);
}

void node_received(struct node *node, uint64_t from, const struct peer_identity *who, const struct message *message,
	struct node_time time)
{
	struct message whole;
	void *memory;

	node_enter(node, time);
	if (!node->running || node->failed || who->role != PEER_NODE)
		return;
	if (message->kind != MESSAGE_FRAGMENT) {
		peer_received(node, from, message, time);
		return;
	}
	if (links_join(node, from, &message->fragment, &whole, &memory))
		peer_received(node, from, &whole, time);
	free(memory);
}

void node_requested(struct node *node, uint64_t connection, const struct peer_identity *who,
	const struct message *message, struct node_time time)
{
	node_enter(node, time);
	if (node->failed)
		return;
	if (message->kind == MESSAGE_ADMIN)
		verb_requested(node, connection, who, message);
	else if (!services_requested(node, connection, who, message))
		gateway_reply(node, connection, message->request, STATUS_INVALID, "the message is not a request");
	if (message->kind == MESSAGE_REQUEST) {
		node->gathered += message->ask.key.size + message->ask.value.size;
		if (node->gathered < GATHERED_MAX)
			return;
	}
	node_turn(node);
}

bool node_has_gathered(const struct node *node)
{
	return (node->turn_due || !list_empty(&node->turns)) && !node->failed;
}

void node_gathered(struct node *node, struct node_time time)
{
	node_enter(node, time);
	node_turn(node);
}

void node_peer_connected(struct node *node, uint64_t peer, struct node_time time)
{
	node_enter(node, time);
	if (!node->running || node->failed)
		return;
	services_notify_peer(node, peer, PEER_CONNECTED);
	peer_changed(node, peer, LIVENESS_UP); /* leaders probe: what was on the old connection may be lost */
	node_turn(node);
}

void node_peer_disconnected(struct node *node, uint64_t peer, struct node_time time)
{
	node_enter(node, time);
	if (!node->running || node->failed)
		return;
	services_notify_peer(node, peer, PEER_DISCONNECTED);
	if (!liveness_note_disconnect(node->liveness, peer))
		return;
	peer_changed(node, peer, LIVENESS_DISCONNECTED);
	node_turn(node);
}

void node_expired(struct node *node, struct node_time time)
{
	node_enter(node, time);
	if (!node->running || node->failed)
		return;
	if (liveness_deadline(node->liveness) <= time.now_ns) {
		liveness_expired(node->liveness, time.now_ns, node_map_in_force(node)->epoch, node->liveness_out);
		liveness_carry_out(node);
	}
	services_expired(node);
	if (node->tick_ns <= time.now_ns) {
		node->tick_ns = time.now_ns + (uint64_t)TICK_MS * 1000000;
		services_tick(node);
	}
	for (unsigned i = 0; i < 4096;
		i++) { /* bounded: a driver whose deadline does not move on is met again next time */
		struct heap_node *first = heap_min(&node->timers);
		struct hosted *hosted;

		if (first == NULL || first->key > time.now_ns)
			break;
		hosted = LIST_ENTRY(first, struct hosted, timer);
		driver_expired(hosted->driver, node->time);
		node_touch(node, hosted);
	}
	services_notify(node, NODE_TIMERS_RAN);
	later_turns(node);
	node_turn(node);
}

uint64_t node_deadline(const struct node *node)
{
	uint64_t deadline = UINT64_MAX;
	const struct heap_node *first;

	if (!node->running || node->failed)
		return UINT64_MAX;
	if (node_has_gathered(node) || !list_empty(&node->later))
		return node->time.now_ns;
	deadline = liveness_deadline(node->liveness);
	first = heap_min(&node->timers);
	if (first != NULL && first->key < deadline)
		deadline = first->key;
	if (node->tick_ns < deadline)
		deadline = node->tick_ns;
	const uint64_t services_ns = services_deadline(node);

	if (services_ns < deadline)
		deadline = services_ns;
	return node->reconcile_ns < deadline ? node->reconcile_ns : deadline;
}

bool node_flush_begin(struct node *node, struct journal_flush **flush)
{
	if (!node->running || node->failed || !journal_flush_begin(node->journal, flush))
		return false;
	services_notify(node, NODE_FLUSH_BEGAN);
	return true;
}

void node_journal_judged(struct node *node)
{
	bool full = journal_full(node->journal);

	if (full && !node->disk_full)
		log_warn("the journal's disk is full", LOG_S("effect", "writes are blocked; reads continue"));
	if (!full && node->disk_full)
		log_info("the journal's disk has free space again");
	node->disk_full = full;
}

void node_flush_end(struct node *node, struct journal_flush *flush, enum status status, struct node_time time)
{
	uint64_t ticket = 0;
	enum status ended = journal_flush_end(node->journal, flush, status, &ticket);

	node_enter(node, time);
	node_journal_judged(node);
	services_notify(node, NODE_FLUSH_ENDED);
	if (ended == STATUS_NO_SPACE) {
		services_notify(node, NODE_FLUSH_HANDLED);
		return;
	}
	if (ended != STATUS_OK) {
		node_fail(node, ended, "the journal could not be synced");
		return;
	}
	services_notify(node, NODE_FLUSH_DURABLE);
	LIST_EACH_SAFE(link, &node->writing)
	{
		struct hosted *hosted = LIST_ENTRY(link, struct hosted, writing);

		driver_durable(hosted->driver, ticket, node->time);
		if (!driver_awaits_durable(hosted->driver))
			list_remove(link);
		node_touch(node, hosted);
	}
	services_notify(node, NODE_FLUSH_HANDLED);
	node_turn(node);
}

/* --- what it is
 * --------------------------------------------------------------------------------------------------------
 */

uint64_t node_id(const struct node *node)
{
	return node->running ? node->identity.node : 0;
}

void node_hello(const struct node *node, struct message *message)
{
	memset(message, 0, sizeof(*message));
	message->kind = MESSAGE_HELLO;
	message->hello.feature_level = node->identity.feature_level;
	message->hello.features = feature_range_own;
	memcpy(message->hello.cluster, node->identity.cluster, 16);
	message->hello.node = node_id(node);
	message->hello.boot = node->boot;
	message->hello.map_epoch = node_map_in_force(node)->epoch;
	message->hello.place = bytes_text(node->options.place.text);
}

enum status node_admits(const struct node *node, const struct peer_identity *who, const char **why)
{
	const struct cluster_map *map = node_directory(node);
	const struct map_region *region;

	if (map->epoch == 0)
		return STATUS_OK; /* only cas.pem speaks yet; nothing but init and join is answered */
	if (who->role == PEER_ADMIN) {
		*why = "this admin certificate was not signed by the cluster's admin CA";
		return map_authority_counts(map, NULL, who->issuer_spki_sha256) ? STATUS_OK : STATUS_DENIED;
	}
	region = map_region_of(map, &who->place);
	if (region == NULL) {
		*why = "no region is registered for this certificate's place";
		return STATUS_DENIED;
	}
	*why = "this certificate was not signed by the CA pinned for its region";
	return map_authority_counts(map, region, who->issuer_spki_sha256) ? STATUS_OK : STATUS_DENIED;
}

enum status node_admits_counted(struct node *node, const struct peer_identity *who, const char **why)
{
	enum status status = node_admits(node, who, why);

	if (status != STATUS_OK)
		node->residency.refused[RESIDENCY_CERTIFICATE]++;
	return status;
}

void node_set_certificate(
	struct node *node, const uint8_t issuer_spki_sha256[32], int64_t ends_s, struct bytes certificate)
{
	struct buffer *copy = certificate.size == 0 ? NULL : buffer_copy(certificate);

	if (copy != NULL) {
		buffer_unref(node->certificate);
		node->certificate = copy;
	}
	memcpy(node->options.issuer_spki_sha256, issuer_spki_sha256, 32);
	node->options.certificate_ends_s = ends_s;
	node->reconcile_wanted = true; /* meta may have to hear of it */
	services_notify(node, NODE_CERTIFICATE_RENEWED);
}

bool node_resign(struct node *node, struct node_time time)
{
	bool leads = false;

	node_enter(node, time);
	if (!node->running || node->failed)
		return true;
	node->resigning = true;
	services_notify(node, NODE_RESIGNING);
	node->reconcile_wanted = true;
	for (size_t i = 0; i < node->table_size; i++) {
		struct hosted *hosted = node->table[i];
		const struct membership *membership;

		if (hosted == NULL || !driver_leads(hosted->driver))
			continue;
		membership = group_membership(driver_group(hosted->driver));
		for (unsigned m = 0; m < membership->count; m++) {
			if (membership->at[m].node != node->identity.node && membership->at[m].role_new == ROLE_VOTER &&
				liveness_alive(node->liveness, membership->at[m].node, time.now_ns))
				leads = true; /* somebody could take it */
		}
		services_notify_replica(node, hosted, REPLICA_RESIGNING);
	}
	node_turn(node);
	if (!leads)
		services_notify(node, NODE_RESIGNED);
	return !leads;
}

void node_check(const struct node *node)
{
	if (!node->running)
		return;
	liveness_check(node->liveness);
	for (size_t i = 0; i < node->table_size; i++) {
		const struct hosted *hosted = node->table[i];

		if (hosted == NULL)
			continue;
		driver_check(hosted->driver);
		if (driver_awaits_durable(hosted->driver))
			assert(list_linked(&hosted->writing));
	}
	for (size_t i = 0; i < node->closed_count; i++) {
		assert(node_hosted(node, node->closed[i].group) == NULL);
		assert(i == 0 || node->closed[i - 1].group < node->closed[i].group);
	}
	if (node->map->epoch != 0)
		meta_check(node->map);
}

const struct group *node_group(const struct node *node, uint64_t group)
{
	const struct hosted *hosted = node_hosted(node, group);

	return hosted == NULL ? NULL : driver_group(hosted->driver);
}
