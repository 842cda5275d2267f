/* See window.h. */
#include "server/daemon/restore/window.h"

#include <assert.h>

enum {
	BATCH_MIN = 32 << 10,
	BATCH_MAX = 128 << 10,
	BATCHES_PER_SECOND = 256, /* Under a rate limit. Each batch occupies every replica's event loop. */
	WINDOW_MIN_BATCHES = 4,	  /* Enough to keep the event loops and journals busy at the same time. */
	WINDOW_MAX = 16 << 20,
	QUEUE_DELAY_NS = 5000000, /* A write may always take this much longer than the fastest. */
	SHARED_NS = 500000000,	  /* A report of other traffic counts this long, since only some nodes may have any. */
	BURST_ROWS = 128,
	PAUSE_BURSTS = 2, /* Followers apply a burst after its reply, which takes part of the pause. */
	PAUSE_MAX_NS = 40000000,
};

static uint64_t clamp(uint64_t value, uint64_t low, uint64_t high)
{
	if (value < low)
		return low;
	return value > high ? high : value;
}

struct restore_window restore_window_new(uint64_t rate)
{
	const size_t batch_bytes = rate == 0 ? BATCH_MAX : clamp(rate / BATCHES_PER_SECOND, BATCH_MIN, BATCH_MAX);

	return (struct restore_window){
		.batch_bytes = batch_bytes, .bytes = WINDOW_MIN_BATCHES * batch_bytes, .fastest_ns = UINT32_MAX
	};
}

void restore_window_sample(struct restore_window *window, size_t batch_bytes, uint64_t took_ns)
{
	const size_t step = batch_bytes / 2;

	if (took_ns < window->fastest_ns)
		window->fastest_ns = took_ns;
	if (took_ns < window->fastest_ns + window->fastest_ns / 2 + QUEUE_DELAY_NS || took_ns < 2 * window->fastest_ns)
		window->bytes += step;
	else
		window->bytes -= step < window->bytes ? step : window->bytes;
	window->bytes = clamp(window->bytes, WINDOW_MIN_BATCHES * window->batch_bytes, WINDOW_MAX);
}

void restore_window_sent(struct restore_window *window, size_t bytes, size_t rows, uint64_t now_ns)
{
	const bool yields = window->shared_ns != 0 && now_ns < window->shared_ns + SHARED_NS;

	if (yields && window->burst_ns == 0 && (bytes >= window->batch_bytes / 2 || rows >= BURST_ROWS))
		window->burst_ns = now_ns;
}

bool restore_window_pauses(struct restore_window *window, uint64_t now_ns)
{
	assert(window->burst_ns != 0);
	if (window->resume_ns == 0)
		window->resume_ns = now_ns + clamp(PAUSE_BURSTS * (now_ns - window->burst_ns), 0, PAUSE_MAX_NS);
	if (now_ns < window->resume_ns)
		return true;
	window->burst_ns = window->resume_ns = 0;
	return false;
}
