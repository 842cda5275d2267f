/* A jurisdiction is a top-level place, such as `eu` in `eu/ie/eu-west-1`. From FEATURE_JURISDICTIONS on, new voters are
 * spread so that a quorum survives the loss of any one. That is only a preference among valid placements. Pure. */
#ifndef DOMICILE_POLICY_MAP_JURISDICTION_H
#define DOMICILE_POLICY_MAP_JURISDICTION_H

#include <stdbool.h>
#include <stdint.h>

/* With fewer jurisdictions or fewer voters, one jurisdiction always has half of the votes. */
enum { JURISDICTIONS_NEEDED = 3 };

/* Equal for all places in one jurisdiction, and never 0. */
uint64_t jurisdiction_id(const char *place);

/* Counts different jurisdictions, up to JURISDICTIONS_NEEDED. */
struct jurisdiction_tally {
	unsigned count;
	uint64_t ids[JURISDICTIONS_NEEDED];
};
void jurisdiction_tally_add(struct jurisdiction_tally *tally, uint64_t id);
static inline bool jurisdiction_tally_suffices(const struct jurisdiction_tally *tally)
{
	return tally->count == JURISDICTIONS_NEEDED;
}

/* The most votes that one jurisdiction can have if the others are to keep a majority without it. */
static inline unsigned jurisdiction_votes_max(unsigned voters)
{
	return voters == 0 ? 0 : (voters - 1) / 2;
}

#endif
