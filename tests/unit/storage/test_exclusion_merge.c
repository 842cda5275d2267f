/* Merging the exclusions of a target: what it saves, and that no crash, reader, rival or damage loses one. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/time_units.h"
#include "storage/backup/exclusion_index.h"
#include "storage/backup/exclusion_merge.h"
#include "storage/backup/exclusion_reader.h"
#include "storage/backup/store_memory.h"

enum { ERASURES_MAX = 30000, MINUTE_S = 60 };

static const struct backup_key catalog = { .bytes = { 1 } };
static struct {
	struct backup_memory memory;
	struct backup_store *store;
	struct backup_error error;
	uint64_t salts;
	unsigned erased, step_s; /* Erasure N has the hash N, and is `step_s` later than the one before. */
	unsigned requests;
	unsigned interrupt_in; /* That many requests from now, `interruption` runs first; 0: never. */
	enum status (*interruption)(void);
	enum status removal;
	unsigned seen[ERASURES_MAX], unread, damaged;
	struct lineage lineage, seen_lineage; /* Of new batches, and of the last one that was read. */
} f;

static enum status on_request(void *arg, enum backup_call call, const char *name)
{
	(void)arg, (void)name;
	f.requests += call != BACKUP_CALL_PUT_DONE;
	if (f.interrupt_in != 0 && --f.interrupt_in == 0)
		return f.interruption();
	return call == BACKUP_CALL_REMOVE ? f.removal : STATUS_OK;
}

static struct backup_salt new_salt(void)
{
	struct backup_salt salt = { 0 };

	f.salts++;
	memcpy(salt.bytes + 16, &f.salts, sizeof(f.salts));
	return salt;
}

static uint64_t version_of(unsigned erasure)
{
	return (DAY_S + (uint64_t)erasure * f.step_s) * SECOND_US << BACKUP_VERSION_SHIFT;
}

static int tear_down(void **state)
{
	(void)state;
	backup_store_close(f.store);
	backup_memory_clear(&f.memory);
	memset(&f, 0, sizeof(f));
	return 0;
}

static int set_up(void **state)
{
	tear_down(state);
	f.memory.fault = on_request;
	f.store = backup_memory_open(&f.memory);
	f.step_s = 1;
	return 0;
}

static enum status update_index(void)
{
	const struct backup_salt salt = new_salt();

	return exclusion_index_update(f.store, &catalog, &salt, version_of(f.erased), &f.error);
}

/* One batch each. The cluster is the first byte of its hash secret too. */
static void erase_as(uint8_t cluster, unsigned count)
{
	for (unsigned i = 0; i < count; i++, f.erased++) {
		struct exclusion item = { .kind = EXCLUSION_KEY,
			.hash = { .low = f.erased, .high = cluster },
			.version = version_of(f.erased) };
		struct exclusion_batch batch = { .hash_secret = { cluster },
			.items = &item,
			.count = 1,
			.names_cluster = true,
			.cluster = { cluster },
			.lineage = f.lineage };
		const struct backup_salt salts[] = { new_salt(), new_salt() };

		assert_int_equal(exclusion_batch_put(f.store, &catalog, salts, &batch, &f.error), STATUS_OK);
	}
	assert_int_equal(update_index(), STATUS_OK);
}

static void erase(unsigned count)
{
	erase_as(1, count);
}

static enum status try_merge(void)
{
	const struct backup_salt salt = new_salt();
	bool changed;

	return exclusions_merge(f.store, &catalog, &salt, version_of(f.erased), &changed, &f.error);
}

static enum status merge(void)
{
	assert_int_equal(try_merge(), STATUS_OK);
	return STATUS_OK;
}

static enum status note_batch(
	void *arg, struct exclusion_object object, enum status status, struct exclusion_batch *batch)
{
	(void)arg, (void)object;
	f.unread += status != STATUS_OK;
	f.damaged += status == STATUS_CORRUPT;
	if (status == STATUS_OK)
		f.seen_lineage = batch->lineage;
	for (uint32_t i = 0; status == STATUS_OK && i < batch->count; i++) {
		const struct exclusion *item = &batch->items[i];

		assert_int_equal(item->version, version_of((unsigned)item->hash.low));
		assert_true(
			item->origin.cluster[0] == item->hash.high && item->origin.hash_secret[0] == item->hash.high);
		f.seen[item->hash.low]++;
	}
	return STATUS_OK;
}

