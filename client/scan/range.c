/* See client/scan/range.h.
 *
 * LS1: a bound or cursor sends a subject's name only to its home. */
#include "client/scan/range.h"

#include "client/scan/listing.h"

static bool is_reverse(const struct dom_call *call)
{
	return (listing_of(call)->flags & LISTING_REVERSE) != 0;
}

int scan_compare(const struct dom_call *call, struct bytes a, struct bytes b)
{
	return is_reverse(call) ? bytes_compare(b, a) : bytes_compare(a, b);
}

/* Whether a key that is not empty comes after all keys with the prefix. */
static bool is_past_prefix(const struct dom_call *call, struct bytes key)
{
	return key.size > 0 && !bytes_starts_with(key, call->key) && scan_compare(call, key, call->key) > 0;
}

uint32_t scan_share_of(uint64_t rows, uint64_t some, uint64_t all)
{
	const uint32_t most = rows < SCAN_ROWS_MAX ? (uint32_t)rows : SCAN_ROWS_MAX;
	const uint64_t mean = (rows * some + all - 1) / all;
	uint64_t margin = 2;
	while (margin < most && (margin + 1) * (margin + 1) <= 4 * mean)
		margin++;
	return mean + margin < most ? (uint32_t)(mean + margin) : most;
}

static bool is_past_bound(const struct dom_call *call, struct bytes key)
{
	const struct bytes bound = call->parts->bound;

	return bound.size > 0 && (bytes_compare(key, bound) < 0) == is_reverse(call);
}

enum scan_place scan_place_of(const struct dom_call *call, struct bytes key)
{
	const struct listing *listing = listing_of(call);
	const bool reverse = is_reverse(call);
	const bool below = bytes_compare(key, listing->start) < 0;
	const bool above = listing->end.size > 0 && bytes_compare(key, listing->end) >= 0;

	if (is_past_bound(call, key) || (reverse ? below : above) || is_past_prefix(call, key) ||
		is_past_prefix(call, call->after) || is_past_prefix(call, reverse ? listing->end : listing->start))
		return SCAN_PAST;
	if (below || above || !bytes_starts_with(key, call->key) ||
		(call->after.size > 0 && scan_compare(call, key, call->after) <= 0))
		return SCAN_EARLY;
	return SCAN_WANTED;
}

/* A bound outside the prefix may name a subject with another home, and excludes all keys or none. */
static struct bytes within_prefix(const struct dom_call *call, struct bytes bound)
{
	return bytes_starts_with(bound, call->key) ? bound : bytes_of(NULL, 0);
}

void scan_set_bounds(const struct dom_call *call, const struct part *part, struct operation_spec *spec)
{
	const struct listing *listing = listing_of(call);
	const bool own = part->in_home && part->cursor.size > 0;
	const struct bytes position = part->cursor.size > 0 ? part->cursor : within_prefix(call, call->after);

	spec->scans_index = listing->of_index;
	spec->after = within_prefix(call, listing->start);
	spec->listing =
		(struct request_listing){ .before = within_prefix(call, listing->end), .flags = listing->flags };
	const bool bounded = call->parts->bound.size > 0 && part->policy == call->parts->bound_policy;
	if (bounded && is_reverse(call)) {
		spec->after = call->parts->bound;
		spec->after_is_own = part->in_home;
	} else if (bounded) {
		spec->listing.before = call->parts->bound;
		spec->before_is_own = part->in_home;
	}
	bool inclusive = spec->after.size > 0 && spec->after.size <= KEY_SIZE_MAX;
	if (spec->after.size > KEY_SIZE_MAX) /* No key lies between so long a start and its beginning. */
		spec->after.size = KEY_SIZE_MAX;
	if (position.size > 0 && is_reverse(call)) {
		spec->listing.before = position;
		spec->before_is_own = own;
	} else if (position.size > 0) {
		spec->after = position;
		spec->after_is_own = own;
		inclusive = false;
	}
	if (!map_feature(router_map(call->client->router), FEATURE_LISTING)) {
		spec->listing = (struct request_listing){ 0 };
		spec->after.size -= inclusive; /* A key's beginning precedes it. */
	} else if (inclusive) {
		spec->listing.flags |= LISTING_INCLUSIVE;
	}
}
