/* A mutex with a condition variable whose timeouts ignore changes of the wall clock. */
#ifndef DOMICILE_BASE_MONITOR_H
#define DOMICILE_BASE_MONITOR_H

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <time.h>

struct monitor {
	pthread_mutex_t lock;
	pthread_cond_t changed;
};

void monitor_init(struct monitor *monitor);
void monitor_destroy(struct monitor *monitor);
struct timespec monitor_deadline(uint32_t timeout_ms);
/* Needs the lock. False once the deadline has passed; NULL means none. */
bool monitor_wait(struct monitor *monitor, const struct timespec *deadline);

#endif
