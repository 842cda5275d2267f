/* tests/unit/server/test_group_driver_expire.c: values that end, by the log and by no clock of a reader. */
#include "tests/unit/server/driver_cluster.h"

#include "replication/group/hlc.h"
#include "server/replica/erasure/erase.h"
#include "wire/txn.h"

static struct cluster cluster;

static int setup(void **state)
{
	*state = &cluster;
	cluster_open(&cluster);
	cluster_of_three(&cluster, SLOT_SHARD);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	cluster_close(&cluster);
	return 0;
}

static struct driver *driver_at(uint64_t node)
{
	return cluster.nodes[node].drivers[SLOT_SHARD];
}

static struct command living(const char *key, const char *value, uint64_t life_ms)
{
	struct command command = put(key, value);
	command.life_us = life_ms * 1000;
	return command;
}

static struct command ending(const char *key, const char *value, uint64_t expires_us)
{
	struct command command = put(key, value);
	command.expires_us = expires_us;
	return command;
}

/* What the engine has now: nobody is asked. */
static struct stored_value stored_at(uint64_t node, const char *key)
{
	struct buffer *row = NULL;
	struct stored_value stored = { 0 };
	enum status status = engine_get(driver_engine(driver_at(node)), ENGINE_SPACE_KEYS, bytes_text(key), &row);
	if (status == STATUS_OK)
		assert_int_equal(stored_value_decode(buffer_bytes(row), &stored), STATUS_OK);
	else
		assert_int_equal(status, STATUS_NOT_FOUND);
	stored.value = bytes_of(NULL, 0);
	buffer_unref(row);
	return stored;
}

static bool there(uint64_t node, const char *key)
{
	return stored_at(node, key).version != 0;
}

static bool count_row(void *arg, struct bytes key, struct bytes value)
{
	(void)key;
	(void)value;
	++*(unsigned *)arg;
	return true;
}

static unsigned rows_of(uint64_t node, enum engine_space space)
{
	unsigned count = 0;
	bool more;
	assert_int_equal(engine_scan(driver_engine(driver_at(node)), space, bytes_of(NULL, 0), bytes_of(NULL, 0), 0, 0,
				 count_row, &count, &more),
		STATUS_OK);
	return count;
}

/* The wall clock goes on, or back, and nobody has noticed yet. */
static void wall_jump(int64_t ms)
{
	cluster.time.wall_us += (uint64_t)(ms * 1000);
}

static void walls_noticed(void)
{
	for (uint64_t id = 1; id <= NODES; id++)
		if (cluster.nodes[id].up && driver_at(id))
			driver_wall_moved(driver_at(id), cluster.time);
}

static void assert_gone(const char *key)
{
	assert_converged(&cluster, SLOT_SHARD);
	for (uint64_t node = 1; node <= 3; node++)
		if (cluster.nodes[node].up)
			assert_false(there(node, key));
}

static void test_a_value_ends(void **state)
{
	(void)state;
	struct command command = living("k", "v", 300);
	struct driver_outcome outcome = commit(&cluster, &command);
	uint64_t expires_us = hlc_wall_us(outcome.version) + 300000, leader = cluster_leader(&cluster, SLOT_SHARD);
	assert_converged(&cluster, SLOT_SHARD);
	for (uint64_t node = 1; node <= 3; node++)
		assert_int_equal(stored_at(node, "k").expires_us, expires_us);
	while (there(leader, "k")) {
		assert_true(cluster.time.wall_us < expires_us + 20000); /* about a commit later, not a period */
		cluster_step(&cluster);
	}
	assert_true(cluster.time.wall_us >= expires_us);
	assert_gone("k");
	for (uint64_t node = 1; node <= 3; node++)
		assert_int_equal(rows_of(node, ENGINE_SPACE_ENDS), 0);
}

