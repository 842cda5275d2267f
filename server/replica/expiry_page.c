#include "server/replica/expiry_page.h"

#include <stdlib.h>

#include "server/replica/group_driver_internal.h"

static enum status read_rows(struct expiry_page *page)
{
	struct bytes row, value, key;
	uint64_t when_us;
	enum status status;
	while ((status = engine_iter_next(page->iter, &row, &value)) == STATUS_OK) {
		if (!ends_key_read(row, &when_us, &key))
			return STATUS_CORRUPT;
		if (when_us > page->until_us || page->count == EXPIRY_PAGE_ROWS) {
			page->next_us = when_us;
			return STATUS_OK;
		}
		struct buffer *copy = buffer_copy(row);
		if (copy == NULL)
			return STATUS_NO_MEMORY;
		page->rows[page->count++] =
			(struct expiry_row){ copy, bytes_of(copy->data + row.size - key.size, key.size), when_us };
	}
	return status == STATUS_END ? STATUS_OK : status;
}

static void job_run(void *arg)
{
	struct expiry_page *page = arg;
	page->status = read_rows(page);
	for (uint32_t i = 0; i < page->count; i++)
		prefetch_row(page->engine, page->rows[i].key);
}

static void job_done(void *arg)
{
	struct expiry_page *page = arg;
	struct driver *driver = page->driver;
	driver->reads_running--;
	if (driver->erase.page == page)
		driver->erase.retry_ns = driver->now_ns;
	engine_iter_close(page->iter);
	page->ready = true;
	if (page->released)
		expiry_page_release(&page);
}

enum status expiry_page_start(struct driver *driver, struct bytes after, uint64_t until_us, struct expiry_page **out)
{
	struct expiry_page *page = malloc(sizeof(*page));
	*out = NULL;
	if (page == NULL)
		return STATUS_NO_MEMORY;
	*page = (struct expiry_page){ .status = STATUS_CANCELLED,
		.next_us = UINT64_MAX,
		.driver = driver,
		.engine = driver->engine,
		.until_us = until_us };
	enum status status = engine_iter_open(driver->engine, ENGINE_SPACE_ENDS, bytes_of(NULL, 0), after, &page->iter);
	if (status != STATUS_OK) {
		free(page);
		return status;
	}
	*out = page;
	driver_read_job(driver, job_run, job_done, page);
	return STATUS_OK;
}

void expiry_page_release(struct expiry_page **at)
{
	struct expiry_page *page = *at;
	*at = NULL;
	if (page == NULL)
		return;
	page->released = true;
	if (!page->ready)
		return;
	for (uint32_t i = 0; i < page->count; i++)
		buffer_unref(page->rows[i].row);
	free(page);
}
