/* See obsolete.h. */
#include "server/replica/erasure/obsolete.h"

#include "server/replica/group_driver_internal.h"

enum { DISK_READS_MAX = 32 }; /* Per erasure pass, so that a bulk load does not wait for the disk. */

static bool is_looking(const struct obsolete *obsolete)
{
	return obsolete->last <= obsolete->watched_after;
}

void obsolete_note(struct driver *driver, uint64_t index)
{
	struct obsolete *obsolete = &driver->obsolete;

	if (obsolete->first == 0 || index < obsolete->first)
		obsolete->first = index;
	if (index > obsolete->last)
		obsolete->last = index;
}

bool obsolete_reads_disk(const struct obsolete *obsolete)
{
	return is_looking(obsolete) && obsolete->disk_reads < DISK_READS_MAX;
}

bool obsolete_put_replaces(struct driver *driver, struct bytes key)
{
	struct buffer *row = NULL;

	if (!is_looking(&driver->obsolete))
		return false;
	enum status status = engine_get_cached(driver->engine, ENGINE_SPACE_KEYS, key, &row);
	if (status == STATUS_BUSY && obsolete_reads_disk(&driver->obsolete)) {
		driver->obsolete.disk_reads++;
		status = engine_get(driver->engine, ENGINE_SPACE_KEYS, key, &row);
	}
	buffer_unref(row);
	return status != STATUS_NOT_FOUND;
}

const struct obsolete *driver_obsolete(const struct driver *driver)
{
	return &driver->obsolete;
}

void driver_obsolete_watch(struct driver *driver, uint64_t index)
{
	struct obsolete *obsolete = &driver->obsolete;

	if (index == obsolete->watched_after)
		return;
	if (!is_looking(obsolete) && index < driver->applied)
		obsolete_note(driver, driver->applied); /* The puts above `index` were not looked up. */
	obsolete->watched_after = index;
	obsolete->disk_reads = 0;
}
