/* server/histogram.h: how often what took how long: an array of counters, so that counting is a few comparisons on the
 * hot path. Bounds are 1, 2 and 5 of every decade from 50 us to 20 s; and for what is compared with what physics
 * allows, which means the same on every link, ratios. One thread. */
#ifndef DOMICILE_SERVER_HISTOGRAM_H
#define DOMICILE_SERVER_HISTOGRAM_H

#include <stdint.h>

enum { HISTOGRAM_BOUNDS_MAX = 18 };

struct histogram {
	uint64_t count, sum; /* in the bounds' own unit */
	uint64_t
		at[HISTOGRAM_BOUNDS_MAX + 1]; /* at or below each bound and above the one before; the last: above all */
};
struct histogram_bounds {
	uint32_t count;
	double unit; /* what a number stands for: 1e-6 where they are microseconds and seconds are told */
	uint32_t at[HISTOGRAM_BOUNDS_MAX];
	const char *texts[HISTOGRAM_BOUNDS_MAX]; /* in what is told */
};
extern const struct histogram_bounds histogram_times;  /* microseconds */
extern const struct histogram_bounds histogram_ratios; /* thousandths */

void histogram_add(struct histogram *histogram, const struct histogram_bounds *bounds, uint64_t value);

#endif
