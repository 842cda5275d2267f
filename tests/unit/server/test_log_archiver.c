/* Meta's leader waits with a backup's manifests until the reachable nodes have archived their logs. A region's
 * operator reads only its own archived ledgers. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/time_units.h"
#include "server/node/backup/control.h"
#include "server/node/backup/log_archiver.h"
#include "server/node/backup/log_serve.c" // NOLINT(bugprone-suspicious-include)
#include "server/node/map_gate.h"
#include "server/node/health/probes.h"
#include "server/node/node_internal.h"
#include "server/node/verbs.h"
#include "storage/backup/log_upload.h"
#include "storage/backup/store_memory.h"

enum { STAGE_EPOCH = 20, FAST = 1, SLOW, DOWN };

static struct node node;
static struct map_gate inactive_gate;
static struct backup_control control;
static struct cluster_map map;
static struct map_node nodes[] = { { .id = FAST }, { .id = SLOW }, { .id = DOWN } };

static void report(uint64_t from, uint64_t epoch)
{
	uint8_t body[sizeof(epoch)];
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, epoch);
	log_archiver_reported(&node, from, pack_result(&packer));
}

static int set_up(void **state)
{
	(void)state;
	map = (struct cluster_map){ .feature_level = FEATURE_FULL_BACKUP, .nodes = nodes, .node_count = 3 };
	map.backup.run = (struct backup_run){ .id = 9, .stage = BACKUP_COMMIT, .stage_epoch = STAGE_EPOCH };
	node.backup_control = &control;
	node.map = &map;
	node.map_gate = &inactive_gate;
	node.probes = calloc(1, probes_service.state_size);
	assert_true(log_archiver_open(&node));
	control.logs->commit_ns = node.time.now_ns = 1000 * MS_NS;
	report(FAST, STAGE_EPOCH);
	report(SLOW, STAGE_EPOCH - 5);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	log_archiver_close(control.logs);
	free(node.probes);
	return 0;
}

static void test_it_waits_for_a_node_that_is_uploading(void **state)
{
	(void)state;
	for (unsigned second = 0; second < 60; second++) {
		report(SLOW, 0);
		node.time.now_ns += 1000 * MS_NS;
		assert_false(log_archiver_settled(&node));
	}
	report(SLOW, STAGE_EPOCH);
	report(SLOW, 0); /* An earlier report that was delayed. */
	assert_true(log_archiver_settled(&node));
}

static void test_it_does_not_wait_for_a_node_that_fell_silent(void **state)
{
	(void)state;
	assert_false(log_archiver_settled(&node));
	node.time.now_ns += 2000 * MS_NS;
	assert_true(log_archiver_settled(&node));
}

static void test_it_gives_up_on_a_node_that_hangs(void **state)
{
	(void)state;
	node.time.now_ns += MS_NS * 1000 * BACKUP_STALL_S;
	report(SLOW, 0);
	assert_true(log_archiver_settled(&node));
}

/* The archive has an index but no ledger file, so a read that is allowed ends with CORRUPT. */
static void test_an_operator_reads_only_its_regions_ledgers(void **state)
{
	static struct archive_read read = { .wanted = { .node = FAST, .sequence = 1 } };
	static struct log_index index = { .node = FAST };
	const struct backup_key catalog = { 0 };
	struct backup_memory memory = { 0 };

	(void)state;
	read.archive = (struct log_archive){ backup_memory_open(&memory), &catalog, index.cluster, &read.error };
	assert_true(place_parse("eu/de/a/n1", &index.place, NULL));
	assert_int_equal(
		log_upload_begin(&(struct log_uploader){ .archive = read.archive, .index = &index }), STATUS_OK);
	assert_int_equal(read_ledger(&read), STATUS_CORRUPT);
	assert_true(place_parse("eu/de", &read.region, NULL));
	assert_int_equal(read_ledger(&read), STATUS_CORRUPT);
	assert_true(place_parse("eu/fr", &read.region, NULL));
	assert_int_equal(read_ledger(&read), STATUS_DENIED);
	backup_store_close(read.archive.store);
	backup_memory_clear(&memory);
	read.archive = (struct log_archive){ 0 };
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_it_waits_for_a_node_that_is_uploading, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_it_does_not_wait_for_a_node_that_fell_silent, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_it_gives_up_on_a_node_that_hangs, set_up, tear_down),
		cmocka_unit_test(test_an_operator_reads_only_its_regions_ledgers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
