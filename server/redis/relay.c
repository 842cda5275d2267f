/* The main loop's side of a relayed connection; see relay.h and relay_internal.h. */
#include <stdlib.h>

#include "server/redis/redis_internal.h"
#include "server/redis/relay_internal.h"

struct relay_pool {
	struct relay_host host;
	struct relay_worker workers[];
};

/* --- The pool --- */

struct relay_pool *relay_pool_new(const struct relay_host *host, struct redis *redis)
{
	struct relay_pool *pool = calloc(1, sizeof(*pool) + host->count * sizeof(struct relay_worker));

	if (pool == NULL)
		return NULL;
	pool->host = *host;
	for (uint32_t i = 0; i < host->count; i++) {
		struct relay_worker *worker = &pool->workers[i];

		worker->host = &pool->host;
		worker->number = i;
		worker->base = host->base(host->arg, i);
		worker->session = redis->session;
		worker->rules = redis->rules;
		reader_init(&worker->spare);
		writer_init(&worker->staged_commands, RESP2);
		writer_init(&worker->staged_replies, RESP2);
		writer_init(&worker->keys, RESP2);
	}
	return pool;
}

void relay_pool_free(struct relay_pool *pool)
{
	if (pool == NULL)
		return;
	pool->host.drain(pool->host.arg);
	for (uint32_t i = 0; i < pool->host.count; i++) {
		struct relay_worker *worker = &pool->workers[i];

		assert(worker->connections == 0);
		reader_free(&worker->spare);
		writer_free(&worker->staged_commands);
		writer_free(&worker->staged_replies);
		writer_free(&worker->keys);
	}
	free(pool);
}

uint64_t relay_pool_commands(const struct relay_pool *pool)
{
	uint64_t count = 0;

	for (uint32_t i = 0; pool != NULL && i < pool->host.count; i++)
		count += pool->workers[i].commands;
	return count;
}

/* --- Opening and closing --- */

static void send_to_reactor(struct relay_letter *letter)
{
	const struct relay_worker *worker = letter->relay->worker;

	worker->host->to_reactor(worker->host->arg, worker->number, &letter->link);
}

struct redis_relay *relay_open(struct relay_pool *pool, struct caller *caller)
{
	struct redis_relay *relay = calloc(1, sizeof(*relay));

	if (relay == NULL)
		return NULL;
	relay->worker = &pool->workers[0];
	for (uint32_t i = 1; i < pool->host.count; i++)
		if (pool->workers[i].connections < relay->worker->connections)
			relay->worker = &pool->workers[i];
	relay->worker->connections++;
	relay->open = (struct relay_letter){ .kind = RELAY_OPEN, .relay = relay };
	relay->gone = (struct relay_letter){ .kind = RELAY_GONE, .relay = relay };
	relay->close = (struct relay_letter){ .kind = RELAY_CLOSE, .relay = relay };
	relay->release = (struct relay_letter){ .kind = RELAY_RELEASE, .relay = relay };
	relay->main.caller = caller;
	list_init(&relay->main.input);
	relay->reactor.socket = caller->socket;
	caller->socket.tls = NULL; /* The descriptor stays open until relay_close(). */
	send_to_reactor(&relay->open);
	return relay;
}

void relay_stop_reads(struct redis_relay *relay)
{
	relay->ending = true;
}

bool relay_is_gone(const struct redis_relay *relay)
{
	return relay->main.gone;
}

void relay_close(struct redis_relay *relay)
{
	relay_stop_reads(relay);
	relay->main.caller = NULL;
	LIST_EACH_SAFE(link, &relay->main.input)
	{
		free(LIST_ENTRY(link, struct input_letter, head.link));
	}
	send_to_reactor(&relay->close);
}

/* --- Input --- */

static void receive_input(struct redis_relay *relay, struct input_letter *letter)
{
	struct relay_main_side *side = &relay->main;

	if (side->caller == NULL) {
		free(letter);
		return;
	}
	side->sent = letter->sent;
	side->held = letter->held;
	if (letter->commands_size + letter->replies_size > 0 || letter->ended) {
		side->input_memory += input_letter_memory(letter);
		list_init(&letter->head.link);
		list_push_back(&side->input, &letter->head.link);
	} else {
		free(letter);
	}
	caller_received(side->caller, false);
}

void relay_receive_on_main(void *unused, struct list *batch)
{
	(void)unused;
	LIST_EACH_SAFE(link, batch)
	{
		struct relay_letter *letter = LIST_ENTRY(link, struct relay_letter, link);
		struct redis_relay *relay = letter->relay;

		if (letter->kind == RELAY_INPUT) {
			receive_input(relay, (struct input_letter *)letter);
		} else if (letter->kind == RELAY_RELEASE) {
			relay->worker->connections--;
			free(relay);
		} else if (relay->main.caller != NULL) {
			relay->main.gone = true; /* Commands that came before are still taken. */
			redis_dirty(relay->main.caller);
		}
	}
}

