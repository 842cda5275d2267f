/* Scenarios for erasure on demand. Each round writes a canary, deletes it under a different disturbance, and has the
 * product's receipt loop poll the nodes. A node that confirms must have no byte of the canary in any file, unless it
 * says that a feed keeps it, and once all have confirmed twice no node may have one. */
#define _GNU_SOURCE
#include <stdio.h>
#include <string.h>

#include "base/time_units.h"
#include "policy/erasure/feeds.h"
#include "server/node/node_internal.h"
#include "server/node/placement/moves.h"
#include "tests/sim/disk_model.h"
#include "tests/sim/engine_model.h"
#include "tests/sim/eraser.h"
#include "tests/sim/feed_app.h"
#include "tests/sim/feeds.h"
#include "tests/sim/found.h"
#include "tests/sim/keys.h"
#include "tests/sim/story.h"

#define PREFIX "r/"
enum { CANARY_SIZE = 24, REPEAT_MS = 200, PATIENCE_MS = 60000, HOLD_MS = 2500, SLOW_SYNC_US = 50000 };

enum disturbance {
	CALM,
	FOLLOWER_CUT_OFF,
	POWER_CUT,
	DISTANT_FOLLOWER,
	SLOW_DISKS,
	FORMER_HOLDER,
	REPLICAS_MOVING,
	SHARD_SPLIT,
	REBIND_STALLED,
	REBIND_PURGING,
	WRITTEN_AGAIN,
	DISTURBANCES
};

/* What the polls say about the canary. Without a search, the rules for rewriting files must hold by themselves. */
enum poll_form { POLL_WITH_NAME, POLL_WITH_HASH, POLL_WITHOUT_SEARCH, POLL_FORMS };

static struct {
	uint8_t key[sizeof(PREFIX) - 1 + CANARY_SIZE];
	enum poll_form form;
	struct eraser *eraser;
	uint64_t kept_until_us; /* The latest that a node has stated for a feed; 0 if none has. */
	unsigned checks;
	bool found;
} run;

static struct bytes canary_key(void)
{
	return bytes_of(run.key, sizeof(run.key));
}

/* Half of it is enough, since compression may alter its ends. */
static void search_bytes(struct bytes content)
{
	run.found |=
		content.size > 0 && memmem(content.data, content.size, run.key + sizeof(run.key) - CANARY_SIZE * 3 / 4,
					    CANARY_SIZE / 2) != NULL;
}

static void search_file(void *arg, const char *path, struct bytes content)
{
	(void)arg;
	(void)path;
	search_bytes(content);
}

static void search_row(void *arg, uint64_t id, struct bytes key, struct bytes value)
{
	(void)arg;
	(void)id;
	search_bytes(key);
	search_bytes(value);
}

static bool holds_canary(const struct world_node *node)
{
	run.found = false;
	disk_model_files(node->dir, "", search_file, NULL);
	engine_model_rows(node->dir, search_row, NULL);
	return run.found;
}

static bool notes_kept_name(struct bytes feeds)
{
	struct unpacker entries;
	struct erase_feed feed;
	bool kept = false;

	for (unpack_init(&entries, feeds); erase_feed_next(&entries, &feed);) {
		kept |= feed.kept_until_us != 0;
		if (feed.kept_until_us > run.kept_until_us)
			run.kept_until_us = feed.kept_until_us;
	}
	return kept;
}

static void check_answer(struct world *world, unsigned slot, const struct erase_outcome *outcome)
{
	if (outcome->confirmed && !notes_kept_name(outcome->confirmation.feeds) && holds_canary(&world->nodes[slot]))
		world_fail(world, "node %u confirmed an erasure while the key is in its files", slot);
	run.checks += outcome->confirmed;
}

/* The polls reach even a node that is cut off, which must not confirm. */
static void begin(struct world *world)
{
	memset(&run, 0, sizeof(run));
	run.eraser = eraser_start(world, 0);
	run.eraser->caller->is_everywhere = true;
	run.eraser->answered = check_answer;
}

/* --- keys --- */

