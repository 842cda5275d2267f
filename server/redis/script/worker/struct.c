/* The `struct` library of a script, with the format letters and the error texts of Redis. All memory is Lua's, so the
 * script's limit covers it. See sandbox.h. */
#include <ctype.h>

#include "server/redis/script/worker/sandbox.h"

enum { INTEGER_SIZE_MAX = 32, DEFAULT_ALIGNMENT = 8 };

/* --- formats ------------------------------------------------------------------------------------------------- */

struct format {
	lua_State *lua;
	const char *rest;
	bool big_endian;
	size_t alignment; /* The largest that any field gets; a power of two. */
};
enum field_kind { FIELD_SIGNED, FIELD_UNSIGNED, FIELD_FLOAT, FIELD_CHARS, FIELD_STRING, FIELD_PADDING };
struct field {
	enum field_kind kind;
	size_t size;	/* Bytes; 0 for `s` and `c0`. */
	size_t padding; /* Bytes before it, for alignment. */
};

static struct format format_argument(lua_State *lua)
{
	return (struct format){ lua, luaL_checkstring(lua, 1), __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__, 1 };
}

static size_t read_count(struct format *format, size_t fallback)
{
	size_t count = 0;

	if (!isdigit((unsigned char)*format->rest))
		return fallback;
	while (isdigit((unsigned char)*format->rest)) {
		count = count * 10 + (size_t)(*format->rest++ - '0');
		if (count > INT_MAX)
			luaL_error(format->lua, "integral size overflow");
	}
	return count;
}

static void read_settings(struct format *format)
{
	while (*format->rest != '\0' && strchr(" <>!", *format->rest)) {
		const char letter = *format->rest++;
		if (letter == '<' || letter == '>')
			format->big_endian = letter == '>';
		else if (letter == '!')
			format->alignment = read_count(format, DEFAULT_ALIGNMENT);
		if (__builtin_popcountll(format->alignment) != 1)
			luaL_error(format->lua, "alignment %d is not a power of 2", (int)format->alignment);
	}
}

/* Reads the next field, which follows `offset` bytes of data. False at the end of the format. */
static bool next_field(struct format *format, size_t offset, struct field *field)
{
	static const struct field letters[UCHAR_MAX + 1] = { ['b'] = { FIELD_SIGNED, 1, 0 },
		['B'] = { FIELD_UNSIGNED, 1, 0 },
		['h'] = { FIELD_SIGNED, 2, 0 },
		['H'] = { FIELD_UNSIGNED, 2, 0 },
		['i'] = { FIELD_SIGNED, 4, 0 },
		['I'] = { FIELD_UNSIGNED, 4, 0 },
		['l'] = { FIELD_SIGNED, 8, 0 },
		['L'] = { FIELD_UNSIGNED, 8, 0 },
		['T'] = { FIELD_UNSIGNED, 8, 0 },
		['f'] = { FIELD_FLOAT, 4, 0 },
		['d'] = { FIELD_FLOAT, 8, 0 },
		['c'] = { FIELD_CHARS, 1, 0 },
		['s'] = { FIELD_STRING, 0, 0 },
		['x'] = { FIELD_PADDING, 1, 0 } };

	read_settings(format);
	if (*format->rest == '\0')
		return false;
	const char letter = *format->rest++;
	*field = letters[(unsigned char)letter];
	if (field->size == 0 && letter != 's')
		luaL_argerror(format->lua, 1, lua_pushfstring(format->lua, "invalid format option '%c'", letter));
	if (strchr("ciI", letter))
		field->size = read_count(format, field->size);
	if (field->kind == FIELD_CHARS || field->size == 0)
		return true;
	if (field->size > INTEGER_SIZE_MAX)
		luaL_error(
			format->lua, "integral size %d is larger than limit of %d", (int)field->size, INTEGER_SIZE_MAX);
	const size_t unit = field->size < format->alignment ? field->size : format->alignment, mask = unit - 1;
	field->padding = (unit - (offset & mask)) & mask;
	return true;
}

/* Which byte of a number is at position `i` of its field; 0 is the least significant. */
static size_t significance(const struct format *format, const struct field *field, size_t i)
{
	return format->big_endian ? field->size - 1 - i : i;
}

static int measure(lua_State *lua)
{
	struct format format = format_argument(lua);
	struct field field;
	size_t size = 0;

	for (; next_field(&format, size, &field); size += field.padding + field.size) {
		luaL_argcheck(lua, field.kind != FIELD_STRING, 1, "option 's' has no fixed size");
		luaL_argcheck(lua, field.kind != FIELD_CHARS || field.size > 0, 1, "option 'c0' has no fixed size");
	}
	lua_pushnumber(lua, (lua_Number)size);
	return 1;
}

/* --- packing ------------------------------------------------------------------------------------------------- */

/* A number that no 64-bit integer holds gives what Redis writes on x86-64. */
static uint64_t bits_of(const struct field *field, double value)
{
	if (field->kind == FIELD_FLOAT && field->size == sizeof(float))
		return (union float_bits){ .value = (float)value }.bits;
	if (field->kind == FIELD_FLOAT)
		return (union double_bits){ .value = value }.bits;
	if (value >= 0)
		return value < 0x1p64 ? (uint64_t)value : 0;
	return (uint64_t)(value >= -0x1p63 ? (int64_t)value : INT64_MIN);
}

