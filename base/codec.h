/* Describes a binary format once, for both directions. A description is a function that names each field in order:
 *
 *	static void lease_codec(struct codec codec, struct lease *lease)
 *	{
 *		codec_u64(codec, &lease->id);
 *		codec_enum(codec, &lease->state, LEASE_HELD, LEASE_REVOKED);
 *		CODEC_TEXT(codec, lease->holder);
 *		CODEC_COUNT(codec, uint8_t, lease->node_count, LEASE_NODES_MAX);
 *		for (unsigned i = 0; i < lease->node_count; i++)
 *			codec_u64(codec, &lease->nodes[i]);
 *		CODEC_CHECK(codec, lease->id != 0);
 *	}
 *	CODEC_ENCODER(lease_encode, lease_codec, struct lease)
 *	CODEC_DECODER(lease_decode, lease_codec, struct lease)
 *
 * Writing never stores to the record, which may be const or shared between threads. So a description assigns only with
 * CODEC_SET() and CODEC_CLEAR(), or under `if (codec.in)`.
 *
 * Reading never stops early. The first error sticks in the unpacker; from then on numbers and counts read as 0, strings
 * as empty and enums as their first value, so that loops and array indexes stay in bounds. The caller asks once, at the
 * end. A description that looks at a field before it has read it, to compute a flag for example, clears the record
 *first.
 *
 * Give each format a recorded sample (tests/lib/golden.h): a round trip cannot notice a changed description. Pure. */
#ifndef DOMICILE_BASE_CODEC_H
#define DOMICILE_BASE_CODEC_H

#include "base/pack.h"

/* Exactly one of the two is set. Passed by value. */
struct codec {
	struct packer *out;
	struct unpacker *in;
};

static inline struct codec codec_writer(struct packer *packer)
{
	assert(packer != NULL);
	return (struct codec){ .out = packer };
}

static inline struct codec codec_reader(struct unpacker *unpacker)
{
	assert(unpacker != NULL);
	return (struct codec){ .in = unpacker };
}

/* Define `void name(const type *, struct packer *)` and `void name(struct unpacker *, type *)` from a description. */
#define CODEC_ENCODER(name, description, type)                                                                         \
	void name(const type *record, struct packer *packer)                                                           \
	{                                                                                                              \
		description(codec_writer(packer), (type *)record);                                                     \
	}
#define CODEC_DECODER(name, description, type)                                                                         \
	void name(struct unpacker *unpacker, type *record) /* NOLINT(bugprone-macro-parentheses): a type */            \
	{                                                                                                              \
		description(codec_reader(unpacker), record);                                                           \
	}
/* Defines `bool name(struct bytes, type *)`, which is true if the bytes are exactly one valid record. */
#define CODEC_PARSER(name, description, type)                                                                          \
	bool name(struct bytes bytes, type *record) /* NOLINT(bugprone-macro-parentheses): a type */                   \
	{                                                                                                              \
		struct unpacker unpacker;                                                                              \
		unpack_init(&unpacker, bytes);                                                                         \
		description(codec_reader(&unpacker), record);                                                          \
		return unpack_end(&unpacker);                                                                          \
	}
/* Defines `bool name(struct unpacker *, type *)`, which reads the next record of a sequence. It returns false at the
 * end of the input and after an error. */
#define CODEC_ITERATOR(name, description, type)                                                                        \
	bool name(struct unpacker *unpacker, type *record) /* NOLINT(bugprone-macro-parentheses): a type */            \
	{                                                                                                              \
		if (unpacker->bad || unpacker->at == unpacker->size)                                                   \
			return false;                                                                                  \
		description(codec_reader(unpacker), record);                                                           \
		return !unpacker->bad;                                                                                 \
	}

/* --- rules and derived fields ------------------------------------------------------------------------------- */

/* Always false when writing. */
static inline bool codec_failed(struct codec codec)
{
	return codec.in != NULL && codec.in->bad;
}

/* Refuses the input unless the condition holds. Not evaluated when writing, or after an error. */
#define CODEC_CHECK(codec, condition)                                                                                  \
	((codec).in && !(codec).in->bad && !(condition) ? (void)((codec).in->bad = true) : (void)0)
/* The same, and asserted when writing. */
#define CODEC_REQUIRE(codec, condition)                                                                                \
	do {                                                                                                           \
		assert((codec).in || (condition));                                                                     \
		CODEC_CHECK(codec, condition);                                                                         \
	} while (0)
/* These two do nothing when writing. */
#define CODEC_SET(codec, field, value) ((codec).in ? (void)((field) = (value)) : (void)0)
#define CODEC_CLEAR(codec, record)     ((codec).in ? (void)memset(record, 0, sizeof(*(record))) : (void)0)

