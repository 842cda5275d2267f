/* server/histogram.c: see server/histogram.h. */
#include "server/metrics/histogram.h"

const struct histogram_bounds histogram_times = { 18, 1e-6,
	{ 50, 100, 200, 500, 1000, 2000, 5000, 10000, 20000, 50000, 100000, 200000, 500000, 1000000, 2000000, 5000000,
		10000000, 20000000 },
	{ "0.00005", "0.0001", "0.0002", "0.0005", "0.001", "0.002", "0.005", "0.01", "0.02", "0.05", "0.1", "0.2",
		"0.5", "1.0", "2.0", "5.0", "10.0", "20.0" } };
const struct histogram_bounds histogram_ratios = { 9, 1e-3, { 1000, 1050, 1100, 1250, 1500, 2000, 3000, 5000, 10000 },
	{ "1.0", "1.05", "1.1", "1.25", "1.5", "2.0", "3.0", "5.0", "10.0" } };

void histogram_add(struct histogram *histogram, const struct histogram_bounds *bounds, uint64_t value)
{
	uint32_t at = 0;
	while (at < bounds->count && value > bounds->at[at])
		at++;
	histogram->at[at]++;
	histogram->count++;
	histogram->sum += value;
}
