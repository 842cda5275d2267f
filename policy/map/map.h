/* policy/map/map.h: the cluster map: what every node and client knows of the cluster. Regions, nodes, policies,
 * bindings, shards, operations; never a byte of a user's key or value (a prefix binding is an administrator's text).
 * Meta's state machine (replication/meta.h) changes it; everybody else reads a decoded copy by its epoch.
 *
 * Memory: one block given by the owner, sized by limits; arrays in it, no pointers out of it. Pure. One thread. */
#ifndef DOMICILE_POLICY_MAP_H
#define DOMICILE_POLICY_MAP_H

#include "base/feature.h"
#include "base/hash.h"
#include "base/pack.h"
#include "policy/map/access_table.h"
#include "policy/map/backup.h"
#include "policy/map/finalization.h"
#include "policy/map/consent_records.h"
#include "policy/map/autopilot_state.h"
#include "policy/ledger_record.h"
#include "policy/map/lineage.h"
#include "policy/map/recovered_homes.h"
#include "policy/prefix_filter.h"
#include "policy/rules.h"
#include "policy/map/seal.h"

enum {
	MAP_REGIONS_MAX = 64,
	MAP_NODES_MAX = 256,
	MAP_POLICIES_MAX = 1000,
	MAP_BINDINGS_MAX = 10000,
	MAP_SHARDS_MAX = 65536,
	MAP_OPERATIONS_MAX = 256,
	MAP_FEEDS_MAX = 64,
	BINDING_PREFIX_MAX = 256, /* bytes */
	REGION_NAME_MAX = 64,
	CERTIFICATE_SIZE_MAX = 2048,
	ADDRESS_TEXT_MAX = 128,
	ADDRESSES_MAX = 8,
	CLUSTER_NAME_MAX = 64,
	HOST_TEXT_MAX = 64,
	OPERATION_TEXT_MAX = 256,
	OPERATION_POLICIES_MAX = 8,
	MAP_VERSIONS_MAX = 512,	 /* former rules of all policies together */
	POLICY_VERSIONS_MAX = 8, /* of one policy */
	MAP_FORMERS_MAX = 256,	 /* nodes that were decommissioned */
	MAP_RETIRED_MAX = 32,	 /* authorities whose signatures counted before */
};
#define SHARD_WIDTH_MIN ((uint64_t)1 << 40) /* hashes of a shard, at least */

/* The limits at feature level 1. Clients of that level cannot decode a map with more shards. */
enum { LEVEL1_SHARDS_MAX = 8192, LEVEL1_SHARDS_PER_POLICY_MAX = 64 };
enum { LEVEL1_SHARDS_WARNING = LEVEL1_SHARDS_MAX / 8 * 7 }; /* From here on, operators are warned of that. */
#define LEVEL1_SHARD_WIDTH_MIN ((uint64_t)1 << 52)

enum {
	OPERATION_SHARDS_MAX = 512,				  /* Shard ids that an operation can list. */
	OPERATION_STEP_POLICIES_MAX = 2 * OPERATION_POLICIES_MAX, /* Its sources and targets. */
};

/* What a node, or all nodes of a region, are there for; kept by meta. Who is drained gets no new replica and no lead,
 * and its replicas go elsewhere. */
enum node_state {
	NODE_ACTIVE = 0,
	NODE_LEADLESS = 1, /* holds replicas, leads nothing that another may lead: about to be restarted */
	NODE_DRAINING = 2, /* drained, once no replica is left */
	NODE_GONE = 3,	   /* decommissioned; out of the map as soon as meta's membership is without it */
};
enum region_state {
	REGION_ACTIVE = 0,
	REGION_DRAINING = 1,
	REGION_FENCED = 2, /* declared lost: nobody listens to its nodes; what can be replaced elsewhere is */
};
/* Whose signatures count, of one region or as administrators'. One authority is in force; while its key is replaced a
 * successor is pinned beside it, and certificates of both count (docs/operations.md has the steps):
 *
 *	one --START--> two --FINISH--> one, the successor
 *	                 \--CANCEL--> one, as before
 */