/* As a restore does. Returns whether it would go ahead, and fails the test if it would then undo an erasure. */
static bool restores(void)
{
	struct exclusion_index batches = { 0 };
	const unsigned erased = f.erased;

	memset(f.seen, 0, sizeof(f.seen));
	f.unread = 0;
	if (exclusion_index_check(f.store, &catalog, 0, &f.error) != STATUS_OK)
		return false;
	assert_int_equal(exclusion_index_list(f.store, &catalog, &batches, &f.error), STATUS_OK);
	assert_int_equal(
		exclusion_batches_read(f.store, &catalog, batches.objects, batches.count, note_batch, NULL, &f.error),
		STATUS_OK);
	free(batches.objects);
	for (unsigned i = 0; f.unread == 0 && i < erased; i++)
		assert_int_not_equal(f.seen[i], 0);
	return f.unread == 0;
}

/* Returns how many batches there are, and sets the one at that position. */
static size_t find_batch(size_t position, struct exclusion_object *object)
{
	struct exclusion_index listed = { 0 };

	assert_int_equal(exclusion_objects_list(f.store, &listed.objects, &listed.count, &f.error), STATUS_OK);
	if (position < listed.count)
		*object = listed.objects[position];
	free(listed.objects);
	return listed.count;
}

static size_t batch_count(void)
{
	return find_batch(SIZE_MAX, NULL);
}

static void damage(struct backup_name name)
{
	backup_memory_find(&f.memory, name.text)->content->size--;
}

static unsigned requests_of_restore(void)
{
	f.requests = 0;
	assert_true(restores());
	return f.requests;
}

static unsigned requests_of_erasure_and_prune(void)
{
	f.requests = 0;
	erase(1);
	merge();
	assert_int_equal(
		exclusions_prune(f.store, &(struct backup_listing){ 0 }, DAY_S * SECOND_US + 1, &f.error), STATUS_OK);
	return f.requests;
}

static void test_requests_hardly_grow_with_erasures(void **state)
{
	(void)state;
	f.step_s = MINUTE_S;
	for (; f.erased < 100; merge())
		erase(1);
	const unsigned few_restore = requests_of_restore(), few_erasure = requests_of_erasure_and_prune();

	for (; f.erased < ERASURES_MAX - 100; merge())
		erase(100);
	assert_in_range(requests_of_restore(), 1, 2 * few_restore);
	for (unsigned i = 0; i < f.erased; i++)
		assert_int_equal(f.seen[i], 1);
	assert_int_equal(requests_of_erasure_and_prune(), few_erasure);
	assert_in_range(f.memory.count, 1, 50);
	assert_in_range(f.memory.size / f.erased, 1, 100);
}

/* The next merge absorbs a merged batch. */
static void prepare_second_merge(void **state)
{
	set_up(state);
	erase(EXCLUSION_MERGE_MIN);
	merge();
	erase(EXCLUSION_MERGE_MIN);
}

static enum status crash(void)
{
	f.interrupt_in = 1; /* Later requests fail too. */
	return STATUS_IO;
}

static void test_a_crash_at_any_request_loses_nothing(void **state)
{
	enum status status = STATUS_IO;

	for (unsigned at = 1; status != STATUS_OK; at++) {
		prepare_second_merge(state);
		f.interruption = crash;
		f.interrupt_in = at;
		status = try_merge();
		f.interrupt_in = 0;
		assert_true(restores());
		for (unsigned i = 0; i < 2; i++) {
			erase(EXCLUSION_MERGE_MIN);
			merge();
		}
		assert_true(restores());
		assert_in_range(batch_count(), 1, 2);
	}
}

static enum status merge_twice(void)
{
	merge();
	erase(EXCLUSION_MERGE_MIN);
	return merge();
}

static void test_merges_at_any_request_of_a_reader_hide_nothing(void **state)
{
	for (unsigned at = 1; f.interrupt_in == 0; at++) {
		prepare_second_merge(state);
		f.interruption = merge_twice;
		f.interrupt_in = at;
		assert_true(restores());
	}
}

