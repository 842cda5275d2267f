/* See policy/placement/leading.h. */
#include "policy/placement/leading.h"

#include <assert.h>
#include <limits.h>
#include <stddef.h>

#include "policy/placement/latency.h"

enum { WRITE_UNIT = 1024, SECONDS_FORGOTTEN = 1800 };
enum { READS_MAX = 1 << 22 }; /* Counted at once. It keeps the sums from overflowing. */
#define DECAY_SECOND 64039u   /* 65536 * 2^(-1/30): one second of a half-life of thirty */
#define MS	     UINT64_C(1000000)

static bool within(uint64_t since_ns, uint64_t ms, uint64_t now_ns)
{
	return since_ns != 0 && now_ns - since_ns < ms * MS;
}

/* --- who writes ------------------------------------------------------------------------------------------ */

static uint64_t requests_of(const struct leading_region *region)
{
	return region->weight + region->reads;
}

/* If the table is full, the quietest region gives up its entry. The counts stay, since they may be this region's. */
static struct leading_region *region_entry(struct leading *leading, uint32_t region)
{
	struct leading_region *least = &leading->regions[0];
	assert(leading->count <= LEADING_REGIONS_MAX);
	for (unsigned i = 0; i < leading->count; i++) {
		if (leading->regions[i].region == region)
			return &leading->regions[i];
		if (requests_of(&leading->regions[i]) < requests_of(least))
			least = &leading->regions[i];
	}
	if (leading->count < LEADING_REGIONS_MAX) {
		least = &leading->regions[leading->count++];
		*least = (struct leading_region){ 0 };
	}
	least->region = region;
	return least;
}

void leading_wrote(struct leading *leading, uint32_t region, uint32_t keys)
{
	const uint64_t weight = (uint64_t)(keys > 0 ? keys : 1) * WRITE_UNIT;
	region_entry(leading, region)->weight += weight;
}

void leading_read(struct leading *leading, uint32_t region, uint32_t reads)
{
	region_entry(leading, region)->reads += (uint64_t)(reads < READS_MAX ? reads : READS_MAX) * WRITE_UNIT;
}

void leading_decay(struct leading *leading, uint64_t now_ns)
{
	static_assert(LEADING_HALF_LIFE_MS == 30000, "DECAY_SECOND is made for it");
	if (leading->decayed_ns == 0)
		leading->decayed_ns = now_ns;
	uint64_t seconds = (now_ns - leading->decayed_ns) / (1000 * MS);
	leading->decayed_ns += seconds * 1000 * MS;
	if (seconds > SECONDS_FORGOTTEN)
		leading->count = 0;
	for (uint64_t s = 0; leading->count > 0 && s < seconds; s++)
		for (unsigned i = 0; i < leading->count; i++) {
			leading->regions[i].weight = leading->regions[i].weight * DECAY_SECOND >> 16;
			leading->regions[i].reads = leading->regions[i].reads * DECAY_SECOND >> 16;
		}
	for (unsigned i = 0; i < leading->count;) {
		if (requests_of(&leading->regions[i]) < WRITE_UNIT / 16)
			leading->regions[i] = leading->regions[--leading->count];
		else
			i++;
	}
}

/* --- who leads -------------------------------------------------------------------------------------------- */

void leading_tried(struct leading *leading, enum leading_reason reason, uint64_t now_ns)
{
	leading->tried_ns = now_ns;
	leading->tried_reason = reason;
}

static void gave_away(struct leading *leading, uint64_t now_ns)
{
	static const uint32_t first_pause_ms[] = { [LEADING_BY_RANK] = LEADING_PAUSE_RANK_MS,
		[LEADING_FOLLOWS] = LEADING_PAUSE_MS,
		[LEADING_CENTRAL] = LEADING_PAUSE_CENTRAL_MS };
	const bool again =
		leading->pause_ms != 0 && within(leading->moved_ns, (uint64_t)LEADING_CALM * leading->pause_ms, now_ns);
	if (!again)
		leading->pause_ms = first_pause_ms[leading->tried_reason];
	else
		leading->pause_ms *= 2;
	if (leading->pause_ms > LEADING_PAUSE_MAX_MS)
		leading->pause_ms = LEADING_PAUSE_MAX_MS;
	leading->moved_ns = now_ns;
}

void leading_role(struct leading *leading, bool leads, uint64_t now_ns)
{
	if (leads == (leading->led_since_ns != 0))
		return;
	if (!leads && within(leading->tried_ns, LEADING_TRIED_MS, now_ns))
		gave_away(leading, now_ns);
	if (!leads)
		leading->chosen_ns = 0;
	leading->led_since_ns = leads ? now_ns : 0;
	leading->wanted = 0;
}

