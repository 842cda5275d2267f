/* storage/journal_internal.h: the journal's parts, by duty:
 *
 *   journal.c          appends, tickets, reading back, trimming
 *   journal_damage.c   read errors, damaged segments, and logs with holes
 *   journal_erase.c    what must leave the disk, and a look whether it did
 *   journal_flush.c    a flush: begun and ended on the journal's thread, run on any
 *   journal_limit.c    keeps the files within a size
 *   journal_recover.c  what a directory holds at open
 *   journal_replay.c   hands out a group's log, at open or later
 *   journal_keys.c     which key an entry gets, and its encryption;  journal_usage.c  which keys the files have
 *   journal_index.c    where what is still needed stands;  journal_record.c  bytes
 *
 * Life of a record: ring (pending, numbered by its ticket) -> batch of a flush -> position in the index.
 * Life of a segment: active -> full -> free (nothing needed is in it, and a durable MARK says so) -> renamed to be
 * active again, or removed. Segments go free in the order of their sequence only, so that what is on disk is always the
 * journal's end and no record outlives a later one that takes its meaning away.
 *
 * The index is ahead of the disk where something went (cut, trim, remove) and behind it where something came. So a
 * segment is declared free only in a batch that takes along everything that was pending. */
#ifndef DOMICILE_STORAGE_JOURNAL_INTERNAL_H
#define DOMICILE_STORAGE_JOURNAL_INTERNAL_H

#include "storage/disk.h"
#include "storage/journal/journal.h"
#include "storage/journal/journal_index.h"
#include "storage/journal/journal_keys.h"
#include "storage/journal/journal_record.h"
#include "storage/journal/journal_usage.h"

enum {
	COPY_SIZE_MAX = 1 << 20, /* bytes moved out of the oldest segment by one flush, unless one record has more */
	COPY_COUNT_MAX = 4096,
	RESERVE_MAX = 4 << 20,	  /* behind the last batch, allocated: for what must be written when the disk is full */
	SEGMENTS_BEFORE_COPY = 3, /* so many hold what is needed: the oldest, if it holds little, is emptied */
};

struct pending {
	struct record record;
	struct buffer *body;  /* NULL: empty */
	struct held_key *key; /* A reference to record.key; NULL: plain text. */
	uint64_t previous;    /* ticket of the record of the same group before it; 0: none */
	bool dead;	      /* something pending behind it took its meaning away */
};

struct segment {
	uint64_t sequence;
	struct disk_file *file;
	uint64_t allocated;	       /* bytes of the file */
	uint64_t end;		       /* where the next batch goes; of a full one: behind its last good byte */
	uint64_t records;	       /* written to it, needed or not */
	bool encrypted, no_plain_text; /* As in its header. */
};

struct tombstone { /* a removed group, as long as a segment may hold bytes of it; group 0: journal_erase's */
	uint64_t group, ticket;
	uint64_t segment; /* the last that may have bytes of it; 0: not known yet, what is pending may have some */
};

struct journal {
	char dir[DISK_PATH_MAX - 32];
	uint8_t cluster[JOURNAL_CLUSTER_SIZE];
	uint64_t incarnation, segment_size, reserve, pending_size_max, index_size_max, flush_size_max;
	uint32_t segments_kept;
	uint64_t roll_size; /* A segment that has this many bytes is ended early; see journal_set_limit. */

	struct journal_keys keys;
	struct journal_usage usage;
	uint64_t last_plain; /* Ticket of the newest entry that is not encrypted; 0: none. */

	struct journal_index index;
	struct pending *ring; /* slot = ticket & (capacity - 1) */
	size_t ring_capacity;
	uint64_t durable, last; /* tickets */
	uint64_t pending_size;

	struct segment *segments; /* by rising sequence; the last is active if `active` */
	size_t segment_count, segment_capacity;
	bool active;
	uint64_t sequence_next;			  /* above every name in the directory */
	uint64_t inherited;			  /* The highest name that the open found; 0: none. */
	uint64_t needed;			  /* segments below it are free, and a durable MARK says so */
	uint64_t flush_next;			  /* number of the next MARK */
	uint64_t previous_sequence, previous_end; /* what the next segment's header says of the one before */
	struct segment prepared;		  /* named and perhaps allocated for the next roll; file NULL: none */
	bool roll_wanted, unknown_loss;
	bool copy_blocked; /* The last flush had no room for the first record that it was to copy. */

