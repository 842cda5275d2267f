/* A shard's replicated state for backups, and the changes that its log yields. */
#include "server/replica/backup/archive_log.h"
#include "tests/unit/server/driver_cluster.h"
#include "tests/unit/server/txn_parts.h"
#include "wire/command_sweep.h"

enum { STREAM = 21, OPERATION = 40, EPOCH = 7 };
static const struct hash_range whole = { 0, UINT64_MAX }, lower = { 0, UINT64_MAX / 2 };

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

static struct driver *replica(void)
{
	assert_converged(&cluster, SLOT_SHARD);
	return cluster.nodes[1].drivers[SLOT_SHARD];
}

static const struct archive_stream *stream(void)
{
	return archive_stream_find(driver_archive(replica()), STREAM);
}

static uint64_t run(struct command command)
{
	return commit(&cluster, &command).index;
}

static uint64_t take_step(struct archive_step step, uint64_t map_epoch)
{
	uint8_t bytes[ARCHIVE_STEP_SIZE];
	struct packer packer;

	step.stream = STREAM;
	pack_init(&packer, bytes, sizeof(bytes));
	archive_step_encode(&step, &packer);
	return run((struct command){ .kind = COMMAND_ARCHIVE, .map_epoch = map_epoch, .value = pack_result(&packer) });
}

static uint64_t start(uint64_t map_epoch)
{
	return take_step((struct archive_step){ .kind = ARCHIVE_START, .range = whole }, map_epoch);
}

static uint64_t fence(uint64_t operation, struct hash_range range)
{
	return run((struct command){ .kind = COMMAND_FENCE,
		.range = true,
		.operation = operation,
		.map_epoch = EPOCH,
		.hash_first = range.first,
		.hash_last = range.last });
}

static uint64_t fence_upper(uint64_t operation)
{
	return fence(operation, (struct hash_range){ lower.last + 1, UINT64_MAX });
}

static void describe(void *text, const struct backup_record *record)
{
	snprintf((char *)text + strlen(text), 32, "%.*s%c%.*s ", (int)record->key.size, (const char *)record->key.data,
		record->kind == BACKUP_RECORD_PUT ? '=' : '!', (int)record->value.size,
		record->value.size > 0 ? (const char *)record->value.data : "");
}

static void assert_changes(const char *expected)
{
	char text[256] = "";
	struct entry entry;

	for (uint64_t index = stream()->position.index; (index = driver_next_change(replica(), index)) != UINT64_MAX;)
		assert_int_equal(driver_read_changes(replica(), index, whole, describe, text, &entry), STATUS_OK);
	assert_string_equal(text, expected);
}

static void test_only_changes_are_read_even_after_a_restart(void **state)
{
	(void)state;
	struct command compare = put("a", "lost");

	compare.kind = COMMAND_CAS;
	run(put("before", "0"));
	start(EPOCH);
	run(by(put("a", "1"), 9, 1, false));
	run(compare);
	run(put("a", "2"));
	run(by(put("a", "1"), 9, 1, true));
	run((struct command){ .kind = COMMAND_DELETE, .key = bytes_text("a") });
	assert_int_equal(driver_flush(replica(), 0, cluster.time), STATUS_OK);
	node_stop(&cluster.nodes[1], true);
	node_start(&cluster.nodes[1]);
	assert_changes("a=1 a=2 a! ");
}

static void test_a_claim_counts_although_its_write_fails(void **state)
{
	(void)state;
	struct command compare = put("a", "lost");
	const char marker[] = "s/\xffm0123456789abcdef";

	compare.kind = COMMAND_CAS;
	compare.version = 5;
	compare.guard = (struct command_guard){ GUARD_CLIENT, bytes_text(marker), .claim = bytes_text("open") };
	start(EPOCH);
	assert_int_equal(commit(&cluster, &compare).status, STATUS_CONFLICT);
	assert_changes("s/\xffm0123456789abcdef=open ");
}

static void note_stamp(void *stamp, const struct backup_record *record)
{
	*(uint64_t *)stamp = record->stamp;
}

