/* The state that the parts of a restore's writer share. Only the restore's thread uses it. */
#ifndef DOMICILE_SERVER_DAEMON_RESTORE_WRITER_INTERNAL_H
#define DOMICILE_SERVER_DAEMON_RESTORE_WRITER_INTERNAL_H

#include <assert.h>
#include <stdlib.h>

#include "base/list.h"
#include "server/daemon/restore_window.h"
#include "server/daemon/restore_writer.h"

struct restore_row {
	struct bytes key, value;
	uint64_t expires_us;
	uint64_t expected; /* The version that the write expects; 0: absent. */
	uint64_t moved_to; /* Today's ID of the home that its subject has moved to; 0 if it has not. */
	bool large;	   /* `value` is a manifest. */
};

/* Rows with equal routes can share a transaction. */
struct restore_route {
	uint64_t policy;     /* Today's ID of the policy, of a subject's home, or of the directory. */
	uint64_t shard;	     /* 0 for the keys of a subject. */
	struct hash128 hash; /* Of that subject. */
	bool entries;
	bool moved; /* The subject has moved to `policy` since the backup. */
};

struct restore_batch {
	struct list link;
	struct restore_route route;
	struct packer parts; /* An EXPECT and a PUT for each row. Owns its data. */
	uint32_t count;
	uint32_t refusals;
	bool blind;    /* Its one key is in a home that this node may not read. */
	bool replaces; /* That key exists, and is being overwritten. */
	uint64_t sent_ns;
	dom_call *write;  /* Either this is open, */
	dom_call **reads; /* or one read for each row. */
};

enum verdict { VERDICT_UNKNOWN, VERDICT_ALLOWED, VERDICT_FOREIGN };

/* For taking back the keys that were erased during the restore. */
struct restore_removal {
	bool begun;
	uint64_t *versions; /* Of the acknowledged writes; sorted once it has begun. */
	size_t count;
	bool incomplete; /* Other writes of the job may have taken effect. */
	uint64_t doubtful;
};

struct restore_large {
	struct list manifests, leases, refused; /* Of struct held_row. */
	struct held_row *taken;			/* The manifest that is being written; NULL before the first. */
	uint64_t renewed_ns;			/* No lease is older. */
};

struct restore_writer {
	struct restore_gate *gate;
	const struct restore_request *request;
	const struct cluster_map *rules;
	const struct policy *origin; /* The restored policy, in the rules. */
	struct restore_progress *progress;
	struct backup_error *error;
	struct cluster_map *map;
	bool same_secret;		    /* The map and the rules hash subjects alike. */
	uint8_t verdicts[MAP_POLICIES_MAX]; /* enum verdict, by position in the map. */
	struct restore_batch **open;	    /* For each shard of the map its keys and its entries, then one subject. */
	size_t open_count, open_bytes;
	struct list sent; /* Oldest first. */
	size_t sent_count, sent_rows, sent_bytes;
	struct restore_window window;
	uint64_t success_ns; /* When a batch last succeeded, or the writer was idle. */
	uint64_t map_ns;     /* When the map was fetched. */
	bool read_first;
	struct restore_removal removal;
	struct restore_large large;
};

/* restore_batch.c */
enum dom_status restore_await(dom_call *call);
bool restore_batch_next(struct unpacker *parts, struct restore_row *row);
size_t restore_row_size(const struct restore_row *row);
bool restore_batch_append(struct restore_batch *batch, const struct restore_row *row);
struct restore_batch *restore_batch_new(const struct restore_route *route);
void restore_batch_end_calls(struct restore_batch *batch);
void restore_batch_free(struct restore_batch *batch);
void restore_send_write(struct restore_writer *writer, struct restore_batch *batch);
void restore_send_deletes(struct restore_writer *writer, struct restore_batch *batch);
void restore_send_reads(struct restore_writer *writer, struct restore_batch *batch);
void restore_send_open(struct restore_writer *writer, size_t slot);
void restore_send_all_open(struct restore_writer *writer);

/* restore_route.c */
enum status restore_refresh_map(struct restore_writer *writer);
enum status restore_route_key(struct restore_writer *writer, const struct restore_row *row, uint32_t refusals);
enum status restore_route_entry(struct restore_writer *writer, const struct restore_row *row, uint32_t refusals);
enum status restore_route_new(struct restore_writer *writer, const struct backup_row *row, const char *moved_to);

/* restore_large.c */
void restore_large_init(struct restore_large *large);
/* Takes a manifest or an internal row. */
enum status restore_large_add(struct restore_writer *writer, const struct backup_row *row, const char *moved_to);
/* A chunk of the key was refused, so its manifest is dropped. *first: no other chunk was. */
enum status restore_large_give_up(struct restore_writer *writer, struct bytes key, bool *first);
void restore_large_renew(struct restore_writer *writer); /* Extends the leases if that is due. */
/* The transaction that writes a chunk, or a manifest without a condition. NULL: out of memory. */
struct buffer *restore_large_parts(const struct restore_row *row);
/* Deletes the leases, as far as the cluster answers; the others expire. Frees what was held. */
void restore_large_end(struct restore_writer *writer);

/* restore_outcome.c */
void restore_count_refused(struct restore_writer *writer, uint32_t count, const char *what, const char *why);
void restore_count_written(struct restore_writer *writer, bool entry, const struct restore_row *row);
enum status restore_finish_oldest(struct restore_writer *writer);

/* restore_writer.c */
enum status restore_cancelled(struct backup_error *error);

#endif
