/* See monitor.h. */
#include "base/monitor.h"

#include "base/time_units.h"

void monitor_init(struct monitor *monitor)
{
	pthread_condattr_t attributes;

	pthread_mutex_init(&monitor->lock, NULL);
	pthread_condattr_init(&attributes);
	pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
	pthread_cond_init(&monitor->changed, &attributes);
	pthread_condattr_destroy(&attributes);
}

void monitor_destroy(struct monitor *monitor)
{
	pthread_mutex_destroy(&monitor->lock);
	pthread_cond_destroy(&monitor->changed);
}

struct timespec monitor_deadline(uint32_t timeout_ms)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	const uint64_t ns = (uint64_t)now.tv_nsec + timeout_ms * MS_NS;
	return (struct timespec){ .tv_sec = now.tv_sec + (time_t)(ns / SECOND_NS), .tv_nsec = (long)(ns % SECOND_NS) };
}

bool monitor_wait(struct monitor *monitor, const struct timespec *deadline)
{
	if (deadline)
		return pthread_cond_timedwait(&monitor->changed, &monitor->lock, deadline) == 0;
	return pthread_cond_wait(&monitor->changed, &monitor->lock) == 0;
}
