/* server/redis/whole.c: commands that see and write several keys at one point: RENAME, COPY, MSET, MSETNX, EXEC.
 *
 * Such a request stands in the lines of all its keys; since it joined them in one go, two requests stand in the same
 * order in every line that they share, and none waits in a circle. When it is first everywhere it holds these lines:
 * nobody else of this gateway touches the keys. It reads them, runs in memory what was asked, and commits one
 * transaction of the store that expects each key that was read to have its version still. If so, all of it took effect
 * there, at one point. If another gateway was faster it reads and runs again, unless a watched key has changed: then
 * EXEC answers nil.
 *
 * Requests on the same keys that stand next in all of these lines ride along: fifty clients that set the same ten keys
 * cost one commit a turn. Where nothing changes there is none that would prove what was read, and only those ride that
 * had come before it was.
 *
 * A key whose first command sets it whatever was there is not read and not expected.
 *
 * What changes nothing needs a point too, and several reads are not one by themselves. So all is read once more, after
 * the last of the first reads: a key that has the same version both times had it all the while (a version names one
 * write), so between the two all of them had what was answered. Absent keys have no version that would tell; with one
 * of them a transaction that only expects goes through the log. */
#include <stdlib.h>

#include "server/redis/redis_internal.h"

enum { CONFLICTS_MAX = 100 };
static const char crossed[] = "CROSSSLOT Keys in request don't hash to the same slot";

struct wanted {
	struct bytes key;
	uint64_t seen; /* the version that the read before gave; 0: none, or absent */
};
struct whole {
	struct list queue;  /* requests of an EXEC, in order */
	struct list riders; /* requests that are carried out with this one */
	uint32_t queued;
	struct watched *watched;
	uint32_t watched_count;
	uint32_t open; /* reads under way */
	uint16_t conflicts;
	bool exec, read_all;
	uint64_t begun, read;	     /* commands that the gateway had taken then; read: when the last reads began */
	bool alone;		     /* takes no riders: with some it was refused */
	char error[STORE_ERROR_MAX]; /* of a read; "": none */
	uint32_t key_max;	     /* so many there is room for */
	struct wanted *keys;	     /* each once, in the order of the request's steps */
	struct step steps[];
};

struct bytes whole_key(const struct whole *whole, uint32_t step)
{
	return whole->keys[step].key;
}

void whole_free(struct whole *whole)
{
	if (!whole)
		return;
	for (struct list *link; (link = list_first(&whole->queue));)
		request_free(LIST_ENTRY(link, struct request, of_caller));
	for (uint32_t i = 0; i < whole->watched_count; i++)
		free((void *)whole->watched[i].key.data);
	free(whole->watched);
	free(whole);
}

/* --- which keys ---------------------------------------------------------------------------------------------- */

static struct bytes key_of(const struct request *request, uint32_t key)
{
	return request->arguments[command_key_position(request->command, key)];
}

static uint32_t key_count_of(const struct request *request)
{
	bool complete = command_is_whole(request->command, request->argument_count); /* else it will say so */
	return complete ? command_key_count(request->command, request->argument_count) : 0;
}

/* Each key once. */
static const char *add_key(struct request *request, struct bytes key)
{
	struct whole *whole = request->whole;
	for (uint32_t i = 0; i < request->step_count; i++)
		if (bytes_equal(whole->keys[i].key, key))
			return NULL;
	if (request->step_count == KEYS_TOGETHER_MAX)
		return "ERR at most 256 keys can be changed atomically";
	if (request->step_count > 0 && !(request->command->flags & COMMAND_SNAPSHOT) &&
		!dom_keys_together(request->redis->client, public_bytes(whole->keys[0].key), public_bytes(key)))
		return crossed;
	assert(request->step_count < whole->key_max);
	whole->keys[request->step_count] = (struct wanted){ .key = key };
	whole->steps[request->step_count] = (struct step){ .request = request };
	list_init(&whole->steps[request->step_count++].of_line);
	return NULL;
}

