/* How a shard applies the batches, checkpoints and fences of an online move. */
#include "replication/group/hlc.h"
#include "server/replica/duplicates.h"
#include "server/replica/placement/move_marks.h"
#include "tests/unit/server/driver_cluster.h"

enum { OPERATION = 40, SOURCE = 5, EPOCH = 7 };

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

/* A batch that sets the key "k" to this version, or deletes it if that is 0. */
static struct command batch_of(struct import_batch batch, uint64_t version)
{
	static uint8_t rows[128], payload[256];
	struct packer packer;

	pack_init(&packer, rows, sizeof(rows));
	assert_true(command_row_add(
		COMMAND_ADOPT, &packer, &(struct command_row){ version, bytes_text("k"), bytes_text("v"), 0, false }));
	batch.rows = pack_result(&packer);
	batch.source = batch.source == 0 ? SOURCE : batch.source;
	batch.stage_epoch = batch.stage_epoch == 0 ? EPOCH : batch.stage_epoch;
	pack_init(&packer, payload, sizeof(payload));
	import_batch_encode(&batch, &packer);
	return (struct command){ .kind = COMMAND_IMPORT,
		.operation = OPERATION,
		.map_epoch = EPOCH,
		.version = version,
		.value = pack_result(&packer) };
}

static enum status import(struct import_batch batch, uint64_t version)
{
	struct command command = batch_of(batch, version);

	return commit(&cluster, &command).status;
}

static uint64_t version_of_key(void)
{
	char value[64];

	return read_at(&cluster, 1, "k", value, sizeof(value));
}

static void test_a_late_batch_does_not_bring_a_key_back(void **state)
{
	(void)state;
	assert_int_equal(import((struct import_batch){ .position = 10 }, 100), STATUS_OK);
	assert_int_equal(version_of_key(), 100);
	assert_int_equal(import((struct import_batch){ .position = 11 }, 0), STATUS_OK);
	assert_int_equal(import((struct import_batch){ .position = 10 }, 100), STATUS_CONFLICT);
	assert_int_equal(version_of_key(), 0);
	assert_int_equal(import((struct import_batch){ .position = 1, .source = SOURCE + 1 }, 100), STATUS_OK);
	assert_converged(&cluster, SLOT_SHARD);
}

static void test_nothing_follows_the_closing_batch(void **state)
{
	(void)state;
	struct command write = put("k", "new");
	const uint64_t ahead = commit(&cluster, &write).version + ((uint64_t)3600000000 << 12);

	assert_int_equal(import((struct import_batch){ .position = 10, .closes = true }, ahead), STATUS_OK);
	write = put("k", "new");
	const uint64_t written = commit(&cluster, &write).version;
	assert_true(written > ahead);
	assert_int_equal(import((struct import_batch){ .position = 12 }, ahead), STATUS_CLOSED);
	assert_int_equal(version_of_key(), written);
	/* A handover that stalled is followed by another stage. */
	assert_int_equal(import((struct import_batch){ .position = 12, .stage_epoch = EPOCH + 1 }, 100), STATUS_OK);
}

static void test_marks_are_kept_until_the_operation_ends(void **state)
{
	(void)state;
	assert_int_equal(import((struct import_batch){ .position = 10, .closes = true }, 100), STATUS_OK);
	struct command other = batch_of((struct import_batch){ .position = 1 }, 1);
	other.operation = OPERATION + 1;
	other.operation_floor = OPERATION;
	assert_int_equal(commit(&cluster, &other).status, STATUS_OK);
	assert_int_equal(import((struct import_batch){ .position = 10 }, 100), STATUS_CLOSED);
	other = batch_of((struct import_batch){ .position = 1 }, 1);
	other.operation = other.operation_floor = OPERATION + 1;
	other.map_epoch = EPOCH + 1;
	assert_int_equal(commit(&cluster, &other).status, STATUS_OK);
	assert_int_equal(import((struct import_batch){ .position = 10 }, 100), STATUS_STALE_MAP);
	assert_int_equal(version_of_key(), 1);
}

