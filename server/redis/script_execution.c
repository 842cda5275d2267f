/* Runs a request's script as a job of the pool, and turns its end into a reply. See execution.h. */
#include "server/redis/script_execution.h"

#include <stdlib.h>

#include "base/hash.h"
#include "base/log.h"
#include "base/text.h"

/* A restart frees the worker while a key is read, but many restarts take quadratic time. After this many, the worker
 * waits for each read instead. */
enum { RESTARTS_MAX = 3 };

struct script_log_line {
	enum log_level level;
	char text[SCRIPT_LOG_LINE_MAX + 1];
};

/* Replies for the ends after which nothing is committed. */
static const char *const abort_errors[SCRIPT_ENDS] = {
	[SCRIPT_END_TIME_LIMIT] = "ERR the script exceeded its time limit (redis.script_timeout); nothing was changed",
	[SCRIPT_END_MEMORY_LIMIT] = "OOM the script exceeded its memory limit of 64 MiB; nothing was changed",
	[SCRIPT_END_SIZE_LIMIT] = "ERR a command or reply of the script exceeds 16 MiB; nothing was changed",
	[SCRIPT_END_KILLED] = "ERR Script killed by user with SCRIPT KILL; nothing was changed",
	[SCRIPT_END_CRASHED] = "ERR the script ran out of stack or memory, or crashed Lua; nothing was changed",
	[SCRIPT_END_NO_WORKER] = "BUSY no Lua worker is available on this node; nothing was changed",
};

static struct execution *execution_of(struct script_job *job)
{
	return LIST_ENTRY(job, struct execution, job);
}

static void write_start(struct script_job *job, struct writer *message)
{
	const struct execution *execution = execution_of(job);
	const struct cached_script *script = execution->script;
	const struct request *request = execution->request;
	const struct bytes code = bytes_of(script->source + script->header.size, script->size - script->header.size);
	const uint32_t first = request->command->key_first;

	if (execution->compile_only) {
		script_message_begin(message, MESSAGE_SCRIPT_COMPILE, 1);
		write_bulk(message, code);
		return;
	}
	script_message_begin(message, MESSAGE_SCRIPT_RUN, RUN_KEYS - 1 + request->argument_count - first);
	write_text(message, script->sha.hex);
	write_bulk(message, code);
	script_message_add_number(message, execution->reply->protocol);
	script_message_add_number(message, execution->seed);
	script_message_add_number(message, request->key_count);
	for (uint32_t i = 0; i < request->key_count; i++)
		write_bulk(message, request_key_name(request, request_key(request, i)));
	for (uint32_t i = first + request->key_count; i < request->argument_count; i++)
		write_bulk(message, request->arguments[i]);
}

static void on_end(struct script_job *job, enum script_end end, struct bytes reply);

static void on_fetched(struct request *request)
{
	struct execution *execution = request->script_state;

	execution->fetching = false;
	if (execution->job.worker)
		script_job_resume(&execution->job);
	else
		on_end(&execution->job, execution->end, bytes_of(NULL, 0));
}

static enum script_call_result on_call(
	struct script_job *job, const struct bytes *arguments, uint32_t count, bool check_only, struct writer *reply)
{
	struct execution *execution = execution_of(job);

	if (check_only)
		execution_check(execution, arguments, count, reply);
	if (check_only || execution_call(execution, arguments, count, reply))
		return SCRIPT_CALL_ANSWERED;
	execution->fetching = execution->runs > RESTARTS_MAX;
	if (execution->fetching && whole_fetch(execution->holder, on_fetched))
		return SCRIPT_CALL_PAUSE;
	execution->fetching = false;
	return SCRIPT_CALL_CANCEL;
}

