/* Converts between Lua values and RESP by Redis's rules. See sandbox.h. */
#include <math.h>
#include <stdio.h>

#include "server/redis/script/worker/sandbox.h"

enum { DEPTH_MAX = 1000, STACK_PER_LEVEL = 4 };

struct bytes convert_bytes_at(lua_State *lua, int index)
{
	size_t size = 0;
	const char *data = lua_tolstring(lua, index, &size);

	return bytes_of(data ? data : "", size);
}

void convert_push_wrapped(lua_State *lua, const char *field, struct bytes text)
{
	lua_createtable(lua, 0, 1);
	lua_pushlstring(lua, text.data, text.size);
	lua_setfield(lua, -2, field);
}

bool convert_get_field(lua_State *lua, const char *name, int type)
{
	lua_pushstring(lua, name);
	lua_rawget(lua, -2);
	if (lua_type(lua, -1) == type)
		return true;
	lua_pop(lua, 1);
	return false;
}

/* --- RESP to Lua. The node wrote it, so anything unexpected is a bug. ---------------------------------------- */

/* Takes `size` bytes and the CRLF after them. */
static struct bytes take(struct bytes *resp, size_t size)
{
	const char *data = resp->data;

	assert(size + 2 <= resp->size);
	*resp = bytes_of(data + size + 2, resp->size - size - 2);
	return bytes_of(data, size);
}

static void push_aggregate(lua_State *lua, struct bytes *resp, int64_t count, bool is_map)
{
	lua_newtable(lua);
	if (is_map)
		lua_newtable(lua);
	for (int64_t i = 1; i <= count; i++) {
		if (is_map)
			convert_from_resp(lua, resp);
		else
			lua_pushnumber(lua, (lua_Number)i);
		convert_from_resp(lua, resp);
		lua_rawset(lua, -3);
	}
	if (is_map)
		lua_setfield(lua, -2, "map");
}

static void push_verbatim(lua_State *lua, struct bytes text)
{
	const size_t format_size = strlen("txt");

	lua_newtable(lua);
	convert_push_wrapped(lua, "format", bytes_of(text.data, format_size));
	lua_pushlstring(lua, (const char *)text.data + format_size + 1, text.size - format_size - 1);
	lua_setfield(lua, -2, "string");
	lua_setfield(lua, -2, "verbatim_string");
}

void convert_from_resp(lua_State *lua, struct bytes *resp)
{
	const char *start = resp->data, *end = memchr(start, '\r', resp->size);
	int64_t number = 0;

	assert(end);
	const struct bytes text = bytes_of(start + 1, take(resp, (size_t)(end - start)).size - 1);
	luaL_checkstack(lua, STACK_PER_LEVEL, "reply");
	if (*start == '+' || *start == '-') {
		convert_push_wrapped(lua, *start == '+' ? "ok" : "err", text);
	} else if (*start == '_' || !number_parse(text, &number)) {
		lua_pushnil(lua);
	} else if (*start == ':') {
		lua_pushnumber(lua, (lua_Number)number);
	} else if (number < 0) {
		lua_pushboolean(lua, false);
	} else if (*start == '$') {
		lua_pushlstring(lua, take(resp, (size_t)number).data, (size_t)number);
	} else if (*start == '=') {
		push_verbatim(lua, take(resp, (size_t)number));
	} else {
		push_aggregate(lua, resp, number, *start == '%');
	}
}

/* --- Lua to RESP --------------------------------------------------------------------------------------------- */

static void write_value(lua_State *lua, struct writer *out, unsigned depth);

static void end_line(struct writer *out)
{
	write_raw(out, bytes_text("\r\n"));
}

static void write_without_breaks(struct writer *out, const char *text)
{
	while (*text != '\0') {
		const size_t size = strcspn(text, "\r\n");
		write_raw(out, size > 0 ? bytes_of(text, size) : bytes_text(" "));
		text += size > 0 ? size : 1;
	}
}

void convert_write_line(struct writer *out, char type, const char *text)
{
	write_raw(out, bytes_of(&type, 1));
	write_without_breaks(out, text);
}

/* A RESP3 type of one line, which is a bulk string in RESP2. */
static void write_scalar(struct writer *out, char type, const char *text)
{
	char header[NUMBER_SIZE_MAX + 4] = { type };

	if (out->protocol == RESP2)
		snprintf(header, sizeof(header), "$%zu\r\n", strlen(text));
	write_raw(out, bytes_text(header));
	write_without_breaks(out, text);
	end_line(out);
}

static void write_double(struct writer *out, double value)
{
	char text[LUA_NUMBER_TEXT_MAX];

	if (value == 0 && signbit(value))
		write_scalar(out, ',', "-0");
	else
		write_scalar(out, ',', isnan(value) ? "nan" : numbers_print(value, text));
}

