/* The definitions of feeds, which are part of the cluster map. A definition never changes, and holds no position: that
 * is the set of rows which the shards still keep. See docs/internals/feeds.md. Pure. */
#ifndef DOMICILE_POLICY_FEED_H
#define DOMICILE_POLICY_FEED_H

#include "base/actor.h"
#include "base/codec.h"
#include "policy/map/map.h"

enum { FEED_NAME_MAX = 64 }; /* Bytes, including the NUL. */
/* A shard logs its feeds and the subject bindings under them in one SYNC entry, and accepts no write before that. Each
 * binding takes its prefix and FEED_BINDING_OVERHEAD bytes. */
enum { FEED_BINDINGS_KIB_MAX = 1000, FEED_BINDING_OVERHEAD = 5 };
#define FEED_RETAIN_BYTES_MIN	  ((uint64_t)1 << 10)
#define FEED_RETAIN_BYTES_DEFAULT ((uint64_t)2 << 30)

struct feed_definition {
	uint64_t id;	       /* Never reused. */
	uint64_t epoch;	       /* Of the first map that had the feed. */
	uint64_t created_us;   /* Unix time. */
	uint64_t home;	       /* ID of the only policy that it covers; 0 for all under the prefix. */
	uint64_t retain_bytes; /* The most that one shard keeps for it. */
	bool existing;	       /* It begins with the keys that exist. */
	bool lost; /* Level 4: a restore created it, and every shard starts it as lost. Only the map encodes this. */
	char name[FEED_NAME_MAX];
	/* Under access control, the only principal that may read it. If empty, any reader of the prefix may. */
	char consumer[PRINCIPAL_TEXT_MAX];
	uint16_t prefix_size;
	uint8_t prefix[BINDING_PREFIX_MAX];
};

/* Verbs for meta's leader. Their body is an encoded definition, and the reply has the feed's ID in `version` and the
 * map's epoch in `index`.
 *
 * Create ignores id, epoch and created_us, and takes the default if retain_bytes is 0. It succeeds without a change if
 * the same definition exists. Delete uses only the name and, unless it is 0, the ID. In both, a gateway gives its user
 * as the consumer. */
#define FEED_VERB_CREATE "feed.create"
#define FEED_VERB_DELETE "feed.delete"
enum { FEED_DEFINITION_SIZE_MAX = sizeof(struct feed_definition) + 16 }; /* Encoded. */

void feed_definition_codec(struct codec codec, struct feed_definition *feed);
void feed_definition_encode(const struct feed_definition *feed, struct packer *packer);
bool feed_definition_decode(struct bytes bytes, struct feed_definition *feed) MUST;

static inline struct bytes map_feed_prefix(const struct feed_definition *feed)
{
	return bytes_of(feed->prefix, feed->prefix_size);
}

/* Whether a key can have both this prefix and the feed's. */
static inline bool map_feed_overlaps(const struct feed_definition *feed, struct bytes prefix)
{
	return bytes_starts_with(prefix, map_feed_prefix(feed)) || bytes_starts_with(map_feed_prefix(feed), prefix);
}

/* The age at which a shard drops an event. The rest of erase_within is for removing its bytes from the disk. */
enum { FEED_AGE_DIVISOR = 2 };
static inline uint64_t feed_retention_us(const struct policy *policy)
{
	return (uint64_t)policy->erase_within_s * 1000000 / FEED_AGE_DIVISOR;
}

const struct feed_definition *map_feed_by_id(const struct cluster_map *map, uint64_t id);
const struct feed_definition *map_feed_by_name(const struct cluster_map *map, const char *name);
/* The REGION of a consumer client:NAME@REGION; "" for any other. It points into the definition. */
const char *feed_consumer_region(const struct feed_definition *feed);
/* Whether the feed names this principal as its consumer. Once the consumer's region has been removed, a client with
 * the same name in any region counts. The principal's rights and place are checked separately. */
bool map_feed_belongs_to(const struct cluster_map *map, const struct feed_definition *feed, const char *principal);
/* The policies whose shards a consumer reads. Returns as map_policies_under() does. */
unsigned map_feed_policies(
	const struct cluster_map *map, const struct feed_definition *feed, uint64_t *policies, unsigned max);
/* Whether the policy's shards must capture the feed: they hold its keys, or a running operation may bring some. */
bool map_feed_concerns(const struct cluster_map *map, const struct feed_definition *feed, uint64_t policy);
/* Whether a feed's row with this owner belongs in the shard. A feed of one home keeps the rows of keys that were
 * rebound. */
bool map_keeps_feed_row(
	const struct cluster_map *map, const struct map_shard *shard, bool one_home, struct bytes owner);

/* Why no feed can have this name, prefix or size; NULL if one can. A client checks this before it sends the prefix. */
const char *map_feed_refusal(const struct cluster_map *map, const struct feed_definition *feed);

#endif