static void test_a_checkpoint_survives_a_restart(void **state)
{
	(void)state;
	const struct copy_checkpoint checkpoint = {
		.copy_epoch = EPOCH, .position = 2, .keys = 9, .part = COPY_RECORDS
	};
	uint8_t bytes[COPY_CHECKPOINT_SIZE];
	struct packer packer;

	pack_init(&packer, bytes, sizeof(bytes));
	copy_checkpoint_encode(&checkpoint, &packer);
	struct command command = {
		.kind = COMMAND_CHECKPOINT, .operation = OPERATION, .map_epoch = EPOCH, .value = pack_result(&packer)
	};
	assert_int_equal(commit(&cluster, &command).status, STATUS_OK);
	assert_converged(&cluster, SLOT_SHARD);
	node_stop(&cluster.nodes[1], true);
	node_start(&cluster.nodes[1]);
	const struct copy_checkpoint *loaded = driver_copy_checkpoint(cluster.nodes[1].drivers[SLOT_SHARD], OPERATION);
	assert_non_null(loaded);
	assert_int_equal(loaded->keys, 9);
	assert_int_equal(loaded->part, COPY_RECORDS);
	assert_null(driver_copy_checkpoint(cluster.nodes[1].drivers[SLOT_SHARD], OPERATION + 1));
}

static void test_an_old_map_does_not_lift_a_newer_fence(void **state)
{
	(void)state;
	struct command fence = {
		.kind = COMMAND_FENCE, .ordered = true, .operation = OPERATION, .map_epoch = 9, .key = bytes_text("k")
	};
	struct command lift = { .kind = COMMAND_UNFENCE, .ordered = true, .operation = OPERATION, .map_epoch = 8 };
	struct command write = put("k", "late");

	write.map_epoch = 10;
	assert_int_equal(commit(&cluster, &fence).status, STATUS_OK);
	assert_int_equal(commit(&cluster, &lift).status, STATUS_STALE_MAP);
	assert_int_equal(commit(&cluster, &write).status, STATUS_STALE_MAP);
	lift.map_epoch = 10;
	assert_int_equal(commit(&cluster, &lift).status, STATUS_OK);
	assert_int_equal(commit(&cluster, &fence).status, STATUS_STALE_MAP);
	assert_int_equal(commit(&cluster, &write).status, STATUS_OK);
}

static bool has_row(uint64_t node, const char *key)
{
	struct buffer *row = NULL;
	const enum status status = engine_get(
		driver_engine(cluster.nodes[node].drivers[SLOT_SHARD]), ENGINE_SPACE_KEYS, bytes_text(key), &row);

	buffer_unref(row);
	return status == STATUS_OK;
}

/* A batch of this size bypasses the row cache. */
static void test_a_large_batch_deletes_expires_and_survives_a_crash(void **state)
{
	(void)state;
	static uint8_t value[16 << 10], rows[sizeof(value) + 128], payload[sizeof(rows) + 128];
	const struct command_row expiring = { 100, bytes_text("ttl"), bytes_of(value, sizeof(value)),
		cluster.time.wall_us + 20000000, false };
	struct packer packer;

	assert_int_equal(import((struct import_batch){ .position = 1 }, 100), STATUS_OK);
	struct command command = batch_of((struct import_batch){ .position = 2 }, 100);
	pack_init(&packer, rows, sizeof(rows));
	assert_true(command_row_add(COMMAND_ADOPT, &packer, &(struct command_row){ .key = bytes_text("k") }));
	assert_true(command_row_add(COMMAND_ADOPT, &packer, &expiring));
	const struct import_batch batch = {
		.source = SOURCE, .position = 2, .stage_epoch = EPOCH, .rows = pack_result(&packer)
	};
	pack_init(&packer, payload, sizeof(payload));
	import_batch_encode(&batch, &packer);
	command.value = pack_result(&packer);
	assert_int_equal(commit(&cluster, &command).status, STATUS_OK);
	assert_converged(&cluster, SLOT_SHARD);
	node_stop(&cluster.nodes[1], true);
	node_start(&cluster.nodes[1]);
	cluster_run(&cluster, 5000);
	for (uint64_t node = 1; node <= 3; node++) {
		assert_false(has_row(node, "k"));
		assert_true(has_row(node, "ttl"));
	}
	cluster_run(&cluster, 20000);
	for (uint64_t node = 1; node <= 3; node++) {
		assert_false(has_row(node, "ttl"));
	}
}

