/* policy/rules.h: one policy: where a key's bytes may exist, how many copies and where, who acknowledges, who reads.
 * Plain struct of bounded size, filled by config/ from YAML or by policy_decode from meta's log. Pure.
 *
 * "Tighten" speaks of where bytes may be and who may touch them: store_in minus never_in, witness_in, read_from,
 * write_from, transit, erase_within, encrypted, retain. Copies, spread, survive, ack, reads, lead_in, follow, isolated,
 * ttl are free. */
#ifndef DOMICILE_POLICY_RULES_H
#define DOMICILE_POLICY_RULES_H

#include "base/bytes.h"
#include "base/codec.h"
#include "base/feature.h"
#include "base/status.h"
#include "base/text.h"
#include "policy/place.h"
#include "policy/quorum.h"

enum { SELECTORS_MAX = 16, COPY_RULES_MAX = 8, AREAS_MAX = 8, POLICY_NAME_MAX = 64, COPIES_MAX = 7 };
enum { WITNESSED_COPIES = 2 }; /* with a witness: exactly so many, in as many regions */
enum { ISOLATED_STALE_MS_MAX = 24 * 3600 * 1000 };
#define TTL_MS_MAX ((uint64_t)36500 * 86400 * 1000)
enum { ERASE_WITHIN_S_MIN = 10, ERASE_WITHIN_S_DEFAULT = 24 * 3600, ERASE_WITHIN_S_MAX = 366 * 24 * 3600 };
#define RETAIN_S_MAX ((uint32_t)36525 * 86400)		      /* 100 years. */
enum { SHARDS_PER_POLICY = 8, SHARDS_PER_POLICY_MAX = 4096 }; /* Default of `shards`; limit, also for splits. */

enum { ACCESS_LOG_KEEP_S_MIN = 10, ACCESS_LOG_KEEP_S_DEFAULT = 90 * 86400, ACCESS_LOG_KEEP_S_MAX = 3660 * 86400 };
enum { ACCESS_LOG_MIB_DEFAULT = 1024, ACCESS_LOG_MIB_MAX = 64 << 10 };

struct selectors {
	uint8_t count;
	struct selector at[SELECTORS_MAX];
};
struct copy_rule {
	struct selector in;
	uint8_t copies; /* at least */
};
enum spread { SPREAD_NODE = 1, SPREAD_ZONE = 2, SPREAD_REGION = 3 }; /* no two copies in one ... */
enum ack_kind { ACK_MAJORITY = 0, ACK_COPIES = 1, ACK_REGIONS = 2, ACK_ALL_OF = 3 };
enum reads { READS_LEADER = 0, READS_LOCAL = 1 };
enum transit { TRANSIT_STAY = 0, TRANSIT_ANY = 1 };

/* Sums up the previous versions of a policy that the map no longer keeps; see policy/map/versions.h. */
struct forgotten_versions {
	bool any;
	uint64_t regions; /* Where they may have put data: a bit for each position in the map's regions. */
};

