/* See jurisdiction.h. */
#include "policy/map/jurisdiction.h"

#include "base/hash.h"

uint64_t jurisdiction_id(const char *place)
{
	size_t size = 0;

	while (place[size] != '\0' && place[size] != '/')
		size++;
	return hash64(bytes_of(place, size)) | 1;
}

void jurisdiction_tally_add(struct jurisdiction_tally *tally, uint64_t id)
{
	for (unsigned i = 0; i < tally->count; i++)
		if (tally->ids[i] == id)
			return;
	if (tally->count < JURISDICTIONS_NEEDED)
		tally->ids[tally->count++] = id;
}
