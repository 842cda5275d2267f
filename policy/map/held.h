/* The erasure records that meta holds for policies without nodes (policy_awaits_nodes()), until their shards have them.
 * They are in the maps of meta and the nodes, but not in those of clients or backups. Only
 * replication/meta/restore/held.c changes them. Pure. */
#ifndef DOMICILE_POLICY_MAP_HELD_H
#define DOMICILE_POLICY_MAP_HELD_H

#include "base/codec.h"
#include "policy/map/map.h"

enum { HELD_RECORDS_MAX = 16000 };

/* Stands for a subject if it has `subject_by`, for a prefix if it has only `prefix_size`, and otherwise for a key. */
struct held_record {
	uint64_t policy;      /* ID. The record counts for this policy alone. */
	struct hash128 hash;  /* Keyed, of the name. */
	uint32_t prefix_size; /* Bytes of the erased prefix, or of the prefix of the subject's binding. */
	uint8_t subject_by;   /* enum subject_kind */
	/* Meta sets these two. */
	uint64_t version; /* Of the erasure. It rises from each record to the next. */
	uint64_t untaken; /* The shard with this hash is the next that must report that it has the record. */
};

/* Without the fields that meta sets. */
void held_name_codec(struct codec codec, struct held_record *record);
void held_record_codec(struct codec codec, struct held_record *record);

bool held_records_contain(const struct cluster_map *map, const struct held_record *name);
bool held_records_are_full(const struct cluster_map *map);
bool held_records_await_policy(const struct cluster_map *map, uint64_t policy);
/* Whether the shard needs the record. The hash of a key does not tell its shard, so every shard needs that. */
bool held_record_concerns(const struct held_record *record, const struct map_shard *shard);
/* Whether the shard's report would advance the record. */
bool held_record_awaits(const struct held_record *record, const struct map_shard *shard);

#endif
