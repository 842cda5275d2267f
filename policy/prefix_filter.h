/* A summary of an exactly bound key that tells which prefixes the key cannot have, so that scans and watches of those
 * prefixes can leave out its policy. It has false positives but no false negatives.
 *
 * A segment ends with '/' or ':'. The filter has one word for each of the key's first segments, with 24 bits of the
 * keyed hash of the key up to the segment's end, and 2 bits of the hash up to each of the segment's first 4 bytes.
 * Hashing every prefix in full would let a reader of the map recover the key byte by byte. Bits that the key does not
 * determine are pseudorandom, which hides its length. Filters are stored in the map, so this layout is fixed. Pure. */
#ifndef DOMICILE_POLICY_PREFIX_FILTER_H
#define DOMICILE_POLICY_PREFIX_FILTER_H

#include "base/codec.h"
#include "base/feature.h"
#include "base/hash.h"

enum { PREFIX_FILTER_SEGMENTS = 4 };

struct prefix_filter {
	bool present; /* False for bindings made by a level 1 client or cluster. Such a filter matches every prefix. */
	uint32_t words[PREFIX_FILTER_SEGMENTS];
};

/* The bits that the filters of all keys with some prefix have in common. */
struct prefix_probe {
	uint32_t words[PREFIX_FILTER_SEGMENTS], masks[PREFIX_FILTER_SEGMENTS];
};

struct prefix_filter prefix_filter_of(struct bytes key, const uint8_t secret[HASH_SECRET_SIZE]);
struct prefix_probe prefix_probe_of(struct bytes prefix, const uint8_t secret[HASH_SECRET_SIZE]);
/* Returns false only if the filter's key does not start with the probe's prefix. */
bool prefix_filter_matches(const struct prefix_filter *filter, const struct prefix_probe *probe);

void prefix_filter_encode(const struct prefix_filter *filter, struct packer *packer); /* It must be present. */
void prefix_filter_codec(struct codec codec, struct prefix_filter *filter);

#endif
