/* Builds the Lua environment: the globals that Redis offers, with guards for the known memory errors of Lua 5.1.5 and
 * its libraries. See sandbox.h.
 *
 * The memory limit is below the sizes that overflow in cjson and the lexer (CVE-2022-24834, CVE-2025-46819).
 *
 * `cjson` and `bit` are Debian's. Debian 12 packages neither `cmsgpack` nor `struct`, and its alternatives do not fit:
 * libmpack 1.0.5 encodes -129 as 127, msgpack-c allocates outside Lua's memory limit, lua-messagepack is Lua source
 * that each run would have to compile, and the `string.pack` of lua-compat53 has other format letters. */
#include "server/redis/script/worker/sandbox.h"

#include <lua-bitop.h>
#include <lua-cjson.h>
#include <lualib.h>
#include <stdlib.h>

static void *allocate(void *arg, void *block, size_t old_size, size_t size)
{
	struct sandbox *sandbox = arg;

	sandbox->memory -= old_size;
	if (size == 0) {
		free(block);
		return NULL;
	}
	block = size <= SCRIPT_MEMORY_MAX - sandbox->memory ? realloc(block, size) : NULL;
	if (!block)
		worker_give_up(MESSAGE_SCRIPT_NO_MEMORY);
	sandbox->memory += size;
	if (sandbox->memory > sandbox->memory_peak)
		sandbox->memory_peak = sandbox->memory;
	return block;
}

struct sandbox *sandbox_of(lua_State *lua)
{
	void *sandbox;

	lua_getallocf(lua, &sandbox);
	return sandbox;
}

bool sandbox_compile(lua_State *lua, struct bytes source, const char *chunk_name)
{
	if (source.size > 0 && *(const char *)source.data == LUA_SIGNATURE[0]) {
		lua_pushliteral(lua, "bytecode is not allowed");
		return false;
	}
	/* The parser does not protect the chunk's name from the collector (CVE-2025-49844). */
	lua_gc(lua, LUA_GCSTOP, 0);
	const int status = luaL_loadbuffer(lua, source.data, source.size, chunk_name);
	lua_gc(lua, LUA_GCRESTART, 0);
	return status == 0;
}

/* --- replacements for standard functions --------------------------------------------------------------------- */

int sandbox_call_original(lua_State *lua)
{
	return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

static int load_text(lua_State *lua)
{
	size_t size;
	const char *source = luaL_checklstring(lua, 1, &size);

	if (sandbox_compile(lua, bytes_of(source, size), luaL_optstring(lua, 2, source)))
		return 1;
	lua_pushnil(lua);
	lua_insert(lua, -2);
	return 2;
}

/* The original's count overflows an int (CVE-2025-46817). */
static int bounded_unpack(lua_State *lua)
{
	luaL_checktype(lua, 1, LUA_TTABLE);
	const int64_t first = luaL_optint(lua, 2, 1);
	const int64_t last = luaL_optint(lua, 3, (int)lua_objlen(lua, 1));

	if (last - first >= LUAI_MAXCSTACK || (last >= first && last == INT_MAX))
		return luaL_error(lua, "too many results to unpack");
	return sandbox_call_original(lua);
}

/* The original negates INT_MIN and overruns its buffer (CVE-2024-31449). Widths beyond 8 mean 8. */
static int bounded_tohex(lua_State *lua)
{
	if (!lua_isnone(lua, 2)) {
		const lua_Number width = luaL_checknumber(lua, 2);
		lua_pushnumber(lua, width < -8 ? -8 : width <= 8 ? width : 8);
		lua_replace(lua, 2);
	}
	return sandbox_call_original(lua);
}

/* As in Redis, an error from redis.call() is caught as a string. */
static int pcall_with_text(lua_State *lua)
{
	const int count = sandbox_call_original(lua);

	if (!lua_toboolean(lua, -count) && lua_istable(lua, -1) && convert_get_field(lua, "err", LUA_TSTRING))
		lua_replace(lua, -2);
	return count;
}

/* --- the state ----------------------------------------------------------------------------------------------- */

void sandbox_replace(lua_State *lua, const char *table, const char *name, lua_CFunction function)
{
	lua_getglobal(lua, table);
	lua_getfield(lua, -1, name);
	lua_pushcclosure(lua, function, 1);
	lua_setfield(lua, -2, name);
	lua_pop(lua, 1);
}

static void open_libraries(lua_State *lua)
{
	static const lua_CFunction libraries[] = { luaopen_base, luaopen_table, luaopen_string, luaopen_math,
		luaopen_bit };
	/* newproxy would let a script run code in the collector, and load would let it run inside the parser. */
	static const char *const removed[] = { "dofile", "loadfile", "load", "print", "getfenv", "setfenv",
		"newproxy" };

	for (size_t i = 0; i < sizeof(libraries) / sizeof(libraries[0]); i++) {
		lua_pushcfunction(lua, libraries[i]);
		lua_call(lua, 0, 0);
	}
	lua_pushcfunction(lua, luaopen_cjson);
	lua_call(lua, 0, 1);
	lua_setglobal(lua, "cjson");
	msgpack_open(lua);
	struct_open(lua);
	numbers_open(lua);
	for (size_t i = 0; i < sizeof(removed) / sizeof(removed[0]); i++) {
		lua_pushnil(lua);
		lua_setglobal(lua, removed[i]);
	}
	lua_register(lua, "loadstring", load_text);
	sandbox_replace(lua, "_G", "unpack", bounded_unpack);
	sandbox_replace(lua, "_G", "pcall", pcall_with_text);
	sandbox_replace(lua, "bit", "tohex", bounded_tohex);
}

void sandbox_open(struct sandbox *sandbox)
{
	assert(sandbox->memory == 0);
	sandbox->call_protocol = RESP2;
	sandbox->log_lines = 0;
	lua_State *lua = sandbox->lua = lua_newstate(allocate, sandbox);
	lua_gc(lua, LUA_GCSTOP, 0); /* There is no garbage until sandbox_compile(), which starts it again. */
	open_libraries(lua);
	redis_api_open(lua);
	readonly_protect(lua);
}

void sandbox_close(struct sandbox *sandbox)
{
	lua_close(sandbox->lua);
	sandbox->lua = NULL;
}
