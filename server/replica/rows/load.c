/* See load.h. */
#include "server/replica/rows/load.h"

enum status rows_load(
	struct engine *engine, enum engine_space space, struct bytes prefix, row_visit_fn *visit, void *arg)
{
	struct engine_iter *iter = NULL;
	enum status status = engine_iter_open(engine, space, prefix, bytes_of(NULL, 0), &iter);

	while (status == STATUS_OK) {
		struct bytes key, value;

		status = engine_iter_next(iter, &key, &value);
		if (status == STATUS_OK)
			status = visit(arg, key, value);
	}
	if (iter != NULL)
		engine_iter_close(iter);
	return status == STATUS_END ? STATUS_OK : status;
}

void prefetch_row(struct engine *engine, struct bytes key)
{
	struct buffer *row = NULL;
	enum status status = engine_get(engine, ENGINE_SPACE_KEYS, key, &row);
	(void)status; /* The engine remembers a failure, and reports it to the event loop's own read. */
	buffer_unref(row);
}
