/* Fuzzes what an auditor reads: the input as one record (what decodes encodes to the same bytes, and is put to an
 * audit), and as a file of a ledger, with the checksums of its header and of whatever could be a batch's head set
 * right, so that the fuzzer gets past them. Whatever the bytes, a scan ends with a status and within the file. */
#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "policy/ledger/audit.h"
#include "policy/ledger/segment.h"
#include "tests/fuzz/edits.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { INPUT_MAX = 64 << 10, HEAD_SIZE = 104 };

static void on_finding(void *arg, const struct audit_finding *finding)
{
	assert(finding->what);
	(*(unsigned *)arg)++;
}

static void one_record(struct bytes input)
{
	static uint8_t again[LEDGER_RECORD_MAX];
	static void *memory;
	struct ledger_record record;
	struct packer packer;
	struct place place;
	unsigned findings = 0;
	if (ledger_record_decode(input, &record) != STATUS_OK)
		return;
	pack_init(&packer, again, sizeof(again));
	ledger_record_encode(&record, &packer);
	assert(bytes_equal(pack_result(&packer), input));
	if (!memory)
		memory = malloc(audit_size());
	if (!memory || !place_parse("eu/ie/eu-west-1/a/n1", &place, NULL))
		abort();
	struct audit *audit = audit_init(memory, &place, on_finding, &findings);
	for (unsigned i = 0; i < 3; i++)
		audit_record(audit, &record);
}

static void set_check(uint8_t *at, size_t size)
{
	struct packer packer;
	pack_init(&packer, at + size - 8, 8);
	pack_u64(&packer, hash64(bytes_of(at, size - 8)));
}

static bool count(
	void *arg, const struct ledger_record *record, struct bytes encoded, const struct ledger_position *behind)
{
	assert(record->sequence == behind->sequence);
	assert(encoded.size > 0);
	(*(uint64_t *)arg)++;
	return true;
}

static void one_file(struct bytes input)
{
	struct ledger_scan scan;
	uint64_t records = 0;
	enum status status = ledger_segment_scan(input, true, count, &records, &scan);
	assert(scan.end <= input.size || status != STATUS_OK);
	if (status == STATUS_INVALID || status == STATUS_UNSUPPORTED)
		assert(scan.damage);
	struct ledger_position at = { 0 };
	uint64_t salvaged = 0;
	status = ledger_segment_salvage(input, &at, count, &salvaged);
	assert(status == STATUS_OK);
	assert(salvaged <= at.sequence);
}

/* Small numbers, so that records refer to each other. False if the result is malformed. */
static bool generate_record(struct unpacker *script, uint64_t sequence, struct packer *out)
{
	static const char *const places[] = { "", "eu/ie/a/n1", "eu/ie", "us/va/a/n2" };
	static uint8_t body_bytes[LEDGER_BODY_MAX];
	const uint8_t kind = unpack_u8(script) % LEDGER_KINDS;
	const uint32_t bits = unpack_u32(script);
	uint8_t digest[SHA256_SIZE] = { 0 };
	struct ledger_record record;
	struct packer body;

	pack_init(&body, body_bytes, sizeof(body_bytes));
	if (kind == LEDGER_POLICY) {
		struct policy policy = {
			.id = bits >> 4 & 3, .epoch = bits >> 6 & 3, .name = "eu", .store_in.count = 1
		};

		if (!selector_parse("eu", &policy.store_in.at[0], NULL))
			abort();
		policy_complete(&policy, FIELD_STORE_IN);
		policy_encode_level1(&policy, &body);
		apply_edits(script, body.data, body.size);
		sha256_of(pack_result(&body), digest);
	} else if (kind < LEDGER_POLICY) {
		const struct bytes given = unpack_raw(script, bits >> 24);

		pack_raw(&body, given.data, given.size);
	}
	pack_raw(out, (uint8_t[]){ 1, kind, bits >> 16 & 3 }, 3); /* Version, kind and flags. */
	pack_u64(out, sequence);
	pack_u64(out, sequence << (bits >> 18 & 63)); /* The time. */
	pack_u64(out, sequence);		      /* The map epoch. */
	for (unsigned field = 0; field < 5; field++)  /* From `shard` to `node`. */
		pack_u64(out, bits >> 2 * field & 3);
	pack_text(out, places[bits >> 10 & 3]);
	pack_u64(out, bits >> 12 & 3);
	pack_u64(out, bits >> 14 & 3);
	pack_raw(out, digest, sizeof(digest));
	pack_bytes(out, pack_result(&body));
	return ledger_record_decode(pack_result(out), &record) == STATUS_OK;
}

