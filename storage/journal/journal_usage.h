/* Which data keys have bytes in which segment files. A file counts for a key from the first write until it is unlinked:
 * a recycled file keeps earlier bytes between its batches and behind the last one. Runs on the journal's thread. */
#ifndef DOMICILE_STORAGE_JOURNAL_USAGE_H
#define DOMICILE_STORAGE_JOURNAL_USAGE_H

#include "storage/disk.h"
#include "storage/encryption/data_keys.h"

struct key_in_segment;

/* Zeroed, it is empty. */
struct journal_usage {
	struct key_in_segment *items; /* By segment, and then by key. */
	size_t count;
};

void journal_usage_deinit(struct journal_usage *usage);
/* Ignores DATA_KEY_NONE. False if out of memory. */
bool journal_usage_add(struct journal_usage *usage, uint64_t segment, uint32_t key, uint64_t bytes) MUST;
/* Adds every envelope in the file, also those of torn batches and of its earlier names. Reads all of it. With
 * `known_only`, it skips those whose key is not in `keys`: a value in plain text may look like an envelope. */
enum status journal_usage_scan(struct journal_usage *usage, uint64_t segment, struct disk_file *file,
	struct data_keys *keys, bool known_only) MUST;
void journal_usage_rename(struct journal_usage *usage, uint64_t from, uint64_t to);
void journal_usage_drop(struct journal_usage *usage, uint64_t segment);
void journal_usage_report(const struct journal_usage *usage, key_usage_fn *fn, void *arg);

#endif
