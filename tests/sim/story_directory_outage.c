/* Scenarios with a standing outage, in the shape of deploy/production.yaml: homes in the EU and the US, and a directory
 * with two copies in the EU and one in the US. One client at a time makes a call, and each call's time is checked. */
#include "tests/sim/story_directory_outage.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/time_units.h"
#include "policy/subject/alias.h"
#include "tests/sim/found.h"
#include "tests/sim/keys.h"
#include "tests/sim/operator.h"
#include "tests/sim/sim_client.h"
#include "tests/sim/subject_rig.h"

enum { IRELAND, GERMANY, USA, SWEDEN, EU = 1 << IRELAND | 1 << GERMANY | 1 << SWEDEN };
enum { CLIENT_NUMBER = 120, TIMEOUT_MS = 5000, NAME_SIZE = 32 };
enum { US_CUSTOMERS = 8, EU_CUSTOMER = 20, NEW_CUSTOMER = 30, NOBODY = -1 };
enum { FAILOVER_MS = 4000, LOCAL_MS = 10 }; /* Limits for a call. The nearest other region is 68 ms from the US. */
enum outage { STOPPED, SILENT, LOCKED };

static struct {
	struct world *world;
	struct client_process client;
	struct client_coordination commit;
	struct alias_lookup lookup;
	uint64_t us_home;
	uint64_t limit_ms; /* For each call that must succeed. */
	unsigned keys_written;
	/* The current call. */
	uint64_t began_ns;
	bool open;
	enum status status;
	struct alias_entry entry; /* Of a lookup, without `sealed`. */
	char subject[NAME_SIZE];
} play;

static bool going(void)
{
	return play.world->failure[0] == '\0';
}

static struct bytes text_of(char out[NAME_SIZE], const char *prefix, int number)
{
	snprintf(out, NAME_SIZE, "%.20s%d", prefix, number);
	return bytes_text(out);
}

/* --- calls --- */

static bool take_reply(struct world *world, unsigned client, const struct message *reply)
{
	(void)world;
	if (client == CLIENT_NUMBER)
		client_process_replied(&play.client, reply);
	return client != CLIENT_NUMBER;
}

/* It has the map, and knows nothing else. */
static void new_client(unsigned region)
{
	client_coordination_clear(&play.commit);
	client_process_init(&play.client, play.world, region);
	play.client.number = CLIENT_NUMBER;
	while (going() && router_epoch(play.client.shared.router) == 0) {
		client_process_ask_map(&play.client);
		story_wait_ms(play.world, 100);
	}
}

static uint64_t begin_call(void)
{
	play.open = true;
	play.began_ns = play.world->now_ns;
	return play.began_ns + TIMEOUT_MS * MS_NS;
}

static enum status await_call(void)
{
	while (play.open && world_step(play.world))
		;
	return play.status;
}

static void finished(
	struct client_operation *operation, const struct operation_action *action, const struct message_reply *reply)
{
	uint8_t opened[ALIAS_SEALED_MAX];

	play.open = false;
	play.status = action->status;
	play.subject[0] = '\0';
	if (operation->lookup == NULL || action->status != STATUS_OK ||
		!alias_entry_decode(reply->rows[0].value, 0, &play.entry))
		return;
	const struct bytes name = alias_open(play.lookup.alias, play.entry.sealed, opened);
	snprintf(play.subject, sizeof(play.subject), "%.*s", (int)name.size, (const char *)name.data);
}

static void decided(void *arg, const struct coordinator_outcome *outcome)
{
	(void)arg;
	play.open = false;
	play.status = outcome->status;
}

static enum status call(struct operation_spec spec)
{
	const bool writes = operation_is_write(spec.operation);
	struct client_operation *operation = client_operation_new(&play.client, finished, NULL);

	spec.level = READ_STRONG;
	spec.deadline_ns = begin_call();
	spec.lanes = writes ? &play.client.lanes : NULL;
	if (writes && !lanes_take(&play.client.lanes, &spec.ticket))
		abort();
	operation->lookup = spec.operation == OPERATION_ALIAS_GET ? &play.lookup : NULL;
	client_operation_start(operation, &spec);
	await_call();
	if (writes)
		lanes_return(&play.client.lanes, &spec.ticket);
	return play.status;
}

