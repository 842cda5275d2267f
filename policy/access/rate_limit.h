/* Token buckets that limit each principal's request rate on one node. A bucket is stored as the time at which it will
 * be full again (the generic cell rate algorithm), so it needs no timer. Pure; one thread. */
#ifndef DOMICILE_POLICY_ACCESS_RATE_LIMIT_H
#define DOMICILE_POLICY_ACCESS_RATE_LIMIT_H

#include "base/hash_slots.h"
#include "base/text.h"

enum { RATE_LIMIT_MAX = 10000000, RATE_LIMIT_BUCKETS = 1 << 14, RATE_LIMIT_DEBT_MAX_S = 10 };

struct rate_limit {
	uint32_t rate;	/* Requests per second, at most RATE_LIMIT_MAX. 0: unlimited. */
	uint32_t burst; /* Requests that an idle principal may send at once. 0: as many as `rate`. */
};

enum rate_port { RATE_PORT_NATIVE, RATE_PORT_REDIS, RATE_PORT_HTTP, RATE_PORTS };

struct rate_request {
	const char *principal;
	enum rate_port port;
	uint32_t cost; /* Tokens. */
	bool admitted; /* It is further work of an admitted request, which is charged but never refused. */
};

struct rate_bucket {
	struct hash_slot slot;
	struct rate_limit limit; /* The limit that `full_ns` refers to. A new limit starts with a full bucket. */
	uint64_t full_ns;
};

/* Beyond RATE_LIMIT_BUCKETS limited principals, an idle one loses its bucket and later starts with a full one. */
struct rate_limiter {
	struct hash_slots buckets;
	uint64_t memory[HASH_SLOTS_SIZE(RATE_LIMIT_BUCKETS, sizeof(struct rate_bucket)) / sizeof(uint64_t)];
};

void rate_limiter_init(struct rate_limiter *limiter);
/* Returns 0 and takes `cost` tokens if the bucket has at least one. Otherwise it takes none, and returns the
 * nanoseconds until there is one. The bucket can go into debt by RATE_LIMIT_DEBT_MAX_S, so that a request that costs
 * more than the burst is served, and delays the following ones. */
uint64_t rate_limiter_admit(struct rate_limiter *limiter, struct hash128 principal, struct rate_limit limit,
	uint32_t cost, uint64_t now_ns);
/* Takes tokens even from an empty bucket, for further work of an admitted request. */
void rate_limiter_charge(struct rate_limiter *limiter, struct hash128 principal, struct rate_limit limit, uint32_t cost,
	uint64_t now_ns);
/* The refusal that all ports give. */
void rate_describe_refusal(const char *principal, uint64_t wait_ns, struct text *text);

#endif
