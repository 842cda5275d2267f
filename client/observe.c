/* See observe.h. */
#include "client/observe.h"

#include <stdarg.h>
#include <stdio.h>

#include "client/client_internal.h"

static const char *const stat_names[CLIENT_STATS] = {
	[CLIENT_STAT_CALLS_STARTED] = "calls_started",
	[CLIENT_STAT_CALLS_FAILED] = "calls_failed",
	[CLIENT_STAT_UNKNOWN_OUTCOMES] = "unknown_outcomes",
	[CLIENT_STAT_RESIDENCY_REFUSALS] = "residency_refusals",
	[CLIENT_STAT_REQUESTS_SENT] = "requests_sent",
	[CLIENT_STAT_CONNECTIONS_OPENED] = "connections_opened",
	[CLIENT_STAT_CONNECTIONS_LOST] = "connections_lost",
	[CLIENT_STAT_MAP_EPOCH] = "map_epoch",
	[CLIENT_STAT_CERTIFICATE_RENEWALS] = "certificate_renewals",
	[CLIENT_STAT_CERTIFICATE_EXPIRES_MS] = "certificate_expires_ms",
};

void observer_log(const struct observer *observer, enum dom_log_level level, const char *format, ...)
{
	char line[MESSAGE_SIZE];
	va_list arguments;

	if (!observer->log)
		return;
	va_start(arguments, format);
	vsnprintf(line, sizeof(line), format, arguments);
	va_end(arguments);
	observer->log(observer->log_arg, level, line);
}

void observer_set(struct observer *observer, enum client_stat stat, uint64_t value)
{
	atomic_store_explicit(&observer->stats[stat], value, memory_order_relaxed);
}

void observer_count(struct observer *observer, enum client_stat stat)
{
	observer_set(observer, stat, atomic_load_explicit(&observer->stats[stat], memory_order_relaxed) + 1);
}

size_t dom_client_stats(const dom_client *client, dom_stat *stats, size_t capacity)
{
	if (capacity > 0)
		stats[0] = (dom_stat){ "calls_in_flight", client->in_flight };
	for (size_t i = 0; i < CLIENT_STATS && i + 1 < capacity; i++)
		stats[i + 1] = (dom_stat){ stat_names[i], client->observer.stats[i] };
	return CLIENT_STATS + 1;
}
