/* Scenarios: a shard or meta loses two of its three voters for good, and an operator recovers it. Where the clients
 * keep writing, the survivor is up to date, and the history must stay linearizable. Writes that are meant to be lost go
 * to a key of their own while the clients are silent. */
#include <string.h>

#include "server/node/node_internal.h"
#include "server/replica/group_driver_internal.h"
#include "server/replica/recovery/rebuild.h"
#include "tests/sim/accidents.h"
#include "tests/sim/backups.h"
#include "tests/sim/found.h"
#include "tests/sim/ledgers.h"
#include "tests/sim/operator.h"
#include "tests/sim/story.h"
#include "tests/sim/story_damage.h"
#include "tools/recovery/procedure.h"

static const char PROBE_KEY[] = "eu/probe";

/* Meta has three voters, and every region has a spare node. */
static void three_voters(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->nodes_per_region = 2;
	knobs->follow = knobs->outside = knobs->clock_jumps = knobs->clock_steps = false;
	knobs->clients_per_region = 1;
	knobs->support_us = 1000000;
	knobs->heartbeat_us = 100000;
}

/* Meta has five voters, so it outlives any two nodes. */
static void five_voters(struct world_knobs *knobs)
{
	three_voters(knobs);
	knobs->regions = 5;
}

static void erasing(struct world_knobs *knobs)
{
	five_voters(knobs);
	knobs->erase_within_s = 20;
	knobs->lives = true;
}

static void unwatched(struct world_knobs *knobs)
{
	five_voters(knobs);
	knobs->watched = knobs->local_reads = false;
}

static void witnessed(struct world_knobs *knobs)
{
	unwatched(knobs);
	knobs->witness = true;
}

static void backed_up(struct world_knobs *knobs)
{
	unwatched(knobs);
	knobs->backups = true;
	knobs->keys = 15;
	knobs->value_size_max = 0;
}

static void rebinding(struct world_knobs *knobs)
{
	five_voters(knobs);
	knobs->bindings = true;
}

static void voters_only(struct world_knobs *knobs)
{
	three_voters(knobs);
	knobs->outside = true;
}

static void many_outside(struct world_knobs *knobs)
{
	voters_only(knobs);
	knobs->nodes_per_region = 3;
}

/* --- the cast --- */

struct cast {
	uint64_t group;
	unsigned leader, second, survivor; /* Slots. The first two are lost, unless `second` is a witness. */
	uint64_t lost;			   /* Their bits. */
};

static const struct map_shard *probe_shard(const struct world *world)
{
	const struct cluster_map *map = world_newest_map(world);
	return map_shard_of(map, map_policy_by_name(map, "eu-only")->id, bytes_text(PROBE_KEY));
}

static bool cast_of(struct world *world, uint64_t group, struct cast *cast)
{
	const int leader = story_leader_slot_of(world, group);
	if (leader < 0) {
		world_fail(world, "group %llx has no leader to lose", (unsigned long long)group);
		return false;
	}
	const struct membership *membership = group_membership(node_group(world->nodes[leader].node, group));
	bool have_survivor = false;
	*cast = (struct cast){ .group = group, .leader = (unsigned)leader, .lost = UINT64_C(1) << leader };
	for (unsigned i = 0; i < membership->count; i++) {
		const unsigned slot = story_slot_of(world, membership->at[i].node);
		if (slot == cast->leader || membership->at[i].role_new == ROLE_LEARNER)
			continue;
		if (!have_survivor && membership->at[i].role_new == ROLE_VOTER) {
			cast->survivor = slot;
			have_survivor = true;
			continue;
		}
		cast->second = slot;
		cast->lost |= (uint64_t)(membership->at[i].role_new == ROLE_VOTER) << slot;
	}
	return true;
}

static void isolate(struct world *world, unsigned slot)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		story_cut(world, slot, i);
		story_cut(world, i, slot);
	}
}

