/* See base/codec.h. */
#include "base/codec.h"

void codec_u64s(struct codec codec, uint64_t values[], size_t count)
{
	for (size_t i = 0; i < count; i++)
		codec_u64(codec, &values[i]);
}

void codec_ids(struct codec codec, uint64_t ids[], size_t count)
{
	codec_u64s(codec, ids, count);
	for (size_t i = 0; codec.in && !codec.in->bad && i < count; i++) {
		CODEC_CHECK(codec, ids[i] != 0);
		for (size_t earlier = 0; earlier < i; earlier++)
			CODEC_CHECK(codec, ids[earlier] != ids[i]);
	}
}

void codec_double(struct codec codec, double *value)
{
	union {
		double value;
		uint64_t bits;
	} number = { codec.in ? 0 : *value };

	static_assert(sizeof(number.value) == sizeof(number.bits), "a double is encoded as its bits");
	codec_u64(codec, &number.bits);
	CODEC_SET(codec, *value, number.value);
}

void codec_enum(struct codec codec, uint8_t *value, uint8_t first, uint8_t last)
{
	assert(first <= last);
	codec_u8(codec, value);
	CODEC_CHECK(codec, *value >= first && *value <= last);
	if (codec_failed(codec))
		*value = first;
}

void codec_constant(struct codec codec, uint8_t value)
{
	codec_enum(codec, &value, value, value);
}

void codec_lenient_bool(struct codec codec, bool *value)
{
	if (codec.in)
		*value = unpack_u8(codec.in) != 0;
	else
		pack_u8(codec.out, *value);
}

uint32_t codec_count(struct codec codec, size_t width, uint32_t count, size_t max)
{
	assert(width >= 1 && width <= sizeof(count));
	assert((uint64_t)count >> (8 * width) == 0);
	uint32_t little = htole32(count);

	codec_raw(codec, &little, width);
	CODEC_REQUIRE(codec, le32toh(little) <= max);
	return codec_failed(codec) ? 0 : le32toh(little);
}

void codec_raw(struct codec codec, void *data, size_t size)
{
	if (!codec.in) {
		pack_raw(codec.out, data, size);
		return;
	}
	unpack_little(codec.in, data, size);
	if (codec.in->bad && size > 0)
		memset(data, 0, size);
}

void codec_text(struct codec codec, char *text, size_t capacity)
{
	if (codec.in)
		unpack_text(codec.in, text, capacity);
	else
		pack_text(codec.out, text);
}

void codec_tail_flag(struct codec codec, bool *flag)
{
	const bool present = CODEC_TAIL(codec, *flag);

	if (present)
		codec_constant(codec, 1);
	CODEC_SET(codec, *flag, present);
}
