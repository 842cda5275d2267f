/* One description must write and read the same record, never store while writing, and stay in bounds on any input. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/codec.h"
#include "base/prng.h"

enum { KIND_FIRST = 2, KIND_LAST = 4, IDS_MAX = 3, NOTE_MAX = 2 };

struct record {
	uint8_t kind;
	bool first, second, lenient, last;
	uint16_t small;
	double real;
	uint32_t id_count;
	uint64_t ids[IDS_MAX];
	char name[4];
	uint16_t blob_size;
	uint8_t blob[2];
	struct bytes note;
	uint32_t doubled; /* Derived from `small`. */
};

static void record_encode(const struct record *record, struct packer *packer);
static bool record_next(struct unpacker *unpacker, struct record *record);

static void record_codec(struct codec codec, struct record *record)
{
	CODEC_CLEAR(codec, record);
	codec_constant(codec, 7);
	codec_enum(codec, &record->kind, KIND_FIRST, KIND_LAST);
	CODEC_FLAGS(codec, &record->first, &record->second);
	codec_lenient_bool(codec, &record->lenient);
	codec_u16(codec, &record->small);
	CODEC_CHECK(codec, record->small != 0);
	CODEC_SET(codec, record->doubled, 2u * record->small);
	codec_double(codec, &record->real);
	CODEC_COUNT(codec, uint8_t, record->id_count, IDS_MAX);
	codec_ids(codec, record->ids, record->id_count);
	CODEC_TEXT(codec, record->name);
	CODEC_BLOB(codec, record->blob, record->blob_size);
	codec_bytes(codec, &record->note, NOTE_MAX);
	codec_tail_flag(codec, &record->last);
}
CODEC_ENCODER(record_encode, record_codec, struct record)
CODEC_ITERATOR(record_next, record_codec, struct record)

/* Without a pointer, so that it is in read-only memory in every build. */
static const struct record sample = { KIND_LAST, false, true, true, true, 5, 1.0, 2, { 1, 2 }, "abc", 2, { 8, 9 },
	{ NULL, 0 }, 0 };
static const char encoded[] = "\7\4\2\1\5\0"
			      "\0\0\0\0\0\0\xf0\x3f"
			      "\2\1\0\0\0\0\0\0\0\2\0\0\0\0\0\0\0"
			      "\3\0\0\0abc"
			      "\2\0\0\0\10\11"
			      "\0\0\0\0"
			      "\1";
enum { SIZE = sizeof(encoded) - 1, AT_KIND = 1, AT_FLAGS, AT_LENIENT, AT_SMALL, AT_COUNT = 14, AT_ID, AT_NAME = 35 };

static bool decode(struct bytes bytes, struct record *record)
{
	struct unpacker unpacker;

	unpack_init(&unpacker, bytes);
	return record_next(&unpacker, record) && unpack_end(&unpacker);
}

static bool accepts_with(size_t at, uint8_t byte, struct record *record)
{
	uint8_t input[SIZE];

	memcpy(input, encoded, SIZE);
	input[at] = byte;
	return decode(bytes_of(input, SIZE), record);
}

static void test_writes_a_const_record(void **state)
{
	uint8_t out[SIZE];
	struct packer packer;

	(void)state;
	pack_init(&packer, out, sizeof(out));
	record_encode(&sample, &packer);
	assert_true(bytes_equal(pack_result(&packer), bytes_of(encoded, SIZE)));
}

static void test_reads_what_it_wrote(void **state)
{
	struct record record = { 0 }, expected;

	(void)state;
	memcpy(&expected, &sample, sizeof(sample));
	expected.doubled = 10;
	assert_true(decode(bytes_of(encoded, SIZE), &record));
	assert_memory_equal(&record, &expected, sizeof(record));
	assert_true(decode(bytes_of(encoded, SIZE - 1), &record));
	assert_false(record.last);
	for (size_t size = 0; size < SIZE - 1; size++)
		assert_false(decode(bytes_of(encoded, size), &record));
}

static void test_refuses_each_broken_rule(void **state)
{
	static const uint8_t cases[][2] = { { 0, 6 }, { AT_KIND, KIND_FIRST - 1 }, { AT_KIND, KIND_LAST + 1 },
		{ AT_FLAGS, 4 }, { AT_SMALL, 0 }, { AT_ID, 0 }, { AT_ID, 2 }, { AT_NAME, 0 }, { SIZE - 1, 0 },
		{ SIZE - 1, 2 } };
	struct record record = { 0 };

	(void)state;
	for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++)
		assert_false(accepts_with(cases[i][0], cases[i][1], &record));
	assert_true(accepts_with(AT_KIND, KIND_FIRST, &record));
	assert_true(accepts_with(AT_LENIENT, 2, &record));
	assert_true(record.lenient);
}

static void test_counts_are_bounded(void **state)
{
	struct unpacker unpacker;

	(void)state;
	unpack_init(&unpacker, bytes_of("\3\0\4\0", 4));
	assert_int_equal(codec_count(codec_reader(&unpacker), 2, 0, 3), 3);
	assert_false(unpacker.bad);
	assert_int_equal(codec_count(codec_reader(&unpacker), 2, 0, 3), 0);
	assert_true(unpacker.bad);
}

static void test_random_damage(void **state)
{
	struct prng prng;

	(void)state;
	prng_seed(&prng, 1);
	for (unsigned round = 0; round < 20000; round++) {
		uint8_t input[SIZE], out[SIZE];
		struct record record = { 0 };
		struct packer packer;

		memcpy(input, encoded, SIZE);
		for (unsigned i = 0; i < 2; i++)
			input[prng_below(&prng, SIZE)] = (uint8_t)prng_below(&prng, 6);
		const bool accepted = decode(bytes_of(input, SIZE), &record);

		assert_in_range(record.kind, KIND_FIRST, KIND_LAST);
		assert_true(record.id_count <= IDS_MAX && record.blob_size <= sizeof(record.blob));
		assert_true(strlen(record.name) < sizeof(record.name) && record.note.size <= NOTE_MAX);
		if (!accepted || input[AT_LENIENT] > 1)
			continue;
		pack_init(&packer, out, sizeof(out));
		record_encode(&record, &packer);
		assert_true(bytes_equal(pack_result(&packer), bytes_of(input, SIZE)));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_writes_a_const_record),
		cmocka_unit_test(test_reads_what_it_wrote),
		cmocka_unit_test(test_refuses_each_broken_rule),
		cmocka_unit_test(test_counts_are_bounded),
		cmocka_unit_test(test_random_damage),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