struct map_authority {
	uint8_t spki_sha256[32]; /* pinned: of its key */
	uint32_t ca_size;	 /* 0: there is none; of the first administrators' authority, only cas.pem has it */
	uint8_t ca_der[CERTIFICATE_SIZE_MAX];
};
struct map_successor {
	struct map_authority authority; /* ca_size 0: the one in force is alone */
	uint64_t since_epoch;		/* of the map that was the first to have it; 0: none */
};
/* Its key does not count any more. What it signed while it did is judged by it: a node's ledger keeps its certificates.
 */
struct map_retired {
	struct place region;
	struct map_authority authority;
	uint64_t until_epoch; /* of the map that was the first without it */
};

struct map_region {
	char name[REGION_NAME_MAX]; /* last component of the place; unique */
	struct site site;	    /* the region's place and tags */
	double latitude, longitude; /* degrees; NAN: not given */
	uint8_t spki_sha256[32];    /* pinned key of the region's CA, the one in force */
	uint32_t ca_size;
	uint8_t ca_der[CERTIFICATE_SIZE_MAX];
	struct map_successor successor;
	uint8_t state; /* enum region_state */
};
struct address_from {
	char from[SELECTOR_TEXT_MAX];	/* place prefix of who should dial this; "" = default */
	char address[ADDRESS_TEXT_MAX]; /* host:port */
};
struct address_list {
	uint8_t count;
	struct address_from at[ADDRESSES_MAX];
};
/* The address of the longest `from` that contains the dialler's place; the default; NULL when there is none. */
const char *address_for(const struct address_list *list, const struct place *dialler);
void address_list_encode(const struct address_list *list, struct packer *packer);
enum status address_list_decode(struct unpacker *unpacker, struct address_list *list) MUST;

