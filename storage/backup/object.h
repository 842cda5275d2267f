/* Compressed, encrypted and authenticated objects (docs/internals/backup-format.md). A writer builds one in memory
 * without blocking, and needs its name only at the end. A reader streams one from a store in constant memory and
 * returns only authenticated data. Each is used by one thread at a time. */
#ifndef DOMICILE_STORAGE_BACKUP_OBJECT_H
#define DOMICILE_STORAGE_BACKUP_OBJECT_H

#include "base/backup_key.h"
#include "base/buffer.h"
#include "storage/backup/record.h"
#include "storage/backup/store.h"

enum {
	BACKUP_BLOB_MAX = 256 << 20,
};

struct backup_writer;
struct backup_writer *backup_writer_new(void) MUST; /* NULL: out of memory. */
void backup_writer_free(struct backup_writer *writer);
/* Starts an object and discards the previous one. Reusing a writer avoids allocations and page faults. */
void backup_writer_begin(struct backup_writer *writer, const struct backup_key *key, const struct backup_salt *salt);
/* Copies the record. A failure is reported by backup_writer_finish(). */
void backup_writer_add(struct backup_writer *writer, const struct backup_record *record);
/* Bytes added so far, before compression. */
uint64_t backup_writer_size(const struct backup_writer *writer);
/* Ends the current block. Returns the size that the object has if nothing more is added. */
uint64_t backup_writer_flush(struct backup_writer *writer);
/* Call once per object. *object is for backup_store_put() under `name`, and is valid until the next begin or free. */
enum status backup_writer_finish(
	struct backup_writer *writer, const char *name, struct bytes *object, struct backup_error *error) MUST;

/* Reading blocks. CORRUPT: the object is truncated, altered or renamed. DENIED: it has another key. */
struct backup_reader;
enum status backup_reader_open(struct backup_store *store, const char *name, const struct backup_key *key,
	struct backup_reader **reader, struct backup_error *error) MUST;
/* END after the last record. The record's bytes are valid until the next call. */
enum status backup_reader_next(
	struct backup_reader *reader, struct backup_record *record, struct backup_error *error) MUST;
void backup_reader_close(struct backup_reader *reader); /* Accepts NULL. */

/* The salt in an object's header, without a key and so without authentication. Blocks. */
enum status backup_object_salt(
	struct backup_store *store, const char *name, struct backup_salt *salt, struct backup_error *error) MUST;

/* A blob is an object that is written and read whole. Both calls block. */
enum status backup_blob_put(struct backup_store *store, const char *name, const struct backup_key *key,
	const struct backup_salt *salt, struct bytes content, struct backup_error *error) MUST;
enum status backup_blob_get(struct backup_store *store, const char *name, const struct backup_key *key,
	struct buffer **content, struct backup_error *error) MUST;
/* The same for a key that the target's identity has confirmed. An object with another key is then CORRUPT. */
enum status backup_blob_get_own(struct backup_store *store, const char *name, const struct backup_key *key,
	struct buffer **content, struct backup_error *error) MUST;

#endif
