/* Decides which cluster's history a restore continues, when several clusters have used its targets. See
 * docs/internals/restore.md. Pure. */
#ifndef DOMICILE_POLICY_HISTORY_H
#define DOMICILE_POLICY_HISTORY_H

#include "policy/map/map.h"

/* An admin verb of FEATURE_LINEAGE. It takes and answers like RESTORE_VERB_RULES, with struct history_cluster. */
#define HISTORY_VERB "backup.restore.clusters"

/* What the targets show of one cluster. */
struct history_cluster {
	uint8_t id[LINEAGE_ID_SIZE];
	char name[LINEAGE_NAME_MAX];
	struct lineage lineage;
	uint64_t last_cut;	 /* Of its newest backup; 0 if it has none. */
	uint64_t last_exclusion; /* A version; 0 if it has none. */
};
void history_cluster_merge(struct history_cluster *cluster, const struct history_cluster *more);
void history_cluster_encode(const struct history_cluster *cluster, struct packer *packer);
void history_cluster_decode(struct unpacker *unpacker, struct history_cluster *cluster);

struct history_question {
	const struct history_cluster *clusters; /* Distinct. */
	size_t count;
	const struct cluster_map *map;	      /* Of the cluster that restores. */
	const struct history_cluster *named;  /* It made the backup that the operator named; NULL if none was. */
	const struct history_cluster *chosen; /* The operator's --history; NULL without it. */
	bool is_restoring;		      /* The cluster still lacks a policy of its ancestors. */
	bool own_unlisted; /* It had no backup when they were listed. One that has ended since cannot be chosen. */
};
enum history_outcome {
	HISTORY_CLEAR,
	HISTORY_NO_BACKUP,
	HISTORY_UNCLEAR_BACKUPS,  /* The backups of several clusters could be meant. */
	HISTORY_UNCLEAR_ERASURES, /* A cluster that erased keys could be the source's successor, or a copy. */
};
struct history_answer {
	const struct history_cluster *source; /* Its backups are restored. NULL unless CLEAR or UNCLEAR_ERASURES. */
	struct lineage ancestors;	      /* If CLEAR: what the restore adds to the map's lineage. */
};
enum history_outcome history_choose(const struct history_question *question, struct history_answer *answer);

/* The IDs of a history_answer's ancestors, for a job that runs before they are in the map. */
struct history_ids {
	uint8_t count;
	uint8_t ids[LINEAGE_MAX][LINEAGE_ID_SIZE];
};
void history_ids_codec(struct codec codec, struct history_ids *ids);
void history_ids_encode(const struct history_ids *ids, struct packer *packer); /* Nothing if there are none. */
void history_ids_decode(struct unpacker *unpacker, struct history_ids *ids);   /* Must be the last field. */

/* Whether the exclusions of `cluster` count when a backup with these `rules` is restored into the cluster of `map`. */
bool history_obeys(const struct cluster_map *map, const struct history_ids *pending, const struct cluster_map *rules,
	const uint8_t cluster[LINEAGE_ID_SIZE]);

#endif
