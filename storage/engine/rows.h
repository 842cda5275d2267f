/* storage/rows.h: rows of a node's engines in memory, in front of RocksDB. Those that an engine has not handed over yet
 * stay, and are handed over together and in order, each once, however often it was written meanwhile. Those that were
 * written or read lately stay while there is room, by second chance: a row that was asked for since it was last looked
 * at is passed by, a few at a time: nobody waits for a walk through all of them.
 *
 * Also remembered is that there is no row. Any thread, under the lock; what rows_find gives outlives it. */
#ifndef DOMICILE_STORAGE_ROWS_H
#define DOMICILE_STORAGE_ROWS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/buffer.h"
#include "base/list.h"
#include "storage/engine/key_gaps.h"

struct row {
	struct list link; /* of a batch; of its engine's `ahead`; or of those that may go */
	struct row *next; /* in its bucket */
	uint64_t hash, owner;
	struct buffer *value; /* NULL: there is no such row */
	bool ahead, asked;
	bool parity;   /* If it is ahead: its engine's parity when it was written. They differ once it is sealed. */
	bool replaced; /* It is sealed, and a newer row has taken its place in the bucket. */
	bool is_new;   /* RocksDB has no value for its key, and is getting none from a sealed row. */
	uint16_t key_size;
	uint8_t key[]; /* with the space's tag */
};

struct rows {
	pthread_mutex_t lock;
	struct row **buckets;
	uint64_t bucket_mask;
	uint64_t size, size_max; /* bytes of those that may go */
	struct list idle;	 /* they; next to be looked at first */
	uint64_t owners;	 /* that there ever were */
	uint64_t seed;		 /* nobody who has it not makes keys for one bucket */
};
struct rows_ahead { /* what RocksDB does not have yet, of one engine */
	uint64_t owner;
	struct list rows;	 /* Feed rows come first. */
	uint64_t count, written; /* written: how many ever were */
	_Atomic uint64_t size;	 /* bytes; read without the lock too */

	/* Rows on their way to RocksDB. Their links, keys and values do not change. Included in `size`, not in `count`.
	 */
	struct list sealed;
	uint64_t sealed_count, sealed_size;
	bool parity; /* Flips with each rows_seal(). */

	struct key_gaps gaps; /* Here, since every written key passes through this module. */
};

bool rows_init(struct rows *rows, uint64_t size_max, uint64_t seed) MUST; /* false: no memory */
void rows_deinit(struct rows *rows);					  /* all `ahead` are dropped */

/* The value is the row's afterwards. NULL: no memory. */
struct row *row_new(uint8_t tag, struct bytes key, struct buffer *value) MUST;
void row_free(struct row *row);

/* Fills `sorted` with the sealed rows in key order. Needs no lock. */
void rows_sort_sealed(const struct rows_ahead *ahead, struct row **sorted);

struct row_copies {
	struct row **at;
	size_t count;
};
void row_copies_sort(struct row_copies *copies);
void row_copies_free(struct row_copies *copies);

/* --- under the lock --- */

/* Copies the feed rows and deletions from the tagged key `first` to before `end` that RocksDB may lack. False: no
 * memory. */
bool rows_copy_feed(
	const struct rows_ahead *ahead, struct bytes first, struct bytes end, struct row_copies *copies) MUST;
/* Nothing is known of the engine from here on. What it had ahead is lost. */
void rows_begin(struct rows *rows, struct rows_ahead *ahead);
/* Forgets the rows that RocksDB has too, which must be all of the engine's. */
void rows_forget_idle(struct rows *rows, struct rows_ahead *ahead);
/* Takes all rows of the list over, in its order; each is the newest word on its key. */
void rows_put(struct rows *rows, struct rows_ahead *ahead, struct list *batch);
/* Seals all rows that are ahead. None may be sealed already. */
void rows_seal(struct rows_ahead *ahead);
/* The sealed rows were handed over. */
void rows_handed_over(struct rows *rows, struct rows_ahead *ahead);
/* Loads what rows_handed_over() reads, whose list would wait for one cache miss after another. Needs no lock. */
void rows_prefetch_sealed(struct row *const *sorted, size_t count);
/* Takes over what was read of RocksDB when so many were `written`: what came since may have changed it. */
void rows_keep(struct rows *rows, const struct rows_ahead *ahead, struct row *row, uint64_t written);
/* The tagged keys are being written directly to RocksDB, so neither cached rows nor reads in progress may be kept. */
enum { ROWS_INVALIDATE_MAX = 32 };
void rows_invalidate(struct rows *rows, struct rows_ahead *ahead, const struct bytes *keys, unsigned count);
/* False: not known. *value is the caller's reference; NULL: there is no such row. */
bool rows_find(struct rows *rows, const struct rows_ahead *ahead, struct bytes tagged, struct buffer **value);

#endif
