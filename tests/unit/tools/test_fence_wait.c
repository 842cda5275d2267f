/* Nodes that are fenced, lost or decommissioned in a key rotation: they get no keys, and some are waited for. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <unistd.h>

#include "base/clock.h"
#include "policy/backup/users.h"
#include "tools/backup/fence_wait.c" // NOLINT(bugprone-suspicious-include)
#include "tools/cli/output.c"	     // NOLINT(bugprone-suspicious-include)
#include "tools/cli/wait.c"	     // NOLINT(bugprone-suspicious-include)

static struct cluster_map map;
static struct map_node nodes[2];
static struct map_node *const near = &nodes[0], *const far = &nodes[1];
static struct backup_target target;
static char who[256];
static uint64_t now_us;

uint64_t clock_boot_ns(void)
{
	return now_us * 1000;
}

uint64_t clock_wall_us(void)
{
	return now_us;
}

/* Ends early, as after a signal. */
int usleep(useconds_t us) /* NOLINT(readability-inconsistent-declaration-parameter-name): libc's is reserved. */
{
	now_us += us / 2;
	return 0;
}

bool flag_given(const struct invocation *invocation, const char *name)
{
	(void)invocation;
	(void)name;
	return false;
}

static int set_up(void **state)
{
	static struct map_region regions[2];
	const char *why;

	(void)state;
	memset(regions, 0, sizeof(regions));
	map = (struct cluster_map){ .nodes = nodes, .node_count = 2, .regions = regions, .region_count = 2 };
	*near = (struct map_node){ .id = 1, .region = 0 };
	*far = (struct map_node){ .id = 2, .region = 1 };
	assert_true(place_parse("eu/fra/a/n1", &near->place, &why) && place_parse("us/nyc/a/n1", &far->place, &why) &&
		    place_parse("eu", &target.place, &why));
	return 0;
}

static void assert_only_user(const struct map_node *user)
{
	assert_int_equal(backup_target_used_by(&map, &target, near), user == near);
	assert_int_equal(backup_target_used_by(&map, &target, far), user == far);
}

static void test_a_fenced_node_gets_no_keys_and_is_waited_for(void **state)
{
	(void)state;
	assert_only_user(near);
	map.regions[0].state = REGION_FENCED;
	assert_only_user(far);
	assert_true(fence_wait_is_needed(&map, false, who, sizeof(who)));
	assert_string_equal(who, "fenced node eu/fra/a/n1");
	map.regions[0].state = REGION_ACTIVE;
	near->lost = true;
	assert_only_user(far);
	assert_true(fence_wait_is_needed(&map, false, who, sizeof(who)));
}

static void test_a_decommissioned_node_gets_no_keys_and_is_not_waited_for(void **state)
{
	(void)state;
	near->state = NODE_GONE;
	assert_only_user(far);
	assert_false(fence_wait_is_needed(&map, false, who, sizeof(who)));
}

static void test_another_cluster_is_waited_for_beyond_its_retries(void **state)
{
	(void)state;
	assert_true(fence_wait_is_needed(&map, true, who, sizeof(who)));
	fence_wait(NULL);
	assert_in_range(now_us / 1000000, BACKUP_RECHECK_S + 60, BACKUP_RECHECK_S + 61);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup(test_a_fenced_node_gets_no_keys_and_is_waited_for, set_up),
		cmocka_unit_test_setup(test_a_decommissioned_node_gets_no_keys_and_is_not_waited_for, set_up),
		cmocka_unit_test_setup(test_another_cluster_is_waited_for_beyond_its_retries, set_up),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
