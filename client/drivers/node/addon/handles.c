#include "client/drivers/node/addon/handles.h"

#include <stdlib.h>

struct handle {
	enum handle_kind kind;
	void *object; /* NULL once it is freed or taken. */
};

static void free_object(enum handle_kind kind, void *object)
{
	if (object == NULL)
		return;
	switch (kind) {
	case HANDLE_SESSION:
		dom_session_free(object);
		break;
	case HANDLE_WATCH:
		dom_watch_free(object);
		break;
	case HANDLE_FEED:
		dom_feed_free(object);
		break;
	case HANDLE_UPLOAD:
		dom_call_free(dom_upload_abort(object));
		break;
	case HANDLE_DOWNLOAD:
		dom_download_free(object);
		break;
	}
}

static void on_collected(napi_env env, void *data, void *hint)
{
	struct handle *handle = data;

	(void)env;
	(void)hint;
	free_object(handle->kind, handle->object);
	free(handle);
}

napi_value handle_new(struct arguments *args, enum handle_kind kind, void *object)
{
	struct handle *handle = object != NULL ? malloc(sizeof(*handle)) : NULL;
	napi_value value;

	if (handle == NULL || napi_create_external(args->env, handle, on_collected, NULL, &value) != napi_ok) {
		free_object(kind, object);
		free(handle);
		arguments_fail(args, DOM_NO_MEMORY, "out of memory");
		return NULL;
	}
	*handle = (struct handle){ kind, object };
	return value;
}

static struct handle *read_handle(struct arguments *args, napi_value value)
{
	void *handle;

	return arguments_check(args, napi_get_value_external(args->env, value, &handle)) ? handle : NULL;
}

void *handle_object(struct arguments *args, napi_value value, enum handle_kind kind)
{
	const struct handle *handle = read_handle(args, value);

	if (handle != NULL && handle->kind == kind && handle->object != NULL)
		return handle->object;
	arguments_fail(args, DOM_CLOSED, "the stream or watch is closed");
	return NULL;
}

void *handle_take(struct arguments *args, napi_value value, enum handle_kind kind)
{
	struct handle *handle = read_handle(args, value);
	void *object = handle_object(args, value, kind);

	if (handle != NULL && object != NULL)
		handle->object = NULL;
	return object;
}

napi_value handle_free(struct arguments *args)
{
	struct handle *handle = read_handle(args, arguments_next(args));

	if (handle != NULL) {
		free_object(handle->kind, handle->object);
		handle->object = NULL;
	}
	return NULL;
}
