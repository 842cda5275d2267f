/* See server/daemon/front/front_services.h. */
#include "server/daemon/front/front_services.h"

#include "base/clock.h"
#include "server/daemon/front/password_checker.h"
#include "server/daemon/server_internal.h"
#include "server/daemon/front/web.h"
#include "server/node/access/front.h"
#include "server/node/access/rate.h"
#include "server/redis/redis.h"

static const struct access_table *table(void *arg)
{
	const struct server *server = arg;

	return node_front_table(server->node);
}

static void on_hashed(void *arg)
{
	struct server *server = arg;

	redis_resume_logins(server->redis);
	web_resume_logins(server->web);
}

static enum status check_secret(void *arg, const struct password_hash *hash, struct bytes secret)
{
	struct server *server = arg;

	if (server->passwords == NULL)
		server->passwords = password_checker_new(server->base, on_hashed, server);
	return server->passwords != NULL ? password_check(server->passwords, hash, secret) : STATUS_NO_MEMORY;
}

static uint64_t admit(void *arg, const struct rate_request *request)
{
	struct server *server = arg;
	const struct rate_limit limit = node_rate_limit(server_node(server), request->principal);

	return limit.rate != 0 ? node_rate_admit(server_node(server), request, limit, clock_boot_ns()) : 0;
}

static void refused(void *arg, const struct front_refusal *refusal)
{
	struct server *server = arg;

	if (refusal->missing != 0)
		node_front_refused(server_node(server), refusal->actor->principal, refusal->missing);
	if (refusal->missing != ACCESS_NEEDS_ROLE)
		node_log_refusal(server_node(server), refusal->actor, refusal->key, refusal->prefix, refusal->write,
			refusal->missing != 0 ? STATUS_ACCESS_DENIED : STATUS_RESIDENCY_REFUSED);
	server_after(server);
}

static bool is_logged(void *arg, struct bytes key)
{
	const struct server *server = arg;

	return node_front_is_logged(server->node, key);
}

struct front_access front_services(struct server *server)
{
	return (struct front_access){ .arg = server,
		.table = table,
		.check_secret = check_secret,
		.admit = admit,
		.is_logged = is_logged,
		.refused = refused };
}