static void test_one_without_an_end_stays(void **state)
{
	(void)state;
	struct command mortal = living("k", "v", 200), eternal = put("k", "w");
	commit(&cluster, &mortal);
	uint64_t version = commit(&cluster, &eternal).version;
	cluster_run(&cluster, 30000);
	assert_converged(&cluster, SLOT_SHARD);
	for (uint64_t node = 1; node <= 3; node++) {
		assert_int_equal(stored_at(node, "k").version, version);
		assert_int_equal(rows_of(node, ENGINE_SPACE_ENDS), 0); /* each has cleaned for itself */
		assert_int_equal(driver_deadline(driver_at(node)), UINT64_MAX);
	}
}

/* To the microsecond, wherever and however it gets there. */
static void test_an_end_that_is_given_comes_back(void **state)
{
	(void)state;
	uint64_t expires_us = cluster.time.wall_us + 86400123456;
	struct command command = ending("k", "v", expires_us);
	commit(&cluster, &command);
	assert_converged(&cluster, SLOT_SHARD);
	node_stop(&cluster.nodes[1], true);
	node_start(&cluster.nodes[1]);
	cluster_run(&cluster, 1000);
	wall_jump(80000000); /* past its slot */
	walls_noticed();
	cluster_run(&cluster, 15000);
	for (uint64_t node = 1; node <= 3; node++) {
		assert_int_equal(stored_at(node, "k").expires_us, expires_us);
		assert_int_equal(rows_of(node, ENGINE_SPACE_ENDS), 1);
	}
	wall_jump(6400000);
	walls_noticed();
	cluster_run(&cluster, 1000);
	assert_gone("k");
}

/* Its time has come for the log when a later entry has that time, whether an EXPIRE was before it or not. */
static void test_writes_find_nothing_where_a_value_has_ended(void **state)
{
	(void)state;
	static const char *const keys[] = { "absent", "same", "delete" };
	uint64_t versions[3], tokens[3];
	for (unsigned i = 0; i < 3; i++) {
		struct command command = living(keys[i], "v", 60000);
		versions[i] = commit(&cluster, &command).version;
	}
	uint64_t leader = cluster_leader(&cluster, SLOT_SHARD);
	struct command commands[] = {
		{ .kind = COMMAND_CAS, .key = bytes_text("absent"), .value = bytes_text("w") },
		{ .kind = COMMAND_CAS, .key = bytes_text("same"), .value = bytes_text("w"), .version = versions[1] },
		{ .kind = COMMAND_DELETE, .key = bytes_text("delete") },
	};
	wall_jump(61000);
	for (unsigned i = 0; i < 3; i++)
		tokens[i] = propose(&cluster, leader, &commands[i]);
	const struct driver_outcome absent = await(&cluster, tokens[0])->outcome;
	assert_int_equal(absent.status, STATUS_OK);
	assert_true(absent.version > versions[0]);
	assert_int_equal(await(&cluster, tokens[1])->outcome.status, STATUS_CONFLICT);
	assert_int_equal(await(&cluster, tokens[1])->outcome.version, 0);
	assert_int_equal(await(&cluster, tokens[2])->outcome.status, STATUS_NOT_FOUND);
	/* What one writer was told, every reader sees. */
	assert_false(there(leader, "same"));
	assert_false(there(leader, "delete"));
	cluster_run(&cluster, 20000);
	assert_converged(&cluster, SLOT_SHARD);
	assert_int_equal(stored_at(leader, "absent").version, absent.version);
	assert_int_equal(rows_of(leader, ENGINE_SPACE_ENDS), 0);
}

/* An EXPIRE is on its way when the key is written again. */
static void test_a_new_value_outlives_the_end_of_the_old(void **state)
{
	(void)state;
	struct command old = living("k", "old", 1000), fresh = living("k", "fresh", 3600000);
	struct command expire = { .kind = COMMAND_EXPIRE, .key = bytes_text("k") };
	commit(&cluster, &old);
	uint64_t leader = cluster_leader(&cluster, SLOT_SHARD);
	wall_jump(2000);
	uint64_t put_token = propose(&cluster, leader, &fresh), expire_token = propose(&cluster, leader, &expire);
	uint64_t version = await(&cluster, put_token)->outcome.version;
	assert_int_equal(await(&cluster, expire_token)->outcome.status, STATUS_OK);
	cluster_run(&cluster, 20000);
	assert_converged(&cluster, SLOT_SHARD);
	for (uint64_t node = 1; node <= 3; node++)
		assert_int_equal(stored_at(node, "k").version, version);
}