static void lose(struct world *world, const struct cast *cast)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		if (cast->lost >> i & 1)
			story_kill(world, i, true);
	}
	story_whole_again(world);
	story_wait_ms(world, 3000);
}

static void silence_clients(struct world *world)
{
	world->silent = ~0U;
	story_wait_ms(world, 3000);
}

/* Shards may have lost their quorum along with the group. */
static bool recover_shards(struct world *world, const struct cast *cast, unsigned crashes)
{
	const struct operator_orders orders = { .scope = RECOVER_ALL_SHARDS, .lost = cast->lost, .crashes = crashes };
	story_wait_ms(world, 2000);
	return operator_plan(world, &orders) == STATUS_CONFLICT || operator_recover(world, &orders);
}

static bool recover_everything(struct world *world, const struct cast *cast, unsigned crashes)
{
	const struct operator_orders orders = { .scope = cast->group, .lost = cast->lost, .crashes = crashes };
	return operator_recover(world, &orders) && recover_shards(world, cast, crashes);
}

/* The lost nodes come back together. They must stop, and stay stopped even where no survivor can tell them again. */
static void old_members_return(struct world *world, const struct cast *cast)
{
	story_whole_again(world);
	for (unsigned i = 0; i < world->node_count; i++)
		story_start(world, i);
	story_wait_ms(world, 2000);
	for (unsigned i = 0; i < world->node_count; i++) {
		if (!(cast->lost >> i & 1))
			continue;
		isolate(world, i);
		story_start(world, i);
		if (world->nodes[i].node != NULL)
			world_fail(world, "node %u was fenced, and runs again", i);
	}
	story_whole_again(world);
	world->silent = 0;
}

static void expect_three_voters(struct world *world, uint64_t group)
{
	const int leader = story_leader_slot_of(world, group);
	if (leader < 0 || __builtin_popcount(membership_voters(
				  group_membership(node_group(world->nodes[leader].node, group)))) != 3)
		world_fail(world, "group %llx has not returned to three voters", (unsigned long long)group);
}

static void epilogue(struct world *world, const struct cast *cast)
{
	old_members_return(world, cast);
	operator_replace_fenced(world);
	expect_three_voters(world, cast->group);
}

/* --- requests for the probe key --- */

static struct message_reply ask_as_client(struct world *world, unsigned slot, const struct message *request)
{
	struct peer_identity client = { .role = PEER_CLIENT, .name = "probe" };
	if (!place_parse(world_places[0], &client.place, NULL))
		world_fail(world, "no place for the probe");
	memset(client.issuer_spki_sha256, 1, sizeof(client.issuer_spki_sha256));
	const struct message_reply *reply = found_request(world, slot, &client, request, 5 * (uint64_t)WORLD_SECOND);
	return reply != NULL ? *reply : (struct message_reply){ .status = STATUS_TIMED_OUT };
}

static struct message_reply probe(struct world *world, unsigned slot, struct message_request ask)
{
	const struct map_shard *shard = probe_shard(world);
	const bool writes = ask.operation == OPERATION_PUT || ask.operation == OPERATION_DELETE;
	ask.key = bytes_text(PROBE_KEY);
	ask.map_epoch = story_epoch_at(world, slot);
	ask.policy = shard->policy;
	ask.shard = shard->id;
	ask.client = writes ? 4711 : 0;
	ask.low_water = ask.sequence = writes ? world->now_ns / 1000 : 0;
	ask.timeout_ms = 5000;
	const struct message request = { .kind = MESSAGE_REQUEST, .ask = ask };
	return ask_as_client(world, slot, &request);
}

static struct message_reply write_probe(struct world *world, unsigned slot, uint8_t operation)
{
	const struct message_request ask = { .operation = operation,
		.value = bytes_text(operation == OPERATION_PUT ? "value" : "") };
	const struct message_reply reply = probe(world, slot, ask);
	if (reply.status != STATUS_OK)
		world_fail(world, "the probe's write ends with %s", status_name((enum status)reply.status));
	return reply;
}