static enum status look_up(int alias)
{
	const struct cluster_map *map = router_map(play.client.shared.router);
	const struct map_binding *binding = alias_next_binding(map, NULL);
	uint8_t key[SUBJECT_ROW_KEY_MAX];
	char text[NAME_SIZE];

	alias_lookup_init(&play.lookup, text_of(text, "mail", alias));
	return call((struct operation_spec){ .operation = OPERATION_ALIAS_GET,
		.policy = binding->directory,
		.key = alias_index_key(binding, alias_token(map, alias_digest(play.lookup.alias)), key) });
}

static enum status commit(const struct txn_part *parts, uint32_t count, const char *home)
{
	static uint8_t packed[2 * (TXN_PART_HEAD_MAX + LARGE_KEY_SIZE)];
	static struct index_row index_rows[2];
	struct packer packer;

	while (play.commit.coordinator != NULL && world_step(play.world))
		;
	pack_init(&packer, packed, sizeof(packed));
	for (uint32_t i = 0; i < count; i++)
		txn_part_pack(&parts[i], &packer);
	const uint32_t index_count =
		coordinator_index_rows(router_map(play.client.shared.router), pack_result(&packer));
	const struct coordinator_spec spec = { .request = { .operation = OPERATION_TXN,
						       .value = pack_result(&packer),
						       .home = home,
						       .deadline_ns = begin_call() },
		.part_count = count + index_count,
		.index_rows = index_rows,
		.index_capacity = index_count };
	play.commit = (struct client_coordination){ .client = &play.client, .decided = decided };
	client_coordination_start(&play.commit, &spec);
	return await_call();
}

/* TXN_PUT claims the alias, and TXN_DELETE releases it. */
static enum status change_alias(uint8_t kind, int alias, int customer, const char *home)
{
	char text[NAME_SIZE], name[NAME_SIZE];
	uint8_t key[LARGE_KEY_SIZE];
	const struct txn_part part =
		alias_row_part(kind, text_of(text, "mail", alias), text_of(name, "cust/", customer), key);

	return commit(&part, 1, home);
}

/* --- checks --- */

static void expect_ok(enum status status, const char *what, int customer)
{
	const uint64_t took_ms = (play.world->now_ns - play.began_ns) / MS_NS;

	if (status != STATUS_OK || took_ms > play.limit_ms)
		world_fail(play.world, "%s of customer %d: %s after %llu ms, with a limit of %llu ms", what, customer,
			status_name(status), (unsigned long long)took_ms, (unsigned long long)play.limit_ms);
}

static void expect_unavailable(enum status status, const char *what)
{
	if (status != STATUS_QUORUM_UNAVAILABLE && status != STATUS_TIMED_OUT)
		world_fail(play.world, "%s got %s without the directory's quorum", what, status_name(status));
}

static void expect_holder(int alias, int customer)
{
	char name[NAME_SIZE];

	text_of(name, "cust/", customer);
	expect_ok(look_up(alias), "a lookup", customer);
	if (strcmp(play.subject, name) != 0 || (customer < US_CUSTOMERS) != (play.entry.home == play.us_home))
		world_fail(play.world, "alias %d gave %s in policy %llu, not %s", alias, play.subject,
			(unsigned long long)play.entry.home, name);
}

static void use_keys(int customer)
{
	char prefix[NAME_SIZE], text[NAME_SIZE], other[NAME_SIZE];
	const int neighbour = (customer + 1) % US_CUSTOMERS;

	snprintf(prefix, sizeof(prefix), "cust/%d/", customer);
	snprintf(other, sizeof(other), "cust/%d/name", neighbour);
	const struct bytes key = text_of(text, prefix, (int)play.keys_written++);
	const struct txn_part parts[] = { { .kind = TXN_PUT, .key = key, .value = key },
		{ .kind = TXN_PUT, .key = bytes_text(other), .value = key } };

	expect_ok(call((struct operation_spec){ .operation = OPERATION_PUT, .key = key, .value = key }), "a write",
		customer);
	expect_ok(call((struct operation_spec){ .operation = OPERATION_GET, .key = key }), "a read", customer);
	expect_ok(call((struct operation_spec){ .operation = OPERATION_SCAN, .key = bytes_text(prefix), .limit = 10 }),
		"a scan", customer);
	expect_ok(commit(parts, 2, NULL), "a transaction", customer);
	expect_ok(call((struct operation_spec){ .operation = OPERATION_DELETE, .key = key }), "a delete", customer);
}

