/* See server/daemon/encryption/key_services.h. */
#define _GNU_SOURCE
#include "server/daemon/encryption/key_services.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/clock.h"
#include "base/random.h"
#include "base/time_units.h"
#include "server/daemon/encryption/call.h"
#include "server/daemon/thread/worker_thread.h"

enum {
	POLL_MS = 20,
	CANCEL_WAIT_MS = 500,	  /* For a cancelled call to close its connection or kill its command. */
	COMMANDS_MAX = 8,	  /* At once. A cloud's command line takes about 0.45 s of CPU and 40 MiB. */
	FAILING_COMMANDS_MAX = 4, /* For keys whose last call failed. They queue apart, because they may hang. */
};
static_assert((int)KEY_NAME_MAX == (int)OUTER_KEY_NAME_MAX, "DATA_KEYS stores the names that config/ accepts");

struct job {
	struct key_call call;
	char name[KEY_NAME_MAX];
	enum status status;
	pthread_t thread;
	struct job *next; /* In `abandoned`. */
};

struct command_queue {
	uint64_t queued, ended; /* Since the start. Commands run in the order of the queue. */
};

struct key_services {
	const struct encryption_config *config;
	const atomic_bool *stopping;
	uint32_t timeout_ms;
	struct policy_key policy_keys[CONFIG_KEYS_MAX];
	const char *previous_keys[CONFIG_KEYS_MAX];
	pthread_mutex_t lock;	    /* For the fields below. */
	struct job *abandoned;	    /* Their threads have not been joined. */
	struct key_failure failure; /* Its status is OK if there is none. */
	pthread_cond_t command_ended;
	struct command_queue commands, failing_commands;
	bool failing[2 * CONFIG_KEYS_MAX + 2]; /* By position_of(). */
};

static enum status call_service(struct key_call *call)
{
	static enum status (*const services[])(struct key_call *) = {
		[KEY_KIND_FILE] = file_key_call,
		[KEY_KIND_VAULT] = vault_key_call,
		[KEY_KIND_PKCS11] = pkcs11_key_call,
		[KEY_KIND_EXEC] = exec_key_call,
	};

	return services[call->name.kind](call);
}

static void *run_job(void *arg)
{
	struct job *job = arg;
	struct key_call *call = &job->call;

	job->status = call_service(call);
	if (job->status == STATUS_OK && call->wrapping &&
		memmem(call->wrapped, call->wrapped_size, call->secret.bytes, sizeof(call->secret.bytes)))
		job->status =
			key_call_fail(call, STATUS_DENIED, "the key service returned the secret without encrypting it");
	return NULL;
}

static void free_job(struct job *job)
{
	cipher_wipe(job, sizeof(*job));
	free(job);
}

static bool join_within(const struct job *job, uint32_t wait_ms, const atomic_bool *stopping)
{
	const uint64_t deadline_ns = clock_boot_ns() + wait_ms * MS_NS;

	do {
		const uint64_t until_ns = clock_wall_us() * 1000 + POLL_MS * MS_NS;
		const struct timespec until = { (time_t)(until_ns / SECOND_NS), (long)(until_ns % SECOND_NS) };

		if (pthread_timedjoin_np(job->thread, NULL, &until) == 0)
			return true;
	} while (clock_boot_ns() < deadline_ns && !(stopping && *stopping));
	return false;
}

/* Frees the abandoned jobs that have ended. A key that has one left gets no further thread. */
static bool is_stuck(struct key_services *services, const char *name)
{
	bool stuck = false;

	pthread_mutex_lock(&services->lock);
	for (struct job **link = &services->abandoned, *job; (job = *link) != NULL;) {
		if (pthread_tryjoin_np(job->thread, NULL) == 0) {
			*link = job->next;
			free_job(job);
		} else {
			stuck = stuck || strcmp(job->name, name) == 0;
			link = &job->next;
		}
	}
	pthread_mutex_unlock(&services->lock);
	return stuck;
}

static enum status fail(struct key_error *error, enum status status, const char *text)
{
	snprintf(error->text, sizeof(error->text), "%s", text);
	return status;
}

/* Sets *running to NULL if it abandons the job. */
static enum status await_job(struct key_services *services, struct job **running, struct key_error *error)
{
	struct job *job = *running;