/* --- shards --- */

static void play_shard(struct world *world)
{
	struct cast cast;
	story_wait_ms(world, 5000);
	if (!cast_of(world, probe_shard(world)->id, &cast))
		return;
	const struct message survey = { .kind = MESSAGE_ADMIN, .admin.verb = bytes_text(REBUILD_VERB_SURVEY) };
	if (ask_as_client(world, cast.survivor, &survey).status != STATUS_DENIED)
		world_fail(world, "a client may use the recovery verbs");
	/* One lost node is no reason, even while the others have no leader yet. */
	const struct operator_orders early = { .scope = cast.group, .lost = UINT64_C(1) << cast.leader };
	for (unsigned i = 0; i < world->node_count; i++)
		story_cut(world, cast.second, i);
	story_kill(world, cast.leader, true);
	story_wait_ms(world, 3000);
	if (operator_plan(world, &early) != STATUS_CONFLICT)
		world_fail(world, "a shard with a quorum would be recovered");
	story_start(world, cast.leader);
	story_whole_again(world);
	story_wait_ms(world, 8000);
	if (!cast_of(world, cast.group, &cast))
		return;
	lose(world, &cast);
	if (recover_everything(world, &cast, 4))
		epilogue(world, &cast);
}

/* Gives the policy `world` two or four copies, or three that must all acknowledge. */
static unsigned apply_fragile_policy(struct world *world)
{
	struct policy policy;
	struct change change = { .kind = CHANGE_APPLY, .policies = &policy, .policy_count = 1 };
	const unsigned copies = 2 + (unsigned)(world->seed % 3);

	found_policy_world(&policy, false, copies, copies == 3, world->knobs.local_reads);
	if (copies == 3) {
		policy.ack_count = 3;
		policy.survive = SURVIVE_NONE;
	}
	if (found_change(world, &change, 10 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the policy is refused: %s", found_detail());
	story_wait_ms(world, 20000);
	return copies;
}

/* The survivors keep the leader's lease alive, but are too few to commit. */
static void play_stalled(struct world *world)
{
	story_wait_ms(world, 3000);
	const unsigned copies = apply_fragile_policy(world);
	const struct cluster_map *map = world_newest_map(world);
	const struct map_shard *shard = map_shard_of(map, map_policy_by_name(map, "world")->id, bytes_text("w/"));
	struct cast cast;

	if (!cast_of(world, shard->id, &cast))
		return;
	cast.lost = copies == 2 ? UINT64_C(1) << cast.survivor : cast.lost & ~(UINT64_C(1) << cast.leader);
	silence_clients(world); /* Other shards may lose their quorum too, and must lose no write. */
	lose(world, &cast);
	world->silent = 0;
	story_wait_ms(world, 1000);
	struct world_node *leader = &world->nodes[cast.leader];

	if (!group_may_read(node_group(leader->node, cast.group), node_now(leader).now_ns))
		world_fail(world, "the leader has lost its lease: the run does not count");
	if (!recover_everything(world, &cast, world->seed % 2 * 3))
		return;
	old_members_return(world, &cast);
	operator_replace_fenced(world);
}

/* All three copies are lost. The clients are silent until then, since their keys would be lost too. */
static void play_emptied(struct world *world)
{
	struct cast cast;
	world->silent = ~0U;
	story_wait_ms(world, 8000);
	if (!cast_of(world, probe_shard(world)->id, &cast))
		return;
	const struct message_reply lost = write_probe(world, cast.leader, OPERATION_PUT);
	cast.lost |= UINT64_C(1) << cast.survivor;
	lose(world, &cast);
	const struct operator_orders meta = { .scope = META_GROUP, .lost = cast.lost };
	const struct operator_orders shards = {
		.scope = RECOVER_ALL_SHARDS, .lost = cast.lost, .crashes = 4, .starts_empty = true
	};
	if ((operator_plan(world, &meta) == STATUS_OK && !operator_recover(world, &meta)) ||
		!operator_recover(world, &shards))
		return;
	story_wait_ms(world, 20000); /* Leadership moves to the best region after 10 s. */
	const int leader = story_leader_slot_of(world, cast.group);
	const struct message_request get = {
		.operation = OPERATION_GET, .level = READ_SESSION, .session_index = lost.index
	};
	const enum status status = leader < 0 ? STATUS_NOT_LEADER : probe(world, (unsigned)leader, get).status;
	if (status != STATUS_NOT_FOUND) {
		world_fail(world, "the emptied shard answers an old session with %s", status_name(status));
		return;
	}
	const struct message_reply written = write_probe(world, (unsigned)leader, OPERATION_PUT);
	if (written.version <= lost.version || written.index <= lost.index)
		world_fail(world, "the emptied shard reuses versions or indexes");
	write_probe(world, (unsigned)leader, OPERATION_DELETE);
	epilogue(world, &cast);
}

static bool is_rebuilt(const struct world *world, uint64_t group)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		const struct group *replica = node_group(world->nodes[i].node, group);
		if (replica != NULL && group_last_position(replica).term >= REBUILD_TERM_JUMP)
			return true;
	}
	return false;
}

