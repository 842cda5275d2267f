/* Bursts of writes that exceed a policy's window, and large writes over links that are narrow or drop large packets.
 * See docs/internals/flow-control.md. */
#include <stdio.h>
#include <string.h>

#include "base/time_units.h"
#include "client/routing/lanes.h"
#include "server/node/health/fitness.h"
#include "server/node/node_internal.h"
#include "server/replica/txn/intents.h"
#include "tests/sim/mtu_hole.h"
#include "tests/sim/story.h"
#include "wire/command_txn.h"
#include "wire/txn.h"

enum { FIRST_CLIENT = 7000 };				    /* On the network. */
enum sender { FLOODER, FLOODER_AGAIN, BYSTANDER, SENDERS }; /* The first two are connections of one principal. */
enum {
	BURST = 600,
	VALUE_SIZE = 12 << 10, /* A burst is more than three initial windows, and fits in the queue. */
	CALLS_MAX = 4 * BURST,
	SYNC_MS = 100,
	PROMPT_MS = 900, /* A few commits. */
	SHORT_MS = 600,
	LONG_MS = 60000,
};

struct call {
	char key[32];
	uint64_t sent_ns, answered_ns, version;
	enum status status;
};

static struct {
	struct world *world;
	struct world_node *origin;
	unsigned count, open;
	struct call calls[CALLS_MAX];
} play;

/* --- Requests --- */

static bool take_reply(struct world *world, unsigned client, const struct message *reply)
{
	if (client - FIRST_CLIENT >= SENDERS)
		return true;
	struct call *call = &play.calls[reply->request - 1];

	if (call->answered_ns != 0)
		world_fail(world, "the request for %s was answered twice", call->key);
	call->answered_ns = world->now_ns;
	call->status = (enum status)reply->reply.status;
	call->version = reply->reply.version;
	play.open--;
	return false;
}

static const struct map_shard *shard_of(const char *key)
{
	const struct cluster_map *map = node_map(play.origin->node);

	return map_shard_of(map, map_binding_of(map, bytes_text(key))->policy, bytes_text(key));
}

static uint64_t connection_of(enum sender sender)
{
	return FIRST_CLIENT + sender + 1 + ((uint64_t)play.origin->region << 32);
}

/* Hands the request to the origin at once, as a read of its socket does. */
static struct call *send(enum sender sender, const char *key, struct message_request ask)
{
	struct call *call = &play.calls[play.count];
	struct message message = { .kind = MESSAGE_REQUEST, .request = play.count + 1, .ask = ask };
	struct peer_identity who = play.origin->who;

	assert(play.count < CALLS_MAX);
	*call = (struct call){ .sent_ns = play.world->now_ns };
	snprintf(call->key, sizeof(call->key), "%s", key);
	who.role = PEER_CLIENT;
	snprintf(who.name, sizeof(who.name), "%s", sender == BYSTANDER ? "bystander" : "flooder");
	message.ask.map_epoch = node_map(play.origin->node)->epoch;
	message.ask.policy = shard_of(key)->policy;
	message.ask.shard = shard_of(key)->id;
	if (!operation_has_parts(ask.operation))
		message.ask.key = bytes_text(key);
	if (operation_is_write(ask.operation)) {
		message.ask.client = FIRST_CLIENT + play.count / LANE_OPEN_MAX;
		message.ask.sequence = play.count % LANE_OPEN_MAX + 1;
	}
	play.count++;
	play.open++;
	node_requested(play.origin->node, connection_of(sender), &who, &message, node_now(play.origin));
	node_kick(play.origin);
	return call;
}

static struct call *put(enum sender sender, const char *key, size_t size, uint32_t timeout_ms)
{
	static uint8_t value[VALUE_SIZE_MAX];

	return send(sender, key,
		(struct message_request){
			.operation = OPERATION_PUT, .value = bytes_of(value, size), .timeout_ms = timeout_ms });
}

static struct call *send_step(const char *key, uint8_t kind, uint32_t timeout_ms)
{
	const struct txn_step step = { .kind = kind, .id = { 1, 2 }, .start_us = world_wall_us(play.world) };
	uint8_t encoded[TXN_STEP_HEAD_MAX], part[TXN_PART_HEAD_MAX + 32];
	struct packer steps, parts;

