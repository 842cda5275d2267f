/* See server/redis/scripts.h. */
#include "server/redis/scripts.h"

#include <stdlib.h>

#include "server/redis/answers.h"
#include "server/redis/resp/number.h"
#include "server/redis/script_execution.h"

enum { SOURCE_SIZE_MAX = 1 << 20, TIMEOUT_MS_DEFAULT = 5000 };

static const char no_script[] = "NOSCRIPT No matching script. Please use EVAL.";
static const char disabled[] = "ERR scripts are disabled on this node (redis.scripts)";

struct scripts *scripts_new(struct event_base *base, const struct script_settings *settings, uint64_t seed)
{
	const uint64_t timeout_ms = settings->timeout_ms != 0 ? settings->timeout_ms : TIMEOUT_MS_DEFAULT;
	struct scripts *scripts = calloc(1, sizeof(*scripts));

	if (!scripts)
		return NULL;
	scripts->settings = *settings;
	script_cache_init(&scripts->cache, seed);
	scripts->pool = script_pool_new(base, timeout_ms * 1000000, &scripts->stats);
	if (!scripts->pool) {
		free(scripts);
		return NULL;
	}
	return scripts;
}

void scripts_free(struct scripts *scripts)
{
	if (!scripts)
		return;
	script_pool_free(scripts->pool);
	script_cache_flush(&scripts->cache, NULL);
	free(scripts);
}

struct script_stats scripts_stats(const struct scripts *scripts)
{
	struct script_stats stats = scripts->stats;

	stats.cache_bytes = scripts->cache.size;
	return stats;
}

void script_state_free(struct request *request)
{
	if (request->script_state)
		execution_free(request->script_state);
	request->script_state = NULL;
}

static struct cached_script *find(const struct redis *redis, const struct redis_user *user, struct bytes name)
{
	struct script_sha sha;

	if (!script_sha_parse(name, &sha))
		return NULL;
	return script_cache_find(&redis->scripts->cache, actor_of(user)->principal, &sha);
}

/* This and the next function return a reference, or write an error and return NULL. */
static struct cached_script *script_by_sha(const struct request *request, struct bytes name, struct writer *reply)
{
	struct cached_script *script = find(request->redis, request->user, name);

	if (script)
		script->references++;
	else
		write_error(reply, no_script);
	return script;
}

static struct cached_script *script_by_source(const struct request *request, struct bytes source, struct writer *reply)
{
	struct script_header header;

	if (source.size > SOURCE_SIZE_MAX) {
		write_error(reply, "ERR the script exceeds 1 MiB");
		return NULL;
	}
	if (!script_header_parse(source, &header, reply))
		return NULL;
	const struct script_sha sha = script_sha_of(source);
	struct cached_script *script = find(request->redis, request->user, bytes_text(sha.hex));
	if (script) {
		script->references++;
		return script;
	}
	script = cached_script_new(actor_of(request->user)->principal, &sha, source);
	if (script)
		script->header = header;
	else
		write_no_memory(reply);
	return script;
}

/* Takes over the reference to `script`. NULL: an error is written, here or by whoever looked for the script. */
static struct execution *prepare(struct request *request, struct cached_script *script, struct writer *reply)
{
	struct execution *execution = script ? execution_new(request, script) : NULL;

	if (script && !execution)
		write_no_memory(reply);
	return execution;
}

static enum script_result start(struct request *holder, struct request *request, struct writer *reply)
{
	return request->script_state ? execution_start(request->script_state, holder, reply) : SCRIPT_DONE;
}

/* --- EVAL and EVALSHA ---------------------------------------------------------------------------------------- */

static const char *check_eval(const struct request *request, bool by_sha)
{
	const uint32_t first = request->command->key_first;
	size_t size = 0;
	int64_t key_count;

	if (request->redis->scripts->settings.disabled)
		return disabled;
	if (by_sha && request->arguments[1].size != SCRIPT_SHA_SIZE)
		return no_script;
	if (!number_parse(request->arguments[2], &key_count))
		return "ERR value is not an integer or out of range";
	if (key_count > (int64_t)request->argument_count - first)
		return "ERR Number of keys can't be greater than number of args";
	if (key_count < 0)
		return "ERR Number of keys can't be negative";
	for (uint32_t i = first; i < request->argument_count; i++)
		size += request->arguments[i].size + SCRIPT_ARGUMENT_COST;
	return size > SCRIPT_DATA_MAX ? "ERR the arguments of the script exceed 16 MiB" : NULL;
}