static const char *add_keys_of(struct request *request, const struct request *from)
{
	const char *error = NULL;
	uint32_t count = key_count_of(from);
	if (from->command->kind == COMMAND_WHOLE && count > KEYS_TOGETHER_MAX)
		return "ERR at most 256 keys can be changed atomically";
	for (uint32_t i = 0; i < count && !error; i++)
		error = add_key(request, key_of(from, i));
	return error;
}

static const char *add_keys(struct request *request)
{
	struct whole *whole = request->whole;
	const char *error = whole->exec ? NULL : add_keys_of(request, request);
	for (struct list *link = whole->queue.next; link != &whole->queue && !error; link = link->next)
		error = add_keys_of(request, LIST_ENTRY(link, struct request, of_caller));
	for (uint32_t i = 0; i < whole->watched_count && !error; i++)
		error = add_key(request, whole->watched[i].key);
	return error;
}

static void take_over(struct whole *whole, struct caller *caller, struct multi *multi)
{
	for (struct list *link; (link = list_pop_front(&multi->queue));)
		list_push_back(&whole->queue, link);
	whole->exec = true;
	whole->queued = multi->count;
	whole->watched = caller->watched;
	whole->watched_count = caller->watched_count;
	caller->watched = NULL;
	caller->watched_count = 0;
}

/* At most so many keys: one that is named twice counts twice. */
static uint32_t count_keys(const struct request *request, const struct multi *multi)
{
	uint64_t count = multi ? request->caller->watched_count : key_count_of(request);
	for (struct list *link = multi ? multi->queue.next : NULL; link && link != &multi->queue; link = link->next)
		count += key_count_of(LIST_ENTRY(link, struct request, of_caller));
	return count < KEYS_TOGETHER_MAX ? (uint32_t)count : KEYS_TOGETHER_MAX;
}

static struct whole *whole_new(struct request *request, uint32_t key_max)
{
	size_t size = sizeof(struct whole) + key_max * (sizeof(struct step) + sizeof(struct wanted));
	struct whole *whole = calloc(1, size);
	if (!whole)
		return NULL;
	whole->key_max = key_max;
	whole->keys = (struct wanted *)(whole->steps + key_max);
	request_grow(request, size);
	return whole;
}

void whole_begin(struct request *request, struct multi *multi)
{
	struct whole *whole = whole_new(request, count_keys(request, multi));
	if (!whole) {
		request_fail(request, "OOM out of memory");
		return;
	}
	list_init(&whole->queue);
	list_init(&whole->riders);
	whole->begun = request->redis->commands;
	request->whole = whole;
	request->steps = whole->steps;
	if (multi)
		take_over(whole, request->caller, multi);
	const char *error = add_keys(request);
	request->open = request->step_count;
	if (error == crossed && multi && request->redis->mset_split && whole->watched_count == 0) {
		request->step_count = 0;
		multi_apart(request, &whole->queue, whole->queued);
	} else if (error) {
		request_fail(request, error);
	} else if (request->step_count > 0) {
		request_join(request);
	} else {
		list_push_back(&request->redis->holding, &request->of_holding);
		redis_turn_soon(request->redis);
	}
}

/* --- the end ------------------------------------------------------------------------------------------------- */

static void release(struct request *request)
{
	for (uint32_t i = 0; i < request->step_count; i++)
		line_release(&request->steps[i]);
}

/* Those that came after so many commands wait in their lines again, and may lead next. */
static void unboard_since(struct request *request, uint64_t begun)
{
	LIST_EACH_SAFE(link, &request->whole->riders)
	{
		struct request *rider = LIST_ENTRY(link, struct request, of_holding);
		if (rider->whole->begun <= begun)
			continue;
		list_remove(link);
		writer_clear(&rider->reply);
	}
}

static void unboard(struct request *request)
{
	unboard_since(request, 0);
}