struct map_node {
	uint64_t id, incarnation;
	struct place place;
	uint16_t region;		/* position in regions[] */
	uint8_t issuer_spki_sha256[32]; /* whose key signed its certificate, as it last said */
	struct feature_range features;	/* that its version speaks, as it last said */
	struct address_list addresses;
	char host[HOST_TEXT_MAX];      /* Level 4: its machine, as it last reported (host.h); "" if unknown. */
	uint64_t meta_replica;	       /* its replica of meta's group */
	bool meta_voter;	       /* wanted */
	bool meta_voting;	       /* in fact, as meta's leader last reported */
	uint8_t state;		       /* enum node_state; its region's counts too */
	bool lost;		       /* Level 2: fenced for good by a recovery from a lost quorum. */
	bool lost_with_shard;	       /* Level 4: that recovery was of a shard, so it undid no change of the map. */
	bool encrypts;		       /* Level 3: it has reported that it encrypts its files. Never cleared. */
	bool away;		       /* only while a change is applied that says so; of no map that anybody sees */
	struct ledger_head ledger;     /* the newest that it told; not a rule, so the epoch does not move with it */
	struct ledger_head access_log; /* Level 2: the same for its access logs. */
};
enum subject_kind { SUBJECT_NONE, SUBJECT_BY_SEGMENT, SUBJECT_BY_TAG, SUBJECT_BY_KEY };
enum { SUBJECT_HOMES_MAX = 32 };
struct map_binding {
	uint64_t policy; /* 0 in a subject binding, so that code unaware of subjects refuses its keys. */
	bool exact;
	struct hash128 hash;  /* exact: keyed hash of the key */
	uint16_t prefix_size; /* else: the prefix */
	uint8_t prefix[BINDING_PREFIX_MAX];
	uint64_t pending_operation;  /* not 0: an operation decides on it; writes to its keys are refused meanwhile */
	struct prefix_filter filter; /* Of an exact binding: which prefixes its key may have. */
	uint8_t subject;	     /* enum subject_kind. The fields below apply only if it is not SUBJECT_NONE. */
	uint8_t among_count;
	uint64_t among[SUBJECT_HOMES_MAX]; /* IDs of the policies that a subject may have as its home. */
	uint64_t default_home;		   /* One of `among`, or 0. */
	uint64_t directory;		   /* ID of the policy that stores the directory entries. */
};
struct map_replica {
	uint64_t replica, node;
	uint8_t role; /* enum replica_role */
};
struct map_shard {
	uint64_t id, policy;
	uint64_t hash_first,
		hash_last;	   /* inclusive; UINT64_MAX, 0: none yet (map_shard_empty), it is being split off */
	uint64_t range_epoch;	   /* of the map since which it has this range */
	uint64_t generation;	   /* +1 with each report, new destination and, from level 4, new ack rule. */
	uint64_t membership_index; /* log index of the membership that `replicas` reports; 0: as born */
	uint64_t wanted_epoch;	   /* The last change of `wanted` or, from level 4, of its ack rule. */
	uint8_t replica_count, wanted_count;
	/* The first member_count: in force as last reported. Behind them, as learners or witnesses, who were wanted
	 * since and are not any more: they may have become members, so they are named until a report is without them.
	 */
	uint8_t member_count;
	struct map_replica replicas[REPLICAS_MAX];
	struct map_replica wanted[REPLICAS_MAX]; /* where placement wants it; equal to replicas when settled */
	/* The rule that the group is born with and, by position in `replicas`, the areas of ack that each first member
	 * is in: as the policy was when meta made the shard. A node that comes to its replica later, under a changed
	 * policy, is born like the others or there are two groups in one. Of use while membership_index is 0. */
	struct quorum_rule birth_rule;
	uint8_t birth_areas[REPLICAS_MAX];
	uint64_t lead_wanted; /* node asked to lead by an administrator; 0: by policy */
	uint64_t operation;   /* that moves it; 0: none */
};
/* It is there for an OPERATION_SPLIT, and no key lives in it. */
static inline bool map_shard_empty(const struct map_shard *shard)
{
	return shard->hash_first > shard->hash_last;
}
static inline bool map_shard_has(const struct map_shard *shard, uint64_t hash)
{
	return hash_within(hash, shard->hash_first, shard->hash_last);
}
enum operation_kind {
	OPERATION_POLICY = 1,
	OPERATION_BINDING = 2,
	OPERATION_PLACE = 3,
	OPERATION_DRAIN = 4,	 /* of shards of any policies, without a list: those whose `operation` it is */
	OPERATION_SPLIT = 5,	 /* the upper hashes of a shard become one of their own */
	OPERATION_MERGE = 6,	 /* a shard's hashes go to its neighbour, and the shard goes */
	OPERATION_REBALANCE = 7, /* so that nodes carry alike; likewise without a list */
};
/* A range of hashes goes from one shard to another of the same policy. */
static inline bool operation_of_range(uint8_t kind)
{
	return kind == OPERATION_SPLIT || kind == OPERATION_MERGE;
}
/* By phases. */
static inline bool operation_moves_keys(uint8_t kind)
{
	return kind == OPERATION_BINDING || operation_of_range(kind);
}
/* The shards that it moves or fences are listed in shards_done; else it moves those whose `operation` it is. */
static inline bool operation_lists_shards(uint8_t kind)
{
	return kind != OPERATION_DRAIN && kind != OPERATION_REBALANCE;
}
enum operation_state { OPERATION_RUNNING = 1, OPERATION_DONE = 2, OPERATION_FAILED = 3 };
/* Of one that moves keys; replication/meta.h says what happens in each. Where they live changes at the switch, that is
 * at the end of CLOSE or SEAL. */
