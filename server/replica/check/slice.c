/* See slice.h. */
#include "server/replica/check/slice.h"

#include <stdlib.h>

#include "base/hash.h"
#include "server/replica/group_driver.h"

enum { ROW_COST = 128 }; /* Bytes that a row counts for besides its key and value, to bound the time of a slice. */

static const enum engine_space spaces[SLICE_SPACES] = { ENGINE_SPACE_MARKS, ENGINE_SPACE_SESSIONS, ENGINE_SPACE_KEYS };

/* The prefixes of the marks that do not follow from the log alone (group_driver_state.c). */
static const char *const local_marks[] = {
	"birth", "secret", "membership",	/* A replica writes these when it is created. */
	"applied", "changes", "sums/", "terms", /* These depend on its restarts and its journal. */
	"feed/", /* A queue's counts are estimates, which depend on how entries were batched. */
};

static bool is_replicated(enum engine_space space, struct bytes key)
{
	for (size_t i = 0; space == ENGINE_SPACE_MARKS && i < sizeof(local_marks) / sizeof(local_marks[0]); i++)
		if (bytes_starts_with(key, bytes_text(local_marks[i])))
			return false;
	return true;
}

enum status slice_open(struct slice *slice, struct engine *engine, const struct slice_cursor *cursor)
{
	const struct bytes none = bytes_of(NULL, 0);
	enum status status = STATUS_OK;

	*slice = (struct slice){ 0 };
	for (unsigned i = cursor->space; i < SLICE_SPACES && status == STATUS_OK; i++) {
		const struct bytes after = i == cursor->space ? buffer_bytes(cursor->after) : none;

		status = spaces[i] == ENGINE_SPACE_KEYS
				 ? engine_iter_open_bulk(engine, after, &slice->iters[i])
				 : engine_iter_open(engine, spaces[i], none, after, &slice->iters[i]);
	}
	return status;
}

enum status slice_read(struct slice *slice, struct slice_cursor *cursor, uint64_t size, const atomic_bool *stop)
{
	struct bytes key, value;
	uint64_t read = 0;

	buffer_unref(cursor->after);
	cursor->after = NULL;
	while (cursor->space < SLICE_SPACES) {
		const enum engine_space space = spaces[cursor->space];

		if (atomic_load_explicit(stop, memory_order_relaxed))
			return STATUS_CANCELLED;
		const enum status status = engine_iter_next(slice->iters[cursor->space], &key, &value);

		if (status == STATUS_END) {
			cursor->space++;
			continue;
		}
		if (status != STATUS_OK)
			return status;
		if (!is_replicated(space, key)) /* Nor does the row count towards the slice, whose end would differ. */
			continue;
		cursor->digest = hash64_seeded(value, hash64_seeded(key, cursor->digest ^ (uint64_t)space));
		cursor->rows += space == ENGINE_SPACE_KEYS;
		read += key.size + value.size + ROW_COST;
		if (read >= size) {
			cursor->after = buffer_copy(key);
			return cursor->after != NULL ? STATUS_OK : STATUS_NO_MEMORY;
		}
	}
	return STATUS_OK;
}

/* Each node words the descriptions of operations itself, so they differ after a rolling upgrade. */
static struct buffer *pack_without_texts(struct cluster_map *map)
{
	for (uint32_t i = 0; i < map->operation_count; i++)
		map->operations[i].text[0] = '\0';
	return map_packed(map);
}

enum status slice_read_map(struct bytes encoded, struct slice_cursor *cursor)
{
	void *memory = calloc(1, cluster_map_size(&map_limits_default));

	if (memory == NULL)
		return STATUS_NO_MEMORY;
	struct cluster_map *map = cluster_map_init(memory, &map_limits_default);
	const bool valid = cluster_map_decode(encoded, map) == STATUS_OK; /* If not, it differs from the others. */
	struct buffer *plain = valid ? pack_without_texts(map) : buffer_copy(encoded);

	free(memory);
	if (plain == NULL)
		return STATUS_NO_MEMORY;
	*cursor = (struct slice_cursor){ .space = SLICE_SPACES, .rows = 1, .digest = hash64(buffer_bytes(plain)) };
	buffer_unref(plain);
	return STATUS_OK;
}

void slice_close(struct slice *slice)
{
	for (unsigned i = 0; i < SLICE_SPACES; i++)
		engine_iter_close(slice->iters[i]);
	*slice = (struct slice){ 0 };
}
