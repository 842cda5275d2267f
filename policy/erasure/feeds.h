/* What a node states about feeds in its confirmation of an erasure: a sequence of these entries. Feature level 3. Pure;
 * decoded values borrow from the encoded bytes. */
#ifndef DOMICILE_POLICY_ERASE_FEEDS_H
#define DOMICILE_POLICY_ERASE_FEEDS_H

#include "policy/map/feed.h"

enum { ERASE_FEEDS_SIZE_MAX = MAP_FEEDS_MAX * (8 + 4 + FEED_NAME_MAX + 1 + 8) };

/* A feed that may have delivered the erased data. */
struct erase_feed {
	uint64_t id; /* Not 0. */
	struct bytes name;
	bool lost; /* It has dropped events, so its consumer may never learn of the erasure. */
	/* If not 0, an unacknowledged event still has the erased name. It leaves the disks by this Unix time. */
	uint64_t kept_until_us;
};

static inline bool erase_feed_acknowledged(const struct erase_feed *entry)
{
	return !entry->lost && entry->kept_until_us == 0;
}

/* Adds what another replica or node says about the same feed. The worse of the two counts. `into` may be zeroed. */
void erase_feed_merge(struct erase_feed *into, const struct erase_feed *entry);
void erase_feed_encode(const struct erase_feed *entry, struct packer *packer);
/* False at the end, and for a malformed entry, which sets unpacker->bad. */
bool erase_feed_next(struct unpacker *unpacker, struct erase_feed *entry) MUST;
bool erase_feeds_valid(struct bytes entries);

#endif
