/* The latest change of each key, kept on disk so that a replay's memory does not grow with the number of changes.
 * Keys and values are encrypted with a random key that is only in memory, so the files hold nothing that an erasure
 * would have to remove. Creates no file until the first put. Blocks; one thread at a time. */
#ifndef DOMICILE_STORAGE_BACKUP_SCRATCH_H
#define DOMICILE_STORAGE_BACKUP_SCRATCH_H

#include "storage/backup/record.h"

struct backup_scratch;
struct data_keys;

/* `dir` must exist, and serve no other scratch store until this one is freed. If `keys` has a key for the node, it also
 * encrypts the files, and with them the indexes. NULL: out of memory. */
struct backup_scratch *backup_scratch_new(const char *dir, struct data_keys *keys) MUST;
/* Records are stored and walked by their index, which the random key does not cover. By default it is the key, so a
 * store for users' keys needs this call before its first put. Distinct keys must have distinct indexes. */
enum { BACKUP_SCRATCH_INDEX_MAX = 320 };
typedef struct bytes backup_scratch_index_fn(const void *arg, struct bytes key, uint8_t out[BACKUP_SCRATCH_INDEX_MAX]);
void backup_scratch_index_by(struct backup_scratch *scratch, backup_scratch_index_fn *index, const void *arg);
void backup_scratch_free(struct backup_scratch *scratch); /* Removes its files. Accepts NULL. */
/* Removes the files that a crash left in `dir`. */
enum status backup_scratch_remove(const char *dir) MUST;

/* Keeps a PUT or DELETE unless the key has one with a higher stamp. */
enum status backup_scratch_put(struct backup_scratch *scratch, const struct backup_record *record) MUST;
enum status backup_scratch_commit(struct backup_scratch *scratch) MUST; /* Makes the puts visible. */
/* NOT_FOUND. The record is valid until the next get. */
enum status backup_scratch_get(struct backup_scratch *scratch, struct bytes key, struct backup_record *record) MUST;

/* Starts a walk, in index order, over the records whose indexes have this prefix. */
enum status backup_scratch_seek(struct backup_scratch *scratch, struct bytes prefix) MUST;
/* END after the last record. The record is valid until the next step of the walk. */
enum status backup_scratch_next(struct backup_scratch *scratch, struct backup_record *record) MUST;

#endif