static size_t generate_batch(struct unpacker *script, struct ledger_position *position, uint8_t *out)
{
	const struct ledger_position before = *position;
	uint8_t one[LEDGER_BLOCK / 2], all[8 * sizeof(one)], digest[SHA256_SIZE];
	struct packer record, records;

	pack_init(&records, all, sizeof(all));
	for (unsigned left = unpack_u8(script) % 8; left > 0; left--) {
		pack_init(&record, one, sizeof(one));
		if (!generate_record(script, position->sequence + 1, &record))
			continue;
		pack_bytes(&records, pack_result(&record));
		sha256_of(pack_result(&record), digest);
		ledger_advance(position, digest);
	}
	const size_t size = records.size > 0 ? ledger_batch_size(records.size) : 0;

	if (size > 0)
		ledger_batch_encode(&before, position, (uint32_t)(position->sequence - before.sequence),
			pack_result(&records), out, size);
	return size;
}

static bool audit_next(
	void *arg, const struct ledger_record *record, struct bytes encoded, const struct ledger_position *behind)
{
	(void)encoded, (void)behind;
	audit_record(arg, record);
	return true;
}

/* No input passes the hash chain by chance, so the input also describes a sealed file, and edits of it. A scan must
 * report damage or find every record, as long as the seal is intact. */
static void generated_file(struct bytes input)
{
	static uint8_t file[INPUT_MAX];
	static void *memory;
	struct ledger_segment segment = { .incarnation = 1, .place = { "eu/ie/a/n1" } };
	struct ledger_position position = segment.before = ledger_origin(segment.incarnation, &segment.place);
	size_t size = LEDGER_BLOCK;
	struct unpacker script;
	struct ledger_scan scan;
	unsigned findings = 0;

	unpack_init(&script, input);
	ledger_segment_encode(&segment, file);
	for (unsigned i = 0; i < 3; i++)
		size += generate_batch(&script, &position, file + size);
	ledger_batch_encode(&position, &position, 0, bytes_of(NULL, 0), file + size, LEDGER_BLOCK);
	const bool edited = apply_edits(&script, file, size);

	if (!memory && !(memory = malloc(audit_size())))
		abort();
	struct audit *audit = audit_init(memory, &segment.place, on_finding, &findings);
	const enum status status =
		ledger_segment_scan(bytes_of(file, size + LEDGER_BLOCK), input.size % 2, audit_next, audit, &scan);

	audit_end(audit, unpack_u64(&script));
	assert(status == STATUS_OK ? memcmp(&scan.at, &position, sizeof(position)) == 0 : edited);
	for (size_t at = LEDGER_BLOCK; at < size; at += LEDGER_BLOCK)
		set_check(file + at, HEAD_SIZE);
	one_file(bytes_of(file, size - unpack_u16(&script) % size));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static uint8_t file[INPUT_MAX];
	if (size > INPUT_MAX)
		return 0;
	generated_file(bytes_of(data, size));
	one_record(bytes_of(data, size));
	one_file(bytes_of(data, size));
	memcpy(file, data, size);
	if (size >= LEDGER_BLOCK)
		set_check(file, LEDGER_BLOCK);
	for (size_t at = LEDGER_BLOCK; at + HEAD_SIZE <= size; at += LEDGER_BLOCK)
		set_check(file + at, HEAD_SIZE);
	one_file(bytes_of(file, size));
	return 0;
}
