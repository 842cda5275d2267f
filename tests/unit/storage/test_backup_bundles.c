/* Bundles of archived changes: merging, indexes, and reading while they are merged. Times are in seconds. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/prng.h"
#include "storage/backup/cache.h"
#include "storage/backup/change_reader.h"
#include "storage/backup/clock_marks.h"
#include "storage/backup/merge.h"
#include "storage/backup/store_memory.h"

#define US(seconds)	 ((uint64_t)(seconds)*1000000)
#define VERSION(seconds) (US(seconds) << 12)

enum { SHARDS = 4, SECONDS_MAX = 2048, START = 100000, DAY = 86400 };

static const struct backup_key catalog = { .bytes = { 1 } }, key = { .bytes = { 2 } };
static const struct backup_stream_id stream = { { 0xaa }, "eu", 5 };

/* Shard N has the hash N. Each of its segments has one record, stamped with its end. */
static struct fixture {
	struct backup_memory memory;
	struct backup_stream_access access;
	struct backup_salt salt;
	struct backup_bundle next[2]; /* Of nodes 0 and 1. */
	unsigned archived[SHARDS];    /* Seconds since START. */
	bool written[SHARDS][SECONDS_MAX];
	unsigned gets;
	uint32_t fault_ppm;
	struct prng prng;
	struct backup_error error;
} f;

static enum status on_call(void *arg, enum backup_call call, const char *name)
{
	(void)arg;
	(void)name;
	f.gets += call == BACKUP_CALL_GET;
	return prng_chance(&f.prng, f.fault_ppm) ? STATUS_CANNOT_CONNECT : STATUS_OK;
}

static int set_up(void **state)
{
	(void)state;
	f = (struct fixture){ .memory.fault = on_call, .next = { { .series = 1 }, { .node = 1, .series = 2 } } };
	f.access = (struct backup_stream_access){ backup_memory_open(&f.memory), &catalog, &key, &stream };
	prng_seed(&f.prng, 1);
	return 0;
}

static int tear_down(void **state)
{
	(void)state;
	backup_store_close(f.access.store);
	backup_memory_clear(&f.memory);
	return 0;
}

static const struct backup_salt *new_salt(void)
{
	const uint64_t random = prng_next(&f.prng);

	memcpy(f.salt.bytes, &random, sizeof(random));
	return &f.salt;
}

/* The shards in the mask `busy` change at second `now`, and the others are idle. Acts as a node does on failure. */
static struct backup_name write_bundle(unsigned node, unsigned now, unsigned busy)
{
	struct backup_new_segment parts[SHARDS] = { 0 };
	struct backup_bundle bundle = f.next[node];
	uint8_t spaces[SHARDS][64];
	struct packer packer;

	for (unsigned i = 0; i < SHARDS; i++) {
		pack_init(&packer, spaces[i], sizeof(spaces[i]));
		parts[i].segment.rect =
			(struct backup_rect){ i, i, VERSION(START + f.archived[i]), VERSION(START + now) };
		parts[i].segment.idle = (busy >> i & 1) == 0;
		if (!parts[i].segment.idle)
			backup_record_encode(
				&(struct backup_record){
					.kind = BACKUP_RECORD_PUT, .hash = i, .stamp = VERSION(START + now) },
				&packer);
		parts[i].records = pack_result(&packer);
	}
	f.memory.now_us = f.memory.now_us != 0 ? f.memory.now_us + US(1) : US(START + now);
	const enum status status = backup_bundle_put(&f.access, new_salt(), &bundle, parts, SHARDS, &f.error);

	f.next[node].first = ++f.next[node].last;
	if (status != STATUS_OK)
		f.next[node] = (struct backup_bundle){ .node = node, .series = prng_next(&f.prng) };
	for (unsigned i = 0; i < SHARDS && status == STATUS_OK; i++) {
		f.written[i][now] = !parts[i].segment.idle;
		f.archived[i] = parts[i].segment.idle ? f.archived[i] : now;
	}
	return backup_name_bundle(&stream, &bundle);
}

static enum status merge_at(unsigned node, unsigned now, bool caretaker)
{
	const struct backup_merge merge = { f.access, *new_salt(), node, US(START + now), true, caretaker };
	struct backup_merged merged;

	return backup_merge_round(&merge, &merged, &f.error);
}

static void settle(unsigned now)
{
	for (int round = 0; round < 3; round++)
		assert_int_equal(merge_at(0, now, true), STATUS_OK);
}

