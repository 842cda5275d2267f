/* What a shard's leader tells the backup coordinator about one stream. Reports are volatile and repeated, and each is
 * complete, so a new meta leader needs nothing from the previous one. Pure. */
#ifndef DOMICILE_POLICY_BACKUP_REPORT_H
#define DOMICILE_POLICY_BACKUP_REPORT_H

#include "policy/map/backup.h"

struct backup_report {
	uint64_t shard;
	uint64_t stream;		/* backup_stream.id */
	uint64_t hash_first, hash_last; /* The range that this report is about. It counts if the map has the same. */
	uint64_t base;			/* The latest base that the shard has started to scan; 0: none. */
	bool scanned;			/* Stored pieces of `base` cover the whole range. */
	bool gap;			/* Changes are missing since the scan of `base` began. */
	uint64_t bytes;			/* Of keys and values scanned for `base`; for progress only. */
	uint64_t highest;		/* The shard's highest version, so at least that of every scanned row. */
	uint64_t archived;		/* Objects in the target cover the range through this version; 0: not yet. */
	uint64_t lag_us;		/* Age of the oldest change that is not in the target; 0: none. */
	bool permanent;			/* Retrying will not clear `error`. */
	char error[BACKUP_CAUSE_MAX];	/* Why the latest attempt to write failed; empty after a success. */
};

void backup_report_encode(const struct backup_report *report, struct packer *packer);
void backup_report_decode(struct unpacker *unpacker, struct backup_report *report); /* Sets unpacker->bad. */

/* Appends an error with its long object names shortened, so that the reason after them fits in BACKUP_CAUSE_MAX. */
void backup_cause_add(struct text *cause, const char *error);

/* The coordinator's sum of the reports about one stream. The admin verb "backup.progress" returns one per stream. */
struct backup_progress {
	uint32_t shards;
	uint32_t reporting;	      /* Shards with a fresh report. */
	uint32_t done;		      /* Shards that have finished the running backup's stage. */
	uint64_t bytes;		      /* Scanned for the running backup. */
	uint64_t lag_us;	      /* The highest archive lag of a shard. A silent shard lags by its silence. */
	char error[BACKUP_CAUSE_MAX]; /* Why a shard cannot write to the target; empty if all can. */
};

void backup_progress_encode(uint64_t stream, const struct backup_progress *progress, struct packer *packer);
/* Returns the stream's ID. Sets unpacker->bad. */
uint64_t backup_progress_decode(struct unpacker *unpacker, struct backup_progress *progress);

#endif
