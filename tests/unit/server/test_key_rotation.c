/* A node's part in the rotation of a backup key: which keys it accepts, keeps and uses, and when it confirms. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>
#include <unistd.h>

#include "server/node/backup/backup.h"
#include "server/node/backup/targets.h"
#include "server/node/map_gate.h"
#include "server/node/node_internal.h"
#include "storage/backup/store_memory.h"

#define HOUR_NS ((uint64_t)3600 * 1000000000)

static struct node node;
static struct map_gate inactive_gate;
static struct backup_targets targets;
static struct cluster_map map;
static struct map_region region;
static struct backup_target *const target = &map.backup.targets[0];
static struct backup_memory memory;
static struct backup_error error;
static struct backup_key old_master = { .bytes = { 1 } }, new_master;
static char directory[32];

static struct backup_store *open_store(
	void *arg, const char *url, const struct backup_credentials *credentials, struct backup_error *failure)
{
	(void)arg;
	(void)url;
	(void)failure;
	assert_true(bytes_equal(credentials->access_key, bytes_text("id")));
	return backup_memory_open(&memory);
}

static struct backup_secrets secrets_of(const struct backup_key *master, uint64_t revision)
{
	return (struct backup_secrets){ .target = "t",
		.url = "s3://bucket",
		.revision = revision,
		.inherits = true,
		.catalog = backup_key_catalog(master),
		.has_master = true,
		.master = *master };
}

/* As when domctl sends them. */
static enum status install(struct backup_secrets secrets)
{
	uint8_t encoded[1024];
	struct packer packer;

	pack_init(&packer, encoded, sizeof(encoded));
	backup_secrets_encode(&secrets, &packer);
	const enum status status = key_rotation_accept(&node, pack_result(&packer), true, &secrets, &error);

	secrets.inherits = false;
	return status == STATUS_OK ? keyring_put(&targets.keyring, &secrets, 0) : status;
}

static void put_in_map(const struct backup_key *master)
{
	const struct backup_key catalog = backup_key_catalog(master);

	backup_key_fingerprint(&catalog, target->fingerprint);
	target->revision++;
}

static int set_up(void **state)
{
	struct backup_secrets first = secrets_of(&old_master, 1);

	(void)state;
	new_master = (struct backup_key){ .bytes = { 2 } };
	assert_true(backup_key_extend(&new_master, &old_master));
	map = (struct cluster_map){
		.feature_level = FEATURE_TARGET_SECRETS, .regions = &region, .region_count = 1, .backup.target_count = 1
	};
	assert_true(place_parse("eu/de", &region.site.place, NULL));
	assert_true(place_parse("eu/de/a/n1", &node.options.place, NULL));
	*target = (struct backup_target){ .id = 5, .name = "t", .url = "s3://bucket" };
	put_in_map(&old_master);
	strcpy(directory, "/tmp/keyring.XXXXXX");
	targets.keyring.directory = mkdtemp(directory);
	list_init(&targets.links);
	node.backup_targets = &targets;
	node.map = &map;
	node.map_gate = &inactive_gate;
	node.io.open_store = open_store;
	first.inherits = false;
	first.credentials.access_key = bytes_text("id");
	assert_int_equal(install(first), STATUS_OK);
	return 0;
}

static int tear_down(void **state)
{
	char path[64];

	(void)state;
	keyring_clear(&targets.keyring);
	snprintf(path, sizeof(path), "%s/BACKUP_KEYS.new", directory);
	unlink(path);
	snprintf(path, sizeof(path), "%s/BACKUP_KEYS", directory);
	return unlink(path) | rmdir(directory);
}

static void test_a_new_key_must_open_what_the_old_one_does(void **state)
{
	struct backup_key third = { .bytes = { 3 } }, newest_only = backup_key_generation(&new_master, 0);

	(void)state;
	assert_int_equal(install(secrets_of(&third, 2)), STATUS_CONFLICT);
	assert_int_equal(install(secrets_of(&new_master, 2)), STATUS_OK);
	put_in_map(&new_master);
	assert_true(backup_key_extend(&third, &newest_only));
	assert_int_equal(install(secrets_of(&third, 3)), STATUS_CONFLICT);
	assert_int_equal(install(secrets_of(&newest_only, 2)), STATUS_CONFLICT);
}

static void test_only_current_credentials_are_inherited(void **state)
{
	struct backup_secrets elsewhere = secrets_of(&new_master, 2);

	(void)state;
	strcpy(elsewhere.url, "s3://another");
	assert_int_equal(install(elsewhere), STATUS_STALE_MAP);
	assert_int_equal(install(secrets_of(&new_master, 3)), STATUS_STALE_MAP);
	map.feature_level = FEATURE_BACKUP;
	assert_int_equal(install(secrets_of(&new_master, 2)), STATUS_STALE_MAP);
}

static void test_a_successor_reads_but_does_not_write(void **state)
{
	const struct backup_key old_key = backup_key_policy(&old_master, "eu"),
				new_key = backup_key_policy(&new_master, "eu");
	struct backup_access *access;

	(void)state;
	assert_int_equal(install(secrets_of(&new_master, 2)), STATUS_OK);
	keyring_forget_removed(&targets.keyring, &map, HOUR_NS);
	assert_int_equal(backup_access_open_download(&node, "t", "eu", &access, &error), STATUS_OK);
	assert_memory_equal(access->policy.bytes, old_key.bytes, BACKUP_KEY_SIZE);
	assert_true(backup_key_includes(&access->policy, &new_key));
	assert_false(access->rotated);
	backup_access_close(access);
}