static void end(struct request *request, const char *error)
{
	if (error)
		request_fail(request, error);
	else
		request_finish(request);
}

/* Those who ride leave their lines behind it, then the lines go on. */
static void finish(struct request *request, const char *error)
{
	struct list *riders = &request->whole->riders;
	for (struct list *link = riders->next; link != riders; link = link->next) {
		struct request *rider = LIST_ENTRY(link, struct request, of_holding);
		for (uint32_t i = 0; i < rider->step_count; i++)
			list_remove(&rider->steps[i].of_line);
	}
	release(request);
	for (struct list *link; (link = list_pop_front(riders));)
		end(LIST_ENTRY(link, struct request, of_holding), error);
	end(request, error);
}

/* --- running ------------------------------------------------------------------------------------------------- */

static struct line *line_in(const struct request *request, struct bytes key)
{
	const struct whole *whole = request->whole;
	uint32_t i = 0;
	while (!bytes_equal(whole->keys[i].key, key))
		i++;
	assert(i < request->step_count);
	return whole->steps[i].line;
}

/* On the values that `request` holds. False: it needs one that was not read. */
static bool run_one(struct request *request, const struct request *what, int64_t now, struct writer *reply)
{
	struct value *values[KEYS_TOGETHER_MAX];
	const struct command *command = what->command;
	uint32_t count = key_count_of(what);
	int64_t sum = 0, all = 0;
	if (command->kind == COMMAND_CONNECTION) {
		if (request->caller)
			command->answer(request->caller, what->arguments, what->argument_count, reply);
		return true;
	}
	bool apart = command->kind == COMMAND_COUNT || command->kind == COMMAND_EACH;
	if (command->kind == COMMAND_EACH)
		write_array(reply, count);
	for (uint32_t i = 0; i < count && reply->size <= request->redis->answer_max; i++) {
		struct line *line = line_in(request, key_of(what, i));
		if (!line->known && !what->blind)
			return false;
		values[apart ? 0 : i] = &line->value;
		if (apart)
			request_run(what, values, i, 1, now, &sum, reply);
		all += sum;
	}
	if (command->kind == COMMAND_COUNT)
		write_number(reply, all);
	if (!apart)
		request_run(what, values, 0, count, now, &sum, reply);
	for (uint32_t i = 0; i < count; i++) {
		struct line *line = line_in(request, key_of(what, i));
		line->known = line->known || line->value.changed;
	}
	return true;
}

static bool run_all(struct request *request)
{
	struct whole *whole = request->whole;
	int64_t now = now_ms(request->redis);
	writer_clear(&request->reply);
	if (!whole->exec)
		return run_one(request, request, now, &request->reply);
	write_array(&request->reply, whole->queued);
	for (struct list *link = whole->queue.next;
		link != &whole->queue && request->reply.size <= request->redis->answer_max; link = link->next)
		if (!run_one(request, LIST_ENTRY(link, struct request, of_caller), now, &request->reply))
			return false;
	return true;
}

/* Who stands next in all its lines, and all of these are held by `request`. */
static struct request *next_rider(const struct request *request)
{
	const struct line *line = request->steps[0].line;
	if (line->aboard->next == &line->steps)
		return NULL;
	struct request *next = LIST_ENTRY(line->aboard->next, struct step, of_line)->request;
	if (!next->whole || next->whole->exec || (next->command->flags & COMMAND_SNAPSHOT) ||
		!same_place(request_place(next), request_place(request)) ||
		!logins_share_calls(request->redis, request->user, next->user, line_key(line)))
		return NULL;
	for (uint32_t i = 0; i < next->step_count; i++) {
		const struct step *step = &next->steps[i];
		if (step->line->state != LINE_HELD || step->of_line.prev != step->line->aboard ||
			LIST_ENTRY(step->line->steps.next, struct step, of_line)->request != request)
			return NULL;
	}
	return next;
}

