/* The names of outer keys, as the `encryption` settings give them. A name is logged, shown and stored, so one that
 * contains a secret is refused, and no error quotes it. */
#ifndef DOMICILE_CONFIG_KEY_NAME_H
#define DOMICILE_CONFIG_KEY_NAME_H

#include "base/status.h"

enum { KEY_NAME_MAX = 512 /* With the NUL. */ };

/* The values are stored: each is the first byte of what a key of that kind has wrapped. */
enum key_kind { KEY_KIND_FILE = 1, KEY_KIND_VAULT = 2, KEY_KIND_PKCS11 = 3, KEY_KIND_EXEC = 4 };

struct vault_key_name {
	char origin[KEY_NAME_MAX]; /* "https://HOST:PORT" */
	char mount[KEY_NAME_MAX], key[KEY_NAME_MAX];
	/* From the query. "" if the node's setting applies. */
	char token_file[KEY_NAME_MAX], ca_file[KEY_NAME_MAX], namespace[KEY_NAME_MAX];
};

struct key_name {
	enum key_kind kind;
	char target[KEY_NAME_MAX]; /* What follows the colon: a path, a URL, PKCS #11 attributes or a command. */
	struct vault_key_name vault;
};

/* Returns NULL, or a constant text that says what is wrong and what to write. The attributes of a PKCS #11 URI are left
 * to p11-kit. */
const char *key_name_parse(const char *text, struct key_name *name) MUST;
bool vault_path_valid(const char *path); /* For a mount or a namespace. It needs no escaping in a URL or a header. */
bool vault_looks_like_token(const char *path); /* A token given in place of its file would be logged. */

#endif
