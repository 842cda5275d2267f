/* Access logs on disk, and what verification says about trimmed, torn and altered ones. */
#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "policy/access_log/record.h"
#include "policy/access_log/verify.h"
#include "storage/disk.h"
#include "storage/access_log/store.h"

enum { POLICY = 7, KEEP_S = 800, SECOND_US = 1000000, BODY_SIZE = 50 << 10, SMALL = 100 };

static char data[64];
static struct log_store *store;
static uint64_t now_us;

static int setup(void **state)
{
	(void)state;
	snprintf(data, sizeof(data), "/tmp/domicile-log-store-XXXXXX");
	now_us = UINT64_C(1800000000) * SECOND_US;
	store = mkdtemp(data) != NULL ? log_store_new(data, NULL, POLICY) : NULL;
	return store == NULL;
}

static const char *path_of(uint64_t first)
{
	static char path[128];

	snprintf(path, sizeof(path), "%s/access/%016x/%016" PRIx64 ".alog", data, POLICY, first);
	return path;
}

static int teardown(void **state)
{
	char path[128];

	(void)state;
	for (uint64_t first = 1; first < SMALL; first++)
		unlink(path_of(first));
	log_store_free(store);
	snprintf(path, sizeof(path), "%s/access/%016x", data, POLICY);
	rmdir(path);
	snprintf(path, sizeof(path), "%s/access", data);
	rmdir(path);
	return rmdir(data);
}

static void reopen(void)
{
	log_store_free(store);
	store = log_store_new(data, NULL, POLICY);
	assert_int_equal(log_store_open(store), STATUS_OK);
}

static enum status try_append(size_t size, bool trim_all)
{
	static const uint8_t zeroes[BODY_SIZE];
	const struct bytes body = bytes_of(zeroes, size);
	const struct log_append append = {
		.header = { .time_us = now_us += SECOND_US, .keep_s = KEEP_S, .size_mib = 1, .state = LOG_OPEN },
		.trim_all = trim_all,
		.bodies = &body,
		.count = 1
	};
	size_t written;
	const enum status status = log_store_append(store, &append, &written);

	assert_int_equal(written, status == STATUS_OK);
	return status;
}

/* Three blocks of BODY_SIZE fill a segment. */
static struct log_anchor append(unsigned count, size_t size)
{
	for (unsigned i = 0; i < count; i++)
		assert_int_equal(try_append(size, false), STATUS_OK);
	const struct log_block *last = log_store_last(store);
	return (struct log_anchor){ POLICY, last->after, last->header.time_us };
}

static struct log_verifier verifier;
static unsigned blocks_seen;

static void count_block(void *arg, const struct log_block *block)
{
	(void)arg;
	(void)block;
	blocks_seen++;
}

static enum log_verdict verify(const struct log_anchor *anchor, uint64_t since_us)
{
	struct log_segment segment = { .next = 1 };

	blocks_seen = 0;
	log_verifier_init(&verifier, anchor, since_us);
	while (segment.next != 0 && log_store_load(store, segment.next, since_us, &segment) == STATUS_OK) {
		log_verifier_add(&verifier, buffer_bytes(segment.bytes), count_block, NULL);
		buffer_unref(segment.bytes);
	}
	return log_verifier_verdict(&verifier);
}

static void flip_byte(uint64_t first, uint64_t offset)
{
	struct disk_file *file;
	uint8_t byte;
	size_t got;

	assert_int_equal(disk_open(path_of(first), 0, &file), STATUS_OK);
	assert_int_equal(disk_read(file, offset, &byte, 1, &got), STATUS_OK);
	byte ^= 1;
	assert_int_equal(disk_write(file, offset, &(struct bytes){ &byte, 1 }, 1), STATUS_OK);
	disk_close(file);
}