static void serve_us_customers(uint64_t for_ms, uint64_t limit_ms, bool by_alias)
{
	const uint64_t end_ns = play.world->now_ns + for_ms * MS_NS;

	play.limit_ms = limit_ms;
	for (int customer = 0; going() && play.world->now_ns < end_ns; customer = (customer + 1) % US_CUSTOMERS) {
		if (by_alias)
			expect_holder(customer, customer);
		use_keys(customer);
		story_wait_ms(play.world, 150);
	}
}

/* Its first calls have to find out who is silent. */
static void serve_with_new_client(bool by_alias)
{
	new_client(USA);
	serve_us_customers(1, FAILOVER_MS, by_alias);
	serve_us_customers(2000, LOCAL_MS, by_alias);
}

/* --- faults --- */

static void set_outage(unsigned regions, enum outage outage, bool on)
{
	if (outage == SILENT && on)
		story_cut_regions(play.world, regions);
	else if (outage == SILENT)
		story_whole_again(play.world);
	for (unsigned slot = 0; slot < play.world->node_count; slot++) {
		if (!(regions >> play.world->nodes[slot].region & 1))
			continue;
		if (outage == LOCKED)
			keys_set_access(play.world, slot, KEY_OF_NODE, on ? KEY_REVOKED : KEY_GRANTED);
		else if (outage == STOPPED && on)
			story_kill(play.world, slot, false);
		else if (outage == STOPPED)
			story_start(play.world, slot);
	}
}

static const struct map_shard *directory_shards(uint32_t *count)
{
	const struct cluster_map *map = world_newest_map(play.world);

	return map_shards_of(map, alias_next_binding(map, NULL)->directory, count);
}

/* The US node that has the directory's only shard. */
static unsigned us_directory_slot(void)
{
	uint32_t count;
	const struct map_replica *replica = directory_shards(&count)->replicas;

	while (world_node_by_id(play.world, replica->node)->region != USA)
		replica++;
	return world_node_by_id(play.world, replica->node)->slot;
}

/* --- setup --- */

static void select_regions(struct selectors *selectors, unsigned regions)
{
	selectors->count = 0;
	for (unsigned i = 0; i < WORLD_REGIONS_MAX; i++)
		if ((regions >> i & 1) && !selector_parse(world_places[i], &selectors->at[selectors->count++], NULL))
			abort();
}

