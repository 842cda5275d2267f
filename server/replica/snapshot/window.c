/* in_flight / rtt is the delivery rate. The window is what that rate moves in the shortest round trip plus a target
 * queueing delay. While nothing queues, this exceeds in_flight and the window grows; once the bottleneck is saturated
 * it settles where the queue equals the target. The target must exceed the jitter of a busy receiver, which would
 * otherwise pass for a queue and shrink the window to its minimum. */
#include "server/replica/snapshot/window.h"

enum { QUEUE_TARGET_NS = 50 * 1000 * 1000, QUEUE_TARGET_RTT_DIVISOR = 2 };

void snapshot_window_init(struct snapshot_window *window)
{
	*window = (struct snapshot_window){ .bytes = SNAPSHOT_WINDOW_MIN, .rtt_min_ns = UINT64_MAX };
}

void snapshot_window_sample(struct snapshot_window *window, uint64_t in_flight, uint64_t rtt_ns)
{
	window->rtt_ns = rtt_ns > 0 ? rtt_ns : 1;
	if (window->rtt_ns < window->rtt_min_ns)
		window->rtt_min_ns = window->rtt_ns;
	uint64_t target_ns = window->rtt_min_ns + window->rtt_min_ns / QUEUE_TARGET_RTT_DIVISOR + QUEUE_TARGET_NS;
	double gain = (double)target_ns / (double)window->rtt_ns;
	uint64_t bytes = (uint64_t)((double)in_flight * (gain < 2 ? gain : 2));
	if (bytes < SNAPSHOT_WINDOW_MIN)
		bytes = SNAPSHOT_WINDOW_MIN;
	window->bytes = bytes < SNAPSHOT_WINDOW_MAX ? bytes : SNAPSHOT_WINDOW_MAX;
}

void snapshot_window_timeout(struct snapshot_window *window)
{
	window->bytes = SNAPSHOT_WINDOW_MIN;
}
