/* Meta's leader waits with a backup's manifests until the reachable nodes have archived their logs. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/node/backup/control.h"
#include "server/node/backup/log_archiver.h"
#include "server/node/health/probes.h"
#include "server/node/node_internal.h"

enum { STAGE_EPOCH = 20, FAST = 1, SLOW, DOWN };

static struct node node;
static struct node_backup backup;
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
	backup.control = &control;
	node.backup = &backup;
	node.map = &map;
	node.probes = probes_new(false);
	assert_true(log_archiver_open(&node));
	control.logs->commit_ns = node.time.now_ns = 1000 * BACKUP_MS_NS;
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
		node.time.now_ns += 1000 * BACKUP_MS_NS;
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
	node.time.now_ns += 2000 * BACKUP_MS_NS;
	assert_true(log_archiver_settled(&node));
}

static void test_it_gives_up_on_a_node_that_hangs(void **state)
{
	(void)state;
	node.time.now_ns += BACKUP_MS_NS * 1000 * BACKUP_STALL_S;
	report(SLOW, 0);
	assert_true(log_archiver_settled(&node));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_it_waits_for_a_node_that_is_uploading, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_it_does_not_wait_for_a_node_that_fell_silent, set_up, tear_down),
		cmocka_unit_test_setup_teardown(test_it_gives_up_on_a_node_that_hangs, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
