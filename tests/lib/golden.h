/* Compares a format with what was recorded of it, so that no change of an encoder or decoder goes unnoticed.
 *
 * A test program defines samples, includes its recordings as `golden_recordings`, and calls GOLDEN() for each sample:
 *  - the sample encodes to the recorded bytes;
 *  - those bytes decode to the sample, and encode again from read-only memory;
 *  - the decoder treats damaged copies as it did: each truncation, an extra byte, and several changes of each byte. The
 *    recording has a digest of its statuses and of what it accepted. Give enums their highest value to cover the limit.
 *
 * The program prints the entry for a sample that has none. Never change recorded bytes. The digest changes when a
 * decoder learns a new kind, flag or level; then copy the new one from the failure. */
#ifndef DOMICILE_TESTS_LIB_GOLDEN_H
#define DOMICILE_TESTS_LIB_GOLDEN_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/mman.h>

#include "base/hash.h"
#include "base/pack.h"
#include "base/text.h"

enum { GOLDEN_SIZE_MAX = 8192, GOLDEN_LINE_DIGITS = 112 };

struct golden_recording {
	const char *name; /* NULL ends the list. */
	uint64_t verdicts;
	const char *hex;
};
extern const struct golden_recording golden_recordings[];

struct golden_format {
	size_t size;
	void (*encode)(const void *value, struct packer *out);
	unsigned (*decode)(struct bytes bytes, void *value); /* 0 if it accepts the bytes. */
};

/* Defines the format `name`. ENCODE may use `value` and `out`, and DECODE `value`, `bytes` and the unpacker `in`. */
#define GOLDEN_FORMAT(name, type, ENCODE, DECODE)                                                                      \
	static void name##_write(const void *from, struct packer *out)                                                 \
	{                                                                                                              \
		const struct type *value = from;                                                                       \
		ENCODE;                                                                                                \
	}                                                                                                              \
	static unsigned name##_read(struct bytes bytes, void *to)                                                      \
	{                                                                                                              \
		struct type *value = to;                                                                               \
		struct unpacker in[1];                                                                                 \
		unpack_init(in, bytes);                                                                                \
		return DECODE;                                                                                         \
	}                                                                                                              \
	static const struct golden_format name##_format = { sizeof(struct type), name##_write, name##_read }
