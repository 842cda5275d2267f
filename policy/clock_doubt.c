/* See clock_doubt.h. */
#include "policy/clock_doubt.h"

#include <assert.h>

void clock_doubt_join(struct clock_doubt *doubt, struct clock_doubt more)
{
	if (more.through_us == 0)
		return;
	assert(more.from_us <= more.through_us);
	if (doubt->through_us == 0 || more.from_us < doubt->from_us) {
		doubt->from_us = more.from_us;
		doubt->exact = more.exact;
	}
	if (more.through_us > doubt->through_us)
		doubt->through_us = more.through_us;
}

struct clock_doubt clock_doubt_of_step(struct clock_pair *last, struct clock_pair now)
{
	const struct clock_pair before = *last;
	const uint64_t elapsed_us = now.monotonic_us - before.monotonic_us, expected_us = before.wall_us + elapsed_us;

	*last = now;
	if (before.wall_us == 0)
		return (struct clock_doubt){ 0 };
	/* A step back does not tell since when the clock was ahead, and neither does an old reading. */
	if (now.wall_us > expected_us + CLOCK_DOUBT_MARGIN_US)
		return elapsed_us <= CLOCK_DOUBT_MARGIN_US ? (struct clock_doubt){ before.wall_us, now.wall_us, true }
							   : (struct clock_doubt){ expected_us, now.wall_us, false };
	return clock_doubt_of_version(expected_us, now.wall_us);
}

struct clock_doubt clock_doubt_of_version(uint64_t version_us, uint64_t wall_us)
{
	if (version_us <= wall_us + CLOCK_DOUBT_MARGIN_US)
		return (struct clock_doubt){ 0 };
	/* Versions that are ahead creep on. Rounding up keeps the doubt the same meanwhile. */
	return (struct clock_doubt){ wall_us, (version_us / 1000000 + 1) * 1000000, false };
}