enum operation_phase {
	PHASE_NONE = 0,	 /* other kinds */
	PHASE_BIRTH = 1, /* SPLIT: the new shard is awaited, before anybody has to wait for it */
	PHASE_FENCE = 2,
	PHASE_WAIT = 3, /* for those that decide on some of its keys more closely; no shard has a step to do */
	PHASE_COPY = 4,
	PHASE_CLOSE = 5,
	PHASE_SEAL = 6,	 /* CLOSE of one that has no keys to copy; also when it is done */
	PHASE_PURGE = 7, /* the new binding, or ranges, are in force; also of one that is done, and moved keys */
	PHASE_ABORT = 8, /* the old ones are; also of one that failed after it had begun to copy */
};
/* Level 2: the steps of an online move, which stays in PHASE_COPY until its switch (replication/meta/meta_copy.c). */
enum copy_stage {
	STAGE_OFFLINE = 0,  /* The keys are fenced before they are copied. */
	STAGE_QUEUED = 1,   /* Not started; nothing is fenced. */
	STAGE_STREAM = 2,   /* Sources copy their keys while serving them. */
	STAGE_HANDOVER = 3, /* Sources fence the keys and send the last changes. */
	STAGE_RESET = 4,    /* Destinations remove what they received, because a source lost its place in its log. */
};
struct map_operation {
	uint64_t id;
	uint8_t kind, state;
	uint64_t policy, binding_policy; /* 0: none, or several */
	uint32_t steps, steps_done;	 /* shards to move or to fence */
	uint64_t started_us, ended_us;
	char text[OPERATION_TEXT_MAX]; /* what and, when failed, why */
	bool cancelled;		       /* by an administrator; failed, when it is over */
	/* OPERATION_DRAIN: what is left: a node, or (0) the region at this position */
	uint64_t node;
	uint16_t region;
	/* Where it lists its shards, their ids: all `steps` of them, those that are done (the first steps_done) before
	 * those that are not. With more steps than fit, map/steps.c uses this array as a bitmap; only that file may
	 * interpret it. */
	uint64_t shards_done[OPERATION_SHARDS_MAX];
	uint8_t step_policy_count; /* Valid only if map_operation_is_wide(). */
	uint64_t
		step_policies[OPERATION_STEP_POLICIES_MAX]; /* The policies whose shards the bitmap covers, in order. */
	const struct cluster_map *map;			    /* The map that contains this operation. */
	/* That moves keys: */
	uint8_t phase;	      /* enum operation_phase; steps are of this phase */
	uint64_t phase_epoch; /* of the map in which it began */
	uint64_t keys;	      /* counted behind the fences */
	uint64_t version;     /* no row that lay behind the fences, ever, has a higher one */
	uint8_t stage;	      /* enum copy_stage; keeps its last value after PHASE_COPY. */
	uint64_t copy_epoch;  /* Epoch in which the current online copy started from nothing. */
	/* SPLIT, MERGE: */
	uint64_t shard_from, shard_to;
	uint64_t hash_first, hash_last; /* that go */
	/* BINDING: */
	uint32_t batch_size; /* Level 2: number of bindings that change together under `prefix`; 0 if not a batch. */
	uint8_t source_count, target_count;
	uint64_t sources[OPERATION_POLICIES_MAX]; /* policies whose shards are fenced */
	uint64_t targets[OPERATION_POLICIES_MAX]; /* policies to which keys may go; from COPY or SEAL on */
	bool exact;				  /* what is bound, as in struct map_binding */
	struct hash128 hash;
	uint16_t prefix_size;
	uint8_t prefix[BINDING_PREFIX_MAX];
	/* Level 4: the longest erase_within among the deleted policies in which it left bytes; 0 if none is known. */
	uint32_t deleted_within_s;
};

/* Level 4: what erasures need to know of the rebinds that the map has forgotten; see operation_history.h. */
enum { REBOUND_SOURCES_MAX = 256, REBOUND_PREFIX_MAX = 63 };
struct rebound_source {
	uint64_t policy;   /* Its nodes may have the bytes of keys that have left it. It may have been deleted. */
	uint64_t until_us; /* When its erase_within has passed for all of those keys. */
	uint8_t prefix_size;
	uint8_t prefix[REBOUND_PREFIX_MAX]; /* All of those keys begin with it. */
	bool exact;			    /* There is one key, with `hash` and `filter`. The prefix is then empty. */
	struct hash128 hash;
	struct prefix_filter filter; /* Absent if the key's binding had none, or was already gone. */
};
struct forgotten_rebinds {
	uint64_t overflow_until_us; /* The latest until_us of a source for which there was no room; 0 if none. */
	uint32_t count;
	struct rebound_source sources[REBOUND_SOURCES_MAX]; /* A policy can have several. */
};