static void test_a_commit_is_stamped_with_its_commit_version(void **state)
{
	(void)state;
	struct txn_step step = { .kind = TXN_STEP_PREPARE, .id = { 1, 1 }, .start_us = cluster.time.wall_us };
	struct command piece = by(TXN(putting("a", "1")), 9, 1, false);
	struct entry entry;
	uint64_t stamp = 0;

	start(EPOCH);
	piece.txn_step = step_bytes(step, &(struct txn_participant){ SHARD_GROUP, 1 }, 1);
	step.version = commit(&cluster, &piece).version;
	step.kind = TXN_STEP_COMMIT;
	piece.txn_step = step_bytes(step, NULL, 0);
	const uint64_t index = run(by(piece, 9, 2, false));
	assert_int_equal(driver_read_changes(replica(), index, whole, note_stamp, &stamp, &entry), STATUS_OK);
	assert_true(entry.version > step.version);
	assert_int_equal(stamp, step.version);
}

static uint64_t sweep_all(uint64_t operation, bool of_range)
{
	static uint8_t bytes[SWEEP_STEP_SIZE_MAX];
	struct packer packer;

	pack_init(&packer, bytes, sizeof(bytes));
	sweep_step_encode(
		&(struct sweep_step){ .phase_epoch = EPOCH, .budget = 4096, .hash_last = UINT64_MAX }, &packer);
	return run((struct command){ .kind = COMMAND_SWEEP,
		.range = of_range,
		.operation = operation,
		.map_epoch = EPOCH,
		.value = pack_result(&packer) });
}

static void test_only_the_sweep_of_a_binding_change_is_archived(void **state)
{
	(void)state;
	start(EPOCH);
	const uint64_t first = run(put("a", "1"));

	sweep_all(OPERATION, true);
	const uint64_t second = run(put("a", "2")), swept = sweep_all(OPERATION + 1, false);
	sweep_all(OPERATION + 2, false); /* It finds nothing. */
	assert_int_equal(driver_next_change(replica(), first), second);
	assert_int_equal(driver_next_change(replica(), second), swept);
	assert_int_equal(driver_next_change(replica(), swept), UINT64_MAX);
}

static void test_no_stream_starts_past_an_unknown_handoff(void **state)
{
	(void)state;
	fence_upper(OPERATION);
	start(EPOCH - 1);
	assert_null(stream());
}

static void test_no_stream_starts_again_at_an_open_handoff(void **state)
{
	(void)state;
	start(EPOCH);
	const uint64_t started = stream()->started;

	fence_upper(OPERATION);
	take_step((struct archive_step){ .kind = ARCHIVE_START, .started = started, .range = whole }, EPOCH);
	assert_int_equal(stream()->started, started);
}

static void test_only_a_later_map_decides_a_handoff(void **state)
{
	(void)state;
	start(EPOCH - 1);
	struct archive_step decide = { .kind = ARCHIVE_RANGE, .index = fence_upper(OPERATION), .range = whole };

	take_step(decide, EPOCH - 1);
	assert_int_equal(driver_archive(replica())->open.index, decide.index);
	decide.range = lower;
	take_step(decide, EPOCH + 1);
	const struct archive_marks *marks = driver_archive(replica());
	assert_int_equal(marks->open.index, 0);
	assert_int_equal(marks->resize_count, 1);
	assert_int_equal(marks->resizes[0].index, decide.index);
	assert_true(hash_range_equal(marks->range, lower));
}

static void test_an_overtaken_handoff_is_a_gap(void **state)
{
	(void)state;
	start(EPOCH);
	fence_upper(OPERATION);
	fence_upper(OPERATION + 1);
	assert_true(stream()->position.index < driver_archive(replica())->forgotten);
}

static void test_a_merge_keeps_the_version_of_its_first_fence(void **state)
{
	(void)state;
	start(EPOCH);
	fence(OPERATION, whole);
	const uint64_t version = driver_version_max(replica());

	fence(OPERATION, whole);
	assert_true(driver_version_max(replica()) > version);
	assert_int_equal(driver_handoff_version(replica()), version);
}

