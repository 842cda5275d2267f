/* Fuzzes the journal's reader: the input is a segment file, in a directory in memory, and the journal is opened on it.
 * The input is used twice: as it is, and, so that the fuzzer gets past the checksums, with every checksum that stands
 * where a header or a record could begin set right. Whatever the bytes, opening ends with a status, an open journal
 * holds its own invariants, and a second open finds what the first one left. Inputs of odd size are opened with a data
 * key, and their entries are encrypted between the two opens.
 *
 * clang -fsanitize=fuzzer,address,undefined over this file, storage/journal*.c, storage/disk.c and base/; -llz4
 * -lxxhash. */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/codec.h"
#include "base/hash.h"
#include "base/pack.h"
#include "storage/disk.h"
#include "storage/engine/engine_live_files.h"
#include "storage/engine/file_checksums.h"
#include "storage/journal/journal.h"
#include "storage/journal/journal_record.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { INCARNATION = 7, SEQUENCE = 1, INPUT_MAX = 256 << 10 };
enum { REWRITE_FLUSHES_MAX = 16 };
static char dir[64];
static struct data_keys *data_keys, *used_keys; /* The second is the first, or NULL for this input. */

static bool remove_name(void *arg, const char *name)
{
	char path[512];
	(void)arg;
	snprintf(path, sizeof(path), "%s/%s", dir, name);
	unlink(path);
	return true;
}

static void empty_dir(void)
{
	enum status status = disk_list(dir, remove_name, NULL);
	if (status != STATUS_OK)
		abort();
}

static void remove_dir(void)
{
	empty_dir();
	rmdir(dir);
}

/* The same key ID in each run, so that an input keeps its meaning. */
static enum status counting_random(void *arg, void *out, size_t size)
{
	static uint8_t next;
	(void)arg;
	memset(out, ++next, size);
	return STATUS_OK;
}

/* Their file is removed with the first input's; the keys stay in memory. */
static void make_keys(void)
{
	struct root_key root = { .outer_key = "file:key", .wrapped = { .size = 1 } };
	if (data_keys_open(dir, counting_random, NULL, &data_keys) != STATUS_OK ||
		data_keys_add_root(data_keys, &root, &(struct cipher_secret){ { 1 } }, 0) != STATUS_OK ||
		data_keys_generate(data_keys, &(struct key_request){ NODE_POLICY, root.id }, 1, 1) != STATUS_OK)
		abort();
}

static void make_dir(void)
{
	if (dir[0])
		return;
	snprintf(dir, sizeof(dir), "/dev/shm/fuzz-journal-XXXXXX");
	if (!mkdtemp(dir) || atexit(remove_dir) != 0)
		abort();
	make_keys();
}

static void put_u64(uint8_t *at, uint64_t value)
{
	struct packer packer;
	pack_init(&packer, at, 8);
	pack_u64(&packer, value);
}

/* Sets right what a writer of these bytes would have computed. */
static void mend(uint8_t *data, size_t size)
{
	for (unsigned copy = 0; copy < 2 && (copy + 1) * JOURNAL_BLOCK <= size; copy++) {
		uint8_t *block = data + copy * JOURNAL_BLOCK;
		put_u64(block + JOURNAL_BLOCK - 8, hash64_seeded(bytes_of(block, JOURNAL_BLOCK - 8), copy));
	}
	for (size_t at = JOURNAL_DATA_BEGIN; at + RECORD_HEADER_SIZE <= size; at += 8) {
		if (data[at + 24] < RECORD_MARK || data[at + 24] > RECORD_ENCRYPTED)
			continue;
		uint64_t seed = record_seed(INCARNATION, SEQUENCE, at);
		struct unpacker unpacker;
		unpack_init(&unpacker, bytes_of(data + at + 16, 4));
		uint64_t padded = align_up(unpack_u32(&unpacker), 8);
		if (padded <= size - at - RECORD_HEADER_SIZE)
			put_u64(data + at + 8, hash64_seeded(bytes_of(data + at + RECORD_HEADER_SIZE, padded), seed));
		put_u64(data + at, hash64_seeded(bytes_of(data + at + 8, RECORD_HEADER_SIZE - 8), seed));
		if (padded <= size - at - RECORD_HEADER_SIZE)
			at += RECORD_HEADER_SIZE + padded - 8;
	}
}

/* The first bytes of the body become the header of an envelope, under a key that the journal may have or lacks. */
static void make_encrypted(struct record *record, uint8_t *body, bool known)
{
	const struct bytes text = bytes_of(body + ENVELOPE_HEADER_SIZE, record->stored_size - ENVELOPE_HEADER_SIZE);
	struct sealer sealer;
	if (sealer_open(&sealer, data_keys, data_keys_for_writing(data_keys, NODE_POLICY)) != STATUS_OK)
		abort();
	sealer.key += !known;
	record->key = sealer.key;
	record->body_size -= ENCRYPTION_OVERHEAD;
	sealer_seal(&sealer, &text, 1, body);
	sealer_close(&sealer);
}

