/* A period whose times cannot be turned into versions, because a clock stepped or versions were ahead of it. Pure. */
#ifndef DOMICILE_POLICY_CLOCK_DOUBT_H
#define DOMICILE_POLICY_CLOCK_DOUBT_H

#include <stdbool.h>
#include <stdint.h>

/* Skew between nodes and the notice of a cut keep versions less than this ahead of a correct clock. */
#define CLOCK_DOUBT_MARGIN_US UINT64_C(5000000)

struct clock_doubt {
	uint64_t from_us, through_us; /* Unix time, inclusive. `through_us` is 0 if there is no doubt. */
	bool exact;		      /* A node saw the step that began it. Otherwise it may have begun earlier. */
};

static inline bool clock_doubt_has(const struct clock_doubt *doubt, uint64_t wall_us)
{
	return doubt->through_us != 0 && doubt->from_us <= wall_us && wall_us <= doubt->through_us;
}

/* Widens `doubt` to cover `more` too. */
void clock_doubt_join(struct clock_doubt *doubt, struct clock_doubt more);

/* A node's last reading of its two clocks. Zeroed before the first. */
struct clock_pair {
	uint64_t monotonic_us, wall_us;
};
/* The times that the wall clock skipped or will repeat since `last`, which becomes `now`. */
struct clock_doubt clock_doubt_of_step(struct clock_pair *last, struct clock_pair now);
/* The times from `wall_us` until the clock reaches a version of `version_us`, if that is beyond the margin. */
struct clock_doubt clock_doubt_of_version(uint64_t version_us, uint64_t wall_us);

#endif