/* A leader whose clock is ahead may ask for it; the entry's own time decides. */
static void test_nothing_ends_before_its_time(void **state)
{
	(void)state;
	struct command command = living("k", "v", 60000);
	struct command expire = { .kind = COMMAND_EXPIRE, .key = bytes_text("k") };
	commit(&cluster, &command);
	assert_int_equal(commit(&cluster, &expire).status, STATUS_OK);
	assert_true(there(cluster_leader(&cluster, SLOT_SHARD), "k"));
	wall_jump(-3600000);
	walls_noticed();
	cluster_run(&cluster, 100000); /* late by its clock */
	assert_true(there(cluster_leader(&cluster, SLOT_SHARD), "k"));
	wall_jump(3600000);
	walls_noticed();
	cluster_run(&cluster, 100);
	assert_gone("k");
}

/* A leader's clock was an hour ahead, and the log's time stands there since. What is written now and is to end before
 * that ends when it should, and not at the next write. */
static void test_a_clock_that_was_ahead_ends_nothing_early(void **state)
{
	(void)state;
	struct command before = put("x", "v");
	wall_jump(3600000);
	commit(&cluster, &before);
	wall_jump(-3600000);
	walls_noticed();
	uint64_t expires_us = cluster.time.wall_us + 10000000;
	struct command first = ending("k", "v", expires_us), next = ending("k", "w", expires_us);
	struct txn_part parts[] = { { .kind = TXN_EXPECT, .key = bytes_text("k") },
		{ .kind = TXN_PUT,
			.key = bytes_text("k"),
			.value = bytes_text("u"),
			.ends = true,
			.expires_us = expires_us } };
	uint8_t packed[128];
	struct packer packer;
	next.kind = COMMAND_CAS;
	next.version = commit(&cluster, &first).version;
	assert_true(hlc_wall_us(next.version) > expires_us);
	parts[0].version = commit(&cluster, &next).version;
	assert_true(parts[0].version > next.version);
	pack_init(&packer, packed, sizeof(packed));
	txn_part_pack(&parts[0], &packer);
	txn_part_pack(&parts[1], &packer);
	struct command txn = { .kind = COMMAND_TXN, .value = pack_result(&packer) };
	assert_int_equal(commit(&cluster, &txn).status, STATUS_OK);
	cluster_run(&cluster, 9000);
	assert_true(there(cluster_leader(&cluster, SLOT_SHARD), "k"));
	cluster_run(&cluster, 2000);
	assert_gone("k");
}

/* As a backup or a move does. The log has no such version yet. */
static uint64_t raise_by_a_day(void)
{
	const uint64_t leader = cluster_leader(&cluster, SLOT_SHARD);

	driver_raise_versions(driver_at(leader), hlc_next(0, cluster.time.wall_us + 86400000000));
	return leader;
}

static void test_raised_versions_expire_no_live_key(void **state)
{
	(void)state;
	static char large[4096]; /* Its origin would get a reference. */
	struct command lock = living("k", "v", 10000), rival = by(put("k", "w"), 77, 1, false);

	memset(large, 'w', sizeof(large));
	rival.kind = COMMAND_CAS;
	rival.value = bytes_of(large, sizeof(large));
	const uint64_t version = commit(&cluster, &lock).version;
	assert_converged(&cluster, SLOT_SHARD);
	const uint64_t leader = raise_by_a_day();
	const struct driver_outcome refused = await(&cluster, propose(&cluster, leader % 3 + 1, &rival))->outcome;
	assert_int_equal(refused.status, STATUS_CONFLICT);
	assert_int_equal(refused.version, version);
	wall_jump(11000);
	rival.sequence++;
	assert_int_equal(await(&cluster, propose(&cluster, leader, &rival))->outcome.status, STATUS_OK);
	assert_converged(&cluster, SLOT_SHARD);
}

