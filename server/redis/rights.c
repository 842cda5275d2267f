/* See server/redis/rights.h. */
#include "server/redis/rights.h"

#include <event2/event.h>
#include <stdio.h>

#include "server/redis/redis_internal.h"

enum { THROTTLE_MS = 10 };

/* Each name has a space on both sides. */
static const char *const commands_by_rule[] = {
	[RULE_NO_KEYS] = " acl auth client cluster command config discard dom.read dom.trace echo function hello info "
			 "eval eval_ro evalsha evalsha_ro " /* Each command of a script is checked when it is called. */
			 "multi ping quit readonly readwrite reset script select time unwatch wait ",
	[RULE_READ] = " dom.meta exists expiretime get getbit getrange lcs memory mget pexpiretime pttl strlen substr "
		      "touch ttl type watch ",
	[RULE_OVERWRITE] = " mset psetex set setex ",
	[RULE_DELETE] = " del unlink ",
	[RULE_UPDATE] =
		" append decr decrby expire expireat getdel getex getset incr incrby incrbyfloat msetnx persist "
		"pexpire pexpireat rename renamenx setbit setnx setrange ",
	[RULE_COPY] = " copy ",
	[RULE_HOME] = " dom.move dom.sethome ",
	[RULE_ERASE] = " dom.erase ",
	[RULE_DESCRIBE] = " dom.explain dom.home dom.policy dom.where ",
	[RULE_LIST] = " dbsize keys randomkey scan ",
	[RULE_FLUSH] = " flushdb ",
	[RULE_FLUSH_ALL] = " flushall ",
	[RULE_TRANSACTION] = " exec ",
};

enum command_rule rights_rule_of(const struct command *command)
{
	char word[32];

	snprintf(word, sizeof(word), " %s ", command->name);
	for (unsigned rule = RULE_NO_KEYS; rule <= RULE_TRANSACTION; rule++) {
		if (strstr(commands_by_rule[rule], word) != NULL)
			return (enum command_rule)rule;
	}
	return RULE_MISSING;
}

bool rights_held(const struct request *request, uint8_t rights, struct bytes key)
{
	return access_allows(
		front_table(&request->redis->access), bytes_text(actor_of(request->user)->principal), rights, key);
}

struct check {
	const struct request *request;
	struct access_caller caller;
	char *error; /* NULL: a refusal is neither described nor recorded. */
};

static bool refuse(const struct check *check, uint8_t missing, struct bytes key, bool prefix, const char *object)
{
	const struct request *request = check->request;
	const struct front_refusal refusal = { .actor = actor_of(request->user),
		.key = key,
		.prefix = prefix,
		.write = (request->command->flags & COMMAND_WRITES) != 0,
		.missing = missing };
	struct text text;

	if (!check->error)
		return false;
	text_init(&text, check->error, REDIS_ERROR_MAX);
	text_add(&text, "NOPERM ");
	text_add(&text, refusal.actor->principal);
	text_add(&text, " has no ");
	access_flags_describe(access_right_names, missing, &text);
	text_add(&text, " right on ");
	text_add(&text, object);
	text_add(&text, "; see `domctl access grant`");
	front_refused(&request->redis->access, &refusal);
	return false;
}

static uint8_t rights_for_key(const struct request *request, enum command_rule rule, uint32_t position)
{
	const bool queued = request->in_script || (request->caller != NULL && request->caller->multi != NULL);

	if (rule == RULE_READ || rule == RULE_DESCRIBE || (rule == RULE_COPY && position == 0))
		return ACCESS_READ;
	if (rule == RULE_HOME)
		return ACCESS_HOME;
	if (rule == RULE_ERASE)
		return ACCESS_HOME | access_erasure_right(front_table(&request->redis->access));
	if ((rule == RULE_OVERWRITE && request->blind) || (rule == RULE_DELETE && !queued))
		return ACCESS_WRITE;
	return ACCESS_READ | ACCESS_WRITE;
}

