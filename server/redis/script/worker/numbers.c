/* How Redis 7.2 prints a Lua number, and its math.random. See sandbox.h. */
#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "server/redis/script/worker/sandbox.h"

/* --- printing ------------------------------------------------------------------------------------------------ */

/* Writes the fewest digits that read back as `value`, which is positive, and returns the power of ten of the first. */
static int shortest_digits(double value, char digits[DBL_DECIMAL_DIG + 1])
{
	char text[LUA_NUMBER_TEXT_MAX];
	int count = isnormal(value) ? DBL_DIG : 1; /* Up to DBL_DIG digits, a shorter form shows as trailing zeros. */

	for (;; count++) {
		snprintf(text, sizeof(text), "%#.*e", count - 1, value);
		if (count == DBL_DECIMAL_DIG || strtod(text, NULL) == value)
			break;
	}
	digits[0] = text[0];
	memcpy(digits + 1, text + 2, (size_t)count - 1);
	while (count > 1 && digits[count - 1] == '0')
		count--;
	digits[count] = '\0';
	return (int)strtol(strchr(text, 'e') + 1, NULL, 10);
}

static void add_zeros(struct text *text, int count)
{
	for (int i = 0; i < count; i++)
		text_add(text, "0");
}

static void add_magnitude(struct text *text, double value)
{
	char digits[DBL_DECIMAL_DIG + 1];
	const int exponent = shortest_digits(value, digits);
	const int decimals = (int)strlen(digits) - 1 - exponent;

	if (decimals <= 0 ? decimals < -7 : decimals > 6 && abs(exponent) > 3) {
		text_add_bytes(text, bytes_of(digits, 1));
		text_add(text, digits[1] != '\0' ? "." : "");
		text_add(text, digits + 1);
		text_add(text, exponent > 0 ? "e+" : "e");
		text_add_i64(text, exponent);
	} else if (decimals <= 0) {
		text_add(text, digits);
		add_zeros(text, -decimals);
	} else if (exponent < 0) {
		text_add(text, "0.");
		add_zeros(text, -exponent - 1);
		text_add(text, digits);
	} else {
		text_add_bytes(text, bytes_of(digits, (size_t)exponent + 1));
		text_add(text, ".");
		text_add(text, digits + exponent + 1);
	}
}

const char *numbers_print(double value, char out[LUA_NUMBER_TEXT_MAX])
{
	struct text text;

	text_init(&text, out, LUA_NUMBER_TEXT_MAX);
	if (fabs(value) <= 0x1p62 && value == trunc(value)) {
		text_add_i64(&text, (int64_t)value);
		return out;
	}
	text_add(&text, signbit(value) ? "-" : "");
	if (isfinite(value))
		add_magnitude(&text, fabs(value));
	else
		text_add(&text, isnan(value) ? "nan" : "inf");
	assert(!text_full(&text));
	return out;
}

/* --- math.random. Redis uses the generator of POSIX lrand48(), so a seed gives the same numbers here. -------- */

static int draw(lua_State *lua)
{
	const int count = lua_gettop(lua);
	const lua_Number fraction = (lua_Number)(lrand48() % INT32_MAX) / INT32_MAX;

	if (count > 2)
		return luaL_error(lua, "wrong number of arguments");
	if (count == 0) {
		lua_pushnumber(lua, fraction);
		return 1;
	}
	const lua_Number low = count == 2 ? luaL_checkint(lua, 1) : 1, high = luaL_checkint(lua, count);
	luaL_argcheck(lua, low <= high, count, "interval is empty");
	lua_pushnumber(lua, low + floor(fraction * (high - low + 1)));
	return 1;
}

static int seed(lua_State *lua)
{
	srand48(luaL_checkint(lua, 1));
	return 0;
}

void numbers_open(lua_State *lua)
{
	static const luaL_Reg functions[] = { { "random", draw }, { "randomseed", seed }, { NULL, NULL } };

	luaL_register(lua, "math", functions);
	lua_pop(lua, 1);
}