static enum script_result evaluate(
	struct request *holder, struct request *request, struct writer *reply, bool by_sha, bool read_only)
{
	if (request->script_state) /* It has run before. */
		return start(holder, request, reply);
	const char *error = check_eval(request, by_sha);
	if (error) {
		write_error(reply, error);
		return SCRIPT_DONE;
	}
	struct execution *execution = prepare(
		request, (by_sha ? script_by_sha : script_by_source)(request, request->arguments[1], reply), reply);
	if (execution)
		execution->read_only = read_only || execution->script->header.no_writes;
	return start(holder, request, reply);
}

enum script_result script_eval(struct request *holder, struct request *script, struct writer *reply)
{
	return evaluate(holder, script, reply, false, false);
}

enum script_result script_evalsha(struct request *holder, struct request *script, struct writer *reply)
{
	return evaluate(holder, script, reply, true, false);
}

enum script_result script_eval_ro(struct request *holder, struct request *script, struct writer *reply)
{
	return evaluate(holder, script, reply, false, true);
}

enum script_result script_evalsha_ro(struct request *holder, struct request *script, struct writer *reply)
{
	return evaluate(holder, script, reply, true, true);
}

/* The per-key queues order a pipeline by declared keys only. So a script overlaps its neighbours only if it has been
 * seen to use no others. */
static bool must_run_alone(const struct caller *caller, struct bytes sha, struct bytes key_count)
{
	const struct cached_script *script = find(caller->redis, caller->user, sha);
	int64_t count;

	return !script || script->key_use != KEY_USE_DECLARED || !number_parse(key_count, &count) || count <= 0 ||
	       count > SCRIPT_PIPELINED_KEYS_MAX;
}

bool script_eval_is_alone(const struct caller *caller, const struct bytes *arguments, uint32_t count)
{
	(void)count;
	if (arguments[1].size > SOURCE_SIZE_MAX)
		return true;
	const struct script_sha sha = script_sha_of(arguments[1]);
	return must_run_alone(caller, bytes_text(sha.hex), arguments[2]);
}

bool script_evalsha_is_alone(const struct caller *caller, const struct bytes *arguments, uint32_t count)
{
	(void)count;
	return must_run_alone(caller, arguments[1], arguments[2]);
}

/* --- SCRIPT -------------------------------------------------------------------------------------------------- */

static enum script_result load(struct request *holder, struct request *request, struct writer *reply)
{
	if (request->redis->scripts->settings.disabled) {
		write_error(reply, disabled);
	} else if (!request->script_state) {
		struct execution *execution =
			prepare(request, script_by_source(request, request->arguments[2], reply), reply);
		if (execution)
			execution->compile_only = true;
	}
	return start(holder, request, reply);
}

static void exists(const struct request *request, struct writer *reply)
{
	write_array(reply, request->argument_count - 2);
	for (uint32_t i = 2; i < request->argument_count; i++)
		write_number(reply, find(request->redis, request->user, request->arguments[i]) != NULL);
}

static void flush(const struct request *request, struct writer *reply)
{
	const struct bytes *arguments = request->arguments;
	const uint32_t count = request->argument_count;

	if (count > 3 || (count == 3 && !word_is(arguments[2], "sync") && !word_is(arguments[2], "async"))) {
		write_error(reply, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
		return;
	}
	script_cache_flush(&request->redis->scripts->cache, actor_of(request->user)->principal);
	write_state(reply, "OK");
}

static void kill_running(const struct request *request, struct writer *reply)
{
	if (script_pool_kill(request->redis->scripts->pool, actor_of(request->user)->principal))
		write_state(reply, "OK");
	else
		write_error(reply, "NOTBUSY No scripts in execution right now.");
}

static bool arity_fits(bool fits, const char *subcommand, struct writer *reply)
{
	if (!fits)
		write_error_about(
			reply, "ERR wrong number of arguments for 'script|", bytes_text(subcommand), "' command");
	return fits;
}

enum script_result script_admin(struct request *holder, struct request *script, struct writer *reply)
{
	const struct bytes subcommand = script->arguments[1];
	const uint32_t count = script->argument_count;

	if (word_is(subcommand, "load"))
		return arity_fits(count == 3, "load", reply) ? load(holder, script, reply) : SCRIPT_DONE;
	if (word_is(subcommand, "exists")) {
		if (arity_fits(count > 2, "exists", reply))
			exists(script, reply);
	} else if (word_is(subcommand, "kill")) {
		if (arity_fits(count == 2, "kill", reply))
			kill_running(script, reply);
	} else if (word_is(subcommand, "flush")) {
		flush(script, reply);
	} else {
		write_unknown_subcommand(reply, "SCRIPT", subcommand);
	}
	return SCRIPT_DONE;
}
