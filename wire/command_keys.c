/* See wire/command_keys.h. */
#include "wire/command_keys.h"

#include <assert.h>

#include "wire/txn.h"

void command_keys_begin(struct command_keys *keys, const struct command *command)
{
	static const struct bytes none;

	assert(command_is_of_keys(command->kind));
	keys->marker = command->guard.claim.size > 0 ? command->guard.marker : none;
	keys->key = command->kind == COMMAND_TXN ? none : command->key;
	unpack_init(&keys->parts, command->kind == COMMAND_TXN ? command->value : none);
}

bool command_keys_next(struct command_keys *keys, struct bytes *key)
{
	struct bytes *single = keys->marker.size > 0 ? &keys->marker : &keys->key;
	struct txn_part part;

	if (single->size > 0) {
		*key = *single;
		single->size = 0;
		return true;
	}
	while (txn_part_next(&keys->parts, &part)) {
		if (part.kind != TXN_EXPECT) {
			*key = part.key;
			return true;
		}
	}
	return false;
}