static struct backup_archive load(void)
{
	struct backup_archive archive;

	assert_int_equal(backup_archive_load(f.access.store, &catalog, &stream, &archive, &f.error), STATUS_OK);
	return archive;
}

/* The second up to which every shard is covered. */
static uint64_t reach(void)
{
	struct backup_piece piece = { .rect = { 0, SHARDS - 1, VERSION(START), VERSION(START) } };
	const struct backup_manifest_policy policy = { .pieces = &piece, .piece_count = 1 };
	struct backup_archive archive = load();
	struct backup_rect hole;

	assert_int_equal(backup_archive_hole(&archive, &policy, &hole), STATUS_OK);
	backup_archive_clear(&archive);
	return hole.after / VERSION(1) - START;
}

static bool any_segment(const void *arg, const struct backup_rect *segment)
{
	(void)arg;
	(void)segment;
	return true;
}

/* Returns the failure that ended the reading, or END once it has found every record that was written. */
static enum status read_all(struct backup_archive archive)
{
	struct backup_change_reader *reader = backup_change_reader_new(&f.access, &archive, any_segment, NULL);
	static bool found[SHARDS][SECONDS_MAX];
	struct backup_record record;
	struct backup_rect bounds;
	enum status status;
	uint64_t size;

	memset(found, 0, sizeof(found));
	while ((status = backup_change_reader_open_next(reader, &size, &f.error)) == STATUS_OK) {
		while ((status = backup_change_reader_next(reader, &record, &bounds, &f.error)) == STATUS_OK)
			found[record.hash][record.stamp / VERSION(1) - START] = true;
		assert_int_equal(status, STATUS_END);
	}
	for (unsigned i = 0; i < SHARDS * SECONDS_MAX && status == STATUS_END; i++)
		assert_true(found[i % SHARDS][i / SHARDS] || !f.written[i % SHARDS][i / SHARDS]);
	backup_change_reader_free(reader);
	backup_archive_clear(&archive);
	return status;
}

static void test_merging_loses_nothing_while_the_target_fails(void **state)
{
	for (uint64_t seed = 1; seed <= 8; seed++) {
		tear_down(state);
		set_up(state);
		prng_seed(&f.prng, seed);
		for (unsigned now = 1; now <= 200; now++) {
			f.fault_ppm = now % 50 == 0 ? 0 : 20000;
			write_bundle(now / 40 % 2, now, (unsigned)prng_below(&f.prng, 1 << SHARDS));
			if (prng_below(&f.prng, 4) == 0)
				(void)merge_at((unsigned)prng_below(&f.prng, 2), now % 7 == 0 ? DAY : now, true);
			if (now % 50 == 0) {
				assert_int_equal(reach(), now);
				assert_int_equal(read_all(load()), STATUS_END);
			}
		}
	}
}

static void test_objects_and_segments_do_not_grow_with_age(void **state)
{
	(void)state;
	f.access.store->cache = backup_cache_new(8 << 20);
	for (unsigned now = 1; now <= 1024; now++) {
		write_bundle(0, now, 7);
		if (now % 4 == 0)
			assert_int_equal(merge_at(0, now, false), STATUS_OK);
		assert_in_range(f.memory.count, 1, 28);
	}
	assert_int_equal(f.gets, 0);
	settle(DAY);
	struct backup_archive archive = load();

	assert_int_equal(archive.bundles.count, 1);
	assert_in_range(archive.segment_count, 3, 3 * 3);
	assert_int_equal(archive.idle_count, 1);
	assert_int_equal(archive.segments[archive.segment_count - 1].rect.after, VERSION(START + 1023));
	assert_int_equal(reach(), 1024);
	assert_int_equal(read_all(archive), STATUS_END);
}

static void test_a_merge_stops_at_a_missing_bundle(void **state)
{
	struct backup_name lost = { "" };

	(void)state;
	for (unsigned now = 1; now <= 9; now++) {
		const struct backup_name name = write_bundle(0, now, 15);

		lost = now == 5 ? name : lost;
	}
	struct buffer *copy = buffer_ref(backup_memory_find(&f.memory, lost.text)->content);

	assert_int_equal(backup_store_remove(f.access.store, lost.text, &f.error), STATUS_OK);
	settle(1000);
	assert_int_equal(f.memory.count, 2);
	assert_int_equal(reach(), 4);
	assert_int_equal(backup_store_put(f.access.store, lost.text, buffer_bytes(copy), &f.error), STATUS_OK);
	buffer_unref(copy);
	assert_int_equal(reach(), 9);
}

