/* in_flight / delay is the delivery rate. The window is what that rate moves in the base delay plus the target. While
 * nothing queues, this exceeds in_flight and the window grows. Once the hop is saturated, the window settles where the
 * queue equals the target.
 *
 * The window grows at once. It shrinks only after a period in which most samples were late, and only to the best
 * estimate of that period, so a pause or a lost packet costs nothing. Nor does it shrink while the hop is speeding up
 * from idle, as TCP does in its slow start. */
#include "base/flow_window.h"

#include <assert.h>

#include "base/time_units.h"

#define PERIOD_MIN_NS (250 * MS_NS)

enum { SHRINKS_TO_REBASE = 3, STEADY_PERIODS_TO_REBASE = 3 };

static void begin_period(struct flow_window *window, uint64_t now_ns)
{
	window->period.start_ns = now_ns;
	window->period.estimate = window->limits.min;
	window->period.delay_min_ns = window->period.in_flight_min = UINT64_MAX;
	window->period.late = window->period.timely = 0;
	window->period.has_queued = false;
}

void flow_window_init(struct flow_window *window, struct flow_limits limits)
{
	assert(limits.min > 0 && limits.min <= limits.initial && limits.initial <= limits.max);
	*window = (struct flow_window){ .limits = limits, .bytes = limits.initial };
	begin_period(window, 0);
}

static void track_steady_delay(struct flow_window *window, bool is_congested)
{
	const uint64_t delay_ns = window->period.delay_min_ns, first_ns = window->steady.delay_ns;
	const uint64_t change_ns = delay_ns > first_ns ? delay_ns - first_ns : first_ns - delay_ns;

	if (is_congested && window->period.timely == 0 && change_ns <= window->limits.target_ns / 4)
		window->steady.periods++;
	else
		window->steady = (struct flow_steady_delay){ .delay_ns = delay_ns, .bytes = window->bytes };
}

/* A slightly longer route shrinks the window slowly, and a much longer one takes it straight to its minimum. Neither
 * makes three large shrinks in a row. */
static bool has_longer_route(const struct flow_window *window)
{
	const struct flow_limits *limits = &window->limits;

	if (!limits->is_link || window->steady.periods < STEADY_PERIODS_TO_REBASE)
		return false;
	if (window->bytes < window->steady.bytes / 2)
		return true;
	/* With over twice the minimum in flight, the delay may be the link's own queue. A rise of up to two targets may
	 * be the queue of another link on the same path. */
	return window->bytes == limits->min && window->period.in_flight_min <= 2 * limits->min &&
	       window->steady.delay_ns > window->base_ns + 2 * limits->target_ns;
}

/* A delay that a smaller window does not cure is a longer route, or somebody else's queue. It becomes the base, or the
 * window would give way to such a queue until nothing is left. */
static void end_period(struct flow_window *window)
{
	const bool was_unloaded = window->period.late == 0 && window->period.timely == 0;
	const bool speeds_up = window->period.estimate > window->last_estimate + window->last_estimate / 4;
	const bool is_congested = window->period.late > window->period.timely && !speeds_up;
	const uint64_t before = window->bytes;

	if (is_congested)
		window->bytes = window->period.estimate;
	if (!was_unloaded)
		window->was_congested = is_congested || (window->was_congested && window->period.has_queued);
	window->last_estimate = was_unloaded ? 0 : window->period.estimate;
	window->shrinks = window->bytes < before - before / 10 ? window->shrinks + 1 : 0;
	track_steady_delay(window, is_congested);
	if (was_unloaded || window->shrinks == SHRINKS_TO_REBASE || has_longer_route(window)) {
		window->base_ns = window->period.delay_min_ns;
		window->shrinks = 0;
		window->steady = (struct flow_steady_delay){ 0 };
	}
}

static uint64_t estimate_of(
	const struct flow_window *window, struct flow_sample sample, uint64_t allowed_ns, bool doubles)
{
	const double gain = doubles ? 2 : (double)allowed_ns / (double)sample.delay_ns;
	const double estimate = (double)sample.in_flight * (gain < 2 ? gain : 2);

	return estimate < (double)window->limits.max ? (uint64_t)estimate : window->limits.max;
}

void flow_window_sample(struct flow_window *window, struct flow_sample sample, uint64_t now_ns)
{
	const uint64_t period_ns = 2 * window->base_ns > PERIOD_MIN_NS ? 2 * window->base_ns : PERIOD_MIN_NS;

	if (sample.delay_ns == 0)
		sample.delay_ns = 1;
	if (now_ns - window->period.start_ns >= period_ns) {
		if (window->period.delay_min_ns != UINT64_MAX)
			end_period(window);
		begin_period(window, now_ns);
	}
	if (now_ns - window->sampled_ns > sample.delay_ns + period_ns) /* The hop was idle. */
		window->last_estimate = 0;
	window->sampled_ns = now_ns;
	window->delay_ns = sample.delay_ns;
	if (window->base_ns == 0 || sample.delay_ns < window->base_ns)
		window->base_ns = sample.delay_ns;
	if (sample.delay_ns < window->period.delay_min_ns)
		window->period.delay_min_ns = sample.delay_ns;

	const uint64_t queued_ns = sample.delay_ns - window->base_ns;
	const uint64_t foreign_ns = sample.foreign_ns < queued_ns ? sample.foreign_ns : queued_ns;
	const uint64_t allowed_ns = window->base_ns + foreign_ns + window->limits.target_ns;
	const bool has_queued = sample.delay_ns + window->limits.target_ns / 2 > allowed_ns;
	const uint64_t estimate = estimate_of(window, sample, allowed_ns, !has_queued && !window->was_congested);

	/* A hop that many senders share may deliver less than the smallest window to each, however much they offer. */
	if (sample.in_flight > window->limits.min || sample.offered > 2 * window->limits.min) {
		if (sample.in_flight < window->period.in_flight_min)
			window->period.in_flight_min = sample.in_flight;
		window->period.has_queued |= has_queued;
		window->period.late += sample.delay_ns > allowed_ns;
		window->period.timely += sample.delay_ns <= allowed_ns;
	}
	if (estimate > window->period.estimate)
		window->period.estimate = estimate;
	if (estimate > window->bytes)
		window->bytes = estimate;
	assert(window->bytes >= window->limits.min && window->bytes <= window->limits.max);
}
