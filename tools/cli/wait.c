/* See tools/cli/wait.h. */
#include "tools/cli/wait.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/time_units.h"
#include "tools/cli/output.h"

enum {
	ANNOUNCE_AFTER_MS = 1000, /* Most waits are shorter, and a line would only flicker. */
	REDRAW_MS = 250,
	LOG_LINE_MS = 5000,
	WHAT_SIZE = 58, /* The line then fits 80 columns. One that wraps could not be redrawn. */
	LINE_SIZE = 256,
};

struct wait wait_begin(const struct invocation *invocation, uint64_t timeout_ms, uint32_t period_ms)
{
	const uint64_t now_ns = clock_boot_ns();

	return (struct wait){ .quiet = invocation == NULL || invocation->quiet,
		.period_ms = period_ms,
		.timeout_ms = timeout_ms,
		.began_ns = now_ns,
		.shown_ns = now_ns };
}

struct wait wait_begin_counted(const struct invocation *invocation, uint32_t pauses_max, uint32_t period_ms)
{
	struct wait wait = wait_begin(invocation, WAIT_FOREVER, period_ms);

	wait.pauses_max = pauses_max;
	return wait;
}

uint64_t wait_timeout_ms(const struct invocation *invocation, uint64_t default_ms)
{
	return flag_given(invocation, "timeout") ? invocation->timeout_ms : default_ms;
}

uint64_t wait_elapsed_ms(const struct wait *wait)
{
	return (clock_boot_ns() - wait->began_ns) / MS_NS;
}

bool wait_expired(const struct wait *wait)
{
	return wait_elapsed_ms(wait) >= wait->timeout_ms || (wait->pauses_max != 0 && wait->pauses >= wait->pauses_max);
}

bool wait_pause(struct wait *wait)
{
	if (wait_expired(wait))
		return false;
	wait->pauses++;
	usleep(wait->period_ms * 1000);
	return true;
}

bool wait_progress_due(const struct wait *wait)
{
	return !wait->quiet &&
	       clock_boot_ns() - wait->shown_ns >= (on_terminal(stderr) ? REDRAW_MS : LOG_LINE_MS) * MS_NS;
}

void wait_progress(struct wait *wait, const char *format, ...)
{
	char line[LINE_SIZE];
	va_list arguments;

	va_start(arguments, format);
	vsnprintf(line, sizeof(line), format, arguments);
	va_end(arguments);
	wait->shown_ns = clock_boot_ns();
	wait->drawn = on_terminal(stderr);
	if (wait->drawn)
		status_line_show(line);
	else
		fprintf(stderr, "%s\n", line);
}

bool wait_for(struct wait *wait, const char *what, ...)
{
	const uint64_t waited_ms = wait_elapsed_ms(wait);

	if (waited_ms >= ANNOUNCE_AFTER_MS && on_terminal(stderr) && wait_progress_due(wait)) {
		char text[WHAT_SIZE];
		va_list arguments;

		va_start(arguments, what);
		vsnprintf(text, sizeof(text), what, arguments);
		va_end(arguments);
		wait_progress(wait, "waiting for %s (%" PRIu64 " s)", text, waited_ms / 1000);
	}
	return wait_pause(wait);
}

void wait_end(struct wait *wait)
{
	if (wait->drawn)
		status_line_erase();
	wait->drawn = false;
}
