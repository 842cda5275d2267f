/* Reads a page of a replica's expiry index on the block pool, and loads the rows of its keys into the cache, so that
 * the event loop neither steps over tombstones nor waits for the disk. The page shows the index as it was at the start;
 * decisions must use the keys' current rows. All calls are made on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_EXPIRY_PAGE_H
#define DOMICILE_SERVER_REPLICA_EXPIRY_PAGE_H

#include "server/replica/row_reader.h"

enum { EXPIRY_PAGE_ROWS = 256, EXPIRY_FILTER_BITS = 4096 };

/* A superset of some keys, with one bit for each hash. */
struct expiry_filter {
	uint64_t words[EXPIRY_FILTER_BITS / 64];
};

typedef void expiry_page_fn(struct driver *driver);

/* It may be used once the reader's job has ended. */
struct expiry_page {
	struct row_reader reader; /* Keeps the keys of the index's rows. */
	uint64_t until_us;	  /* No row of the page is later. */
	uint64_t next_us;	  /* Time of the first row after the page; UINT64_MAX if there is none. */
	expiry_page_fn *read;	  /* Called when the job ends, unless the page has been released. May be NULL. */

	struct expiry_filter wanted; /* Rows of other keys may be left out. */
	uint32_t skipped;	     /* Rows left out since the last one that was kept. */
};

struct expiry_row {
	struct buffer *row; /* The row's key in the index; borrowed from the page. */
	struct bytes key;   /* The user key within `row`. */
	uint64_t when_us;
};

bool ends_key_read(struct bytes row, uint64_t *when_us, struct bytes *key); /* Splits the key of a row of the index. */
struct expiry_row expiry_page_row(const struct expiry_page *page, uint32_t at);
void expiry_filter_add(struct expiry_filter *filter, struct bytes key);
void expiry_filter_add_all(struct expiry_filter *filter);
/* Starts to read the rows after `after` whose time is at most `until_us`, at least those of the `wanted` keys (NULL:
 * all). The job may end at once. */
enum status expiry_page_start(struct driver *driver, struct bytes after, uint64_t until_us,
	const struct expiry_filter *wanted, expiry_page_fn *read, struct expiry_page **page) MUST;
/* Allowed at any time, and for NULL. Sets *page to NULL. */
void expiry_page_release(struct expiry_page **page);

#endif
