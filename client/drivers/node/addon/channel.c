#include "client/drivers/node/addon/channel.h"

#include <stdlib.h>
#include <string.h>
#include <uv.h>

enum { TAKE_MAX = 256 }; /* Completions per event-loop iteration. */

struct slot {
	dom_call *call; /* NULL if the id is free. */
	enum result_form form;
};

struct channel {
	napi_env env;
	napi_ref object; /* Strong while `open_calls` > 0, otherwise weak. */
	unsigned owners; /* `poll` until it is closed, and the JavaScript object until it is collected. */
	dom_client *client;
	dom_queue *queue; /* NULL once the channel is released. */
	uv_poll_t poll;
	struct slot *slots; /* Indexed by call id. */
	size_t slot_count, open_calls;
	napi_async_cleanup_hook_handle cleanup;
	napi_async_work shutdown; /* Set while the thread pool uses `client`. */
	napi_deferred shutdown_promise;
	bool release_postponed; /* Until `shutdown` has ended. */
};

static void drop_owner(struct channel *channel)
{
	if (--channel->owners == 0)
		free(channel);
}

static void on_poll_closed(uv_handle_t *poll)
{
	struct channel *channel = poll->data;

	if (channel->cleanup != NULL)
		napi_remove_async_cleanup_hook(channel->cleanup);
	drop_owner(channel);
}

static void release(struct channel *channel)
{
	channel->release_postponed = channel->shutdown != NULL;
	if (channel->queue == NULL || channel->release_postponed)
		return;
	uv_close((uv_handle_t *)&channel->poll, on_poll_closed); /* Polling stops before the descriptor is closed. */
	if (channel->client != NULL)
		dom_close(channel->client);
	dom_queue_free(channel->queue);
	channel->queue = NULL;
	free(channel->slots);
	if (channel->object != NULL)
		napi_delete_reference(channel->env, channel->object);
}

static void on_collected(napi_env env, void *channel, void *hint)
{
	(void)env;
	(void)hint;
	release(channel);
	drop_owner(channel);
}

static void on_environment_exit(napi_async_cleanup_hook_handle cleanup, void *channel)
{
	(void)cleanup;
	release(channel);
}

static void call_drain(napi_env env, napi_value object)
{
	napi_value drain, error;
	bool threw;

	if (napi_get_named_property(env, object, "drain", &drain) == napi_ok)
		napi_make_callback(env, NULL, object, drain, 0, NULL, NULL);
	if (napi_is_exception_pending(env, &threw) == napi_ok && threw &&
		napi_get_and_clear_last_exception(env, &error) == napi_ok)
		napi_fatal_exception(env, error);
}

static void on_readable(uv_poll_t *poll, int status, int events)
{
	const struct channel *channel = poll->data;
	napi_env env = channel->env;
	napi_handle_scope scope;
	napi_value object;

	(void)status;
	(void)events;
	if (napi_open_handle_scope(env, &scope) != napi_ok)
		return;
	if (napi_get_reference_value(env, channel->object, &object) == napi_ok && object != NULL)
		call_drain(env, object);
	napi_close_handle_scope(env, scope);
}

static struct channel *channel_new(napi_env env)
{
	dom_queue *queue = dom_queue_new();
	uv_loop_t *loop;

	if (queue == NULL)
		return NULL;
	struct channel *channel = calloc(1, sizeof(*channel));
	if (channel == NULL || napi_get_uv_event_loop(env, &loop) != napi_ok ||
		uv_poll_init(loop, &channel->poll, dom_queue_fd(queue)) != 0) {
		dom_queue_free(queue);
		free(channel);
		return NULL;
	}
	channel->env = env;
	channel->queue = queue;
	channel->owners = 1;
	channel->poll.data = channel;
	uv_unref((uv_handle_t *)&channel->poll);
	return channel;
}

static bool attach(struct channel *channel, napi_value object)
{
	napi_env env = channel->env;

	if (napi_wrap(env, object, channel, on_collected, NULL, NULL) != napi_ok)
		return false;
	channel->owners++;
	return napi_create_reference(env, object, 0, &channel->object) == napi_ok &&
	       napi_add_async_cleanup_hook(env, on_environment_exit, channel, &channel->cleanup) == napi_ok &&
	       uv_poll_start(&channel->poll, UV_READABLE, on_readable) == 0;
}

napi_value channel_open(struct arguments *args)
{
	struct channel *channel = channel_new(args->env);

	if (channel == NULL) {
		arguments_fail(args, DOM_NO_MEMORY, "out of memory or file descriptors");
	} else if (!attach(channel, arguments_next(args))) {
		release(channel);
		arguments_fail(args, DOM_NO_MEMORY, "cannot add the client to the event loop");
	}
	return NULL;
}

struct channel *channel_next(struct arguments *args)
{
	void *wrapped;

