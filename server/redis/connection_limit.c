/* caller_accept() enforces the limit for new connections; this file handles those already open. */
#include "server/redis/connection_limit.h"

#include "server/redis/redis_internal.h"

enum { SHED_MAX = 256 }; /* Connections closed in one call; each takes a scan of all. */

static struct caller *idlest_caller(struct redis *redis)
{
	struct caller *idlest = NULL;

	LIST_EACH_SAFE(link, &redis->callers)
	{
		struct caller *caller = LIST_ENTRY(link, struct caller, of_redis);
		if (!idlest || caller_activity(caller).active_ns < caller_activity(idlest).active_ns)
			idlest = caller;
	}
	return idlest;
}

struct port_usage redis_limit_connections(struct redis *redis, uint32_t limit)
{
	redis->connections_max = limit;
	for (unsigned i = 0; i < SHED_MAX && redis->caller_count > limit; i++) {
		caller_free(idlest_caller(redis));
		redis->rejected++;
	}
	return (struct port_usage){ redis->caller_count, limit, redis->rejected };
}
