/* Who a Redis connection is. Connections of one user from one host share a reference-counted login, which commands in
 * progress also hold. A user is looked up first in the cluster's access table, then in the node's `redis.users`. */
#ifndef DOMICILE_SERVER_REDIS_LOGIN_H
#define DOMICILE_SERVER_REDIS_LOGIN_H

#include "base/list.h"
#include "server/redis/redis.h"

#define REDIS_PRINCIPAL_KIND "redis:"

struct caller;
struct command;

struct login {
	struct redis_user user; /* First, so that login_of() is a cast. */
	struct dom_actor actor;
	struct list link; /* In redis->logins. */
	uint32_t references;
	bool in_cluster;	      /* The user is from the access table. */
	bool revoked;		      /* Its secret or settings have changed; no connection may use it. */
	struct credential credential; /* That was matched, if `in_cluster`. */
};

/* Every `user` of a caller, request or line is part of a login. */
static inline struct login *login_of(const struct redis_user *user)
{
	return (struct login *)user;
}

static inline const struct dom_actor *actor_of(const struct redis_user *user)
{
	return &login_of(user)->actor;
}

/* Makes `*holder` refer to `user`, and releases what it referred to. Either may be NULL. */
void login_assign(const struct redis_user **holder, const struct redis_user *user);
/* Whether a connection is the user `default` until it authenticates. */
bool login_is_optional(const struct redis *redis);
void login_reset(struct caller *caller); /* To the state of a new connection. */
/* OK, DENIED or NO_MEMORY; BUSY if the password has not been hashed yet. */
enum status login_attempt(struct caller *caller, struct bytes name, struct bytes password) MUST;
/* True if this AUTH or HELLO must wait for a password hash. The connection is then paused until it is ready. */
bool login_must_wait(
	struct caller *caller, const struct command *command, const struct bytes *arguments, uint32_t count);
/* Whether one call to the store, or one cached value, may serve both users on this key. */
bool logins_share_calls(
	const struct redis *redis, const struct redis_user *a, const struct redis_user *b, struct bytes key);

#endif
