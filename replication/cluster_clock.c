/* See cluster_clock.h. Offsets are measured as in Cristian's algorithm: the peer read its clock at some time during the
 * round trip, so half of the round trip bounds the error. Delay can hide a fault but never suggests one. */
#include "replication/cluster_clock.h"

#include "base/time_units.h"

static int64_t distance(int64_t a, int64_t b)
{
	return a > b ? a - b : b - a;
}

/* Clamped, so that no value from a peer can overflow a difference. */
static int64_t signed_us(uint64_t us)
{
	const uint64_t limit = UINT64_C(1) << 60;
	return (int64_t)(us < limit ? us : limit);
}

static void compare_rates(struct peer_clock *peer, uint32_t drift_ppm)
{
	const int64_t own_us = peer->latest.own_us - peer->anchor.own_us;
	const int64_t peer_us = peer->latest.peer_us - peer->anchor.peer_us;
	const int64_t error_us = peer->latest.error_us + peer->anchor.error_us;
	const int64_t allowed_us = ((own_us + error_us) / 1000 + 1) * drift_ppm / 1000 + error_us;
	const bool differs = distance(own_us, peer_us) > allowed_us;
	if (differs || own_us >= CLOCK_RATE_WINDOW_S * SIGNED_SECOND_US) {
		peer->rate_differs = differs;
		peer->anchor = peer->latest;
	}
}

void peer_clock_sample(
	struct peer_clock *peer, const struct message_health_reply *reply, uint64_t now_ns, uint32_t drift_ppm)
{
	if (reply->echo.sent_ns > now_ns)
		return;
	const uint64_t half_ns = (now_ns - reply->echo.sent_ns) / 2;
	const struct clock_reading reading = { .own_us = signed_us((now_ns - half_ns) / 1000),
		.peer_us = signed_us(reply->own.sent_ns / 1000),
		.error_us = signed_us(half_ns / 1000) + 2 };
	if (peer->boot != reply->own.boot)
		*peer = (struct peer_clock){ .boot = reply->own.boot, .anchor = reading };
	else if (reading.own_us <= peer->latest.own_us || reading.error_us > CLOCK_TOLERANCE_US / 2)
		return; /* Overtaken, or too imprecise to replace a sample. */
	peer->latest = reading;
	peer->system_offset_us = signed_us(reply->system_us) - reading.own_us;
	peer->confirmed_offset_us = signed_us(reply->confirmed_us) - reading.own_us;
	peer->confirmed = reply->confirmed_us != 0;
	compare_rates(peer, drift_ppm);
}

void cluster_clock_init(struct cluster_clock *clock, uint64_t now_ns, uint64_t system_us)
{
	const int64_t offset_us = signed_us(system_us) - signed_us(now_ns / 1000);
	*clock = (struct cluster_clock){
		.offset_us = offset_us, .system_offset_us = offset_us, .started_ns = now_ns, .follows_system = true
	};
}

/* Uses `offset_us`, or the system clock if that is close enough to it. */
static void adopt(struct cluster_clock *clock, int64_t offset_us)
{
	clock->follows_system = distance(clock->system_offset_us, offset_us) <= CLOCK_TOLERANCE_US;
	clock->offset_us = clock->follows_system ? clock->system_offset_us : offset_us;
}

uint64_t cluster_clock_read(struct cluster_clock *clock, uint64_t now_ns, uint64_t system_us)
{
	const int64_t now_us = signed_us(now_ns / 1000), system_offset_us = signed_us(system_us) - now_us;
	if (distance(system_offset_us, clock->system_offset_us) > CLOCK_TOLERANCE_US)
		clock->stepped_ns = now_ns;
	clock->system_offset_us = system_offset_us;
	/* Holding on to a boot time that was ahead would expire keys early. */
	const bool corrected = !clock->confirmed && clock->follows_system && system_offset_us < clock->offset_us &&
			       signed_us((now_ns - clock->started_ns) / 1000) < CLOCK_STARTUP_S * SIGNED_SECOND_US;
	adopt(clock, corrected ? system_offset_us : clock->offset_us);
	return (uint64_t)(now_us + clock->offset_us);
}

