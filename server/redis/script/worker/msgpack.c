/* The `cmsgpack` library of a script: MessagePack with the type mapping and the error texts of Redis, which has no bin
 * or ext types. All memory is Lua's, so the script's limit covers it. See sandbox.h. */
#include <float.h>
#include <math.h>

#include "server/redis/script/worker/sandbox.h"

enum {
	PACK_DEPTH_MAX = 16, /* Deeper tables are written as nil, which also ends cycles. */
	UNPACK_DEPTH_MAX = 4000,
	STACK_PER_LEVEL = 4,
};
/* First bytes. The wider forms of a type follow its narrowest one. */
enum {
	TAG_FIXMAP = 0x80,
	TAG_FIXARRAY = 0x90,
	TAG_FIXSTR = 0xa0,
	TAG_NIL = 0xc0,
	TAG_FALSE = 0xc2,
	TAG_TRUE = 0xc3,
	TAG_FLOAT32 = 0xca,
	TAG_FLOAT64 = 0xcb,
	TAG_UINT8 = 0xcc,
	TAG_INT8 = 0xd0,
	TAG_INT64 = 0xd3,
	TAG_STR8 = 0xd9,
	TAG_ARRAY16 = 0xdc,
	TAG_MAP16 = 0xde,
	TAG_NEGATIVE_FIXINT = 0xe0,
};

/* --- packing ------------------------------------------------------------------------------------------------- */

struct output {
	lua_State *lua;
	int slot; /* Stack index of the userdata that holds `data`. */
	uint8_t *data;
	size_t size, capacity;
};

static void put(struct output *out, const void *data, size_t size)
{
	if (size > out->capacity - out->size) {
		out->capacity = out->size + out->size / 2 + size + 256;
		uint8_t *larger = lua_newuserdata(out->lua, out->capacity);
		if (out->size > 0)
			memcpy(larger, out->data, out->size);
		out->data = larger;
		lua_replace(out->lua, out->slot);
	}
	memcpy(out->data + out->size, data, size);
	out->size += size;
}

/* Writes the tag, then the low `width` bytes of `bits` in big-endian order. */
static void put_tagged(struct output *out, uint64_t tag, uint64_t bits, unsigned width)
{
	uint8_t bytes[1 + sizeof(bits)] = { (uint8_t)tag };

	for (unsigned i = width; i > 0; i--, bits >>= 8)
		bytes[i] = (uint8_t)bits;
	put(out, bytes, 1 + width);
}

/* Uses the narrowest form that holds `magnitude`. `tag` is that of the form with `width` bytes. */
static void put_narrowest(struct output *out, unsigned tag, unsigned width, uint64_t magnitude, uint64_t bits)
{
	for (; width < sizeof(bits) && magnitude >> (8 * width) != 0; width *= 2)
		tag++;
	put_tagged(out, tag, bits, width);
}

static void put_number(struct output *out, double value)
{
	if (value >= -0x1p63 && value < 0x1p63 && value == trunc(value)) {
		const uint64_t bits = (uint64_t)(int64_t)value;
		if (value >= -32 && value <= INT8_MAX)
			put_tagged(out, bits, 0, 0);
		else
			put_narrowest(out, value < 0 ? TAG_INT8 : TAG_UINT8, 1, value < 0 ? ~bits << 1 : bits, bits);
	} else if (isinf(value) || (fabs(value) <= FLT_MAX && (double)(float)value == value)) {
		put_tagged(out, TAG_FLOAT32, (union float_bits){ .value = (float)value }.bits, sizeof(float));
	} else {
		put_tagged(out, TAG_FLOAT64, (union double_bits){ .value = value }.bits, sizeof(double));
	}
}

static void put_string(struct output *out)
{
	size_t size;
	const char *data = lua_tolstring(out->lua, -1, &size);

	if (size < 32)
		put_tagged(out, TAG_FIXSTR + size, 0, 0);
	else
		put_narrowest(out, TAG_STR8, 1, size, size);
	put(out, data, size);
}

