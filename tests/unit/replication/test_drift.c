/* tests/unit/replication/test_drift.c: the rate of another clock, through queues, silences and restarts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/prng.h"
#include "replication/drift.h"

enum { MS = 1000000, PING_MS = 100, WAY_MS = 30, QUEUE_MS = 90, SLACK_PPM = 600 };

struct line {
	struct drift drift;
	struct prng prng;
	uint64_t boot, ours_ns, theirs_ns;
	uint64_t arrived_ns;
	int64_t ppm;
};

/* Three of four pings wait in a queue: any two of them may differ by what 0.9 % make in a window. */
static void pings(struct line *line, unsigned seconds)
{
	for (unsigned i = 0; i < seconds * 1000 / PING_MS; i++) {
		uint64_t queued_ns = prng_chance(&line->prng, 750000) ? prng_below(&line->prng, QUEUE_MS * MS) : 0;
		line->ours_ns += PING_MS * MS;
		line->theirs_ns += (uint64_t)(PING_MS * (MS + line->ppm));
		line->arrived_ns = line->ours_ns + WAY_MS * MS + queued_ns;
		drift_note(&line->drift, line->boot, line->theirs_ns, line->arrived_ns);
	}
}

static bool known(const struct line *line)
{
	double ratio;
	return drift_ratio(&line->drift, line->arrived_ns, &ratio);
}

static void assert_measured(const struct line *line)
{
	double ratio;
	assert_true(drift_ratio(&line->drift, line->arrived_ns, &ratio));
	const int64_t off = (int64_t)(ratio * 1e6) - line->ppm;
	const int64_t slack = SLACK_PPM + (line->ppm < 0 ? -line->ppm : line->ppm) / 8;
	if (off < -slack || off > slack)
		fail_msg("%lld ppm are measured as %f", (long long)line->ppm, ratio);
}

static void test_rates_are_seen_through_queues(void **state)
{
	(void)state;
	static const int64_t rates_ppm[] = { 0, 5000, -5000, 20000, -20000 };
	static const uint64_t begins_ns[] = { 0, UINT64_C(1) << 63, UINT64_MAX - UINT64_C(15000) * MS };
	for (unsigned i = 0; i < 5 * 3; i++) {
		struct line line = { .boot = 1, .ppm = rates_ppm[i % 5], .theirs_ns = begins_ns[i / 5] };
		prng_seed(&line.prng, i);
		pings(&line, 2 * DRIFT_WINDOW_S - 1);
		assert_false(known(&line));
		for (unsigned window = 0; window < 10; window++) {
			pings(&line, DRIFT_WINDOW_S);
			assert_measured(&line);
		}
	}
}

static void test_a_restart_or_a_silence_begins_anew(void **state)
{
	(void)state;
	struct line line = { .boot = 1 };
	prng_seed(&line.prng, 1);
	for (unsigned restarts = 0; restarts < 2; restarts++) {
		pings(&line, 3 * DRIFT_WINDOW_S);
		assert_measured(&line);
		if (restarts) {
			line.boot++;
			line.theirs_ns = 0;
		} else {
			line.arrived_ns = line.ours_ns += UINT64_C(60000) * MS;
			assert_false(known(&line));
		}
		pings(&line, DRIFT_WINDOW_S + 1);
		assert_false(known(&line));
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_rates_are_seen_through_queues),
		cmocka_unit_test(test_a_restart_or_a_silence_begins_anew),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
