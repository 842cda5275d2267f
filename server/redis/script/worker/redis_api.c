/* The `redis` table of a script. Error texts are those of Redis, since scripts and clients match them. */
#include "base/text.h"
#include "server/redis/script/source.h"
#include "server/redis/script/worker/sandbox.h"
#include "server/redis/version.h"

enum { LOG_LEVEL_MAX = 3, REPLICATE_ALL = 3 };

static int push_error(lua_State *lua, const char *text)
{
	convert_push_wrapped(lua, "err", bytes_text(text));
	return 1;
}

static int raise_error(lua_State *lua, const char *text)
{
	push_error(lua, text);
	return lua_error(lua);
}

/* --- commands ------------------------------------------------------------------------------------------------ */

static const char *check_arguments(lua_State *lua)
{
	size_t size = 0;

	if (lua_gettop(lua) == 0)
		return "ERR Please specify at least one argument for this redis lib call";
	for (int i = 1; i <= lua_gettop(lua); i++) {
		if (!lua_isstring(lua, i))
			return "ERR Lua redis lib command arguments must be strings or integers";
		size += SCRIPT_ARGUMENT_COST + (lua_type(lua, i) == LUA_TSTRING ? lua_objlen(lua, i) : 0);
	}
	if (size > SCRIPT_DATA_MAX)
		worker_give_up(MESSAGE_SCRIPT_TOO_LARGE);
	return NULL;
}

/* Sends the arguments as a command and pushes the reply. False if that is an error. */
static bool ask_node(lua_State *lua, enum script_message kind)
{
	struct sandbox *sandbox = sandbox_of(lua);
	const char *error = check_arguments(lua);
	const int count = lua_gettop(lua);
	char digits[LUA_NUMBER_TEXT_MAX];

	if (error) {
		push_error(lua, error);
		return false;
	}
	script_message_begin(&sandbox->output, kind, (size_t)count + (kind == MESSAGE_SCRIPT_CALL));
	if (kind == MESSAGE_SCRIPT_CALL)
		script_message_add_number(&sandbox->output, sandbox->call_protocol);
	for (int i = 1; i <= count; i++) {
		if (lua_type(lua, i) == LUA_TNUMBER) /* Lua's own conversion keeps only 14 digits. */
			write_text(&sandbox->output, numbers_print(lua_tonumber(lua, i), digits));
		else
			write_bulk(&sandbox->output, convert_bytes_at(lua, i));
	}
	lua_settop(lua, 0);
	struct bytes reply = worker_ask(sandbox);
	const bool failed = *(const char *)reply.data == '-';
	convert_from_resp(lua, &reply);
	return !failed;
}

static int redis_call(lua_State *lua)
{
	return ask_node(lua, MESSAGE_SCRIPT_CALL) ? 1 : lua_error(lua);
}

static int redis_pcall(lua_State *lua)
{
	ask_node(lua, MESSAGE_SCRIPT_CALL);
	return 1;
}

static int redis_acl_check_cmd(lua_State *lua)
{
	if (!ask_node(lua, MESSAGE_SCRIPT_CHECK))
		return lua_error(lua);
	lua_pushboolean(lua, lua_tointeger(lua, -1) != 0);
	return 1;
}

static int redis_setresp(lua_State *lua)
{
	if (lua_gettop(lua) != 1)
		return raise_error(lua, "ERR redis.setresp() requires one argument.");
	const lua_Integer version = lua_tointeger(lua, 1);
	if (version != RESP2 && version != RESP3)
		return raise_error(lua, "ERR RESP version must be 2 or 3.");
	sandbox_of(lua)->call_protocol = (uint8_t)version;
	return 0;
}

/* --- helpers ------------------------------------------------------------------------------------------------- */

static bool has_one_string(lua_State *lua)
{
	return lua_gettop(lua) == 1 && lua_type(lua, 1) == LUA_TSTRING;
}

static int redis_status_reply(lua_State *lua)
{
	if (!has_one_string(lua))
		return push_error(lua, "ERR wrong number or type of arguments");
	convert_push_wrapped(lua, "ok", convert_bytes_at(lua, 1));
	return 1;
}