static void records_survive_encoding(void **state)
{
	const struct log_actor ada = { bytes_text("redis:ada"), bytes_text("eu/ie"), bytes_text("[::1]:5"), 0 };
	const struct log_actor bob = { bytes_text("redis:bob"), ada.place, ada.address, 9 };
	const struct log_record records[] = {
		{ .time_ms = 5, .actor = ada, .action = ACTION_GET, .outcome = OUTCOME_OK, .key = 1 },
		{ .time_ms = 5, .actor = ada, .action = ACTION_PUT, .outcome = OUTCOME_UNKNOWN, .key = 2 },
		{ .time_ms = 9, .gap = GAP_CRASH, .gap_from_ms = 6 },
		{ .time_ms = 4,
			.actor = bob,
			.action = ACTION_ERASE,
			.outcome = OUTCOME_DENIED,
			.key = 3,
			.subject = 4 },
	};
	uint8_t body[2 * LOG_RECORD_MAX];
	struct log_encoder encoder;
	struct log_decoder decoder;
	struct log_record record;
	size_t sizes[4];

	(void)state;
	log_encoder_init(&encoder, body, sizeof(body));
	for (size_t i = 0; i < 4; i++) {
		assert_true(log_encoder_add(&encoder, &records[i]));
		sizes[i] = encoder.body.size;
	}
	assert_int_equal(sizes[1] - sizes[0], 10);
	log_decoder_init(&decoder, pack_result(&encoder.body));
	for (const struct log_record *wanted = records; wanted < records + 4; wanted++) {
		assert_true(log_decoder_next(&decoder, &record));
		assert_true(record.time_ms == wanted->time_ms && record.gap == wanted->gap &&
			    record.gap_from_ms == wanted->gap_from_ms && record.action == wanted->action &&
			    record.outcome == wanted->outcome && record.key == wanted->key &&
			    record.subject == wanted->subject && record.actor.forwarder == wanted->actor.forwarder);
		assert_true(bytes_equal(record.actor.principal, wanted->actor.principal));
		assert_true(bytes_equal(record.actor.address, wanted->actor.address));
	}
	assert_false(log_decoder_next(&decoder, &record) || decoder.body.bad);
	while (log_encoder_add(&encoder, &records[0]))
		assert_false(encoder.body.overflow);
}

/* Decodes one record without a subject by the released rules: the last time counts, and no other tag is known. */
static struct log_record decode_as_released(struct unpacker *body)
{
	struct log_record record = { 0 };

	while ((record.action = unpack_u8(body)) == 0x40)
		record.time_ms = unpack_u64(body);
	record.outcome = unpack_u8(body);
	record.key = unpack_u64(body);
	assert_true(unpack_end(body));
	return record;
}

static void released_readers_can_read_the_records_of_holds(void **state)
{
	const struct log_record plain = { .time_ms = 5, .action = ACTION_GET, .outcome = OUTCOME_OK };
	const uint8_t cases[][4] = { { ACTION_HOLD, OUTCOME_OK, ACTION_PUT, OUTCOME_OK },
		{ ACTION_RELEASE, OUTCOME_NOT_FOUND, ACTION_PUT, OUTCOME_NOT_FOUND },
		{ ACTION_ERASE, OUTCOME_HELD, ACTION_ERASE, OUTCOME_DENIED } };

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		struct log_record record = { .time_ms = 5, .action = cases[i][0], .outcome = cases[i][1] };
		uint8_t body[2 * LOG_RECORD_MAX];
		struct log_encoder encoder;
		struct log_decoder decoder;
		struct unpacker added;

		log_encoder_init(&encoder, body, sizeof(body));
		assert_true(log_encoder_add(&encoder, &plain));
		const size_t start = encoder.body.size;

		assert_true(log_encoder_add(&encoder, &record));
		unpack_init(&added, bytes_of(body + start, encoder.body.size - start));
		record = decode_as_released(&added);
		assert_true(record.time_ms == 5 && record.action == cases[i][2] && record.outcome == cases[i][3]);
		assert_true(log_encoder_add(&encoder, &plain));
		log_decoder_init(&decoder, pack_result(&encoder.body));
		assert_true(log_decoder_next(&decoder, &record) && log_decoder_next(&decoder, &record));
		assert_true(record.time_ms == 5 && record.action == cases[i][0] && record.outcome == cases[i][1]);
		assert_true(log_decoder_next(&decoder, &record));
		assert_true(record.time_ms == 5 && record.action == ACTION_GET && record.outcome == OUTCOME_OK);
	}
}

static void size_limit_trims_without_a_finding(void **state)
{
	(void)state;
	const struct log_anchor early = append(2, BODY_SIZE);
	const struct log_anchor late = append(40, BODY_SIZE);
	assert_in_range(log_store_size(store), 800 << 10, 1 << 20);
	assert_int_equal(access(path_of(1), F_OK), -1);
	reopen();
	assert_int_equal(verify(&late, 0), LOG_INTACT);
	assert_int_equal(verifier.absent_sequence + blocks_seen, 42);
	assert_int_equal(verifier.absent_until_us, now_us - (uint64_t)blocks_seen * SECOND_US);
	assert_int_equal(verify(&early, 0), LOG_INTACT);
}

