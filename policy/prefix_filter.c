/* See prefix_filter.h. */
#include "policy/prefix_filter.h"

#include <assert.h>
#include <string.h>

enum { STEM_BYTES = 4, STEM_BITS = 2 };
#define SEGMENT_MASK (UINT32_MAX << (STEM_BYTES * STEM_BITS))

struct prefix_probe prefix_probe_of(struct bytes prefix, const uint8_t secret[HASH_SECRET_SIZE])
{
	const uint8_t *bytes = prefix.data;
	struct prefix_probe probe = { 0 };
	size_t start = 0;

	for (size_t at = 0, segment = 0; at < prefix.size && segment < PREFIX_FILTER_SEGMENTS; at++) {
		const bool ends_segment = bytes[at] == '/' || bytes[at] == ':';
		uint32_t mask = ends_segment ? SEGMENT_MASK : 0;

		if (at - start < STEM_BYTES)
			mask |= ((1u << STEM_BITS) - 1) << ((at - start) * STEM_BITS);
		if (mask == 0)
			continue;
		probe.words[segment] |= (uint32_t)hash_keyed(bytes_of(bytes, at + 1), secret).low & mask;
		probe.masks[segment] |= mask;
		if (ends_segment) {
			segment++;
			start = at + 1;
		}
	}
	return probe;
}

struct prefix_filter prefix_filter_of(struct bytes key, const uint8_t secret[HASH_SECRET_SIZE])
{
	const struct prefix_probe own = prefix_probe_of(key, secret);
	struct prefix_filter filter = { .present = true };
	uint8_t padding_secret[HASH_SECRET_SIZE];

	/* The padding must not follow from the key's hash, which is in the map too. */
	memcpy(padding_secret, secret, sizeof(padding_secret));
	for (unsigned i = 0; i < PREFIX_FILTER_SEGMENTS; i++) {
		padding_secret[0]++;
		filter.words[i] = own.words[i] | ((uint32_t)hash_keyed(key, padding_secret).low & ~own.masks[i]);
	}
	return filter;
}

bool prefix_filter_matches(const struct prefix_filter *filter, const struct prefix_probe *probe)
{
	for (unsigned i = 0; filter->present && i < PREFIX_FILTER_SEGMENTS; i++)
		if ((filter->words[i] & probe->masks[i]) != probe->words[i])
			return false;
	return true;
}

void prefix_filter_codec(struct codec codec, struct prefix_filter *filter)
{
	CODEC_SET(codec, filter->present, true);
	assert(filter->present);
	for (unsigned i = 0; i < PREFIX_FILTER_SEGMENTS; i++)
		codec_u32(codec, &filter->words[i]);
}
CODEC_ENCODER(prefix_filter_encode, prefix_filter_codec, struct prefix_filter)