static void add_policies(bool owned)
{
	static const char *const names[] = { "eu-home", "us-home", "directory" };
	static const unsigned regions[] = { EU, 1 << USA, 1 << IRELAND | 1 << GERMANY | 1 << USA };
	static struct policy policies[3];
	struct change_binding binding = { .prefix = "cust/",
		.prefix_size = 5,
		.subject = SUBJECT_BY_SEGMENT,
		.among = bytes_text("eu-home,us-home"),
		.policy = "directory" };
	struct change change = {
		.kind = CHANGE_APPLY, .policies = policies, .policy_count = 3, .bindings = &binding, .binding_count = 1
	};

	for (unsigned i = 0; i < 3; i++) {
		const bool is_home = i < 2;

		found_policy_other(&policies[i], !is_home);
		snprintf(policies[i].name, sizeof(policies[i].name), "%s", names[i]);
		select_regions(&policies[i].store_in, regions[i]);
		select_regions(&policies[i].owners, is_home && owned ? regions[i] : 0);
		policies[i].shards = is_home ? 2 : 1;
	}
	policies[1].spread = SPREAD_NODE;
	policies[1].survive = SURVIVE_NODE;
	if (found_change(play.world, &change, 30 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(play.world, "the policies are refused: %s", found_detail());
}

static void begin(struct world *world, bool owned)
{
	memset(&play, 0, sizeof(play));
	play.world = world;
	play.limit_ms = TIMEOUT_MS;
	world->reply_filter = take_reply;
	add_policies(owned);
	world->silent = EU | 1 << USA;
	story_wait_ms(world, 4000);
	if (!going())
		return;
	play.us_home = map_policy_by_name(world_newest_map(world), "us-home")->id;
	new_client(USA);
	for (int customer = 0; customer < US_CUSTOMERS; customer++)
		expect_ok(change_alias(TXN_PUT, customer, customer, "us-home"), "the creation", customer);
	expect_ok(change_alias(TXN_PUT, EU_CUSTOMER, EU_CUSTOMER, "eu-home"), "the creation", EU_CUSTOMER);
	story_wait_ms(world, 1000);
}

static void end(void)
{
	play.world->reply_filter = NULL;
	play.world->silent = 0;
	play.client.stopped = true;
	client_coordination_clear(&play.commit);
	client_process_clear(&play.client);
	story_wait_ms(play.world, 5000);
}

/* --- scenarios --- */

static void outlast_eu(enum outage outage)
{
	set_outage(EU, outage, true);
	serve_us_customers(6000, FAILOVER_MS, true);
	serve_us_customers(2000, LOCAL_MS, true);
	serve_with_new_client(true);
	serve_us_customers(11000, LOCAL_MS, true); /* Longer than a home counts as silent without a recheck. */
	expect_unavailable(look_up(NOBODY), "a lookup of an unused alias");
	expect_unavailable(look_up(EU_CUSTOMER), "a lookup of an EU customer");
	expect_unavailable(change_alias(TXN_PUT, NEW_CUSTOMER, NEW_CUSTOMER, "us-home"), "a creation");
	expect_unavailable(change_alias(TXN_DELETE, 0, 0, NULL), "a release");
	/* The directory's replica has flushed none of its rows. */
	const unsigned slot = us_directory_slot();
	story_kill(play.world, slot, true);
	story_wait_ms(play.world, 3000);
	new_client(USA);
	serve_us_customers(1, FAILOVER_MS, false);
	story_start(play.world, slot);
	story_wait_ms(play.world, 8000);
	serve_with_new_client(true);
	set_outage(EU, outage, false);
	story_wait_ms(play.world, 8000);
	play.limit_ms = TIMEOUT_MS;
	expect_holder(EU_CUSTOMER, EU_CUSTOMER);
	if (look_up(NOBODY) != STATUS_NOT_FOUND)
		world_fail(play.world, "an unused alias is not reported absent after the outage");
}

/* Even seeds have homes without owners. */
static void play_eu_outage(struct world *world, enum outage outage)
{
	if (outage == LOCKED)
		keys_enable(world);
	begin(world, world->seed % 2 == 1);
	if (going())
		outlast_eu(outage);
	end();
}

static void play_eu_stopped(struct world *world)
{
	play_eu_outage(world, STOPPED);
}

static void play_eu_silent(struct world *world)
{
	play_eu_outage(world, SILENT);
}

static void play_eu_locked(struct world *world)
{
	play_eu_outage(world, LOCKED);
}

static void isolate(unsigned slot)
{
	for (unsigned other = 0; other < play.world->node_count; other++) {
		if (play.world->nodes[other].region != USA) {
			story_cut(play.world, slot, other);
			story_cut(play.world, other, slot);
		}
	}
	story_wait_ms(play.world, 5000);
}

/* The directory keeps its quorum in the EU, and its US replica misses three changes. */
static void play_stale_hints(struct world *world)
{
	begin(world, true);
	if (going()) {
		isolate(us_directory_slot());
		expect_ok(change_alias(TXN_DELETE, 0, 0, NULL), "a release", 0);
		expect_ok(change_alias(TXN_DELETE, 1, 1, NULL), "a release", 1);
		expect_ok(change_alias(TXN_PUT, 1, 2, NULL), "a claim", 2);
		expect_ok(change_alias(TXN_PUT, NEW_CUSTOMER, 3, NULL), "a claim", 3);
		if (look_up(0) != STATUS_NOT_FOUND)
			world_fail(world, "a released alias gave %s %s", status_name(play.status), play.subject);
		expect_holder(1, 2);
		expect_holder(NEW_CUSTOMER, 3);
		set_outage(EU, SILENT, true);
		expect_unavailable(look_up(0), "a lookup of a released alias");
		expect_unavailable(look_up(1), "a lookup of an alias with another holder");
		expect_unavailable(look_up(NEW_CUSTOMER), "a lookup of a new alias");
		expect_holder(2, 2);
		set_outage(EU, SILENT, false);
	}
	end();
}

static void play_us_silent(struct world *world)
{
	begin(world, true);
	if (going()) {
		set_outage(1 << USA, SILENT, true);
		story_wait_ms(world, 4000);
		new_client(IRELAND);
		for (int customer = NEW_CUSTOMER; customer < NEW_CUSTOMER + 8; customer++) {
			play.limit_ms = customer == NEW_CUSTOMER ? FAILOVER_MS : 500;
			expect_ok(change_alias(TXN_PUT, customer, customer, "eu-home"), "the creation", customer);
			expect_holder(customer, customer);
			story_wait_ms(world, 700);
		}
		set_outage(1 << USA, SILENT, false);
	}
	end();
}

/* --- a directory that starts empty --- */

/* Returns the bits of the lost slots. Nothing is repaired. */
static uint64_t lose_directory(void)
{
	uint32_t count;
	const struct map_shard shard = *directory_shards(&count);
	uint64_t lost = 0;

	for (unsigned i = 0; i < shard.replica_count; i++) {
		const unsigned slot = story_slot_of(play.world, shard.replicas[i].node);

		lost |= UINT64_C(1) << slot;
		story_kill(play.world, slot, true);
	}
	story_wait_ms(play.world, 8000);
	const struct operator_orders meta = { .scope = META_GROUP, .lost = lost };
	if (operator_plan(play.world, &meta) == STATUS_OK)
		(void)operator_recover(play.world, &meta);
	(void)operator_recover(play.world,
		&(struct operator_orders){
			.scope = RECOVER_ALL_SHARDS, .lost = lost, .starts_empty = true, .skips_repair = true });
	story_wait_ms(play.world, 15000);
	return lost;
}

static void expect_suspended(const char *when)
{
	const struct operation_spec write = { .operation = OPERATION_PUT,
		.key = bytes_text("cust/30/name"),
		.value = bytes_text("x"),
		.home = "us-home" };

	world_log(play.world, "the directory must be suspended %s", when);
	for (int alias = 0; alias < US_CUSTOMERS; alias++)
		expect_unavailable(look_up(alias), "a lookup");
	expect_unavailable(change_alias(TXN_PUT, 0, 1, NULL), "a claim of a taken alias");
	expect_unavailable(call(write), "a creation");
	expect_unavailable(
		call((struct operation_spec){
			.operation = OPERATION_SUBJECT_JOB, .task = SUBJECT_TASK_ERASE, .key = bytes_text("cust/30") }),
		"an erasure of an unknown subject");
}

static void expect_check(uint64_t lost, bool repairs, bool reopens)
{
	struct check check = { .repairs = repairs };

	operator_check(play.world, lost, &check);
	if (going() && (check_has_suspended_shard(&check) == reopens || check_is_complete(&check) != reopens))
		world_fail(play.world, "the check has %s the directory", reopens ? "not reopened" : "reopened");
	if (going() && reopens && !check_is_consistent(&check))
		world_fail(play.world, "the check has left a finding");
	check_free(&check);
}

/* A replica that does not have the shard's state yet would forward this write. */
static void expect_log_refuses_entry(void)
{
	const struct cluster_map *map = world_newest_map(play.world);
	const struct subject subject = { alias_next_binding(map, NULL), { 1, 1 } };
	uint8_t key[SUBJECT_ROW_KEY_MAX], value[CHECK_VALUE_MAX];
	uint32_t count;
	const uint64_t group = directory_shards(&count)->id;
	struct world_node *at = &play.world->nodes[story_leader_slot_of(play.world, group)];
	const struct rig_leader leader = { at, node_hosted(at->node, group) };
	const uint64_t applied = driver_applied(leader.hosted->driver);
	const struct command create = { .kind = COMMAND_CAS,
		.client = 1,
		.sequence = 1,
		.key = subject_row_key(&subject, SUBJECT_ROW_ENTRY, key),
		.value = subject_entry_encode(&(struct subject_entry){ .generation = 1, .home = play.us_home }, value),
		.guard.kind = GUARD_ENTRIES };

	rig_propose(leader, create);
	story_wait_ms(play.world, 2000);
	if (driver_applied(leader.hosted->driver) == applied || rig_row(leader, create.key).version != 0)
		world_fail(play.world, "a client's entry was not refused by the log of the suspended directory");
}

/* Sends one request of a check to the leader of the directory's shard at this position, as a domctl of that feature
 * level does. */
static const struct message_reply *ask_check(unsigned position, enum check_step step, uint32_t pass, uint8_t level)
{
	uint32_t count;
	const struct map_shard *shard = &directory_shards(&count)[position];
	const struct check_request request = { .step = (uint8_t)step,
		.shard = shard->id,
		.range_epoch = shard->range_epoch,
		.ticket = 1,
		.pass = pass,
		.reads_suspended = level >= FEATURE_EMPTY_DIRECTORY };
	struct packer body;
	uint8_t packed[128];

	pack_init(&body, packed, sizeof(packed));
	check_request_encode(&request, &body);
	const struct message message = { .kind = MESSAGE_ADMIN,
		.admin = { bytes_text(CHECK_VERB_REPAIR), pack_result(&body), 1000 } };
	return found_request(play.world, (unsigned)story_leader_slot_of(play.world, request.shard), &play.world->admin,
		&message, WORLD_SECOND);
}

static void expect_level_3_check_refused(void)
{
	const struct message_reply *reply = ask_check(0, CHECK_SHARD, 1, FEATURE_RECONCILE);

	if (reply == NULL || reply->status != STATUS_UNSUPPORTED)
		world_fail(play.world, "a suspended shard does not refuse the check of a level 3 domctl");
}

static bool is_suspended_after(unsigned position, enum check_step step, uint32_t pass)
{
	const struct message_reply *reply = ask_check(position, step, pass, FEATURE_EMPTY_DIRECTORY);
	struct check_answer answer = { 0 };
	struct unpacker detail;

	if (reply != NULL) {
		unpack_init(&detail, reply->detail);
		check_answer_decode(&detail, &answer);
	}
	if (answer.state != CHECK_READY)
		world_fail(play.world, "the directory does not answer step %u of a check", step);
	return answer.suspended;
}

static void move_customer(const char *name, const char *home)
{
	expect_ok(call((struct operation_spec){ .operation = OPERATION_SUBJECT_JOB,
			  .task = SUBJECT_TASK_MOVE,
			  .key = bytes_text(name),
			  .home = home }),
		"a move", NOBODY);
	story_wait_ms(play.world, 10000);
}

/* Whether the shard serves after a pass that has found nothing missing. */
static bool pass_reopens(unsigned position, uint32_t pass)
{
	(void)is_suspended_after(position, CHECK_SHARD, pass);
	return !is_suspended_after(position, CHECK_REOPEN, pass);
}

/* Uses passes 1 to 3. */
static void outlast_claims(unsigned position)
{
	if (pass_reopens(position, 1) || pass_reopens(position, 2))
		world_fail(play.world, "the directory has reopened while claims on its lost entries are valid");
	for (unsigned i = 0; i < play.world->node_count; i++)
		play.world->nodes[i].wall_error_us += (int64_t)(SUBJECT_CLAIM_US + SUBJECT_CLAIM_US / 10);
	play.world->stats.clock_steps++;
	story_wait_ms(play.world, 10000);
	if (pass_reopens(position, 3))
		world_fail(
			play.world, "a pass that may have begun before the claims expired has reopened the directory");
}

static void expect_doubtful_passes_refused(void)
{
	outlast_claims(0);
	if (!is_suspended_after(0, CHECK_REOPEN, 4))
		world_fail(play.world, "a pass that began at another leader has reopened the directory");
	(void)is_suspended_after(0, CHECK_SHARD, 5);
	move_customer("cust/7", "eu-home");
	if (!is_suspended_after(0, CHECK_REOPEN, 5))
		world_fail(play.world, "a pass during which a subject moved has reopened the directory");
	move_customer("cust/7", "us-home");
}

/* Only the half at position `reopened` serves when the upper one is to be merged into the lower. */
static void split_and_begin_merge(unsigned reopened)
{
	static struct change change;
	uint32_t count;

	change = (struct change){ .kind = CHANGE_SHARD_SPLIT, .range.shard = directory_shards(&count)->id };
	if (found_change(play.world, &change, 10 * (uint64_t)WORLD_SECOND) != STATUS_OK) {
		world_fail(play.world, "the split is refused: %s", found_detail());
		return;
	}
	story_wait_ms(play.world, 20000);
	expect_check(0, true, false);
	expect_suspended("after a split, and a repair that came too early");
	outlast_claims(reopened);
	if (!pass_reopens(reopened, 4))
		world_fail(play.world, "a rebuilt shard stays suspended after the claims have expired");
	const struct map_shard *halves = directory_shards(&count);
	change = (struct change){ .kind = CHANGE_SHARD_MERGE,
		.range = { .shard = halves[0].id, .merged = halves[count - 1].id } };
	if (found_change(play.world, &change, 10 * (uint64_t)WORLD_SECOND) != STATUS_OK)
		world_fail(play.world, "the merge is refused: %s", found_detail());
	story_wait_ms(play.world, 20000);
	(void)directory_shards(&count);
	if (count != 2)
		world_fail(play.world, "a suspended shard was merged with one that serves");
}

static void expect_rebuilt(void)
{
	uint32_t count;

	new_client(USA);
	for (int customer = 0; customer < US_CUSTOMERS; customer++) {
		expect_holder(customer, customer);
		use_keys(customer);
	}
	expect_holder(EU_CUSTOMER, EU_CUSTOMER);
	if (look_up(NOBODY) != STATUS_NOT_FOUND || change_alias(TXN_PUT, 0, 1, NULL) != STATUS_CONFLICT)
		world_fail(play.world, "the rebuilt directory does not tell free aliases from taken ones");
	expect_ok(change_alias(TXN_PUT, NEW_CUSTOMER, NEW_CUSTOMER, "eu-home"), "the creation", NEW_CUSTOMER);
	story_wait_ms(play.world, 20000);
	(void)directory_shards(&count);
	if (count != 1)
		world_fail(play.world, "the merge does not end after the directory has reopened");
}

/* With an odd seed the homes have owners, and the suspended shard is split and merged. */
static void play_emptied(struct world *world)
{
	const bool reshapes = world->seed % 2 == 1;

	world->silent = ~0U;
	begin(world, reshapes);
	const uint64_t lost = going() ? lose_directory() : 0;
	if (going()) {
		new_client(USA);
		expect_suspended("after the recovery");
		use_keys(0);
		expect_log_refuses_entry();
		expect_level_3_check_refused();
		if (!reshapes)
			expect_doubtful_passes_refused();
		expect_check(lost, false, false);
		/* The operator does not reach the US home. */
		uint64_t unreached = lost;
		for (unsigned slot = 0; slot < world->node_count; slot++)
			unreached |= (uint64_t)(world->nodes[slot].region == USA) << slot;
		expect_check(unreached, true, false);
		expect_suspended("while a home is unread");
		operator_replace_fenced(world);
	}
	if (going() && reshapes)
		split_and_begin_merge((unsigned)(world->seed / 2 % 2));
	if (going())
		expect_check(0, true, true);
	if (going()) {
		story_wait_ms(world, 5000);
		expect_rebuilt();
	}
	end();
}

/* --- a home that is recovered --- */

static void cut_apart(unsigned slot, unsigned other)
{
	story_cut(play.world, slot, other);
	story_cut(play.world, other, slot);
}

/* Gives alias 0 to the EU customer, and recovers customer 0's shard from a replica that has missed the release. The
 * directory keeps all its nodes. */
static void lose_release(void)
{
	const struct map_shard shard = *map_shard_of(world_newest_map(play.world), play.us_home, bytes_text("cust/0"));
	const struct map_replica *survivor =
		map_replica_on(shard.replicas, shard.replica_count, play.world->nodes[us_directory_slot()].id);
	const unsigned kept = story_slot_of(play.world, (survivor != NULL ? survivor : shard.replicas)->node);
	uint64_t lost = 0;

	for (unsigned i = 0; i < shard.replica_count; i++) {
		const unsigned slot = story_slot_of(play.world, shard.replicas[i].node);

		if (slot != kept) {
			lost |= UINT64_C(1) << slot;
			cut_apart(slot, kept);
		}
	}
	story_wait_ms(play.world, 5000);
	expect_ok(change_alias(TXN_DELETE, 0, 0, NULL), "a release", 0);
	expect_ok(change_alias(TXN_PUT, 0, EU_CUSTOMER, NULL), "a claim", EU_CUSTOMER);
	story_wait_ms(play.world, 1000);
	for (unsigned slot = 0; slot < play.world->node_count; slot++)
		if (lost >> slot & 1)
			story_kill(play.world, slot, true);
	story_wait_ms(play.world, 8000);
	(void)operator_recover(play.world,
		&(struct operator_orders){ .scope = RECOVER_ALL_SHARDS, .lost = lost, .skips_repair = true });
	story_wait_ms(play.world, 5000);
	if (going() && driver_write_epoch(node_hosted(play.world->nodes[kept].node, shard.id)->driver) == 0)
		world_fail(play.world, "a recovered home serves maps from before its recovery");
}

/* With its US replica isolated, the directory then has no quorum. Every shard of the EU home keeps one. */
static void cut_eu_directory_apart(void)
{
	uint32_t count;
	const struct map_shard *shard = directory_shards(&count);

	for (unsigned i = 0; i < shard->replica_count; i++)
		cut_apart(story_slot_of(play.world, shard->replicas[i].node),
			story_slot_of(play.world, shard->replicas[(i + 1) % shard->replica_count].node));
	story_wait_ms(play.world, 8000);
}

static void play_recovered_home(struct world *world)
{
	world->silent = ~0U;
	begin(world, false);
	if (going()) {
		expect_ok(change_alias(TXN_PUT, NEW_CUSTOMER, NEW_CUSTOMER, "us-home"), "the creation", NEW_CUSTOMER);
		move_customer("cust/30", "eu-home");
		isolate(us_directory_slot());
		lose_release();
	}
	if (going())
		expect_holder(0, EU_CUSTOMER);
	if (going()) {
		cut_eu_directory_apart();
		new_client(USA);
		expect_holder(EU_CUSTOMER, EU_CUSTOMER);
	}
	if (going())
		expect_holder(NEW_CUSTOMER, NEW_CUSTOMER);
	if (going()) { /* Once the replica has caught up, the recovered home confirms its hints again. */
		story_whole_again(world);
		story_wait_ms(world, 10000);
		new_client(USA);
		set_outage(EU, SILENT, true);
		story_wait_ms(world, 5000);
	}
	for (int customer = 1; going() && customer < US_CUSTOMERS; customer++)
		expect_holder(customer, customer);
	if (going()) {
		set_outage(EU, SILENT, false);
		operator_replace_fenced(world);
	}
	if (going())
		move_customer("cust/1", "eu-home");
	end();
}

static void production(struct world_knobs *knobs)
{
	story_calm(knobs);
	knobs->nodes_per_region = 3;
	knobs->clients_per_region = 1;
	knobs->wide = knobs->ordered = knobs->signed_rules = true;
	knobs->follow = knobs->watched = knobs->outside = knobs->local_reads = knobs->drains = false;
	knobs->clock_jumps = knobs->clock_steps = knobs->disk_full = knobs->bit_flips = knobs->damages = false;
	knobs->jitter_percent = knobs->cold = 0;
	knobs->support_us = 1000000;
	knobs->heartbeat_us = 100000;
	knobs->disk_us = 300;
}

/* The US home keeps three nodes after one is lost. */
static void with_spare_nodes(struct world_knobs *knobs)
{
	production(knobs);
	knobs->nodes_per_region = 4;
}

static void with_two_spare_nodes(struct world_knobs *knobs)
{
	production(knobs);
	knobs->nodes_per_region = 5;
}

static const struct scenario scenarios[] = {
	{ "directory-eu-stopped", "US customers log in and use their keys while the EU is down", production,
		play_eu_stopped },
	{ "directory-eu-silent", "the same while the EU is cut off", production, play_eu_silent },
	{ "directory-eu-locked", "the same while the EU has no encryption keys", production, play_eu_locked },
	{ "directory-stale-hints", "a directory replica that is cut off has rows that are no longer true", production,
		play_stale_hints },
	{ "directory-us-silent", "customers sign up in the EU while the US is cut off", production, play_us_silent },
	{ "directory-emptied", "every copy of the directory is lost, and a check rebuilds it from the homes",
		with_spare_nodes, play_emptied },
	{ "directory-recovered-home",
		"a home forgets the release of an alias, which a directory replica has missed too",
		with_two_spare_nodes, play_recovered_home },
};
const struct stories stories_directory_outage = { scenarios, sizeof(scenarios) / sizeof(scenarios[0]) };
