/* Fuzzes what a client of the Redis port sends. The first byte says in what pieces the rest arrives; that must not
 * matter. Each request is then run as a command on two keys, whichever its name's first byte picks: a value stays
 * within its bound, and there is one answer. */
#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "server/redis/resp/reader.h"
#include "server/redis/script/source.h"
#include "server/redis/script/worker/sandbox.h"
#include "server/redis/types/value.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static const struct {
	run_fn *run;
	uint32_t arguments; /* at least */
	uint32_t keys;
	bool counts; /* it answers by its sum */
} functions[] = {
	{ run_set, 3, 1, false },
	{ run_get, 2, 1, false },
	{ run_setex, 4, 1, false },
	{ run_psetex, 4, 1, false },
	{ run_setnx, 3, 1, false },
	{ run_getset, 3, 1, false },
	{ run_getdel, 2, 1, false },
	{ run_getex, 2, 1, false },
	{ run_strlen, 2, 1, false },
	{ run_append, 3, 1, false },
	{ run_incr, 2, 1, false },
	{ run_incrby, 3, 1, false },
	{ run_decrby, 3, 1, false },
	{ run_incrbyfloat, 3, 1, false },
	{ run_getrange, 4, 1, false },
	{ run_setrange, 4, 1, false },
	{ run_getbit, 3, 1, false },
	{ run_setbit, 4, 1, false },
	{ run_lcs, 3, 2, false },
	{ run_expire, 3, 1, false },
	{ run_pexpireat, 3, 1, false },
	{ run_ttl, 2, 1, false },
	{ run_persist, 2, 1, false },
	{ run_exists, 2, 1, true },
	{ run_delete, 2, 1, true },
	{ run_rename, 3, 2, false },
	{ run_renamenx, 3, 2, false },
	{ run_copy, 3, 2, false },
	{ run_mset, 5, 2, false },
	{ run_msetnx, 5, 2, false },
};

static void run_request(const struct reader *reader, struct value store[2])
{
	struct value *values[2] = { &store[0], &store[1] };
	struct writer reply;
	struct bytes name = reader->arguments[0];
	size_t which = name.size > 0 ? *(const uint8_t *)name.data % (sizeof(functions) / sizeof(functions[0])) : 0;
	if (reader->count < functions[which].arguments)
		return;
	writer_init(&reply, reader->count % 2 ? RESP2 : RESP3);
	struct run run = { .arguments = reader->arguments,
		.argument_count = reader->count,
		.values = values,
		.value_count = functions[which].keys,
		.now_ms = 1797619197000,
		.reply = &reply };
	functions[which].run(&run);
	assert(functions[which].counts ? reply.size == 0 : reply.size > 0);
	writer_free(&reply);
	for (unsigned i = 0; i < 2; i++) {
		assert(store[i].bytes.size <= VALUE_LIMIT);
		assert(store[i].exists || store[i].bytes.size == 0);
		assert(store[i].expires_ms >= EXPIRES_BY_POLICY);
		/* Arguments go with their request: what is kept is its own. */
		if (store[i].exists && store[i].bytes.data != store[i].owned) {
			struct bytes bytes = store[i].bytes;
			if (!value_copy(&store[i], bytes))
				abort();
		}
	}
}

/* A script's first line either leaves its newline to the code, or gives an error. */
static void parse_script_header(struct bytes source)
{
	struct script_header header;
	struct writer error;
	writer_init(&error, RESP2);
	const bool valid = script_header_parse(source, &header, &error);
	assert(valid == (error.size == 0));
	assert(!valid || header.size == 0 || ((const char *)source.data)[header.size] == '\n');
	writer_free(&error);
}

/* The input as MessagePack, and as a struct format followed by a NUL and data. What unpacks must pack again. */
static const char binary_formats[] =
	"local input, pcall, format, data = ... "
	"local function repack(pack, ok, ...) if ok then pcall(pack, ...) end end "
	"repack(cmsgpack.pack, pcall(cmsgpack.unpack, input)) "
	"pcall(cmsgpack.unpack_limit, input, 2, #format) "
	"pcall(struct.size, format) "
	"pcall(struct.unpack, format, data, #format) "
	"repack(function(...) struct.pack(format, ...) end, pcall(struct.unpack, format, data))";

static int try_call(lua_State *lua)
{
	lua_pushboolean(lua, lua_pcall(lua, lua_gettop(lua) - 1, LUA_MULTRET, 0) == 0);
	lua_insert(lua, 1);
	return lua_gettop(lua);
}

static void parse_binary_formats(const char *data, size_t size)
{
	const size_t format_size = strnlen(data, size), skipped = format_size + (format_size < size);
	lua_State *lua = luaL_newstate();
	msgpack_open(lua);
	struct_open(lua);
	if (luaL_loadstring(lua, binary_formats) != 0)
		abort();
	lua_pushlstring(lua, data, size);
	lua_pushcfunction(lua, try_call);
	lua_pushlstring(lua, data, format_size);
	lua_pushlstring(lua, data + skipped, size - skipped);
	const int status = lua_pcall(lua, 4, 0, 0);
	assert(status == 0 || strstr(lua_tostring(lua, -1), "stack overflow")); /* From passing on too many results. */
	lua_close(lua);
}

static void print_number(const uint8_t *data)
{
	char text[LUA_NUMBER_TEXT_MAX];
	double value;
	memcpy(&value, data, sizeof(value));
	const double parsed = strtod(numbers_print(value, text), NULL);
	assert(parsed == value || isnan(value));
}

static void fill_reader(struct reader *reader, struct bytes input)
{
	size_t room;
	reader_init(reader);
	uint8_t *to = reader_room(reader, &room);
	if (!to)
		abort();
	room = room < input.size ? room : input.size;
	memcpy(to, input.data, room);
	reader_filled(reader, room);
}

/* A reactor forwards the bytes that it has parsed, and the main loop must find the same commands in them. */
static void parse_like_a_reactor(struct bytes input)
{
	struct reader reactor, main_loop;
	fill_reader(&reactor, input);
	fill_reader(&main_loop, input);
	while (!reader_is_empty(&reactor) && reader_next_array(&reactor) == READER_REQUEST) {
		const enum reader_result result = reader_next(&main_loop, false);
		assert(result == READER_REQUEST && main_loop.at == reactor.at && main_loop.count == reactor.count);
		reader_done(&reactor);
		reader_done(&main_loop);
	}
	assert(memcmp(reactor.data, input.data, reactor.size) == 0);
	reader_free(&reactor);
	reader_free(&main_loop);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct value store[2];
	struct reader reader;
	size_t piece = size > 0 ? 1 + data[0] : 1, fed = 1;
	value_init(&store[0]);
	value_init(&store[1]);
	reader_init(&reader);
	parse_script_header(bytes_of(data, size));
	parse_binary_formats((const char *)data, size);
	if (size >= sizeof(double))
		print_number(data);
	if (size > 1)
		parse_like_a_reactor(bytes_of(data + 1, size - 1));
	for (enum reader_result result; (result = reader_next(&reader, false)) != READER_ERROR;) {
		size_t room;
		if (result == READER_REQUEST) {
			assert(reader.count > 0);
			run_request(&reader, store);
			reader_done(&reader);
			continue;
		}
		if (fed >= size)
			break;
		uint8_t *to = reader_room(&reader, &room);
		if (!to)
			abort();
		room = room < piece ? room : piece;
		room = room < size - fed ? room : size - fed;
		memcpy(to, data + fed, room);
		reader_filled(&reader, room);
		fed += room;
	}
	reader_free(&reader);
	value_free(&store[0]);
	value_free(&store[1]);
	return 0;
}
