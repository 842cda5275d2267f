/* Runs every shard's Raft group and every node's liveness protocol in virtual time, stops one node, and measures how
 * long its shards have no leader. Messages have a fixed delay and are never lost. Disks and CPUs take no time. */
#include "tests/scale/scale.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/heap.h"
#include "replication/group/group.h"

enum { COPIES = 3, LOG_ENTRIES = 8, SETTLE_SECONDS = 4, WAIT_SECONDS = 30 };
enum { LEASE_US = 1000000, HEARTBEAT_US = 100000, DRIFT_PPM = 10000 }; /* The server's defaults. */
#define DELAY_NS (40 * MS_NS)					       /* One way. */
#define STEP_NS	 MS_NS

struct replica {
	struct heap_node timer; /* First member: the heap returns a pointer to it. */
	struct group *group;
	struct entry log[LOG_ENTRIES]; /* Only the leaders' empty entries. */
	uint32_t node;		       /* Position in the map. */
	uint64_t ticket, commit;       /* Still to be reported as durable and as applied, or 0. */
};

struct host {
	struct liveness *liveness;
	struct replica **replicas;
	uint32_t replica_count;
};

struct packet {
	struct packet *next;
	uint64_t due_ns, from_node;
	uint32_t to_node;
	struct replica *to; /* NULL for liveness messages. */
	struct entry entry;
	struct message message;
};

static struct {
	const struct cluster_map *map;
	uint64_t now_ns;
	uint32_t lost; /* Position of the stopped node, or UINT32_MAX. */
	struct host *hosts;
	struct replica *replicas; /* COPIES for each shard, in map order. */
	struct heap timers;
	struct packet *first, *last; /* In flight, in order of arrival. */
	uint64_t group_messages, node_messages;
	struct group_effects effects;
	struct liveness_effects changes;
} sim;

static uint32_t node_position(uint64_t id)
{
	return (uint32_t)(map_node_find(sim.map, id) - sim.map->nodes);
}

static struct replica *first_of_shard(const struct replica *replica)
{
	return &sim.replicas[(replica - sim.replicas) / COPIES * COPIES];
}

static struct packet *send_packet(uint32_t to_node, const struct message *message)
{
	struct packet *packet = allocate(1, sizeof(*packet));
	packet->due_ns = sim.now_ns + DELAY_NS;
	packet->to_node = to_node;
	packet->message = *message;
	*(sim.first ? &sim.last->next : &sim.first) = packet;
	return sim.last = packet;
}

/* Replica ids are 1 to COPIES in every group. An append carries at most one entry. */
static void send_to_replica(const struct replica *from, const struct message *message)
{
	struct replica *to = &first_of_shard(from)[message->to - 1];
	struct packet *packet = send_packet(to->node, message);
	sim.group_messages++;
	packet->to = to;
	if (message->kind != MESSAGE_APPEND)
		return;
	packet->message.append.entries = &packet->entry;
	if (message->append.first <= message->append.last) {
		assert(message->append.first < LOG_ENTRIES);
		packet->entry = from->log[message->append.first];
		packet->message.append.last = message->append.first;
	}
}

static void step_once(struct replica *replica, struct group_event *event)
{
	event->now_ns = sim.now_ns;
	event->wall_us = sim.now_ns / 1000;
	group_step(replica->group, event, &sim.effects);
	for (uint32_t i = 0; i < sim.effects.count; i++) {
		const struct group_effect *effect = &sim.effects.at[i];
		if (effect->kind == GROUP_OWN_ENTRY) {
			assert(effect->own.entry.index < LOG_ENTRIES);
			replica->log[effect->own.entry.index] = effect->own.entry;
		} else if (effect->kind == GROUP_WRITE) {
			if (event->kind == GROUP_RECEIVED && event->received.message->kind == MESSAGE_APPEND &&
				effect->write.first <= effect->write.last)
				replica->log[effect->write.first] = *event->received.message->append.entries;
			replica->ticket = effect->write.ticket;
		} else if (effect->kind == GROUP_COMMIT) {
			replica->commit = effect->commit.last;
		} else if (effect->kind == GROUP_SEND) {
			send_to_replica(replica, effect->send);
		}
	}
}

