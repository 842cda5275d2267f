/* See wire/command_keys.h. */
#include "wire/command_keys.h"

#include <assert.h>

#include "wire/command_copy.h"

struct command_parts command_parts_of(const struct command *command)
{
	struct command_parts parts = { 0 };
	struct import_batch batch;

	switch (command_scope(command->kind)) {
	case COMMAND_ON_KEY:
		parts.single = command;
		break;
	case COMMAND_ON_PARTS:
		unpack_init(&parts.packed, command->value);
		break;
	case COMMAND_ON_ROWS:
		parts.row_kind = command_has_trait(command->kind, COMMAND_REMOVES) ? COMMAND_PURGE : COMMAND_ADOPT;
		if (command->kind != COMMAND_IMPORT)
			unpack_init(&parts.packed, command->value);
		else if (import_batch_decode(command->value, &batch))
			unpack_init(&parts.packed, batch.rows);
		break;
	case COMMAND_ON_NO_KEY:
	case COMMAND_ON_SELECTION:
		break;
	}
	return parts;
}

static bool next_row(struct command_parts *parts, struct txn_part *part)
{
	struct command_row row;

	if (!command_row_next(parts->row_kind, &parts->packed, &row))
		return false;
	*part = (struct txn_part){ .kind = parts->row_kind == COMMAND_PURGE || row.version == 0 ? TXN_DELETE : TXN_PUT,
		.version = row.version,
		.ends = true,
		.expires_us = row.expires_us,
		.key = row.key,
		.value = row.value,
		.large = row.large };
	return true;
}

bool command_parts_next(struct command_parts *parts, struct txn_part *part)
{
	const struct command *single = parts->single;

	if (single == NULL)
		return parts->row_kind != 0 ? next_row(parts, part) : txn_part_next(&parts->packed, part);
	*part = (struct txn_part){ .kind = command_has_trait(single->kind, COMMAND_REMOVES) ? TXN_DELETE : TXN_PUT,
		.key = single->key,
		.value = single->value };
	parts->single = NULL;
	return true;
}

void command_keys_begin(struct command_keys *keys, const struct command *command)
{
	assert(command_is_of_keys(command->kind));
	keys->marker = command->guard.claim.size > 0 ? command->guard.marker : bytes_of(NULL, 0);
	keys->parts = command_parts_of(command);
}

bool command_keys_next(struct command_keys *keys, struct bytes *key)
{
	struct txn_part part;

	if (keys->marker.size > 0) {
		*key = keys->marker;
		keys->marker.size = 0;
		return true;
	}
	while (command_parts_next(&keys->parts, &part)) {
		if (part.kind != TXN_EXPECT) {
			*key = part.key;
			return true;
		}
	}
	return false;
}
