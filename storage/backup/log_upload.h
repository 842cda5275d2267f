/* Copies a node's ledger and access logs from its data directory to a target. It only reads the files, and checks their
 * hashes, so it may run while the node appends to them. The index is stored last. All calls block. */
#ifndef DOMICILE_STORAGE_BACKUP_LOG_UPLOAD_H
#define DOMICILE_STORAGE_BACKUP_LOG_UPLOAD_H

#include "storage/backup/log_objects.h"

/* An object is stored again with its new blocks until it has this many bytes, so a quiet log has few objects. */
enum { LOG_OBJECT_GOAL = 128 << 10 };

struct data_keys;

struct log_uploader {
	struct log_archive archive;
	const char *data;	     /* The data directory. */
	struct data_keys *data_keys; /* The node's, which decrypt its access logs. */
	struct backup_salt salt;     /* Random. Each object changes it. */
	struct log_index *index;
	atomic_bool stop; /* Another thread may set it. No further file is read then. */
};

/* How far one log is durable on the node. */
struct log_extent {
	uint64_t policy;
	uint64_t base, last; /* Sequences of its first and last block. */
	uint64_t through_us; /* Every record up to this Unix time is in it or before it. */
	uint32_t keep_s;
};

/* Replaces the index with the target's, if that has a valid one. Otherwise stores it as it is, with nothing archived,
 * so that objects without an index are a sign that it was removed. */
enum status log_upload_begin(struct log_uploader *uploader) MUST;
/* Follows log_upload_begin(), and sets *sequence to the last record that the archive has of the ledger. After damage or
 * a rollback the two differ, and *sequence is 0. The objects whose records the node lacks are then copied to other
 * names, because the next upload replaces them. */
enum status log_upload_compare_ledger(struct log_uploader *uploader, uint64_t *sequence) MUST;
/* Stores the blocks that the index lacks, and adds them to it. After a failure it has those that were stored. */
enum status log_upload_access(struct log_uploader *uploader, const struct log_extent *extent, const char *policy,
	const struct backup_key *key) MUST;
/* Stores the map unless it is empty, the ledger from record `first` to the index's head, and then the index. */
enum status log_upload_finish(struct log_uploader *uploader, struct bytes map, uint64_t first) MUST;

#endif
