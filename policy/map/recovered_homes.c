/* See recovered_homes.h. */
#include "policy/map/recovered_homes.h"

#include <string.h>

static uint32_t position_of(const struct recovered_homes *homes, uint64_t policy)
{
	uint32_t i = 0;

	while (i < homes->count && homes->at[i].policy != policy)
		i++;
	return i;
}

void recovered_homes_add(struct recovered_homes *homes, uint64_t policy, uint64_t epoch)
{
	uint32_t removed = position_of(homes, policy);

	if (removed == RECOVERED_HOMES_MAX) {
		homes->dropped_epoch = homes->at[0].epoch;
		removed = 0;
	}
	if (removed < homes->count) {
		homes->count--;
		memmove(homes->at + removed, homes->at + removed + 1, (homes->count - removed) * sizeof(*homes->at));
	}
	homes->at[homes->count++] = (struct recovered_home){ policy, epoch };
}

uint64_t recovered_homes_epoch_of(const struct recovered_homes *homes, uint64_t policy)
{
	const uint32_t i = position_of(homes, policy);

	return i < homes->count ? homes->at[i].epoch : homes->dropped_epoch;
}

uint64_t recovered_homes_last_epoch(const struct recovered_homes *homes)
{
	return homes->count > 0 ? homes->at[homes->count - 1].epoch : 0;
}