/* A node that was decommissioned: how far its ledger went, for audits of what was on it. */
struct map_former {
	uint64_t id, incarnation;
	struct place place;
	struct ledger_head ledger, access_log;
	uint64_t gone_us; /* the proposer's wall clock then, as all times in the map */
	bool never_lost;  /* Level 4: no recovery from a lost quorum fenced it. False if it left at a lower level. */
};

/* The rules of a policy that others have taken the place of. */
struct policy_version {
	struct policy rules; /* their epoch: in force from there */
	uint64_t since_us;   /* the proposer's wall clock then, as all times in the map; 0: not known */
	uint64_t until_epoch, until_us;
};

/* Hash table from shard id to position; see map/index.c. */
struct shard_index {
	struct shard_slot {
		uint64_t id; /* 0: free. */
		uint32_t position;
	} * slots;
	uint32_t size;	  /* Slots in use: a power of two, or 0 if the map is not indexed. */
	uint64_t id_next; /* The map's id_next when the table was built. Every shard with a lower id is in it. */
};

struct cluster_map {
	uint64_t epoch;	       /* +1 with each change; 0: no cluster yet */
	uint8_t feature_level; /* in force; never falls. A packed map begins with it, and has the form of that level */
	uint8_t cluster[16];
	char name[CLUSTER_NAME_MAX];
	uint8_t hash_secret[16];
	bool has_alias_secret; /* False until aliases are first used, and in the maps of clients and backups. */
	uint8_t alias_secret[16];
	/* Level 4: the epoch of the last change to the set of subject bindings, or recovery of a home, since aliases
	 * were first used; or 0. Directories log it. A claim under an older map may miss an index. */
	uint64_t alias_epoch;
	struct recovered_homes recovered_homes; /* Empty while alias_epoch is 0. */
	struct map_authority admin;		/* in force, of the administrators */
	struct map_successor admin_successor;
	struct controller_state controller;
	struct backup_state backup;
	struct lineage lineage;
	struct finalization finalization;
	struct forgotten_rebinds forgotten_rebinds;
	struct restore_table *restores; /* In the map's block; see restore_table.h. */
	struct inventory *inventory;	/* In the map's block; see inventory.h. */
	struct signed_rules signed_rules;
	struct consent_records consent;
	struct access_table access;
	uint64_t id_next; /* nodes, replicas, policies, shards, operations: one counter, never reused */
	uint32_t region_count, node_count, policy_count, binding_count, shard_count, operation_count, version_count,
		former_count, retired_count, feed_count;
	uint32_t region_max, node_max, policy_max, binding_max, shard_max, operation_max, version_max, former_max;
	struct map_region *regions;
	struct map_node *nodes;
	struct policy *policies;
	struct map_binding *bindings;	  /* sorted by map_binding_compare, no two equal */
	struct map_shard *shards;	  /* sorted by (policy, hash_first), empty ones by id */
	struct map_operation *operations; /* newest last; the oldest ended ones make room */
	struct policy_version *versions;  /* newest last; the oldest make room */
	struct map_former *formers;	  /* newest last; the oldest make room */
	struct map_retired *retired;	  /* MAP_RETIRED_MAX; newest last; the oldest make room */
	struct feed_definition *feeds;	  /* MAP_FEEDS_MAX, in order of ID; see feed.h. */
	struct shard_index index;
	struct map_loads *loads; /* NULL except while meta places many shards in one change; see map/loads.h. */
};