/* What others want of the same keys next is done with it: one commit for all, as in a line of one key. */
static void take_riders(struct request *request)
{
	int64_t now = now_ms(request->redis);
	for (uint32_t i = 0; i < request->step_count; i++)
		request->steps[i].line->aboard = &request->steps[i].of_line;
	if (request->step_count == 0 || request->whole->alone || (request->command->flags & COMMAND_SNAPSHOT))
		return;
	for (struct request *rider; (rider = next_rider(request));) {
		if (!run_one(request, rider, now, &rider->reply))
			return;
		for (uint32_t i = 0; i < rider->step_count; i++)
			rider->steps[i].line->aboard = &rider->steps[i].of_line;
		list_push_back(&request->whole->riders, &rider->of_holding);
	}
}

static bool watched_stand(const struct request *request)
{
	const struct whole *whole = request->whole;
	for (uint32_t i = 0; i < whole->watched_count; i++)
		if (line_in(request, whole->watched[i].key)->value.version != whole->watched[i].version)
			return false;
	return true;
}

/* --- reading, committing ------------------------------------------------------------------------------------- */

static void read_keys(struct request *request);

static void on_committed(dom_call *call, void *arg)
{
	struct request *request = arg;
	struct whole *whole = request->whole;
	enum dom_status status = dom_call_status(call);
	char text[STORE_ERROR_MAX];
	request_wrote(request, call);
	for (struct list *link = whole->riders.next; link != &whole->riders; link = link->next)
		request_wrote(LIST_ENTRY(link, struct request, of_holding), call);
	request->call = NULL;
	redis_call_over(request->redis);
	if (status == DOM_OK) {
		finish(request, NULL);
	} else if (status == DOM_CONFLICT && ++whole->conflicts <= CONFLICTS_MAX) {
		unboard(request);
		whole->read_all = true;
		read_keys(request);
	} else if (is_of_one(status) && !list_empty(&whole->riders)) { /* which may be any of them */
		unboard(request);
		whole->alone = true;
		read_keys(request);
	} else {
		finish(request, store_error(request, call, text));
	}
	dom_call_free(call);
}

static void commit(struct request *request, bool writes)
{
	const dom_options options = writes ? write_options(request) : traced(request->redis->strong, request);
	dom_txn *txn = dom_txn_new(request->redis->client);
	if (txn) {
		for (uint32_t i = 0; i < request->step_count; i++)
			line_add_to(request->steps[i].line, txn);
		request->call = dom_txn_commit(txn, &options);
	}
	if (!request->call) {
		finish(request, "OOM out of memory");
		return;
	}
	request->redis->calls++;
	dom_call_on_done(request->call, on_committed, request);
}

enum glance { GLANCE_ONE_POINT, GLANCE_AGAIN, GLANCE_BLIND };

/* Were all keys that were looked at as they are now at one point? */
static enum glance glance(const struct request *request)
{
	struct whole *whole = request->whole;
	enum glance result = GLANCE_ONE_POINT;
	uint32_t known = 0;
	bool absent = false;
	for (uint32_t i = 0; i < request->step_count; i++) {
		const struct line *line = request->steps[i].line;
		if (!line->known)
			continue;
		known++;
		absent = absent || line->value.version == 0;
		if (line->value.version != whole->keys[i].seen)
			result = GLANCE_AGAIN;
		whole->keys[i].seen = line->value.version;
	}
	return known < 2 ? GLANCE_ONE_POINT : absent ? GLANCE_BLIND : result;
}

