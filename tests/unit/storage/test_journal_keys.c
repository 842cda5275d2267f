/* The journal with data keys: what reaches the files, nonces, locked keys, rewriting and sizes. test_journal.c tears
 * and damages encrypted segments, and test_powercut.c cuts the power. */
#include <errno.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>

#include "base/array.h"
#include "base/prng.h"
#include "storage/journal/journal_internal.h"
#include "tests/unit/storage/journal_fixture.h"

static const struct cipher_secret OTHER_SECRET = { { 4, 5, 6 } };
static uint32_t other_root, policy_key, other_key;

/* OTHER_POLICY has a root of its own. */
static void enable(void)
{
	other_root = add_root(&OTHER_SECRET, 0);
	new_key(NODE_POLICY, root_id);
	policy_key = new_key(POLICY, root_id);
	other_key = new_key(OTHER_POLICY, other_root);
}

static void write_entries(struct journal *journal, uint64_t group, unsigned count)
{
	for (unsigned i = 0; i < count; i++)
		append_canary(journal, group);
	while (flush_once(journal))
		continue;
}

static struct journal *reopen(struct journal *journal)
{
	journal_close(journal);
	return open_with_keys();
}

static void assert_replayed(uint64_t group, uint64_t entries)
{
	assert_int_equal(replayed[group].entries, entries);
	assert_int_equal(replayed[group].corrupt + replayed[group].locked + replayed[0].corrupt, 0);
}

static void assert_locked(const struct journal *journal, uint64_t group)
{
	struct journal_stats stats;

	assert_int_equal(replayed[group].locked, 1);
	assert_int_equal(replayed[group].entries + replayed[group].corrupt + replayed[group].others, 0);
	journal_stats(journal, &stats);
	assert_int_equal(stats.damaged, 0);
}

static uint8_t version_of_segment(unsigned sequence)
{
	char name[64];

	snprintf(name, sizeof(name), "journal/%016x.seg", sequence);
	struct buffer *file = read_data_file(name);
	const uint8_t version = file->data[8];
	buffer_unref(file);
	return version;
}

/* --- the files ------------------------------------------------------------------------------------------------ */

static void no_body_or_key_hash_is_in_a_file(void **state)
{
	struct journal_trace trace = { .group = SHARD, .upto = UINT64_MAX };

	(void)state;
	enable();
	struct journal *journal = open_with_keys();
	write_entries(journal, SHARD, 40);
	assert_only_key(journal, policy_key);
	assert_false(in_files.canary);
	assert_int_equal(in_files.count, 40);
	assert_in_range(in_files.envelopes[7].size, 1, CANARY_BODY_MAX / 10); /* It was compressed first. */
	assert_int_equal(journal_search(path_in_data("journal"), INCARNATION, &trace, 1), STATUS_OK);
	assert_int_equal(trace.found, 40);
	const uint64_t bytes = usage_of(journal, policy_key);
	journal = reopen(journal);
	assert_replayed(SHARD, 40);
	assert_only_key(journal, policy_key);
	assert_int_equal(usage_of(journal, policy_key), bytes);
	journal_close(journal);
}

static void encryption_begins_a_segment_of_a_new_version(void **state)
{
	struct journal *journal = open_with_keys();

	(void)state;
	write_entries(journal, SHARD, 3);
	enable();
	write_entries(journal, SHARD, 3);
	assert_int_equal(version_of_segment(1), 1);
	assert_int_equal(version_of_segment(2), 2);
	assert_usage_covers_files(journal);
	assert_true(in_files.canary);
	journal = reopen(journal);
	assert_replayed(SHARD, 6);
	journal_close(journal);
}

static void a_plain_body_is_not_taken_for_an_envelope(void **state)
{
	struct journal *journal = open_with_keys();
	struct journal_entry entry = next_canary(journal, SHARD);
	struct sealer sealer = { .cipher = cipher_new(&OTHER_SECRET), .key = 5 };
	uint8_t body[ENVELOPE_HEADER_SIZE + sizeof(BODY_CANARY)];
	const struct bytes text = bytes_of(BODY_CANARY, sizeof(BODY_CANARY));
	struct buffer *read;

	(void)state;
	entry.body = bytes_of(body, sealer_seal(&sealer, &text, 1, body));
	sealer_close(&sealer);
	assert_int_equal(journal_append_entry(journal, &entry, NULL), STATUS_OK);
	assert_true(flush_once(journal));
	enable();
	erase_all(journal);
	assert_only_key(journal, policy_key);
	assert_int_equal(journal_read_entry(journal, SHARD, 1, &entry, &read), STATUS_OK);
	assert_true(bytes_equal(entry.body, bytes_of(body, sizeof(body))));
	buffer_unref(read);
	journal_close(journal);
}

