/* Which requests under a subject binding the gateway accepts. The client library refuses most of the others itself. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "server/node/subject/route.h"
#include "tests/unit/replication/meta_binding.h"
#include "wire/subject.h"
#include "wire/txn.h"

static struct cluster_map *map;
static struct subject_route route;
static uint8_t row_keys[3][SUBJECT_ROW_KEY_MAX];
static struct bytes entry_key, job_key, marker_key;

static uint64_t id_of(const char *policy)
{
	return map_policy_by_name(map, policy)->id;
}

static int setup(void **state)
{
	struct policy policies[] = { policy_of("de", "eu/de", 2, SPREAD_NODE), policy_of("us", "us", 2, SPREAD_NODE),
		policy_of("dir", "*", 3, SPREAD_REGION) };
	struct change_binding binding = binding_of("cust/", "dir");
	struct subject subject;

	(void)state;
	map = ruled();
	binding.subject = SUBJECT_BY_SEGMENT;
	binding.among = bytes_text("de,us");
	assert_int_equal(apply_rules(map, policies, 3, NULL, 0).status, STATUS_OK);
	finish_fence(map, set_binding(map, binding).id);
	assert_int_equal(subject_of_key(map, bytes_text("cust/1"), &subject), SUBJECT_KEY_USER);
	entry_key = subject_row_key(&subject, SUBJECT_ROW_ENTRY, row_keys[0]);
	job_key = subject_row_key(&subject, SUBJECT_ROW_JOB, row_keys[1]);
	marker_key = subject_row_key(&subject, SUBJECT_ROW_MARKER, row_keys[2]);
	return 0;
}

static int teardown(void **state)
{
	(void)state;
	free(map);
	return 0;
}

static struct message_request request(uint8_t operation, struct bytes key, bool names_subject)
{
	return (struct message_request){
		.operation = operation, .key = key, .subject = { names_subject, names_subject, 0 }
	};
}

/* At the shard of cust/1 in that policy. */
static bool accepted(const char *policy, struct message_request ask)
{
	return subject_route_of(map, map_shard_of(map, id_of(policy), bytes_text("cust/1")), &ask, &route);
}

static void assert_invalid(const char *policy, struct message_request ask, const char *reason)
{
	assert_false(accepted(policy, ask));
	assert_non_null(route.invalid);
	assert_non_null(strstr(route.invalid, reason));
}

static struct message_request transaction(struct txn_part first, struct txn_part second, bool names_subject)
{
	static uint8_t parts[256];
	struct message_request ask = request(OPERATION_TXN, bytes_of(NULL, 0), names_subject);
	struct packer packer;

	pack_init(&packer, parts, sizeof(parts));
	txn_part_pack(&first, &packer);
	txn_part_pack(&second, &packer);
	ask.value = pack_result(&packer);
	return ask;
}

static struct txn_part putting(struct bytes key, struct bytes value)
{
	return (struct txn_part){ .kind = TXN_PUT, .key = key, .value = value };
}

static void test_keys_of_a_subject(void **state)
{
	(void)state;
	const struct bytes key = bytes_text("cust/1/a");

	assert_true(accepted("de", request(OPERATION_PUT, key, true)));
	assert_int_equal(route.kind, ROUTE_SUBJECT);
	assert_false(accepted("dir", request(OPERATION_PUT, key, true)));
	assert_invalid("de", request(OPERATION_PUT, key, false), "supports subjects");
	assert_invalid("de", request(OPERATION_GET, bytes_text("cust//a"), true), "names no subject");
	assert_invalid("de", request(OPERATION_GET, bytes_text("eu/a"), true), "no subject binding");
	assert_true(accepted("us", request(OPERATION_SCAN, bytes_text("cust/1/"), true)));
	assert_invalid("us", request(OPERATION_SCAN, bytes_text("cust/1"), true), "does not lie within one");
	assert_true(accepted("de", transaction(putting(key, key), putting(bytes_text("cust/1/b"), key), true)));
	assert_invalid("de", transaction(putting(key, key), putting(bytes_text("cust/2/a"), key), true), "one subject");
	assert_invalid("de", transaction(putting(key, key), putting(marker_key, key), true), "one subject");
}

static void test_a_move_stays_among_the_homes(void **state)
{
	(void)state;
	struct message_request job = request(OPERATION_SUBJECT_JOB, bytes_text("cust/1"), true);

	assert_true(accepted("de", job));
	job.version = id_of("us");
	assert_true(accepted("de", job));
	job.version = id_of("dir");
	assert_invalid("de", job, "among");
}

static void test_markers_and_jobs_are_read_only(void **state)
{
	(void)state;
	static const uint8_t writes[] = { OPERATION_PUT, OPERATION_CAS, OPERATION_DELETE, OPERATION_SUBJECT_JOB };

	assert_true(accepted("de", request(OPERATION_GET, marker_key, false)));
	assert_true(accepted("us", request(OPERATION_GET, job_key, false)));
	assert_int_equal(route.kind, ROUTE_PLAIN);
	for (unsigned i = 0; i < 2 * sizeof(writes); i++) {
		assert_invalid("de", request(writes[i / 2], marker_key, i % 2 == 0), "reserved");
		assert_invalid("de", request(writes[i / 2], job_key, i % 2 == 0), "reserved");
	}
}

static void test_the_directory_takes_only_entries(void **state)
{
	(void)state;
	uint8_t value[SUBJECT_ENTRY_SIZE];
	struct message_request cas = request(OPERATION_CAS, entry_key, false);
	const struct bytes name = bytes_text("cust/1/a");

	cas.value = subject_entry_encode(&(struct subject_entry){ .generation = 1, .home = id_of("de") }, value);
	assert_true(accepted("dir", cas));
	assert_int_equal(route.kind, ROUTE_ENTRIES);
	assert_false(accepted("de", cas));
	assert_true(accepted("dir", transaction((struct txn_part){ .kind = TXN_EXPECT, .key = entry_key },
					    putting(entry_key, cas.value), false)));
	assert_invalid("dir",
		transaction((struct txn_part){ .kind = TXN_EXPECT, .key = entry_key }, putting(name, cas.value), false),
		"reserved");
	assert_invalid("dir", transaction(putting(entry_key, cas.value), putting(entry_key, cas.value), false),
		"cannot replace");
	cas.version = 7; /* A renewal names the entry's id. */
	assert_invalid("dir", cas, "cannot replace");
	cas.value = subject_entry_encode(&(struct subject_entry){ 7, 1, id_of("de"), false }, value);
	assert_true(accepted("dir", cas));
	cas.value = subject_entry_encode(&(struct subject_entry){ 7, 1, id_of("de"), true }, value);
	assert_invalid("dir", cas, "cannot replace");
	cas.value = subject_entry_encode(&(struct subject_entry){ 7, 2, id_of("de"), false }, value);
	assert_invalid("dir", cas, "cannot replace");
	cas.version = 0;
	assert_invalid("dir", request(OPERATION_DELETE, entry_key, false), "reserved");
	cas.value = subject_entry_encode(&(struct subject_entry){ .generation = 1, .home = id_of("dir") }, value);
	assert_invalid("dir", cas, "among");
	cas.value = name;
	assert_invalid("dir", cas, "not a directory entry");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_keys_of_a_subject),
		cmocka_unit_test(test_a_move_stays_among_the_homes),
		cmocka_unit_test(test_markers_and_jobs_are_read_only),
		cmocka_unit_test(test_the_directory_takes_only_entries),
	};
	return cmocka_run_group_tests(tests, setup, teardown);
}