static const char *obstacle(void)
{
	const struct backup_key catalog = backup_key_catalog(&new_master);
	uint8_t body[sizeof(uint64_t) + BACKUP_FINGERPRINT_SIZE] = { 5 };

	backup_key_fingerprint(&catalog, body + sizeof(uint64_t));
	const char *text = key_rotation_obstacle(&node, bytes_of(body, sizeof(body)));

	return text ? text : "none";
}

static void test_it_confirms_after_the_last_use_of_the_old_key(void **state)
{
	struct backup_access *old, *fresh;

	(void)state;
	assert_int_equal(backup_access_open_download(&node, "t", "eu", &old, &error), STATUS_OK);
	assert_int_equal(install(secrets_of(&new_master, 2)), STATUS_OK);
	assert_non_null(strstr(obstacle(), "map"));
	put_in_map(&new_master);
	keyring_forget_removed(&targets.keyring, &map, HOUR_NS);
	assert_non_null(strstr(obstacle(), "ledger"));
	targets.keyring.entries[0].retired = true;
	keyring_forget_removed(&targets.keyring, &map, 0);
	assert_int_equal(backup_access_open_download(&node, "t", "eu", &fresh, &error), STATUS_OK);
	assert_non_null(strstr(obstacle(), "transfer"));
	backup_access_close(old);
	assert_string_equal(obstacle(), "none");
	backup_access_close(fresh);
}

/* A node without the master key has each policy's generations, also after a restart. */
static void test_policy_keys_keep_their_generations(void **state)
{
	struct backup_secrets secrets = secrets_of(&new_master, 2);
	struct backup_policy_key eu = { "eu", backup_key_policy(&new_master, "eu") },
				 us = { "us", backup_key_policy(&new_master, "us") };
	uint8_t encoded[256];
	struct packer packer;
	struct backup_key key;

	(void)state;
	pack_init(&packer, encoded, sizeof(encoded));
	backup_policy_key_encode(&eu, &packer);
	backup_policy_key_encode(&us, &packer);
	secrets.has_master = false;
	secrets.policy_keys = pack_result(&packer);
	assert_int_equal(install(secrets), STATUS_OK);
	put_in_map(&new_master);
	keyring_clear(&targets.keyring);
	assert_int_equal(keyring_load(&targets.keyring, directory, NULL, 0), STATUS_OK);
	assert_true(keyring_policy_key(&keyring_find(&targets.keyring, target)->secrets, "us", &key));
	assert_true(backup_key_equal(&key, &us.key));
	secrets.policy_keys.size -= 4 + BACKUP_KEY_SIZE;
	assert_int_equal(install(secrets), STATUS_INVALID);
}

/* The keys of the policies "p<first>" to "p<end - 1>". The result borrows from `space`. */
static struct bytes numbered_keys(unsigned first, unsigned end, uint8_t *space, size_t size)
{
	struct backup_policy_key key = { 0 };
	struct packer packer;

	pack_init(&packer, space, size);
	for (unsigned i = first; i < end; i++) {
		snprintf(key.policy, sizeof(key.policy), "p%05u", i);
		backup_policy_key_encode(&key, &packer);
	}
	return pack_result(&packer);
}

/* The map has none of these policies. */
static void expect_kept(unsigned count, unsigned first_offered, unsigned end_offered, unsigned first_kept)
{
	static uint8_t spaces[4][2 * KEYRING_DELETED_BYTES];
	const struct backup_secrets own = { .policy_keys = numbered_keys(0, count, spaces[0], sizeof(spaces[0])) };
	struct packer kept;

	pack_init(&kept, spaces[1], sizeof(spaces[1]));
	keyring_pack_deleted_keys(
		&own, numbered_keys(first_offered, end_offered, spaces[2], sizeof(spaces[2])), &map, &kept);
	assert_true(bytes_equal(pack_result(&kept), numbered_keys(first_kept, count, spaces[3], sizeof(spaces[3]))));
}

static void test_new_policies_displace_the_keys_of_deleted_ones(void **state)
{
	enum { FITTING = KEYRING_DELETED_BYTES / (4 + 6 + BACKUP_KEY_SIZE), MORE = FITTING + 100 };

	(void)state;
	expect_kept(FITTING, MORE, MORE + 2, 0);
	expect_kept(MORE, MORE, MORE + 2, 2);
	expect_kept(MORE, MORE - 5, MORE, 0); /* Without a new policy, all that domctl has supplied stays. */
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_a_new_key_must_open_what_the_old_one_does),
		TEST(test_only_current_credentials_are_inherited),
		TEST(test_a_successor_reads_but_does_not_write),
		TEST(test_it_confirms_after_the_last_use_of_the_old_key),
		TEST(test_policy_keys_keep_their_generations),
		TEST(test_new_policies_displace_the_keys_of_deleted_ones),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