	if (!arguments_check(args, napi_unwrap(args->env, arguments_next(args), &wrapped)))
		return NULL;
	struct channel *channel = wrapped;
	if (channel->queue != NULL)
		return channel;
	arguments_fail(args, DOM_CLOSED, "the client is closed");
	return NULL;
}

dom_client *channel_client(const struct channel *channel)
{
	return channel->client;
}

dom_call *channel_connect(struct channel *channel, dom_connect_options *options)
{
	options->log = dom_queue_log;
	options->log_arg = channel->queue;
	return dom_connect_start(options, &channel->client);
}

static void call_opened(struct channel *channel)
{
	if (channel->open_calls++ > 0)
		return;
	uv_ref((uv_handle_t *)&channel->poll);
	napi_reference_ref(channel->env, channel->object, NULL);
}

static void call_ended(struct channel *channel)
{
	if (--channel->open_calls > 0)
		return;
	uv_unref((uv_handle_t *)&channel->poll);
	napi_reference_unref(channel->env, channel->object, NULL);
}

bool channel_reserve(struct channel *channel, uint32_t id)
{
	if (id < channel->slot_count)
		return true;
	const size_t count = 2 * (size_t)id + 16;
	struct slot *slots = realloc(channel->slots, count * sizeof(*slots));
	if (slots == NULL)
		return false;
	memset(slots + channel->slot_count, 0, (count - channel->slot_count) * sizeof(*slots));
	channel->slots = slots;
	channel->slot_count = count;
	return true;
}

void channel_track(struct channel *channel, uint32_t id, dom_call *call, enum result_form form)
{
	channel->slots[id] = (struct slot){ call, form };
	call_opened(channel);
	dom_queue_add(channel->queue, call, id);
}

/* Converts the completion's call, and frees it. */
static napi_value consume(struct channel *channel, const struct result_classes *classes, const dom_completion *done)
{
	napi_value value;

	if (done->log_level != 0) {
		value = make_string(channel->env, dom_call_message(done->call));
	} else {
		value = make_result(channel->env, classes, done->call, channel->slots[done->tag].form);
		channel->slots[done->tag].call = NULL;
		call_ended(channel);
	}
	dom_call_free(done->call);
	return value;
}

napi_value channel_take(struct arguments *args)
{
	struct channel *channel = channel_next(args);
	struct result_classes classes;
	dom_completion done[TAKE_MAX];
	napi_value pairs = NULL;

	if (channel == NULL)
		return NULL;
	classes.result = arguments_next(args);
	classes.row = arguments_next(args);
	const size_t count = dom_queue_take(channel->queue, done, TAKE_MAX, 0);
	arguments_check(args, napi_create_array_with_length(args->env, 2 * count, &pairs));
	for (uint32_t i = 0; i < count; i++) {
		const int64_t number = done[i].log_level != 0 ? done[i].log_level : (int64_t)done[i].tag;
		napi_value value = consume(channel, &classes, &done[i]);

		arguments_check(args, napi_set_element(args->env, pairs, 2 * i, make_number(args->env, number)));
		arguments_check(args, napi_set_element(args->env, pairs, 2 * i + 1, value));
	}
	return pairs;
}

napi_value channel_cancel(struct arguments *args)
{
	const struct channel *channel = channel_next(args);
	const uint32_t id = read_uint32(args, arguments_next(args));

	if (channel != NULL && !args->failed && id < channel->slot_count && channel->slots[id].call != NULL)
		dom_call_cancel(channel->slots[id].call);
	return NULL;
}

/* On the thread pool, because it may wait 2 s for transactions. */
static void run_shutdown(napi_env env, void *data)
{
	const struct channel *channel = data;

	(void)env;
	if (channel->client != NULL)
		dom_shutdown(channel->client);
}

static void on_shutdown_done(napi_env env, napi_status status, void *data)
{
	struct channel *channel = data;
	napi_value undefined;

	(void)status;
	napi_delete_async_work(env, channel->shutdown);
	channel->shutdown = NULL;
	if (napi_get_undefined(env, &undefined) == napi_ok)
		napi_resolve_deferred(env, channel->shutdown_promise, undefined);
	if (channel->release_postponed)
		release(channel);
}

napi_value channel_shutdown(struct arguments *args)
{
	struct channel *channel = channel_next(args);
	napi_env env = args->env;
	napi_value promise, name = make_string(env, "domicile.close");
	napi_async_work work;

	if (channel == NULL || !arguments_check(args, napi_create_promise(env, &channel->shutdown_promise, &promise)))
		return NULL;
	const napi_status created =
		napi_create_async_work(env, NULL, name, run_shutdown, on_shutdown_done, channel, &work);
	if (!arguments_check(args, created))
		return NULL;
	if (arguments_check(args, napi_queue_async_work(env, work)))
		channel->shutdown = work;
	else
		napi_delete_async_work(env, work);
	return promise;
}

napi_value channel_release(struct arguments *args)
{
	struct channel *channel = channel_next(args);

	if (channel != NULL)
		release(channel);
	return NULL;
}
