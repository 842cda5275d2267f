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

enum { SECRET_LINE_MAX = PASSWORD_LENGTH_MAX + 3 /* With CR, LF and a byte that shows excess. */ };

struct secret_text {
	char line[SECRET_LINE_MAX];
	size_t size; /* Without the line break. */
};

/* Reads and validates a secret, which the caller wipes. `token` is as below. These return an exit code. */
int secret_read(const struct invocation *invocation, const char *path, const char *token, struct secret_text *secret);
int secret_hash(const struct invocation *invocation, const struct secret_text *text, struct new_secret *secret);

/* Reads --secret-file if it is given, and generates a secret otherwise. `token` is the token's name, or
 * NULL for a Redis user. Returns an exit code. */
int secret_obtain(const struct invocation *invocation, const char *token, struct new_secret *secret);

#endif