static void step(struct replica *replica, struct group_event event)
{
	if (heap_node_queued(&replica->timer))
		heap_remove(&sim.timers, &replica->timer);
	if (replica->node == sim.lost)
		return;
	step_once(replica, &event);
	while (replica->ticket != 0 || replica->commit != 0) {
		if (replica->ticket != 0) {
			event = (struct group_event){ .kind = GROUP_DURABLE, .durable.ticket = replica->ticket };
			replica->ticket = 0;
		} else {
			event = (struct group_event){ .kind = GROUP_APPLIED, .applied.index = replica->commit };
			replica->commit = 0;
		}
		step_once(replica, &event);
	}
	const uint64_t deadline = group_deadline(replica->group);
	if (deadline != UINT64_MAX && !heap_insert(&sim.timers, &replica->timer, deadline))
		abort();
}

static bool has_replica_on(const struct replica *first, uint32_t node)
{
	bool found = false;
	for (unsigned i = 0; i < COPIES; i++)
		found |= first[i].node == node;
	return found;
}

static void carry_out_liveness(uint32_t node)
{
	const struct host *host = &sim.hosts[node];
	for (uint32_t i = 0; i < sim.changes.count; i++) {
		const struct liveness_effect *effect = &sim.changes.at[i];
		const uint32_t peer = node_position(effect->node);
		if (effect->kind == LIVENESS_SEND) {
			send_packet(peer, &effect->message)->from_node = sim.map->nodes[node].id;
			sim.node_messages++;
			continue;
		}
		const struct group_event event = { .kind = GROUP_PEER, .peer = { effect->node, effect->change } };
		for (uint32_t j = 0; j < host->replica_count; j++)
			if (has_replica_on(first_of_shard(host->replicas[j]), peer))
				step(host->replicas[j], event);
	}
	sim.changes.count = 0;
}

static void deliver(const struct packet *packet)
{
	if (packet->to) {
		step(packet->to, (struct group_event){ .kind = GROUP_RECEIVED, .received.message = &packet->message });
	} else if (packet->to_node != sim.lost) {
		liveness_received(sim.hosts[packet->to_node].liveness, packet->from_node, &packet->message, sim.now_ns,
			1, &sim.changes);
		carry_out_liveness(packet->to_node);
	}
}

static void advance(void)
{
	sim.now_ns += STEP_NS;
	for (struct packet *packet; (packet = sim.first) && packet->due_ns <= sim.now_ns;) {
		sim.first = packet->next;
		deliver(packet);
		free(packet);
	}
	for (uint32_t node = 0; node < sim.map->node_count; node++) {
		if (node == sim.lost || liveness_deadline(sim.hosts[node].liveness) > sim.now_ns)
			continue;
		liveness_expired(sim.hosts[node].liveness, sim.now_ns, 1, &sim.changes);
		carry_out_liveness(node);
	}
	for (struct heap_node *timer; (timer = heap_min(&sim.timers)) && timer->key <= sim.now_ns;)
		step((struct replica *)timer, (struct group_event){ .kind = GROUP_EXPIRED });
}

static void start_replica(const struct map_shard *shard, struct replica *replica, const struct membership *members)
{
	struct host *host = &sim.hosts[replica->node];
	const struct group_config config = { .group = shard->id,
		.replica = (uint64_t)(replica - first_of_shard(replica)) + 1,
		.node = sim.map->nodes[replica->node].id,
		.seed = (uint64_t)(replica - sim.replicas),
		.liveness = host->liveness,
		.inflight_max = 64,
		.append_entries_max = 64,
		.append_window = 4,
		.election_us = LEASE_US / 4,
		.retransmit_us = LEASE_US / 3,
		.drift_ppm = DRIFT_PPM };

	for (unsigned i = 0; i < COPIES; i++)
		if (members->at[i].node != config.node &&
			!liveness_watch(host->liveness, members->at[i].node, sim.now_ns))
			abort();
	host->replicas[host->replica_count++] = replica;
	replica->group = group_init(allocate(1, group_size(&config)), &config);
	step(replica, (struct group_event){ .kind = GROUP_RESTORED, .restored.membership = *members });
}

