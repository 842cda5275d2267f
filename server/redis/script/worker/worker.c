/* The main loop of a worker: one new Lua state for each RUN or COMPILE. See worker.h and ../protocol.h. */
#include "server/redis/script/worker/worker.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "server/redis/script/worker/confine.h"
#include "server/redis/script/worker/sandbox.h"

/* A worker that has used more than this many bytes is replaced, which returns its memory to the system. */
enum { SPENT_ABOVE = 4 << 20 };

static void send_all(struct bytes bytes)
{
	for (size_t sent = 0; sent < bytes.size;) {
		const ssize_t size = write(STDIN_FILENO, (const char *)bytes.data + sent, bytes.size - sent);
		if (size < 0 && errno != EINTR)
			_exit(EXIT_FAILURE);
		sent += size > 0 ? (size_t)size : 0;
	}
}

void worker_give_up(enum script_message why)
{
	struct writer message; /* Small enough to need no heap. */

	writer_init(&message, RESP2);
	script_message_begin(&message, why, 0);
	send_all(writer_bytes(&message));
	_exit(EXIT_SUCCESS);
}

static void flush(struct sandbox *sandbox)
{
	if (sandbox->output.failed)
		worker_give_up(MESSAGE_SCRIPT_NO_MEMORY);
	send_all(writer_bytes(&sandbox->output));
	writer_clear(&sandbox->output);
}

/* Returns the kind of the next message. Its fields stay valid until the next call. */
static int receive(struct reader *input)
{
	enum reader_result result;
	size_t room;

	while ((result = reader_next(input, false)) == READER_MORE) {
		uint8_t *space = reader_room(input, &room);
		if (!space)
			worker_give_up(MESSAGE_SCRIPT_NO_MEMORY);
		const ssize_t size = read(STDIN_FILENO, space, room);
		if (size > 0)
			reader_filled(input, (size_t)size);
		else if (size == 0 || errno != EINTR)
			_exit(EXIT_SUCCESS); /* The node has gone. */
	}
	if (result != READER_REQUEST)
		_exit(EXIT_FAILURE);
	return script_message_kind(input);
}

struct bytes worker_ask(struct sandbox *sandbox)
{
	flush(sandbox);
	reader_done(&sandbox->input);
	if (receive(&sandbox->input) == MESSAGE_SCRIPT_CANCEL)
		longjmp(sandbox->cancelled, 1);
	return sandbox->input.arguments[1];
}

static int64_t number_at(const struct reader *message, uint32_t field)
{
	int64_t number;

	if (!number_parse(message->arguments[field], &number))
		_exit(EXIT_FAILURE);
	return number;
}

static void set_array(lua_State *lua, const char *name, const struct bytes *items, uint32_t count)
{
	lua_createtable(lua, (int)count, 0);
	for (uint32_t i = 0; i < count; i++) {
		lua_pushlstring(lua, items[i].data, items[i].size);
		lua_rawseti(lua, -2, (int)i + 1);
	}
	readonly_set_global(lua, name);
}

/* The error handler of a run. Turns any error into the text of its reply. Its upvalue is the script's SHA-1. */
static int describe_error(lua_State *lua)
{
	lua_Debug frame;
	bool located = false;

	if (!lua_istable(lua, 1))
		lua_pushfstring(lua, "ERR %s", lua_isstring(lua, 1) ? lua_tostring(lua, 1) : luaL_typename(lua, 1));
	else if (!convert_get_field(lua, "err", LUA_TSTRING))
		lua_pushliteral(lua, "ERR unknown error");
	for (int level = 1; !located && lua_getstack(lua, level, &frame); level++)
		located = lua_getinfo(lua, "Sl", &frame) && frame.currentline >= 0;
	if (located)
		lua_pushfstring(lua, "%s script: %s, on %s:%d.", lua_tostring(lua, -1),
			lua_tostring(lua, lua_upvalueindex(1)), frame.source, frame.currentline);
	return 1;
}

static void write_lua_error(struct writer *reply, const char *text)
{
	convert_write_line(reply, '-', text);
	write_raw(reply, bytes_text("\r\n"));
}

/* Pushes the script's function. False: an error is written. */
static bool compile(lua_State *lua, struct bytes source, struct writer *reply)
{
	if (sandbox_compile(lua, source, "@user_script"))
		return true;
	write_lua_error(
		reply, lua_pushfstring(lua, "ERR Error compiling script (new function): %s", lua_tostring(lua, -1)));
	return false;
}

/* Returns DONE or INVALID. */
static enum script_message run(struct sandbox *sandbox, struct writer *reply)
{
	const struct reader *message = &sandbox->input;
	const struct bytes *fields = message->arguments;
	const uint32_t key_count = (uint32_t)number_at(message, RUN_KEY_COUNT);
	lua_State *lua = sandbox->lua;

	reply->protocol = (uint8_t)number_at(message, RUN_PROTOCOL);
	srand48(number_at(message, RUN_SEED)); /* For math.random(). */
	set_array(lua, "KEYS", fields + RUN_KEYS, key_count);
	set_array(lua, "ARGV", fields + RUN_KEYS + key_count, message->count - RUN_KEYS - key_count);
	lua_pushlstring(lua, fields[RUN_SHA].data, fields[RUN_SHA].size);
	lua_pushcclosure(lua, describe_error, 1);
	if (!compile(lua, fields[RUN_SOURCE], reply))
		return MESSAGE_SCRIPT_INVALID;
	const int status = lua_pcall(lua, 0, 1, -2);
	if (status == 0)
		convert_to_resp(lua, reply);
	else
		write_lua_error(reply, status == LUA_ERRRUN ? lua_tostring(lua, -1) : "ERR error in error handling");
	return MESSAGE_SCRIPT_DONE;
}

static void serve(struct sandbox *sandbox)
{
	enum script_message outcome = MESSAGE_SCRIPT_INVALID;
	struct writer reply; /* Holds no memory until the script has returned, so CANCEL leaks nothing. */

	writer_init(&reply, RESP2);
	if (receive(&sandbox->input) == MESSAGE_SCRIPT_RUN) {
		outcome = run(sandbox, &reply);
	} else if (compile(sandbox->lua, sandbox->input.arguments[1], &reply)) {
		write_state(&reply, "OK");
		outcome = MESSAGE_SCRIPT_DONE;
	}
	if (reply.failed || reply.size > SCRIPT_DATA_MAX)
		worker_give_up(MESSAGE_SCRIPT_TOO_LARGE);
	if (sandbox->memory_peak + reply.size > SPENT_ABOVE)
		script_message_begin(&sandbox->output, MESSAGE_SCRIPT_SPENT, 0);
	script_message_begin(&sandbox->output, outcome, 1);
	write_bulk(&sandbox->output, writer_bytes(&reply));
	writer_free(&reply);
	flush(sandbox);
}

void script_worker_run_if_asked(int argc, char **argv)
{
	static struct sandbox sandbox;

	if (argc != 2 || strcmp(argv[1], SCRIPT_WORKER_FLAG) != 0)
		return;
	if (!worker_confine())
		_exit(EXIT_FAILURE);
	reader_init(&sandbox.input);
	writer_init(&sandbox.output, RESP2);
	script_message_begin(&sandbox.output, MESSAGE_SCRIPT_READY, 0);
	flush(&sandbox);
	for (;;) {
		sandbox_open(&sandbox); /* Before the request arrives, so that it does not wait for this. */
		if (setjmp(sandbox.cancelled) == 0)
			serve(&sandbox);
		reader_done(&sandbox.input);
		sandbox_close(&sandbox);
	}
}