/* No restart may bring an old copy back once the shard has started empty. */
static void expect_no_old_copy(struct world *world, uint64_t group, uint64_t old_index)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		story_kill(world, i, true);
		story_start(world, i);
		const struct hosted *hosted = node_hosted(world->nodes[i].node, group);
		if (hosted != NULL && !driver_is_witness(hosted->driver) && !driver_engine_damaged(hosted->driver) &&
			driver_applied(hosted->driver) <= old_index)
			world_fail(world, "node %u has its old copy of an emptied shard again", i);
	}
}

/* Every copy is damaged, and every node keeps running. */
static void play_all_damaged(struct world *world)
{
	struct cast cast;
	world->silent = ~0U;
	story_wait_ms(world, 8000);
	if (!cast_of(world, probe_shard(world)->id, &cast))
		return;
	const struct message_reply lost = write_probe(world, cast.leader, OPERATION_PUT);
	const uint64_t copies = cast.lost | UINT64_C(1) << cast.survivor;
	const struct operator_orders orders = {
		.scope = cast.group, .crashes = world->seed % 2 * 2, .starts_empty = true, .skips_repair = true
	};
	for (unsigned i = 0; i < world->node_count; i++) {
		if (!(copies >> i & 1))
			continue;
		if (operator_plan(world, &orders) != STATUS_CONFLICT)
			world_fail(world, "a shard would start empty before every copy is known to be damaged");
		story_damage_engine(world, i, cast.group, i == cast.survivor);
	}
	story_kill(world, cast.survivor, true);
	story_start(world, cast.survivor);
	for (unsigned i = 0; i < world->node_count; i++)
		story_read_damage(world, i, cast.group);
	story_wait_ms(world, 15000);
	const struct message_reply refused = probe(
		world, cast.survivor, (struct message_request){ .operation = OPERATION_GET, .level = READ_STRONG });
	if (!bytes_starts_with(refused.detail, bytes_text("every copy of the shard is damaged")))
		world_fail(world, "a shard without an intact copy answers %s", status_name(refused.status));
	for (unsigned i = 0; i < 5 && !is_rebuilt(world, cast.group); i++) {
		(void)operator_recover(world, &orders);
		for (unsigned j = 0; j < world->node_count; j++) /* A power cut may have hidden the damage. */
			story_read_damage(world, j, cast.group);
		if (!is_rebuilt(world, cast.group))
			story_wait_ms(world, 15000);
	}
	expect_no_old_copy(world, cast.group, lost.index + 100);
	story_wait_ms(world, 25000);
	const int leader = story_leader_slot_of(world, cast.group);
	if (leader < 0 || write_probe(world, (unsigned)leader, OPERATION_PUT).version <= lost.version) {
		world_fail(world, "the emptied shard has no leader, or reuses versions");
		return;
	}
	write_probe(world, (unsigned)leader, OPERATION_DELETE);
	expect_three_voters(world, cast.group);
	world->silent = 0;
}