	pack_init(&steps, encoded, sizeof(encoded));
	txn_step_encode(&step, &steps);
	pack_init(&parts, part, sizeof(part));
	txn_part_pack(&(struct txn_part){ .kind = TXN_EXPECT, .key = bytes_text(key) }, &parts);
	return send(FLOODER, key,
		(struct message_request){ .operation = OPERATION_TXN,
			.value = pack_result(&parts),
			.txn_step = pack_result(&steps),
			.timeout_ms = timeout_ms });
}

/* With `distinct`, each put has a key of its own. Returns the first of BURST calls. */
static struct call *burst(const char *key, bool distinct, uint32_t timeout_ms)
{
	struct call *first = &play.calls[play.count];
	char own[32];

	for (unsigned i = 0; i < BURST; i++) {
		snprintf(own, sizeof(own), "%s%u", key, i);
		put(FLOODER, distinct ? own : key, VALUE_SIZE, timeout_ms);
	}
	return first;
}

static void await_replies(void)
{
	const uint64_t end_ns = play.world->now_ns + LONG_MS * MS_NS;

	while (play.open > 0 && play.world->now_ns < end_ns && world_step(play.world))
		;
	if (play.open > 0)
		world_fail(play.world, "%u requests got no reply", play.open);
}

/* --- Checks --- */

static uint64_t took_ms(const struct call *call)
{
	return (call->answered_ns - call->sent_ns) / MS_NS;
}

static void expect_prompt(const struct call *call, const char *what)
{
	if (call->answered_ns == 0 || call->status != STATUS_OK || took_ms(call) > PROMPT_MS)
		world_fail(play.world, "%s ended as %s after %llu ms", what, status_name(call->status),
			(unsigned long long)took_ms(call));
}

static unsigned answered_before(const struct call *first, const struct call *other)
{
	unsigned count = 0;

	for (const struct call *call = first; call < first + BURST; call++)
		count += call->answered_ns < other->answered_ns;
	return count;
}

/* Returns how many keys of the burst exist. Exactly those whose puts succeeded must, unless those got no reply. */
static unsigned check_stored(const struct call *first)
{
	const struct message_request get = { .operation = OPERATION_GET, .level = READ_STRONG, .timeout_ms = LONG_MS };
	unsigned stored = 0;

	for (const struct call *call = first; call < first + BURST && play.world->failure[0] == '\0'; call++) {
		const struct call *read = send(BYSTANDER, call->key, get);

		await_replies();
		stored += read->status == STATUS_OK;
		if (call->answered_ns != 0 &&
			read->status != (call->status == STATUS_OK ? STATUS_OK : STATUS_NOT_FOUND))
			world_fail(play.world, "the put of %s ended as %s, and a get as %s", call->key,
				status_name(call->status), status_name(read->status));
	}
	return stored;
}

/* --- Scenarios --- */

static void steady(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->copies = knobs->regions; /* Any node can be the origin. */
	knobs->ordered = knobs->large_memtables = true;
	knobs->wide = knobs->follow = knobs->watched = knobs->local_reads = false;
	knobs->disk_us = 300;
	knobs->disk_stall_us = knobs->job_wait_us = 0;
	knobs->support_us = 1000000;
	knobs->heartbeat_us = 100000;
	knobs->memory_size = UINT64_C(64) << 20;
	knobs->segment_size = UINT64_C(4) << 20;
	knobs->session_clients = 0;
}

static void set_sync_ms(struct world *world, uint64_t ms)
{
	for (unsigned slot = 0; slot < world->node_count; slot++)
		world->nodes[slot].sync_delay_us = ms * 1000;
}

static void begin(struct world *world)
{
	memset(&play, 0, sizeof(play));
	play.world = world;
	play.origin = &world->nodes[0];
	while (!place_within(&play.origin->who.place, "eu"))
		play.origin++;
	world->reply_filter = take_reply;
	story_wait_ms(world, 5000);
	set_sync_ms(world, SYNC_MS);
	world->stats.faults++;
}