static void carry_out(struct request *request)
{
	struct whole *whole = request->whole;
	bool changed = false;
	if (whole->error[0] != '\0') {
		finish(request, whole->error);
		return;
	}
	if (!watched_stand(request)) {
		writer_clear(&request->reply);
		write_null_array(&request->reply);
		finish(request, NULL);
		return;
	}
	if (!run_all(request)) {
		assert(!whole->read_all);
		whole->read_all = true;
		read_keys(request);
		return;
	}
	if (request->reply.size > request->redis->answer_max) { /* nothing is written yet */
		finish(request, ANSWER_TOO_LARGE);
		return;
	}
	take_riders(request);
	for (uint32_t i = 0; i < request->step_count; i++)
		changed = changed || request->steps[i].line->value.changed;
	enum glance seen = changed || (request->command->flags & COMMAND_SNAPSHOT) ? GLANCE_ONE_POINT : glance(request);
	if (changed || seen == GLANCE_BLIND || whole->conflicts == CONFLICTS_MAX) {
		commit(request, changed);
	} else if (seen == GLANCE_AGAIN) {
		unboard(request);
		whole->read_all = true;
		whole->conflicts++;
		read_keys(request);
	} else { /* true of the time of these reads: who came later needs reads of its own */
		unboard_since(request, whole->read);
		finish(request, NULL);
	}
}

/* Is the key set before anybody looks at it? */
static bool needs_value(const struct request *request, struct bytes key)
{
	const struct whole *whole = request->whole;
	if (whole->read_all || !whole->exec)
		return whole->read_all || !request->blind;
	for (uint32_t i = 0; i < whole->watched_count; i++)
		if (bytes_equal(whole->watched[i].key, key))
			return true;
	for (struct list *link = whole->queue.next; link != &whole->queue; link = link->next) {
		const struct request *queued = LIST_ENTRY(link, struct request, of_caller);
		uint32_t count = key_count_of(queued);
		for (uint32_t i = 0; i < count; i++)
			if (bytes_equal(key_of(queued, i), key))
				return !queued->blind;
	}
	return true;
}

/* After a conflict every key is read again. That must leave out keys that the user may only overwrite. */
static bool is_write_only(const struct request *request, struct bytes key)
{
	const struct whole *whole = request->whole;
	if (!whole->read_all || rights_held(request, ACCESS_READ, key))
		return false;
	for (uint32_t i = 0; i < whole->watched_count; i++)
		if (bytes_equal(whole->watched[i].key, key))
			return false;
	for (struct list *link = whole->queue.next; link != &whole->queue; link = link->next) {
		const struct request *queued = LIST_ENTRY(link, struct request, of_caller);
		for (uint32_t i = 0; !queued->blind && i < key_count_of(queued); i++)
			if (bytes_equal(key_of(queued, i), key))
				return false;
	}
	return whole->exec || request->blind;
}

static void read_over(struct request *request)
{
	if (--request->whole->open == 0)
		carry_out(request);
}

static void on_key_read(dom_call *call, void *arg)
{
	struct step *step = arg;
	struct whole *whole = step->request->whole;
	step->line->call = NULL;
	redis_call_over(step->request->redis);
	if (!line_learn(step->line, call)) {
		store_error(step->request, call, whole->error);
		dom_call_free(call);
	}
	read_over(step->request);
}

static void read_keys(struct request *request)
{
	struct whole *whole = request->whole;
	dom_options options = traced(request->redis->strong, request);
	whole->open = 1;
	whole->read = request->redis->commands;
	whole->error[0] = '\0';
	for (uint32_t i = 0; i < request->step_count; i++) {
		struct step *step = &request->steps[i];
		line_forget(step->line);
		if (!needs_value(request, whole->keys[i].key) || is_write_only(request, whole->keys[i].key))
			continue;
		options.read_for = request_read_for(request, whole->keys[i].key);
		step->line->call = dom_get(request->redis->client, public_bytes(whole->keys[i].key), &options);
		if (!step->line->call) {
			memcpy(whole->error, "OOM out of memory", sizeof("OOM out of memory"));
			continue;
		}
		whole->open++;
		request->redis->calls++;
		dom_call_on_done(step->line->call, on_key_read, step);
	}
	read_over(request);
}

void whole_start(struct request *request)
{
	list_remove(&request->of_holding);
	read_keys(request);
}
