/* Reads the objects that hold some of an archive's segments, fetching ahead. If a bundle has been merged and deleted
 * since the archive was listed, it reads the merged one instead. So it may return a record twice, or one of a segment
 * that was not asked for. Blocks. */
#ifndef DOMICILE_STORAGE_BACKUP_CHANGE_READER_H
#define DOMICILE_STORAGE_BACKUP_CHANGE_READER_H

#include "storage/backup/archive.h"

typedef bool backup_segment_filter_fn(const void *arg, const struct backup_rect *segment);

struct backup_change_reader;
/* Borrows the archive, and what `access` points to. NULL: out of memory. */
struct backup_change_reader *backup_change_reader_new(const struct backup_stream_access *access,
	const struct backup_archive *archive, backup_segment_filter_fn *is_needed, const void *arg) MUST;
void backup_change_reader_free(struct backup_change_reader *reader);	       /* Accepts NULL. */
uint64_t backup_change_reader_size(const struct backup_change_reader *reader); /* Stored bytes of all its objects. */

/* Opens the next object and gives its stored bytes; END after the last. After a failure it goes on with the next. */
enum status backup_change_reader_open_next(
	struct backup_change_reader *reader, uint64_t *size, struct backup_error *error) MUST;
/* The open object's next record; END after its last. *bounds has the hashes that a CLEAR applies to. */
enum status backup_change_reader_next(struct backup_change_reader *reader, struct backup_record *record,
	struct backup_rect *bounds, struct backup_error *error) MUST;

#endif