/* The first node then stores an index or a merged batch that is out of date. */
static void test_merges_at_any_request_of_another_node_lose_nothing(void **state)
{
	enum status (*const others[])(void) = { try_merge, update_index };

	for (size_t i = 0; i < sizeof(others) / sizeof(*others); i++, f.interrupt_in = 0) {
		for (unsigned at = 1; f.interrupt_in == 0; at++) {
			prepare_second_merge(state);
			f.interruption = merge_twice;
			f.interrupt_in = at;
			const enum status status = others[i]();
			const unsigned left = f.interrupt_in;

			f.interrupt_in = 0;
			assert_true(status == STATUS_OK || status == STATUS_BUSY || status == STATUS_NOT_FOUND);
			assert_true(restores());
			assert_int_equal(update_index(), STATUS_OK);
			assert_true(restores());
			f.interrupt_in = left;
		}
	}
}

static enum status list_nothing(struct backup_store *store, const char *prefix, const char *after,
	backup_entry_fn *visit, void *arg, struct backup_error *error)
{
	(void)store, (void)prefix, (void)after, (void)visit, (void)arg, (void)error;
	return STATUS_OK;
}

static void test_the_index_leads_to_a_batch_that_a_listing_has_missed(void **state)
{
	struct exclusion_index batches = { 0 };
	const struct backup_store_ops *ops = f.store->ops;
	struct backup_store_ops blind = *ops;

	(void)state;
	erase(EXCLUSION_MERGE_MIN);
	merge();
	blind.list = list_nothing;
	f.store->ops = &blind;
	assert_int_equal(exclusion_index_list(f.store, &catalog, &batches, &f.error), STATUS_OK);
	f.store->ops = ops;
	assert_int_equal(batches.count, 1);
	free(batches.objects);
}

static void test_a_lost_merged_batch_is_noticed(void **state)
{
	struct exclusion_object merged = { 0 };

	(void)state;
	erase(EXCLUSION_MERGE_MIN);
	merge();
	assert_int_equal(find_batch(0, &merged), 1);
	damage(exclusion_sources_name(merged));
	damage(exclusion_object_name(merged, 0));
	assert_true(restores());
	damage(exclusion_object_name(merged, 1));
	erase(EXCLUSION_MERGE_MIN);
	merge();
	assert_false(restores());
	for (unsigned copy = 0; copy < EXCLUSION_COPIES; copy++)
		assert_int_equal(
			backup_store_remove(f.store, exclusion_object_name(merged, copy).text, &f.error), STATUS_OK);
	erase(EXCLUSION_MERGE_MIN);
	merge();
	assert_false(restores());
	assert_non_null(strstr(f.error.text, "is missing, and so is its copy"));
}

static void test_a_merge_does_not_hide_a_damaged_or_lost_batch(void **state)
{
	struct exclusion_object batch = { 0 };

	for (unsigned removes = 0; removes < 2; removes++) {
		set_up(state);
		erase(2 * EXCLUSION_MERGE_MIN);
		find_batch(3, &batch);
		for (unsigned copy = 0; copy < EXCLUSION_COPIES; copy++)
			damage(exclusion_object_name(batch, copy));
		assert_int_equal(exclusion_batches_remove(f.store, &batch, removes, &f.error), STATUS_OK);
		merge();
		assert_int_equal(batch_count(), 2 - removes);
		assert_false(restores());
	}
}

static void test_a_target_that_refuses_deletions_gets_one_merged_batch(void **state)
{
	struct exclusion_object merged = { 0 };

	(void)state;
	f.removal = STATUS_DENIED;
	for (unsigned i = 0; i < 3; i++) {
		erase(EXCLUSION_MERGE_MIN);
		assert_int_equal(try_merge(), STATUS_DENIED);
	}
	assert_int_equal(batch_count(), f.erased + 1);
	for (size_t i = 0; find_batch(i, &merged) > i && !exclusion_object_is_merged(merged); i++)
		continue;
	for (unsigned copy = 0; copy < EXCLUSION_COPIES; copy++) /* Its sources must then not be deleted for it. */
		damage(exclusion_object_name(merged, copy));
	f.removal = STATUS_OK;
	merge();
	(void)restores();
	for (unsigned i = 0; i < f.erased; i++)
		assert_int_equal(f.seen[i], 1);
}

