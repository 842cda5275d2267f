/* Iterates over the keys of a command of any kind, so that callers need not know how each kind packs them. Pure.
 * Keys and values borrow from the command's body. */
#ifndef DOMICILE_WIRE_COMMAND_KEYS_H
#define DOMICILE_WIRE_COMMAND_KEYS_H

#include "wire/command.h"
#include "wire/txn.h"

/* Presents a command as the parts of a transaction. A single key is one TXN_PUT or TXN_DELETE, even if the command is
 * conditional. So is each row of a move, with its own version and expiry time. A SWEEP has no parts. */
struct command_parts {
	const struct command *single; /* A command on one key, until that has been returned. */
	struct unpacker packed;
	uint8_t row_kind; /* How command_row_next() reads `packed`; 0 if it holds parts. */
};

struct command_parts command_parts_of(const struct command *command);
bool command_parts_next(struct command_parts *parts, struct txn_part *part);

/* The keys that a command may change, including the marker of a claim. */
struct command_keys {
	struct bytes marker; /* Empty once returned. */
	struct command_parts parts;
};

/* The command must satisfy command_is_of_keys(), and outlive the iteration. */
void command_keys_begin(struct command_keys *keys, const struct command *command);
bool command_keys_next(struct command_keys *keys, struct bytes *key);

#endif
