/* Makes one copy of a shard differ from the others, as a bit flip in memory would: it changes a row in the engines of a
 * stopped, unencrypted node, and leaves valid checksums. The row keeps its version and its expiry time. Without VALUE,
 * the row is deleted. Fails if no engine has flushed the key; `domctl key erase --wait` of any key flushes its shard.
 */
#include <stdio.h>

#include "storage/engine/engine.h"

enum { ROW_HEAD_SIZE = 16 }; /* Bytes of the version and the expiry time. */

struct edit {
	struct engine_shared *shared;
	const char *key, *value;
	unsigned edited; /* Engines that had the key. */
	enum status status;
};

static enum status replace_row(struct engine *engine, const struct edit *edit, const struct buffer *row)
{
	struct engine_batch *batch = engine_batch_new();
	uint64_t index, term;

	if (batch == NULL)
		return STATUS_NO_MEMORY;
	if (edit->value == NULL)
		engine_batch_delete(batch, ENGINE_SPACE_KEYS, bytes_text(edit->key));
	else
		engine_batch_put_two(batch, ENGINE_SPACE_KEYS, bytes_text(edit->key),
			bytes_of(row->data, ROW_HEAD_SIZE), bytes_text(edit->value));
	engine_applied(engine, &index, &term);
	const enum status status = engine_apply(engine, batch, index, term);

	engine_batch_free(batch);
	return status == STATUS_OK ? engine_flush(engine, &index) : status;
}

static bool edit_engine(void *arg, uint64_t id)
{
	struct edit *edit = arg;
	struct engine *engine;
	struct buffer *row = NULL;

	edit->status = engine_open(edit->shared, id, false, &engine);
	if (edit->status != STATUS_OK)
		return false;
	edit->status = engine_get(engine, ENGINE_SPACE_KEYS, bytes_text(edit->key), &row);
	if (edit->status == STATUS_OK) {
		edit->status = row->size < ROW_HEAD_SIZE ? STATUS_CORRUPT : replace_row(engine, edit, row);
		edit->edited++;
	} else if (edit->status == STATUS_NOT_FOUND) {
		edit->status = STATUS_OK;
	}
	buffer_unref(row);
	engine_close(engine);
	return edit->status == STATUS_OK;
}

int main(int argc, char **argv)
{
	if (argc != 3 && argc != 4) {
		fputs("usage: edit_row DATA_DIR KEY [VALUE]\n", stderr);
		return 2;
	}
	struct edit edit = { .key = argv[2], .value = argv[3] };
	enum status status = engine_shared_open(&(struct engine_options){ .dir = argv[1] }, &edit.shared);

	if (status == STATUS_OK) {
		status = engine_list(edit.shared, edit_engine, &edit);
		engine_shared_close(edit.shared);
	}
	if (status == STATUS_OK)
		status = edit.status;
	if (status == STATUS_OK && edit.edited > 0)
		return 0;
	fprintf(stderr, "edit_row: %s\n", status == STATUS_OK ? "no engine has flushed the key" : status_text(status));
	return 1;
}
