/* How replicas apply imports, sweeps and scrubs of feed rows, and what a recovery does to feeds. */
#include "server/replica/feed/queue.h"
#include "server/replica/recovery/rebuild.h"
#include "server/replica/row_reader.h"
#include "server/replica/placement/sweep.h"
#include "tests/unit/server/driver_cluster.h"
#include "wire/command_copy.h"
#include "wire/command_sweep.h"

enum { FEED = 5, OPERATION = 40, EPOCH = 7 };

static struct cluster cluster;
static struct packer inner, outer; /* Reused by every command. */

static struct driver *driver_of(uint64_t node)
{
	return cluster.nodes[node].drivers[SLOT_SHARD];
}

static void begin_command(void)
{
	static uint8_t memory[2][1024];

	pack_init(&inner, memory[0], sizeof(memory[0]));
	pack_init(&outer, memory[1], sizeof(memory[1]));
}

static struct command command_of(uint8_t kind)
{
	return (struct command){ .kind = kind,
		.operation = kind == COMMAND_FEED ? 0 : OPERATION,
		.map_epoch = EPOCH,
		.value = pack_result(&outer) };
}

static uint64_t apply(struct command command)
{
	const struct driver_outcome outcome = commit(&cluster, &command);

	assert_int_equal(outcome.status, STATUS_OK);
	return outcome.version;
}

static struct command sync_of(uint64_t feeds)
{
	begin_command();
	for (uint64_t i = 0; i < feeds; i++)
		feed_capture_encode(&(struct feed_capture){ .id = FEED + i }, &inner);
	feed_step_encode(&(struct feed_step){ .kind = FEED_STEP_SYNC, .feeds = pack_result(&inner) }, &outer);
	return command_of(COMMAND_FEED);
}

static struct bytes row_key(const char *owner, uint64_t version)
{
	static uint8_t key[FEED_KEY_MAX];

	return feed_key_encode(&(struct feed_key){ FEED, version, 0, bytes_text(owner) }, key);
}

/* With a `size` of 0, a row that expands is written again instead of removed. */
static struct command scrub_of(const char *owner, uint64_t version, uint32_t size)
{
	begin_command();
	feed_removal_encode(&(struct feed_removal){ .key = row_key(owner, version), .size = size }, &inner);
	feed_step_encode(
		&(struct feed_step){ .kind = FEED_STEP_SCRUB, .feed = FEED, .rows = pack_result(&inner) }, &outer);
	return command_of(COMMAND_FEED);
}

static void sweep_one_row(void)
{
	begin_command();
	sweep_step_encode(
		&(struct sweep_step){
			.phase_epoch = EPOCH, .budget = 1, .hash_last = UINT64_MAX, .prefix = bytes_text("p/") },
		&outer);
	apply(command_of(COMMAND_SWEEP));
}

static void assert_queued(uint64_t rows)
{
	assert_converged(&cluster, SLOT_SHARD);
	for (uint64_t node = 1; node <= 3; node++)
		assert_int_equal(driver_feed(driver_of(node), FEED)->rows, rows);
}

static int setup(void **state)
{
	(void)state;
	cluster_open(&cluster);
	cluster_of_three(&cluster, SLOT_SHARD);
	apply(sync_of(1));
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	cluster_close(&cluster);
	return 0;
}

static enum status keep_key(void *reader, struct bytes key, struct bytes value)
{
	(void)value;
	return row_reader_add(reader, key) != NULL ? STATUS_OK : STATUS_NO_MEMORY;
}

static void a_scan_can_skip_the_feed_rows(void **state)
{
	struct row_reader reader = { 0 };
	struct engine_iter *iter;

	(void)state;
	apply(put("a", "v"));
	apply(put("\xff\xff\xff", "v"));
	assert_queued(2);
	assert_int_equal(engine_iter_open_bulk(driver_engine(driver_of(1)), bytes_of(NULL, 0), &iter), STATUS_OK);
	assert_int_equal(row_reader_scan(&reader, iter, (struct row_limits){ .skips_feeds = true }, keep_key, &reader),
		STATUS_OK);
	engine_iter_close(iter);
	assert_int_equal(reader.count, 2);
	row_reader_clear(&reader);
}

