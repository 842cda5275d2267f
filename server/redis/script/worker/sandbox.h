/* The Lua state of one run, and what the files of the worker share. Every run gets a new state. */
#ifndef DOMICILE_SERVER_REDIS_SCRIPT_WORKER_SANDBOX_H
#define DOMICILE_SERVER_REDIS_SCRIPT_WORKER_SANDBOX_H

#include <lauxlib.h>
#include <lua.h>
#include <setjmp.h>

#include "base/text.h"
#include "server/redis/script/protocol.h"

struct sandbox {
	lua_State *lua;
	size_t memory, memory_peak; /* Bytes of Lua heap. */
	uint8_t call_protocol;	    /* Set by redis.setresp(). */
	uint32_t log_lines;
	struct reader input;  /* From the node. */
	struct writer output; /* To the node; sent before the worker next waits. */
	jmp_buf cancelled;    /* Where CANCEL goes, past every pcall(). */
};

/* --- sandbox.c ----------------------------------------------------------------------------------------------- */

void sandbox_open(struct sandbox *sandbox);
void sandbox_close(struct sandbox *sandbox);
struct sandbox *sandbox_of(lua_State *lua);
/* Pushes the function and returns true, or pushes the error message. Refuses bytecode. */
bool sandbox_compile(lua_State *lua, struct bytes source, const char *chunk_name);
/* Replaces table.name by `function`, which may end with sandbox_call_original(). The original must need no upvalues. */
void sandbox_replace(lua_State *lua, const char *table, const char *name, lua_CFunction function);
int sandbox_call_original(lua_State *lua); /* With the arguments that are on the stack. */

/* --- readonly.c ---------------------------------------------------------------------------------------------- */

void readonly_protect(lua_State *lua); /* Makes the globals, and the tables among them, read-only. */
void readonly_set_global(lua_State *lua, const char *name); /* After that: pops a value and makes it a global. */

/* --- numbers.c ----------------------------------------------------------------------------------------------- */

enum { LUA_NUMBER_TEXT_MAX = 40 };
/* Returns `out`: an integer up to 2^62 in full, any other number with the fewest digits that identify it. */
const char *numbers_print(double value, char out[LUA_NUMBER_TEXT_MAX]);
void numbers_open(lua_State *lua); /* Replaces math.random by one that draws from lrand48(). */

/* --- msgpack.c and struct.c ---------------------------------------------------------------------------------- */

union float_bits {
	float value;
	uint32_t bits;
};
union double_bits {
	double value;
	uint64_t bits;
};
void msgpack_open(lua_State *lua); /* Sets the global `cmsgpack`. */
void struct_open(lua_State *lua);  /* Sets the global `struct`. */

/* --- worker.c ------------------------------------------------------------------------------------------------ */

/* Sends the CALL or CHECK in sandbox->output. The reply is valid until the next one. Does not return after CANCEL. */
struct bytes worker_ask(struct sandbox *sandbox);
/* Exits at once, so that no pcall() can catch it. `why` is NO_MEMORY or TOO_LARGE. */
_Noreturn void worker_give_up(enum script_message why);

/* --- redis_api.c --------------------------------------------------------------------------------------------- */

void redis_api_open(lua_State *lua); /* Sets the global `redis`. */

/* --- convert.c ----------------------------------------------------------------------------------------------- */

/* Pushes the first RESP value of `resp` and removes it from there. */
void convert_from_resp(lua_State *lua, struct bytes *resp);
/* Writes the value at the top of the stack, without calling metamethods. */
void convert_to_resp(lua_State *lua, struct writer *out);
/* Writes `type`, then `text` up to its first NUL with line breaks as spaces. The caller ends the line. */
void convert_write_line(struct writer *out, char type, const char *text);
void convert_push_wrapped(lua_State *lua, const char *field, struct bytes text); /* { [field] = text } */
/* Pushes field `name` of the table at the top and returns true, if it has this type. Otherwise pushes nothing. */
bool convert_get_field(lua_State *lua, const char *name, int type);
struct bytes convert_bytes_at(lua_State *lua, int index); /* Empty unless it is a string or number. */

#endif