struct policy {
	char name[POLICY_NAME_MAX]; /* [a-z0-9][a-z0-9-]* */
	uint64_t id;		    /* given by meta; 0 in a file */
	uint64_t epoch;		    /* of the map that last changed it */
	uint64_t changed_us; /* the proposer's wall clock then; 0 in a file. Stored in the map, not with the rules */
	uint32_t line;	     /* in the file it came from; 0: none. Not stored */
	struct selectors store_in, never_in, lead_in, read_from, write_from;
	struct selectors witness_in; /* empty: no witness */
	struct selectors owners;     /* Places of the regions that must approve a widening. Level 2. */
	struct selectors local_in;   /* With READS_LOCAL, the copies that get read leases; empty: all. Level 2. */
	struct copy_rule copy_in[COPY_RULES_MAX];
	uint8_t copy_in_count;
	uint8_t copies;
	uint8_t spread;		    /* enum spread */
	uint8_t survive;	    /* enum survive */
	uint8_t ack;		    /* enum ack_kind */
	uint8_t ack_count;	    /* of copies or regions */
	struct selectors ack_areas; /* ACK_ALL_OF, at most AREAS_MAX */
	uint8_t reads;		    /* enum reads */
	uint8_t transit;	    /* enum transit */
	bool follow;		    /* the leader goes where the writers are, inside lead_in */
	bool follow_auto;	    /* `follow: auto`; see leading_choose_auto(). Excludes `follow`. Level 4. */
	bool encrypted;		    /* Only nodes that encrypt their files may store it. Level 3. */
	uint32_t isolated_stale_ms; /* a cut-off copy may answer so old; 0: it refuses; up to ISOLATED_STALE_MS_MAX */
	uint32_t erase_within_s;    /* bytes that are no copy any more are gone from disk; ERASE_WITHIN_S_MIN..MAX */
	uint64_t ttl_ms; /* how long a value lives unless its writer says otherwise; 0: for ever; up to TTL_MS_MAX */
	uint16_t shards; /* Initial shard count, up to SHARDS_PER_POLICY_MAX; 0 if not set. Use policy_shards(). */
	uint32_t access_log_keep_s; /* How long access records are kept; 0 if the policy has no access log. */
	uint32_t access_log_mib;    /* The size limit of that log on each node; 0 if there is none. */
	uint32_t retain_s;	    /* Each key is preserved for this long after it was written; 0 if not. Level 5. */
	struct forgotten_versions forgotten; /* Level 4. Stored in the map, not with the rules, and not signed. */
};

/* The value of `follow`, as in a file. */
static inline const char *policy_follow_name(const struct policy *policy)
{
	return policy->follow_auto ? "auto" : policy->follow ? "true" : "false";
}

/* The number of shards that the policy is created with. Splits and merges do not change it. */
static inline uint32_t policy_shards(const struct policy *policy)
{
	return policy->shards == 0 ? SHARDS_PER_POLICY : policy->shards;
}

/* The length of the longest run of so many calendar years, so that a retention in years never ends early. */
static inline uint64_t retain_years_s(uint32_t years)
{
	return ((uint64_t)years * 365 + ((uint64_t)years + 3) / 4) * 86400;
}

/* The inverse of retain_years_s(); 0 if the period is not a number of years. */
static inline uint32_t retain_whole_years(uint32_t retain_s)
{
	const uint32_t years = retain_s / (365 * 86400);

	return retain_years_s(years) == retain_s ? years : 0;
}

/* What a rule is wrong about, for people: reason and cure; line and column when it came from a file. */
struct flaw {
	uint32_t line, column;
	char reason[320];
	char cure[240];
};

/* Defaults: copies 3, spread node (with a witness: copies 2, spread region), survive = what the spread names if copies
 * and ack can carry it, else nothing, ack majority, reads leader, read_from = write_from = store_in, transit stay,
 * lead_in any allowed place, no follow, isolated refuse, erase_within 24h, ttl 0. Called after the fields that were
 * given are set; `given` has a bit per field of enum policy_field.
 */
enum policy_field {
	FIELD_STORE_IN = 1 << 0,
	FIELD_NEVER_IN = 1 << 1,
	FIELD_COPIES = 1 << 2,
	FIELD_SPREAD = 1 << 3,
	FIELD_COPY_IN = 1 << 4,
	FIELD_SURVIVE = 1 << 5,
	FIELD_ACK = 1 << 6,
	FIELD_READS = 1 << 7,
	FIELD_LEAD_IN = 1 << 8,
	FIELD_READ_FROM = 1 << 9,
	FIELD_WRITE_FROM = 1 << 10,
	FIELD_TRANSIT = 1 << 11,
	FIELD_WITNESS_IN = 1 << 12,
	FIELD_ERASE_WITHIN = 1 << 13,
	FIELD_FOLLOW = 1 << 14,
};
void policy_complete(struct policy *policy, uint32_t given);
/* Rules that contradict themselves whatever the cluster is: copies 0, store_in empty, copy_in beyond copies... */
bool policy_check(const struct policy *policy, struct flaw *flaw);
/* True: the policy holds no contradiction and can be applied, but a rule of it has no effect; the flaw says which. */
bool policy_doubt(const struct policy *policy, struct flaw *flaw);
/* "none", "node", "zone", "region"; "?" for what is none of the enum. */
const char *survive_name(unsigned survive);
const char *spread_name(unsigned spread);
bool policy_equal(const struct policy *a, const struct policy *b); /* rules; not id, epoch, line */

