/* See twins.h. */
#include "storage/backup/twins.h"

#include <string.h>

#include "storage/backup/names.h"

enum { HEAD_SIZE = 256 }; /* An object's salt is within this many bytes. */

struct inheritance {
	uint64_t target;
	const struct backup_twin *twin;
	bool found;
};

/* Targets and streams take their IDs from one counter, so a lower stream was written before the target was added. */
static enum status note_inherited(void *arg, const struct backup_entry *entry, struct backup_error *error)
{
	struct inheritance *search = arg;
	struct backup_parsed_name name;

	(void)error;
	backup_name_parse(entry->name, &name);
	if (name.kind == BACKUP_OBJECT_OTHER)
		return STATUS_OK;
	search->found |= name.stream.number < search->target;
	for (size_t i = 0; i < search->twin->stream_count; i++)
		search->found |= name.stream.number == search->twin->streams[i];
	return STATUS_OK;
}

/* The first bytes of an object. It has none if it is absent. */
struct head {
	uint8_t data[HEAD_SIZE];
	size_t size;
};

static bool heads_equal(const struct head *a, const struct head *b)
{
	return a->size == b->size && memcmp(a->data, b->data, a->size) == 0;
}

static bool read_head(struct backup_store *store, const char *name, struct head *head)
{
	struct backup_range range = { .data = head->data, .capacity = sizeof(head->data) };
	struct backup_error error;
	const enum status status = backup_store_get(store, name, &range, &error);

	head->size = status == STATUS_OK ? range.size : 0;
	return status == STATUS_OK || status == STATUS_NOT_FOUND;
}

/* A volume that is not mounted lacks every object. */
static bool has_identity(struct backup_store *store)
{
	struct head head;

	return read_head(store, BACKUP_IDENTITY_NAME, &head) && head.size > 0;
}

/* A completed backup's manifest can only be deleted. The second read of `store` rules out that this came in between. */
static bool manifest_differs(
	struct backup_store *store, struct backup_store *other, const uint8_t *cluster, uint64_t id)
{
	const struct backup_name name = backup_name_manifest(cluster, id);
	struct head before, there, after;

	return id != 0 && read_head(store, name.text, &before) && read_head(other, name.text, &there) &&
	       !heads_equal(&before, &there) && read_head(store, name.text, &after) && heads_equal(&before, &after);
}

static bool is_separate(struct backup_store *store, const struct backup_twin *twin, const struct backup_prune *request,
	atomic_uint *reads)
{
	if (!has_identity(twin->store))
		return false;
	++*reads;
	bool differs = manifest_differs(store, twin->store, request->cluster, twin->last_backup);

	++*reads;
	for (size_t i = 0; i < request->last_backup_count && !differs; i++) {
		differs = manifest_differs(store, twin->store, request->cluster, request->last_backups[i]);
		++*reads;
	}
	return differs && has_identity(twin->store) && has_identity(store);
}

static void remove_id(uint64_t *ids, size_t *count, uint64_t id)
{
	for (size_t i = *count; i-- > 0;)
		if (ids[i] == id)
			ids[i] = ids[--*count];
}

bool backup_twin_has_left_data(struct backup_store *store, uint64_t target, const struct backup_twin *twin,
	const uint8_t cluster[BACKUP_CLUSTER_SIZE])
{
	struct inheritance search = { .target = target, .twin = twin };
	struct backup_error error;

	return backup_store_list(store, backup_prefix_data(cluster).text, note_inherited, &search, &error) ==
		       STATUS_OK &&
	       search.found;
}

void backup_twin_dismiss_if_separate(
	struct backup_store *store, const struct backup_twin *twin, struct backup_prune *request, atomic_uint *reads)
{
	const bool separate = is_separate(store, twin, request, reads);

	++*reads;
	if (!separate)
		return;
	remove_id(request->twins, &request->twin_count, twin->target);
	for (size_t i = 0; i < twin->stream_count; i++)
		remove_id(request->streams, &request->stream_count, twin->streams[i]);
}
