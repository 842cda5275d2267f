/* Snapshots between real engines. The receiver's block-pool jobs run only when the test says so, which stops a transfer
 * at any step. */
#include "tests/unit/server/driver_cluster.h"

#include "base/log.h"
#include "base/prng.h"
#include "server/replica/erasure/erase.h"
#include "server/replica/erasure/obsolete.h"
#include "server/replica/group_driver_internal.h"
#include "server/replica/snapshot/internal.h"
#include "server/replica/snapshot/snapshot.h"

enum { VALUE_SIZE = 100000, KEYS = 60 };

static struct cluster cluster;
static uint64_t leader, receiver, other; /* Node IDs. */
static char value[VALUE_SIZE + 1];
static struct {
	void (*run)(void *), (*done)(void *);
	void *arg;
} job;

static struct driver *driver_of(uint64_t node)
{
	return cluster.nodes[node].drivers[SLOT_SHARD];
}

static const struct snapshot_totals *totals_of(uint64_t node)
{
	return &cluster.nodes[node].snapshots;
}

static void hold_job(void *arg, struct driver *driver, void (*run)(void *), void (*done)(void *), void *job_arg)
{
	(void)arg, (void)driver;
	assert_null(job.run);
	job.run = run;
	job.done = done;
	job.arg = job_arg;
}

static void end_job(bool run)
{
	if (job.run && run)
		job.run(job.arg);
	if (job.run)
		job.done(job.arg);
	job.run = NULL;
}

static void resume_receiver(void)
{
	cluster.owners[receiver].block = NULL;
	end_job(true);
}

static void write_keys(const char *prefix, unsigned count)
{
	for (unsigned i = 0; i < count; i++) {
		char key[32];
		snprintf(key, sizeof(key), "%s%03u", prefix, i);
		struct command command = put(key, value);
		assert_int_equal(commit(&cluster, &command).status, STATUS_OK);
	}
}

/* Returns the index up to which the leader's log is gone. */
static uint64_t trim(void)
{
	cluster_run(&cluster, 300);
	assert_int_equal(driver_flush(driver_of(leader), 0, cluster.time), STATUS_OK);
	return driver_of(leader)->trimmed;
}

/* Leaves a transfer of KEYS values in flight, with its first chunk waiting for the receiver's disk. */
static int setup(void **state)
{
	struct prng prng;
	(void)state;
	log_init(LOG_LOGFMT, LOG_ERROR);
	prng_seed(&prng, 1);
	for (size_t i = 0; i < VALUE_SIZE; i++)
		value[i] = (char)(1 + prng_below(&prng, 255));
	cluster_open(&cluster);
	cluster.retained_min = 0;
	cluster_of_three(&cluster, SLOT_SHARD);
	leader = cluster_leader(&cluster, SLOT_SHARD);
	receiver = leader % 3 + 1;
	other = receiver % 3 + 1;
	assert_converged(&cluster, SLOT_SHARD);
	node_stop(&cluster.nodes[receiver], true);
	write_keys("old", KEYS);
	trim();
	node_start(&cluster.nodes[receiver]);
	cluster.owners[receiver].block = hold_job;
	for (unsigned i = 0; i < STEPS_MAX && !job.run; i++)
		cluster_step(&cluster);
	assert_true(job.run != NULL);
	assert_int_equal(totals_of(leader)->out.started, 1);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	resume_receiver();
	cluster_close(&cluster);
	for (uint64_t id = 1; id <= NODES; id++) {
		assert_int_equal(snapshots_in_flight(&totals_of(id)->out) + snapshots_in_flight(&totals_of(id)->in), 0);
		assert_int_equal(totals_of(id)->queued_bytes, 0);
	}
	return 0;
}

static void run_to_swap(void)
{
	for (unsigned i = 0; i < STEPS_MAX && !driver_replacing_engine(driver_of(receiver)); i++) {
		end_job(true);
		cluster_step(&cluster);
	}
	assert_true(driver_replacing_engine(driver_of(receiver)));
}

static void assert_catches_up(uint64_t snapshots)
{
	resume_receiver();
	cluster_run(&cluster, 2000);
	assert_converged(&cluster, SLOT_SHARD);
	assert_int_equal(totals_of(leader)->out.started, snapshots);
}

