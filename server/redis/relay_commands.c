/* Parses a relayed connection's commands on its reactor, answers plain reads and stages the rest for the main loop.
 *
 * A read may run while earlier commands are unanswered, if none of them uses its keys or changes the connection's
 * state. The main loop orders a pipeline in the same way. The reply then goes through the main loop, to keep its place.
 */
#include "base/buffer.h"
#include "base/hash.h"
#include "client/embed.h"
#include "server/redis/answers.h"
#include "server/redis/relay_internal.h"
#include "server/redis/rights.h"

enum {
	PARTIAL_MAX = 12 << 10, /* Bytes. The main loop collects larger commands, and counts their memory. */
	VALUES_MAX = 64 << 10,	/* Bytes that one command may read here, for the same reason. */
};

static struct bytes key_name(const struct reader *reader, const struct command *command, uint32_t key)
{
	return reader->arguments[command_key_position(command, key)];
}

static uint32_t *key_item(struct relay_reactor_side *side, struct bytes name)
{
	return &side->key_items[hash64(name) % KEY_SLOTS];
}

/* Whether later commands depend on this one only through the keys that it names. */
static bool is_simple(const struct reader *reader, const struct command *command)
{
	if (!command_arity_fits(command, reader->count) || (command->flags & COMMAND_ALONE))
		return false;
	if (command->kind != COMMAND_ONE && command->kind != COMMAND_COUNT && command->kind != COMMAND_EACH &&
		command->run != run_mset && command->answer != answer_ping)
		return false;
	for (uint32_t i = command_key_count(command, reader->count); i-- > 0;)
		if (key_name(reader, command, i).size == 0) /* It is stored under another name. */
			return false;
	return true;
}

/* --- Reads --- */

static bool is_key_in_use(struct relay_reactor_side *side, struct bytes name)
{
	const uint32_t open = side->items - side->answered;

	return open > 0 && side->items - *key_item(side, name) < open;
}

static bool prepare_read(struct redis_relay *relay, const struct command *command)
{
	struct relay_reactor_side *side = &relay->reactor;
	struct relay_read *read = &relay->worker->read;
	struct writer *keys = &relay->worker->keys;
	const struct bytes prefix = bytes_text(side->context.prefix);

	read->count = command_key_count(command, side->reader.count);
	if (read->count > RELAY_KEYS_MAX)
		return false;
	writer_clear(keys);
	for (uint32_t i = 0; i < read->count; i++) {
		const struct bytes name = key_name(&side->reader, command, i);

		if (is_key_in_use(side, name))
			return false;
		write_raw(keys, prefix);
		write_raw(keys, name);
		read->keys[i].size = prefix.size + name.size;
	}
	if (keys->failed) {
		writer_free(keys);
		return false;
	}
	const uint8_t *at = writer_bytes(keys).data;
	for (uint32_t i = 0; i < read->count; at += read->keys[i++].size)
		read->keys[i].data = at;
	read->actor = &side->context.actor;
	read->map_epoch = side->map_epoch;
	read->size_max = VALUES_MAX;
	return true;
}

/* DOM.READ SESSION must see whatever was read through this node, so this precedes the reply. */
static void advance_session(struct relay_worker *worker, const struct row_read *row)
{
	struct session_mark *mark = &worker->marks[row->shard % SESSION_SLOTS];

	if (mark->shard == row->shard && mark->index >= row->index)
		return;
	client_embed_session_advance(worker->session, row->shard, row->index);
	*mark = (struct session_mark){ row->shard, row->index };
}

