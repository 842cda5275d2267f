/* A node's answer to a poll by the placement controller: the nodes that it hears, and the load of its replicas. It goes
 * straight to meta's leader and never enters the log. It costs 8 bytes per node and 17 per replica, and idle followers
 * are left out. */
#ifndef DOMICILE_POLICY_CONTROLLER_LOAD_REPORT_H
#define DOMICILE_POLICY_CONTROLLER_LOAD_REPORT_H

#include "base/pack.h"

struct shard_load {
	uint64_t shard;
	bool leader;
	bool bloated;	   /* The size includes many deleted rows that await compaction, as after a split. */
	bool indivisible;  /* Much of the size is one large value, which no split would make smaller. */
	uint32_t size_kib; /* Only a leader's counts. */
	uint32_t rate;	   /* Per second: reads served by this replica and, at the leader, log entries applied. */
};

/* A report is one header, then any number of shard loads. */
size_t load_report_size(size_t heard_count, size_t shard_count);
void load_report_begin(struct packer *packer, bool disk_full, const uint64_t heard[], uint16_t heard_count);
void load_report_add(struct packer *packer, const struct shard_load *load);

struct load_report {
	bool disk_full; /* The sender has no room for another replica. */
	struct unpacker heard, shards;
};
bool load_report_open(struct bytes bytes, struct load_report *report); /* False: malformed. Borrows the bytes. */
bool load_report_next_heard(struct load_report *report, uint64_t *node);
bool load_report_next_shard(struct load_report *report, struct shard_load *load);

#endif