/* --- numbers ------------------------------------------------------------------------------------------------ */

static inline void codec_u8(struct codec codec, uint8_t *value)
{
	if (codec.in)
		*value = unpack_u8(codec.in);
	else
		pack_u8(codec.out, *value);
}

static inline void codec_u16(struct codec codec, uint16_t *value)
{
	if (codec.in)
		*value = unpack_u16(codec.in);
	else
		pack_u16(codec.out, *value);
}

static inline void codec_u32(struct codec codec, uint32_t *value)
{
	if (codec.in)
		*value = unpack_u32(codec.in);
	else
		pack_u32(codec.out, *value);
}

static inline void codec_u64(struct codec codec, uint64_t *value)
{
	if (codec.in)
		*value = unpack_u64(codec.in);
	else
		pack_u64(codec.out, *value);
}

void codec_u64s(struct codec codec, uint64_t values[], size_t count);
void codec_ids(struct codec codec, uint64_t ids[], size_t count); /* The same; 0 and duplicates are refused. */
void codec_double(struct codec codec, double *value);		  /* Its bits, as a u64. */
/* One byte. A value outside first..last is refused, but may be written. */
void codec_enum(struct codec codec, uint8_t *value, uint8_t first, uint8_t last);
/* One byte, such as a format's version. Any other value is refused. */
void codec_constant(struct codec codec, uint8_t value);

/* One byte in which bit i is *flags[i]. Other bits are refused. */
static inline void codec_flags(struct codec codec, bool *const flags[], size_t count)
{
	unsigned bits = codec.in ? unpack_u8(codec.in) : 0;

	assert(count <= 8);
	CODEC_CHECK(codec, bits >> count == 0);
	for (size_t i = 0; i < count; i++) {
		if (codec.in)
			*flags[i] = bits >> i & 1;
		else
			bits |= (unsigned)*flags[i] << i;
	}
	if (!codec.in)
		pack_u8(codec.out, (uint8_t)bits);
}
#define CODEC_FLAGS(codec, ...)                                                                                        \
	codec_flags(codec, (bool *const[]){ __VA_ARGS__ }, sizeof((bool *const[]){ __VA_ARGS__ }) / sizeof(bool *))

/* One byte, 0 or 1. */
static inline void codec_bool(struct codec codec, bool *value)
{
	codec_flags(codec, &value, 1);
}
/* For the released formats that read every byte but 0 as true. */
void codec_lenient_bool(struct codec codec, bool *value);

/* The length of an array of `max` elements, encoded as `type`. A larger one is refused, and asserted when writing. */
#define CODEC_COUNT(codec, type, count, max)                                                                           \
	do {                                                                                                           \
		const uint32_t count_ = codec_count(codec, sizeof(type), (codec).in ? 0 : (count), max);               \
		CODEC_SET(codec, count, (__typeof__(count))count_);                                                    \
	} while (0)
uint32_t codec_count(struct codec codec, size_t width, uint32_t count, size_t max);

/* --- strings ------------------------------------------------------------------------------------------------ */

/* Bytes without a length. */
void codec_raw(struct codec codec, void *data, size_t size);
#define CODEC_RAW(codec, array) codec_raw(codec, array, sizeof(array))

/* A u32 length, then that many bytes, which a reader borrows from its input. More than `max` are refused. */
static inline void codec_bytes(struct codec codec, struct bytes *bytes, size_t max)
{
	if (codec.in)
		*bytes = unpack_bytes(codec.in, max);
	else
		pack_bytes(codec.out, *bytes);
}

/* The same encoding, for the first `size` bytes of an array. */
#define CODEC_BLOB(codec, array, size)                                                                                 \
	do {                                                                                                           \
		CODEC_COUNT(codec, uint32_t, size, sizeof(array));                                                     \
		codec_raw(codec, array, size);                                                                         \
	} while (0)

/* The same encoding, for a string in an array. One that contains a NUL is refused. */
void codec_text(struct codec codec, char *text, size_t capacity);
#define CODEC_TEXT(codec, array) codec_text(codec, array, sizeof(array))

/* --- optional tails ----------------------------------------------------------------------------------------- */

/* Whether more fields follow at the end of a record: `present` when writing, and when reading, whether input is left.
 * To keep one encoding for each value, the description must refuse a tail that a writer would have left out. */
#define CODEC_TAIL(codec, present) ((codec).in ? !(codec).in->bad && (codec).in->at < (codec).in->size : (present))

/* A last byte of 1, left out if the flag is false. */
void codec_tail_flag(struct codec codec, bool *flag);

#endif
