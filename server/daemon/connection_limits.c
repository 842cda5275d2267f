/* Storage gets its worst case whenever the limit allows. Small replicas need a fraction of that, so under a low limit
 * the ports still get a quarter of what small replicas leave, instead of nothing. Table files are
 * then limited to the rest. */
#include "server/daemon/connection_limits.h"

enum {
	/* Standard streams, listening sockets, the event loop, the ledger, trace export and temporary files. */
	PROCESS_DESCRIPTORS = 48,
	SMALL_REPLICA_DESCRIPTORS = 12, /* RocksDB keeps 7 open, plus its table files. */
	LARGE_REPLICA_DESCRIPTORS = 80, /* A full table cache (64), plus a flush, a compaction and a snapshot. */
	SPARE_REPLICAS = 2,		/* Covers replicas created before the limits are next derived. */
	INBOUND_PER_PEER = 3,		/* Replication, the peer's embedded client and one reconnect. */
	OUTBOUND_PER_PEER = 5,		/* Replication, our embedded client, and DNS lookups or the links' timers. */
	SHARE_MIN = 4,
	PORT_DESCRIPTORS_MIN = 8 * SHARE_MIN,
	ADMINS_MAX = 64,
	CLIENTS_MAX = 16384,
	CLIENTS_KEPT = 1024,   /* The HTTP port takes nothing from a share of native clients that is this small. */
	HTTP_FIRST_MAX = 256,  /* What the HTTP port gets before the other ports have their shares. */
	FRONT_END_MAX = 10000, /* For the HTTP port, and again for the Redis port. */
};

/* Descriptors left for the ports if every replica uses `per_replica`. */
static uint64_t remaining(const struct descriptor_demand *demand, uint64_t per_replica)
{
	uint64_t reserved = PROCESS_DESCRIPTORS + demand->reserved + demand->journal_segments +
			    demand->peers * (INBOUND_PER_PEER + OUTBOUND_PER_PEER) +
			    (demand->replicas + SPARE_REPLICAS) * per_replica;

	return demand->limit > reserved ? demand->limit - reserved : 0;
}

static uint64_t larger(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

static uint64_t excess(uint64_t a, uint64_t b)
{
	return a - smaller(a, b);
}

static uint32_t share(uint64_t wanted, uint32_t max)
{
	return wanted > max ? max : (uint32_t)larger(wanted, SHARE_MIN);
}

/* Before the HTTP port takes more than its first share. `for_clients` is what that leaves for native clients. */
static struct connection_limits first_shares(const struct descriptor_demand *demand, uint64_t *for_clients)
{
	uint64_t if_small = remaining(demand, SMALL_REPLICA_DESCRIPTORS);
	uint64_t if_large = remaining(demand, LARGE_REPLICA_DESCRIPTORS);
	uint64_t available = larger(larger(if_large, if_small / 4), PORT_DESCRIPTORS_MIN);
	uint32_t admins = share(available / 16, ADMINS_MAX);
	struct connection_limits limits = {
		.privileged = admins + (uint32_t)demand->peers * INBOUND_PER_PEER,
		.handshakes = share(available / 8, HANDSHAKES_MAX),
		.http = demand->http ? share(available / 8, HTTP_FIRST_MAX) : 0,
		.table_files = if_small > available ? if_small - available : 0,
		.starved = if_small < PORT_DESCRIPTORS_MIN,
	};

	available -= admins + limits.handshakes + limits.http;
	limits.redis = demand->redis ? share(available / 2, FRONT_END_MAX) : 0;
	*for_clients = available - limits.redis;
	limits.clients = share(*for_clients, CLIENTS_MAX);
	return limits;
}

struct connection_limits connection_limits_ceilings(const struct descriptor_demand *demand)
{
	uint64_t for_clients;

	return first_shares(demand, &for_clients);
}

struct connection_limits connection_limits_derive(const struct descriptor_demand *demand)
{
	uint64_t available;
	struct connection_limits limits = first_shares(demand, &available);

	if (demand->http && available > CLIENTS_KEPT) {
		const uint64_t both = available + limits.http;

		limits.http = share(both - larger(available / 2, CLIENTS_KEPT), FRONT_END_MAX);
		limits.clients = share(both - limits.http, CLIENTS_MAX);
	}
	return limits;
}

/* Moves up to `wanted` descriptors out of `lender`, and returns how many. */
static uint32_t borrow(uint64_t *lender, uint64_t wanted)
{
	const uint64_t lent = smaller(*lender, wanted);

	*lender -= lent;
	return (uint32_t)lent;
}

void connection_limits_lend(struct connection_limits *limits, uint64_t *pool, const struct connection_limits *ceilings,
	uint32_t clients_open, uint32_t redis_open)
{
	const uint64_t for_redis = smaller(redis_open, excess(ceilings->redis, limits->redis));
	const uint64_t for_clients = smaller(clients_open, excess(ceilings->clients, limits->clients));
	uint64_t http_spare = excess(limits->http, ceilings->http);

	limits->redis += borrow(pool, for_redis);
	const uint32_t from_pool = borrow(pool, for_clients), from_http = borrow(&http_spare, for_clients - from_pool);

	limits->clients += from_pool + from_http;
	limits->http -= from_http;
}

uint64_t connection_limits_replicas_max(const struct descriptor_demand *demand)
{
	const uint64_t available = larger(remaining(demand, 0), PORT_DESCRIPTORS_MIN) - PORT_DESCRIPTORS_MIN;

	return larger(available / SMALL_REPLICA_DESCRIPTORS, SPARE_REPLICAS + 1) - SPARE_REPLICAS;
}