static struct cast doomed;
static uint64_t doomed_index;

/* Cuts the link from the leader as soon as the survivor has the entry. Its acknowledgement still gets through. */
static void cut_after_append(struct world *world, void *arg, uint64_t looks, struct buffer *bytes)
{
	const struct node *survivor = world->nodes[doomed.survivor].node;
	(void)bytes;
	if (group_last_position(node_group(survivor, doomed.group)).index >= doomed_index)
		story_cut(world, doomed.leader, doomed.survivor);
	else if (looks < 100000)
		world_at(world, world->now_ns + 20000, cut_after_append, arg, looks + 1, NULL);
}

/* The survivor never learns that its last entry was committed. */
static void play_unannounced(struct world *world)
{
	struct cast cast;
	story_wait_ms(world, 5000);
	silence_clients(world);
	if (!cast_of(world, probe_shard(world)->id, &cast))
		return;
	const struct group *group = node_group(world->nodes[cast.survivor].node, cast.group);
	const uint64_t before = group_last_position(group).index;
	const struct message_request put = { .operation = OPERATION_PUT, .value = bytes_text("value") };
	doomed = cast;
	story_cut(world, cast.second, cast.leader); /* The commit has to wait for the survivor. */
	doomed_index = before + 1;
	world_at(world, world->now_ns, cut_after_append, NULL, 0, NULL);
	const struct message_reply written = probe(world, cast.leader, put);
	story_wait_ms(world, 500);
	if (written.status != STATUS_OK || group_committed_position(group).index != before)
		world_fail(world, "the write was to be acknowledged without the survivor knowing");
	lose(world, &cast);
	if (!recover_everything(world, &cast, 0))
		return;
	const struct message_request get = { .operation = OPERATION_GET, .level = READ_STRONG };
	if (probe(world, cast.survivor, get).status != STATUS_OK)
		world_fail(world, "an acknowledged write in the survivor's log was lost");
	write_probe(world, cast.survivor, OPERATION_DELETE);
	epilogue(world, &cast);
}

/* The survivor has missed acknowledged writes. With a witness, that one has not. */
static void play_lagging(struct world *world)
{
	struct cast cast;
	story_wait_ms(world, 5000);
	silence_clients(world);
	if (!cast_of(world, probe_shard(world)->id, &cast))
		return;
	const struct message_reply kept = write_probe(world, cast.leader, OPERATION_PUT);
	struct message_reply lost = kept;
	story_wait_ms(world, 1000);
	isolate(world, cast.survivor);
	story_wait_ms(world, 4000);
	for (unsigned i = 0; i < 20; i++)
		lost = write_probe(world, cast.leader, OPERATION_PUT);
	story_wait_ms(world, 1000);
	lose(world, &cast);
	if (!recover_everything(world, &cast, 0))
		return;
	if (!ledgers_show_recovery(world, &world->nodes[cast.survivor], cast.group))
		world_fail(world, "the survivor's ledger does not record the recovery");
	struct message_request ask = { .operation = OPERATION_GET, .level = READ_SESSION, .session_index = lost.index };
	const struct message_reply read = probe(world, cast.survivor, ask);
	if (read.status != STATUS_OK || read.version != kept.version)
		world_fail(world, "a session that saw lost writes reads %s", status_name((enum status)read.status));
	ask = (struct message_request){
		.operation = OPERATION_CHANGES, .level = READ_NEAREST, .session_index = lost.index
	};
	if (probe(world, cast.survivor, ask).status != STATUS_END)
		world_fail(world, "a watch that saw lost writes gets no gap");
	const struct message_reply next = write_probe(world, cast.survivor, OPERATION_DELETE);
	if (next.version <= lost.version || next.index <= lost.index)
		world_fail(world, "a version or an index of a lost write is used again");
	const struct driver *rebuilt = node_hosted(world->nodes[cast.survivor].node, cast.group)->driver;
	if (rebuilt->divergence.terms.at[0].first <= lost.index)
		world_fail(world, "other survivors would compare their logs with a term that was given up");
	epilogue(world, &cast);
	for (unsigned i = 0; i < world->node_count && world->failure[0] == '\0'; i++) {
		const struct hosted *hosted =
			world->nodes[i].node != NULL ? node_hosted(world->nodes[i].node, cast.group) : NULL;
		if (hosted == NULL || hosted->doomed || driver_is_witness(hosted->driver))
			continue;
		if (!driver_may_have_lost(hosted->driver, lost.version) ||
			driver_may_have_lost(hosted->driver, kept.version) ||
			driver_may_have_lost(hosted->driver, next.version))
			world_fail(world, "node %u does not know which versions were lost", i);
	}
}

