/* What an access log may hold, and where. The node has only a map, a clock and a data directory. */
#define _GNU_SOURCE
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <ftw.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/time_units.h"
#include "server/node/access_log/internal.h"
#include "server/node/map_gate.h"
#include "server/node/outside.h"
#include "server/node/node_internal.h"
#include "storage/disk.h"

enum { EU = 1, US, DIRECTORY, PEER = 9, MIB = 1 << 20, SHORT_KEEP_S = 80 };

static struct node node;
static struct map_gate inactive_gate;
static struct outside in_meta;
static struct cluster_map map;
static struct policy policies[3];
static struct map_binding bindings[2];
static char data[64];
static unsigned sent;

static void on_send(void *arg, uint64_t peer, const struct message *message)
{
	(void)arg, (void)peer, (void)message;
	sent++;
}

static void on_flush_wanted(void *arg)
{
	(void)arg;
}

static uint64_t on_now(void *arg)
{
	(void)arg;
	return node.time.now_ns;
}

static void run_seconds(unsigned seconds)
{
	for (unsigned i = 0; i < seconds; i++) {
		node.time.now_ns += SECOND_NS;
		node.time.wall_us += 1000000;
		access_logs_service.run(&node);
	}
}

static void map_changed(void)
{
	map.epoch++;
	run_seconds(1);
}

static struct policy_log *log_of(uint64_t policy)
{
	return logs_find(node.access_logs, policy);
}

static int set_up(void **state)
{
	const char *why;

	(void)state;
	snprintf(data, sizeof(data), "/tmp/test-access-log-XXXXXX");
	assert_non_null(mkdtemp(data));
	for (unsigned i = 0; i < 3; i++) {
		policies[i] = (struct policy){ .id = i + 1, .erase_within_s = 3600, .store_in.count = 1 };
		policies[i].access_log_keep_s = i + 1 == DIRECTORY ? 0 : ACCESS_LOG_KEEP_S_DEFAULT;
		policies[i].access_log_mib = i + 1 == DIRECTORY ? 0 : 1;
		assert_true(selector_parse(i + 1 == EU ? "eu" : "us", &policies[i].store_in.at[0], NULL));
	}
	bindings[0] = (struct map_binding){ .prefix = "doc/", .prefix_size = 4, .policy = US };
	bindings[1] = (struct map_binding){ .prefix = "pat/",
		.prefix_size = 4,
		.subject = SUBJECT_BY_SEGMENT,
		.among = { EU, US },
		.among_count = 2,
		.directory = DIRECTORY };
	map = (struct cluster_map){
		.feature_level = 2, .policies = policies, .policy_count = 3, .bindings = bindings, .binding_count = 2
	};
	memset(&node, 0, sizeof(node));
	node.map = &map;
	node.map_gate = &inactive_gate;
	node.outside = &in_meta;
	snprintf(node.data, sizeof(node.data), "%s", data);
	node.io = (struct node_io){ .send = on_send, .flush_wanted = on_flush_wanted, .now = on_now };
	node.time.wall_us = UINT64_C(1700000000) * 1000000;
	assert_true(place_parse("us/us-east-1/a/n1", &node.options.place, NULL));
	node.site.place = node.options.place;
	assert_int_equal(service_open(&node, SERVICE_ID(damage), &why), STATUS_OK);
	assert_int_equal(service_open(&node, SERVICE_ID(access_logs), &why), STATUS_OK);
	map_changed();
	return 0;
}

static int remove_entry(const char *path, const struct stat *about, int kind, struct FTW *position)
{
	(void)about, (void)kind, (void)position;
	return remove(path);
}

static int tear_down(void **state)
{
	(void)state;
	services_close(&node, SERVICE_KEYS);
	return nftw(data, remove_entry, 4, FTW_DEPTH | FTW_PHYS);
}

static void refuse(const char *key, bool prefix)
{
	static const struct dom_actor actor = { .principal = "redis:default" };

	node_log_refusal(&node, &actor, bytes_text(key), prefix, false, STATUS_RESIDENCY_REFUSED);
}

/* Forwards a full chunk of refusals. */
static void forward_refusals(void)
{
	static uint8_t body[2 * sizeof(uint64_t) + CHUNK_SIZE];
	const struct log_record record = { .time_ms = node.time.wall_us / 1000,
		.action = ACTION_GET,
		.outcome = OUTCOME_DENIED,
		.actor = { bytes_text("client:a"), bytes_text("eu"), bytes_text("a:1") } };
	struct log_encoder encoder;
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, US);
	pack_u64(&packer, 1);
	log_encoder_init(&encoder, body + packer.size, CHUNK_SIZE);
	while (log_encoder_add(&encoder, &record))
		continue;
	forward_received(&node, PEER, bytes_of(body, packer.size + encoder.body.size));
}

