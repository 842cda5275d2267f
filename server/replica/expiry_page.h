/* Reads a page of a replica's expiry index on the block pool, and loads the rows of its keys into the cache, so that
 * the event loop neither steps over tombstones nor waits for the disk. The page shows the index as it was at the start;
 * decisions must use the keys' current rows. All calls are made on the event loop. */
#ifndef DOMICILE_SERVER_REPLICA_EXPIRY_PAGE_H
#define DOMICILE_SERVER_REPLICA_EXPIRY_PAGE_H

#include "base/buffer.h"
#include "base/status.h"

enum { EXPIRY_PAGE_ROWS = 256 };

struct driver;
struct engine_iter;

struct expiry_page {
	bool ready; /* The job has ended. Until then the fields of the next block belong to it. */

	enum status status;
	uint32_t count;
	struct expiry_row {
		struct buffer *row; /* The row's key in the index. */
		struct bytes key;   /* The user key within `row`. */
		uint64_t when_us;
	} rows[EXPIRY_PAGE_ROWS];
	uint64_t next_us; /* Time of the first row after the page; UINT64_MAX if there is none. */

	struct driver *driver;
	struct engine *engine;
	struct engine_iter *iter;
	uint64_t until_us;
	bool released; /* Nobody wants the result; the page frees itself when the job ends. */
};

/* Starts to read the rows after `after` whose time is at most `until_us`. The page may be ready at once. */
enum status expiry_page_start(
	struct driver *driver, struct bytes after, uint64_t until_us, struct expiry_page **page) MUST;
/* Allowed at any time, and for NULL. Sets *page to NULL. */
void expiry_page_release(struct expiry_page **page);

#endif