static void end(struct world *world)
{
	set_sync_ms(world, 0);
	world->silent_group = 0;
	story_wait_ms(world, 5000);
}

static void play_refusals(struct world *world)
{
	begin(world);
	const struct call *puts = burst("flood/", true, SHORT_MS);
	const struct call *abort = send_step("flood/locked", TXN_STEP_ABORT, 1);
	const struct call *other_policy = put(FLOODER, "eu/flood", 1, 1);
	unsigned refused = 0;

	await_replies();
	expect_prompt(abort, "an abort behind the burst");
	expect_prompt(other_policy, "another policy's put behind the burst");
	for (const struct call *call = puts; call < puts + BURST; call++) {
		refused += call->status == STATUS_BUSY;
		if (call->status != STATUS_OK && (call->status != STATUS_BUSY || took_ms(call) >= SHORT_MS))
			world_fail(world, "the put of %s ended as %s after %llu ms", call->key,
				status_name(call->status), (unsigned long long)took_ms(call));
	}
	if (refused == 0 || refused == BURST)
		world_fail(world, "%u puts were refused: the run does not count", refused);
	end(world);
	check_stored(puts);
}

static void play_turns(struct world *world)
{
	begin(world);
	const struct call *puts = burst("flood/one", false, LONG_MS);
	const struct call *others[] = { put(BYSTANDER, "flood/a", 1, LONG_MS),
		put(FLOODER_AGAIN, "flood/b", 1, LONG_MS) };

	await_replies();
	for (unsigned i = 0; i < BURST; i++)
		if (puts[i].status != STATUS_OK || (i > 0 && puts[i].version <= puts[i - 1].version))
			world_fail(world, "put %u of the burst ended as %s, or out of order", i,
				status_name(puts[i].status));
	for (unsigned i = 0; i < 2; i++) {
		expect_prompt(others[i], "another sender's put");
		if (answered_before(puts, others[i]) > BURST * 3 / 4)
			world_fail(world, "another sender waited for %u puts", answered_before(puts, others[i]));
	}
	end(world);
}

static void play_disconnect(struct world *world)
{
	begin(world);
	const struct call *puts = burst("flood/", true, LONG_MS);

	node_connection_closed(play.origin->node, connection_of(FLOODER));
	play.open = 0;
	end(world);
	const unsigned stored = check_stored(puts);
	if (stored == 0 || stored > BURST / 2)
		world_fail(world, "%u puts of a closed connection were applied", stored);
}

/* If each window of the burst waited for the lock in turn, the last put would take four times LOCK_WAIT_MS. */
static void play_locked_key(struct world *world)
{
	char key[32];

	begin(world);
	const struct call *lock = send_step("flood/locked", TXN_STEP_LOCK, LONG_MS);

	await_replies();
	expect_prompt(lock, "the lock");
	burst("flood/locked", false, LONG_MS);
	for (unsigned i = 0; i == 0 || shard_of(key) != shard_of("flood/locked"); i++)
		snprintf(key, sizeof(key), "flood/%u", i);
	const struct call *unlocked = put(FLOODER, key, 1, LONG_MS);

	await_replies();
	if (unlocked->status != STATUS_OK || took_ms(unlocked) > 2 * LOCK_WAIT_MS)
		world_fail(world, "a put behind those that wait for a lock ended as %s after %llu ms",
			status_name(unlocked->status), (unsigned long long)took_ms(unlocked));
	end(world);
}

static void play_stalled_shard(struct world *world)
{
	char key[32] = "flood/stalled";

	begin(world);
	world->silent_group = shard_of(key)->id;
	const struct call *puts = burst(key, false, LONG_MS);

	for (unsigned i = 0; shard_of(key)->id == world->silent_group; i++)
		snprintf(key, sizeof(key), "flood/%u", i);
	const struct call *healthy = put(FLOODER, key, 1, LONG_MS);

	story_wait_ms(world, PROMPT_MS + 1);
	expect_prompt(healthy, "a put to a healthy shard");
	if (play.open != BURST)
		world_fail(world, "the stalled shard has answered, with %s", status_name(puts->status));
	world->silent_group = 0;
	await_replies();
	end(world);
}