static void one_snapshot_is_enough_under_writes(void **state)
{
	(void)state;
	const uint64_t index = driver_applied(driver_of(leader));
	write_keys("new", 10);
	assert_int_equal(trim(), index);
	assert_in_range(driver_log_retained(driver_of(leader)), 10 * VALUE_SIZE, 11 * VALUE_SIZE);
	assert_catches_up(1);
	assert_int_equal(driver_log_retained(driver_of(leader)), 0);
	assert_int_equal(trim(), index + 10);
	assert_int_equal(totals_of(leader)->out.finished, 1);
	assert_in_range(totals_of(receiver)->in.bytes, KEYS * VALUE_SIZE, (KEYS + 1) * VALUE_SIZE);
}

static void the_log_is_kept_until_the_receiver_has_caught_up(void **state)
{
	(void)state;
	const uint64_t index = driver_applied(driver_of(leader));
	write_keys("new", 10);
	resume_receiver();
	for (unsigned i = 0; i < STEPS_MAX && totals_of(leader)->out.finished == 0; i++)
		cluster_step(&cluster);
	cluster.nodes[receiver].cut = true;
	assert_int_equal(trim(), index);
	cluster_run(&cluster, 61000); /* A receiver that stays away loses its claim. */
	assert_int_equal(trim(), index + 10);
}

static uint64_t bulk_appends[NODES + 1], plain_appends[NODES + 1];

static void count_appends(void *arg, struct driver *driver, uint64_t to, const struct message *message)
{
	if (message->kind == MESSAGE_APPEND)
		(message->bulk ? bulk_appends : plain_appends)[to]++;
	on_send(arg, driver, to, message);
}

static void only_the_backlog_is_sent_as_bulk(void **state)
{
	(void)state;
	cluster.owners[leader].send = count_appends;
	write_keys("new", 3);
	assert_catches_up(1);
	assert_true(bulk_appends[receiver] > 0);
	assert_int_equal(plain_appends[receiver] + bulk_appends[other], 0);
	write_keys("new", 1);
	assert_true(plain_appends[receiver] > 0);
}

static void assert_redirects(void)
{
	const uint64_t token = token_next(&cluster);
	assert_false(driver_takes_writes(driver_of(receiver)));
	driver_read(driver_of(receiver), token, cluster.time);
	driver_turn(driver_of(receiver), cluster.time);
	assert_true(cluster.answers[token].done);
	assert_int_equal(cluster.answers[token].outcome.status, STATUS_NOT_LEADER);
}

static void requests_wait_neither_for_a_snapshot_nor_for_its_backlog(void **state)
{
	(void)state;
	const struct command command = by(put("key", "value"), 1, 1, false);
	char found[8];
	assert_redirects();
	write_keys("new", 5);
	resume_receiver();
	for (unsigned i = 0; i < STEPS_MAX && replica_snapshots(driver_of(receiver))->backlog_end == 0; i++)
		cluster_step(&cluster);
	assert_int_equal(totals_of(receiver)->in.finished, 1);
	assert_false(driver_takes_writes(driver_of(receiver)));
	assert_catches_up(1);
	assert_int_equal(await(&cluster, propose(&cluster, receiver, &command))->outcome.status, STATUS_OK);
	assert_int_not_equal(read_at(&cluster, receiver, "key", found, sizeof(found)), 0);
}

static void retention_is_bounded(void **state)
{
	(void)state;
	const uint64_t index = driver_applied(driver_of(leader));
	write_keys("new", 2 * KEYS - 10);
	assert_int_equal(trim(), index);
	write_keys("new", 20);
	assert_int_equal(trim(), driver_applied(driver_of(leader)));
	assert_catches_up(2);
}

static void a_slow_disk_neither_fails_the_transfer_nor_fills_memory(void **state)
{
	(void)state;
	struct snapshot_progress progress;
	cluster_run(&cluster, 100 + 2 * SNAPSHOT_RETRIES_MAX * snapshot_timeout_ns(driver_of(leader)) / 1000000);
	assert_true(driver_snapshot_progress(driver_of(leader), replica_of(receiver, SLOT_SHARD), &progress));
	assert_in_range(progress.sent, 1, SNAPSHOT_CHUNK_BYTES);
	assert_in_range(progress.total, KEYS * VALUE_SIZE, (KEYS + 1) * VALUE_SIZE);
	assert_in_range(totals_of(receiver)->queued_bytes, 1 << 20, (2 << 20) + 2 * SNAPSHOT_CHUNK_BYTES);
	assert_catches_up(1);
}

static void lost_chunks_are_sent_again(void **state)
{
	(void)state;
	resume_receiver();
	for (unsigned i = 0; i < STEPS_MAX && totals_of(leader)->out.bytes < (3 << 20); i++)
		cluster_step(&cluster);
	packets_drop(&cluster);
	assert_catches_up(1);
	assert_true(totals_of(leader)->out.bytes > totals_of(receiver)->in.bytes);
}

