/* See key_call.h. */
#include "server/node/encryption/key_call.h"

#include <string.h>

#include "base/text.h"
#include "server/node/core.h"
#include "server/node/node_job.h"

/* The node's key, the policies' keys and the previous keys, in that order. NULL past the last. */
static const char *listed_at(const struct encryption_settings *settings, size_t at)
{
	if (at == 0)
		return settings->key;
	if (at <= settings->policy_key_count)
		return settings->policy_keys[at - 1].key;
	at -= settings->policy_key_count + 1;
	return at < settings->previous_key_count ? settings->previous_keys[at] : NULL;
}

/* SIZE_MAX if the settings lack the name. */
static size_t listed_first(const struct encryption_settings *settings, const char *name)
{
	for (size_t at = 0; listed_at(settings, at) != NULL; at++) {
		if (strcmp(listed_at(settings, at), name) == 0)
			return at;
	}
	return SIZE_MAX;
}

const char *outer_key_configured(const struct encryption_settings *settings, const char *name)
{
	const size_t at = listed_first(settings, name);

	return at <= settings->policy_key_count ? listed_at(settings, at) : NULL;
}

static void set_error(struct key_error *error, const char *message)
{
	struct text text;

	text_init(&text, error->text, sizeof(error->text));
	text_add(&text, message);
}

static enum status unwrap_with(struct key_call *call, const char *outer_key, struct key_error *error)
{
	const struct key_service *service = &call->settings.service;
	const enum status status = service->unwrap(service->arg, outer_key, &call->root.wrapped, &call->secret, error);

	if (status == STATUS_OK)
		call->outer_key = outer_key;
	return status;
}

/* Only keys in the settings are asked: a name in DATA_KEYS may be a command, and that file must not choose one. A key
 * that is still configured may have been replaced under its name, and any other may have a new name. */
static enum status unwrap(struct key_call *call)
{
	const struct encryption_settings *settings = &call->settings;
	const bool known = call->outer_key != NULL;
	const size_t own = listed_first(settings, known ? call->outer_key : call->root.outer_key);
	const bool configured = own <= settings->policy_key_count;
	enum status status = STATUS_DENIED;
	struct key_error other;

	if (own != SIZE_MAX)
		status = unwrap_with(call, listed_at(settings, own), &call->error);
	else
		set_error(&call->error, "this key is no longer configured; add it to `encryption.previous_keys`");
	if (status == STATUS_OK || ((configured || known) && status != STATUS_DENIED))
		return status;
	for (size_t at = configured ? settings->policy_key_count + 1 : 0; listed_at(settings, at) != NULL; at++) {
		const char *name = listed_at(settings, at);

		if (at != own && at == listed_first(settings, name) && unwrap_with(call, name, &other) == STATUS_OK)
			return STATUS_OK;
	}
	return status;
}

static enum status create(struct key_call *call)
{
	const struct key_service *service = &call->settings.service;
	struct cipher_secret unwrapped = { 0 };
	enum status status =
		service->wrap(service->arg, call->outer_key, &call->secret, &call->root.wrapped, &call->error);

	if (status != STATUS_OK)
		return status;
	status = service->unwrap(service->arg, call->outer_key, &call->root.wrapped, &unwrapped, &call->error);
	if (status == STATUS_OK && memcmp(&unwrapped, &call->secret, sizeof(unwrapped)) != 0) {
		set_error(&call->error, "unwrapping does not return the secret that was wrapped");
		status = STATUS_DENIED;
	}
	cipher_wipe(&unwrapped, sizeof(unwrapped));
	return status;
}

static enum status call_run(void *arg)
{
	struct key_call *call = arg;

	return call->creates ? create(call) : unwrap(call);
}

enum status key_call_run(struct key_call *call)
{
	pool_job_end(&call->job, call_run(call));
	return call->job.status;
}

struct key_call *key_call_unwrap(const struct node *node, const struct root_key *root, const char *outer_key)
{
	struct key_call *call = calloc(1, sizeof(*call));

	if (call != NULL) {
		call->settings = node_options(node)->encryption;
		call->root = *root;
		call->outer_key = outer_key;
		call->started_ns = node_now_ns(node);
	}
	return call;
}

struct key_call *key_call_create(const struct node *node, const char *outer_key)
{
	struct root_key root = { .created_us = node_time(node).wall_us };
	struct text name;

	text_init(&name, root.outer_key, sizeof(root.outer_key));
	text_add(&name, outer_key);
	struct key_call *call = key_call_unwrap(node, &root, outer_key);
	if (call == NULL)
		return NULL;
	call->creates = true;
	if (data_keys_random(node_data_keys(node), &call->secret, sizeof(call->secret)) != STATUS_OK)
		key_call_release(&call);
	return call;
}

static void call_done(void *arg)
{
	const struct key_call *call = arg;

	if (pool_job_released(&call->job))
		return;
	node_wake(call->job.node, SERVICE_ID(encryption), 0);
	node_flush_wanted(call->job.node);
}

void key_call_start(struct key_call *call, struct node *node)
{
	static const struct pool_job_type type = { .run = call_run, .done = call_done, .lane = POOL_KEY_SERVICE };

	node_job_start(&call->job, node, NULL, &type, call);
}

static void call_free(void *arg)
{
	cipher_wipe(arg, sizeof(struct key_call));
	free(arg);
}

void key_call_release(struct key_call **call)
{
	if (*call != NULL)
		pool_job_release(&(*call)->job, call_free, *call);
	*call = NULL;
}