static struct command import_of(struct bytes record, unsigned copies)
{
	const struct command_row row = { .version = 1, .key = row_key("k", 1), .value = record };

	begin_command();
	for (unsigned i = 0; i < copies; i++)
		assert_true(command_row_add(COMMAND_ADOPT, &inner, &row));
	import_batch_encode(
		&(struct import_batch){ .source = 9, .stage_epoch = EPOCH, .rows = pack_result(&inner) }, &outer);
	return command_of(COMMAND_IMPORT);
}

static void a_row_that_is_imported_again_counts_once(void **state)
{
	(void)state;
	apply(import_of(bytes_text("record"), 2));
	apply(import_of(bytes_text("record"), 2));
	assert_queued(1);
}

static void a_row_that_a_scrub_rewrites_keeps_its_age(void **state)
{
	uint8_t record[FEED_ROW_HEAD_MAX];
	struct packer packer;

	(void)state;
	pack_init(&packer, record, sizeof(record));
	feed_row_encode(&(struct feed_row){ .kind = FEED_ROW_ARRIVED }, &packer);
	apply(import_of(pack_result(&packer), 1));
	assert_queued(1);
	const uint64_t sampled = driver_version_max(driver_of(1));

	driver_feeds_sample_age(driver_of(1), 1000, cluster.time.now_ns);
	apply(scrub_of("k", 1, 0));
	assert_queued(1);
	assert_int_equal(driver_feeds(driver_of(1))->samples[0].version, sampled);
}

static void a_sweep_goes_on_when_its_next_feed_row_is_removed(void **state)
{
	(void)state;
	apply(put("stays", "v"));
	const uint64_t version = apply(put("next", "v"));
	apply(put("p/1", "v"));
	sweep_one_row(); /* The key p/1. */
	sweep_one_row(); /* The feed row of "stays". */
	apply(scrub_of("next", version, 1));
	sweep_one_row();
	assert_queued(1);
	assert_true(driver_swept(driver_of(1), OPERATION, EPOCH));
}

static void a_scrub_sees_the_entries_before_it(void **state)
{
	(void)state;
	apply(put("stays", "v"));
	const struct command scrub = scrub_of("k", apply(put("k", "v")), 1);

	(void)propose(&cluster, cluster_leader(&cluster, SLOT_SHARD), &scrub);
	apply(scrub);
	assert_queued(1);
}

static void a_recovery_loses_even_a_feed_that_the_replica_missed(void **state)
{
	const uint64_t node = cluster_leader(&cluster, SLOT_SHARD) % 3 + 1;
	const struct driver_rebuild rebuild = {
		.base = { .index = 1000, .term = 1000 }, .map_epoch = EPOCH, .feeds = sync_of(2).value
	};

	(void)state;
	cluster_run(&cluster, 1000);
	assert_int_equal(driver_rebuild(driver_of(node), &rebuild, cluster.time), STATUS_OK);
	assert_int_equal(driver_feeds(driver_of(node))->count, 2);
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(driver_feed(driver_of(node), FEED + i)->loss, FEED_LOSS_RECOVERY);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_scan_can_skip_the_feed_rows, setup, teardown),
		cmocka_unit_test_setup_teardown(a_row_that_is_imported_again_counts_once, setup, teardown),
		cmocka_unit_test_setup_teardown(a_row_that_a_scrub_rewrites_keeps_its_age, setup, teardown),
		cmocka_unit_test_setup_teardown(a_sweep_goes_on_when_its_next_feed_row_is_removed, setup, teardown),
		cmocka_unit_test_setup_teardown(a_scrub_sees_the_entries_before_it, setup, teardown),
		cmocka_unit_test_setup_teardown(a_recovery_loses_even_a_feed_that_the_replica_missed, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
