/* A relayed connection's socket and letters. Runs on its reactor, or on the main loop after that thread has ended. */
#include <assert.h>
#include <event2/event.h>
#include <stdlib.h>

#include "base/clock.h"
#include "server/redis/relay_internal.h"

static void send_to_main(struct relay_letter *letter)
{
	const struct relay_worker *worker = letter->relay->worker;

	worker->host->to_main(worker->host->arg, worker->number, &letter->link);
}

static size_t held_memory(const struct relay_reactor_side *side)
{
	return side->output.capacity > OUTPUT_KEPT ? side->output.capacity : 0;
}

static void clear_staged(struct writer *staged)
{
	if (staged->failed)
		writer_free(staged);
	writer_clear(staged);
}

void relay_post_input(struct redis_relay *relay)
{
	struct relay_reactor_side *side = &relay->reactor;
	struct writer *commands = &relay->worker->staged_commands, *replies = &relay->worker->staged_replies;
	const bool failed = side->output.failed || commands->failed || replies->failed;
	struct input_letter *letter = failed ? NULL : malloc(sizeof(*letter) + commands->size + replies->size);

	side->output.failed = letter == NULL;
	if (letter != NULL) {
		*letter = (struct input_letter){ .head = { .kind = RELAY_INPUT, .relay = relay },
			.sent = side->sent,
			.held = held_memory(side),
			.commands_size = commands->size,
			.replies_size = replies->size,
			.ended = side->ended };
		memcpy(letter->data, writer_bytes(commands).data, commands->size);
		memcpy(letter->data + commands->size, writer_bytes(replies).data, replies->size);
		if (commands->size + replies->size > 0 || side->ended)
			side->posted += input_letter_memory(letter);
		side->sent_told = letter->sent;
		side->held_told = letter->held;
		send_to_main(&letter->head);
	}
	clear_staged(commands);
	clear_staged(replies);
}

static void set_reading(struct relay_reactor_side *side, bool reading)
{
	if (reading != side->reading && (reading ? event_add(side->readable, NULL) : event_del(side->readable)) != 0)
		side->output.failed = true;
	side->reading = reading;
}

/* Ends every event: sends, reports, and decides whether to read on. */
static void settle(struct redis_relay *relay)
{
	struct relay_reactor_side *side = &relay->reactor;

	if (side->gone)
		return;
	const bool alive = !side->output.failed && socket_send(&side->socket, &side->output, &side->output_sent);
	const bool sent_all = socket_has_sent_all(&side->socket, &side->output);
	const size_t unsent = side->output.size - side->output_sent;
	if (side->received - side->sent > unsent) /* This counts the reactor's own replies against the window too. */
		side->sent = side->received - unsent;
	if (alive && (side->sent - side->sent_told >= OUTPUT_WINDOW / 2 || held_memory(side) != side->held_told))
		relay_post_input(relay);
	const bool has_room = side->posted - side->consumed < INPUT_WINDOW + side->read_ahead;
	set_reading(side, alive && !side->ended && !side->last && has_room);
	if (alive && !side->output.failed && !(side->last && sent_all))
		return;
	set_reading(side, false);
	side->gone = true;
	send_to_main(&relay->gone);
}

static void swap_readers(struct reader *a, struct reader *b)
{
	const struct reader first = *a;

	*a = *b;
	*b = first;
}

static void on_readable(evutil_socket_t fd, short what, void *arg)
{
	struct redis_relay *relay = arg;
	struct relay_worker *worker = relay->worker;
	struct relay_reactor_side *side = &relay->reactor;

	(void)fd;
	(void)what;
	atomic_store_explicit(&relay->active_ns, clock_boot_ns(), memory_order_relaxed);
	if (side->reader.data == NULL) /* Idle connections have no buffer. */
		swap_readers(&side->reader, &worker->spare);
	side->ended = !socket_receive(&side->socket, &side->reader);
	relay_take_commands(relay);
	if (worker->staged_commands.size + worker->staged_replies.size > 0 || worker->staged_commands.failed ||
		worker->staged_replies.failed || side->ended)
		relay_post_input(relay);
	if (reader_is_empty(&side->reader)) {
		if (worker->spare.data == NULL)
			swap_readers(&side->reader, &worker->spare);
		reader_free(&side->reader);
	}
	settle(relay);
}

static void on_writable(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	settle(arg);
}

static void open_connection(struct redis_relay *relay)
{
	struct relay_reactor_side *side = &relay->reactor;
	struct event_base *base = relay->worker->base;

	reader_init(&side->reader);
	writer_init(&side->output, RESP2);
	side->readable = event_new(base, side->socket.fd, EV_READ | EV_PERSIST, on_readable, relay);
	side->socket.writable = event_new(base, side->socket.fd, EV_WRITE, on_writable, relay);
	side->output.failed = side->readable == NULL || side->socket.writable == NULL;
	settle(relay);
}

static void close_connection(struct redis_relay *relay)
{
	struct relay_reactor_side *side = &relay->reactor;

	if (side->readable != NULL)
		event_free(side->readable);
	socket_close(&side->socket);
	reader_free(&side->reader);
	writer_free(&side->output);
	send_to_main(&relay->release);
}

static void receive_output(struct redis_relay *relay, struct output_letter *letter)
{
	struct relay_reactor_side *side = &relay->reactor;

	write_raw(&side->output, bytes_of(letter->data, letter->size));
	side->received += letter->size;
	side->consumed = letter->consumed;
	side->read_ahead = letter->read_ahead;
	side->map_epoch = letter->map_epoch;
	side->answered = letter->answered;
	side->last = letter->last;
	if (letter->idle && letter->consumed == side->posted) {
		side->in_sync = true;
		side->context = letter->context;
		side->items = letter->answered;
	}
	free(letter);
	settle(relay);
}

void relay_receive_on_reactor(void *unused, struct list *batch)
{
	(void)unused;
	LIST_EACH_SAFE(link, batch)
	{
		struct relay_letter *letter = LIST_ENTRY(link, struct relay_letter, link);

		if (letter->kind == RELAY_OUTPUT) {
			receive_output(letter->relay, (struct output_letter *)letter);
		} else if (letter->kind == RELAY_OPEN) {
			open_connection(letter->relay);
		} else {
			assert(letter->kind == RELAY_CLOSE);
			close_connection(letter->relay);
		}
	}
}