static void begin_at_leader(struct world *world, const char *key)
{
	begin(world);
	set_sync_ms(world, 0);
	const int slot = story_leader_slot_of(world, shard_of(key)->id);

	if (slot < 0)
		world_fail(world, "the shard has no leader");
	else
		play.origin = &world->nodes[slot];
}

/* The origin leads the key's shard, and every link carries 2 Mbit/s. */
static void begin_narrow(struct world *world, const char *key)
{
	begin_at_leader(world, key);
	world->knobs.link_bytes_per_s = 250000;
}

static void end_narrow(struct world *world)
{
	world->knobs.link_bytes_per_s = 0;
	end(world);
}

static void play_slow_entry(struct world *world)
{
	begin_narrow(world, "flood/large");
	const struct call *call = put(FLOODER, "flood/large", 1000000, LONG_MS);

	await_replies();
	if (call->status != STATUS_OK || took_ms(call) < 4000)
		world_fail(world, "a put that takes 4 s to send ended as %s after %llu ms", status_name(call->status),
			(unsigned long long)took_ms(call));
	end_narrow(world);
}

/* Each put takes 2 s to send, so the initial window alone would admit more than fit in the timeout. */
static void play_narrow_link(struct world *world)
{
	enum { PUTS = 12, TIMEOUT_MS = 10000 };
	unsigned stored = 0;

	begin_narrow(world, "flood/large");
	for (unsigned i = 0; i < PUTS; i++) {
		put(FLOODER, "flood/large", 500000, TIMEOUT_MS);
		story_wait_ms(world, 5);
	}
	await_replies();
	for (const struct call *call = play.calls; call < play.calls + PUTS; call++) {
		stored += call->status == STATUS_OK;
		if ((call->status != STATUS_OK && call->status != STATUS_BUSY) || took_ms(call) >= TIMEOUT_MS)
			world_fail(world, "a put ended as %s after %llu ms", status_name(call->status),
				(unsigned long long)took_ms(call));
	}
	if (stored < 3)
		world_fail(world, "only %u puts succeeded", stored);
	end_narrow(world);
}

/* --- Followers that answer pings but take no entries --- */

static void steady_witnessed(struct world_knobs *knobs)
{
	const bool local_reads = knobs->local_reads;

	steady(knobs);
	knobs->witness = true;
	knobs->local_reads = local_reads;
}

/* Drops large packets from the origin to another copy of the key's shard, and returns that copy's node. The put gets
 * stuck on the main connection or on the bulk one, depending on the seed. */
static const struct world_node *stall_follower(struct world *world, const char *key)
{
	const struct map_replica *replica = shard_of(key)->replicas;

	while (replica->node == play.origin->id || replica->role != ROLE_VOTER)
		replica++;
	const struct world_node *follower = world_node_by_id(world, replica->node);

	mtu_hole_open(play.origin, follower);
	put(FLOODER, key, world->seed % 2 == 0 ? 3000 : 300000, LONG_MS);
	story_wait_ms(world, 7000);
	return follower;
}

static void expect_prompt_puts(struct world *world, const char *key)
{
	for (unsigned i = 0; i < 50; i++) {
		const struct call *call = put(BYSTANDER, key, 1, LONG_MS);

		story_wait_ms(world, 100);
		if (call->answered_ns == 0 || call->status != STATUS_OK)
			world_fail(world, "a small put did not succeed within 100 ms");
	}
}

static bool is_degraded(const char *key)
{
	const struct hosted *hosted = node_hosted(play.origin->node, shard_of(key)->id);

	return group_status(driver_group(hosted->driver), play.origin->last_local_ns).degraded;
}

static void play_stalled_copy(struct world *world)
{
	begin_at_leader(world, "eu/large");
	stall_follower(world, "eu/large");
	expect_prompt_puts(world, "eu/large");
	mtu_hole_close();
	story_wait_ms(world, 10000);
	if (is_degraded("eu/large"))
		world_fail(world, "the shard is still degraded 10 s after the path was repaired");
	end(world);
}

