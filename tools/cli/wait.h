/* The one way in which domctl waits: it polls until a deadline, and says on stderr what it waits for.
 *
 *	struct wait wait = wait_begin(invocation, wait_timeout_ms(invocation, 60000), 100);
 *
 *	while (!is_ready(session) && wait_for(&wait, "node %s to start", name))
 *		session_refresh(session);
 *	wait_end(&wait);
 *
 * The caller reports a timeout, since only it knows the code and the advice. Each wait belongs to one thread. */
#ifndef DOMICILE_TOOLS_CLI_WAIT_H
#define DOMICILE_TOOLS_CLI_WAIT_H

#include "tools/cli/command.h"

#define WAIT_FOREVER UINT64_MAX

struct wait {
	bool quiet;	     /* It prints nothing. */
	bool drawn;	     /* It has put a line on the terminal, which wait_end() erases. */
	uint32_t period_ms;  /* Length of a pause. The caller may change it, for example to back off. */
	uint32_t pauses;     /* So far. */
	uint32_t pauses_max; /* If not 0, the wait also expires after so many. */
	uint64_t timeout_ms; /* Counted from `began_ns`; may be WAIT_FOREVER. */
	uint64_t began_ns;
	uint64_t shown_ns; /* When it last showed a line; `began_ns` before that. */
};

/* With --quiet or a NULL invocation, the wait prints nothing. */
struct wait wait_begin(const struct invocation *invocation, uint64_t timeout_ms, uint32_t period_ms);
/* A wait that is limited by the number of its pauses, however long the work between them takes. */
struct wait wait_begin_counted(const struct invocation *invocation, uint32_t pauses_max, uint32_t period_ms);
uint64_t wait_timeout_ms(const struct invocation *invocation, uint64_t default_ms); /* --timeout, if it was given. */
uint64_t wait_elapsed_ms(const struct wait *wait);
bool wait_expired(const struct wait *wait);

/* Returns false at once if the wait has expired, and otherwise pauses for one period. After the first second, a
 * terminal shows "waiting for WHAT (N s)". */
bool wait_for(struct wait *wait, const char *what, ...) __attribute__((format(printf, 2, 3)));
/* Erases the wait's line. Call it before printing anything but fail(). The wait may go on afterwards. */
void wait_end(struct wait *wait);

/* For a wait that has more to say. wait_pause() is wait_for() without the line. */
bool wait_pause(struct wait *wait);
/* Whether to call wait_progress() now: four times a second on a terminal, and otherwise every 5 s. */
bool wait_progress_due(const struct wait *wait);
/* Replaces the terminal's line, or else prints one. */
void wait_progress(struct wait *wait, const char *format, ...) __attribute__((format(printf, 2, 3)));

#endif