/* --- the choice ------------------------------------------------------------------------------------------- */

/* Mean latencies in microseconds; the sums fit for 2^28 requests from each of 16 regions. LATENCY_UNKNOWN: not known
 * for a region for which `own` knows it. */
struct cost {
	uint64_t request_us; /* Over writes and strong reads. */
	uint64_t write_us;   /* Over writes; 0 if there are none. */
	uint64_t to_leader_us;
};

static uint64_t rounded_up(uint64_t weight)
{
	return weight > 0 ? weight / WRITE_UNIT + 1 : 0;
}

static struct cost cost_of(
	const struct leading *leading, const struct leading_candidate *candidate, const struct leading_candidate *own)
{
	static const struct cost unknown = { LATENCY_UNKNOWN, LATENCY_UNKNOWN, LATENCY_UNKNOWN };
	struct cost sum = { 0 };
	uint64_t all_writes = 0, requests = 0;
	for (unsigned i = 0; i < leading->count; i++) {
		const uint64_t writes = rounded_up(leading->regions[i].weight);
		const uint64_t reads = rounded_up(leading->regions[i].reads);
		if (own->write_us[i] == LATENCY_UNKNOWN)
			continue;
		if (candidate->write_us[i] == LATENCY_UNKNOWN || candidate->to_leader_us[i] == LATENCY_UNKNOWN ||
			(reads > 0 && candidate->read_us[i] == LATENCY_UNKNOWN))
			return unknown;
		sum.request_us += candidate->write_us[i] * writes + candidate->read_us[i] * reads;
		sum.write_us += candidate->write_us[i] * writes;
		sum.to_leader_us += candidate->to_leader_us[i] * (writes + reads);
		all_writes += writes;
		requests += writes + reads;
	}
	if (requests == 0)
		return unknown;
	return (struct cost){ sum.request_us / requests, all_writes > 0 ? sum.write_us / all_writes : 0,
		sum.to_leader_us / requests };
}

static struct leading_region totals(const struct leading *leading)
{
	struct leading_region sum = { 0 };
	for (unsigned i = 0; i < leading->count; i++) {
		sum.weight += leading->regions[i].weight;
		sum.reads += leading->regions[i].reads;
	}
	return sum;
}

static bool cheaper(const struct cost *a, const struct cost *b)
{
	if (a->request_us != b->request_us)
		return a->request_us < b->request_us;
	return a->to_leader_us < b->to_leader_us;
}

static bool saves(uint64_t us, uint64_t before_us, unsigned percent)
{
	return us + LEADING_GAIN_US < before_us && before_us - us > before_us * percent / 100;
}

/* The candidate with the lowest mean latency, if that is worth a move. Ties go to the one nearest the clients. */
static unsigned by_latency(
	const struct leading *leading, const struct leading_candidate candidates[], unsigned count, unsigned own)
{
	const struct cost now = cost_of(leading, &candidates[own], &candidates[own]);
	const struct leading_region all = totals(leading);
	struct cost least = now;
	unsigned best = own;
	if (requests_of(&all) < (uint64_t)LEADING_WRITES_MIN * WRITE_UNIT || now.request_us == LATENCY_UNKNOWN)
		return own;
	for (unsigned i = 0; i < count; i++) {
		if (i == own || !candidates[i].able || candidates[i].rank == UINT_MAX)
			continue;
		const struct cost cost = cost_of(leading, &candidates[i], &candidates[own]);
		if (cost.request_us != LATENCY_UNKNOWN && cheaper(&cost, &least)) {
			least = cost;
			best = i;
		}
	}
	return saves(least.request_us, now.request_us, LEADING_GAIN_PERCENT) ? best : own;
}

unsigned leading_best_rank(const struct leading_candidate candidates[], unsigned count, unsigned own)
{
	unsigned best = own;
	for (unsigned i = 0; i < count; i++)
		if (candidates[i].able && (candidates[i].central || candidates[i].rank < candidates[best].rank))
			best = i;
	return best;
}