struct map_limits {
	uint32_t regions, nodes, policies, bindings, shards, operations, versions, formers;
	uint32_t access_size; /* Bytes of access records. A table that does not fit is withheld, which is no error. */
};
extern const struct map_limits map_limits_default;
size_t cluster_map_size(const struct map_limits *limits);
struct cluster_map *cluster_map_init(void *memory, const struct map_limits *limits); /* memory zeroed by the caller */
/* All of it; false: the other one's limits are too small, and it is empty. */
bool cluster_map_copy(const struct cluster_map *map, struct cluster_map *to) MUST;
void cluster_map_encode(const struct cluster_map *map, struct packer *packer);
/* May what is new with this feature be written and sent: base/feature.h. */
static inline bool map_feature(const struct cluster_map *map, enum feature feature)
{
	return map->feature_level >= feature;
}
/* Shard limits at the map's feature level. */
uint32_t map_shard_limit(const struct cluster_map *map);
uint32_t map_policy_shard_limit(const struct cluster_map *map);
uint64_t map_shard_width_min(const struct cluster_map *map);
/* Into an initialised map; on failure the map is empty (epoch 0). UNSUPPORTED: of a level that this program does not
 * speak. Of former rules as many as there is room for are
 * kept, the newest; whatever else does not fit is TOO_LARGE. */
enum status cluster_map_decode(struct bytes bytes, struct cluster_map *map) MUST;

const struct map_region *map_region_find(const struct cluster_map *map, const char *name_or_place);
const struct map_region *map_region_of(const struct cluster_map *map, const struct place *place); /* that contains it */
/* Certificates signed with this key count: in the region, or (NULL) as administrators'. */
bool map_authority_counts(
	const struct cluster_map *map, const struct map_region *region, const uint8_t spki_sha256[32]) MUST;
void map_authority_encode(const struct map_authority *authority, struct packer *packer);
const struct map_node *map_node_find(const struct cluster_map *map, uint64_t id);
/* May a new replica come to it; may it lead. By its own state and its region's; what a policy says comes on top. */
bool map_node_takes_replicas(const struct cluster_map *map, const struct map_node *node);
bool map_node_takes_leads(const struct cluster_map *map, const struct map_node *node);
/* Whether the policy's data may be on the node's disk: by its place and, with `encrypted`, by what it reported. */
bool map_node_may_store(const struct cluster_map *map, const struct policy *policy, const struct map_node *node);
/* The same for a replica of either kind. A witness has no data, so its node need not encrypt. */
bool map_node_may_hold(
	const struct cluster_map *map, const struct policy *policy, const struct map_node *node, bool witness);
bool map_node_fenced(const struct cluster_map *map, uint64_t node); /* lost, or of a fenced region */
bool map_node_lost(const struct cluster_map *map, uint64_t node);
/* The first shard that has a replica there, or is to have one; NULL: none. */
const struct map_shard *map_shard_on(const struct cluster_map *map, uint64_t node);
const struct map_node *map_node_by_place(const struct cluster_map *map, const char *place_or_last_components);
const struct policy *map_policy_find(const struct cluster_map *map, uint64_t id);
const struct policy *map_policy_by_name(const struct cluster_map *map, const char *name);
/* The rules that the policy had at that epoch, and when they came; NULL: none then, or forgotten. *since_us, *until_us
 * 0: not known, still in force. */
const struct policy *map_policy_as_of(
	const struct cluster_map *map, uint64_t policy, uint64_t epoch, uint64_t *since_us, uint64_t *until_us);
const struct map_shard *map_shard_find(const struct cluster_map *map, uint64_t id);
/* Rebuilds the table behind map_shard_find() after shards were added or reordered. Lookups are correct without this
 * call, but may take linear time. */
