/* The secret of a new Redis user or HTTP token: read from a file or standard input, or generated. It is never an
 * argument, which other users of the machine could see, and only its salted hash leaves domctl. */
#ifndef DOMICILE_TOOLS_ACCESS_SECRET_H
#define DOMICILE_TOOLS_ACCESS_SECRET_H

#include "base/password.h"
#include "tools/cli/command.h"

struct new_secret {
	struct password_hash hash;
	char generated[PASSWORD_LENGTH_MAX + 1]; /* Empty if the user supplied the secret. */
};

/* Reads --secret-file if it is given, and generates a secret otherwise. `token` is the token's name, or
 * NULL for a Redis user. Returns an exit code. */
int secret_obtain(const struct invocation *invocation, const char *token, struct new_secret *secret);

#endif