/* The batches of a binding change are lost, so it is still copying when its source loses the quorum. */
static void play_moving(struct world *world)
{
	static struct change change;
	struct change_binding binding = { .prefix = "eu/", .prefix_size = 3, .policy = "eu-other" };
	struct cast cast;
	story_wait_ms(world, 5000);
	world->adopts_lost_until_ns = UINT64_MAX;
	change = (struct change){ .kind = CHANGE_BINDING_SET, .bindings = &binding, .binding_count = 1 };
	if (found_change(world, &change, 10 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the binding is refused: %s", found_detail());
	story_wait_ms(world, 2000);
	const struct cluster_map *map = world_newest_map(world);
	const uint64_t move = map->operations[map->operation_count - 1].id;
	if (!cast_of(world, probe_shard(world)->id, &cast))
		return;
	lose(world, &cast);
	if (!recover_everything(world, &cast, 0))
		return;
	if (!map_operation_find(world_newest_map(world), move)->cancelled)
		world_fail(world, "a move goes on although one of its shards was rebuilt");
	world->adopts_lost_until_ns = 0;
	epilogue(world, &cast);
}

/* --- meta --- */

static void play_meta(struct world *world)
{
	struct cast cast;
	story_wait_ms(world, 5000);
	if (!cast_of(world, META_GROUP, &cast))
		return;
	lose(world, &cast);
	const struct operator_orders shards = { .scope = RECOVER_ALL_SHARDS, .lost = cast.lost };
	if (operator_plan(world, &shards) != STATUS_QUORUM_UNAVAILABLE)
		world_fail(world, "shards would be recovered without meta");
	if (world->seed % 2 == 0) { /* The survivor then waits for the lost voters to tell it what it has forgotten. */
		accidents_lose_files(world, cast.survivor, LOST_PROGRESS);
		story_start(world, cast.survivor);
	}
	if (recover_everything(world, &cast, 4))
		epilogue(world, &cast);
}

static void split_probe_shard(struct world *world)
{
	static struct change change;
	change = (struct change){ .kind = CHANGE_SHARD_SPLIT, .range.shard = probe_shard(world)->id };
	if (found_change(world, &change, 10 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(world, "the split is refused: %s", found_detail());
	story_wait_ms(world, 10000);
}

/* The surviving voter has missed a split, which only nodes outside meta know of. The lost voters have gone further. */
static void play_stale_meta(struct world *world)
{
	struct cast cast;
	story_wait_ms(world, 5000);
	silence_clients(world);
	if (!cast_of(world, META_GROUP, &cast))
		return;
	const uint32_t shards = world_newest_map(world)->shard_count;
	story_cut(world, cast.leader, cast.survivor);
	story_cut(world, cast.second, cast.survivor);
	split_probe_shard(world);
	const uint32_t split_shards = world_newest_map(world)->shard_count;
	for (unsigned i = 0; i < world->node_count; i++) {
		if (i != cast.leader && i != cast.second)
			isolate(world, i);
	}
	for (unsigned i = 0; i < 40; i++)
		story_insist(world, CHANGE_AUTOPILOT_PAUSE, 0, i % 2 == 0);
	const uint64_t epoch = world_newest_map(world)->epoch, id_next = world_newest_map(world)->id_next;
	lose(world, &cast);
	if (split_shards != shards + 1)
		world_fail(world, "the split did not happen");
	const struct operator_orders orders = { .scope = META_GROUP, .lost = cast.lost };
	if (!operator_recover(world, &orders))
		return;
	const struct cluster_map *map = world_newest_map(world);
	if (map->shard_count != split_shards)
		world_fail(world, "the recovered map has forgotten a shard that nodes already serve");
	if (map->epoch <= epoch || map->id_next <= id_next)
		world_fail(world, "epochs or IDs of the lost map are used again");
	if (recover_shards(world, &cast, 0))
		epilogue(world, &cast);
}

static void cut_off(struct world *world, uint64_t lost, bool from_lost)
{
	for (unsigned i = 0; i < world->node_count; i++) {
		for (unsigned j = 0; j < world->node_count; j++) {
			if ((lost >> i & 1) && !(lost >> j & 1)) {
				story_cut(world, j, i);
				world->cut[i][j] = from_lost;
			}
		}
	}
}

static void let_lost_be_heard(struct world *world, const struct operator_orders *orders)
{
	cut_off(world, orders->lost, false);
	story_wait_ms(world, 1000);
}

/* The lost nodes run on as a quorum. Once the plan is confirmed their messages arrive again, but no answer reaches them
 * until the end. */
static void play_partitioned(struct world *world)
{
	struct cast cast;
	story_wait_ms(world, 5000);
	silence_clients(world);
	if (!cast_of(world, META_GROUP, &cast))
		return;
	const struct operator_orders orders = {
		.scope = META_GROUP, .lost = cast.lost, .confirmed = let_lost_be_heard
	};
	cut_off(world, cast.lost, false);
	story_wait_ms(world, 3000);
	if (operator_plan(world, &orders) != STATUS_CONFLICT)
		world_fail(world, "a node that a survivor hears would be fenced");
	cut_off(world, cast.lost, true);
	story_wait_ms(world, 3000);
	if (!operator_recover(world, &orders))
		return;
	story_wait_ms(world, 5000);
	old_members_return(world, &cast);
	world->silent = ~0U;
	if (recover_shards(world, &cast, 0))
		epilogue(world, &cast);
}

/* The archive has writes that the survivor lacks, so no later backup may build on it. */
static void play_archived(struct world *world)
{
	struct cast cast;
	story_wait_ms(world, 5000);
	silence_clients(world);
	const struct backup_result first = backups_complete(world, true);
	if (!cast_of(world, probe_shard(world)->id, &cast))
		return;
	isolate(world, cast.survivor);
	story_wait_ms(world, 4000);
	(void)write_probe(world, cast.leader, OPERATION_PUT);
	story_wait_ms(world, 8000);
	lose(world, &cast);
	if (!recover_everything(world, &cast, 0))
		return;
	story_wait_ms(world, 10000);
	(void)backups_complete(world, false);
	uint32_t count;
	const struct backup_stream *stream =
		backup_streams_of(&world_newest_map(world)->backup, probe_shard(world)->policy, &count);
	if (count == 0 || stream->base == first.id)
		world_fail(world, "no full backup followed the recovery");
	epilogue(world, &cast);
}

static bool every_shard_survives(struct world *world, uint64_t lost_slots)
{
	const struct cluster_map *map = world_newest_map(world);
	for (const struct map_shard *shard = map->shards; shard < map->shards + map->shard_count; shard++) {
		uint64_t slots = 0;
		for (unsigned i = 0; i < shard->replica_count; i++)
			slots |= UINT64_C(1) << story_slot_of(world, shard->replicas[i].node);
		if ((slots & ~lost_slots) == 0)
			return false;
	}
	return true;
}

/* Beside meta's lost voters, the operator cannot reach a node whose only link is to a survivor that shares no group
 * with it. */
static void play_outsider(struct world *world)
{
	struct cast cast;
	story_wait_ms(world, 5000);
	silence_clients(world);
	if (!cast_of(world, META_GROUP, &cast))
		return;
	const struct liveness *liveness = world->nodes[cast.survivor].node->liveness;
	unsigned outsider = 0;
	while (outsider < world->node_count &&
		(outsider == cast.survivor || world->nodes[outsider].node == NULL ||
			liveness_watches(liveness, world->nodes[outsider].id) ||
			!every_shard_survives(world, cast.lost | UINT64_C(1) << outsider)))
		outsider++;
	if (outsider == world->node_count) {
		world_fail(world, "every node shares a group with the survivor");
		return;
	}
	lose(world, &cast);
	isolate(world, outsider);
	world->cut[outsider][cast.survivor] = world->cut[cast.survivor][outsider] = false;
	story_wait_ms(world, 3000);
	const struct operator_orders orders = { .scope = META_GROUP, .lost = cast.lost | UINT64_C(1) << outsider };
	if (operator_plan(world, &orders) != STATUS_CONFLICT)
		world_fail(world, "a node that probes a survivor would be fenced");
	isolate(world, outsider);
	story_wait_ms(world, 3000);
	cast.lost = orders.lost;
	if (!operator_recover(world, &orders))
		return;
	if (world->nodes[outsider].node != NULL) { /* Only the notice can tell it. */
		world->cut[outsider][cast.survivor] = world->cut[cast.survivor][outsider] = false;
		story_wait_ms(world, 2000);
	}
	if (world->nodes[outsider].node != NULL)
		world_fail(world, "a fenced node outside meta ignores a voter's notice");
	story_whole_again(world);
	if (recover_shards(world, &cast, 0))
		epilogue(world, &cast);
}

static const struct scenario scenarios[] = {
	{ "quorum-shard", "a shard loses two replicas; its recovery is interrupted by power cuts", erasing,
		play_shard },
	{ "quorum-stalled", "the leader keeps its lease, but cannot commit without the lost nodes", five_voters,
		play_stalled },
	{ "quorum-unannounced", "the survivor's last entry was acknowledged without its knowledge", unwatched,
		play_unannounced },
	{ "quorum-lagging", "the survivor lacks acknowledged writes", unwatched, play_lagging },
	{ "quorum-witness", "the same, and the witness has the longer log", witnessed, play_lagging },
	{ "quorum-emptied", "a shard loses every copy and starts empty, between power cuts", unwatched, play_emptied },
	{ "quorum-damaged", "every copy of a shard is damaged, and it starts empty", unwatched, play_all_damaged },
	{ "quorum-damaged-pair", "the same with two copies and a witness", witnessed, play_all_damaged },
	{ "quorum-archived", "the survivor lacks writes that were archived", backed_up, play_archived },
	{ "quorum-moving", "a shard loses its quorum while its keys are being moved", rebinding, play_moving },
	{ "quorum-meta", "meta loses two voters; its recovery is interrupted by power cuts", three_voters, play_meta },
	{ "quorum-stale-meta", "meta's surviving voter has an older map than other nodes", voters_only,
		play_stale_meta },
	{ "quorum-outsider", "a running node outside meta is unreachable for the operator", many_outside,
		play_outsider },
	{ "quorum-partitioned", "meta is recovered while its old quorum is still running", three_voters,
		play_partitioned },
};
const struct stories stories_lost_quorum = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