/* Releases the rows. False: the reply was an error. It is taken back, because the main loop counts those. */
static bool write_reply(struct redis_relay *relay, const struct command *command, struct writer *reply)
{
	const struct reader *reader = &relay->reactor.reader;
	const struct relay_read *read = &relay->worker->read;
	const size_t before = reply->size;
	int64_t sum = 0;

	reply->protocol = relay->reactor.context.protocol;
	if (command->kind == COMMAND_EACH)
		write_array(reply, read->count);
	for (uint32_t i = 0; i < read->count; i++) {
		const struct row_read *row = &read->rows[i];
		struct value value = { .bytes = row->row.value,
			.expires_ms = (int64_t)(row->row.expires_us / 1000),
			.exists = row->status == STATUS_OK };
		struct run run = { .arguments = reader->arguments + i,
			.argument_count = reader->count - i,
			.values = (struct value *[]){ &value },
			.value_count = 1,
			.now_ms = (int64_t)((read->wall_us + 999) / 1000),
			.reply = reply };

		command->run(&run);
		sum += run.sum;
		advance_session(relay->worker, row);
		buffer_unref(row->owner);
	}
	if (command->kind == COMMAND_COUNT)
		write_number(reply, sum);
	if (reply->size == before || ((const char *)writer_bytes(reply).data)[before] != '-')
		return true;
	reply->size = before;
	return false;
}

/* A client that does not read its replies is left to the main loop, which enforces the limits on that. */
static bool has_output_room(struct relay_reactor_side *side)
{
	if (side->output.size - side->output_sent < OUTPUT_KEPT / 2)
		return true;
	if (!side->stalled && !socket_send(&side->socket, &side->output, &side->output_sent))
		side->output.failed = true;
	side->stalled = side->output.size - side->output_sent >= OUTPUT_KEPT / 2;
	return !side->stalled;
}

static void count_one(_Atomic uint64_t *counter) /* Only this thread writes it. */
{
	atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + 1, memory_order_relaxed);
}

static bool answer_read(struct redis_relay *relay, const struct command *command)
{
	struct relay_reactor_side *side = &relay->reactor;
	struct relay_worker *worker = relay->worker;
	const bool first = side->items == side->answered;
	const bool new_item = !first && worker->staged_replies.size == 0;

	if (worker->rules[command - commands] != RULE_READ || relay->ending || relay_input_is_full(relay) ||
		!has_output_room(side) || !prepare_read(relay, command) ||
		!worker->host->read(worker->host->arg, worker->number, &worker->read) ||
		!write_reply(relay, command, first ? &side->output : &worker->staged_replies))
		return false;
	side->items += new_item;
	count_one(&relay->commands);
	count_one(&worker->commands);
	atomic_store_explicit(&relay->last_command, command, memory_order_relaxed);
	return true;
}

/* --- Other commands --- */

/* Stages the input from the start of the current command to `end`. */
static void stage_input(struct redis_relay *relay, size_t end)
{
	const struct reader *reader = &relay->reactor.reader;

	if (relay->worker->staged_replies.size > 0)
		relay_post_input(relay);
	write_raw(&relay->worker->staged_commands, bytes_of(reader->data + reader->begin, end - reader->begin));
	atomic_store_explicit(&relay->last_command, NULL, memory_order_relaxed);
}

static void forward_command(struct redis_relay *relay, const struct command *command)
{
	struct relay_reactor_side *side = &relay->reactor;

	stage_input(relay, side->reader.at);
	side->items++;
	for (uint32_t i = command_key_count(command, side->reader.count); i-- > 0;)
		*key_item(side, key_name(&side->reader, command, i)) = side->items;
}

static bool is_small(const struct reader *reader)
{
	return reader->size - reader->begin + (reader->bulk > 0 ? (size_t)reader->bulk : 0) <= PARTIAL_MAX;
}

void relay_take_commands(struct redis_relay *relay)
{
	struct relay_reactor_side *side = &relay->reactor;
	struct reader *reader = &side->reader;

	side->stalled = false;
	while (side->in_sync && !reader_is_empty(reader)) {
		const enum reader_result result = reader_next_array(reader);
		const struct command *command = result == READER_REQUEST ? command_find(reader->arguments[0]) : NULL;

		if (result == READER_MORE && is_small(reader))
			return;
		side->in_sync = command != NULL && is_simple(reader, command);
		if (!side->in_sync)
			break;
		if (!answer_read(relay, command))
			forward_command(relay, command);
		reader_done(reader);
	}
	if (!reader_is_empty(reader)) {
		stage_input(relay, reader->size);
		reader_discard(reader);
	}
}