/* The same for a struct that has the usual pair of functions. */
#define GOLDEN_PAIR(type)                                                                                              \
	GOLDEN_FORMAT(type, type, type##_encode(value, out), (type##_decode(in, value), !unpack_end(in)))

#define GOLDEN(name, type, ...)                                                                                        \
	do {                                                                                                           \
		static const struct type sample = { __VA_ARGS__ };                                                     \
		golden_check(name, &type##_format, &sample, true);                                                     \
	} while (0)
#define SLICE(text)                                                                                                    \
	{                                                                                                              \
		(text), sizeof(text) - 1                                                                               \
	}

static unsigned golden_unrecorded; /* main() must fail unless it is 0. */

static inline struct bytes golden_encode(
	const struct golden_format *format, const void *value, uint8_t out[GOLDEN_SIZE_MAX])
{
	struct packer packer;

	pack_init(&packer, out, GOLDEN_SIZE_MAX);
	format->encode(value, &packer);
	assert_false(packer.overflow);
	return pack_result(&packer);
}

static inline uint64_t golden_add_verdict(
	const struct golden_format *format, struct bytes input, void *value, uint64_t digest)
{
	uint8_t again[GOLDEN_SIZE_MAX];
	const unsigned status = format->decode(input, value);

	return hash64_seeded(status == 0 ? golden_encode(format, value, again) : bytes_of(NULL, 0), digest + status);
}

static inline uint64_t golden_verdicts(const struct golden_format *format, struct bytes bytes, void *value)
{
	uint8_t input[GOLDEN_SIZE_MAX + 1] = { 0 };
	uint64_t digest = 0;

	memcpy(input, bytes.data, bytes.size);
	for (size_t at = 0; at <= bytes.size; at++) {
		const uint8_t byte = input[at];
		const uint8_t others[] = { 0, (uint8_t)(byte + 1), (uint8_t)(byte - 1), byte ^ 0x80,
			(uint8_t)(2 * byte + 1) };

		digest = golden_add_verdict(format, bytes_of(input, at), value, digest);
		for (size_t i = 0; i < sizeof(others); i++) {
			input[at] = others[i];
			if (at == bytes.size || memchr(others, others[i], i) == NULL)
				digest = golden_add_verdict(
					format, bytes_of(input, bytes.size + (at == bytes.size)), value, digest);
		}
		input[at] = byte;
	}
	return digest;
}

/* Compares word by word. Slices of the input are compared by content, and pointers into the value are skipped. */
static inline void golden_assert_same(
	const char *name, const uint8_t *sample, const uint8_t *value, size_t size, struct bytes input)
{
	for (size_t at = 0; at < size; at += sizeof(void *)) {
		const size_t width = size - at < sizeof(void *) ? size - at : sizeof(void *);
		struct bytes slices[2];
		uintptr_t word = 0;

		memcpy(&word, value + at, width);
		bool same = word - (uintptr_t)value <= size || memcmp(sample + at, value + at, width) == 0;
		if (word - (uintptr_t)input.data < input.size) {
			memcpy(&slices[0], sample + at, sizeof(slices[0]));
			memcpy(&slices[1], value + at, sizeof(slices[1]));
			same = bytes_equal(slices[0], slices[1]);
		}
		if (!same)
			fail_msg("%s: the decoded value differs at offset %zu", name, at);
	}
}

static inline void golden_print(const char *name, uint64_t verdicts, const char *hex)
{
	const size_t size = strlen(hex);

	printf("{ \"%s\", 0x%016" PRIx64 ",", name, verdicts);
	for (size_t at = 0; at < size; at += GOLDEN_LINE_DIGITS)
		printf("\n\t\"%.*s\"", GOLDEN_LINE_DIGITS, hex + at);
	printf(" },\n");
	golden_unrecorded++;
}

/* `exact` is false for a sample with fields that its encoding drops or that its decoder allocates. */
static inline void golden_check(const char *name, const struct golden_format *format, const void *sample, bool exact)
{
	uint8_t first[GOLDEN_SIZE_MAX], second[GOLDEN_SIZE_MAX];
	char hex[2 * GOLDEN_SIZE_MAX + 1];
	const struct golden_recording *recording = golden_recordings;
	const struct bytes bytes = golden_encode(format, sample, first);
	void *value = mmap(NULL, format->size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	assert_ptr_not_equal(value, MAP_FAILED);
	hex_encode(hex, sizeof(hex), bytes);
	while (recording->name != NULL && strcmp(recording->name, name) != 0)
		recording++;
	if (recording->name != NULL && strcmp(hex, recording->hex) != 0)
		fail_msg("%s: encoded as %s", name, hex);
	if (format->decode(bytes, value) != 0)
		fail_msg("%s: the decoder refuses it", name);
	if (exact)
		golden_assert_same(name, sample, value, format->size, bytes);
	assert_int_equal(mprotect(value, format->size, PROT_READ), 0);
	if (!bytes_equal(golden_encode(format, value, second), bytes))
		fail_msg("%s: the decoded value encodes differently", name);
	assert_int_equal(mprotect(value, format->size, PROT_READ | PROT_WRITE), 0);

	const uint64_t verdicts = golden_verdicts(format, bytes, value);

	munmap(value, format->size);
	if (recording->name == NULL)
		golden_print(name, verdicts, hex);
	else if (verdicts != recording->verdicts)
		fail_msg("%s: damaged copies are treated differently; the digest is 0x%016" PRIx64, name, verdicts);
}

#endif