static bool check_keys(const struct check *check, enum command_rule rule)
{
	const struct request *request = check->request;
	const uint32_t count = request->key_count;

	for (uint32_t i = 0; i < count; i++) {
		const struct bytes key = request->arguments[command_key_position(request->command, i)];
		const uint8_t held = rule == RULE_HOME || rule == RULE_ERASE || rule == RULE_DESCRIBE
					     ? front_subject_rights(&check->caller, key)
					     : access_rights(&check->caller, key);
		const uint8_t missing = rights_for_key(request, rule, i) & (uint8_t)~held;

		if (missing != 0 && (rule != RULE_DESCRIBE || held == 0))
			return refuse(check, missing, key, false, count == 1 ? "this key" : "one of these keys");
	}
	return true;
}

static bool check_flush(const struct check *check, const struct redis_database *database)
{
	const struct bytes prefix = bytes_text(database->prefix);
	const uint8_t missing = (ACCESS_READ | ACCESS_WRITE) & (uint8_t)~access_rights(&check->caller, prefix);

	return missing == 0 || refuse(check, missing, prefix, true, "a database that this command empties");
}

static bool check_databases(const struct check *check, enum command_rule rule)
{
	const struct request *request = check->request;
	const struct redis *redis = request->redis;
	const struct redis_database *selected = redis_database_find(redis, request->user, request->database);

	if (rule == RULE_LIST)
		return access_any_under(&check->caller, ACCESS_READ, bytes_text(selected->prefix)) ||
		       refuse(check, ACCESS_READ, bytes_text(selected->prefix), true, "any key of this database");
	if (rule == RULE_FLUSH || selected == &request->user->own)
		return check_flush(check, selected);
	for (uint32_t i = 0; i < redis->database_count; i++) {
		if (redis_is_named(redis, request->user, redis->databases[i].number) &&
			!check_flush(check, &redis->databases[i]))
			return false;
	}
	return true;
}

bool rights_check(const struct request *request, char error[REDIS_ERROR_MAX])
{
	const struct access_table *table = front_table(&request->redis->access);
	const enum command_rule rule = request->redis->rules[request->command - commands];

	if (!table->settings.enabled || rule == RULE_NO_KEYS || rule == RULE_TRANSACTION)
		return true;
	if (rule == RULE_MISSING) {
		if (error)
			snprintf(error, REDIS_ERROR_MAX, "NOPERM this command has no access rule; please report it");
		return false;
	}
	const struct check check = { request, access_caller_of(table, bytes_text(actor_of(request->user)->principal)),
		error };
	if (rule == RULE_LIST || rule == RULE_FLUSH || rule == RULE_FLUSH_ALL)
		return check_databases(&check, rule);
	return check_keys(&check, rule);
}

bool rights_suffice(const struct request *request)
{
	return rights_check(request, NULL);
}

bool rate_admit(struct caller *caller, uint32_t cost, char error[REDIS_ERROR_MAX])
{
	static const struct timeval pause = { 0, THROTTLE_MS * 1000L };
	struct redis *redis = caller->redis;
	const struct rate_request request = {
		.principal = actor_of(caller->user)->principal, .port = RATE_PORT_REDIS, .cost = cost > 0 ? cost : 1
	};
	const uint64_t wait_ns = front_admit(&redis->access, &request);
	struct text text;

	if (wait_ns == 0)
		return true;
	text_init(&text, error, REDIS_ERROR_MAX);
	text_add(&text, "BUSY ");
	rate_describe_refusal(request.principal, wait_ns, &text);
	if (list_empty(&redis->throttled))
		event_add(redis->throttle_end, &pause);
	list_push_back(&redis->throttled, &caller->waiting);
	return false;
}

void rate_charge(const struct request *request, uint32_t cost)
{
	const struct rate_request more = {
		.principal = actor_of(request->user)->principal, .port = RATE_PORT_REDIS, .cost = cost, .admitted = true
	};

	(void)front_admit(&request->redis->access, &more);
}
