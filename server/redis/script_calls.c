/* The commands that a script calls. Those with keys go to whole_call(), which checks rights and residency. */
#include "server/redis/answers.h"
#include "server/redis/resp/number.h"
#include "server/redis/script_execution.h"

static bool is_declared(const struct request *request, struct bytes name)
{
	for (uint32_t i = 0; i < request->key_count; i++)
		if (bytes_equal(request_key_name(request, request_key(request, i)), name))
			return true;
	return false;
}

static bool uses_only_declared_keys(
	const struct execution *execution, const struct command *command, const struct bytes *arguments, uint32_t count)
{
	const struct request *request = execution->request;
	const uint32_t key_count = command_keys_in(command, arguments, count);
	int64_t database;

	if (request->database != execution->database ||
		(command->run == run_copy && copy_has_database(arguments, count, &database)))
		return false;
	for (uint32_t i = 0; i < key_count; i++)
		if (!is_declared(request, arguments[command_key_position(command, i)]))
			return false;
	return true;
}

/* One token for each key of each call. What EVAL paid on arrival, and what earlier runs paid, counts. */
static void charge(struct execution *execution, uint32_t key_count)
{
	execution->cost += key_count;
	if (execution->cost <= execution->cost_paid)
		return;
	rate_charge(execution->request, (uint32_t)(execution->cost - execution->cost_paid));
	execution->cost_paid = execution->cost;
}

static void select_database(struct request *request, struct bytes argument, struct writer *reply)
{
	int64_t number;

	if (!number_parse(argument, &number)) {
		write_not_integer(reply);
	} else if (number < 0 || !redis_database_find(request->redis, request->user, (uint64_t)number)) {
		write_error(reply, "ERR DB index is out of range");
	} else {
		request->database = (uint32_t)number;
		write_state(reply, "OK");
	}
}

static void call_keyless(struct execution *execution, const struct command *command, const struct bytes *arguments,
	uint32_t count, struct writer *reply)
{
	struct request *request = execution->request;
	/* The real connection may have closed. These commands look only at the gateway. */
	struct caller stand_in = { .redis = request->redis, .user = request->user, .protocol = reply->protocol };
	answer_fn *const answer = command->answer;

	if (answer == answer_select)
		select_database(request, arguments[1], reply);
	else if (answer == answer_time)
		write_time(reply, execution->started_us);
	else if (answer == answer_ping || answer == answer_echo || answer == answer_info)
		answer(&stand_in, arguments, count, reply);
	else
		write_error(reply, "ERR This Redis command is not allowed from script");
}

bool execution_call(struct execution *execution, const struct bytes *arguments, uint32_t count, struct writer *reply)
{
	const struct command *command = command_find(arguments[0]);
	struct request *request = execution->request;

	if (execution->compile_only) {
		write_error(reply, "ERR This Redis command is not allowed from script");
		return true;
	}
	if (!command || !command_arity_fits(command, count)) /* whole_call() says which. */
		return whole_call(execution->holder, request, arguments, count, reply);
	if (execution->read_only && (command->flags & COMMAND_WRITES)) {
		write_error(reply, "ERR Write commands are not allowed from read-only scripts.");
		return true;
	}
	if (!command->run) {
		call_keyless(execution, command, arguments, count, reply);
		return true;
	}
	if (request->key_count <= SCRIPT_PIPELINED_KEYS_MAX && !execution->used_undeclared_key)
		execution->used_undeclared_key = !uses_only_declared_keys(execution, command, arguments, count);
	if (!whole_call(execution->holder, request, arguments, count, reply))
		return false;
	charge(execution, command_keys_in(command, arguments, count));
	return true;
}

void execution_check(struct execution *execution, const struct bytes *arguments, uint32_t count, struct writer *reply)
{
	const struct command *command = command_find(arguments[0]);
	int64_t database;

	if (!command) {
		write_error(reply, "ERR Invalid command passed to redis.acl_check_cmd()");
		return;
	}
	if (!command_arity_fits(command, count)) {
		write_error(reply, "ERR Wrong number of args for redis.acl_check_cmd()");
		return;
	}
	if (command->run == run_copy && copy_has_database(arguments, count, &database) &&
		!redis_database_find(execution->request->redis, execution->request->user, (uint64_t)database)) {
		write_number(reply, 0);
		return;
	}
	struct request *call = request_new_inside(execution->request, command, arguments, count);
	if (!call) {
		write_no_memory(reply);
		return;
	}
	write_number(reply, rights_suffice(call));
	request_free(call);
}
