/* Names a member of a struct by offset and size, so that a table's row can say where its value is stored. Pure. */
#ifndef DOMICILE_BASE_STRUCT_MEMBER_H
#define DOMICILE_BASE_STRUCT_MEMBER_H

#include <assert.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

struct struct_member {
	size_t offset, size;
};
#define STRUCT_MEMBER(type, name)                                                                                      \
	{                                                                                                              \
		offsetof(type, name), sizeof(((type *)NULL)->name)                                                     \
	}

/* The result is const if the record is. */
static inline void *struct_member_address(struct struct_member member, const void *record)
{
	return (uint8_t *)record + member.offset;
}

/* Loads and stores are for unsigned integers, enums and bool. */
union struct_member_value {
	uint8_t u8;
	uint16_t u16;
	uint32_t u32;
	uint64_t u64;
};

static inline uint64_t struct_member_load(struct struct_member member, const void *record)
{
	union struct_member_value value = { .u64 = 0 };

	assert(member.size <= sizeof(value));
	memcpy(&value, struct_member_address(member, record), member.size);
	switch (member.size) {
	case sizeof(value.u8):
		return value.u8;
	case sizeof(value.u16):
		return value.u16;
	case sizeof(value.u32):
		return value.u32;
	default:
		return value.u64;
	}
}

/* The number must fit. */
static inline void struct_member_store(struct struct_member member, void *record, uint64_t number)
{
	union struct_member_value value = { .u64 = number };

	assert(member.size <= sizeof(value));
	if (member.size == sizeof(value.u8))
		value.u8 = (uint8_t)number;
	else if (member.size == sizeof(value.u16))
		value.u16 = (uint16_t)number;
	else if (member.size == sizeof(value.u32))
		value.u32 = (uint32_t)number;
	memcpy(struct_member_address(member, record), &value, member.size);
	assert(struct_member_load(member, record) == number);
}

#endif