static void on_log(struct script_job *job, int64_t level, struct bytes text)
{
	static const enum log_level levels[] = { LOG_DEBUG, LOG_DEBUG, LOG_INFO, LOG_WARN };
	struct execution *execution = execution_of(job);

	if (!execution->request->redis->scripts->settings.log || execution->log_count == SCRIPT_LOG_LINES_MAX ||
		level < 0 || level >= (int64_t)(sizeof(levels) / sizeof(levels[0])))
		return;
	if (!execution->log)
		execution->log = calloc(SCRIPT_LOG_LINES_MAX, sizeof(*execution->log));
	if (!execution->log)
		return;
	struct script_log_line *line = &execution->log[execution->log_count++];
	line->level = levels[level];
	text_escape(line->text, sizeof(line->text), text);
}

static void remember(struct execution *execution, enum script_end end)
{
	struct cached_script *script = execution->script;

	if (execution->used_undeclared_key)
		script->key_use = KEY_USE_UNDECLARED;
	else if (end == SCRIPT_END_OK && !execution->compile_only && script->key_use == KEY_USE_UNKNOWN)
		script->key_use = KEY_USE_DECLARED;
	if (end == SCRIPT_END_OK || end == SCRIPT_END_ERROR)
		script_cache_keep(&execution->request->redis->scripts->cache, script, execution->compile_only);
}

static void on_end(struct script_job *job, enum script_end end, struct bytes reply)
{
	struct execution *execution = execution_of(job);
	enum script_result result = SCRIPT_DONE;

	if (execution->fetching) {
		execution->end = end;
		return;
	}
	execution->request->database = execution->database;
	execution->killed = end == SCRIPT_END_KILLED;
	remember(execution, end);
	if (end == SCRIPT_END_RESTARTED) {
		result = SCRIPT_RESTART;
	} else if (abort_errors[end]) {
		write_error(execution->reply, abort_errors[end]);
		result = end == SCRIPT_END_KILLED || end == SCRIPT_END_NO_WORKER ? SCRIPT_ABORTED : SCRIPT_OVER_LIMIT;
	} else if (execution->compile_only && end == SCRIPT_END_OK) {
		write_text(execution->reply, execution->script->sha.hex);
	} else {
		write_raw(execution->reply, reply);
	}
	/* The time limit covers a chain of restarts, which may be endless. Conflicts have their own bound. */
	if (result != SCRIPT_RESTART)
		job->spent_ns = 0;
	whole_script_done(execution->holder, result);
}

struct execution *execution_new(struct request *request, struct cached_script *script)
{
	static const struct script_job_handlers handlers = { write_start, on_call, on_log, on_end };
	const struct redis *redis = request->redis;
	const uint64_t unique[] = { redis->commands, (uintptr_t)request };
	struct execution *execution = calloc(1, sizeof(*execution));

	if (!execution) {
		cached_script_release(script);
		return NULL;
	}
	script_job_init(&execution->job, &handlers, actor_of(request->user)->principal);
	execution->request = request;
	execution->script = script;
	execution->database = request->database;
	execution->seed = (uint32_t)hash64_seeded(bytes_of(unique, sizeof(unique)), redis->seed);
	execution->cost_paid = request->key_count > 0 ? request->key_count : 1;
	request->script_state = execution;
	return execution;
}

void execution_free(struct execution *execution)
{
	script_job_cancel(&execution->job);
	for (uint32_t i = 0; i < execution->log_count; i++)
		log_event(execution->log[i].level, "redis.log", LOG_S("principal", execution->job.principal),
			LOG_S("script", execution->script->sha.hex), LOG_S("text", execution->log[i].text));
	cached_script_release(execution->script);
	free(execution->log);
	free(execution);
}

enum script_result execution_start(struct execution *execution, struct request *holder, struct writer *reply)
{
	struct scripts *scripts = execution->request->redis->scripts;

	if (execution->killed) {
		write_error(reply, abort_errors[SCRIPT_END_KILLED]);
		return SCRIPT_ABORTED;
	}
	scripts->stats.repeats += execution->runs++ > 0;
	execution->holder = holder;
	execution->reply = reply;
	execution->cost = 0;
	execution->started_us = (int64_t)redis_wall_us(execution->request->redis);
	execution->log_count = 0;
	script_pool_submit(scripts->pool, &execution->job);
	return SCRIPT_RUNNING;
}