static void test_a_malformed_payload_is_not_a_command(void **state)
{
	(void)state;
	const struct command whole = batch_of((struct import_batch){ .position = 1 }, 1);
	uint8_t body[512];

	for (size_t size = 0; size <= whole.value.size; size++) {
		struct command command = whole;
		struct packer packer;

		command.value.size = size;
		pack_init(&packer, body, sizeof(body));
		command_encode(&command, &packer);
		assert_int_equal(command_decode(pack_result(&packer), &command),
			size == whole.value.size ? STATUS_OK : STATUS_CORRUPT);
	}
}

static struct driver_outcome write_started_at(uint64_t start_us, uint64_t client, bool retry)
{
	struct command command = by(put("own", "1"), client, 1, retry);

	command.start_us = start_us;
	return commit(&cluster, &command);
}

static void test_the_floor_of_the_source_holds_here(void **state)
{
	(void)state;
	const uint64_t floor_us = hlc_wall_us(write_started_at(0, 1, false).version) - 1000;
	struct command closing = batch_of(
		(struct import_batch){ .closes = true, .floor_us = floor_us, .newest_us = floor_us + 500 }, 100);

	closing.retry = true; /* The source has evicted records. */
	assert_int_equal(commit(&cluster, &closing).status, STATUS_OK);
	assert_int_equal(write_started_at(0, 2, true).status, STATUS_UNKNOWN_OUTCOME);
	assert_int_equal(write_started_at(floor_us, 3, true).status, STATUS_UNKNOWN_OUTCOME);
	assert_int_equal(write_started_at(floor_us, 4, false).status, STATUS_STALE_MAP);
	const struct driver_outcome ahead = write_started_at(UINT64_MAX, 5, false);
	assert_int_equal(ahead.status, STATUS_STALE_MAP);
	assert_int_equal(write_started_at(ahead.version, 5, false).status, STATUS_OK);
	assert_int_equal(write_started_at(floor_us + 1, 6, true).status, STATUS_OK);
	assert_true(write_started_at(floor_us + 1, 6, true).duplicate);
	assert_converged(&cluster, SLOT_SHARD);
	node_stop(&cluster.nodes[1], false);
	node_start(&cluster.nodes[1]);
	assert_converged(&cluster, SLOT_SHARD);
	assert_int_equal(driver_session_bounds(cluster.nodes[1].drivers[SLOT_SHARD]).floor_us, floor_us);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_a_late_batch_does_not_bring_a_key_back, setup, teardown),
		cmocka_unit_test_setup_teardown(test_nothing_follows_the_closing_batch, setup, teardown),
		cmocka_unit_test_setup_teardown(test_marks_are_kept_until_the_operation_ends, setup, teardown),
		cmocka_unit_test_setup_teardown(test_a_checkpoint_survives_a_restart, setup, teardown),
		cmocka_unit_test_setup_teardown(test_an_old_map_does_not_lift_a_newer_fence, setup, teardown),
		cmocka_unit_test_setup_teardown(
			test_a_large_batch_deletes_expires_and_survives_a_crash, setup, teardown),
		cmocka_unit_test_setup_teardown(test_the_floor_of_the_source_holds_here, setup, teardown),
		cmocka_unit_test(test_a_malformed_payload_is_not_a_command),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
