/* server/redis/answers.c: commands that need no store and are short. */
#include "server/redis/answers.h"

#include <stdlib.h>

#include "base/text.h"
#include "server/redis/resp/number.h"
#include "server/redis/redis_internal.h"
#include "wire/trace.h"

#define ANSWER(name)                                                                                                   \
	void answer_##name(struct caller *caller, const struct bytes *arguments, uint32_t count, struct writer *reply)
#define UNUSED (void)caller, (void)arguments, (void)count

enum { READONLY_STALENESS_MS = 1000 };

void write_unknown_subcommand(struct writer *reply, const char *command, struct bytes word)
{
	char after[40];
	struct text text;
	text_init(&text, after, sizeof(after));
	text_add(&text, "'. Try ");
	text_add(&text, command);
	text_add(&text, " HELP.");
	write_error_about(reply, "ERR unknown subcommand '", word, after);
}

ANSWER(ping)
{
	UNUSED;
	if (count > 2)
		write_error(reply, "ERR wrong number of arguments for 'ping' command");
	else if (count == 2)
		write_bulk(reply, arguments[1]);
	else
		write_state(reply, "PONG");
}

ANSWER(echo)
{
	UNUSED;
	write_bulk(reply, arguments[1]);
}

void write_time(struct writer *reply, int64_t us)
{
	char text[NUMBER_SIZE_MAX];
	write_array(reply, 2);
	write_bulk(reply, bytes_of(text, number_write(text, us / 1000000)));
	write_bulk(reply, bytes_of(text, number_write(text, us % 1000000)));
}

ANSWER(time)
{
	UNUSED;
	write_time(reply, (int64_t)redis_wall_us(caller->redis));
}

ANSWER(quit)
{
	UNUSED;
	write_state(reply, "OK");
	caller->ending = true;
}

ANSWER(reset)
{
	UNUSED;
	caller_reset(caller);
	reply->protocol = caller->protocol;
	write_state(reply, "RESET");
}

ANSWER(select)
{
	int64_t number;
	UNUSED;
	if (!number_parse(arguments[1], &number)) {
		write_not_integer(reply);
	} else if (number < 0 || !redis_database_find(caller->redis, caller->user, (uint64_t)number)) {
		write_error(reply, "ERR DB index is out of range");
	} else {
		caller->database = (uint32_t)number;
		write_state(reply, "OK");
	}
}

static void write_further_copies(struct caller *caller, struct writer *reply)
{
	write_number(reply, caller->copies > 0 ? caller->copies - 1 : 0);
	caller->wrote = false;
}

/* What was answered is on as many disks as its policy wants; more copies are nobody's promise, so it never waits. */
ANSWER(wait)
{
	int64_t number, timeout;
	UNUSED;
	if (!number_parse(arguments[1], &number))
		write_not_integer(reply);
	else if (!number_parse(arguments[2], &timeout))
		write_error(reply, "ERR timeout is not an integer or out of range");
	else if (timeout < 0)
		write_error(reply, "ERR timeout is negative");
	else
		write_further_copies(caller, reply);
}

ANSWER(dom_trace)
{
	struct trace_context trace;
	UNUSED;
	if (!trace_parse(arguments[1], &trace)) {
		write_error(
			reply, "ERR traceparent must have the form 00-<32 hex digits>-<16 hex digits>-<2 hex digits>");
		return;
	}
	free(caller->traceparent);
	caller->traceparent = trace_is_recorded(&trace) ? strndup(arguments[1].data, TRACEPARENT_SIZE) : NULL;
	write_state(reply, "OK"); /* without memory a span is missing, no more */
}

/* --- how fresh reads are ------------------------------------------------------------------------------------- */

static void read_as(struct caller *caller, enum dom_read level, uint32_t staleness_ms, struct writer *reply)
{
	caller->read.read = level;
	caller->read.staleness_max_ms = staleness_ms;
	write_state(reply, "OK");
}

ANSWER(readonly)
{
	UNUSED;
	read_as(caller, DOM_BOUNDED, READONLY_STALENESS_MS, reply);
}

ANSWER(readwrite)
{
	UNUSED;
	read_as(caller, DOM_STRONG, 0, reply);
}

ANSWER(dom_read)
{
	static const struct {
		const char *word;
		enum dom_read level;
	} levels[] = { { "strong", DOM_STRONG }, { "session", DOM_SESSION }, { "nearest", DOM_NEAREST } };
	int64_t staleness_ms;
	if (count == 3 && word_is(arguments[1], "bounded")) {
		if (number_parse(arguments[2], &staleness_ms) && staleness_ms > 0 && staleness_ms <= UINT32_MAX)
			read_as(caller, DOM_BOUNDED, (uint32_t)staleness_ms, reply);
		else
			write_not_integer(reply);
		return;
	}
	for (size_t i = 0; i < sizeof(levels) / sizeof(levels[0]) && count == 2; i++) {
		if (word_is(arguments[1], levels[i].word)) {
			read_as(caller, levels[i].level, 0, reply);
			return;
		}
	}
	write_syntax_error(reply);
}

/* --- scripts: there are none, and to forget them is done at once --------------------------------------------- */

ANSWER(function)
{
	UNUSED;
	if (word_is(arguments[1], "flush"))
		write_state(reply, "OK");
	else if (word_is(arguments[1], "list"))
		write_array(reply, 0);
	else
		write_unknown_subcommand(reply, "FUNCTION", arguments[1]);
}