/* Counts the entries of the table at the top. True if its keys are exactly 1 to *count. */
static bool is_sequence(lua_State *lua, size_t *count)
{
	lua_Number largest = 0;
	bool indexes = true;

	*count = 0;
	for (lua_pushnil(lua); lua_next(lua, -2); lua_pop(lua, 1)) {
		const lua_Number key = lua_type(lua, -2) == LUA_TNUMBER ? lua_tonumber(lua, -2) : 0;
		indexes &= key >= 1 && key == trunc(key);
		largest = fmax(largest, key);
		++*count;
	}
	return indexes && largest == (lua_Number)*count;
}

static void put_value(struct output *out, unsigned depth);

static void put_table(struct output *out, unsigned depth)
{
	lua_State *lua = out->lua;
	size_t count;
	const bool array = is_sequence(lua, &count);

	if (count < 16)
		put_tagged(out, (array ? TAG_FIXARRAY : TAG_FIXMAP) + count, 0, 0);
	else
		put_narrowest(out, array ? TAG_ARRAY16 : TAG_MAP16, 2, count, count);
	if (array) {
		for (size_t i = 1; i <= count; i++) {
			lua_rawgeti(lua, -1, (int)i);
			put_value(out, depth + 1);
		}
		return;
	}
	for (lua_pushnil(lua); lua_next(lua, -2);) {
		lua_pushvalue(lua, -2);
		put_value(out, depth + 1);
		put_value(out, depth + 1);
	}
}

/* Writes the value at the top and pops it. */
static void put_value(struct output *out, unsigned depth)
{
	const int type = lua_type(out->lua, -1);

	luaL_checkstack(out->lua, STACK_PER_LEVEL, "too many arguments for MessagePack pack");
	if (type == LUA_TNUMBER)
		put_number(out, lua_tonumber(out->lua, -1));
	else if (type == LUA_TSTRING)
		put_string(out);
	else if (type == LUA_TBOOLEAN)
		put_tagged(out, lua_toboolean(out->lua, -1) ? TAG_TRUE : TAG_FALSE, 0, 0);
	else if (type == LUA_TTABLE && depth < PACK_DEPTH_MAX)
		put_table(out, depth);
	else
		put_tagged(out, TAG_NIL, 0, 0);
	lua_pop(out->lua, 1);
}

static int pack_values(lua_State *lua)
{
	struct output out = { .lua = lua, .slot = lua_gettop(lua) + 1 };

	luaL_argcheck(lua, out.slot > 1, 0, "MessagePack pack needs input.");
	lua_pushnil(lua);
	for (int i = 1; i < out.slot; i++) {
		lua_pushvalue(lua, i);
		put_value(&out, 0);
	}
	lua_pushlstring(lua, (const char *)out.data, out.size);
	return 1;
}

/* --- unpacking ----------------------------------------------------------------------------------------------- */

struct input {
	lua_State *lua;
	const uint8_t *data;
	size_t size, at; /* at <= size */
};

static const uint8_t *take(struct input *in, uint64_t size)
{
	if (size > in->size - in->at)
		luaL_error(in->lua, "Missing bytes in input.");
	in->at += size;
	return in->data + in->at - size;
}

static uint64_t take_bits(struct input *in, unsigned width)
{
	const uint8_t *bytes = take(in, width);
	uint64_t bits = 0;

	for (unsigned i = 0; i < width; i++)
		bits = bits << 8 | bytes[i];
	return bits;
}

static void push_string(struct input *in, uint64_t size)
{
	lua_pushlstring(in->lua, (const char *)take(in, size), size);
}

/* As in Redis, a uint64 of 2^63 or more becomes negative. */
static void push_integer(struct input *in, unsigned width, bool is_signed)
{
	const uint64_t sign = is_signed ? UINT64_C(1) << (8 * width - 1) : 0;

	lua_pushnumber(in->lua, (lua_Number)(int64_t)((take_bits(in, width) ^ sign) - sign));
}

static void push_value(struct input *in, unsigned depth);

