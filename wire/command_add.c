/* See wire/command_add.h. */
#include "wire/command_add.h"

#include "base/codec.h"

const char addition_not_integer[] = "the key's value is not a 64-bit decimal integer; nothing was changed";
const char addition_out_of_bounds[] = "the sum would pass a bound or overflow; nothing was changed";

static void addition_codec(struct codec codec, struct addition *addition)
{
	codec_u64(codec, (uint64_t *)&addition->amount);
	codec_u64(codec, (uint64_t *)&addition->min);
	codec_u64(codec, (uint64_t *)&addition->max);
	codec_u64(codec, &addition->pad);
	CODEC_CHECK(codec, addition->min <= addition->max);
}

struct bytes addition_encode(const struct addition *addition, uint8_t out[ADDITION_SIZE])
{
	struct packer packer;

	pack_init(&packer, out, ADDITION_SIZE);
	addition_codec(codec_writer(&packer), (struct addition *)addition);
	return pack_result(&packer);
}

bool addition_decode(struct bytes encoded, struct addition *addition)
{
	struct unpacker unpacker;

	*addition = (struct addition){ 0 };
	unpack_init(&unpacker, encoded);
	addition_codec(codec_reader(&unpacker), addition);
	return unpack_end(&unpacker);
}

bool addition_apply(const struct addition *addition, int64_t *counter)
{
	int64_t sum;

	if (__builtin_add_overflow(*counter, addition->amount, &sum) || sum < addition->min || sum > addition->max)
		return false;
	*counter = sum;
	return true;
}

bool addition_combine(struct addition *first, const struct addition *second)
{
	const __int128_t amount = (__int128_t)first->amount + second->amount;
	__int128_t min = second->min, max = second->max;

	if (first->min != INT64_MIN && (__int128_t)first->min + second->amount > min)
		min = (__int128_t)first->min + second->amount;
	if (first->max != INT64_MAX && (__int128_t)first->max + second->amount < max)
		max = (__int128_t)first->max + second->amount;
	if (min > max || amount < INT64_MIN || amount > INT64_MAX)
		return false;
	*first = (struct addition){ (int64_t)amount, (int64_t)min, (int64_t)max, first->pad };
	return true;
}