static bool fill_reader(struct relay_main_side *side, const struct input_letter *letter)
{
	const size_t rest = letter->commands_size - side->input_offset;
	size_t room;
	uint8_t *to = reader_room(&side->caller->reader, &room);

	if (to == NULL) {
		side->caller->ended = true;
		return false;
	}
	const size_t size = rest < room ? rest : room;
	memcpy(to, letter->data + side->input_offset, size);
	reader_filled(&side->caller->reader, size);
	side->input_offset += size;
	return true;
}

bool relay_refill(struct redis_relay *relay)
{
	struct relay_main_side *side = &relay->main;

	if (list_empty(&side->input)) {
		side->caller->ended = side->caller->ended || side->gone;
		return false;
	}
	struct input_letter *letter = LIST_ENTRY(list_first(&side->input), struct input_letter, head.link);
	if (side->input_offset < letter->commands_size)
		return fill_reader(side, letter);
	if (letter->replies_size > 0) {
		assert(reader_is_empty(&side->caller->reader));
		caller_add_replies(side->caller, bytes_of(letter->data + letter->commands_size, letter->replies_size));
		side->taken++;
	}
	side->caller->ended = letter->ended;
	side->input_offset = 0;
	side->input_memory -= input_letter_memory(letter);
	side->consumed += input_letter_memory(letter);
	list_remove(&letter->head.link);
	free(letter);
	return true;
}

bool relay_has_input(const struct redis_relay *relay)
{
	return !list_empty(&relay->main.input);
}

void relay_command_taken(struct redis_relay *relay)
{
	const struct relay_worker *worker = relay->worker;

	relay->main.taken++;
	worker->host->count_forwarded(worker->host->arg, worker->number);
}

/* --- Output --- */

/* Whether a read that came now would be a plain strong read, with nothing before it. */
static bool is_idle(const struct relay_main_side *side)
{
	const struct caller *caller = side->caller;

	return list_empty(&side->input) && reader_is_empty(&caller->reader) && caller->request_count == 0 &&
	       caller->multi == NULL && caller->silence == SILENCE_NONE && caller->user != NULL &&
	       caller_reads_plainly(caller);
}

static void describe_context(const struct caller *caller, struct read_context *context)
{
	context->actor = *actor_of(caller->user);
	memcpy(context->prefix, redis_database_find(caller->redis, caller->user, caller->database)->prefix,
		sizeof(context->prefix));
	context->protocol = caller->protocol;
}

/* The embedded client can learn of a map before the node does, or after. Logins are checked against the node's. */
static uint64_t checked_map_epoch(const struct redis_relay *relay)
{
	const struct relay_host *host = relay->worker->host;
	const struct redis *redis = relay->main.caller->redis;
	const uint64_t epoch = host->applied_epoch(host->arg);

	return client_embed_session_epoch(redis->client, redis->session) == epoch ? epoch : 0;
}

bool relay_flush(struct redis_relay *relay)
{
	struct relay_main_side *side = &relay->main;
	struct caller *caller = side->caller;
	const struct bytes unsent = output_unsent(&caller->output, caller->sent);
	const size_t room = OUTPUT_WINDOW - (size_t)(side->passed - side->sent);
	const bool complete = unsent.size <= room;
	const size_t size = complete ? unsent.size : room;
	const bool last = caller->ending && caller->request_count == 0 && complete;
	const size_t read_ahead = read_ahead_is_allowed(caller) ? side->input_memory : 0;

	if (caller->ending)
		relay_stop_reads(relay);
	if (side->last_told)
		return true;
	if (size == 0 && !last && read_ahead == side->read_ahead_told &&
		side->consumed - side->consumed_told < INPUT_WINDOW / 2)
		return true;
	struct output_letter *letter = malloc(sizeof(*letter) + size);
	if (letter == NULL)
		return false;
	if (complete)
		side->answered = side->taken - caller->request_count;
	*letter = (struct output_letter){ .head = { .kind = RELAY_OUTPUT, .relay = relay },
		.consumed = side->consumed,
		.read_ahead = read_ahead,
		.map_epoch = checked_map_epoch(relay),
		.answered = side->answered,
		.last = last,
		.idle = complete && is_idle(side),
		.size = size };
	if (letter->idle)
		describe_context(caller, &letter->context);
	memcpy(letter->data, unsent.data, size);
	send_to_reactor(&letter->head);
	side->passed += size;
	side->consumed_told = side->consumed;
	side->read_ahead_told = read_ahead;
	side->last_told = last;
	caller->sent += size;
	output_trim(&caller->output, &caller->sent);
	return true;
}

size_t relay_memory(const struct redis_relay *relay)
{
	return relay->main.held;
}

size_t relay_read_ahead(const struct redis_relay *relay)
{
	return relay->main.input_memory > (size_t)3 * INPUT_WINDOW ? relay->main.input_memory : 0;
}

void relay_add_activity(const struct redis_relay *relay, struct client_activity *activity)
{
	const struct command *last = relay->last_command;
	const uint64_t active_ns = relay->active_ns;

	activity->commands += relay->commands;
	if (active_ns > activity->active_ns)
		activity->active_ns = active_ns;
	if (last != NULL)
		activity->last = last;
}
