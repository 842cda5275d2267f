/* DOM.HOME, DOM.SETHOME, DOM.MOVE and DOM.ERASE. Each runs alone on its connection, as a chain of library calls. */
#include <stdio.h>

#include "client/subject/subject.h"
#include "server/redis/answers.h"
#include "server/redis/redis_internal.h"

enum { POLICY_NAME_SIZE = sizeof(((struct redis_placement *)0)->policy), JOB_TIMEOUT_MS = 5 * 60 * 1000 };

enum job_reply { REPLY_WHEN_QUEUED, REPLY_WHEN_DONE, REPLY_WITH_RECEIPT, REPLY_INVALID };

static dom_bytes name_of(const struct request *request)
{
	return public_bytes(request->arguments[1]);
}

static bool is_move(const struct request *request)
{
	return request->command->task == task_dom_move;
}

static enum job_reply job_reply_of(const struct request *request)
{
	const uint32_t at = is_move(request) ? 3 : 2;

	if (request->argument_count == at)
		return REPLY_WHEN_QUEUED;
	if (request->argument_count == at + 1 && word_is(request->arguments[at], "wait"))
		return REPLY_WHEN_DONE;
	if (request->argument_count == at + 1 && word_is(request->arguments[at], "receipt"))
		return REPLY_WITH_RECEIPT;
	return REPLY_INVALID;
}

/* False: the request has failed. */
static bool read_policy(struct request *request, char policy[POLICY_NAME_SIZE])
{
	const struct bytes given = request->arguments[2];

	if (given.size == 0 || given.size >= POLICY_NAME_SIZE || memchr(given.data, '\0', given.size) != NULL) {
		request_fail(
			request, "ERR this is not a policy's name; `domctl binding list` shows the possible homes");
		return false;
	}
	snprintf(policy, POLICY_NAME_SIZE, "%.*s", (int)given.size, (const char *)given.data);
	return true;
}

/* These commands act on all keys of a subject, so they accept neither one of its keys nor a user who is confined to
 * some of them. False: the request has failed. */
static bool check_name(struct request *request)
{
	size_t binding_size = 0;
	const enum client_subject match =
		client_embed_subject(request->redis->client, request->arguments[1], &binding_size);

	if (match == CLIENT_SUBJECT_KEY)
		request_fail(request, "ERR this is a key of a subject; name the subject itself");
	else if (match == CLIENT_SUBJECT_NAME && strlen(request->user->own.prefix) > binding_size)
		request_fail(request, "NOPERM this user's prefix does not cover the whole subject binding");
	else
		return true;
	return false;
}

static void start(struct request *request, dom_call *call, dom_done_fn *done)
{
	request->call = call;
	if (call != NULL)
		dom_call_on_done(call, done, request);
	else
		request_fail(request, "OOM out of memory");
}

static void write_failure(struct request *request, const dom_call *call)
{
	char text[STORE_ERROR_MAX];

	if (dom_call_status(call) == DOM_NOT_FOUND)
		snprintf(text, sizeof(text), "ERR the subject has no home");
	else if (dom_call_status(call) == DOM_CONFLICT)
		snprintf(text, sizeof(text), "CONFLICT %s", dom_call_message(call));
	else
		store_error(request, call, text);
	write_error(&request->reply, text);
}

static void write_name(struct writer *reply, const char *field, const char *name)
{
	write_text(reply, field);
	if (name[0] != '\0')
		write_text(reply, name);
	else
		write_null(reply);
}

static void on_result(dom_call *call, void *arg)
{
	struct request *request = arg;
	const dom_bytes receipt = dom_call_receipt(call);
	const enum dom_status status = dom_call_status(call);

	request->call = NULL;
	if (receipt.size > 0) { /* It names any node that has not confirmed. */
		write_bulk(&request->reply, own_bytes(receipt));
	} else if (status == DOM_OK || (status == DOM_NOT_FOUND && !is_move(request))) {
		write_map(&request->reply, 3);
		write_name(&request->reply, "home", dom_call_home(call, 0));
		write_name(&request->reply, "state", dom_subject_state_name(dom_call_subject_state(call)));
		write_name(&request->reply, "destination", dom_call_destination(call));
	} else {
		write_failure(request, call);
	}
	request_finish(request);
	dom_call_free(call);
}

static void on_set(dom_call *call, void *arg)
{
	struct request *request = arg;

	request->call = NULL;
	if (dom_call_status(call) == DOM_OK)
		write_state(&request->reply, "OK");
	else
		write_failure(request, call);
	request_finish(request);
	dom_call_free(call);
}

static void on_queued(dom_call *call, void *arg)
{
	struct request *request = arg;
	const enum dom_status status = dom_call_status(call);
	const enum job_reply reply = job_reply_of(request);
	dom_options options =
		reply == REPLY_WITH_RECEIPT ? write_options(request) : traced(request->redis->strong, request);
	char policy[POLICY_NAME_SIZE];

	if (reply == REPLY_WHEN_QUEUED || (status != DOM_OK && (status != DOM_NOT_FOUND || is_move(request)))) {
		on_result(call, request);
		return;
	}
	request->call = NULL;
	dom_call_free(call);
	options.timeout_ms = JOB_TIMEOUT_MS;
	if (reply == REPLY_WHEN_DONE) {
		options.read_for = request_place(request);
		start(request,
			is_move(request) ? dom_subject_wait(request->redis->client, name_of(request), &options)
					 : client_wait_erasing(request->redis->client, name_of(request), &options),
			on_result);
	} else if (!is_move(request) || read_policy(request, policy)) {
		start(request,
			dom_subject_receipt(
				request->redis->client, name_of(request), is_move(request) ? policy : NULL, &options),
			on_result);
	}
}

/* False: the request has failed. */
static bool check_job(struct request *request)
{
	if (job_reply_of(request) != REPLY_INVALID)
		return check_name(request);
	request_fail(request, "ERR syntax error; the only options are WAIT and RECEIPT, and they exclude each other");
	return false;
}

void task_dom_home(struct request *request)
{
	dom_options options = traced(request->redis->strong, request);

	options.read_for = request_place(request);
	start(request, dom_subject_get(request->redis->client, name_of(request), &options), on_result);
}

void task_dom_sethome(struct request *request)
{
	const dom_options options = write_options(request);
	char policy[POLICY_NAME_SIZE];

	if (check_name(request) && read_policy(request, policy))
		start(request, dom_subject_set(request->redis->client, name_of(request), policy, &options), on_set);
}

void task_dom_move(struct request *request)
{
	const dom_options options = write_options(request);
	char policy[POLICY_NAME_SIZE];

	if (check_job(request) && read_policy(request, policy))
		start(request, dom_subject_move(request->redis->client, name_of(request), policy, &options), on_queued);
}

void task_dom_erase(struct request *request)
{
	const dom_options options = write_options(request);

	if (check_job(request))
		start(request, dom_subject_erase(request->redis->client, name_of(request), &options), on_queued);
}