static void test_progress_from_before_a_gap_is_ignored(void **state)
{
	(void)state;
	start(EPOCH);
	const uint64_t started = stream()->started;

	take_step(
		(struct archive_step){ .kind = ARCHIVE_START, .gap = true, .started = started, .range = whole }, EPOCH);
	take_step((struct archive_step){ .kind = ARCHIVE_SCAN, .started = started, .base = 3, .range = whole }, EPOCH);
	assert_true(stream()->gap);
	take_step((struct archive_step){ .kind = ARCHIVE_STOP, .started = stream()->started }, EPOCH);
	assert_null(driver_archive(replica()));
}

/* A new term's capture starts at the logged position, so no step of the former term may move that afterwards. */
static void test_progress_queued_in_a_former_term_is_refused(void **state)
{
	(void)state;
	const uint64_t position = start(EPOCH), changed = run(put("a", "1"));
	const uint64_t leader = cluster_leader(&cluster, SLOT_SHARD), next = leader % 3 + 1;
	struct driver *driver = cluster.nodes[leader].drivers[SLOT_SHARD];
	const struct command write = by(put("b", "2"), 9, 1, false);
	const struct archive_step step = { .kind = ARCHIVE_ADVANCE,
		.stream = STREAM,
		.started = stream()->started,
		.index = changed,
		.version = driver_version_max(driver),
		.range = whole };
	uint8_t bytes[ARCHIVE_STEP_SIZE];
	struct packer packer;

	pack_init(&packer, bytes, sizeof(bytes));
	archive_step_encode(&step, &packer);
	cluster.nodes[next % 3 + 1].cut = true;
	run(put("a", "2")); /* The third replica misses this, so it cannot be elected. */
	driver_transfer(driver, replica_of(next, SLOT_SHARD), cluster.time);
	const uint64_t advance = propose(&cluster, leader,
		&(struct command){ .kind = COMMAND_ARCHIVE, .map_epoch = EPOCH, .value = pack_result(&packer) });
	const uint64_t written = propose(&cluster, leader, &write);

	for (unsigned steps = 0; steps < STEPS_MAX && driver_leads(driver); steps++)
		cluster_step(&cluster);
	cluster.nodes[next].cut = true;
	cluster.nodes[next % 3 + 1].cut = false;
	packets_drop(&cluster);
	assert_int_equal(cluster_leader(&cluster, SLOT_SHARD), leader);
	assert_int_equal(await(&cluster, written)->outcome.status, STATUS_OK);
	assert_int_equal(await(&cluster, advance)->outcome.status, STATUS_NOT_LEADER);
	assert_int_equal(archive_stream_find(driver_archive(driver), STREAM)->position.index, position);
}

static void test_a_malformed_step_is_rejected(void **state)
{
	(void)state;
	uint8_t bytes[ARCHIVE_STEP_SIZE] = { ARCHIVE_SEAL };
	struct archive_step step;

	assert_true(archive_step_decode(bytes_of(bytes, sizeof(bytes)), &step));
	assert_false(archive_step_decode(bytes_of(bytes, sizeof(bytes) - 1), &step));
	bytes[0]++;
	assert_false(archive_step_decode(bytes_of(bytes, sizeof(bytes)), &step));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_only_changes_are_read_even_after_a_restart, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_claim_counts_although_its_write_fails, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_commit_is_stamped_with_its_commit_version, setup, teardown),
		cmocka_unit_test_setup_teardown(test_only_the_sweep_of_a_binding_change_is_archived, setup, teardown),
		cmocka_unit_test_setup_teardown(test_no_stream_starts_past_an_unknown_handoff, setup, teardown),
		cmocka_unit_test_setup_teardown(test_no_stream_starts_again_at_an_open_handoff, setup, teardown),
		cmocka_unit_test_setup_teardown(test_only_a_later_map_decides_a_handoff, setup, teardown),
		cmocka_unit_test_setup_teardown(test_an_overtaken_handoff_is_a_gap, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_merge_keeps_the_version_of_its_first_fence, setup, teardown),
		cmocka_unit_test_setup_teardown(test_progress_from_before_a_gap_is_ignored, setup, teardown),
		cmocka_unit_test_setup_teardown(test_progress_queued_in_a_former_term_is_refused, setup, teardown),
		cmocka_unit_test(test_a_malformed_step_is_rejected),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