static void test_a_ttl_counts_from_the_clock_when_versions_are_ahead(void **state)
{
	(void)state;
	struct command command = living("k", "v", 10000), expire = { .kind = COMMAND_EXPIRE, .key = bytes_text("k") };
	const uint64_t leader = raise_by_a_day(), before_us = cluster.time.wall_us;

	commit(&cluster, &command);
	assert_in_range(stored_at(leader, "k").expires_us, before_us + 10000000, cluster.time.wall_us + 10000000);
	commit(&cluster, &expire); /* Proposed for an earlier value. */
	cluster_run(&cluster, 9000);
	assert_true(there(leader, "k"));
	cluster_run(&cluster, 2000);
	assert_gone("k");
}

static bool is_at_level_3(void *arg, enum feature feature)
{
	(void)arg;
	return feature <= 3;
}

static void test_level_3_logs_no_clock(void **state)
{
	(void)state;
	struct command command = living("k", "v", 10000);
	const uint64_t leader = raise_by_a_day();

	cluster.owners[leader].has_feature = is_at_level_3;
	const uint64_t version = commit(&cluster, &command).version;
	assert_int_equal(stored_at(leader, "k").expires_us, hlc_wall_us(version) + 10000000);
}

static void test_a_retry_brings_nothing_back(void **state)
{
	(void)state;
	struct command command = by(living("k", "v", 200), 77, 1, false);
	struct driver_outcome first = commit(&cluster, &command);
	cluster_run(&cluster, 1000);
	assert_gone("k");
	command.retry = true;
	struct driver_outcome again = commit(&cluster, &command);
	assert_int_equal(again.status, STATUS_OK);
	assert_true(again.duplicate);
	assert_int_equal(again.version, first.version);
	assert_gone("k");
}

/* The leader is lost after the time has come and before anybody else has the entry. */
static void test_the_next_leader_goes_on(void **state)
{
	(void)state;
	for (unsigned steps = 0; steps < 6; steps++) {
		struct command command = living("k", "v", 300);
		commit(&cluster, &command);
		uint64_t leader = cluster_leader(&cluster, SLOT_SHARD);
		assert_converged(&cluster, SLOT_SHARD);
		cluster_run(&cluster, 250);
		while (cluster.time.wall_us < stored_at(leader, "k").expires_us)
			cluster_step(&cluster);
		for (unsigned i = 0; i < steps; i++)
			cluster_step(&cluster);
		cluster.nodes[leader].cut = true;
		cluster_run(&cluster, 3000);
		assert_false(there(cluster_leader(&cluster, SLOT_SHARD), "k"));
		cluster.nodes[leader].cut = false;
		cluster_run(&cluster, 1000);
		assert_gone("k");
	}
}

static void test_thousands_end_at_once(void **state)
{
	(void)state;
	enum { COUNT = 2000, IN_FLIGHT = 256 };
	uint64_t expires_us = cluster.time.wall_us + 60000000, leader = cluster_leader(&cluster, SLOT_SHARD), token = 0;
	static char keys[COUNT][8];
	for (unsigned i = 0; i < COUNT; i++) {
		snprintf(keys[i], sizeof(keys[i]), "k%u", i);
		struct command command = ending(keys[i], "v", expires_us);
		token = propose(&cluster, leader, &command);
		if (i % 500 == 499)
			await(&cluster, token);
	}
	assert_int_equal(rows_of(leader, ENGINE_SPACE_KEYS), COUNT);
	wall_jump(60000);
	walls_noticed();
	while (rows_of(leader, ENGINE_SPACE_KEYS) > 0) {
		struct group_status status = group_status(driver_group(driver_at(leader)), cluster.time.now_ns);
		assert_true(status.last - status.commit <= IN_FLIGHT);
		assert_true(cluster.time.wall_us < expires_us + 1000000);
		cluster_step(&cluster);
	}
	assert_converged(&cluster, SLOT_SHARD);
	assert_int_equal(rows_of(leader, ENGINE_SPACE_ENDS), 0);
}

