/* A data set whose every key and value can be recomputed, so that millions of them can be verified without being
 * stored. Separate processes preload it, run loads on it and verify it; they share a history directory. */
#ifndef DOMICILE_BENCH_DATASET_H
#define DOMICILE_BENCH_DATASET_H

#include <inttypes.h>

#include "bench/load.h"

enum {
	DATASET_VALUE_SIZE = 512,
	DATASET_PREFIX_MAX = 64,
	DATASET_KEY_MAX = DATASET_PREFIX_MAX + 48,
	DATASET_DIGITS = 10,
	DATASET_BATCH_KEYS = 125, /* Keys that share a hash tag and are preloaded by one transaction. */
	DATASET_INTERLEAVE = 8,	  /* Batches whose keys alternate, so that adjacent keys hash to different shards. */
	DATASET_BLOCK_KEYS = DATASET_BATCH_KEYS * DATASET_INTERLEAVE, /* Keys that differ in the last three digits. */
	DATASET_PRELOADED = 1,					      /* The write ID of every preloaded value. */
	DATASET_WRITERS_MAX = 16,
	DATASET_WINDOW = 16, /* Transactions or scans in flight. */
	DATASET_BULK_TIMEOUT_MS = 60000,
};

/* A line of the history file load-WRITER.tsv: key, kind, outcome, write ID (written or read), version, the planned,
 * sent and completed times (CLOCK_BOOTTIME, ns), and the status name. See tests/lib/linearizability.h for the enums. */
enum { DATASET_RECORD_NUMBERS = 8 };

struct dataset {
	const char *prefix;
	const char *history; /* Directory of the preload's versions and the loads' records. */
	uint64_t keys;	     /* A multiple of DATASET_BLOCK_KEYS. */
	bool subjects;	     /* Each key is a subject, and therefore a batch of its own. */
	uint64_t *versions;  /* Version of each preloaded batch. */
};

/* rows.c */
unsigned dataset_batch_size(const struct dataset *dataset);
uint64_t dataset_batch_of(const struct dataset *dataset, uint64_t key);
uint64_t dataset_batch_key(const struct dataset *dataset, uint64_t batch, unsigned position);
dom_bytes dataset_key(const struct dataset *dataset, uint64_t key, char text[DATASET_KEY_MAX]);
/* Incompressible bytes that identify the key and the write. */
dom_bytes dataset_value(uint64_t key, uint64_t write_id, uint8_t value[DATASET_VALUE_SIZE]);
/* Returns UINT64_MAX, which no write uses, unless `value` is an intact value of this key. */
uint64_t dataset_write_id(uint64_t key, dom_bytes value);

/* The steps return an exit code and print a JSON summary. `versions` is filled by preload and read by the others. */
int dataset_preload(struct dataset *dataset, dom_client *client);
/* Runs until SIGTERM or settings->seconds. Concurrent loads need distinct `writer` numbers. */
int dataset_load(const struct dataset *dataset, struct load_settings *settings, uint64_t writer);
/* Queues a move of every subject to `policy`, or with `wait` waits until all are there. */
int dataset_move(const struct dataset *dataset, dom_client *client, const char *policy, bool wait);
/* Scans one block in every `stride` and checks the whole history. */
int dataset_verify(const struct dataset *dataset, dom_client *client, uint64_t stride);

#endif
