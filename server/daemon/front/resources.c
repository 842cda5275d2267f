/* The descriptor limit is read on every update, so prlimit(1) takes effect without a restart. */
#include "server/daemon/front/resources.h"

#include <errno.h>
#include <event2/event.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "base/clock.h"
#include "server/daemon/connection_limits.h"
#include "server/daemon/listener.h"
#include "server/daemon/thread/log_queue.h"
#include "server/daemon/server_internal.h"
#include "server/daemon/front/web.h"
#include "server/metrics/metrics.h"
#include "server/node/counts.h"
#include "server/redis/connection_limit.h"
#include "storage/engine/descriptor_cache.h"
#include "storage/engine/engine.h"
#include "storage/engine/table_files.h"
#include "wire/congestion.h"

/* A condition outlasts its last event by this long, so that it does not flap. */
static const uint64_t CONDITION_HOLD_NS = 3000000000;

/* A node cannot start with fewer. RocksDB keeps 7 descriptors open for a replica, besides its table files. */
enum { REQUIRED_BASE = 64, REQUIRED_PER_REPLICA = 7 };
enum { RECOMMENDED_BASE = 1024, RECOMMENDED_PER_REPLICA = 128 };

enum port { PORT_NATIVE, PORT_HTTP, PORT_REDIS, PORT_COUNT };
static const char *const port_labels[PORT_COUNT] = { "clients", "http", "redis" };
static const char *const port_names[PORT_COUNT] = { "native", "HTTP", "Redis" };

struct counter_watch {
	uint64_t value;		  /* The counter at the last update. */
	uint64_t active_until_ns; /* Boot time of its last change, plus CONDITION_HOLD_NS. */
};

struct resources {
	struct server *server;
	struct event *timer;
	struct descriptor_demand demand;
	uint64_t replicas_max; /* The node creates no replica beyond this number. */
	struct port_usage ports[PORT_COUNT];
	struct counter_watch rejected[PORT_COUNT], dropped_lines;
	uint64_t dropped_lines_logged; /* Dropped lines that the log has already reported. */
};

static bool changed_recently(struct counter_watch *watch, uint64_t value)
{
	uint64_t now_ns = clock_boot_ns();

	if (value != watch->value)
		*watch = (struct counter_watch){ value, now_ns + CONDITION_HOLD_NS };
	return now_ns < watch->active_until_ns;
}

static uint64_t descriptor_limit(void)
{
	struct rlimit files;

	return getrlimit(RLIMIT_NOFILE, &files) == 0 ? files.rlim_cur : RLIM_INFINITY;
}

static uint64_t recommended_limit(uint64_t replicas)
{
	return RECOMMENDED_BASE + RECOMMENDED_PER_REPLICA * replicas;
}

bool resources_check_limit(const char *data, struct server_failure *failure)
{
	const uint64_t limit = descriptor_limit(), replicas = engine_count(data);
	const uint64_t required = REQUIRED_BASE + REQUIRED_PER_REPLICA * replicas;
	char problem[224];

	descriptor_cache_set_limit(table_files_pool(limit));
	if (limit >= required)
		return true;
	snprintf(problem, sizeof(problem),
		"the file descriptor limit is %" PRIu64 ", but a node with %" PRIu64 " replicas needs at least %" PRIu64
		"; raise it to %" PRIu64,
		limit, replicas, required, recommended_limit(replicas));
	return server_fail(failure, EXIT_FAILURE, "DOM-N008", problem, " with LimitNOFILE= or ulimit -n", "");
}

static struct descriptor_demand current_demand(struct server *server)
{
	struct storage_counts storage = node_storage_counts(server->node);
	uint32_t nodes = node_directory(server->node)->node_count;

	return (struct descriptor_demand){
		.limit = descriptor_limit(),
		.replicas = storage.replicas,
		.journal_segments = storage.journal_segments,
		.reserved = server->reactors ? (server->config.reactors + 1) * REACTOR_DESCRIPTORS : 0,
		.peers = nodes > 0 ? nodes - 1 : 0,
		.http = server->web != NULL,
		.redis = server->redis != NULL,
	};
}

static void report_connections(struct resources *resources, bool starved)
{
	const struct descriptor_demand *demand = &resources->demand;
	const uint64_t postponed = node_storage_counts(resources->server->node).postponed;
	const uint64_t replicas = demand->replicas + postponed;
	char detail[CONDITION_DETAIL_MAX] = "", consequence[64] = "";

	for (unsigned i = 0; i < PORT_COUNT; i++) {
		const struct port_usage *port = &resources->ports[i];
		bool full = port->limit > 0 && port->open >= port->limit;
		if (changed_recently(&resources->rejected[i], port->rejected) || full)
			snprintf(detail, sizeof(detail),
				"the %s port reached its limit of %u connections (file descriptor limit: %" PRIu64 ")",
				port_names[i], port->limit, demand->limit);
	}
	if (postponed > 0)
		snprintf(consequence, sizeof(consequence), ", so %" PRIu64 " replicas are not created", postponed);
	if (starved || postponed > 0)
		snprintf(detail, sizeof(detail),
			"the file descriptor limit of %" PRIu64 " is too low for %" PRIu64 " replicas and %" PRIu64
			" peers%s; raise it to %" PRIu64,
			demand->limit, replicas, demand->peers, consequence, recommended_limit(replicas));
	node_condition_set(
		server_node(resources->server), CONDITION_CONNECTION_LIMIT, detail[0] != '\0' ? detail : NULL);
}