static void a_flood_of_refusals_trims_nothing(void **state)
{
	(void)state;
	const uint64_t base = log_of(US)->stored.base;
	for (unsigned second = 0; second < 30; second++) {
		for (unsigned i = 0; i < 5000; i++)
			refuse("doc/a", false);
		run_seconds(1);
	}
	assert_int_equal(log_of(US)->stored.base, base);
	assert_in_range(log_of(US)->stored_size, MIB / 8, MIB / 4);
	assert_int_not_equal(log_of(US)->dropped_ms, 0);
	run_seconds(60);
	assert_int_equal(log_of(US)->dropped_ms, 0); /* The gap is written. */
	node.time.now_ns += UINT64_C(86400) * SECOND_NS;
	refuse("doc/a", false);
	assert_int_equal(log_of(US)->chunk_count, 1);
}

static void forwarded_refusals_share_the_budget(void **state)
{
	(void)state;
	sent = 0;
	for (unsigned i = 0; i < 30; i++) {
		forward_refusals();
		run_seconds(1);
	}
	assert_in_range(log_of(US)->stored_size, MIB / 8, MIB / 4);
	assert_int_equal(sent, 30); /* Dropped ones are acknowledged too. */
}

static void refusals_leave_room_in_the_buffer(void **state)
{
	(void)state;
	policies[US - 1].access_log_mib = ACCESS_LOG_MIB_DEFAULT;
	map_changed();
	while (node.access_logs->dropped == 0)
		refuse("doc/a", false);
	assert_false(policy_log_is_full(log_of(US)));
}

static void a_deleted_policy_leaves_nothing_outside(void **state)
{
	(void)state;
	for (unsigned i = 0; i < 100; i++)
		refuse("doc/a", false);
	run_seconds(1);
	assert_true(selector_parse("eu", &policies[US - 1].store_in.at[0], NULL));
	map_changed();
	run_seconds(2); /* No node takes the log. */
	assert_true(log_of(US)->stored_size > 1000);
	assert_true(log_of(US)->chunk_count > 0);
	map.policy_count = map.binding_count = 0;
	policy_log_append_gap(&node, log_of(EU), GAP_OVERFLOW, 0, node.time.wall_us);
	map_changed();
	assert_int_equal(log_of(EU)->stored_size, 0);
	assert_int_equal(log_of(EU)->chunk_count, 0);
	assert_in_range(log_of(US)->stored_size, 0, 2 * LOG_BLOCK_OVERHEAD);
	assert_int_equal(log_of(US)->chunk_count, 0);
	assert_false(log_of(US)->stored.handed_over);
}

/* Stands in for meta, which stores each checkpoint's head at once. */
static void run_anchored(unsigned seconds)
{
	struct log_anchoring *anchoring = &node.access_logs->anchoring;

	anchoring->stage = ANCHOR_CHECKED;
	for (unsigned i = 0; i < seconds; i++) {
		run_seconds(1);
		anchoring->kept = anchoring->wanted;
	}
}

static bool last_checkpoint_names(uint64_t policy)
{
	const struct log_anchoring *anchoring = &node.access_logs->anchoring;
	struct log_segment segment;
	struct log_block block, last = { 0 };
	struct unpacker anchors;
	struct log_anchor anchor;
	bool found = false;

	assert_int_equal(log_store_load(anchoring->store, anchoring->wanted.at.sequence, 0, &segment), STATUS_OK);
	for (size_t at = 0; log_block_next(buffer_bytes(segment.bytes), &at, &block);)
		last = block;
	assert_int_equal(last.after.sequence, anchoring->wanted.at.sequence);
	(void)log_checkpoint_open(last.body, &anchors);
	while (log_checkpoint_next(&anchors, &anchor))
		found |= anchor.policy == policy;
	buffer_unref(segment.bytes);
	return found;
}

static bool is_on_disk(uint64_t policy)
{
	char path[DISK_PATH_MAX];
	enum disk_kind kind;

	snprintf(path, sizeof(path), "%s/access/%016" PRIx64, data, policy);
	return disk_kind(path, &kind) == STATUS_OK;
}

/* Leaves records in several segments. */
static void log_for_a_while(void)
{
	policies[US - 1].access_log_keep_s = SHORT_KEEP_S;
	map.id_next = DIRECTORY + 1;
	map_changed();
	for (unsigned second = 0; second < SHORT_KEEP_S / 2; second++) {
		refuse("doc/a", false);
		run_anchored(1);
	}
}