	if (join_within(job, services->timeout_ms, services->stopping)) {
		*error = job->call.error;
		return job->status;
	}
	job->call.cancelled = true;
	if (!join_within(job, CANCEL_WAIT_MS, NULL)) {
		pthread_mutex_lock(&services->lock);
		job->next = services->abandoned;
		services->abandoned = job;
		pthread_mutex_unlock(&services->lock);
		*running = NULL;
	}
	if (*services->stopping)
		return fail(error, STATUS_CANNOT_CONNECT, "the node is stopping");
	snprintf(error->text, sizeof(error->text), "the key service did not answer within %g s",
		services->timeout_ms / 1000.0);
	return STATUS_CANNOT_CONNECT;
}

static enum status new_job(struct key_services *services, const char *name, struct job **out, struct key_error *error)
{
	struct job *job = *out = calloc(1, sizeof(*job));

	if (!job)
		return fail(error, STATUS_CANNOT_CONNECT, "out of memory");
	const char *problem = key_name_parse(name, &job->call.name);

	snprintf(job->name, sizeof(job->name), "%s", name);
	job->call.vault = services->config->vault;
	return problem ? fail(error, STATUS_DENIED, problem) : STATUS_OK;
}

static enum status run_and_await(struct key_services *services, struct job **job, struct key_error *error)
{
	if (*services->stopping)
		return fail(error, STATUS_CANNOT_CONNECT, "the node is stopping");
	if (is_stuck(services, (*job)->name))
		return fail(error, STATUS_CANNOT_CONNECT, "an earlier call to the key service has not returned");
	if (!worker_thread_start(&(*job)->thread, run_job, *job))
		return fail(error, STATUS_CANNOT_CONNECT, "cannot start a thread; check TasksMax= or ulimit -u");
	return await_job(services, job, error);
}

/* Names that the settings lack share the position after the last. */
static uint32_t position_of(const struct encryption_config *config, const char *name)
{
	uint32_t at = 0;

	while (config_encryption_key(config, at) != NULL && strcmp(config_encryption_key(config, at), name) != 0)
		at++;
	assert(at <= 2 * CONFIG_KEYS_MAX + 1);
	return at;
}

/* A command's timeout begins when its turn comes. Every earlier one ends within its own, or at once on shutdown. */
static enum status perform(struct key_services *services, struct job **job, struct key_error *error)
{
	if ((*job)->call.name.kind != KEY_KIND_EXEC)
		return run_and_await(services, job, error);
	bool *failing = &services->failing[position_of(services->config, (*job)->name)];

	pthread_mutex_lock(&services->lock);
	struct command_queue *queue = *failing ? &services->failing_commands : &services->commands;
	const uint64_t width = *failing ? FAILING_COMMANDS_MAX : COMMANDS_MAX, turn = queue->queued++;

	while (turn >= queue->ended + width)
		pthread_cond_wait(&services->command_ended, &services->lock);
	pthread_mutex_unlock(&services->lock);
	const enum status status = run_and_await(services, job, error);

	pthread_mutex_lock(&services->lock);
	*failing = status == STATUS_CANNOT_CONNECT;
	queue->ended++;
	pthread_cond_broadcast(&services->command_ended);
	pthread_mutex_unlock(&services->lock);
	return status;
}

static enum status finish(struct key_services *services, const char *name, struct job *job, enum status status,
	const struct key_error *error)
{
	assert(status == STATUS_OK || status == STATUS_DENIED || status == STATUS_CANNOT_CONNECT);
	if (job)
		free_job(job);
	pthread_mutex_lock(&services->lock);
	if (status != STATUS_OK && services->failure.status == STATUS_OK) {
		services->failure = (struct key_failure){ .status = status, .error = *error };
		snprintf(services->failure.name, sizeof(services->failure.name), "%s", name);
	}
	pthread_mutex_unlock(&services->lock);
	return status;
}

static enum status wrap(void *arg, const char *name, const struct cipher_secret *secret, struct wrapped_secret *wrapped,
	struct key_error *error)
{
	struct job *job;
	enum status status = new_job(arg, name, &job, error);

