/* A node's answer to a poll by the placement controller: its disk, the nodes that it hears, and the load of its
 * replicas. It goes straight to meta's leader and never enters the log. It costs 8 bytes per node and 17 per replica,
 * and idle followers are left out. */
#ifndef DOMICILE_POLICY_CONTROLLER_LOAD_REPORT_H
#define DOMICILE_POLICY_CONTROLLER_LOAD_REPORT_H

#include "base/pack.h"

struct shard_load {
	uint64_t shard;
	bool leader;
	bool bloated;	   /* The size includes many deleted rows that await compaction, as after a split. */
	bool indivisible;  /* The size is no reason to split: much of it is one large value, or feeds' backlogs. */
	uint32_t size_kib; /* Only a leader's counts. */
	uint32_t rate;	   /* Per second: reads served by this replica and, at the leader, log entries applied. */
};

struct disk_report {
	bool full;		/* The sender has no room for writes. */
	bool failing;		/* Its disk keeps being damaged. Releases before 0.5.0 ignore this. */
	bool measured;		/* The sizes below are present; needs FEATURE_CAPACITY. */
	uint64_t free_bytes;	/* In the data directory's file system. */
	uint64_t data_bytes;	/* Of all its replicas. */
	uint64_t learner_bytes; /* The part of data_bytes in copies that are still joining their shards. */
};

/* A report is one header, then any number of shard loads. */
size_t load_report_size(bool disk_measured, size_t heard_count, size_t shard_count);
void load_report_begin(
	struct packer *packer, const struct disk_report *disk, const uint64_t heard[], uint16_t heard_count);
void load_report_add(struct packer *packer, const struct shard_load *load);

struct load_report {
	struct disk_report disk;
	struct unpacker heard, shards;
};
bool load_report_open(struct bytes bytes, struct load_report *report); /* False: malformed. Borrows the bytes. */
bool load_report_next_heard(struct load_report *report, uint64_t *node);
bool load_report_next_shard(struct load_report *report, struct shard_load *load);

#endif