static const struct map_shard *home_of(const struct cluster_map *map, struct bytes key)
{
	return map_shard_of(map, map_binding_of(map, key)->policy, key);
}

/* The leader's replica of the key's shard; NULL if there is none, or if it has an older map. */
static struct hosted *leader_of(struct world *world, struct bytes key, struct world_node **node)
{
	const struct cluster_map *map = world_newest_map(world);
	const uint64_t shard = home_of(map, key)->id;
	const int slot = story_leader_slot_of(world, shard);

	if (slot < 0 || node_map(world->nodes[slot].node)->epoch != map->epoch)
		return NULL;
	*node = &world->nodes[slot];
	return node_hosted((*node)->node, shard);
}

static bool has_row(const struct hosted *hosted, struct bytes key)
{
	struct buffer *row = NULL;
	const enum status status = engine_get(driver_engine(hosted->driver), ENGINE_SPACE_KEYS, key, &row);

	buffer_unref(row);
	return status == STATUS_OK;
}

static void propose(struct world_node *node, struct hosted *hosted, uint8_t kind, struct bytes key)
{
	const struct command command = { .kind = kind,
		.map_epoch = node_map(node->node)->epoch,
		.key = key,
		.value = kind == COMMAND_PUT ? key : bytes_of(NULL, 0) };

	driver_propose(hosted->driver, &command, hash64(key), 0, node_now(node));
	node_touch(node->node, hosted);
	node_kick(node);
}

/* Returns when the leader has applied the write. */
static void write_key(struct world *world, uint8_t kind, struct bytes key)
{
	for (unsigned ms = 0; ms < PATIENCE_MS && world->failure[0] == '\0'; ms++) {
		struct world_node *node;
		struct hosted *hosted = leader_of(world, key, &node);

		if (hosted != NULL && ms > 0 && has_row(hosted, key) == (kind == COMMAND_PUT))
			return;
		if (hosted != NULL && ms % 1000 == 0)
			propose(node, hosted, kind, key);
		story_wait_ms(world, 1);
	}
	world_fail(world, "a canary cannot be written or deleted");
}

static void plant_canary(struct world *world)
{
	unsigned holders = 0;

	memcpy(run.key, PREFIX, sizeof(PREFIX) - 1);
	/* The checker of feeds takes a key with 0xFF for a subject's row. */
	for (size_t i = sizeof(PREFIX) - 1; i < sizeof(run.key); i++)
		run.key[i] = (uint8_t)(0x80 | prng_below(&world->faults, world->knobs.feeds ? 0x7f : 0x80));
	write_key(world, COMMAND_PUT, canary_key());
	story_wait_ms(world, 500);
	for (unsigned i = 0; i < world->node_count; i++)
		holders += holds_canary(&world->nodes[i]);
	if (holders < 2)
		world_fail(world, "only %u nodes hold the canary: the run does not count", holders);
}

/* --- the client's side --- */

static void begin_purge(const struct world *world, unsigned round)
{
	run.eraser->sends_no_query = run.form != POLL_WITH_NAME;
	eraser_begin_purge(&(struct purge_options){ .policies = &home_of(world_newest_map(world), canary_key())->policy,
		.policy_count = 1,
		.round = round,
		.kind = run.form == POLL_WITHOUT_SEARCH ? ERASE_OLD_HOME : ERASE_KEY,
		.name = canary_key(),
		.shard_key = canary_key() });
}

static void erase_canary(struct world *world)
{
	write_key(world, COMMAND_DELETE, canary_key());
	begin_purge(world, 0);
}

static void await_receipt(struct world *world)
{
	if (!eraser_await_purge(PATIENCE_MS))
		world_fail(world, "an erasure is still unconfirmed after %u ms", PATIENCE_MS);
}

static void check_gone(struct world *world, const char *when)
{
	for (unsigned i = 0; i < world->node_count; i++)
		if (holds_canary(&world->nodes[i]))
			world_fail(world, "node %u has an erased key %s", i, when);
}

/* --- disturbances --- */

static const struct map_operation *running_operation(const struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);

	for (uint32_t i = 0; i < map->operation_count; i++)
		if (map->operations[i].state == OPERATION_RUNNING)
			return &map->operations[i];
	return NULL;
}