	struct tombstone *tombstones;
	size_t tombstone_count, tombstone_capacity;
	uint64_t damaged_segment; /* The newest one in which damage was found; 0: none. */
	uint64_t erased;	  /* see journal_erased_segment */

	uint64_t close_ticket;	     /* From disk_close_later, for the last unlinked segment; 0: none. */
	uint64_t erase_close_ticket; /* Its value when a tombstone's last segment was unlinked. */

	struct journal_flush *flush; /* under way; NULL: none */
	uint8_t *encode;	     /* lent to the flush */
	size_t encode_capacity;
	bool failed, full, probe_wanted; /* full: what was written last is in the reserve, or was not */
	bool write_failed;		 /* With `failed`: the disk was the cause. */
	struct journal_stats stats;
};

static inline struct pending *pending_at(const struct journal *journal, uint64_t ticket)
{
	return &journal->ring[ticket & (journal->ring_capacity - 1)];
}

/* "<dir>/<sequence as 16 hex digits>.seg" */
void journal_path(const char *dir, uint64_t sequence, char path[DISK_PATH_MAX]);
/* A record of ours, or checked. Takes over the reference. The group's log, if it has one, gets it into its chain. */
enum status journal_push(
	struct journal *journal, struct group_log *log, const struct record *record, struct buffer *body) MUST;
enum status journal_push_state(struct journal *journal, struct group_log *log, uint8_t type) MUST;
enum status journal_segment_push(struct journal *journal, struct segment segment) MUST;
struct segment *journal_segment(const struct journal *journal, uint64_t sequence); /* NULL */
/* Forgets a segment that was unlinked, or (keep_file) renamed. */
void journal_segment_drop(struct journal *journal, uint64_t sequence, bool keep_file);
enum status tombstone_push(struct journal *journal, struct tombstone tombstone) MUST;
/* The record at offset, with a reference to its unpacked body (NULL: empty). CORRUPT. KEY_UNAVAILABLE, with *record
 * as its header has it. */
enum status journal_read_record(struct journal *journal, struct disk_file *file, uint64_t sequence, uint64_t offset,
	struct record *record, struct buffer **body) MUST;
struct journal_entry journal_entry_of_record(const struct record *record, const struct buffer *body);
bool journal_has_all_keys(const struct journal *journal); /* Every key that any file names is available. */
/* One group's calls at open. It also appends a LOST record for each loss that has none. */
enum status journal_hand_out(
	struct journal *journal, struct group_log *log, const struct journal_recovery *to, bool has_all_keys) MUST;
/* What was pending up to journal->durable is in the active segment now. */
void journal_bury(struct journal *journal);
/* At open, on a disk that is short of space: gives back what is allocated behind the last batches. */
enum status journal_release_tails(struct journal *journal) MUST;
enum status journal_recover(struct journal *journal, const struct journal_recovery *recovery) MUST;

/* disk_read(), with zeroes in place of blocks that cannot be read. Raises *unreadable_end (may be NULL) to the end of
 * the last such block. Any thread. */
enum status journal_read_around(
	struct disk_file *file, uint64_t offset, void *data, size_t size, size_t *got, uint64_t *unreadable_end) MUST;
/* An outage of shared storage fails the same reads on every node, so giving those blocks up could lose all copies. A
 * block is therefore bad only if it is still unreadable after the device has completed a sync. The first function makes
 * such a sync, and the second then reads the block before `unreadable_end` again. */
enum status journal_probe_device(const char *dir) MUST;
bool journal_read_error_passed(struct disk_file *file, uint64_t unreadable_end);
void journal_note_damage(struct journal *journal, uint64_t sequence, bool unreadable);

struct journal_position {
	uint64_t segment, offset;
};
/* Where recovery has found that unknown records are missing. first.segment 0: nowhere. */
struct journal_holes {
	struct journal_position first, last;
};
/* The index must have exactly the records before `at`. */
void journal_note_hole(struct journal *journal, struct journal_holes *holes, struct journal_position at);
/* Once the index has all records: declares lost each entry that may not belong to the log before it. */
enum status journal_separate_at_holes(
	struct journal *journal, const struct journal_holes *holes, struct group_log *log) MUST;

#endif
