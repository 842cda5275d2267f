/* The interface to outer keys, which live outside the node: in a file, Vault, a PKCS #11 token or behind a command. An
 * outer key has a name, the text of its setting, which never contains a secret. The simulator supplies a model.
 *
 * Both calls block, for a bounded time, and may run on several threads at once. They return:
 *   DENIED          the service answered, and refuses: access is revoked, or the key is disabled, missing or wrong;
 *   CANNOT_CONNECT  there was no answer, or one that says nothing about the key. */
#ifndef DOMICILE_STORAGE_ENCRYPTION_KEY_SERVICE_H
#define DOMICILE_STORAGE_ENCRYPTION_KEY_SERVICE_H

#include "base/buffer.h"
#include "storage/encryption/cipher.h"

enum { OUTER_KEY_NAME_MAX = 512 /* With the NUL. */, WRAPPED_SECRET_MAX = 2048 };

struct wrapped_secret {
	uint32_t size;
	uint8_t bytes[WRAPPED_SECRET_MAX];
};
struct key_error {
	char text[256]; /* For an operator. Never contains a secret. */
};

struct key_service {
	void *arg;
	/* Encrypts with the newest version of the outer key. */
	enum status (*wrap)(void *arg, const char *name, const struct cipher_secret *secret,
		struct wrapped_secret *wrapped, struct key_error *error);
	/* Asks the service every time, so that it also tests whether access is still granted. */
	enum status (*unwrap)(void *arg, const char *name, const struct wrapped_secret *wrapped,
		struct cipher_secret *secret, struct key_error *error);
};

#endif