/* A session's key: each access begins its life anew. */
static void test_refreshed_again_and_again(void **state)
{
	(void)state;
	uint64_t leader = cluster_leader(&cluster, SLOT_SHARD);
	for (unsigned i = 0; i < 1000; i++) {
		struct command command = living("k", "v", 1800000);
		assert_int_equal(await(&cluster, propose(&cluster, leader, &command))->outcome.status, STATUS_OK);
		wall_jump(7000);
		walls_noticed();
	}
	cluster_run(&cluster, 11000); /* who does not lead cleans later */
	assert_converged(&cluster, SLOT_SHARD);
	for (uint64_t node = 1; node <= 3; node++) {
		assert_true(there(node, "k"));
		assert_true(rows_of(node, ENGINE_SPACE_ENDS) <= 20);
	}
	wall_jump(1800000);
	walls_noticed();
	cluster_run(&cluster, 20000);
	assert_gone("k");
	for (uint64_t node = 1; node <= 3; node++)
		assert_int_equal(rows_of(node, ENGINE_SPACE_ENDS), 0);
}

/* Every copy may read alone: once the EXPIRE is in its log, a read waits for it; before, the key is there. */
static void test_local_reads_wait_for_the_end(void **state)
{
	(void)state;
	struct command command = living("k", "v", 3600000);
	uint64_t leader = cluster_leader(&cluster, SLOT_SHARD), follower = leader % 3 + 1;
	struct membership wanted = *group_membership(driver_group(driver_at(leader)));
	struct driver_read_of of = { .key_hash = hash64(bytes_text("k")) },
			      other = { .key_hash = hash64(bytes_text("x")) };
	struct driver_read_of scan = { .scan = true, .prefix = bytes_text("k") };
	struct driver_read_of elsewhere = { .scan = true, .prefix = bytes_text("x") };
	wanted.local_reads = true;
	assert_int_equal(driver_change_membership(driver_at(leader), &wanted, cluster.time), STATUS_OK);
	for (unsigned i = 0; i < 200 && !driver_may_read(driver_at(follower), cluster.time.now_ns); i++)
		cluster_run(&cluster, 20);
	commit(&cluster, &command);
	assert_converged(&cluster, SLOT_SHARD);
	cluster_run(&cluster, 200);
	wall_jump(3700000); /* the follower's clock says that it is over: nothing follows from that */
	uint64_t now_ns = cluster.time.now_ns, token = token_next(&cluster);
	assert_int_equal(driver_read_by_lease(driver_at(follower), token, &of, now_ns), DRIVER_READ_SERVE);
	assert_true(there(follower, "k"));
	uint64_t last = group_status(driver_group(driver_at(follower)), now_ns).last;
	walls_noticed();
	while (group_status(driver_group(driver_at(follower)), cluster.time.now_ns).last == last)
		cluster_step(&cluster);
	assert_true(there(follower, "k"));
	now_ns = cluster.time.now_ns;
	token = token_next(&cluster);
	uint64_t scan_token = token_next(&cluster);
	assert_int_equal(driver_read_by_lease(driver_at(follower), token, &of, now_ns), DRIVER_READ_HELD);
	assert_int_equal(driver_read_by_lease(driver_at(follower), scan_token, &scan, now_ns), DRIVER_READ_HELD);
	assert_int_equal(driver_read_by_lease(driver_at(follower), 0, &other, now_ns), DRIVER_READ_SERVE);
	assert_int_equal(driver_read_by_lease(driver_at(follower), 0, &elsewhere, now_ns), DRIVER_READ_SERVE);
	assert_int_equal(await(&cluster, token)->outcome.status, STATUS_OK);
	assert_false(there(follower, "k"));
	assert_gone("k");
}

static struct command with_row(uint8_t kind, const struct command_row *row)
{
	static uint8_t packed[4096];
	struct packer packer;
	pack_init(&packer, packed, sizeof(packed));
	assert_true(command_row_add(kind, &packer, row));
	return (struct command){ .kind = kind,
		.operation = 40,
		.map_epoch = 7,
		.version = kind == COMMAND_ADOPT ? row->version : 0,
		.value = pack_result(&packer) };
}

