/* See expiry/page.h. */
#include "server/replica/expiry/page.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "server/replica/feature.h"

enum { SKIPS_MAX = 255 }; /* The next row is kept anyway. That bounds a page's work, and shows where to go on. */

void expiry_filter_add(struct expiry_filter *filter, struct bytes key)
{
	const uint64_t bit = hash64(key) % EXPIRY_FILTER_BITS;

	filter->words[bit / 64] |= (uint64_t)1 << bit % 64;
}

void expiry_filter_add_all(struct expiry_filter *filter)
{
	memset(filter, 0xff, sizeof(*filter));
}

static bool filter_has(const struct expiry_filter *filter, struct bytes key)
{
	const uint64_t bit = hash64(key) % EXPIRY_FILTER_BITS;

	return (filter->words[bit / 64] >> bit % 64 & 1) != 0;
}

struct expiry_row expiry_page_row(const struct expiry_page *page, uint32_t at)
{
	assert(at < page->reader.count);
	struct expiry_row row = { .row = page->reader.rows[at].key };
	const bool valid = ends_key_read(buffer_bytes(row.row), &row.when_us, &row.key);

	assert(valid); /* visit_row() has checked it. */
	return row;
}

static enum status visit_row(void *arg, struct bytes row, struct bytes value)
{
	struct expiry_page *page = arg;
	struct bytes key;
	uint64_t when_us;

	(void)value;
	if (!ends_key_read(row, &when_us, &key))
		return STATUS_CORRUPT;
	if (when_us > page->until_us || page->reader.count == EXPIRY_PAGE_ROWS) {
		page->next_us = when_us;
		return STATUS_END;
	}
	if (!filter_has(&page->wanted, key) && page->skipped++ < SKIPS_MAX)
		return STATUS_OK;
	page->skipped = 0;
	return row_reader_add(&page->reader, row) != NULL ? STATUS_OK : STATUS_NO_MEMORY;
}

static enum status read_page(void *arg)
{
	/* Only visit_row() may stop the scan, because it sets `next_us`. */
	const struct row_limits limits = { .visited_rows = EXPIRY_PAGE_ROWS * (SKIPS_MAX + 1) + 1,
		.visited_bytes = SIZE_MAX };
	struct expiry_page *page = arg;
	const enum status status = row_reader_scan(&page->reader, page->reader.job.iter, limits, visit_row, page);

	for (uint32_t i = 0; i < page->reader.count; i++)
		prefetch_row(page->reader.job.engine, expiry_page_row(page, i).key);
	return status;
}

static void page_done(void *arg)
{
	const struct expiry_page *page = arg;

	if (page->read != NULL && !pool_job_released(&page->reader.job))
		page->read(page->reader.job.driver);
}

static const struct pool_job_type page_type = { .run = read_page, .done = page_done };

enum status expiry_page_start(struct driver *driver, struct bytes after, uint64_t until_us,
	const struct expiry_filter *wanted, expiry_page_fn *read, struct expiry_page **out)
{
	struct expiry_page *page = malloc(sizeof(*page));

	*out = NULL;
	if (page == NULL)
		return STATUS_NO_MEMORY;
	*page = (struct expiry_page){ .until_us = until_us, .next_us = UINT64_MAX, .read = read };
	if (wanted != NULL)
		page->wanted = *wanted;
	else
		expiry_filter_add_all(&page->wanted);
	const enum status status = engine_iter_open(
		driver_engine(driver), ENGINE_SPACE_ENDS, bytes_of(NULL, 0), after, &page->reader.job.iter);
	if (status != STATUS_OK) {
		free(page);
		return status;
	}
	*out = page;
	driver_job_start(&page->reader.job, driver, &page_type, page);
	return STATUS_OK;
}

static void free_page(void *arg)
{
	struct expiry_page *page = arg;

	row_reader_clear(&page->reader);
	free(page);
}

void expiry_page_release(struct expiry_page **page)
{
	if (*page != NULL)
		pool_job_release(&(*page)->reader.job, free_page, *page);
	*page = NULL;
}
