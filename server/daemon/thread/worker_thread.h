/* Starts a thread with all signals blocked, so that only the event loop's thread receives them. */
#ifndef DOMICILE_SERVER_DAEMON_WORKER_THREAD_H
#define DOMICILE_SERVER_DAEMON_WORKER_THREAD_H

#include <pthread.h>
#include <signal.h>
#include <stdbool.h>

static inline bool worker_thread_start(pthread_t *thread, void *(*run)(void *), void *arg)
{
	sigset_t all, previous;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &previous);
	bool started = pthread_create(thread, NULL, run, arg) == 0;
	pthread_sigmask(SIG_SETMASK, &previous, NULL);
	return started;
}

#endif