static void test_a_damaged_bundle_is_kept_and_covers_nothing(void **state)
{
	struct backup_name last;

	(void)state;
	for (unsigned now = 1; now <= 5; now++)
		last = write_bundle(0, now, 15);
	backup_memory_find(&f.memory, last.text)->content->data[100] ^= 1;
	settle(1000);
	assert_int_equal(f.memory.count, 2);
	assert_int_equal(reach(), 4);
	struct backup_archive archive = load();
	const struct backup_segment *trace = &archive.segments[archive.segment_count - 1];

	assert_non_null(strstr(archive.damage.text, last.text));
	assert_true(trace->has_changes && trace->rect.through == VERSION(START + 5));
	assert_int_equal(read_all(archive), STATUS_CORRUPT);
}

static void test_a_reader_follows_a_merge(void **state)
{
	(void)state;
	for (unsigned now = 1; now <= 9; now++)
		write_bundle(0, now, 15);
	const struct backup_archive before = load(), doomed = load();

	assert_int_equal(merge_at(0, 9, false), STATUS_OK);
	assert_int_equal(f.memory.count, 10); /* A listing in progress may have missed the merged one. */
	settle(1000);
	assert_int_equal(f.memory.count, 1);
	assert_int_equal(read_all(before), STATUS_END);
	backup_memory_clear(&f.memory);
	assert_int_equal(read_all(doomed), STATUS_NOT_FOUND);
}

static void test_only_the_caretaker_merges_an_abandoned_series(void **state)
{
	(void)state;
	for (unsigned now = 1; now <= 3; now++)
		write_bundle(1, now, 15);
	settle(1000);
	assert_int_equal(merge_at(0, DAY, false), STATUS_OK);
	assert_int_equal(f.memory.count, 3);
	settle(DAY);
	struct backup_archive archive = load();

	assert_int_equal(archive.bundles.count, 1);
	assert_int_equal(read_all(archive), STATUS_END);
}

static void test_an_index_saves_requests_and_proves_nothing(void **state)
{
	struct backup_name names[20];

	(void)state;
	for (unsigned i = 0; i < 20; i++) {
		f.next[0].series = 10 + i;
		names[i] = write_bundle(0, i + 1, 15);
	}
	settle(DAY);
	assert_int_equal(f.memory.count, 21);
	f.gets = 0;
	assert_int_equal(reach(), 20);
	assert_int_equal(f.gets, 1);
	assert_int_equal(backup_store_remove(f.access.store, names[10].text, &f.error), STATUS_OK);
	assert_int_equal(reach(), 10);
	f.memory.objects[f.memory.count - 1].content->data[100] ^= 1;
	assert_int_equal(reach(), 10);
}

static struct clock_doubt only_doubt(unsigned now)
{
	struct backup_archive archive = load();
	struct backup_doubts doubts;

	assert_true(backup_doubts_find(&archive, &(struct backup_listing){ 0 }, US(START + now), &doubts));
	assert_int_equal(doubts.count, 1);
	const struct clock_doubt doubt = doubts.at[0];

	free(doubts.at);
	backup_archive_clear(&archive);
	return doubt;
}

/* The store's clock advances by a second with each bundle. */
static void test_a_merge_keeps_the_evidence_of_a_wrong_clock(void **state)
{
	(void)state;
	for (unsigned now = 1; now <= 200; now++)
		write_bundle(0,
			now <= 50    ? now
			: now <= 120 ? now + 30
			: now < 151  ? 150
				     : now,
			now <= 120 || now > 150);
	const struct clock_doubt before = only_doubt(1000);

	assert_in_range(before.from_us, US(START + 50), US(START + 51));
	settle(1000);
	const struct clock_doubt after = only_doubt(1000);

	assert_int_equal(f.memory.count, 1);
	assert_int_equal(after.from_us, before.from_us);
	assert_in_range(after.through_us, before.through_us, before.through_us + US(1)); /* It is rounded up. */
}

static void test_an_idle_claim_of_a_wrong_clock_covers_nothing(void **state)
{
	const struct clock_doubt doubt = { US(START + 10), US(START + 1001), false };

	(void)state;
	write_bundle(0, 10, 15);
	write_bundle(0, 1000, 0);
	assert_int_equal(reach(), 1000);
	assert_int_equal(
		backup_clock_mark_put(f.access.store, &catalog, new_salt(), &stream, doubt, &f.error), STATUS_OK);
	assert_int_equal(reach(), 10);
}