/* Each eight bytes are a record with good checksums and odd contents; the top bit of the first begins a block. */
static size_t build(const uint8_t *script, size_t count, uint8_t *out, size_t capacity)
{
	size_t at = JOURNAL_DATA_BEGIN;
	for (; count >= 8; script += 8, count -= 8) {
		struct record record = { .type = (uint8_t)(script[0] % 8 + 1),
			.ordinal = script[1],
			.group = script[2] % 4,
			.index = script[3],
			.term = script[4] % 4,
			.key_hash = script[5] * 16u,
			.version = script[6],
			.body_size = script[7],
			.stored_size = script[7] };
		if (script[0] & 0x80)
			at = align_up(at, JOURNAL_BLOCK);
		if (script[5] & 1)
			record.body_size += 5000; /* said to be compressed */
		if (at + record_size(record.stored_size) > capacity)
			break;
		for (size_t i = 0; i < record.stored_size; i++)
			out[at + RECORD_HEADER_SIZE + i] = i % 8 < 2 ? script[i % 8] : 0;
		if (record.type == RECORD_ENTRY && (script[0] & 0x40) && record.stored_size >= ENCRYPTION_OVERHEAD)
			make_encrypted(&record, out + at + RECORD_HEADER_SIZE, script[0] & 0x20);
		record_seal(out + at, &record, record_seed(INCARNATION, SEQUENCE, at));
		at += record_size(record.stored_size);
	}
	return at;
}

struct totals {
	uint64_t entries, hash, locked;
};

static void on_entry(void *arg, const struct journal_entry *entry)
{
	struct totals *totals = arg;
	totals->entries++;
	totals->hash ^=
		hash64_seeded(entry->body, entry->key_hash ^ entry->group ^ entry->index << 20 ^ entry->term << 40);
}

static void on_locked(void *arg, uint64_t group)
{
	struct totals *totals = arg;
	totals->locked += group;
}

static void rewrite(struct journal *journal)
{
	struct journal_flush *flush;
	uint64_t mark, ticket;
	enum status status = journal_erase(journal, &mark);
	for (int i = 0; status == STATUS_OK && i < REWRITE_FLUSHES_MAX && journal_flush_begin(journal, &flush); i++)
		status = journal_flush_end(journal, flush, journal_flush_run(flush), &ticket);
	assert(status == STATUS_OK);
}

/* Gives whether it could be opened. */
static bool open_and_check(struct totals *totals)
{
	struct journal_options options = {
		.dir = dir, .incarnation = INCARNATION, .segment_size = JOURNAL_SEGMENT_SIZE_MIN, .keys = used_keys
	};
	struct journal_recovery recovery = { .arg = totals, .entry = on_entry, .locked = on_locked };
	struct journal *journal;
	*totals = (struct totals){ 0 };
	if (journal_open(&options, &recovery, &journal) != STATUS_OK)
		return false;
	if (used_keys)
		rewrite(journal);
	journal_check(journal);
	journal_close(journal);
	return true;
}

static void try_bytes(const uint8_t *data, size_t size)
{
	char path[128];
	struct disk_file *file;
	struct bytes slice = bytes_of(data, size);
	struct totals first, second;
	empty_dir();
	snprintf(path, sizeof(path), "%s/%016x.seg", dir, SEQUENCE);
	if (disk_open(path, DISK_CREATE, &file) != STATUS_OK || disk_write(file, 0, &slice, 1) != STATUS_OK)
		abort();
	disk_close(file);
	if (!open_and_check(&first))
		return;
	bool again = open_and_check(&second);
	assert(again);
	assert(first.entries == second.entries);
	assert(first.hash == second.hash);
	assert(first.locked == second.locked);
}

/* The engine's file checksums get the input too. With this CRC, which RocksDB stores as 0, it can get past them. */
uint32_t engine_crc32c(const void *data, size_t size)
{
	const uint32_t unmasked = 0U - 0xa282ead8;

	(void)hash64(bytes_of(data, size)); /* For the sanitizer. */
	return unmasked << 15 | unmasked >> 17;
}

static bool read_input(void *unpacker, void *to, size_t size)
{
	codec_raw(codec_reader(unpacker), to, size);
	return !((struct unpacker *)unpacker)->bad;
}

static void try_engine_file(file_verify_fn *verify, struct bytes input)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, input);
	if (verify(read_input, &unpacker, input.size) == STATUS_OK)
		assert(unpacker.at == input.size);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	try_engine_file(blob_file_verify, bytes_of(data, size));
	try_engine_file(manifest_file_verify, bytes_of(data, size));
	make_dir();
	if (size > INPUT_MAX)
		return 0;
	used_keys = size % 2 ? data_keys : NULL;
	try_bytes(data, size);
	uint8_t *mended = malloc(JOURNAL_DATA_BEGIN + size);
	if (!mended)
		return 0;
	struct segment_header header = { .incarnation = INCARNATION,
		.sequence = SEQUENCE,
		.segment_size = JOURNAL_SEGMENT_SIZE_MIN,
		.first_flush = 1,
		.needed = 1,
		.encrypted = size % 4 != 0 };
	segment_header_encode(mended, &header);
	if (size > 0)
		memcpy(mended + JOURNAL_DATA_BEGIN, data, size);
	mend(mended, JOURNAL_DATA_BEGIN + size);
	try_bytes(mended, JOURNAL_DATA_BEGIN + size);
	free(mended);
	static uint8_t built[JOURNAL_SEGMENT_SIZE_MIN];
	memset(built, 0, sizeof(built));
	segment_header_encode(built, &header);
	try_bytes(built, build(data, size, built, sizeof(built)));
	return 0;
}
