/* See stored_value.h. */
#include "server/replica/rows/stored_value.h"

#include "wire/row.h"

enum status stored_value_decode(struct bytes row, struct stored_value *value)
{
	*value = (struct stored_value){ 0 };
	if (row.size < STORED_HEAD)
		return STATUS_CORRUPT;
	struct unpacker unpacker;
	unpack_init(&unpacker, row);
	value->version = unpack_u64(&unpacker);
	value->expires_us = unpack_row_expiry(&unpacker, &value->large);
	value->value = unpack_raw(&unpacker, row.size - STORED_HEAD);
	return STATUS_OK;
}