/* What a policy says of one place. `tags`: of the place's region. */
struct site { /* a place with the tags of its region, as attested by a certificate and meta */
	struct place place;
	uint8_t tag_count;
	char tags[TAGS_MAX][TAG_TEXT_MAX];
};
/* Considers only the place. For a node's disk, ask policy_may_store_on() or map_node_may_store(). */
bool policy_may_store(const struct policy *policy, const struct site *site);
/* Whether a node there may have the policy's data on its disk, given whether it encrypts its files. */
bool policy_may_store_on(const struct policy *policy, const struct site *site, bool encrypts);
/* A witness may be there: never_in speaks of bytes, and a witness has none. */
bool policy_may_witness(const struct policy *policy, const struct site *site);
bool policy_may_read(const struct policy *policy, const struct site *site);
bool policy_may_write(const struct policy *policy, const struct site *site);
/* A gateway there may relay a value: where bytes may rest, or anywhere with transit any. */
bool policy_may_relay(const struct policy *policy, const struct site *site);
/* Whether a voter with data there gets a read lease. */
bool policy_reads_locally(const struct policy *policy, const struct site *site);
/* Rank of lead_in that the site meets: 0 is the best, UINT_MAX when it may not lead. Without lead_in, the places in
 * local_in come first, so that writes from there take no detour. */
unsigned policy_lead_rank(const struct policy *policy, const struct site *site);

/* Inner may stand inside outer: over the registered sites and the selectors as text, inner allows nothing that outer
 * forbids. The flaw names the field. */
bool policy_tightens(const struct policy *inner, const struct policy *outer, const struct site *sites,
	unsigned site_count, struct flaw *flaw);
/* The same, but only for the nodes that may store the data. */
bool policy_stores_within(
	const struct policy *inner, const struct policy *outer, const struct site *sites, unsigned site_count);

/* The quorum rule of this policy and the area bits of a member there. */
struct quorum_rule policy_quorum_rule(const struct policy *policy);
bool policy_same_ack(const struct policy *a, const struct policy *b);
uint8_t policy_areas(const struct policy *policy, const struct site *site);

void policy_encode(const struct policy *policy, struct packer *packer);
/* Omits the fields that feature level 1 cannot decode. For anything that released clients read or recompute. */
void policy_encode_level1(const struct policy *policy, struct packer *packer);
enum status policy_decode(struct unpacker *unpacker, struct policy *policy) MUST;
/* A writer leaves out the fields that feature level `level` lacks; a reader refuses them, except for those of level 2.
 * A status other than OK also marks the input as bad. */
enum status policy_codec(struct codec codec, struct policy *policy, uint8_t level);
/* One line for people: "store_in eu; 3 copies, no two in one zone; ack majority; ..." */
void policy_describe(const struct policy *policy, struct text *text);
/* Buffer sizes for the longest selector list and policy description. A policy has eight selector lists, plus
 * copy_in and ack.all_of, which are half as long and leave room for the other fields. */
enum { SELECTORS_TEXT_MAX = SELECTORS_MAX * (SELECTOR_TEXT_MAX + 2), POLICY_TEXT_MAX = 10 * SELECTORS_TEXT_MAX };

#endif