static void delete_all_policies(void)
{
	map.policy_count = map.binding_count = 0;
	map_changed();
}

static void the_log_of_a_deleted_policy_goes_after_its_records(void **state)
{
	(void)state;
	log_for_a_while();
	delete_all_policies();
	run_anchored(SHORT_KEEP_S - 5);
	assert_false(log_store_has_only_empty_blocks(log_of(US)->store));
	assert_true(last_checkpoint_names(US));
	run_anchored(10);
	assert_true(log_store_has_only_empty_blocks(log_of(US)->store));
	run_anchored(SHORT_KEEP_S + SHORT_KEEP_S / 4);
	assert_false(last_checkpoint_names(US));
	assert_false(is_on_disk(US));
	assert_int_equal(node.access_logs->count, 0); /* EU's log, which this node never stored, is freed too. */
}

static void a_log_stays_in_memory_while_a_request_points_to_it(void **state)
{
	(void)state;
	map.id_next = DIRECTORY + 1;
	log_of(EU)->open_requests = 1;
	delete_all_policies();
	run_seconds(2);
	assert_non_null(log_of(EU));
	log_of(EU)->open_requests = 0;
	run_seconds(1);
	assert_null(log_of(EU));
}

static void an_expired_log_stays_while_the_head_in_meta_names_it(void **state)
{
	(void)state;
	log_for_a_while();
	delete_all_policies();
	run_seconds(3 * SHORT_KEEP_S);
	assert_true(is_on_disk(US));
	run_anchored(15);
	assert_false(is_on_disk(US));
}

static void a_log_stays_while_its_policy_exists(void **state)
{
	(void)state;
	log_for_a_while();
	policies[US - 1].access_log_keep_s = 0;
	map_changed();
	run_anchored(3 * SHORT_KEEP_S);
	assert_true(last_checkpoint_names(US));
	map.id_next = US; /* A map from before the policy was created, as after a restart. */
	delete_all_policies();
	run_anchored(3 * SHORT_KEEP_S);
	assert_true(last_checkpoint_names(US));
	assert_true(is_on_disk(US));
}

/* Returns how many of the buffered records have a key or subject hash. */
static unsigned count_hashed(uint64_t policy, unsigned expected_records)
{
	struct log_chunk *chunk = LIST_ENTRY(list_first(&log_of(policy)->chunks), struct log_chunk, link);
	struct log_decoder decoder;
	struct log_record record;
	unsigned records = 0;
	unsigned hashed = 0;

	assert_int_equal(log_of(policy)->chunk_count, 1);
	log_decoder_init(&decoder, pack_result(&chunk->encoder.body));
	for (; log_decoder_next(&decoder, &record); records++)
		hashed += record.key != 0 || record.subject != 0;
	assert_int_equal(records, expected_records);
	return hashed;
}

static void a_refusal_puts_no_hash_into_another_home(void **state)
{
	(void)state;
	refuse("pat/4711/allergies", false);
	refuse("pat/4711/", true);
	assert_int_equal(count_hashed(US, 2), 0);
	policies[DIRECTORY - 1].access_log_keep_s = ACCESS_LOG_KEEP_S_DEFAULT;
	policies[DIRECTORY - 1].access_log_mib = 1;
	map_changed();
	refuse("pat/4711/allergies", false);
	refuse("pat/4711/", true);
	assert_int_equal(count_hashed(DIRECTORY, 2), 2);
	assert_int_equal(log_of(US)->chunk_count + log_of(EU)->chunk_count, 0);
}

static void restart(bool crashes)
{
	const char *why;

	node.failed = crashes; /* A failed node writes nothing when it closes. */
	services_close(&node, SERVICE_KEYS);
	node.failed = false;
	node.time.wall_us += 60 * SECOND_US;
	assert_int_equal(service_open(&node, SERVICE_ID(access_logs), &why), STATUS_OK);
}

/* Otherwise no job would encrypt them again, and a rotation of the node's key would never end. */
static void checkpoints_keep_the_service_running_after_the_last_log(void **state)
{
	(void)state;
	log_for_a_while();
	delete_all_policies();
	run_anchored(3 * SHORT_KEEP_S);
	restart(false);
	run_seconds(2);
	assert_int_equal(node.access_logs->count, 0);
	assert_true(access_logs_service.deadline(&node) <= node.time.now_ns + SECOND_NS);
}

/* Refuses a request for EU, whose places this node is outside of. Returns the time. */
static uint64_t refuse_abroad(void)
{
	map.feature_level = FEATURE_NEWEST;
	bindings[0].policy = EU;
	map_changed();
	refuse("doc/a", false);
	return node.time.wall_us / 1000;
}