static void age_limit_trims_an_idle_log(void **state)
{
	(void)state;
	const struct log_anchor anchor = append(2, SMALL);
	assert_int_equal(log_store_expiry_us(store, KEEP_S), now_us + (uint64_t)KEEP_S * SECOND_US);
	now_us += (uint64_t)(KEEP_S - 2) * SECOND_US;
	append(1, 0);
	assert_int_equal(access(path_of(1), F_OK), 0);
	append(1, 0);
	assert_int_equal(access(path_of(1), F_OK), -1);
	assert_int_equal(verify(&anchor, 0), LOG_INTACT);
	assert_int_equal(verifier.absent_until_us, anchor.time_us);
}

static void deleted_segment_is_not_taken_for_trimming(void **state)
{
	(void)state;
	const struct log_anchor anchor = append(9, BODY_SIZE);
	assert_int_equal(unlink(path_of(1)), 0);
	assert_int_equal(verify(&anchor, 0), LOG_MISSING);
	reopen();
	append(1, SMALL);
	assert_int_equal(verify(&anchor, 0), LOG_MISSING);
	assert_int_equal(verify(&anchor, anchor.time_us), LOG_INTACT);
	assert_int_equal(blocks_seen, 4);
	assert_false(verifier.has_hole);
	assert_int_equal(unlink(path_of(7)), 0);
	assert_int_equal(verify(&anchor, 0), LOG_MISSING);
	assert_true(verifier.has_hole);
}

static void every_changed_byte_is_noticed(void **state)
{
	(void)state;
	const struct log_anchor anchor = append(2, 3);
	for (uint64_t offset = 0; offset < log_store_size(store); offset++) {
		flip_byte(1, offset);
		assert_int_not_equal(verify(&anchor, 0), LOG_INTACT);
		flip_byte(1, offset);
	}
	assert_int_equal(verify(&anchor, 0), LOG_INTACT);
}

static void truncation_is_noticed_also_after_new_blocks(void **state)
{
	(void)state;
	const struct log_anchor anchor = append(3, SMALL);
	assert_int_equal(truncate(path_of(1), LOG_BLOCK_OVERHEAD + SMALL), 0);
	reopen();
	assert_int_equal(verify(&anchor, 0), LOG_TRUNCATED);
	append(3, SMALL);
	assert_int_equal(verify(&anchor, 0), LOG_REWRITTEN);
}

/* A forged log declares the anchored blocks trimmed, and dates them so early that nobody would miss them. */
static void backdated_trim_is_noticed(void **state)
{
	(void)state;
	const struct log_anchor anchor = append(2, SMALL);
	assert_int_equal(unlink(path_of(1)), 0);
	reopen();
	now_us /= 2;
	append(2, SMALL);
	assert_int_equal(try_append(0, true), STATUS_OK);
	assert_int_equal(verify(&anchor, 0), LOG_REWRITTEN);
}

static void torn_write_is_left_behind(void **state)
{
	(void)state;
	const struct log_anchor anchor = append(2, SMALL);
	append(1, SMALL);
	assert_int_equal(truncate(path_of(1), (off_t)log_store_size(store) - 1), 0);
	reopen();
	assert_int_equal(verify(&anchor, 0), LOG_DAMAGED);
	append(1, SMALL);
	assert_int_equal(truncate(path_of(3), 1), 0);
	reopen();
	append(2, SMALL);
	assert_int_equal(verify(&anchor, 0), LOG_INTACT);
	assert_int_equal(blocks_seen, 4);
}

static void failed_append_can_be_repeated(void **state)
{
	(void)state;
	append(3, BODY_SIZE);
	assert_int_equal(mkdir(path_of(4), 0700), 0);
	assert_int_not_equal(try_append(SMALL, false), STATUS_OK);
	assert_int_equal(rmdir(path_of(4)), 0);
	const struct log_anchor anchor = append(1, SMALL);
	assert_int_equal(verify(&anchor, 0), LOG_INTACT);
	assert_int_equal(blocks_seen, 4);
}

#define STORE_TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(records_survive_encoding),
		cmocka_unit_test(released_readers_can_read_the_records_of_holds),
		STORE_TEST(size_limit_trims_without_a_finding),
		STORE_TEST(age_limit_trims_an_idle_log),
		STORE_TEST(deleted_segment_is_not_taken_for_trimming),
		STORE_TEST(every_changed_byte_is_noticed),
		STORE_TEST(truncation_is_noticed_also_after_new_blocks),
		STORE_TEST(backdated_trim_is_noticed),
		STORE_TEST(torn_write_is_left_behind),
		STORE_TEST(failed_append_can_be_repeated),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