static void settle(struct world *world)
{
	story_wait_ms(world, 1000);
	for (unsigned ms = 0; ms < PATIENCE_MS && running_operation(world) != NULL; ms += 100)
		story_wait_ms(world, 100);
}

static unsigned a_follower(struct world *world)
{
	const struct map_shard *shard = home_of(world_newest_map(world), canary_key());
	const unsigned first = world_node_by_id(world, shard->replicas[0].node)->slot;

	return (int)first != story_leader_slot_of(world, shard->id)
		       ? first
		       : world_node_by_id(world, shard->replicas[1].node)->slot;
}

static void rebind(struct world *world)
{
	static struct change change;
	const struct cluster_map *map = world_newest_map(world);
	const bool back = strcmp(map_policy_find(map, home_of(map, canary_key())->policy)->name, "other") == 0;
	struct change_binding binding = { .prefix_size = sizeof(PREFIX) - 1, .prefix = PREFIX };

	snprintf(binding.policy, sizeof(binding.policy), "%s", back ? "world" : "other");
	change = (struct change){ .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 };
	found_change_async(world, &change);
	world->stats.rebinds++;
}

/* The destination gets the canary, and then no batch for a while, so it does not learn of the deletion. */
static void stall_rebind(struct world *world)
{
	const uint64_t source = home_of(world_newest_map(world), canary_key())->id;
	const uint64_t end_ns = world->now_ns + (uint64_t)PATIENCE_MS * 1000000;

	rebind(world);
	while (world->now_ns < end_ns && world_step(world)) {
		const struct map_operation *operation = running_operation(world);

		if (operation == NULL || operation->target_count == 0)
			continue;
		const uint64_t to = map_shard_of(world_newest_map(world), operation->targets[0], canary_key())->id;
		const int slot = story_leader_slot_of(world, to);
		if (to != source && slot >= 0 && has_row(node_hosted(world->nodes[slot].node, to), canary_key())) {
			world->adopts_lost_until_ns = world->now_ns + (uint64_t)HOLD_MS * 1000000;
			return;
		}
	}
	world_fail(world, "a rebind does not copy the canary");
}

/* The source keeps its row after the switch, because its purge is held back. */
static void delay_purge(struct world *world)
{
	const uint64_t source = home_of(world_newest_map(world), canary_key())->id;
	const uint64_t end_ns = world->now_ns + (uint64_t)PATIENCE_MS * 1000000;

	rebind(world);
	while (world->now_ns < end_ns && home_of(world_newest_map(world), canary_key())->id == source)
		if (!world_step(world))
			return;
	for (unsigned i = 0; i < world->node_count; i++)
		world->nodes[i].node->moves->paced_ns = node_now(&world->nodes[i]).now_ns + (uint64_t)HOLD_MS * 1000000;
}

static void slow_disks(struct world *world, bool slow)
{
	for (unsigned i = 0; i < world->node_count; i++)
		world->nodes[i].sync_delay_us = slow ? SLOW_SYNC_US : 0;
}

/* Round trips to the region take longer than an ordinary ReadIndex round may. */
static void move_away(struct world *world, unsigned region)
{
	for (unsigned other = 0; other < WORLD_REGIONS_MAX; other++)
		if (other != region)
			world->delay_ns[region][other] = world->delay_ns[other][region] =
				world->knobs.support_us * 1000 / 6;
}

/* A node is cut off while its replica is replaced, so it has the canary although the map no longer says so. */
static void strand_replica(struct world *world)
{
	const struct map_shard *shard = home_of(world_newest_map(world), canary_key());
	const struct world_node *outside = NULL;

	for (unsigned i = 0; i < shard->replica_count; i++)
		if (!place_within(&world_node_by_id(world, shard->replicas[i].node)->who.place, "eu"))
			outside = world_node_by_id(world, shard->replicas[i].node);
	if (outside != NULL)
		story_cut_regions(world, 1U << outside->region);
	story_wait_ms(world, 3000);
	story_apply_world(world, true, 3);
	settle(world);
}

