/* The part of the cluster map that lists what a restored cluster still lacks: the targets, policies and feeds of its
 * predecessors, and the policies of its own that it has lost with their nodes. Only meta changes it
 * (replication/meta/backup/inventory.c). It is empty below FEATURE_INVENTORY. See docs/internals/restore.md. Pure. */
#ifndef DOMICILE_POLICY_MAP_INVENTORY_H
#define DOMICILE_POLICY_MAP_INVENTORY_H

#include "policy/map/feed.h"
#include "policy/map/held.h"
#include "policy/map/removed.h"

enum { INVENTORY_TARGETS_MAX = 2 * BACKUP_TARGETS_MAX };

/* A predecessor's target that is not attached. No target of the cluster has its name. */
struct absent_target {
	char name[BACKUP_TARGET_NAME_MAX];
	char url[BACKUP_TARGET_URL_MAX];
	struct place place;
	uint8_t fingerprint[BACKUP_TARGET_FINGERPRINT_SIZE];
	uint8_t identity[BACKUP_IDENTITY_SIZE]; /* Zero if the predecessor did not know it. */
};

/* A predecessor's policy. The cluster may have a policy of that name, with or without the predecessor's keys. */
struct inherited_policy {
	char name[POLICY_NAME_MAX];
	uint64_t holders; /* Bit per position in `targets`: that absent target may have keys of the policy. */
	bool unrestored;  /* No restore has written all of its keys, and the operator has not given them up. */
	bool begun;	  /* It is unrestored, but a restore of all its keys has begun to write. */
	bool awaited;	  /* With `unrestored`: `cluster restore` means to bring it back. See awaited.h. */
	bool is_home;	  /* A subject binding of an ancestor had it among its homes. */
	uint8_t cluster[LINEAGE_ID_SIZE]; /* The ancestor whose backups have those keys, or this cluster. */
	/* Level 5. A successor inherits none of these. */
	bool unfilled; /* With `awaited`: the policy does not serve. See policy/restore/unfilled.h. */
	bool given_up; /* Without `unrestored`: the operator has given up its keys. */
	bool emptied;  /* A shard has started empty, and its keys are neither restored nor given up. */
	/* With `emptied`: a restore counts only if it began to write in a later epoch. */
	uint64_t emptied_epoch;
	/* With `emptied`, or with `given_up` after a loss: this cluster's backups with a higher ID lack the keys. */
	uint64_t intact_backup;
	/* The cluster has lost the policy's nodes. This outlasts the restore, because their backups do. */
	bool was_lost;
	/* With `was_lost`: its backups up to this ID reflect no erasure from this version on, although the lost nodes
	 * may have archived later versions. */
	uint64_t lost_backup, lost_version;
};

static inline bool inherited_policy_lacks_keys(const struct inherited_policy *policy)
{
	return policy->unrestored || policy->given_up || policy->emptied;
}

/* A predecessor's feed. It becomes a lost feed of this cluster in the change that binds its first key. */
struct pending_feed {
	struct feed_definition definition; /* Its `home` is not used. */
	char home[POLICY_NAME_MAX];	   /* Empty for a feed of all homes. */
};

struct inventory {
	uint32_t target_count, policy_count, feed_count, held_count;
	uint32_t target_max, policy_max, feed_max, held_max;
	struct absent_target *targets;
	struct inherited_policy *policies; /* Without absent targets, only those that lack keys. */
	struct pending_feed *feeds;
	struct held_record *held;	/* By rising version. See held.h. */
	struct removed_targets removed; /* Also in a cluster without ancestors. inventory_codec() leaves it out. */
};

/* Whether the cluster lacks nothing, and has given up no policy. */
static inline bool inventory_is_empty(const struct cluster_map *map)
{
	return map->inventory->target_count + map->inventory->policy_count + map->inventory->feed_count == 0;
}

/* Lookups return NULL if there is no match. */
const struct absent_target *inventory_target_by_name(const struct cluster_map *map, const char *name);
const struct inherited_policy *inventory_policy_by_name(const struct cluster_map *map, const char *name);
const struct pending_feed *inventory_feed_by_name(const struct cluster_map *map, const char *name);
bool inventory_policy_is_unrestored(const struct cluster_map *map, const char *name);
bool inventory_has_unrestored_policy(const struct cluster_map *map);
/* The absent targets that may have keys of the policy, as in inherited_policy.holders. The keys of a policy that no
 * predecessor had may be in any of them. */
uint64_t inventory_holders_of(const struct cluster_map *map, const char *policy);

struct absent_target absent_target_of(const struct backup_target *target);
/* Whether both are the same directory or bucket prefix, whatever their names and URLs. The identity outlasts a rotation
 * of the key. The fingerprint, which depends on the target's random salt, outlasts the loss of the identity object. */
bool absent_target_is(const struct absent_target *absent, const struct backup_target *target);
const struct absent_target *inventory_target_like(const struct cluster_map *map, const struct absent_target *target);
/* The absent target whose name or URL a new target has, although it is another store. With a zero fingerprint, which
 * stands for an empty store, that is any with its name or URL. */
const struct absent_target *inventory_displaced_by(const struct cluster_map *map, const struct backup_target *target);

/* For the map's own code. A map whose limits have no room for the inventory gets none in a copy: such maps only route.
 */
size_t inventory_size(const struct map_limits *limits);
struct inventory *inventory_init(void *memory, const struct map_limits *limits);
void inventory_clear(struct inventory *inventory);
void inventory_copy(const struct inventory *inventory, struct inventory *to);
uint64_t inventory_digest(const struct inventory *inventory);
struct map_cutter;
/* `level` is the feature level of the encoding. `cutter` may be NULL. */
void inventory_codec(struct codec codec, struct inventory *inventory, uint8_t level, struct map_cutter *cutter);
void absent_target_codec(struct codec codec, struct absent_target *target);
void inherited_policy_codec(struct codec codec, struct inherited_policy *policy, uint8_t level);
void pending_feed_codec(struct codec codec, struct pending_feed *feed);

#endif