struct leading_choice leading_choose(struct leading *leading, const struct leading_candidate candidates[],
	unsigned count, unsigned own, bool follow, uint64_t now_ns)
{
	assert(own < count);
	assert(leading->led_since_ns != 0);
	const bool latency = follow && candidates[own].rank != UINT_MAX;
	leading_decay(leading, now_ns);
	const unsigned best =
		latency ? by_latency(leading, candidates, count, own) : leading_best_rank(candidates, count, own);
	if (best == own) {
		leading->wanted = 0;
		return (struct leading_choice){ .to = 0 };
	}
	if (leading->wanted == 0)
		leading->wanted_since_ns = now_ns;
	leading->wanted = candidates[best].replica; /* of two that are about as good, now one, now the other */
	const uint64_t pause_ms = leading->pause_ms != 0 ? leading->pause_ms : LEADING_PAUSE_MS;
	bool waits = candidates[own].rank != UINT_MAX && within(leading->moved_ns, leading->pause_ms, now_ns);
	if (latency)
		waits = waits || within(leading->wanted_since_ns, LEADING_HOLD_MS, now_ns) ||
			within(leading->led_since_ns, pause_ms, now_ns);
	const bool central = !latency && candidates[best].rank == candidates[own].rank;
	if (central)
		waits = waits || within(leading->wanted_since_ns, LEADING_HOLD_MS, now_ns);
	const enum leading_reason reason = central ? LEADING_CENTRAL : follow ? LEADING_FOLLOWS : LEADING_BY_RANK;
	return (struct leading_choice){ waits ? 0 : leading->wanted, waits, reason };
}

/* --- follow: auto ----------------------------------------------------------------------------------------- */

/* When traffic justifies another leader than the central one. Counts are decayed requests. */
struct threshold {
	unsigned share_percent, margin; /* One region sends this share of all requests, and `margin` more. */
	unsigned gain_percent;		/* The mean latency falls by more than this. */
	unsigned writes, loss_percent;	/* If there are this many writes, theirs rises by no more than this. */
};
/* The gap between the two keeps a leader from moving back and forth. */
static const struct threshold to_move = { 70, 6, LEADING_GAIN_PERCENT, 2, 4 }, to_stay = { 55, 1, 2, 8, 10 };

static const struct leading_region *dominant(const struct leading *leading, const struct threshold *threshold)
{
	const struct leading_region all = totals(leading);
	const uint64_t least =
		requests_of(&all) * threshold->share_percent / 100 + (uint64_t)threshold->margin * WRITE_UNIT;

	for (unsigned i = 0; i < leading->count; i++)
		if (requests_of(&leading->regions[i]) >= least)
			return &leading->regions[i];
	return NULL;
}

const struct leading_region *leading_dominant(const struct leading *leading)
{
	return dominant(leading, &to_move);
}

static bool beats_central(const struct leading *leading, const struct leading_candidate *candidate,
	const struct leading_candidate *central, const struct threshold *threshold)
{
	if (candidate->rank != central->rank || dominant(leading, threshold) == NULL)
		return false;
	const struct cost cost = cost_of(leading, candidate, central), usual = cost_of(leading, central, central);
	const bool slows_writes = totals(leading).weight >= (uint64_t)threshold->writes * WRITE_UNIT &&
				  saves(usual.write_us, cost.write_us, threshold->loss_percent);

	return usual.request_us != LATENCY_UNKNOWN &&
	       saves(cost.request_us, usual.request_us, threshold->gain_percent) && !slows_writes;
}

static bool awaits_requests(const struct leading *leading, uint64_t now_ns)
{
	const struct leading_region all = totals(leading);

	return within(leading->chosen_ns, LEADING_TRIAL_MS, now_ns) &&
	       requests_of(&all) < (uint64_t)LEADING_WRITES_MIN * WRITE_UNIT;
}

struct leading_choice leading_choose_auto(struct leading *leading, const struct leading_candidate candidates[],
	unsigned count, unsigned own, uint64_t now_ns)
{
	const struct leading_candidate *central = &candidates[leading_best_rank(candidates, count, own)];
	struct leading_candidate faster[REPLICAS_MAX];

	assert(count <= REPLICAS_MAX);
	leading_decay(leading, now_ns);
	if (central->rank != candidates[own].rank || central->rank == UINT_MAX)
		return leading_choose(leading, candidates, count, own, false, now_ns);
	for (unsigned i = 0; i < count; i++) {
		faster[i] = candidates[i];
		faster[i].able = candidates[i].able && beats_central(leading, &candidates[i], central, &to_move);
	}
	if (by_latency(leading, faster, count, own) != own)
		return leading_choose(leading, faster, count, own, true, now_ns);
	if (!awaits_requests(leading, now_ns) && !beats_central(leading, &candidates[own], central, &to_stay))
		return leading_choose(leading, candidates, count, own, false, now_ns);
	leading->wanted = 0;
	return (struct leading_choice){ .waits = true };
}