static void report_log(struct resources *resources)
{
	uint64_t dropped = log_queue_dropped(), unreported = dropped - resources->dropped_lines_logged;
	char detail[CONDITION_DETAIL_MAX];

	if (changed_recently(&resources->dropped_lines, dropped) || log_queue_blocked()) {
		snprintf(detail, sizeof(detail), "stderr is not accepting output; %" PRIu64 " log lines dropped",
			unreported);
		node_condition_set(server_node(resources->server), CONDITION_LOG_BLOCKED, detail);
	} else if (unreported > 0) {
		log_warn("log lines were dropped while stderr was blocked", LOG_U("count", unreported));
		resources->dropped_lines_logged = dropped;
		node_condition_set(server_node(resources->server), CONDITION_LOG_BLOCKED, NULL);
	}
}

static void report_congestion(struct resources *resources)
{
	const int refusal = congestion_refusal(clock_boot_ns());
	const char *detail = refusal == ENOENT ? "the kernel's tcp_bbr module is not loaded"
					       : "the kernel does not allow the node to select BBR";

	node_condition_set(server_node(resources->server), CONDITION_BBR_UNAVAILABLE, refusal != 0 ? detail : NULL);
}

void resources_update(struct resources *resources)
{
	struct server *server = resources->server;

	resources->demand = current_demand(server);
	struct descriptor_demand outside_pool = resources->demand;
	uint64_t pool = table_files_pool(outside_pool.limit);
	outside_pool.limit -= pool;
	struct connection_limits limits = connection_limits_derive(&outside_pool);
	resources->replicas_max = connection_limits_replicas_max(&outside_pool);
	const struct connection_limits ceilings = connection_limits_ceilings(&resources->demand);
	connection_limits_lend(
		&limits, &pool, &ceilings, resources->ports[PORT_NATIVE].open, resources->ports[PORT_REDIS].open);
	descriptor_cache_set_limit(pool + limits.table_files);
	resources->ports[PORT_NATIVE] = listener_limit_connections(server->listener, &limits);
	if (server->web)
		resources->ports[PORT_HTTP] = web_limit_connections(server->web, limits.http);
	if (server->redis)
		resources->ports[PORT_REDIS] = redis_limit_connections(server->redis, limits.redis);
	report_connections(resources, limits.starved);
	report_log(resources);
	report_congestion(resources);
}

uint64_t resources_replicas_max(const struct resources *resources)
{
	return resources != NULL ? resources->replicas_max : 0;
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	(void)fd, (void)what;
	resources_update(arg);
}

struct resources *resources_new(struct server *server)
{
	static const struct timeval period = { .tv_sec = 1 };
	struct resources *resources = calloc(1, sizeof(*resources));

	if (!resources)
		return NULL;
	resources->server = server;
	resources->timer = event_new(server->base, -1, EV_PERSIST, on_timer, resources);
	if (!resources->timer || event_add(resources->timer, &period) != 0) {
		resources_free(resources);
		return NULL;
	}
	resources_update(resources);
	log_info("connection limits", LOG_U("file_descriptors", resources->demand.limit),
		LOG_U("clients", resources->ports[PORT_NATIVE].limit), LOG_U("http", resources->ports[PORT_HTTP].limit),
		LOG_U("redis", resources->ports[PORT_REDIS].limit));
	return resources;
}

void resources_metrics(const struct resources *resources, struct metrics *metrics)
{
	metrics_family(metrics, METRIC_CONNECTIONS);
	metrics_add(metrics, listener_load(resources->server->listener).connections, "class", "clients", NULL);
	metrics_add(metrics, web_connections(resources->server->web), "class", "http", NULL);
	metrics_add(metrics, resources->ports[PORT_REDIS].open, "class", "redis", NULL);
	metrics_family(metrics, METRIC_CONNECTIONS_LIMIT);
	for (unsigned i = 0; i < PORT_COUNT; i++)
		metrics_add(metrics, resources->ports[i].limit, "class", port_labels[i], NULL);
	metrics_family(metrics, METRIC_CONNECTIONS_REJECTED);
	for (unsigned i = 0; i < PORT_COUNT; i++)
		metrics_add(metrics, (double)resources->ports[i].rejected, "class", port_labels[i], NULL);
	metrics_family(metrics, METRIC_LOG_DROPPED);
	metrics_add(metrics, (double)log_queue_dropped(), NULL);
}

void resources_free(struct resources *resources)
{
	if (resources && resources->timer)
		event_free(resources->timer);
	free(resources);
}