/* --- nonces --------------------------------------------------------------------------------------------------- */

static struct envelope *ever_written;
static size_t ever_written_count;

static int by_nonce(const void *a, const void *b)
{
	return memcmp(&((const struct envelope *)a)->nonce, &((const struct envelope *)b)->nonce, CIPHER_BLOCK_SIZE);
}

/* Adds the envelopes that the files did not have before, and expects `count` of them. */
static void expect_new_nonces(size_t count)
{
	const size_t before = ever_written_count;

	scan_files();
	for (size_t i = 0; i < in_files.count; i++) {
		if (before == 0 ||
			!bsearch(&in_files.envelopes[i], ever_written, before, sizeof(*ever_written), by_nonce))
			assert_true(ARRAY_APPEND(ever_written, ever_written_count, in_files.envelopes[i]));
	}
	assert_int_equal(ever_written_count - before, count);
	ARRAY_SORT(ever_written, ever_written_count, by_nonce);
	for (size_t i = 1; i < ever_written_count; i++) {
		struct envelope end = ever_written[i - 1];

		cipher_nonce_add(&end.nonce, (end.size + CIPHER_BLOCK_SIZE - 1) / CIPHER_BLOCK_SIZE);
		assert_true(by_nonce(&end, &ever_written[i]) <= 0);
	}
}

static void write_and_report_no_space(struct journal *journal)
{
	struct journal_flush *flush;
	uint64_t ticket;

	assert_true(journal_flush_begin(journal, &flush));
	assert_int_equal(journal_flush_run(flush), STATUS_OK);
	assert_int_equal(journal_flush_end(journal, flush, STATUS_NO_SPACE, &ticket), STATUS_NO_SPACE);
}

static void no_counter_block_is_used_twice(void **state)
{
	(void)state;
	enable();
	struct journal *journal = open_with_keys();
	write_entries(journal, SHARD, 20);
	expect_new_nonces(20);

	/* The same records at the same place, and once more after a restart. */
	for (int i = 0; i < 10; i++)
		append_canary(journal, SHARD);
	write_and_report_no_space(journal);
	expect_new_nonces(10);
	assert_true(flush_once(journal));
	expect_new_nonces(10);
	journal = reopen(journal);
	assert_int_equal(journal_append_cut(journal, SHARD, 21), STATUS_OK);
	write_entries(journal, SHARD, 10);
	expect_new_nonces(10);

	erase_all(journal); /* Under the same key, the ciphertext is copied. */
	expect_new_nonces(0);
	new_key(POLICY, root_id);
	erase_all(journal);
	expect_new_nonces(30);
	journal_close(journal);
	free(ever_written);
}

/* A copy of the process, such as a restored VM, would repeat a nonce that was drawn for an earlier flush. */
static void each_flush_draws_its_nonce(void **state)
{
	(void)state;
	enable();
	struct journal *journal = open_with_keys();
	append_canary(journal, SHARD);
	write_and_report_no_space(journal);
	scan_files();
	const struct envelope first = in_files.envelopes[0];
	assert_true(flush_once(journal));
	scan_files();
	assert_int_equal(in_files.count, 1);
	assert_memory_not_equal(&first.nonce, &in_files.envelopes[0].nonce, CIPHER_BLOCK_SIZE / 2);
	journal_close(journal);
}

/* --- locked keys ---------------------------------------------------------------------------------------------- */

