/* See obsolete.h. */
#include "server/replica/erasure/obsolete.h"

#include "server/replica/feature.h"

enum { DISK_READS_MAX = 32 }; /* Per erasure pass, so that a bulk load does not wait for the disk. */

static bool is_looking(const struct obsolete *obsolete)
{
	return obsolete->last <= obsolete->watched_after;
}

void obsolete_note(struct driver *driver, uint64_t index)
{
	struct obsolete *obsolete = replica_obsolete(driver);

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

	if (!is_looking(replica_obsolete(driver)))
		return false;
	enum status status = engine_get_cached(driver_engine(driver), ENGINE_SPACE_KEYS, key, &row);
	if (status == STATUS_BUSY && obsolete_reads_disk(replica_obsolete(driver))) {
		replica_obsolete(driver)->disk_reads++;
		status = engine_get(driver_engine(driver), ENGINE_SPACE_KEYS, key, &row);
	}
	buffer_unref(row);
	return status != STATUS_NOT_FOUND;
}

void obsolete_row_writing(struct driver *driver, struct change_record *change, const struct row_change *row)
{
	struct key_state earlier;

	change->obsoletes = change->obsoletes || overlay_find(&change->apply->overlay, row->key, &earlier) ||
			    (!change->apply->creates && obsolete_put_replaces(driver, row->key));
}

enum status obsolete_consume(struct driver *driver, const struct change_record *change)
{
	if (change->obsoletes || change->ended)
		obsolete_note(driver, change->entry.index);
	return STATUS_OK;
}

void obsolete_count_prefetch(struct driver *driver)
{
	replica_obsolete(driver)->disk_reads++;
}

const struct obsolete *driver_obsolete(const struct driver *driver)
{
	return replica_obsolete(driver);
}

void driver_obsolete_watch(struct driver *driver, uint64_t index)
{
	struct obsolete *obsolete = replica_obsolete(driver);

	if (index == obsolete->watched_after)
		return;
	if (!is_looking(obsolete) && index < driver_applied(driver))
		obsolete_note(driver, driver_applied(driver)); /* The puts above `index` were not looked up. */
	obsolete->watched_after = index;
	obsolete->disk_reads = 0;
}

const struct replica_feature obsolete_feature = {
	.state_size = sizeof(struct obsolete),
};
