/* See policy/access/rate_limit.h. */
#include "policy/access/rate_limit.h"

#include <assert.h>

#include "base/time_units.h"

void rate_limiter_init(struct rate_limiter *limiter)
{
	hash_slots_init(&limiter->buckets, limiter->memory, RATE_LIMIT_BUCKETS, sizeof(struct rate_bucket));
}

/* The time in which the bucket gains one token, rounded up so that the rate is never exceeded. */
static uint64_t token_ns(struct rate_limit limit)
{
	return (SECOND_NS + limit.rate - 1) / limit.rate;
}

static uint64_t capacity_ns(struct rate_limit limit)
{
	return token_ns(limit) * (limit.burst != 0 ? limit.burst : limit.rate);
}

static struct rate_bucket *bucket_at(
	struct rate_limiter *limiter, struct hash128 principal, struct rate_limit limit, uint64_t now_ns)
{
	struct rate_bucket *bucket = hash_slots_take(&limiter->buckets, principal);

	assert(limit.rate > 0);
	if (bucket->full_ns < now_ns || bucket->limit.rate != limit.rate || bucket->limit.burst != limit.burst)
		bucket->full_ns = now_ns;
	bucket->limit = limit;
	return bucket;
}

static void take_tokens(struct rate_bucket *bucket, uint32_t cost, uint64_t now_ns)
{
	const uint64_t latest_ns = now_ns + capacity_ns(bucket->limit) + RATE_LIMIT_DEBT_MAX_S * SECOND_NS;

	bucket->full_ns += token_ns(bucket->limit) * cost;
	if (bucket->full_ns > latest_ns)
		bucket->full_ns = latest_ns;
}

uint64_t rate_limiter_admit(
	struct rate_limiter *limiter, struct hash128 principal, struct rate_limit limit, uint32_t cost, uint64_t now_ns)
{
	if (limit.rate == 0)
		return 0;
	struct rate_bucket *bucket = bucket_at(limiter, principal, limit, now_ns);
	const uint64_t needed_ns = bucket->full_ns - now_ns + token_ns(limit);
	if (needed_ns > capacity_ns(limit))
		return needed_ns - capacity_ns(limit);
	take_tokens(bucket, cost, now_ns);
	return 0;
}

void rate_limiter_charge(
	struct rate_limiter *limiter, struct hash128 principal, struct rate_limit limit, uint32_t cost, uint64_t now_ns)
{
	if (limit.rate != 0)
		take_tokens(bucket_at(limiter, principal, limit, now_ns), cost, now_ns);
}

void rate_describe_refusal(const char *principal, uint64_t wait_ns, struct text *text)
{
	text_add(text, principal);
	text_add(text, " has exceeded its rate limit on this node; retry in ");
	text_add_u64(text, (wait_ns + 999999) / 1000000);
	text_add(text, " ms");
}
