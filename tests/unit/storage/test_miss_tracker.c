/* When an engine's point reads stop filling the block cache, on a model of the cache. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "storage/engine/miss_tracker.h"

enum { CACHE_BLOCKS = 12000, READS = 100000 };

/* Reads random blocks, and returns how many of the reads skipped the cache. A block evicts the one in its slot. */
static unsigned skipped_probes(uint64_t blocks)
{
	uint32_t cache[CACHE_BLOCKS] = { 0 };
	struct miss_tracker tracker = { 0 };
	struct prng prng;
	unsigned skipped = 0;

	prng_seed(&prng, 1);
	miss_tracker_init(&tracker, CACHE_BLOCKS);
	for (unsigned i = 0; i < READS; i++) {
		const uint32_t block = 1 + (uint32_t)prng_below(&prng, blocks);
		const bool missed = cache[block % CACHE_BLOCKS] != block;

		if (miss_tracker_should_probe(&tracker))
			miss_tracker_record(&tracker, missed);
		else
			skipped++;
		if (missed && miss_tracker_should_fill(&tracker))
			cache[block % CACHE_BLOCKS] = block;
	}
	return skipped;
}

static void data_that_fits_is_cached_at_full_speed(void **state)
{
	(void)state;
	assert_int_equal(skipped_probes(CACHE_BLOCKS / 2), 0);
	assert_int_equal(skipped_probes(CACHE_BLOCKS), 0);
}

static void far_more_data_skips_the_cache(void **state)
{
	(void)state;
	assert_true(skipped_probes((uint64_t)10 * CACHE_BLOCKS) > READS * 9 / 10);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(data_that_fits_is_cached_at_full_speed),
		cmocka_unit_test(far_more_data_skips_the_cache),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
