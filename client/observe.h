/* What a handle reports about itself: log lines for the caller's hook, and statistics. */
#ifndef DOMICILE_CLIENT_OBSERVE_H
#define DOMICILE_CLIENT_OBSERVE_H

#include <stdatomic.h>

#include "client/domicile.h"

enum client_stat {
	CLIENT_STAT_CALLS_STARTED,
	CLIENT_STAT_CALLS_FAILED,
	CLIENT_STAT_UNKNOWN_OUTCOMES,
	CLIENT_STAT_RESIDENCY_REFUSALS,
	CLIENT_STAT_REQUESTS_SENT,
	CLIENT_STAT_CONNECTIONS_OPENED,
	CLIENT_STAT_CONNECTIONS_LOST,
	CLIENT_STAT_MAP_EPOCH,
	CLIENT_STAT_CERTIFICATE_RENEWALS,
	CLIENT_STAT_CERTIFICATE_EXPIRES_MS,
	CLIENT_STATS,
};

/* Only the loop's thread writes, so counting needs no atomic addition. Any thread may read. */
struct observer {
	dom_log_fn *log; /* May be NULL. */
	void *log_arg;
	_Atomic uint64_t stats[CLIENT_STATS];
};

/* The line must contain no key or value. */
void observer_log(const struct observer *observer, enum dom_log_level level, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
void observer_set(struct observer *observer, enum client_stat stat, uint64_t value);
void observer_count(struct observer *observer, enum client_stat stat);

#endif