/* A store in which every read waits until several are in progress. */
struct slow_store {
	struct backup_store store;
	atomic_uint reading;
};

static enum status slow_get(
	struct backup_store *store, const char *name, struct backup_range *range, struct backup_error *error)
{
	struct slow_store *slow = (struct slow_store *)store;
	const size_t length = strlen(name);

	for (slow->reading++; slow->reading < store->readers;)
		usleep(1000);
	if (strcmp(name, "77") == 0)
		return backup_fail(error, STATUS_NOT_FOUND, "%s", name);
	while (range->offset + range->size < length && range->size < range->capacity) {
		((char *)range->data)[range->size] = name[range->offset + range->size];
		range->size++;
	}
	return STATUS_OK;
}

static void describe_number(const void *arg, size_t position, struct backup_wanted *wanted)
{
	(void)arg;
	snprintf(wanted->name.text, sizeof(wanted->name.text), "%zu", position);
	wanted->size = 1; /* Most are longer. */
}

static void test_a_fetch_overlaps_requests_and_keeps_their_order(void **state)
{
	static const struct backup_store_ops ops = { .get = slow_get };
	struct slow_store slow = { .store = { .ops = &ops, .read_size = 1, .readers = 8 } };
	struct backup_fetch *fetch = backup_fetch_start(&slow.store, 1000, describe_number, NULL);
	struct backup_wanted wanted;
	struct bytes object;

	(void)state;
	for (size_t i = 0; i < 500; i++) {
		describe_number(NULL, i, &wanted);
		assert_int_equal(backup_fetch_next(fetch, &object, &f.error), i == 77 ? STATUS_NOT_FOUND : STATUS_OK);
		assert_true(i == 77 || bytes_equal(object, bytes_text(wanted.name.text)));
	}
	backup_fetch_close(fetch);
}

static void test_the_cache_drops_what_is_no_longer_used(void **state)
{
	struct backup_cache *cache = backup_cache_new(1000);
	struct buffer *used = buffer_new(100), *pruned = buffer_new(100);

	(void)state;
	backup_cache_add(cache, "used", 7, used);
	backup_cache_add(cache, "pruned", 7, pruned);
	for (int round = 0; round < 6; round++) {
		struct buffer *found = backup_cache_find(cache, "used", 7, 100);

		assert_non_null(found);
		buffer_unref(found);
		assert_int_equal(pruned->refs, round <= 2 ? 2 : 1);
		backup_cache_age(cache, 2);
	}
	backup_cache_free(cache);
	buffer_unref(used);
	buffer_unref(pruned);
}

static void test_the_cache_is_bounded_and_checks_tags(void **state)
{
	struct backup_cache *cache = backup_cache_new(1000);
	struct buffer *object = buffer_new(100);
	char name[16];

	(void)state;
	for (int i = 0; i < 50; i++) {
		snprintf(name, sizeof(name), "%d", i);
		backup_cache_add(cache, name, 7, object);
	}
	assert_int_equal(object->refs, 1 + 10);
	assert_null(backup_cache_find(cache, name, 8, 100));
	assert_null(backup_cache_find(cache, name, 7, 101));
	assert_ptr_equal(backup_cache_find(cache, name, 7, 50), object);
	buffer_unref(object);
	backup_cache_forget(cache, name);
	assert_null(backup_cache_find(cache, name, 7, 50));
	backup_cache_free(cache);
	assert_int_equal(object->refs, 1);
	buffer_unref(object);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(test_merging_loses_nothing_while_the_target_fails),
		TEST(test_objects_and_segments_do_not_grow_with_age),
		TEST(test_a_merge_stops_at_a_missing_bundle),
		TEST(test_a_damaged_bundle_is_kept_and_covers_nothing),
		TEST(test_a_reader_follows_a_merge),
		TEST(test_only_the_caretaker_merges_an_abandoned_series),
		TEST(test_an_index_saves_requests_and_proves_nothing),
		TEST(test_a_merge_keeps_the_evidence_of_a_wrong_clock),
		TEST(test_an_idle_claim_of_a_wrong_clock_covers_nothing),
		TEST(test_a_fetch_overlaps_requests_and_keeps_their_order),
		TEST(test_the_cache_is_bounded_and_checks_tags),
		TEST(test_the_cache_drops_what_is_no_longer_used),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
