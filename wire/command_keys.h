/* Lists the keys that a write or an EXPIRE may change, including the marker of a claim. Pure. */
#ifndef DOMICILE_WIRE_COMMAND_KEYS_H
#define DOMICILE_WIRE_COMMAND_KEYS_H

#include "wire/command.h"

struct command_keys {
	struct bytes marker, key; /* Empty once returned. */
	struct unpacker parts;
};

/* The command must satisfy command_is_of_keys(). The keys borrow from its body. */
void command_keys_begin(struct command_keys *keys, const struct command *command);
bool command_keys_next(struct command_keys *keys, struct bytes *key);

#endif