static void an_install_waits_for_an_open_iterator(void **state)
{
	(void)state;
	struct engine_iter *iter;
	struct bytes all = bytes_of(NULL, 0);
	assert_int_equal(
		engine_iter_open(driver_engine(driver_of(receiver)), ENGINE_SPACE_KEYS, all, all, &iter), STATUS_OK);
	resume_receiver();
	cluster_run(&cluster, 2000);
	assert_int_equal(snapshots_in_flight(&totals_of(receiver)->in), 1);
	engine_iter_close(iter);
	assert_catches_up(1);
}

/* A flush has found the disk full, and an iterator keeps the engine from being reopened. */
static void a_full_disk_fails_a_sealed_snapshot(void **state)
{
	(void)state;
	struct engine_iter *iter;
	struct bytes all = bytes_of(NULL, 0);
	assert_int_equal(
		engine_iter_open(driver_engine(driver_of(receiver)), ENGINE_SPACE_KEYS, all, all, &iter), STATUS_OK);
	driver_of(receiver)->flush.restore_due = true;
	resume_receiver();
	for (unsigned i = 0; i < 2000 && totals_of(leader)->out.failed == 0; i++)
		cluster_step(&cluster);
	cluster.nodes[receiver].cut = true;
	cluster_run(&cluster, 100);
	const bool kept = replica_snapshots(driver_of(receiver))->in != NULL;
	engine_iter_close(iter);
	assert_int_equal(totals_of(leader)->out.failed, 1);
	assert_false(kept);
	cluster.nodes[receiver].cut = false;
	cluster_run(&cluster, 2000);
	assert_converged(&cluster, SLOT_SHARD);
}

/* A flush that began before the damage was found has ended on a full disk. */
static void a_damaged_engine_is_replaced_after_a_full_disk(void **state)
{
	(void)state;
	driver_of(receiver)->reseed = (struct reseeding){ .running = true, .ask_ns = UINT64_MAX };
	driver_of(receiver)->flush.restore_due = true;
	resume_receiver();
	cluster_run(&cluster, 2000);
	assert_false(driver_of(receiver)->reseed.running);
	assert_catches_up(1);
}

static void erasure_waits_for_a_snapshot_until_it_is_urgent(void **state)
{
	(void)state;
	write_keys("old", 5);
	const uint64_t index = driver_applied(driver_of(leader));
	driver_erase(driver_of(leader), index);
	cluster_run(&cluster, 2000);
	assert_true(driver_erase_deferred(driver_of(leader)));
	assert_int_equal(totals_of(leader)->out.failed, 0);
	driver_erase_urgently(driver_of(leader));
	cluster_run(&cluster, 1000);
	assert_true(driver_erased(driver_of(leader)));
	assert_int_equal(driver_of(leader)->trimmed, index);
	assert_catches_up(2);
}

static void urgent_erasure_trims_the_retained_log(void **state)
{
	(void)state;
	write_keys("old", 5);
	resume_receiver();
	for (unsigned i = 0; i < STEPS_MAX && totals_of(leader)->out.finished == 0; i++)
		cluster_step(&cluster);
	cluster.nodes[receiver].cut = true;
	driver_erase(driver_of(leader), driver_applied(driver_of(leader)));
	cluster_run(&cluster, 2000);
	assert_true(driver_erase_deferred(driver_of(leader)));
	driver_erase_urgently(driver_of(leader));
	cluster_run(&cluster, 1000);
	assert_true(driver_erased(driver_of(leader)));
}

/* The new leader still has the whole log, and offers entries that the swap is about to replace. */
static void appends_wait_for_the_swap(void **state)
{
	(void)state;
	struct buffer *row;
	run_to_swap();
	const uint64_t last = group_status(driver_group(driver_of(receiver)), cluster.time.now_ns).last;
	assert_int_equal(engine_get(driver_engine(driver_of(receiver)), ENGINE_SPACE_KEYS, bytes_text("old000"), &row),
		STATUS_BUSY);
	driver_transfer(driver_of(leader), replica_of(other, SLOT_SHARD), cluster.time);
	cluster_run(&cluster, 1000);
	assert_true(driver_leads(driver_of(other)));
	write_keys("new", 3);
	assert_int_equal(group_status(driver_group(driver_of(receiver)), cluster.time.now_ns).last, last);
	assert_catches_up(1);
	assert_int_equal(totals_of(receiver)->in.finished, 1);
}

