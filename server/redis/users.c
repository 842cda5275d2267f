/* server/redis/users.c: who a client is, and what that leaves it. Where the gateway has users, a client is nobody until
 * it has shown a password: it is told NOAUTH, its requests stay small, and it is closed if it stays nobody.
 *
 * A user can only have less than the node's place has. With a prefix its one database is the keys with that prefix, so
 * no name that it can say is another's; with a place it is refused what the rules refuse there.
 *
 * Passwords are long (the configuration sees to that), so a plain hash of them tells nothing and costs little. Who
 * gives a wrong one is answered at the next tick: on one connection a guess takes up to a second. */
#include "base/log.h"
#include "server/redis/answers.h"
#include "server/redis/redis_internal.h"

bool caller_authenticate(struct caller *caller, struct bytes name, struct bytes password, struct writer *error)
{
	struct redis *redis = caller->redis;
	/* One guess a tick, also where many come in one EXEC. */
	const enum status status = caller->barred ? STATUS_DENIED : login_attempt(caller, name, password);
	if (status == STATUS_DENIED) {
		write_error(error, "WRONGPASS invalid username-password pair or user is disabled.");
		caller->barred = !login_is_optional(redis) || front_table(&redis->access)->principal_count > 0;
		if (caller->barred)
			redis_tick_soon(redis);
		return false;
	}
	if (status != STATUS_OK) {
		write_error(error, "BUSY the password could not be checked; retry");
		return false;
	}
	if (!redis_database_find(redis, caller->user, caller->database))
		caller->database = 0;
	return true;
}

void users_tick(struct redis *redis)
{
	const char *from = NULL;
	uint32_t count = 0;
	for (struct list *link = redis->callers.next; link != &redis->callers; link = link->next) {
		struct caller *caller = LIST_ENTRY(link, struct caller, of_redis);
		if (!caller->barred)
			continue;
		caller->barred = false;
		redis_dirty(caller);
		from = caller->address;
		count++;
	}
	if (count > 0)
		log_warn("failed logins on the Redis port", LOG_U("count", count), LOG_S("last_from", from));
}

void answer_auth(struct caller *caller, const struct bytes *arguments, uint32_t count, struct writer *reply)
{
	struct bytes name = count == 3 ? arguments[1] : bytes_text("default");
	if (count > 3)
		write_syntax_error(reply);
	else if (count == 2 && login_is_optional(caller->redis))
		write_error(reply, "ERR AUTH <password> called without any password configured for the default user. "
				   "Are you sure your configuration is correct?");
	else if (caller_authenticate(caller, name, arguments[count - 1], reply))
		write_state(reply, "OK");
}

void answer_acl(struct caller *caller, const struct bytes *arguments, uint32_t count, struct writer *reply)
{
	if (!word_is(arguments[1], "whoami"))
		write_unknown_subcommand(reply, "ACL", arguments[1]);
	else if (count > 2)
		write_error(reply, "ERR wrong number of arguments for 'acl|whoami' command");
	else
		write_text(reply, caller->user->name);
}

/* --- what a user's place may do ------------------------------------------------------------------------------ */

bool user_may(const struct request *request, struct bytes key, bool write, char error[STORE_ERROR_MAX])
{
	const struct redis *redis = request->redis;
	const struct redis_user *user = request->user;
	return user->place[0] == '\0' || redis->judge(redis->arg, user->place, public_bytes(key), write, error);
}

bool user_authorize(struct request *request, struct bytes key, bool write, char error[STORE_ERROR_MAX])
{
	if (user_may(request, key, write, error))
		return true;
	const struct front_refusal refusal = { .actor = actor_of(request->user), .key = key, .write = write };
	front_refused(&request->redis->access, &refusal);
	request_count_refusal(request, write ? CLIENT_REFUSAL_WRITE : CLIENT_REFUSAL_READ);
	return false;
}

bool request_is_allowed(struct request *request, char error[STORE_ERROR_MAX])
{
	const struct command *command = request->command;
	bool writes = command->flags & COMMAND_WRITES, reads;
	if (!rights_check(request, error))
		return false;
	if (request->user->place[0] == '\0' || command->script) /* whole_call() checks what a script does. */
		return true;
	const bool deletes = command->run == run_delete && !request->in_script;
	reads = !writes || !(request->blind || deletes); /* INCR tells what was there */
	for (uint32_t i = 0; i < request->key_count; i++) {
		struct bytes key = request_key(request, i);
		if (client_embed_subject(request->redis->client, key, NULL) != CLIENT_SUBJECT_NONE)
			continue; /* The library checks the place at the subject's home: written_for and read_for. */
		if ((writes && !user_authorize(request, key, true, error)) ||
			(reads && !user_authorize(request, key, false, error)))
			return false;
	}
	return true;
}