/* The first word is the error code. A single word gets the code ERR. */
static int redis_error_reply(lua_State *lua)
{
	if (!has_one_string(lua))
		return push_error(lua, "ERR wrong number or type of arguments");
	const char *text = lua_tostring(lua, 1);
	text += *text == '-';
	const char *space = strchr(text, ' ');
	const char *message = space ? space + 1 : text;
	message += strspn(message, "\r\n");
	size_t size = strlen(message);
	while (size > 0 && strchr("\r\n", message[size - 1]))
		size--;
	if (space)
		lua_pushlstring(lua, text, (size_t)(space + 1 - text));
	else
		lua_pushliteral(lua, "ERR ");
	lua_pushlstring(lua, message, size);
	lua_concat(lua, 2);
	return push_error(lua, lua_tostring(lua, -1));
}

static int redis_sha1hex(lua_State *lua)
{
	if (lua_gettop(lua) != 1)
		return raise_error(lua, "ERR wrong number of arguments");
	const struct script_sha sha = script_sha_of(convert_bytes_at(lua, 1));
	lua_pushstring(lua, sha.hex);
	return 1;
}

static int redis_log(lua_State *lua)
{
	struct sandbox *sandbox = sandbox_of(lua);
	const lua_Integer level = lua_tointeger(lua, 1);
	char line[SCRIPT_LOG_LINE_MAX + 1];
	struct text text;

	if (lua_gettop(lua) < 2)
		return raise_error(lua, "ERR redis.log() requires two arguments or more.");
	if (!lua_isnumber(lua, 1))
		return raise_error(lua, "ERR First argument must be a number (log level).");
	if (level < 0 || level > LOG_LEVEL_MAX)
		return raise_error(lua, "ERR Invalid debug level.");
	if (sandbox->log_lines == SCRIPT_LOG_LINES_MAX)
		return 0;
	sandbox->log_lines++;
	text_init(&text, line, sizeof(line));
	for (int i = 2; i <= lua_gettop(lua); i++) {
		if (i > 2 && lua_isstring(lua, i))
			text_add(&text, " ");
		text_add_bytes(&text, convert_bytes_at(lua, i));
	}
	script_message_begin(&sandbox->output, MESSAGE_SCRIPT_LOG, 2);
	script_message_add_number(&sandbox->output, level);
	write_bulk(&sandbox->output, bytes_of(text.data, text.size));
	return 0;
}

/* Effects are always replicated, to every replica, so this only checks its argument. */
static int redis_set_repl(lua_State *lua)
{
	if (lua_gettop(lua) != 1)
		return raise_error(lua, "ERR redis.set_repl() requires one argument.");
	if ((lua_tointeger(lua, 1) & ~REPLICATE_ALL) != 0)
		return raise_error(
			lua, "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.");
	return 0;
}

static int return_true(lua_State *lua)
{
	lua_pushboolean(lua, true);
	return 1;
}

static int return_false(lua_State *lua)
{
	lua_pushboolean(lua, false);
	return 1;
}

static int return_nothing(lua_State *lua)
{
	(void)lua;
	return 0;
}

void redis_api_open(lua_State *lua)
{
	static const luaL_Reg functions[] = { { "call", redis_call }, { "pcall", redis_pcall },
		{ "acl_check_cmd", redis_acl_check_cmd }, { "setresp", redis_setresp },
		{ "status_reply", redis_status_reply }, { "error_reply", redis_error_reply },
		{ "sha1hex", redis_sha1hex }, { "log", redis_log }, { "set_repl", redis_set_repl },
		{ "replicate_commands", return_true }, { "breakpoint", return_false }, { "debug", return_nothing },
		{ NULL, NULL } };
	static const struct {
		const char *name;
		int value;
	} constants[] = { { "LOG_DEBUG", 0 }, { "LOG_VERBOSE", 1 }, { "LOG_NOTICE", 2 },
		{ "LOG_WARNING", LOG_LEVEL_MAX }, { "REPL_NONE", 0 }, { "REPL_AOF", 1 }, { "REPL_SLAVE", 2 },
		{ "REPL_REPLICA", 2 }, { "REPL_ALL", REPLICATE_ALL }, { "REDIS_VERSION_NUM", REDIS_VERSION_NUMBER } };

	luaL_register(lua, "redis", functions);
	for (size_t i = 0; i < sizeof(constants) / sizeof(constants[0]); i++) {
		lua_pushinteger(lua, constants[i].value);
		lua_setfield(lua, -2, constants[i].name);
	}
	lua_pushliteral(lua, REDIS_VERSION);
	lua_setfield(lua, -2, "REDIS_VERSION");
	lua_pop(lua, 1);
}