/* From another shard, with its end; there it is removed, and ends no more. */
static void test_an_adopted_value_ends_here(void **state)
{
	(void)state;
	uint64_t expires_us = cluster.time.wall_us + 60000000;
	struct command_row row = { (cluster.time.wall_us - 5000000) << 12, bytes_text("k"), bytes_text("v"), expires_us,
		false };
	struct command adopt = with_row(COMMAND_ADOPT, &row);
	assert_int_equal(commit(&cluster, &adopt).status, STATUS_OK);
	uint64_t leader = cluster_leader(&cluster, SLOT_SHARD);
	assert_int_equal(stored_at(leader, "k").expires_us, expires_us);
	assert_int_equal(rows_of(leader, ENGINE_SPACE_ENDS), 1);
	struct command purge = with_row(COMMAND_PURGE, &row);
	assert_int_equal(commit(&cluster, &purge).status, STATUS_OK);
	assert_int_equal(rows_of(leader, ENGINE_SPACE_ENDS), 0);
	adopt = with_row(COMMAND_ADOPT, &row);
	assert_int_equal(commit(&cluster, &adopt).status, STATUS_OK);
	wall_jump(61000);
	walls_noticed();
	cluster_run(&cluster, 200);
	assert_gone("k");
}

/* However long a client has it live: else no leader could hand it over, and each would stop at trying. */
static void test_the_longest_life_can_go_to_another_shard(void **state)
{
	(void)state;
	struct command longest = put("k", "v"), parts = { .kind = COMMAND_TXN, .life_us = LIFE_US_MAX };
	uint8_t packed[64];
	struct packer packer;
	longest.life_us = LIFE_US_MAX;
	pack_init(&packer, packed, sizeof(packed));
	txn_part_pack(&(struct txn_part){ .kind = TXN_PUT, .key = bytes_text("t"), .value = bytes_text("v") }, &packer);
	parts.value = pack_result(&packer);
	assert_int_equal(commit(&cluster, &longest).status, STATUS_OK);
	assert_int_equal(commit(&cluster, &parts).status, STATUS_OK);
	for (unsigned i = 0; i < 2; i++) {
		const char *key = i == 0 ? "k" : "t";
		struct stored_value stored = stored_at(cluster_leader(&cluster, SLOT_SHARD), key);
		assert_true(stored.expires_us <= LIFE_US_MAX);
		struct command_row row = { stored.version + 1, bytes_text(key), bytes_text("w"), stored.expires_us,
			false };
		struct command adopt = with_row(COMMAND_ADOPT, &row);
		assert_int_equal(commit(&cluster, &adopt).status, STATUS_OK);
		assert_int_equal(stored_at(cluster_leader(&cluster, SLOT_SHARD), key).version, stored.version + 1);
	}
}

/* The log does not go back that far: who was away gets the rows, and makes of them what it needs to lead. */
static void test_a_snapshot_brings_the_ends(void **state)
{
	(void)state;
	uint64_t leader = cluster_leader(&cluster, SLOT_SHARD), away = leader % 3 + 1;
	struct command mortal = living("k", "v", 3600000), other = living("left", "v", 7200000),
		       eternal = put("left", "v");
	cluster.nodes[away].cut = true;
	commit(&cluster, &mortal);
	commit(&cluster, &other);
	commit(&cluster, &eternal);
	assert_int_equal(rows_of(cluster_leader(&cluster, SLOT_SHARD), ENGINE_SPACE_ENDS), 2);
	for (uint64_t node = 1; node <= 3; node++)
		if (node != away)
			assert_int_equal(driver_flush(driver_at(node), 0, cluster.time), STATUS_OK);
	cluster.nodes[away].cut = false;
	cluster_run(&cluster, 3000);
	assert_true(cluster.chunks_sent > 0);
	assert_converged(&cluster, SLOT_SHARD);
	assert_int_equal(rows_of(away, ENGINE_SPACE_ENDS), 1); /* nothing that means nothing */
	leader = cluster_leader(&cluster, SLOT_SHARD);
	if (leader != away)
		driver_transfer(driver_at(leader), replica_of(away, SLOT_SHARD), cluster.time);
	cluster_run(&cluster, 1000);
	assert_int_equal(cluster_leader(&cluster, SLOT_SHARD), away);
	wall_jump(3700000);
	walls_noticed();
	cluster_run(&cluster, 200);
	assert_gone("k");
}