void map_index_shards(struct cluster_map *map);
/* False if the table cannot tell. Otherwise *shard is the shard, or NULL if the map has none with this id. */
bool map_index_lookup(const struct cluster_map *map, uint64_t id, const struct map_shard **shard);
uint32_t map_index_slots(uint32_t shards); /* Table size for a map with this many shards. */
/* The first of the policy's shards, which are adjacent; NULL if *count is 0. */
const struct map_shard *map_shards_of(const struct cluster_map *map, uint64_t policy, uint32_t *count);
/* Whether the node has a replica of one of the policy's shards that is not a witness. */
bool map_node_has_copy(const struct cluster_map *map, uint64_t policy, uint64_t node);
/* The one of these replicas that is on this node; NULL: none. */
const struct map_replica *map_replica_on(const struct map_replica replicas[], unsigned count, uint64_t node);
/* The order of bindings[]: exact ones first, by hash; then prefixes, the longest first, equally long ones by bytes. */
int map_binding_compare(const struct map_binding *a, const struct map_binding *b);
void map_sort_bindings(struct cluster_map *map);
/* The binding of the longest prefix of `bytes`, whether active or pending; NULL if there is none. */
const struct map_binding *map_binding_enclosing(const struct cluster_map *map, struct bytes bytes);
/* Longest match among the bindings in force: an exact one, else the longest prefix. NULL: no binding covers the key,
 * which is refused. What is in force says map_binding_in_force. A subject binding overrides exact ones. */
const struct map_binding *map_binding_of(const struct cluster_map *map, struct bytes key);
/* The closest binding of the key, if an operation decides on it: writes of the key are refused meanwhile. Or NULL. */
const struct map_binding *map_binding_pending_of(const struct cluster_map *map, struct bytes key);
/* True if the key's pending binding would miss a row that is written to `policy` now. That happens when the prefix
 * around it was unbound as the operation began, so that its policy is not a source. */
bool map_key_would_be_stranded(const struct cluster_map *map, struct bytes key, uint64_t policy);
/* Of just this prefix, or just this key's keyed hash; pending or not. */
const struct map_binding *map_binding_by_prefix(const struct cluster_map *map, struct bytes prefix);
const struct map_binding *map_binding_by_hash(const struct cluster_map *map, struct hash128 hash);
const struct map_shard *map_shard_of(const struct cluster_map *map, uint64_t policy, struct bytes key);
/* Site of a node, or of a certificate's place: tags come from its region. False: no such region. */
bool map_site(const struct cluster_map *map, const struct place *place, struct site *site);
const struct map_operation *map_operation_find(const struct cluster_map *map, uint64_t id);
/* Keys live by this binding now. A pending one is in force when it is the old one, to be bound anew or unbound when its
 * operation (of the same policy) ends; it is not when it is still to come. */
bool map_binding_in_force(const struct cluster_map *map, const struct map_binding *binding);
/* What a running OPERATION_BINDING wants fenced in the shards of `policy`: the prefix (borrowed from the map) or the
 * exact hash. False: nothing of that policy, or it has all its fences. */
bool map_operation_fence(const struct map_operation *operation, uint64_t policy, bool *exact, uint64_t exact_hash[2],
	struct bytes *prefix);
/* What a fence of that operation, in the shards of `policy`, covers is bound to another policy by now, or to none: who
 * still comes there has an old map, or meets a node that has one. So the fence stays. Not so where it may keep out keys
 * that live there: those that a closer binding has left there; and an exact key that has no binding of its own any
 * more, in a policy that some prefix is bound to, which may be the key's. */
bool map_fence_moved(const struct cluster_map *map, uint64_t operation, uint64_t policy, bool exact,
	const uint64_t exact_hash[2], struct bytes prefix);