/* Asks again and again, each time in an erasure's last round, after which nothing is deleted. */
static void expect_no_receipt(struct world *world, unsigned for_ms)
{
	const uint64_t end_ns = world->now_ns + for_ms * MS_NS;

	while (world->failure[0] == '\0' && world->now_ns < end_ns) {
		begin_purge(world, ERASE_ROUNDS_MAX - 1);
		if (eraser_await_purge((unsigned)((end_ns - world->now_ns) / MS_NS)))
			world_fail(world, "every node confirmed the erasure of a key that exists");
		story_wait_ms(world, REPEAT_MS);
	}
}

/* The canary comes back before the first poll, as from a restore. A follower that is cut off has seen it deleted. */
static void write_again(struct world *world)
{
	write_key(world, COMMAND_DELETE, canary_key());
	story_wait_ms(world, 1000);
	story_cut_regions(world, 1U << world->nodes[a_follower(world)].region);
	write_key(world, COMMAND_PUT, canary_key());
	expect_no_receipt(world, HOLD_MS);
	story_whole_again(world);
	expect_no_receipt(world, 4 * HOLD_MS);
}

static void disturb_before_deletion(struct world *world, enum disturbance disturbance)
{
	const uint64_t shard = home_of(world_newest_map(world), canary_key())->id;

	if (disturbance == FOLLOWER_CUT_OFF)
		story_cut_regions(world, 1U << world->nodes[a_follower(world)].region);
	else if (disturbance == DISTANT_FOLLOWER)
		move_away(world, world->nodes[a_follower(world)].region);
	else if (disturbance == FORMER_HOLDER)
		strand_replica(world);
	else if (disturbance == REBIND_STALLED)
		stall_rebind(world);
	else if (disturbance == REBIND_PURGING)
		delay_purge(world);
	else if (disturbance == REPLICAS_MOVING)
		story_apply_world(world, false, 3);
	else if (disturbance == SHARD_SPLIT)
		found_change_async(world, &(struct change){ .kind = CHANGE_SHARD_SPLIT, .range.shard = shard });
	if (disturbance == REPLICAS_MOVING || disturbance == SHARD_SPLIT)
		story_wait_ms(world, prng_below(&world->faults, 1500));
	slow_disks(world, disturbance == SLOW_DISKS || disturbance == FORMER_HOLDER);
}

static void play_round(struct world *world, enum disturbance disturbance)
{
	uint64_t delays_ns[WORLD_REGIONS_MAX][WORLD_REGIONS_MAX];

	memcpy(delays_ns, world->delay_ns, sizeof(delays_ns));
	world_log(world, "erasure with disturbance %u", disturbance);
	run.form = (enum poll_form)(
		(world->seed + disturbance) % (disturbance == WRITTEN_AGAIN ? POLL_WITHOUT_SEARCH : POLL_FORMS));
	plant_canary(world);
	disturb_before_deletion(world, disturbance);
	if (disturbance == WRITTEN_AGAIN)
		write_again(world);
	erase_canary(world);
	if (disturbance == FOLLOWER_CUT_OFF || disturbance == FORMER_HOLDER) {
		eraser_await_purge(HOLD_MS);
		story_whole_again(world);
	} else if (disturbance == POWER_CUT) {
		const unsigned follower = a_follower(world);

		eraser_await_purge((unsigned)prng_below(&world->faults, 200));
		story_kill(world, follower, true);
		story_wait_ms(world, 300);
		story_start(world, follower);
	}
	await_receipt(world);
	check_gone(world, "although every node has confirmed");
	slow_disks(world, false);
	memcpy(world->delay_ns, delays_ns, sizeof(delays_ns));
	settle(world);
}

static void play_receipts(struct world *world)
{
	begin(world);
	story_wait_ms(world, 2000);
	for (unsigned round = 0; round < DISTURBANCES && world->failure[0] == '\0'; round++)
		play_round(world, (enum disturbance)round);
	if (world->failure[0] == '\0' && run.checks < 2 * 3 * DISTURBANCES)
		world_fail(world, "only %u confirmations were checked: the run does not count", run.checks);
}