static void locking_refuses_new_entries_but_not_pending_ones(void **state)
{
	struct journal_state unused;
	struct buffer *body;

	(void)state;
	enable();
	struct journal *journal = open_with_keys();
	append_canary(journal, OTHER_SHARD);
	data_keys_lock(keys, other_root);
	struct journal_entry entry = next_canary(journal, OTHER_SHARD);
	assert_int_equal(journal_append_entry(journal, &entry, NULL), STATUS_KEY_UNAVAILABLE);
	entry.index = 1;
	assert_int_equal(journal_repair_entry(journal, &entry, NULL), STATUS_KEY_UNAVAILABLE);
	entry.group = 3;
	assert_int_equal(journal_protect(journal, 3, OTHER_POLICY), STATUS_OK);
	assert_int_equal(journal_append_entry(journal, &entry, NULL), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(journal_read_state(journal, 3, &unused), STATUS_NOT_FOUND);
	assert_int_equal(journal_ticket(journal), 1);
	assert_true(usage_of(journal, other_key) > 0);

	assert_int_equal(journal_append_state(journal, OTHER_SHARD, 2, 3), STATUS_OK);
	write_entries(journal, SHARD, 1);
	assert_int_equal(journal_durable(journal), 3);
	assert_int_equal(journal_read_entry(journal, OTHER_SHARD, 1, &entry, &body), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(data_keys_unlock(keys, other_root, &OTHER_SECRET), STATUS_OK);
	journal = reopen(journal);
	assert_replayed(OTHER_SHARD, 1);
	journal_close(journal);
}

/* Its first entries are plain, and must not be handed out either. */
static void a_locked_group_is_kept_and_replayed_later(void **state)
{
	struct journal *journal = open_with_keys();
	struct envelope before[20];

	(void)state;
	write_entries(journal, OTHER_SHARD, 3);
	enable();
	write_entries(journal, OTHER_SHARD, 20);
	scan_files();
	memcpy(before, in_files.envelopes, sizeof(before));
	write_entries(journal, SHARD, 5);
	data_keys_lock(keys, other_root);
	for (int round = 0; round < 2; round++) {
		journal = reopen(journal);
		assert_locked(journal, OTHER_SHARD);
		assert_replayed(SHARD, 5);
		erase_all(journal);
		assert_usage_covers_files(journal);
		assert_int_equal(in_files.count, 25);
		assert_memory_equal(&in_files.envelopes[5], before, sizeof(before));
	}
	memset(replayed, 0, sizeof(replayed));
	assert_int_equal(journal_replay(journal, OTHER_SHARD, &COUNTING), STATUS_KEY_UNAVAILABLE);
	assert_locked(journal, OTHER_SHARD);

	assert_int_equal(data_keys_unlock(keys, other_root, &OTHER_SECRET), STATUS_OK);
	append_canary(journal, OTHER_SHARD);
	memset(replayed, 0, sizeof(replayed));
	assert_int_equal(journal_replay(journal, OTHER_SHARD, &COUNTING), STATUS_OK);
	assert_replayed(OTHER_SHARD, 24);
	assert_int_equal(replayed[OTHER_SHARD].others, 2);
	erase_all(journal);
	assert_int_equal(usage_of(journal, DATA_KEY_NONE), 0);
	journal_close(journal);
}

/* The policy has moved to another root, and its old one is locked. */
static void an_entry_keeps_a_locked_older_key(void **state)
{
	(void)state;
	enable();
	struct journal *journal = open_with_keys();
	write_entries(journal, OTHER_SHARD, 4);
	new_key(OTHER_POLICY, root_id);
	data_keys_lock(keys, other_root);
	erase_all(journal);
	assert_only_key(journal, other_key);
	assert_int_equal(data_keys_unlock(keys, other_root, &OTHER_SECRET), STATUS_OK);
	journal = reopen(journal);
	assert_replayed(OTHER_SHARD, 4);
	journal_close(journal);
}

static void a_locked_group_can_be_removed(void **state)
{
	(void)state;
	enable();
	struct journal *journal = open_with_keys();
	write_entries(journal, OTHER_SHARD, 4);
	data_keys_lock(keys, other_root);
	journal = reopen(journal);
	assert_int_equal(journal_append_remove(journal, OTHER_SHARD), STATUS_OK);
	write_entries(journal, SHARD, 1);
	assert_only_key(journal, policy_key);
	journal = reopen(journal);
	assert_replayed(OTHER_SHARD, 0);
	journal_close(journal);
}

static void without_keys_nothing_is_lost_or_written_in_plain_text(void **state)
{
	const struct journal_recovery unaware = { .entry = count_entry };

	(void)state;
	enable();
	struct journal *journal = open_with_keys();
	write_entries(journal, SHARD, 9);
	journal_close(journal);
	assert_int_equal(try_open(NULL, &unaware, &journal), STATUS_KEY_UNAVAILABLE);
	assert_int_equal(try_open(NULL, &COUNTING, &journal), STATUS_OK);
	assert_locked(journal, SHARD);
	const struct journal_entry entry = next_canary(journal, OTHER_SHARD);
	assert_int_equal(journal_append_entry(journal, &entry, NULL), STATUS_KEY_UNAVAILABLE);
	erase_all(journal);
	assert_int_equal(version_of_segment(3), 2);
	journal = reopen(journal);
	assert_replayed(SHARD, 9);
	journal_close(journal);
}

static void damage_in_a_locked_group_is_reported_by_the_replay(void **state)
{
	const uint64_t first_body = JOURNAL_DATA_BEGIN + JOURNAL_BLOCK + 2 * RECORD_HEADER_SIZE + MARK_ITEM_SIZE;

	(void)state;
	enable();
	struct journal *journal = open_with_keys();
	write_entries(journal, OTHER_SHARD, 3);
	write_data_file("journal/0000000000000001.seg", first_body + ENVELOPE_HEADER_SIZE, bytes_text("damaged!"));
	data_keys_lock(keys, other_root);
	journal = reopen(journal);
	assert_int_equal(replayed[OTHER_SHARD].corrupt, 0);
	erase_all(journal);
	assert_int_equal(data_keys_unlock(keys, other_root, &OTHER_SECRET), STATUS_OK);
	assert_int_equal(journal_replay(journal, OTHER_SHARD, &COUNTING), STATUS_OK);
	assert_int_equal(replayed[OTHER_SHARD].entries, 2);
	assert_int_equal(replayed[OTHER_SHARD].corrupt, 1);
	journal_close(journal);
}

/* --- which key ------------------------------------------------------------------------------------------------ */

static void a_removed_group_leaves_no_declaration(void **state)
{
	(void)state;
	enable();
	struct journal *journal = open_with_keys();
	const size_t declared = journal->keys.policies.count;
	append_canary(journal, OTHER_SHARD);
	assert_int_equal(journal_append_remove(journal, OTHER_SHARD), STATUS_OK);
	assert_int_equal(journal->keys.policies.count, declared - 1);
	write_entries(journal, SHARD, 1);
	assert_only_key(journal, policy_key);
	journal_close(journal);
}

static void an_undeclared_group_keeps_its_policy(void **state)
{
	(void)state;
	enable();
	struct journal *journal = open_with_keys();
	write_entries(journal, OTHER_SHARD, 4);
	assert_only_key(journal, other_key);
	journal_close(journal);
	const uint32_t newer = new_key(OTHER_POLICY, other_root);
	data_keys_lock(keys, other_root);
	assert_int_equal(try_open(keys, &COUNTING, &journal), STATUS_OK);
	assert_int_equal(data_keys_unlock(keys, other_root, &OTHER_SECRET), STATUS_OK);
	erase_all(journal);
	assert_only_key(journal, newer);
	write_entries(journal, 3, 1);
	assert_true(usage_of(journal, data_keys_for_writing(keys, NODE_POLICY)) > 0);
	journal_close(journal);
}

/* Writes and trims until `count` segments are full. Their files are then free, or recycled. */
static void fill_segments(struct journal *journal, unsigned count, size_t body_size)
{
	static uint8_t body[100 << 10];
	struct prng prng;

	prng_seed(&prng, body_size);
	for (size_t i = 0; i < body_size; i++)
		body[i] = (uint8_t)prng_next(&prng);
	for (size_t i = 0; i < count * (size_t)JOURNAL_SEGMENT_SIZE_MIN * 3 / 4 / body_size; i++) {
		struct journal_entry entry = next_canary(journal, SHARD);

		entry.body = bytes_of(body, body_size);
		assert_int_equal(journal_append_entry(journal, &entry, NULL), STATUS_OK);
		assert_int_equal(journal_trim(journal, SHARD, entry.index), STATUS_OK);
		assert_true(flush_once(journal));
	}
}

/* A node does not start if its journal names a key that it lacks, so a user's value must not be able to name one. */
static void a_plain_body_in_a_recycled_file_names_no_key(void **state)
{
	enum { FOREIGN_KEY = 5, ALIGNMENTS = 8 };
	struct journal *journal = open_with_keys();
	struct sealer sealer = { .cipher = cipher_new(&OTHER_SECRET), .key = FOREIGN_KEY };
	const struct bytes text = bytes_text("x");
	uint8_t body[ALIGNMENTS * (ENVELOPE_HEADER_SIZE + 1)];
	size_t size = 0, foreign = 0;

	(void)state;
	while (size < sizeof(body))
		size += sealer_seal(&sealer, &text, 1, body + size);
	sealer_close(&sealer);
	for (unsigned i = 0; i < 3000; i++) {
		struct journal_entry entry = next_canary(journal, SHARD);

		entry.body = bytes_of(body + i % ALIGNMENTS, sizeof(body) - ALIGNMENTS);
		assert_int_equal(journal_append_entry(journal, &entry, NULL), STATUS_OK);
	}
	while (flush_once(journal))
		continue;
	fill_segments(journal, 1, 80 << 10);
	enable();
	fill_segments(journal, 6, 65 << 10);
	journal = reopen(journal);
	scan_files();
	for (size_t i = 0; i < in_files.count; i++)
		foreign += in_files.envelopes[i].key == FOREIGN_KEY;
	assert_true(foreign > 0);
	assert_int_equal(usage_of(journal, FOREIGN_KEY), 0);
	journal_close(journal);
}

/* Small batches leave gaps, in which a recycled file keeps what it had. */
static void recycled_files_count_until_they_are_erased(void **state)
{
	for (int encrypted = 0; encrypted < 2; encrypted++) {
		const uint32_t old = data_keys_for_writing(keys, POLICY);
		struct journal *journal = open_with_keys();

		write_entries(journal, SHARD, 3000);
		fill_segments(journal, 1, 80 << 10);
		new_key(NODE_POLICY, root_id);
		const uint32_t key = new_key(POLICY, root_id);
		fill_segments(journal, 6, 65 << 10);
		assert_usage_covers_files(journal);
		assert_true(encrypted || in_files.canary);
		assert_true(usage_of(journal, old) > 0);
		journal = reopen(journal);
		assert_usage_covers_files(journal);
		assert_true(usage_of(journal, old) > 0);
		erase_all(journal);
		assert_only_key(journal, key);
		fill_segments(journal, 4, 65 << 10);
		journal = reopen(journal);
		assert_only_key(journal, key);
		journal_close(journal);
	}
	(void)state;
}

static void a_rewrite_includes_what_is_pending_or_being_copied(void **state)
{
	struct journal *journal = open_with_keys();
	struct journal_flush *flush;
	uint64_t mark, ticket;

	(void)state;
	append_canary(journal, SHARD);
	enable();
	append_canary(journal, SHARD);
	erase_all(journal);
	assert_only_key(journal, policy_key);

	const uint32_t second = new_key(POLICY, root_id);
	assert_int_equal(journal_erase(journal, &mark), STATUS_OK);
	assert_true(journal_flush_begin(journal, &flush));
	const uint32_t third = new_key(POLICY, root_id);
	assert_true(usage_of(journal, second) > 0);
	assert_int_equal(journal_erase(journal, &mark), STATUS_OK);
	assert_int_equal(journal_flush_end(journal, flush, journal_flush_run(flush), &ticket), STATUS_OK);
	while (!journal_erased(journal, mark))
		assert_true(flush_once(journal));
	assert_only_key(journal, third);
	journal = reopen(journal);
	assert_replayed(SHARD, 2);
	journal_close(journal);
}

/* --- sizes ---------------------------------------------------------------------------------------------------- */

static enum status append_random(struct journal *journal, uint64_t index, struct buffer *body, size_t size)
{
	const struct journal_entry entry = {
		.group = SHARD, .index = index, .term = 1, .body = bytes_of(body->data, size)
	};

	return journal_append_entry(journal, &entry, NULL);
}

static void the_largest_plain_entry_can_be_encrypted(void **state)
{
	const size_t largest =
		JOURNAL_SEGMENT_SIZE_MIN - JOURNAL_DATA_BEGIN - JOURNAL_BLOCK - 2 * RECORD_HEADER_SIZE - MARK_ITEM_SIZE;
	struct buffer *body = buffer_new(largest), *read;
	struct journal *journal = open_with_keys();
	struct journal_entry entry;

	(void)state;
	assert_int_equal(data_keys_random(keys, body->data, body->size), STATUS_OK);
	assert_int_equal(append_random(journal, 1, body, largest), STATUS_OK);
	assert_true(flush_once(journal));
	enable();
	assert_int_equal(append_random(journal, 2, body, largest - ENCRYPTION_OVERHEAD + 1), STATUS_TOO_LARGE);
	assert_int_equal(append_random(journal, 2, body, largest - ENCRYPTION_OVERHEAD), STATUS_OK);
	erase_all(journal);
	assert_only_key(journal, policy_key);
	const uint32_t newer = new_key(POLICY, root_id);
	erase_all(journal);
	journal_close(journal);
	assert_int_equal(try_open(keys, NULL, &journal), STATUS_OK);
	assert_only_key(journal, newer);
	for (uint64_t index = 1; index <= 2; index++) {
		assert_int_equal(journal_read_entry(journal, SHARD, index, &entry, &read), STATUS_OK);
		assert_true(bytes_equal(entry.body, bytes_of(body->data, largest - (index - 1) * ENCRYPTION_OVERHEAD)));
		buffer_unref(read);
	}
	buffer_unref(body);
	journal_close(journal);
}

static bool disk_is_full;

/* Replaces libc's for storage/disk.c. On a full disk no file can grow. */
ssize_t pwritev(int fd, const struct iovec *iovec, int count, off_t offset)
{
	struct stat status;

	if (disk_is_full && fstat(fd, &status) == 0 && offset >= status.st_size) {
		errno = ENOSPC;
		return -1;
	}
	return syscall(SYS_pwritev, fd, iovec, count, offset, 0L);
}

static enum status flush_on_a_full_disk(struct journal *journal)
{
	struct journal_flush *flush;
	uint64_t ticket;

	assert_true(journal_flush_begin(journal, &flush));
	disk_is_full = true;
	const enum status status = journal_flush_run(flush);
	disk_is_full = false;
	return journal_flush_end(journal, flush, status, &ticket);
}

static void a_full_disk_puts_no_encrypted_entry_into_an_old_segment(void **state)
{
	struct journal *journal = open_with_keys();
	uint64_t mark;

	(void)state;
	write_entries(journal, SHARD, 1);
	enable();
	append_canary(journal, SHARD);
	assert_int_equal(flush_on_a_full_disk(journal), STATUS_NO_SPACE);
	assert_int_equal(journal_room(journal), 0);
	assert_true(flush_once(journal));

	/* An encrypted segment's reserve does take them, and the copies that were encoded for another place. */
	append_canary(journal, SHARD);
	assert_true(flush_once(journal));
	assert_int_equal(journal_erase(journal, &mark), STATUS_OK);
	append_canary(journal, SHARD);
	assert_int_equal(flush_on_a_full_disk(journal), STATUS_OK);
	assert_true(journal_full(journal));
	assert_true(journal_room(journal) > 0);
	assert_usage_covers_files(journal);
	journal = reopen(journal);
	assert_replayed(SHARD, 4);
	journal_close(journal);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		KEYS_TEST(no_body_or_key_hash_is_in_a_file),
		KEYS_TEST(encryption_begins_a_segment_of_a_new_version),
		KEYS_TEST(a_plain_body_is_not_taken_for_an_envelope),
		KEYS_TEST(no_counter_block_is_used_twice),
		KEYS_TEST(each_flush_draws_its_nonce),
		KEYS_TEST(locking_refuses_new_entries_but_not_pending_ones),
		KEYS_TEST(a_locked_group_is_kept_and_replayed_later),
		KEYS_TEST(an_entry_keeps_a_locked_older_key),
		KEYS_TEST(a_locked_group_can_be_removed),
		KEYS_TEST(without_keys_nothing_is_lost_or_written_in_plain_text),
		KEYS_TEST(damage_in_a_locked_group_is_reported_by_the_replay),
		KEYS_TEST(a_removed_group_leaves_no_declaration),
		KEYS_TEST(an_undeclared_group_keeps_its_policy),
		KEYS_TEST(a_plain_body_in_a_recycled_file_names_no_key),
		KEYS_TEST(recycled_files_count_until_they_are_erased),
		KEYS_TEST(a_rewrite_includes_what_is_pending_or_being_copied),
		KEYS_TEST(the_largest_plain_entry_can_be_encrypted),
		KEYS_TEST(a_full_disk_puts_no_encrypted_entry_into_an_old_segment),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