static void play_slow_copy(struct world *world)
{
	begin_at_leader(world, "eu/large");
	world->knobs.link_bytes_per_s = 160000;
	const uint64_t degraded = world->stats.degraded;
	const struct call *call = put(FLOODER, "eu/large", 1000000, LONG_MS);

	await_replies();
	if (call->status != STATUS_OK || took_ms(call) < 6000 || world->stats.degraded != degraded)
		world_fail(world, "a put that takes 6 s to reach the second copy ended as %s after %llu ms",
			status_name(call->status), (unsigned long long)took_ms(call));
	end_narrow(world);
}

/* A leader takes no writes while it waits for its successor to catch up. */
static void play_stalled_successor(struct world *world)
{
	begin_at_leader(world, "flood/large");
	story_name_leader(world, shard_of("flood/large")->id, stall_follower(world, "flood/large")->id);
	expect_prompt_puts(world, "flood/large");
	mtu_hole_close();
	end(world);
}

/* --- Leaders whose entries reach no follower --- */

/* Of the origin's replica. */
static struct group_status status_of(const char *key)
{
	return group_status(
		driver_group(node_hosted(play.origin->node, shard_of(key)->id)->driver), play.origin->last_local_ns);
}

/* The origin is the named leader, so a successor would give leadership back if it could. */
static void play_cut_off_leader(struct world *world)
{
	begin_at_leader(world, "eu/large");
	const struct world_node *old_leader = play.origin;

	story_name_leader(world, shard_of("eu/large")->id, old_leader->id);
	mtu_hole_open(old_leader, NULL);
	if (world->seed % 2 == 0)
		mtu_hole_use_tcp_timeout();
	put(FLOODER, "eu/large", 300000, LONG_MS);
	story_wait_ms(world, 25000);
	const int slot = story_leader_slot_of(world, shard_of("eu/large")->id);

	if (slot < 0 || &world->nodes[slot] == old_leader) {
		world_fail(world, "the shard has no new leader after 25 s");
		mtu_hole_close();
		return;
	}
	play.origin = &world->nodes[slot];
	story_wait_ms(world, 20000);
	if (!node_condition_active(old_leader->node, CONDITION_LINK_BROKEN))
		world_fail(world, "the node that has stepped down does not report link_broken");
	const struct call *call = put(BYSTANDER, "eu/large", 300000, LONG_MS);

	story_wait_ms(world, 3000);
	expect_prompt(call, "a large put at the new leader");
	if (story_leader_slot_of(world, shard_of("eu/large")->id) == (int)old_leader->slot)
		world_fail(world, "leadership has returned to the node whose links are broken");
	mtu_hole_close();
	end(world);
}

/* The leader's turn in an election is the first, and its log the longest. The next voter's log is too short to win. */
static void play_distant_cut_off_leader(struct world *world)
{
	enum { ONE_WAY_MS = 80 };

	begin_at_leader(world, "eu/large");
	const uint64_t shard = shard_of("eu/large")->id;
	const struct membership membership =
		*group_membership(driver_group(node_hosted(play.origin->node, shard)->driver));

	play.origin = world_node_by_id(world, membership.at[0].node);
	story_name_leader(world, shard, play.origin->id);
	for (unsigned from = 0; from < WORLD_REGIONS_MAX; from++)
		for (unsigned to = 0; to < WORLD_REGIONS_MAX; to++)
			if (from != to)
				world->delay_ns[from][to] = ONE_WAY_MS * MS_NS;
	story_wait_ms(world, 15000);
	const struct group_status before = status_of("eu/large");

	if (before.role != GROUP_LEADER)
		world_fail(world, "the first member does not lead: the run does not count");
	mtu_hole_open(play.origin, world_node_by_id(world, membership.at[1].node));
	put(FLOODER, "eu/large", 300000, LONG_MS);
	story_wait_ms(world, 2000);
	mtu_hole_open(play.origin, NULL);
	put(FLOODER, "eu/large", 300000, LONG_MS);
	for (unsigned i = 0; i < 400 && status_of("eu/large").term == before.term; i++)
		story_wait_ms(world, 100);
	story_wait_ms(world, 2000);
	const int slot = story_leader_slot_of(world, shard);

	if (slot < 0 || &world->nodes[slot] == play.origin)
		world_fail(world, "no other replica has won the election after the leader stepped down");
	mtu_hole_close();
	end(world);
}

