/* replication/drift.c: see replication/drift.h. */
#include "replication/drift.h"

#include <assert.h>

static const uint64_t window_ns = DRIFT_WINDOW_S * UINT64_C(1000000000);

/* No ping came to close the window. */
static bool is_stale(const struct drift *drift, uint64_t now_ns)
{
	return now_ns - drift->open.began_ns >= 2 * window_ns;
}

static void close_window(struct drift *drift)
{
	if (drift->closed > 0)
		drift->ratio = (double)(int64_t)(drift->last.least_ns - drift->open.least_ns) /
			       (double)(drift->open.began_ns - drift->last.began_ns);
	if (drift->closed < 2)
		drift->closed++;
	drift->last = drift->open;
}

void drift_note(struct drift *drift, uint64_t boot, uint64_t sent_ns, uint64_t now_ns)
{
	const struct drift_window next = { .began_ns = now_ns, .least_ns = now_ns - sent_ns };
	assert(boot != 0);
	if (boot != drift->boot || is_stale(drift, now_ns)) {
		*drift = (struct drift){ .boot = boot, .open = next };
	} else if (now_ns - drift->open.began_ns >= window_ns) {
		close_window(drift);
		drift->open = next;
	} else if ((int64_t)(next.least_ns - drift->open.least_ns) < 0) {
		drift->open.least_ns = next.least_ns;
	}
}

bool drift_ratio(const struct drift *drift, uint64_t now_ns, double *ratio)
{
	*ratio = drift->ratio;
	return drift->closed == 2 && !is_stale(drift, now_ns);
}