static void add_number(luaL_Buffer *out, const struct format *format, const struct field *field, uint64_t bits)
{
	for (size_t i = 0; i < field->size; i++) {
		const size_t byte = significance(format, field, i);
		luaL_addchar(out, byte < sizeof(bits) ? bits >> (8 * byte) : 0);
	}
}

/* Returns the number of bytes written. */
static size_t add_string(lua_State *lua, luaL_Buffer *out, const struct field *field, int argument)
{
	size_t size;
	const char *data = luaL_checklstring(lua, argument, &size);

	luaL_argcheck(lua, size >= field->size, argument + 1, "string too short"); /* Redis names the next argument. */
	size = field->size > 0 ? field->size : size + (field->kind == FIELD_STRING); /* Lua strings end with a NUL. */
	luaL_addlstring(out, data, size);
	return size;
}

static int pack_fields(lua_State *lua)
{
	struct format format = format_argument(lua);
	struct field field;
	luaL_Buffer out;
	int argument = 2;

	lua_pushnil(lua); /* A missing argument finds this, not a piece of the buffer. */
	luaL_buffinit(lua, &out);
	for (size_t size = 0; next_field(&format, size, &field); size += field.padding + field.size) {
		for (size_t i = 0; i < field.padding + (field.kind == FIELD_PADDING); i++)
			luaL_addchar(&out, '\0');
		if (field.kind == FIELD_CHARS || field.kind == FIELD_STRING)
			field.size = add_string(lua, &out, &field, argument++);
		else if (field.kind != FIELD_PADDING)
			add_number(&out, &format, &field, bits_of(&field, luaL_checknumber(lua, argument++)));
	}
	luaL_pushresult(&out);
	return 1;
}

/* --- unpacking ----------------------------------------------------------------------------------------------- */

static double number_at(const struct format *format, const struct field *field, const char *data)
{
	uint64_t bits = 0;

	for (size_t i = 0; i < field->size; i++) {
		const size_t byte = significance(format, field, i);
		bits |= byte < sizeof(bits) ? (uint64_t)(uint8_t)data[i] << (8 * byte) : 0;
	}
	if (field->kind == FIELD_FLOAT && field->size == sizeof(float))
		return (union float_bits){ .bits = (uint32_t)bits }.value;
	if (field->kind == FIELD_FLOAT)
		return (union double_bits){ .bits = bits }.value;
	if (field->kind == FIELD_UNSIGNED)
		return (double)bits;
	const uint64_t sign = field->size > 0 && field->size < sizeof(bits) ? UINT64_C(1) << (8 * field->size - 1) : 0;
	return (double)(int64_t)((bits ^ sign) - sign);
}

/* `c0` takes its size from the previous result, and replaces it. Results begin above stack index `base`. */
static size_t pop_size(lua_State *lua, int base, size_t available)
{
	if (lua_gettop(lua) == base || !lua_isnumber(lua, -1))
		luaL_error(lua, "format 'c0' needs a previous size");
	const lua_Number size = lua_tonumber(lua, -1);
	luaL_argcheck(lua, size > -1 && size < (lua_Number)available + 1, 2, "data string too short");
	lua_pop(lua, 1);
	return (size_t)size;
}

/* `data` holds at least field->size bytes. Returns the number of bytes read. */
static size_t push_field(const struct format *format, const struct field *field, struct bytes data, int base)
{
	lua_State *lua = format->lua;
	size_t size = field->size;

	if (field->kind == FIELD_STRING) {
		size = strnlen(data.data, data.size);
		if (size == data.size)
			luaL_error(lua, "unfinished string in data");
		lua_pushlstring(lua, data.data, size++);
	} else if (field->kind == FIELD_CHARS) {
		size = size > 0 ? size : pop_size(lua, base, data.size);
		lua_pushlstring(lua, data.data, size);
	} else if (field->kind != FIELD_PADDING) {
		lua_pushnumber(lua, number_at(format, field, data.data));
	}
	return size;
}

/* Returns the fields, then the position of the first byte that was not read. */
static int unpack_fields(lua_State *lua)
{
	struct format format = format_argument(lua);
	struct field field;
	size_t size;
	const char *data = luaL_checklstring(lua, 2, &size);
	size_t at = (size_t)luaL_optinteger(lua, 3, 1);
	const int base = lua_gettop(lua);

	luaL_argcheck(lua, at != 0, 3, "offset must be 1 or greater");
	for (at--; next_field(&format, at, &field);) {
		luaL_argcheck(lua, at <= size && field.padding + field.size <= size - at, 2, "data string too short");
		luaL_checkstack(lua, 2, "too many results");
		at += field.padding;
		at += push_field(&format, &field, bytes_of(data + at, size - at), base);
	}
	lua_pushinteger(lua, (lua_Integer)(at + 1));
	return lua_gettop(lua) - base;
}

void struct_open(lua_State *lua)
{
	static const luaL_Reg functions[] = { { "pack", pack_fields }, { "unpack", unpack_fields }, { "size", measure },
		{ NULL, NULL } };

	luaL_register(lua, "struct", functions);
	lua_pop(lua, 1);
}
