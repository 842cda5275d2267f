/* A journal in the directory of keys_fixture.h. Its entries have a canary in the body and in the key hash. */
#ifndef DOMICILE_TESTS_UNIT_STORAGE_JOURNAL_FIXTURE_H
#define DOMICILE_TESTS_UNIT_STORAGE_JOURNAL_FIXTURE_H

#include "storage/journal/journal.h"
#include "storage/journal/journal_record.h"
#include "tests/unit/storage/keys_fixture.h"

enum { SHARD = 1, OTHER_SHARD = 2, SHARD_COUNT = 4, POLICY = 10, OTHER_POLICY = 20, INCARNATION = 77 };
enum { CANARY_BODY_MAX = 6000, ENVELOPES_MAX = 1 << 14 };

static const char BODY_CANARY[] = "canary in a body";
static const uint64_t KEY_HASH_CANARY = 0x687361682d79656b; /* "key-hash" on disk. */

/* The calls of the last open or replay, by group. */
static struct {
	uint64_t entries, corrupt, locked, others;
} replayed[SHARD_COUNT];

/* Every eighth body is large enough to be compressed, and every fifth is empty. */
static inline struct bytes canary_body(uint64_t index)
{
	static uint8_t body[CANARY_BODY_MAX];
	const size_t size = index % 8 == 0 ? CANARY_BODY_MAX : sizeof(BODY_CANARY) + index % 100;

	memset(body, (uint8_t)index, size);
	memcpy(body, BODY_CANARY, sizeof(BODY_CANARY));
	return bytes_of(body, index % 5 == 0 ? 0 : size);
}

static inline void count_entry(void *arg, const struct journal_entry *entry)
{
	(void)arg;
	assert_int_equal(entry->key_hash, KEY_HASH_CANARY);
	assert_true(bytes_equal(entry->body, canary_body(entry->index)));
	replayed[entry->group].entries++;
}

static inline void count_corrupt(void *arg, uint64_t group, uint64_t index, uint64_t term)
{
	(void)arg, (void)index, (void)term;
	replayed[group].corrupt++;
}

static inline void count_locked(void *arg, uint64_t group)
{
	(void)arg;
	replayed[group].locked++;
}

static inline void count_position(void *arg, uint64_t group, uint64_t first, uint64_t second)
{
	(void)arg, (void)first, (void)second;
	replayed[group].others++;
}

static inline void count_cut(void *arg, uint64_t group, uint64_t from)
{
	count_position(arg, group, from, 0);
}

static const struct journal_recovery COUNTING = { .state = count_position,
	.entry = count_entry,
	.cut = count_cut,
	.reset = count_position,
	.corrupt = count_corrupt,
	.locked = count_locked };

static inline enum status try_open(
	struct data_keys *with, const struct journal_recovery *recovery, struct journal **journal)
{
	const struct journal_options options = { .dir = path_in_data("journal"),
		.incarnation = INCARNATION,
		.segment_size = JOURNAL_SEGMENT_SIZE_MIN,
		.keys = with };

	memset(replayed, 0, sizeof(replayed));
	return journal_open(&options, recovery, journal);
}

static inline struct journal *open_with_keys(void)
{
	struct journal *journal;

	assert_int_equal(try_open(keys, &COUNTING, &journal), STATUS_OK);
	assert_int_equal(journal_protect(journal, SHARD, POLICY), STATUS_OK);
	assert_int_equal(journal_protect(journal, OTHER_SHARD, OTHER_POLICY), STATUS_OK);
	return journal;
}

static inline struct journal_entry next_canary(const struct journal *journal, uint64_t group)
{
	struct journal_state state;
	const uint64_t index = journal_read_state(journal, group, &state) == STATUS_OK ? state.last + 1 : 1;

	return (struct journal_entry){
		.group = group, .index = index, .term = 1, .key_hash = KEY_HASH_CANARY, .body = canary_body(index)
	};
}

static inline uint64_t append_canary(struct journal *journal, uint64_t group)
{
	const struct journal_entry entry = next_canary(journal, group);

	assert_int_equal(journal_append_entry(journal, &entry, NULL), STATUS_OK);
	return entry.index;
}

static inline bool flush_once(struct journal *journal)
{
	struct journal_flush *flush;
	uint64_t ticket;

	if (!journal_flush_begin(journal, &flush))
		return false;
	assert_int_equal(journal_flush_end(journal, flush, journal_flush_run(flush), &ticket), STATUS_OK);
	journal_check(journal);
	return true;
}

static inline void erase_all(struct journal *journal)
{
	uint64_t mark;

	assert_int_equal(journal_erase(journal, &mark), STATUS_OK);
	for (int flushes = 0; !journal_erased(journal, mark); flushes++)
		assert_true(flushes < 100 && flush_once(journal));
}

/* --- what the files have, and what the journal says of them --- */

static struct {
	bool canary;
	size_t count;
	struct envelope envelopes[ENVELOPES_MAX];
} in_files;

static inline bool scan_segment(void *arg, const char *name)
{
	char path[64];

	(void)arg;
	snprintf(path, sizeof(path), "journal/%s", name);
	struct buffer *file = read_data_file(path);
	for (size_t at = 0; at + ENVELOPE_HEADER_SIZE <= file->size; at++) {
		const uint8_t *here = file->data + at;

		if (*here == 0)
			continue;
		if (memcmp(here, BODY_CANARY, sizeof(BODY_CANARY)) == 0 || memcmp(here, "key-hash", 8) == 0)
			in_files.canary = true;
		if (*here == ENVELOPE_MAGIC[0] &&
			envelope_parse(bytes_of(here, ENVELOPE_HEADER_SIZE), &in_files.envelopes[in_files.count]))
			assert_true(++in_files.count < ENVELOPES_MAX);
	}
	buffer_unref(file);
	return true;
}

static inline void scan_files(void)
{
	in_files.canary = false;
	in_files.count = 0;
	assert_int_equal(disk_list(path_in_data("journal"), scan_segment, NULL), STATUS_OK);
}

struct usage_sum {
	uint32_t key;
	uint64_t bytes, other_bytes;
};

static inline void sum_usage(void *arg, uint32_t key, uint64_t bytes)
{
	struct usage_sum *sum = arg;

	assert_true(bytes > 0);
	*(key == sum->key ? &sum->bytes : &sum->other_bytes) += bytes;
}

static inline uint64_t usage_of(const struct journal *journal, uint32_t key)
{
	struct usage_sum sum = { .key = key };

	journal_key_usage(journal, sum_usage, &sum);
	return sum.bytes;
}

static inline void assert_usage_covers_files(const struct journal *journal)
{
	scan_files();
	assert_true(!in_files.canary || usage_of(journal, DATA_KEY_NONE) > 0);
	for (size_t i = 0; i < in_files.count; i++)
		assert_true(usage_of(journal, in_files.envelopes[i].key) > in_files.envelopes[i].size);
}

static inline void assert_only_key(const struct journal *journal, uint32_t key)
{
	struct usage_sum sum = { .key = key };

	assert_usage_covers_files(journal);
	journal_key_usage(journal, sum_usage, &sum);
	assert_int_equal(sum.other_bytes, 0);
}

#endif