	if (status == STATUS_OK) {
		job->call.wrapping = true;
		job->call.secret = *secret;
		status = perform(arg, &job, error);
	}
	if (status == STATUS_OK) {
		assert(job->call.wrapped_size > 0);
		assert(job->call.wrapped_size < sizeof(wrapped->bytes));
		wrapped->size = (uint32_t)job->call.wrapped_size + 1;
		wrapped->bytes[0] = (uint8_t)job->call.name.kind;
		memcpy(wrapped->bytes + 1, job->call.wrapped, job->call.wrapped_size);
	}
	return finish(arg, name, job, status, error);
}

static enum status unwrap(void *arg, const char *name, const struct wrapped_secret *wrapped,
	struct cipher_secret *secret, struct key_error *error)
{
	struct job *job;
	enum status status = new_job(arg, name, &job, error);

	assert(wrapped->size <= sizeof(wrapped->bytes));
	if (status == STATUS_OK && (wrapped->size < 2 || wrapped->bytes[0] != job->call.name.kind))
		status = fail(error, STATUS_DENIED, "a different kind of key protects the data");
	if (status == STATUS_OK) {
		job->call.wrapped_size = wrapped->size - 1;
		memcpy(job->call.wrapped, wrapped->bytes + 1, job->call.wrapped_size);
		status = perform(arg, &job, error);
	}
	if (status == STATUS_OK)
		*secret = job->call.secret;
	return finish(arg, name, job, status, error);
}

struct key_services *key_services_new(
	const struct encryption_config *config, uint32_t timeout_ms, const atomic_bool *stopping)
{
	struct key_services *services = calloc(1, sizeof(*services));

	if (!services)
		return NULL;
	services->config = config;
	services->stopping = stopping;
	services->timeout_ms = timeout_ms;
	pthread_mutex_init(&services->lock, NULL);
	pthread_cond_init(&services->command_ended, NULL);
	for (uint32_t i = 0; i < config->policy_count; i++)
		services->policy_keys[i] = (struct policy_key){ config->policies[i].policy, config->policies[i].key };
	for (uint32_t i = 0; i < config->previous_count; i++)
		services->previous_keys[i] = config->previous[i];
	return services;
}

void key_services_free(struct key_services *services)
{
	if (!services)
		return;
	(void)is_stuck(services, "");
	for (const struct job *job = services->abandoned; job; job = job->next)
		pthread_detach(job->thread); /* The thread keeps its job. */
	pthread_cond_destroy(&services->command_ended);
	pthread_mutex_destroy(&services->lock);
	free(services);
}

struct encryption_settings key_services_settings(struct key_services *services)
{
	const struct encryption_config *config = services->config;

	return (struct encryption_settings){
		.key = config->key[0] != '\0' ? config->key : NULL,
		.policy_keys = services->policy_keys,
		.policy_key_count = config->policy_count,
		.previous_keys = services->previous_keys,
		.previous_key_count = config->previous_count,
		.check_us = config->check_us,
		.grace_us = config->grace_us,
		.rewrite_within_us = config->rewrite_within_us,
		.service = { .arg = services, .wrap = wrap, .unwrap = unwrap },
	};
}

const char *key_services_check_name(const char *name)
{
	struct key_name parsed;
	const char *problem = key_name_parse(name, &parsed);

	return problem || parsed.kind != KEY_KIND_PKCS11 ? problem : pkcs11_check_name(&parsed);
}

enum status key_services_try(struct key_services *services, const char *name, struct key_error *error)
{
	struct cipher_secret secret, unwrapped; /* They protect nothing. */
	struct wrapped_secret wrapped;

	if (random_bytes(&secret, sizeof(secret)) != STATUS_OK)
		return fail(error, STATUS_CANNOT_CONNECT, "cannot get random bytes from the kernel");
	enum status status = wrap(services, name, &secret, &wrapped, error);

	if (status == STATUS_OK)
		status = unwrap(services, name, &wrapped, &unwrapped, error);
	if (status == STATUS_OK && memcmp(&secret, &unwrapped, sizeof(secret)) != 0)
		status = fail(error, STATUS_DENIED, "the key service does not unwrap what it has just wrapped");
	return status;
}

bool key_services_take_failure(struct key_services *services, struct key_failure *failure)
{
	pthread_mutex_lock(&services->lock);
	*failure = services->failure;
	services->failure.status = STATUS_OK;
	pthread_mutex_unlock(&services->lock);
	return failure->status != STATUS_OK;
}
