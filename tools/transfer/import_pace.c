/* See tools/transfer/import_pace.h. */
#include "tools/transfer/import_pace.h"

#include "base/clock.h"
#include "base/time_units.h"

enum {
	WINDOW_MIN = 32 << 10,
	WINDOW_FIRST = 512 << 10, /* 2 s at 2 Mbit/s. */
	TIMEOUT_SHARE = 10,	  /* A request may queue for this part of its timeout, */
	TARGET_MS_MAX = 1000,	  /* up to this long. */
};

void import_pace_init(struct import_pace *pace, uint32_t timeout_ms, uint64_t bytes_max)
{
	const uint64_t target_ns = timeout_ms * MS_NS / TIMEOUT_SHARE;

	*pace = (struct import_pace){ 0 };
	flow_window_init(&pace->window,
		(struct flow_limits){ .min = WINDOW_MIN,
			.initial = WINDOW_FIRST,
			.max = bytes_max,
			.target_ns = target_ns < TARGET_MS_MAX * MS_NS ? target_ns : TARGET_MS_MAX * MS_NS });
}

void import_pace_waits(struct import_pace *pace, uint64_t newest, uint64_t bytes)
{
	if (pace->probe_ns != 0)
		return;
	pace->probe_ns = clock_boot_ns();
	pace->probe_number = newest;
	pace->probe_bytes = bytes;
}

void import_pace_finished(struct import_pace *pace, uint64_t number, bool succeeded)
{
	const uint64_t now_ns = clock_boot_ns();

	if (succeeded)
		pace->completed_ns = now_ns;
	if (pace->probe_ns == 0 || number < pace->probe_number)
		return;
	flow_window_sample(&pace->window,
		(struct flow_sample){ .in_flight = pace->probe_bytes, .delay_ns = now_ns - pace->probe_ns }, now_ns);
	pace->probe_ns = 0;
}

bool import_pace_was_crowded_out(const struct import_pace *pace, enum dom_status status, uint64_t sent_ns)
{
	return (status == DOM_BUSY || status == DOM_TIMED_OUT) && pace->completed_ns > sent_ns;
}
