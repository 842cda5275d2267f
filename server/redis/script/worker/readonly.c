/* Makes the globals and the libraries read-only, as they are in Redis. See sandbox.h.
 *
 * Redis patches Lua for this. Here each table is hidden behind an empty proxy, and the functions that bypass
 * metatables are taught about proxies. This is for compatibility only: isolation comes from each run's new state. */
#include "server/redis/script/worker/sandbox.h"

#define READONLY_ERROR "Attempt to modify a readonly table"

static int refuse_write(lua_State *lua)
{
	return luaL_error(lua, READONLY_ERROR);
}

static int refuse_unknown_global(lua_State *lua)
{
	return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'",
		lua_isstring(lua, 2) ? lua_tostring(lua, 2) : "?");
}

/* Replaces the table at the top by a proxy for it. */
static void wrap(lua_State *lua)
{
	lua_newtable(lua);
	lua_createtable(lua, 0, 2);
	lua_pushvalue(lua, -3);
	lua_setfield(lua, -2, "__index");
	lua_pushcfunction(lua, refuse_write);
	lua_setfield(lua, -2, "__newindex");
	lua_setmetatable(lua, -2);
	lua_replace(lua, -2);
}

static bool is_proxy(lua_State *lua, int index)
{
	if (!luaL_getmetafield(lua, index, "__newindex"))
		return false;
	const bool refuses = lua_tocfunction(lua, -1) == refuse_write;
	lua_pop(lua, 1);
	return refuses;
}

/* --- functions that bypass metatables. Each takes the table as its first argument. --------------------------- */

static int read_through(lua_State *lua)
{
	if (is_proxy(lua, 1) && luaL_getmetafield(lua, 1, "__index"))
		lua_replace(lua, 1);
	return sandbox_call_original(lua);
}

static int write_unless_proxy(lua_State *lua)
{
	if (!is_proxy(lua, 1))
		return sandbox_call_original(lua);
	lua_pushliteral(lua, READONLY_ERROR);
	return lua_error(lua);
}

/* Its upvalue is the replacement of `next`. */
static int iterate(lua_State *lua)
{
	luaL_checktype(lua, 1, LUA_TTABLE);
	lua_pushvalue(lua, lua_upvalueindex(1));
	lua_pushvalue(lua, 1);
	lua_pushnil(lua);
	return 3;
}

/* --- the state ----------------------------------------------------------------------------------------------- */

/* Gives the value below the top a metatable with the top as its __index, and pops the top. getmetatable() returns a
 * read-only copy, whose __index is the value at `shown`. */
static void set_hidden_index(lua_State *lua, int shown)
{
	lua_createtable(lua, 0, 2);
	lua_insert(lua, -2);
	lua_setfield(lua, -2, "__index");
	lua_createtable(lua, 0, 1);
	lua_pushvalue(lua, shown);
	lua_setfield(lua, -2, "__index");
	wrap(lua);
	lua_setfield(lua, -2, "__metatable");
	lua_setmetatable(lua, -2);
}

static void protect_string_methods(lua_State *lua)
{
	lua_getglobal(lua, "string");
	const int proxy = lua_gettop(lua);
	lua_pushliteral(lua, "");
	luaL_getmetafield(lua, proxy, "__index");
	set_hidden_index(lua, proxy);
	lua_settop(lua, proxy - 1);
}

static void protect_globals(lua_State *lua)
{
	lua_pushcfunction(lua, refuse_unknown_global);
	const int guard = lua_gettop(lua);
	lua_pushvalue(lua, LUA_GLOBALSINDEX);
	lua_pushvalue(lua, guard);
	set_hidden_index(lua, guard);
	lua_getglobal(lua, "_G");
	lua_replace(lua, LUA_GLOBALSINDEX);
	lua_settop(lua, guard - 1);
}

void readonly_protect(lua_State *lua)
{
	sandbox_replace(lua, "_G", "next", read_through);
	sandbox_replace(lua, "_G", "rawget", read_through);
	sandbox_replace(lua, "_G", "getmetatable", read_through);
	sandbox_replace(lua, "table", "foreach", read_through);
	sandbox_replace(lua, "_G", "rawset", write_unless_proxy);
	sandbox_replace(lua, "_G", "setmetatable", write_unless_proxy);
	sandbox_replace(lua, "table", "insert", write_unless_proxy);
	lua_getglobal(lua, "next");
	lua_pushcclosure(lua, iterate, 1);
	lua_setglobal(lua, "pairs");
	for (lua_pushnil(lua); lua_next(lua, LUA_GLOBALSINDEX); lua_pop(lua, 1)) { /* This includes _G. */
		if (!lua_istable(lua, -1))
			continue;
		lua_pushvalue(lua, -2);
		lua_pushvalue(lua, -2);
		wrap(lua);
		lua_rawset(lua, LUA_GLOBALSINDEX);
	}
	protect_string_methods(lua);
	protect_globals(lua);
}

void readonly_set_global(lua_State *lua, const char *name)
{
	assert(is_proxy(lua, LUA_GLOBALSINDEX));
	luaL_getmetafield(lua, LUA_GLOBALSINDEX, "__index");
	lua_insert(lua, -2);
	lua_setfield(lua, -2, name);
	lua_pop(lua, 1);
}