static void expect_leader_stays(struct world *world, uint64_t wait_ms, const char *fault)
{
	const uint64_t term = status_of("eu/large").term;

	put(FLOODER, "eu/large", 1000000, LONG_MS);
	story_wait_ms(world, wait_ms);
	const struct group_status status = status_of("eu/large");

	if (status.role != GROUP_LEADER || status.term != term)
		world_fail(world, "the leader has stepped down because of %s", fault);
	else if (status.commit == status.last)
		world_fail(world, "the put was committed despite %s: the run does not count", fault);
}

/* Slows the disks of at most `count` followers. */
static void hang_followers(struct world *world, unsigned count, uint64_t sync_ms)
{
	const struct map_shard *shard = shard_of("eu/large");

	for (unsigned i = 0; i < shard->replica_count && count > 0; i++) {
		if (shard->replicas[i].node == play.origin->id)
			continue;
		world_node_by_id(world, shard->replicas[i].node)->sync_delay_us = sync_ms * 1000;
		count--;
	}
}

static void play_patient_leader(struct world *world)
{
	enum { FAULT_MS = 25000 };

	begin_at_leader(world, "eu/large");
	story_name_leader(world, shard_of("eu/large")->id, play.origin->id);
	switch (world->seed % 4) {
	case 0:
		world->knobs.link_bytes_per_s = 160000;
		for (unsigned i = 0; i < 6; i++)
			put(FLOODER, "eu/large", 1000000, LONG_MS);
		expect_leader_stays(world, FAULT_MS, "slow links");
		break;
	case 1:
		hang_followers(world, REPLICAS_MAX, FAULT_MS + 1000);
		expect_leader_stays(world, FAULT_MS, "its followers' disks");
		break;
	case 2:
		hang_followers(world, 1, 1000);
		mtu_hole_open(play.origin, NULL);
		expect_leader_stays(world, FAULT_MS, "broken links, although the others are no healthy majority");
		break;
	default:
		mtu_hole_open(play.origin, NULL);
		expect_leader_stays(world, 5000, "one dead connection to each follower");
		mtu_hole_close();
		story_wait_ms(world, 15000);
		if (fitness_impaired(play.origin->node))
			world_fail(world, "the leader has stepped down, although new connections worked");
	}
	mtu_hole_close();
	end_narrow(world);
}

static const struct scenario scenarios[] = {
	{ "overload-refusals", "queued writes are refused in time and without effect, but no abort or other policy is",
		steady, play_refusals },
	{ "overload-turns", "a burst with time to spare succeeds in order, while other senders get their turns", steady,
		play_turns },
	{ "overload-disconnect", "the queued writes of a closed connection are dropped", steady, play_disconnect },
	{ "overload-locked-key", "writes that wait for a lock do not fill the window", steady, play_locked_key },
	{ "overload-stalled-shard", "writes to a shard without a quorum do not hold up the policy's other shards",
		steady, play_stalled_shard },
	{ "overload-slow-entry", "a write is not given up while the links are delivering it", steady, play_slow_entry },
	{ "overload-narrow-link",
		"large writes beyond a narrow link's rate succeed or are refused, within their timeout", steady,
		play_narrow_link },
	{ "stalled-copy", "a witness stands in for a copy that large packets do not reach", steady_witnessed,
		play_stalled_copy },
	{ "slow-copy", "a witness does not stand in for a copy behind a narrow link", steady_witnessed,
		play_slow_copy },
	{ "stalled-successor", "leadership is not offered to a follower that large packets do not reach", steady,
		play_stalled_successor },
	{ "cut-off-leader", "a leader whose large packets reach no follower steps down, and is not chosen again",
		steady, play_cut_off_leader },
	{ "distant-cut-off-leader", "on long links, a leader that has stepped down does not win the next election",
		steady, play_distant_cut_off_leader },
	{ "patient-leader", "a leader stays if links or disks are only slow, or if no healthy majority could take over",
		steady, play_patient_leader },
};
const struct stories stories_overload = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