static void acknowledge_forward(uint64_t policy)
{
	uint8_t body[2 * sizeof(uint64_t)];
	struct packer packer;

	pack_init(&packer, body, sizeof(body));
	pack_u64(&packer, policy);
	pack_u64(&packer, log_of(policy)->forwarding.number);
	forward_acknowledged(&node, PEER, pack_result(&packer));
	assert_int_equal(log_of(policy)->chunk_count, 0);
}

/* Whether the first record that waits to be forwarded is a crash gap that covers this time. */
static bool forwards_gap_at(uint64_t policy, uint64_t time_ms)
{
	const struct policy_log *log = log_of(policy);
	struct log_decoder decoder;
	struct log_record record;

	assert_int_equal(log->state, LOG_AWAY);
	if (log->chunk_count == 0)
		return false;
	log_decoder_init(
		&decoder, pack_result(&LIST_ENTRY(list_first(&log->chunks), struct log_chunk, link)->encoder.body));
	assert_true(log_decoder_next(&decoder, &record));
	return record.gap == GAP_CRASH && record.gap_from_ms <= time_ms && time_ms <= record.time_ms;
}

static void unforwarded_records_leave_a_gap_until_it_is_forwarded(void **state)
{
	const uint64_t refused_ms = refuse_abroad();

	(void)state;
	access_logs_service.run(&node); /* No time passes before the crash. */
	for (unsigned i = 0; i < 3; i++) {
		restart(i != 1);
		run_seconds(30);
		assert_true(forwards_gap_at(EU, refused_ms));
	}
	assert_false(is_on_disk(EU));
	acknowledge_forward(EU);
	run_seconds(1);
	restart(true);
	run_seconds(1);
	assert_int_equal(log_of(EU)->chunk_count, 0);
}

static void a_clean_stop_leaves_a_gap_only_if_records_wait(void **state)
{
	(void)state;
	(void)refuse_abroad();
	run_seconds(1);
	acknowledge_forward(EU);
	restart(false);
	run_seconds(1);
	assert_int_equal(log_of(EU)->chunk_count, 0);
	const uint64_t refused_ms = refuse_abroad();
	restart(false);
	run_seconds(1);
	assert_true(forwards_gap_at(EU, refused_ms));
}

static void the_gap_outlasts_the_replay_of_older_maps(void **state)
{
	const uint64_t refused_ms = refuse_abroad();

	(void)state;
	restart(false);
	const struct cluster_map current = map;
	map.epoch--;
	map.policy_count = map.binding_count = 0;
	run_seconds(1);
	map = current;
	run_seconds(1);
	assert_true(forwards_gap_at(EU, refused_ms));
}

static void a_stop_during_a_handover_loses_only_what_was_never_stored(void **state)
{
	(void)state;
	map.feature_level = FEATURE_NEWEST;
	const uint64_t stored_ms = node.time.wall_us / 1000;
	refuse("doc/a", false);
	run_seconds(30);
	assert_true(selector_parse("eu", &policies[US - 1].store_in.at[0], NULL));
	map_changed();
	run_seconds(2);
	assert_true(log_of(US)->chunk_count > 0);
	restart(true);
	assert_int_equal(log_of(US)->chunk_count, 0);
	run_seconds(2);
	const uint64_t refused_ms = node.time.wall_us / 1000;
	refuse("doc/a", false);
	restart(false);
	assert_true(forwards_gap_at(US, refused_ms));
	assert_false(forwards_gap_at(US, stored_ms));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_flood_of_refusals_trims_nothing, set_up, tear_down),
		cmocka_unit_test_setup_teardown(forwarded_refusals_share_the_budget, set_up, tear_down),
		cmocka_unit_test_setup_teardown(refusals_leave_room_in_the_buffer, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_deleted_policy_leaves_nothing_outside, set_up, tear_down),
		cmocka_unit_test_setup_teardown(the_log_of_a_deleted_policy_goes_after_its_records, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			an_expired_log_stays_while_the_head_in_meta_names_it, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_log_stays_while_its_policy_exists, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_log_stays_in_memory_while_a_request_points_to_it, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			checkpoints_keep_the_service_running_after_the_last_log, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_refusal_puts_no_hash_into_another_home, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			unforwarded_records_leave_a_gap_until_it_is_forwarded, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_clean_stop_leaves_a_gap_only_if_records_wait, set_up, tear_down),
		cmocka_unit_test_setup_teardown(the_gap_outlasts_the_replay_of_older_maps, set_up, tear_down),
		cmocka_unit_test_setup_teardown(
			a_stop_during_a_handover_loses_only_what_was_never_stored, set_up, tear_down),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
