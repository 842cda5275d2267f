/* Applies each write at most once. A shard keeps the results of recent writes, named by client and sequence, and
 * consults them when it applies an entry, since both copies of a resent write may be in the log. The rules and their
 * proof are in docs/internals/replication.md.
 *
 * A client has SESSION_RESULTS slots, chosen by the sequence modulo that number, and reuses one only when it has
 * finished with the write that was in it. The driver stores each record in the same batch as the write's rows.
 *
 * Pure, and a function of the log alone. The caller provides the memory. */
#ifndef DOMICILE_REPLICATION_SESSION_H
#define DOMICILE_REPLICATION_SESSION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/status.h"

enum {
	SESSION_CLIENTS_DEFAULT = 1024,
	SESSION_RESULTS = 64,
	SESSION_AHEAD_MAX_US = 1000000, /* How far a start time may be ahead of the log's time. */
};

/* The start time of a retry whose client sends none. Its first copy may still get any start time, which no floor would
 * cover. If such a retry is applied, its slot is therefore pinned: it keeps this start time, and is never evicted. */
#define SESSION_START_UNKNOWN (UINT64_MAX - 1)

struct session_write {
	uint64_t client, sequence, low_water;
	uint64_t start_us; /* The same in every copy that can be applied. 0: the write has none. */
	bool retry;	   /* Another copy may have been sent. */
};
struct session_result {
	uint64_t client, sequence;
	uint64_t version, index; /* of the first application */
	uint64_t start_us;	 /* At least the start time of this write, and of those that it replaced in its slot. */
	uint32_t status;	 /* enum status */
	uint32_t part;		 /* CONFLICT of a transaction: which of its parts, from 0 */
	uint64_t masked_sum;	 /* The result of an ADD under its pad (wire/command_add.h); otherwise 0. */
};
/* Both are 0 until a start time reaches the shard, which takes FEATURE_SESSION_FLOOR. */
struct session_bounds {
	uint64_t floor_us;  /* Every applied write with a later start time is covered by a record. */
	uint64_t newest_us; /* No record has a later start time, unless it is pinned. At least floor_us. */
};
enum session_verdict {
	SESSION_NEW = 1, /* apply it, if session_admits() its start time */
	SESSION_REPEAT,	 /* applied before: *result is the answer */
	SESSION_UNKNOWN, /* cannot be told: answer unknown outcome, apply nothing */
};

static inline uint32_t session_slot(uint64_t sequence)
{
	return (uint32_t)(sequence % SESSION_RESULTS);
}

/* A table holds clients_max * SESSION_RESULTS records. Until it has bounds, they belong to at most clients_max clients,
 * as in releases before feature level 4. `memory` is zeroed, and is touched only as the table fills. */
struct session_table;
size_t session_table_size(uint32_t clients_max);
struct session_table *session_table_init(void *memory, uint32_t clients_max);

/* A hint that these writes are about to be checked. It reads only `client` and `sequence`. */
void session_prefetch(const struct session_table *table, const struct session_write *writes, uint32_t count);
enum session_verdict session_check(
	const struct session_table *table, const struct session_write *write, struct session_result *result);
/* Whether a write without a record may be applied by an entry of that time. */
bool session_admits(const struct session_table *table, uint64_t start_us, uint64_t now_us);
/* A start time that the table admits at that time. Never 0. */
uint64_t session_start_us(const struct session_table *table, uint64_t now_us);

typedef void session_evicted_fn(void *arg, uint64_t client, uint32_t slot);
/* Records an applied write, and reports each record that it evicts. It may raise result->start_us. */
void session_record(struct session_table *table, struct session_result *result, session_evicted_fn *evicted, void *arg);
/* Loads a stored record, after the bounds and in the order of log indexes. False: session_record() cannot have left
 * these records, and the table must not be used. */
bool session_restore(struct session_table *table, const struct session_result *result);

/* The driver stores the following beside the records. */
struct session_bounds session_bounds(const struct session_table *table);
void session_raise_bounds(struct session_table *table, struct session_bounds bounds);
bool session_evicted_ever(const struct session_table *table); /* Decides about retries without a start time. */
void session_set_evicted_ever(struct session_table *table);

uint64_t session_digest(const struct session_table *table);

#endif
