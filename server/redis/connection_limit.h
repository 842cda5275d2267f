/* Changes the Redis port's connection limit while it runs. Event loop only. */
#ifndef DOMICILE_SERVER_REDIS_CONNECTION_LIMIT_H
#define DOMICILE_SERVER_REDIS_CONNECTION_LIMIT_H

#include "wire/listening.h"

struct redis;

/* Sets the limit and closes the idlest connections above it. */
struct port_usage redis_limit_connections(struct redis *redis, uint32_t limit);

#endif