struct ballot {
	int64_t own_offset_us;
	const struct peer_clock *const *peers;
	unsigned count;
	int64_t now_us;
};

static bool is_fresh(const struct ballot *ballot, const struct peer_clock *peer)
{
	return peer->boot != 0 && ballot->now_us - peer->latest.own_us <= CLOCK_SAMPLE_AGE_S * SIGNED_SECOND_US;
}

static bool majority_agrees(const struct ballot *ballot, int64_t offset_us)
{
	unsigned votes = distance(ballot->own_offset_us, offset_us) <= CLOCK_TOLERANCE_US;
	for (unsigned i = 0; i < ballot->count; i++) {
		const struct peer_clock *peer = ballot->peers[i];
		votes += is_fresh(ballot, peer) &&
			 distance(peer->system_offset_us, offset_us) <= CLOCK_TOLERANCE_US + peer->latest.error_us;
	}
	return 2 * votes > ballot->count + 1;
}

/* Whether at least half of the known system clocks are at or before `offset_us`. */
static bool reaches_half(const struct ballot *ballot, int64_t offset_us)
{
	unsigned known = 1, before = ballot->own_offset_us <= offset_us;
	for (unsigned i = 0; i < ballot->count; i++) {
		if (!is_fresh(ballot, ballot->peers[i]))
			continue;
		known++;
		before += ballot->peers[i]->system_offset_us <= offset_us;
	}
	return 2 * before >= known;
}

static int64_t lower_median(const struct ballot *ballot)
{
	int64_t median = reaches_half(ballot, ballot->own_offset_us) ? ballot->own_offset_us : INT64_MAX;
	for (unsigned i = 0; i < ballot->count; i++) {
		const struct peer_clock *peer = ballot->peers[i];
		if (is_fresh(ballot, peer) && peer->system_offset_us < median &&
			reaches_half(ballot, peer->system_offset_us))
			median = peer->system_offset_us;
	}
	return median;
}

/* For a node that has just started and finds no majority. The earliest plausible clock does the least harm: it expires
 * no stored key early, and versions can still catch up. */
static void adopt_best_guess(struct cluster_clock *clock, const struct ballot *ballot)
{
	const int64_t plausible_us = signed_us(clock->stored_us) - ballot->now_us - CLOCK_TOLERANCE_US;
	int64_t earliest_us = ballot->own_offset_us >= plausible_us ? ballot->own_offset_us : INT64_MAX;
	bool heard = false;
	for (unsigned i = 0; i < ballot->count; i++) {
		const struct peer_clock *peer = ballot->peers[i];
		if (!is_fresh(ballot, peer))
			continue;
		if (peer->confirmed) {
			adopt(clock, peer->confirmed_offset_us);
			return;
		}
		if (peer->system_offset_us >= plausible_us && peer->system_offset_us < earliest_us)
			earliest_us = peer->system_offset_us;
		heard = true;
	}
	if (heard && earliest_us != INT64_MAX)
		adopt(clock, earliest_us);
}

void cluster_clock_vote(
	struct cluster_clock *clock, const struct peer_clock *const peers[], unsigned count, uint64_t now_ns)
{
	const struct ballot ballot = { clock->system_offset_us, peers, count, signed_us(now_ns / 1000) };
	if (count == 0) {
		if (signed_us((now_ns - clock->stepped_ns) / 1000) >= CLOCK_HOLDOVER_S * SIGNED_SECOND_US)
			adopt(clock, clock->system_offset_us);
		return;
	}
	const int64_t candidate =
		majority_agrees(&ballot, clock->system_offset_us) ? clock->system_offset_us : lower_median(&ballot);
	if (majority_agrees(&ballot, candidate)) {
		adopt(clock, candidate);
		clock->confirmed = true;
	} else if (!clock->confirmed) {
		adopt_best_guess(clock, &ballot);
	}
}