/* A follower's key is revoked, so its node can neither search nor clean the replica. */
static void play_locked(struct world *world)
{
	begin(world);
	keys_enable(world);
	run.form = (enum poll_form)(world->seed % POLL_FORMS);
	plant_canary(world);
	const unsigned follower = a_follower(world);

	keys_set_access(world, follower, KEY_OF_NODE, KEY_REVOKED);
	story_wait_ms(world, 5000);
	erase_canary(world);
	eraser_await_purge(2 * HOLD_MS);
	keys_set_access(world, follower, KEY_OF_NODE, KEY_GRANTED);
	await_receipt(world);
	check_gone(world, "although every node has confirmed");
}

static void receipts_knobs(struct world_knobs *knobs)
{
	story_five_regions(knobs);
	knobs->bindings = true; /* For the policy "other". */
	knobs->clients_per_region = 1;
}

/* --- feeds --- */

enum { KEPT_WITHIN_S = 50, AFTER_ACK_MS = 10000 };

/* The receipt does not wait for the feed's consumer, and says that the feed keeps the key. */
static struct feed_app *erase_under_feed(struct world *world)
{
	begin(world);
	story_wait_ms(world, 2000);
	struct feed_app *app = feeds_add_unread(world, PREFIX, NULL, 0);

	plant_canary(world);
	write_key(world, COMMAND_DELETE, canary_key());
	truth_key_erased(canary_key());
	begin_purge(world, 0);
	await_receipt(world);
	if (run.kept_until_us == 0)
		world_fail(world, "no node says that a feed keeps the key");
	world->stats.faults++;
	return app;
}

/* Before the consumer returns, the seed chooses nothing, a power cut, a split or a rebind. */
static void play_acknowledged(struct world *world)
{
	struct feed_app *app = erase_under_feed(world);

	if (world->seed % 4 == 1) {
		for (unsigned slot = 0; slot < world->node_count; slot++)
			story_kill(world, slot, true);
		for (unsigned slot = 0; slot < world->node_count; slot++)
			story_start(world, slot);
	} else if (world->seed % 4 == 2) {
		disturb_before_deletion(world, SHARD_SPLIT);
	} else if (world->seed % 4 == 3) {
		rebind(world);
	}
	story_wait_ms(world, 5000);
	settle(world);
	app->paused_until_ns = 0;
	story_wait_ms(world, AFTER_ACK_MS);
	check_gone(world, "after the feed has acknowledged it");
}

static void play_unacknowledged(struct world *world)
{
	erase_under_feed(world);
	if (run.kept_until_us > world_wall_us(world) + KEPT_WITHIN_S * SECOND_US)
		world_fail(world, "a receipt lets a feed keep a key for longer than erase_within");
	while (world->failure[0] == '\0' && world_wall_us(world) + SECOND_US < run.kept_until_us)
		story_wait_ms(world, 500);
	check_gone(world, "at the time that its receipt states");
}

static void feed_knobs(struct world_knobs *knobs)
{
	receipts_knobs(knobs);
	knobs->feeds = true;
	knobs->clock_jumps = knobs->watched = false;
	knobs->value_size_max = 0;
	knobs->erase_within_s = ERASE_WITHIN_S_DEFAULT;
}

static void short_feed_knobs(struct world_knobs *knobs)
{
	feed_knobs(knobs);
	knobs->erase_within_s = KEPT_WITHIN_S;
}

static const struct scenario scenarios[] = {
	{ "feed-receipt-acked", "a name that a feed kept leaves the disks soon after the acknowledgement", feed_knobs,
		play_acknowledged },
	{ "feed-receipt-unread", "a name that no consumer acknowledges leaves the disks by the receipt's time",
		short_feed_knobs, play_unacknowledged },
	{ "receipts", "a node confirms an erasure on demand only after the bytes are gone", receipts_knobs,
		play_receipts },
	{ "locked-receipt", "a node confirms no erasure while it has the key in a locked replica", receipts_knobs,
		play_locked },
};
const struct stories stories_receipts = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