/* The table at the top is the value of `verbatim_string`. False if it lacks a field. */
static bool write_verbatim_table(lua_State *lua, struct writer *out)
{
	char header[NUMBER_SIZE_MAX + 16];

	if (!convert_get_field(lua, "format", LUA_TSTRING))
		return false;
	lua_insert(lua, -2);
	if (!convert_get_field(lua, "string", LUA_TSTRING))
		return false;
	const struct bytes text = convert_bytes_at(lua, -1);
	if (out->protocol == RESP2) {
		write_bulk(out, text);
		return true;
	}
	snprintf(header, sizeof(header), "=%zu\r\n%-3.3s:", text.size + strlen("txt:"), lua_tostring(lua, -3));
	write_raw(out, bytes_text(header));
	write_raw(out, text);
	end_line(out);
	return true;
}

static void write_entries(lua_State *lua, struct writer *out, unsigned depth, bool with_values)
{
	size_t count = 0;

	for (lua_pushnil(lua); lua_next(lua, -2); lua_pop(lua, 1))
		count++;
	(with_values ? write_map : write_set)(out, count);
	for (lua_pushnil(lua); lua_next(lua, -2); lua_pop(lua, 1)) {
		lua_pushvalue(lua, -2);
		write_value(lua, out, depth + 1);
		lua_pop(lua, 1);
		if (with_values)
			write_value(lua, out, depth + 1);
	}
}

/* Ends at the first nil. */
static void write_sequence(lua_State *lua, struct writer *out, unsigned depth)
{
	int count = 0;

	for (lua_rawgeti(lua, -1, 1); !lua_isnil(lua, -1); lua_rawgeti(lua, -1, ++count + 1))
		lua_pop(lua, 1);
	lua_pop(lua, 1);
	write_array(out, (size_t)count);
	for (int i = 1; i <= count; i++) {
		lua_rawgeti(lua, -1, i);
		write_value(lua, out, depth + 1);
		lua_pop(lua, 1);
	}
}

static void write_table(lua_State *lua, struct writer *out, unsigned depth)
{
	const int table = lua_gettop(lua);

	if (convert_get_field(lua, "err", LUA_TSTRING)) {
		convert_write_line(out, '-', lua_tostring(lua, -1));
		end_line(out);
	} else if (convert_get_field(lua, "ok", LUA_TSTRING)) {
		convert_write_line(out, '+', lua_tostring(lua, -1));
		end_line(out);
	} else if (convert_get_field(lua, "double", LUA_TNUMBER)) {
		write_double(out, lua_tonumber(lua, -1));
	} else if (convert_get_field(lua, "big_number", LUA_TSTRING)) {
		write_scalar(out, '(', lua_tostring(lua, -1));
	} else if (!convert_get_field(lua, "verbatim_string", LUA_TTABLE) || !write_verbatim_table(lua, out)) {
		lua_settop(lua, table);
		if (convert_get_field(lua, "map", LUA_TTABLE))
			write_entries(lua, out, depth, true);
		else if (convert_get_field(lua, "set", LUA_TTABLE))
			write_entries(lua, out, depth, false);
		else
			write_sequence(lua, out, depth);
	}
	lua_settop(lua, table);
}

static void write_boolean(lua_State *lua, struct writer *out, bool value)
{
	const bool typed = sandbox_of(lua)->call_protocol == RESP3;

	if (typed && out->protocol == RESP3)
		write_raw(out, bytes_text(value ? "#t\r\n" : "#f\r\n"));
	else if (typed || value)
		write_number(out, value);
	else
		write_null(out);
}

static void write_value(lua_State *lua, struct writer *out, unsigned depth)
{
	const int type = lua_type(lua, -1);

	if (depth > DEPTH_MAX || !lua_checkstack(lua, STACK_PER_LEVEL)) {
		write_error(out, "ERR reached lua stack limit");
	} else if (type == LUA_TSTRING) {
		write_bulk(out, convert_bytes_at(lua, -1));
	} else if (type == LUA_TNUMBER) {
		const lua_Number number = lua_tonumber(lua, -1);
		write_number(out, number >= -0x1p63 && number < 0x1p63 ? (int64_t)number : INT64_MIN);
	} else if (type == LUA_TBOOLEAN) {
		write_boolean(lua, out, lua_toboolean(lua, -1));
	} else if (type == LUA_TTABLE) {
		write_table(lua, out, depth);
	} else {
		write_null(out);
	}
	if (out->failed || out->size > SCRIPT_DATA_MAX) /* A table that contains itself gets here quickly. */
		worker_give_up(MESSAGE_SCRIPT_TOO_LARGE);
}

void convert_to_resp(lua_State *lua, struct writer *out)
{
	write_value(lua, out, 0);
}
