/* What domctl and nodes exchange for a restore (docs/internals/restore.md). Nothing here holds a user's key: a prefix
 * or subject is named by its keyed hash. Pure. The decoders report malformed input in unpacker->bad. */
#ifndef DOMICILE_POLICY_RESTORE_H
#define DOMICILE_POLICY_RESTORE_H

#include "policy/map/history.h"
#include "policy/map/subject.h"

/* Admin verbs. The first two read a target. Their answer is a status byte, followed by a text unless it is OK. */
#define RESTORE_VERB_POINTS "backup.restore.points" /* A source's target, and a flag for windows -> points. */
#define RESTORE_VERB_RULES  "backup.restore.rules"  /* A source [, a feature level] -> the map at its version. */
#define RESTORE_VERB_START  "restore.start"	    /* A request -> nothing. */
#define RESTORE_VERB_STATUS "restore.status"	    /* A restore's ID, or 0 for all -> jobs. */
#define RESTORE_VERB_CANCEL "restore.cancel"	    /* The same. */
/* At level 3 those jobs are the parts that the node speaks for (restore_table.h). With this byte after the ID, they are
 * the node's own jobs. */
enum { RESTORE_OWN_JOBS = 1 };

enum { RESTORE_CAUSE_MAX = 640 };

struct restore_source {
	char target[BACKUP_TARGET_NAME_MAX];
	char policy[POLICY_NAME_MAX];
	uint8_t cluster[16]; /* That made the backup. */
	uint64_t backup;
	uint64_t version; /* To restore; at least the backup's cut. */
};

enum restore_point_kind {
	RESTORE_POINT_HERE = 1,
	RESTORE_POINT_ELSEWHERE, /* The backup put this policy in another target, which `source` names. */
	RESTORE_POINT_DAMAGED,	 /* The manifest cannot be read. Only target, cluster and backup are set. */
};
/* One policy of one backup. */
struct restore_point {
	uint8_t kind;		      /* enum restore_point_kind */
	struct restore_source source; /* Its version is the cut. */
	uint64_t through; /* The last version that can be restored from it; the cut unless windows were asked for. */
};

enum restore_scope { RESTORE_ALL, RESTORE_PREFIX, RESTORE_SUBJECT };
struct restore_selection {
	uint8_t scope;	     /* enum restore_scope */
	uint32_t size;	     /* Bytes of the prefix. */
	struct hash128 hash; /* Of the prefix or subject, with the backup's secret. */
};

enum restore_mode {
	RESTORE_CHECK = 1, /* Authenticates the backup. */
	RESTORE_COMPARE,   /* Counts what a WRITE would do. */
	RESTORE_WRITE,	   /* The only mode that survives a restart. */
};
/* One job. The jobs of a restore have the same ID, and differ in their mode or policy. */
struct restore_request {
	uint64_t id;
	uint8_t mode;		    /* enum restore_mode */
	bool overwrite;		    /* Keys that differ are replaced. */
	bool relocate;		    /* Keys may go to places that their policy did not allow in the backup. */
	bool skips_lost_exclusions; /* The target may lack some of them. */
	uint64_t rate;		    /* Bytes of keys and values per second; 0: unlimited. */
	uint64_t map_epoch;	    /* The job waits for this map, which has the rules that domctl created. */
	struct restore_source source;
	struct restore_selection selection;
	/* Only for a CHECK or COMPARE, since a WRITE finds them in the map. They follow the encoded request in a START.
	 */
	struct history_ids ancestors;
};

enum restore_count {
	RESTORE_WRITTEN,   /* Keys that were missing. */
	RESTORE_REPLACED,  /* Keys that differed and were overwritten. */
	RESTORE_UNCHANGED, /* Keys that have the backup's value and expiry time. */
	RESTORE_DIFFERING, /* Keys that differ and were kept. */
	RESTORE_EXPIRED,
	RESTORE_EXCLUDED, /* Keys that were erased after the backup. */
	RESTORE_REFUSED,  /* Keys or subjects that today's rules do not let this job write. */
	RESTORE_SUBJECTS, /* Directory entries that were missing. */
	RESTORE_BYTES,	  /* Of the keys and values that were written or replaced. */
	RESTORE_COUNTS,
};
enum restore_state { RESTORE_QUEUED = 1, RESTORE_RUNNING, RESTORE_COMPLETE, RESTORE_FAILED, RESTORE_CANCELLED };
struct restore_progress {
	uint8_t state;		       /* enum restore_state */
	uint8_t status;		       /* enum status, of a failure. */
	uint64_t started_us, ended_us; /* Unix time; the second is 0 until the job ends. */
	uint64_t done, total;	       /* Stored bytes of the backup. */
	uint64_t position;	       /* Rows of the replay that need no more work. */
	uint64_t counts[RESTORE_COUNTS];
	char cause[RESTORE_CAUSE_MAX]; /* Of a failure, or else of the first refusal. */
};

static inline bool restore_has_ended(const struct restore_progress *progress)
{
	return progress->state >= RESTORE_COMPLETE;
}

/* An exact binding of a backup, as a cluster with another hash secret has to store it. A CHECK finds these, and they
 * follow each job in an answer as one byte string. */
struct restore_rehash {
	struct hash128 old_hash, hash;
	struct prefix_filter filter;
};

void restore_source_codec(struct codec codec, struct restore_source *source);
void restore_request_codec(struct codec codec, struct restore_request *request);
void restore_progress_codec(struct codec codec, struct restore_progress *progress);
void restore_source_encode(const struct restore_source *source, struct packer *packer);
void restore_source_decode(struct unpacker *unpacker, struct restore_source *source);
void restore_point_encode(const struct restore_point *point, struct packer *packer);
void restore_point_decode(struct unpacker *unpacker, struct restore_point *point);
void restore_request_encode(const struct restore_request *request, struct packer *packer);
void restore_request_decode(struct unpacker *unpacker, struct restore_request *request);
void restore_progress_encode(const struct restore_progress *progress, struct packer *packer);
void restore_progress_decode(struct unpacker *unpacker, struct restore_progress *progress);
void restore_rehash_encode(const struct restore_rehash *rehash, struct packer *packer);
void restore_rehash_decode(struct unpacker *unpacker, struct restore_rehash *rehash);

/* `key` may be a marker's or an entry's. `rules` are the backup's, and `subject` is the key's by them. */
bool restore_selects(const struct restore_selection *selection, const struct cluster_map *rules, struct bytes key,
	const struct subject *subject);
/* A node of the map on which `now` may store data although `then` could not; NULL if there is none. */
const struct map_node *restore_foreign_node(
	const struct cluster_map *map, const struct policy *then, const struct policy *now);

#endif
