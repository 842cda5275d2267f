/* See new_engine.h. */
#include "server/replica/new_engine.h"

#include "base/log.h"

static void free_content(struct new_engine *files)
{
	if (files->rows != NULL)
		engine_batch_free(files->rows);
	buffer_unref(files->label);
	files->rows = NULL;
	files->label = NULL;
}

void new_engine_close(struct new_engine *files)
{
	free_content(files);
	if (files->engine != NULL)
		engine_close(files->engine);
	files->engine = NULL;
}

/* The next attempt must find nothing there. */
static void remove_files(struct new_engine *files)
{
	new_engine_close(files);
	const enum status status = engine_remove(files->engines, files->replica);
	if (status != STATUS_OK && status != STATUS_NOT_FOUND)
		log_warn("cannot create a replica or remove its partial files", LOG_H("group", files->group),
			LOG_U("replica", files->replica), LOG_S("status", status_name(status)));
}

void new_engine_write(struct new_engine *files)
{
	uint64_t flushed = 0;
	enum status status = engine_open(files->engines, files->replica, true, &files->engine);

	if (status == STATUS_OK)
		status = engine_apply(files->engine, files->rows, 0, 0);
	if (status == STATUS_OK)
		status = engine_flush(files->engine, &flushed);
	if (status == STATUS_OK) /* The driver checks the label, and writes it again if this fails. */
		(void)!engine_label_write(files->engines, files->replica, buffer_bytes(files->label));
	else if (status != STATUS_CONFLICT)
		remove_files(files);
	free_content(files);
	files->status = status;
}

void new_engine_discard(struct new_engine *files)
{
	free_content(files);
	if (files->engine != NULL)
		remove_files(files);
}
