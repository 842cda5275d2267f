/* The handlers flush the log queue for a bounded time; the signal then ends the process as usual. */
#include "server/daemon/process/crash.h"

#include <signal.h>
#include <stddef.h>

#include "server/daemon/thread/log_queue.h"

static void on_fatal_signal(int number)
{
	log_queue_flush();
	(void)raise(number); /* SA_RESETHAND has restored the default action. */
}

void crash_handlers_install(void)
{
	static const int signals[] = { SIGABRT, SIGSEGV, SIGBUS, SIGFPE, SIGILL };
	const struct sigaction action = { .sa_handler = on_fatal_signal, .sa_flags = (int)SA_RESETHAND };

	for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++) {
		struct sigaction current;
		/* A sanitizer's handler stays in place. */
		if (sigaction(signals[i], NULL, &current) == 0 && current.sa_handler == SIG_DFL)
			sigaction(signals[i], &action, NULL);
	}
}
