/* The JSON of an erasure receipt, byte for byte as released. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <stdlib.h>
#include <string.h>

#include "client/erasure/receipt.h"

static const char expected[] =
	"{\n"
	"  \"kind\": \"ErasureReceipt\",\n"
	"  \"v\": 1,\n"
	"  \"cluster\": \"demo\",\n"
	"  \"cluster_id\": \"ab000000000000000000000000000000\",\n"
	"  \"complete\": false,\n"
	"  \"erased\": {\"kind\": \"key\", \"salt\": \"00000000000000000000000000000000\", \"sha256\": "
	"\"0000000000000000000000000000000000000000000000000000000000000000\"},\n"
	"  \"keys_deleted\": 7,\n"
	"  \"requested_by\": {\"place\": \"\", \"name\": \"\\u0022\\u005c\\u000a\\u007f\\u00e9\"},\n"
	"  \"policies\": [\n"
	"    {\"id\": \"1\", \"name\": \"p\", \"shard\": null},\n"
	"    {\"id\": \"2\", \"name\": \"q\", \"shard\": \"9\"}\n"
	"  ],\n"
	"  \"nodes\": [\n"
	"    {\"node\": \"3\", \"place\": \"eu/n1\", \"confirmed\": true, \"replicas\": 1, \"started_at\": "
	"\"1970-01-01T00:00:00.000001Z\", \"erased_at\": \"1970-01-01T00:00:02.000000Z\"},\n"
	"    {\"node\": \"4\", \"place\": \"eu/n2\", \"confirmed\": false, \"reason\": \"unreachable\"}\n"
	"  ],\n"
	"  \"backups\": [\n"
	"    {\"target\": \"a\", \"place\": \"eu\", \"exclusion_stored\": true, \"count\": 2, \"ids\": [\"x\", \"y\"], "
	"\"held_until\": \"2023-11-14T22:13:20.000001Z\", \"keep_s\": 60},\n"
	"    {\"target\": \"b\", \"place\": \"us\", \"exclusion_stored\": false, \"count\": null, \"ids\": null, "
	"\"held_until\": null, \"keep_s\": null, \"reason\": \"down\"},\n"
	"    {\"target\": \"c\", \"place\": \"us\", \"exclusion_stored\": true, \"count\": 0, \"ids\": [], "
	"\"held_until\": null, \"keep_s\": null}\n"
	"  ],\n"
	"  \"evidence\": \"ZXZpZGVuY2U=\"\n"
	"}\n";

static void a_receipt_keeps_its_layout_and_escapes(void **state)
{
	static struct receipt receipt;
	const struct erase_backups targets[] = {
		{ .target = bytes_text("a"),
			.place = bytes_text("eu"),
			.excluded = true,
			.listed = true,
			.keep_s = 60,
			.until_us = 1700000000000001,
			.count = 2,
			.labels = { bytes_text("x"), bytes_text("y") } },
		{ .target = bytes_text("b"), .place = bytes_text("us"), .problem = bytes_text("down") },
		{ .target = bytes_text("c"), .place = bytes_text("us"), .excluded = true, .listed = true },
	};
	uint8_t backups[512];
	struct packer packer;

	(void)state;
	pack_init(&packer, backups, sizeof(backups));
	for (size_t i = 0; i < 3; i++)
		erase_backups_encode(&targets[i], &packer);
	receipt.request = (struct erase_request){ .cluster = { 0xab },
		.cluster_name = bytes_text("demo"),
		.kind = ERASE_KEY,
		.requester_name = bytes_text("\"\\\n\x7f\xe9"),
		.policy_count = 2,
		.node_count = 2,
		.policies = { { 1, 0, bytes_text("p") }, { 2, 9, bytes_text("q") } },
		.nodes = { { 3, bytes_text("eu/n1") }, { 4, bytes_text("eu/n2") } } };
	receipt.deleted = 7;
	receipt.outcomes[0] = (struct erase_outcome){ .confirmed = true,
		.confirmation = {
			.started_us = 1, .erased_us = 2000000, .replicas = 1, .backups = pack_result(&packer) } };
	receipt.outcomes[1].reason = bytes_text("unreachable");
	char *text = receipt_render(&receipt, bytes_text("evidence"));

	assert_string_equal(text, expected);
	free(text);
	receipt.deleted = RECEIPT_UNCOUNTED;
	receipt.outcomes[0].confirmation.backups = bytes_of(NULL, 0);
	text = receipt_render(&receipt, bytes_text("evidence"));
	assert_non_null(strstr(text, "},\n  \"keys_deleted\": null,\n"));
	assert_non_null(strstr(text, "\n  ],\n  \"backups\": [],\n"));
	free(text);
}

/* Whether the receipt says that no backup holds the data, if the first node's partial list is empty. */
static bool is_in_no_backup(bool second_confirms, struct erase_backups second)
{
	static struct receipt receipt = { .request = { .kind = ERASE_SUBJECT, .node_count = 2 } };
	struct erase_backups entries[] = { { .listed = true, .partial = true }, second };
	uint8_t encoded[2][128];

	for (size_t i = 0; i < 2; i++) {
		struct packer packer;

		entries[i].target = bytes_text("t");
		entries[i].excluded = true;
		pack_init(&packer, encoded[i], sizeof(encoded[i]));
		erase_backups_encode(&entries[i], &packer);
		receipt.outcomes[i] = (struct erase_outcome){ .confirmed = i == 0 || second_confirms,
			.confirmation.backups = pack_result(&packer) };
	}
	char *text = receipt_render(&receipt, bytes_text("evidence"));
	const bool none = strstr(text, "\"count\": 0") != NULL;

	free(text);
	return none;
}

static void a_partial_list_counts_only_with_every_other(void **state)
{
	const struct erase_backups empty = { .listed = true, .partial = true };

	(void)state;
	assert_true(is_in_no_backup(true, empty));
	assert_false(is_in_no_backup(false, empty));
	assert_false(is_in_no_backup(true, (struct erase_backups){ .listed = false }));
	assert_false(is_in_no_backup(
		true, (struct erase_backups){ .listed = true, .count = 1, .labels = { bytes_text("x") } }));
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(a_receipt_keeps_its_layout_and_escapes),
		cmocka_unit_test(a_partial_list_counts_only_with_every_other) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