/* `count` is not trusted: the table grows only with the entries that the input holds. */
static void push_table(struct input *in, uint64_t count, bool is_map, unsigned depth)
{
	lua_newtable(in->lua);
	for (uint64_t i = 1; i <= count; i++) {
		if (is_map)
			push_value(in, depth + 1);
		else
			lua_pushnumber(in->lua, (lua_Number)i);
		push_value(in, depth + 1);
		lua_rawset(in->lua, -3);
	}
}

static void push_scalar(struct input *in, unsigned tag)
{
	if (tag == TAG_NIL)
		lua_pushnil(in->lua);
	else if (tag == TAG_FALSE || tag == TAG_TRUE)
		lua_pushboolean(in->lua, tag == TAG_TRUE);
	else if (tag == TAG_FLOAT32)
		lua_pushnumber(in->lua, (union float_bits){ .bits = (uint32_t)take_bits(in, sizeof(float)) }.value);
	else if (tag == TAG_FLOAT64)
		lua_pushnumber(in->lua, (union double_bits){ .bits = take_bits(in, sizeof(double)) }.value);
	else if (tag >= TAG_UINT8 && tag <= TAG_INT64)
		push_integer(in, 1U << (tag - TAG_UINT8) % 4, tag >= TAG_INT8);
	else
		luaL_error(in->lua, "Bad data format in input.");
}

static void push_value(struct input *in, unsigned depth)
{
	const unsigned tag = *take(in, 1);

	if (depth > UNPACK_DEPTH_MAX || !lua_checkstack(in->lua, STACK_PER_LEVEL))
		luaL_error(in->lua, "stack overflow (%s)",
			depth > 0 ? "the input is nested too deeply"
				  : "too many return values at once; use unpack_one or unpack_limit instead.");
	if (tag < TAG_FIXMAP || tag >= TAG_NEGATIVE_FIXINT)
		lua_pushinteger(in->lua, (int8_t)tag);
	else if (tag < TAG_FIXSTR)
		push_table(in, tag % 16, tag < TAG_FIXARRAY, depth);
	else if (tag < TAG_NIL)
		push_string(in, tag - TAG_FIXSTR);
	else if (tag >= TAG_ARRAY16)
		push_table(in, take_bits(in, 2U << tag % 2), tag >= TAG_MAP16, depth);
	else if (tag >= TAG_STR8)
		push_string(in, take_bits(in, 1U << (tag - TAG_STR8)));
	else
		push_scalar(in, tag);
}

/* Returns the next offset, or -1 at the end, and up to `limit` values. With 0 for both, returns only all values. */
static int unpack_from(lua_State *lua, int limit, int offset)
{
	struct input in = { .lua = lua };
	const bool all = limit == 0 && offset == 0;
	int count = 0;

	in.data = (const uint8_t *)luaL_checklstring(lua, 1, &in.size);
	if (offset < 0 || limit < 0)
		return luaL_error(lua, "Invalid request to unpack with offset of %d and limit of %d.", offset, limit);
	if ((size_t)offset > in.size)
		return luaL_error(lua, "Start offset %d greater than input length %d.", offset, (int)in.size);
	for (in.at = (size_t)offset; in.at < in.size && (all || count < limit); count++)
		push_value(&in, 0);
	if (all)
		return count;
	lua_pushinteger(lua, in.at < in.size ? (lua_Integer)in.at : -1);
	lua_insert(lua, -count - 1);
	return count + 1;
}

static int unpack_all(lua_State *lua)
{
	return unpack_from(lua, 0, 0);
}

static int unpack_one(lua_State *lua)
{
	return unpack_from(lua, 1, luaL_optint(lua, 2, 0));
}

static int unpack_limit(lua_State *lua)
{
	const int limit = luaL_checkint(lua, 2);

	return unpack_from(lua, limit, luaL_optint(lua, 3, 0));
}

void msgpack_open(lua_State *lua)
{
	static const luaL_Reg functions[] = { { "pack", pack_values }, { "unpack", unpack_all },
		{ "unpack_one", unpack_one }, { "unpack_limit", unpack_limit }, { NULL, NULL } };

	luaL_register(lua, "cmsgpack", functions);
	lua_pop(lua, 1);
}