static void erasure_waits_for_the_swap(void **state)
{
	(void)state;
	run_to_swap();
	assert_false(driver_rows_whole(driver_of(receiver)));
	driver_erase(driver_of(receiver), driver_applied(driver_of(receiver)));
	driver_erase_urgently(driver_of(receiver));
	cluster_run(&cluster, 1000);
	assert_int_equal(cluster.nodes[receiver].fatal, STATUS_OK);
	assert_false(driver_erased(driver_of(receiver)));
	assert_catches_up(1);
	assert_true(driver_erased(driver_of(receiver)));
}

static void restart_at_swap(bool swapped)
{
	const uint64_t index = driver_applied(driver_of(leader));
	run_to_swap();
	end_job(swapped);
	cluster.owners[receiver].block = NULL;
	node_stop(&cluster.nodes[receiver], true);
	node_start(&cluster.nodes[receiver]);
	assert_int_equal(driver_applied(driver_of(receiver)) == index, swapped);
	assert_catches_up(2); /* The leader never heard the outcome of the first. */
}

static void a_restart_before_the_swap_finds_the_old_state(void **state)
{
	(void)state;
	restart_at_swap(false);
}

static void a_restart_after_the_swap_finds_the_new_state(void **state)
{
	(void)state;
	restart_at_swap(true);
}

static bool has_incoming_files(void)
{
	char path[400];
	snprintf(path, sizeof(path), "%s/shards/%016llx.incoming", cluster.nodes[receiver].dir,
		(unsigned long long)replica_of(receiver, SLOT_SHARD));
	return access(path, F_OK) == 0;
}

static unsigned announcements, barriers;

static void expect_obsolete_data(void *arg, struct driver *driver)
{
	(void)arg;
	assert_true(driver_obsolete(driver)->last > driver_applied(driver));
	announcements++;
}

static enum status expect_old_engine(void *arg)
{
	(void)arg;
	assert_true(has_incoming_files());
	barriers++;
	return STATUS_OK;
}

static void the_owner_can_store_a_debt_before_the_swap(void **state)
{
	(void)state;
	cluster.owners[receiver].persisting = expect_obsolete_data;
	cluster.owners[receiver].persist_barrier = expect_old_engine;
	run_to_swap();
	assert_int_equal(announcements, 1);
	assert_int_equal(barriers, 0); /* It is part of the job. */
	end_job(true);
	assert_int_equal(barriers, 1);
	assert_false(has_incoming_files());
	cluster.owners[receiver].persisting = NULL;
	cluster.owners[receiver].persist_barrier = NULL;
	assert_catches_up(1);
}

static void an_abandoned_transfer_is_deleted(void **state)
{
	(void)state;
	cluster.nodes[receiver].cut = true;
	resume_receiver();
	assert_true(has_incoming_files());
	cluster_run(&cluster, 20000);
	assert_false(has_incoming_files());
	assert_int_equal(driver_log_retained(driver_of(leader)), 0);
}

#define SNAPSHOT_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		SNAPSHOT_TEST(one_snapshot_is_enough_under_writes),
		SNAPSHOT_TEST(the_log_is_kept_until_the_receiver_has_caught_up),
		SNAPSHOT_TEST(only_the_backlog_is_sent_as_bulk),
		SNAPSHOT_TEST(requests_wait_neither_for_a_snapshot_nor_for_its_backlog),
		SNAPSHOT_TEST(retention_is_bounded),
		SNAPSHOT_TEST(a_slow_disk_neither_fails_the_transfer_nor_fills_memory),
		SNAPSHOT_TEST(lost_chunks_are_sent_again),
		SNAPSHOT_TEST(an_install_waits_for_an_open_iterator),
		SNAPSHOT_TEST(a_full_disk_fails_a_sealed_snapshot),
		SNAPSHOT_TEST(a_damaged_engine_is_replaced_after_a_full_disk),
		SNAPSHOT_TEST(erasure_waits_for_a_snapshot_until_it_is_urgent),
		SNAPSHOT_TEST(urgent_erasure_trims_the_retained_log),
		SNAPSHOT_TEST(appends_wait_for_the_swap),
		SNAPSHOT_TEST(erasure_waits_for_the_swap),
		SNAPSHOT_TEST(a_restart_before_the_swap_finds_the_old_state),
		SNAPSHOT_TEST(a_restart_after_the_swap_finds_the_new_state),
		SNAPSHOT_TEST(the_owner_can_store_a_debt_before_the_swap),
		SNAPSHOT_TEST(an_abandoned_transfer_is_deleted),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
