/* server/redis/meta.c: what this protocol has no word for: version, age and origin of an answer (DOM.META), and where a
 * key may be (DOM.WHERE, DOM.POLICY, DOM.EXPLAIN), by the node's map and a subject's directory entry. */
#include <stdio.h>

#include "server/redis/answers.h"
#include "server/redis/redis_internal.h"

static void write_meta(struct writer *reply, const dom_call *call)
{
	write_map(reply, 6);
	write_text(reply, "version");
	write_number(reply, (int64_t)dom_call_version(call, 0));
	write_text(reply, "written_us");
	write_number(reply, dom_call_written_us(call, 0));
	write_text(reply, "expires_ms");
	write_number(reply, dom_call_expires_ms(call, 0));
	write_text(reply, "size");
	write_number(reply, (int64_t)dom_call_value(call, 0).size);
	write_text(reply, "staleness_ms");
	write_number(reply, dom_call_staleness_ms(call));
	write_text(reply, "served_by");
	write_text(reply, dom_call_served_by(call));
}

static void on_meta(dom_call *call, void *arg)
{
	struct request *request = arg;
	enum dom_status status = dom_call_status(call);
	char text[STORE_ERROR_MAX];
	request->call = NULL;
	if (status == DOM_OK)
		write_meta(&request->reply, call);
	else if (status == DOM_NOT_FOUND)
		write_null(&request->reply);
	else
		write_error(&request->reply, store_error(request, call, text));
	request_finish(request);
	dom_call_free(call);
}

void task_dom_meta(struct request *request)
{
	dom_options options = traced(request->caller->read, request);
	options.read_for = request_read_for(request, request->arguments[1]);
	request->call = dom_get(request->redis->client, public_bytes(request->arguments[1]), &options);
	if (request->call)
		dom_call_on_done(request->call, on_meta, request);
	else
		request_fail(request, "OOM out of memory");
}

/* --- by the map ---------------------------------------------------------------------------------------------- */

/* Runs the command again, now with the lookup's result in request->call. */
static void on_home(dom_call *call, void *arg)
{
	struct request *request = arg;
	char text[STORE_ERROR_MAX];
	if (dom_call_status(call) == DOM_OK)
		request->command->task(request);
	else if (dom_call_status(call) == DOM_NOT_FOUND)
		request_fail(request, "RESIDENCY the key's subject has no home; give it one with DOM.SETHOME");
	else
		request_fail(request, store_error(request, call, text));
}

/* False: the request has failed, or waits for the home of the key's subject. */
static bool find_place(struct request *request, struct redis_placement *placement)
{
	const struct redis *redis = request->redis;
	memset(placement, 0, sizeof(*placement));
	if (request->call) {
		snprintf(placement->policy, sizeof(placement->policy), "%s", dom_call_home(request->call, 0));
	} else if (client_embed_subject(redis->client, request->arguments[1], NULL) != CLIENT_SUBJECT_NONE) {
		dom_options options = traced(redis->strong, request);
		options.read_for = request_place(request);
		request->call = dom_subject_get(redis->client, public_bytes(request->arguments[1]), &options);
		if (request->call)
			dom_call_on_done(request->call, on_home, request);
		else
			request_fail(request, "OOM out of memory");
		return false;
	}
	if (redis->place_of)
		redis->place_of(redis->arg, public_bytes(request->arguments[1]), placement);
	if (placement->policy[0] != '\0')
		return true;
	request_fail(request, "RESIDENCY no binding covers this key; bind its prefix to a policy");
	return false;
}

void task_dom_where(struct request *request)
{
	struct redis_placement placement;
	struct writer *reply = &request->reply;
	if (!find_place(request, &placement))
		return;
	write_array(reply, placement.copy_count);
	for (uint32_t i = 0; i < placement.copy_count; i++) {
		write_map(reply, 2);
		write_text(reply, "place");
		write_text(reply, placement.copies[i].place);
		write_text(reply, "role");
		write_text(reply, placement.copies[i].role);
	}
	request_finish(request);
}

static void write_policy(struct writer *reply, const struct redis_placement *placement)
{
	write_text(reply, "policy");
	write_text(reply, placement->policy);
	write_text(reply, "rules");
	write_text(reply, placement->rules);
}

void task_dom_policy(struct request *request)
{
	struct redis_placement placement;
	if (!find_place(request, &placement))
		return;
	write_map(&request->reply, 2);
	write_policy(&request->reply, &placement);
	request_finish(request);
}

/* `put`, as domctl calls SET, or a command on keys. NULL: neither. */
static const struct command *operation_of(struct bytes word)
{
	const struct command *command = command_find(word_is(word, "put") ? bytes_text("set") : word);
	return command && command->run ? command : NULL;
}

static void write_floor(struct writer *reply, const char *name, int64_t floor_us)
{
	write_text(reply, name);
	if (floor_us < 0)
		write_null(reply);
	else
		write_number(reply, floor_us);
}

static void write_verdict(struct writer *reply, const struct redis_placement *placement, const struct command *command)
{
	bool writes = command->flags & COMMAND_WRITES;
	bool reads = !(command->flags & COMMAND_BLIND) && command->run != run_delete;
	write_text(reply, "allowed");
	write_number(reply, (!writes || placement->may_write) && (!reads || placement->may_read));
	write_floor(reply, "floor_us", writes ? placement->write_floor_us : placement->read_floor_us);
}

void task_dom_explain(struct request *request)
{
	struct redis_placement placement;
	struct writer *reply = &request->reply;
	const char *user_place = request->user->place;
	const struct command *operation = request->argument_count == 3 ? operation_of(request->arguments[2]) : NULL;
	char why[STORE_ERROR_MAX];
	if (request->argument_count > 2 && !operation) {
		request_fail(request, "ERR the operation must be GET, PUT or the name of another key command");
		return;
	}
	if (!find_place(request, &placement))
		return;
	placement.may_read = placement.may_read && user_may(request, request->arguments[1], false, why);
	placement.may_write = placement.may_write && user_may(request, request->arguments[1], true, why);
	placement.may_read = placement.may_read && rights_held(request, ACCESS_READ, request->arguments[1]);
	placement.may_write = placement.may_write && rights_held(request, ACCESS_WRITE, request->arguments[1]);
	write_map(reply, operation ? 9 : 7);
	write_policy(reply, &placement);
	write_text(reply, "from");
	write_text(reply, user_place[0] ? user_place : request->redis->place);
	write_text(reply, "may_read");
	write_number(reply, placement.may_read);
	write_text(reply, "may_write");
	write_number(reply, placement.may_write);
	write_floor(reply, "read_floor_us", placement.read_floor_us);
	write_floor(reply, "write_floor_us", placement.write_floor_us);
	if (operation)
		write_verdict(reply, &placement, operation);
	request_finish(request);
}