static void start(const struct cluster_map *map)
{
	const size_t replica_count = (size_t)COPIES * map->shard_count;

	sim.map = map;
	sim.now_ns = 1000 * SECOND_NS;
	sim.lost = UINT32_MAX;
	sim.hosts = allocate(map->node_count, sizeof(*sim.hosts));
	sim.replicas = allocate(replica_count, sizeof(*sim.replicas));
	heap_init(&sim.timers, allocate(replica_count, sizeof(struct heap_node *)), replica_count);
	for (uint32_t i = 0; i < map->node_count; i++) {
		const struct liveness_config config = { .node = map->nodes[i].id,
			.seed = i + 1,
			.boot = i + 1,
			.started_ns = sim.now_ns,
			.heartbeat_us = HEARTBEAT_US,
			.support_us = LEASE_US,
			.support_max_us = LEASE_US,
			.drift_ppm = DRIFT_PPM,
			.fresh = true };
		sim.hosts[i].liveness = liveness_init(allocate(1, liveness_size()), &config);
		sim.hosts[i].replicas = allocate(map->shard_count, sizeof(struct replica *));
	}
	for (uint32_t i = 0; i < map->shard_count; i++) {
		struct replica *first = &sim.replicas[(size_t)COPIES * i];
		struct membership members;
		if (!placement_birth(map, &map->shards[i], &members) || members.count != COPIES)
			abort();
		for (unsigned j = 0; j < COPIES; j++) {
			members.at[j].replica = j + 1;
			first[j].node = node_position(members.at[j].node);
		}
		for (unsigned j = 0; j < COPIES; j++)
			start_replica(&map->shards[i], &first[j], &members);
	}
}

/* A running replica leads under a lease and has committed an entry of its own term. */
static bool is_available(const struct replica *first)
{
	for (unsigned i = 0; i < COPIES; i++) {
		const struct group_status status = group_status(first[i].group, sim.now_ns);
		if (first[i].node != sim.lost && status.role == GROUP_LEADER && status.lead_until_ns > sim.now_ns &&
			status.commit == status.last)
			return true;
	}
	return false;
}

static uint32_t count_unavailable(void)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < sim.map->shard_count; i++)
		count += !is_available(&sim.replicas[(size_t)COPIES * i]);
	return count;
}

static uint32_t count_unavailable_of(const struct host *host)
{
	uint32_t count = 0;
	for (uint32_t i = 0; i < host->replica_count; i++)
		count += !is_available(first_of_shard(host->replicas[i]));
	return count;
}

static void run_for(uint64_t seconds)
{
	for (const uint64_t end_ns = sim.now_ns + seconds * SECOND_NS; sim.now_ns < end_ns;)
		advance();
}

bool failover_run(const struct cluster_map *map, uint32_t lost)
{
	start(map);
	run_for(SETTLE_SECONDS);
	sim.group_messages = sim.node_messages = 0;
	run_for(1);
	printf("idle\n  messages per second           %" PRIu64 " per node for liveness, %" PRIu64 " in Raft groups\n",
		sim.node_messages / map->node_count, sim.group_messages);
	if (count_unavailable() > 0) {
		printf("%u shards have no leader before the failure\n", count_unavailable());
		return false;
	}

	const struct host *host = &sim.hosts[lost];
	const uint64_t lost_ns = sim.now_ns;
	uint64_t half_ns = 0;
	sim.lost = lost;
	sim.group_messages = 0;
	const uint32_t led = count_unavailable_of(host);
	for (uint32_t left = led; left > 0 && sim.now_ns - lost_ns < WAIT_SECONDS * SECOND_NS;) {
		advance();
		left = count_unavailable_of(host);
		if (half_ns == 0 && 2 * left <= led)
			half_ns = sim.now_ns - lost_ns;
	}
	printf("failover after the loss of a node with %u replicas, %u of them leaders\n", host->replica_count, led);
	printf("  new leader, median and last   %.2f s, %.2f s\n", (double)half_ns / 1e9,
		(double)(sim.now_ns - lost_ns) / 1e9);
	printf("  Raft messages                 %" PRIu64 "\n", sim.group_messages);
	printf("  shards left without a leader  %u\n", count_unavailable());
	return count_unavailable() == 0;
}