/* Names of keys that are gone lie in the ENDS until then; an erasure does not wait. */
static void test_an_erasure_takes_what_means_nothing(void **state)
{
	(void)state;
	struct command mortal = living("name", "v", 3600000), eternal = put("name", "v"),
		       kept = living("k", "v", 3600000);
	struct command gone = { .kind = COMMAND_DELETE, .key = bytes_text("name") };
	commit(&cluster, &mortal);
	commit(&cluster, &eternal);
	commit(&cluster, &kept);
	commit(&cluster, &gone);
	assert_converged(&cluster, SLOT_SHARD);
	for (uint64_t node = 1; node <= 3; node++) {
		assert_int_equal(rows_of(node, ENGINE_SPACE_ENDS), 2);
		driver_erase(driver_at(node), driver_applied(driver_at(node)));
	}
	cluster_run(&cluster, 3000);
	for (uint64_t node = 1; node <= 3; node++) {
		assert_true(driver_erased(driver_at(node)));
		assert_int_equal(rows_of(node, ENGINE_SPACE_ENDS), 1);
	}
}

static void erase_leaves_rows(void (*erase)(struct driver *, uint64_t), unsigned rows)
{
	assert_converged(&cluster, SLOT_SHARD);
	for (uint64_t node = 1; node <= 3; node++)
		erase(driver_at(node), driver_applied(driver_at(node)));
	cluster_run(&cluster, 3000);
	for (uint64_t node = 1; node <= 3; node++) {
		assert_true(driver_erased(driver_at(node)));
		assert_int_equal(rows_of(node, ENGINE_SPACE_ENDS), rows);
	}
}

static void leave_stale_row(const char *key)
{
	struct command mortal = living(key, "v", 3600000), eternal = put(key, "v");

	commit(&cluster, &mortal);
	commit(&cluster, &eternal);
}

static void delete_key(const char *key)
{
	commit(&cluster, &(struct command){ .kind = COMMAND_DELETE, .key = bytes_text(key) });
}

/* The stale row of a key that is still there shows that the key was not looked up. */
static void test_an_erasure_on_demand_looks_up_only_deleted_keys(void **state)
{
	(void)state;
	leave_stale_row("first");
	erase_leaves_rows(driver_erase_deleted, 0); /* What was deleted before the replica opened is unknown. */
	leave_stale_row("now");
	leave_stale_row("later");
	leave_stale_row("never");
	delete_key("now");
	erase_leaves_rows(driver_erase_deleted, 2);
	delete_key("later");
	erase_leaves_rows(driver_erase_deleted, 1);
	delete_key("absent");
	erase_leaves_rows(driver_erase, 0);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		TEST(test_a_value_ends),
		TEST(test_one_without_an_end_stays),
		TEST(test_an_end_that_is_given_comes_back),
		TEST(test_writes_find_nothing_where_a_value_has_ended),
		TEST(test_a_new_value_outlives_the_end_of_the_old),
		TEST(test_nothing_ends_before_its_time),
		TEST(test_a_clock_that_was_ahead_ends_nothing_early),
		TEST(test_raised_versions_expire_no_live_key),
		TEST(test_a_ttl_counts_from_the_clock_when_versions_are_ahead),
		TEST(test_level_3_logs_no_clock),
		TEST(test_a_retry_brings_nothing_back),
		TEST(test_the_next_leader_goes_on),
		TEST(test_thousands_end_at_once),
		TEST(test_refreshed_again_and_again),
		TEST(test_local_reads_wait_for_the_end),
		TEST(test_an_adopted_value_ends_here),
		TEST(test_the_longest_life_can_go_to_another_shard),
		TEST(test_a_snapshot_brings_the_ends),
		TEST(test_an_erasure_takes_what_means_nothing),
		TEST(test_an_erasure_on_demand_looks_up_only_deleted_keys),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