/* Fences of this operation are wanted: it is not over, and not given up. */
bool map_operation_fences(const struct map_operation *operation);
/* The operation is an online move that has started and has neither switched nor aborted. */
bool map_operation_copies_online(const struct map_operation *operation);
/* The operation's keys now live where it has moved them. It may still be purging the sources. */
bool map_operation_has_switched(const struct map_operation *operation);
/* The operation may take keys out of this shard. */
bool map_operation_has_source(const struct map_operation *operation, const struct map_shard *shard);
/* The operation may bring keys into this shard. */
bool map_operation_has_target(const struct map_operation *operation, const struct map_shard *shard);
/* The key is one that an operation which moves keys is about: it lies behind its fences. */
bool map_operation_has(const struct cluster_map *map, const struct map_operation *operation, struct bytes key);
/* The shard has its step of the operation's phase yet to do. */
bool map_operation_awaits(const struct map_operation *operation, uint64_t shard);
/* The shard has a step in the current phase, done or not. */
bool map_operation_includes(const struct map_operation *operation, uint64_t shard);
/* The operation has too many steps to list their shards. */
static inline bool map_operation_is_wide(const struct map_operation *operation)
{
	return operation_lists_shards(operation->kind) && operation->steps > OPERATION_SHARDS_MAX;
}
/* For meta only. add_step increments `steps`. finish_step increments `steps_done`; the shard must be awaited. */
void map_operation_add_step(struct map_operation *operation, uint64_t shard);
void map_operation_finish_step(struct map_operation *operation, uint64_t shard);
/* A running OPERATION_SPLIT or MERGE wants its hashes fenced in this shard. */
bool map_operation_fences_range(const struct map_operation *operation, uint64_t shard);
/* A split that does not copy, unless it failed: PHASE_SEAL until the switch, then PHASE_PURGE in both shards. */
static inline bool map_splits_in_place(const struct map_operation *operation)
{
	return operation->kind == OPERATION_SPLIT &&
	       (operation->phase == PHASE_SEAL || (operation->phase == PHASE_PURGE && operation->steps == 2));
}
/* Of a fenced range no hash is the shard's (NULL: it is gone) any more: the fence stays, for who has an old map. */
bool map_range_moved(const struct map_shard *shard, uint64_t hash_first, uint64_t hash_last);
/* Whether a running OPERATION_BINDING moves this key of `policy`, while the binding is not yet switched, and where to.
 */
enum map_move {
	MOVE_STAYS = 1, /* another binding covers it more closely, or the new one is of the same policy */
	MOVE_GOES,	/* to *target */
	MOVE_NOWHERE,	/* nothing would cover it */
};
enum map_move map_operation_moves(const struct cluster_map *map, const struct map_operation *operation, uint64_t policy,
	struct bytes key, uint64_t *target);
/* Of any that moves keys, asked in a shard that they may leave: MOVE_GOES to *to; NULL: no shard there has the hash. */
enum map_move map_operation_moves_from(const struct cluster_map *map, const struct map_operation *operation,
	const struct map_shard *from, struct bytes key, const struct map_shard **to);
/* By the map, the key lives in this shard. */
bool map_lives_in(const struct cluster_map *map, const struct map_shard *shard, struct bytes key);
/* The key could be bound by both: one prefix begins with the other. An exact key may have any prefix. */
bool map_operation_overlaps(
	const struct map_operation *operation, bool exact, struct hash128 hash, struct bytes prefix);
/* ... and of the two `inner` is the closer one, or the earlier of two batches. */
bool map_operation_inside(const struct map_operation *inner, const struct map_operation *outer);
/* In this shard a key with the prefix (any, if empty) may be on its way, or have a row though it lives in another; also
 * when that is over, for states that may be old. */
bool map_moves_under(const struct cluster_map *map, const struct map_shard *shard, struct bytes prefix);
/* Equal as long as no operation has moved keys meanwhile, of those that the map still knows. */
uint64_t map_switches(const struct cluster_map *map);
/* ... and it knows all that came after the operation with this id (0: all). Ended ones make room for others. */
bool map_operations_since(const struct cluster_map *map, uint64_t operation);
/* Policies whose bindings in force can hold a key with this prefix: the binding of the prefix itself, all below it, and
 * each exact one whose filter matches. In order of id; the count, or max + 1 when there are more than max. Scans and
 * watches on every port choose their policies here. */
unsigned map_policies_under(const struct cluster_map *map, struct bytes prefix, uint64_t *policies, unsigned max);

#endif