static void test_clusters_and_weeks_stay_apart(void **state)
{
	(void)state;
	f.step_s = DAY_S / 2;
	for (unsigned i = 0; i < 28; i++)
		erase_as(1 + i % 2, 1);
	merge();
	assert_true(restores());
	assert_int_equal(batch_count(), 4);
	assert_int_equal(
		exclusions_prune(f.store, &(struct backup_listing){ 0 }, 11 * DAY_S * SECOND_US, &f.error), STATUS_OK);
	assert_int_equal(f.memory.count, 2 * (EXCLUSION_COPIES + 1) + EXCLUSION_COPIES);
}

static void read_batch(struct exclusion_object object)
{
	assert_int_equal(exclusion_batches_read(f.store, &catalog, &object, 1, note_batch, NULL, &f.error), STATUS_OK);
}

/* A restore goes on without a pruned batch, but not without a damaged one. */
static void test_a_batch_without_sources_is_read_in_place_of_one_that_is_gone(void **state)
{
	struct exclusion_object gone = { 0 }, merged = { 0 };

	(void)state;
	erase(EXCLUSION_MERGE_MIN);
	find_batch(0, &gone);
	merge();
	find_batch(0, &merged);
	assert_int_equal(backup_store_remove(f.store, exclusion_sources_name(merged).text, &f.error), STATUS_OK);
	read_batch(gone);
	assert_int_equal(f.damaged, 0);
	assert_int_equal(f.unread, 1);
	assert_int_equal(f.seen[0], 1);
}

static void test_an_ordinary_batch_never_looks_merged(void **state)
{
	struct exclusion_object object = { 0 };
	struct backup_salt salt;

	(void)state;
	while (!exclusion_object_is_merged(object)) {
		salt = new_salt();
		object.nonce = hash64(bytes_of(salt.bytes, sizeof(salt.bytes)));
	}
	f.salts--;
	erase(1);
	assert_int_equal(find_batch(0, &object), 1);
	assert_false(exclusion_object_is_merged(object));
}

static void test_a_merged_batch_has_the_latest_lineage(void **state)
{
	(void)state;
	for (unsigned i = 1; i <= LINEAGE_MAX; i++)
		lineage_add(&f.lineage, &(struct ancestor){ .cluster = { 2, (uint8_t)i }, .version = 1 });
	erase(EXCLUSION_MERGE_MIN);
	merge();
	erase(1);
	lineage_add(&f.lineage, &(struct ancestor){ .cluster = { 2, 5 }, .version = 9 });
	lineage_add(&f.lineage, &(struct ancestor){ .cluster = { 3 }, .version = 1 }); /* The first makes room. */
	erase(EXCLUSION_MERGE_MIN);
	merge();
	assert_int_equal(batch_count(), 1);
	assert_true(restores());
	for (const struct ancestor *at = f.lineage.at; at < f.lineage.at + LINEAGE_MAX; at++) {
		const struct ancestor *kept = lineage_find(&f.seen_lineage, at->cluster);

		assert_non_null(kept);
		assert_int_equal(kept->version, at->version);
	}
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(test_requests_hardly_grow_with_erasures),
		TEST(test_a_crash_at_any_request_loses_nothing),
		TEST(test_merges_at_any_request_of_a_reader_hide_nothing),
		TEST(test_merges_at_any_request_of_another_node_lose_nothing),
		TEST(test_the_index_leads_to_a_batch_that_a_listing_has_missed),
		TEST(test_a_lost_merged_batch_is_noticed),
		TEST(test_a_merge_does_not_hide_a_damaged_or_lost_batch),
		TEST(test_a_target_that_refuses_deletions_gets_one_merged_batch),
		TEST(test_clusters_and_weeks_stay_apart),
		TEST(test_a_batch_without_sources_is_read_in_place_of_one_that_is_gone),
		TEST(test_an_ordinary_batch_never_looks_merged),
		TEST(test_a_merged_batch_has_the_latest_lineage),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
