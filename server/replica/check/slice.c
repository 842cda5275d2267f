/* See slice.h. */
#include "server/replica/check/slice.h"

#include "base/hash.h"

enum { ROW_COST = 128 }; /* Bytes that a row counts for besides its key and value, to bound the time of a slice. */

static const enum engine_space spaces[SLICE_SPACES] = { ENGINE_SPACE_MARKS, ENGINE_SPACE_SESSIONS, ENGINE_SPACE_KEYS };

/* The prefixes of the marks that do not follow from the log alone (group_driver_state.c). A replica writes the first
 * three when it is created, and the others according to its own restarts and journal. */
static const char *const local_marks[] = { "birth", "secret", "membership", "changes", "sums/", "terms", "applied" };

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

void slice_close(struct slice *slice)
{
	for (unsigned i = 0; i < SLICE_SPACES; i++)
		engine_iter_close(slice->iters[i]);
	*slice = (struct slice){ 0 };
}
