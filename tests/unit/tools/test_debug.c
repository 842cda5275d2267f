/* A bundle of a cluster of which one node is silent: what is in it, and that nothing is with which a key begins. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <unistd.h>

#include "policy/map/inventory.h"
#include "policy/map/restore_table.h"
#include "tools/admin/cmd_debug.c"
#include "tools/admin/tar.c"

#include <cmocka.h> /* behind ours: it makes a macro of `fail` */

#define PREFIX "pat/eu/"

static char path[] = "/tmp/test_debug.XXXXXX", inside[1 << 20];
static struct policy policy = { .id = 5, .name = "eu-health", .copies = 1 };
static struct map_region region = { .name = "eu-west-1" };
static struct map_node nodes[2] = { { .id = 1 }, { .id = 2 } };
static struct map_binding bindings[2];
static struct map_operation operation;
static struct restore_table restores;
static struct inventory inventory;
static struct cluster_map map = { .name = "acme",
	.hash_secret = { 1, 2, 3 },
	.regions = &region,
	.region_count = 1,
	.nodes = nodes,
	.node_count = 2,
	.policies = &policy,
	.policy_count = 1,
	.bindings = bindings,
	.binding_count = 2,
	.restores = &restores,
	.inventory = &inventory,
	.operations = &operation,
	.operation_count = 1 };

/* --- a session without a cluster -------------------------------------------------------------------------- */

int session_open_with_map(struct session *session, const struct invocation *invocation, enum session_as as)
{
	assert_int_equal(as, AS_ADMIN); /* who alone may read slow logs */
	*session = (struct session){ .invocation = invocation, .map = &map };
	return EXIT_OK;
}

void session_ask_all(const struct session *session, const char *verb, uint32_t timeout_ms, struct statuses *statuses)
{
	(void)session;
	(void)timeout_ms;
	statuses->count = 2;
	statuses->at[0] = (struct node_status){ .node = 1 };
	statuses->at[1] = (struct node_status){ .node = 2, .why = "nobody is there" };
	node_status_take(&statuses->at[0],
		bytes_text(strcmp(verb, "slow.read") == 0 ? "{\"slow\":[{\"op\":\"put\",\"at_us\":7}]}"
							  : "{\"node\":\"1\",\"version\":\"7.8.9\"}"));
}

void session_ask_each(
	const struct session *session, const char *verb, uint32_t timeout_ms, session_told_fn *told, void *arg)
{
	(void)session;
	(void)timeout_ms;
	assert_string_equal(verb, "metrics.read");
	told(arg, 0, bytes_text("domicile_uptime_seconds 7\n"), NULL);
	told(arg, 1, bytes_of(NULL, 0), "nobody is there");
}

void session_statuses(const struct session *session, uint32_t timeout_ms, struct statuses *statuses)
{
	session_ask_all(session, "node.status", timeout_ms, statuses);
}

int session_silent_nodes(const struct session *session, const struct statuses *statuses)
{
	(void)session;
	return statuses->at[1].json == NULL ? EXIT_PARTIAL : EXIT_OK;
}

void session_close(struct session *session)
{
	session->map = NULL;
}

int(fail)(
	const struct invocation *invocation, const char *code, const char *what, const char *cure, const char *why, ...)
{
	(void)invocation;
	(void)what;
	(void)cure;
	(void)why;
	assert_string_equal(code, "DOM-D003");
	return EXIT_INVALID;
}

/* --------------------------------------------------------------------------------------------------------- */

static void set_up(void)
{
	bindings[0] = (struct map_binding){ .policy = 5 };
	bindings[1] = (struct map_binding){ .policy = 5, .prefix_size = strlen(PREFIX) };
	memcpy(bindings[1].prefix, PREFIX, strlen(PREFIX));
	operation = (struct map_operation){ .id = 9,
		.kind = OPERATION_BINDING,
		.state = OPERATION_RUNNING,
		.text = "binding \"" PREFIX "\" goes to policy eu-health" };
}

static int bundle_at(const char *file)
{
	static struct invocation invocation = { .quiet = true, .timeout_ms = 1000, .argument_count = 1 };

	invocation.arguments[0] = file;
	return run_debug_bundle(&invocation);
}

/* All that is in it, as one text: what is behind the texts in their blocks is blank. */
static void read_inside(void)
{
	gzFile in = gzopen(path, "rb");
	int size = gzread(in, inside, sizeof(inside) - 1);

	assert_true(size > 0 && size % BLOCK_SIZE == 0);
	for (int i = 0; i < size; i++)
		inside[i] = inside[i] == '\0' ? ' ' : inside[i];
	inside[size] = '\0';
	assert_int_equal(gzclose(in), Z_OK);
}

static void assert_has(const char *part)
{
	if (strstr(inside, part) == NULL)
		fail_msg("the bundle lacks '%s'", part);
}

static void it_has_what_there_is_and_no_prefix(void **state)
{
	char hidden[40];

	(void)state;
	set_up();
	assert_int_equal(bundle_at(path), EXIT_PARTIAL);
	read_inside();
	assert_null(strstr(inside, PREFIX));
	assert_has("domicile_uptime_seconds 7");
	assert_null(strstr(inside, "cGF0L2V1L")); /* nor in base64 */
	assert_has("DID NOT ANSWER: nobody is there");
	assert_has("version 7.8.9");
	assert_has("\"op\": \"put\"");
	assert_has("\"operation_kind\": \"binding\"");
	for (size_t i = 0; i < PAGES; i++) {
		char name[40];

		snprintf(name, sizeof(name), "/%s.json ", pages_list[i].name);
		assert_has(name);
	}
	/* What stands for the prefix is the same the next time. */
	assert_has("\"hidden-");
	snprintf(hidden, sizeof(hidden), "%.39s", strstr(inside, "hidden-"));
	set_up();
	assert_int_equal(bundle_at(path), EXIT_PARTIAL);
	read_inside();
	assert_has(hidden);
}

static void what_cannot_be_written_is_said(void **state)
{
	(void)state;
	set_up();
	assert_int_equal(bundle_at("/tmp/none/of/these"), EXIT_INVALID);
	assert_int_equal(bundle_at("/dev/full"), EXIT_INVALID);
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(it_has_what_there_is_and_no_prefix),
		cmocka_unit_test(what_cannot_be_written_is_said) };
	int fd = mkstemp(path), failed;

	if (fd < 0 || close(fd) != 0)
		return 1;
	failed = cmocka_run_group_tests(tests, NULL, NULL);
	unlink(path);
	return failed;
}
