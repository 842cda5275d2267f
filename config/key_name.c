/* See config/key_name.h. */
#define _GNU_SOURCE
#include "config/key_name.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "base/text.h"
#include "base/units.h"

#define ALPHANUMERIC "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define VAULT_FORM   "write vault:https://HOST:8200/MOUNT/KEY"

enum { KEY_SIZE = 32, PORT_MAX = 65535, TOKEN_PREFIX_MAX = 3, TOKEN_BODY_MIN = 24 };

/* Moves *text past the prefix, if it has it in any letter case. */
static bool skip(char **text, const char *prefix)
{
	if (strncasecmp(*text, prefix, strlen(prefix)) != 0)
		return false;
	*text += strlen(prefix);
	return true;
}

static void copy(char out[KEY_NAME_MAX], const char *text)
{
	snprintf(out, KEY_NAME_MAX, "%s", text);
}

static const char *check_file(const char *path)
{
	uint8_t key[KEY_SIZE];
	size_t size = 0;

	if ((hex_decode(key, sizeof(key), bytes_text(path), &size) ||
		    base64_decode(key, sizeof(key), bytes_text(path), &size)) &&
		size == sizeof(key))
		return "this looks like the key itself; put it in a file and write file:PATH";
	return NULL;
}

bool vault_path_valid(const char *path)
{
	for (;; path++) {
		const size_t size = strspn(path, ALPHANUMERIC "._-");

		if (size == strspn(path, ".")) /* Empty, or a step that a URL resolves. */
			return false;
		path += size;
		if (path[0] != '/')
			return path[0] == '\0';
	}
}

bool vault_looks_like_token(const char *path)
{
	const char *dot = strchr(path, '.'); /* After a prefix such as "hvs" or "s". */

	return dot && dot - path <= TOKEN_PREFIX_MAX && !strchr(path, '/') && strlen(dot + 1) >= TOKEN_BODY_MIN;
}

/* Cuts the port off `host`. */
static const char *check_host(char *host, bool tls)
{
	char *colon = strrchr(host, ':');
	struct in6_addr v6;
	struct in_addr v4;
	uint64_t port;
	bool loopback;

	if (colon && !strchr(colon, ']')) {
		*colon = '\0';
		if (!parse_u64(colon + 1, &port) || port == 0 || port > PORT_MAX)
			return "the port is not a number from 1 to 65535; " VAULT_FORM;
	}
	const size_t size = strlen(host);

	if (host[0] == '[' && host[size - 1] == ']') {
		host[size - 1] = '\0';
		if (inet_pton(AF_INET6, host + 1, &v6) != 1)
			return "the IPv6 address is invalid; " VAULT_FORM;
		loopback = memcmp(&v6, &in6addr_loopback, sizeof(v6)) == 0;
	} else if (size == 0 || strspn(host, ALPHANUMERIC "._-") != size) {
		return "the host is missing or invalid; " VAULT_FORM;
	} else {
		loopback =
			strcasecmp(host, "localhost") == 0 ||
			(inet_pton(AF_INET, host, &v4) == 1 && ntohl(v4.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET);
	}
	return tls || loopback ? NULL : "http:// would send keys in plain text; use https://, except on loopback";
}

static const char *parse_vault_query(char *query, struct vault_key_name *vault)
{
	for (char *item; (item = strsep(&query, "&")) != NULL;) {
		char *out = skip(&item, "token-file=")	? vault->token_file
			    : skip(&item, "ca-file=")	? vault->ca_file
			    : skip(&item, "namespace=") ? vault->namespace
							: NULL;

		if (!out)
			return "unknown parameter; a Vault key takes token-file, ca-file and namespace";
		if (out[0] != '\0' || item[0] == '\0')
			return "a parameter is empty or repeated; give each once, with a value";
		copy(out, item);
	}
	if (vault_looks_like_token(vault->token_file))
		return "token-file looks like a token; put the token in a file and give its path";
	if (vault->namespace[0] != '\0' && !vault_path_valid(vault->namespace))
		return "the namespace is invalid; use letters, digits, '.', '_' and '-', with '/' between levels";
	return NULL;
}

/* Cuts `url` into pieces. */
static const char *parse_vault(char *url, struct vault_key_name *vault)
{
	char *query = url, *path = strsep(&query, "?");
	const bool tls = skip(&path, "https://");

	if (!tls && !skip(&path, "http://"))
		return "the URL must start with https://; " VAULT_FORM;
	if (strchr(path, '@'))
		return "the URL contains credentials; put the token in the file that encryption.vault_token_file names";
	char *host = strsep(&path, "/");

	copy(vault->origin, url);
	const char *problem = check_host(host, tls);

	if (problem)
		return problem;
	char *slash = path ? strrchr(path, '/') : NULL;

	if (!slash || !vault_path_valid(path))
		return "the path must be the transit engine's mount and the key's name; " VAULT_FORM;
	if (strncmp(path, "v1/", strlen("v1/")) == 0)
		return "the path must not start with /v1; " VAULT_FORM;
	*slash = '\0';
	copy(vault->mount, path);
	copy(vault->key, slash + 1);
	return query ? parse_vault_query(query, vault) : NULL;
}

static const char *check_pkcs11(const char *attributes)
{
	char dense[KEY_NAME_MAX];
	size_t size = 0;

	for (; *attributes != '\0'; attributes++) /* p11-kit ignores spaces. */
		if (*attributes != ' ')
			dense[size++] = *attributes;
	dense[size] = '\0';
	if (strcasestr(dense, "pin-value"))
		return "pin-value would put the PIN in logs and status; put it in a file and write pin-source=PATH";
	return NULL;
}

const char *key_name_parse(const char *text, struct key_name *name)
{
	char scratch[KEY_NAME_MAX], *rest = scratch;

	memset(name, 0, sizeof(*name));
	if (strlen(text) >= KEY_NAME_MAX)
		return "it is too long; use at most 511 bytes";
	for (const char *at = text; *at != '\0'; at++)
		if ((uint8_t)*at < ' ')
			return "it contains a line break or another control character; write it on one line";
	copy(scratch, text);
	if (skip(&rest, "file:"))
		name->kind = KEY_KIND_FILE;
	else if (skip(&rest, "vault:"))
		name->kind = KEY_KIND_VAULT;
	else if (skip(&rest, "pkcs11:"))
		name->kind = KEY_KIND_PKCS11;
	else if (skip(&rest, "exec:"))
		name->kind = KEY_KIND_EXEC;
	else
		return "it does not name a key; write file:PATH, vault:URL, a pkcs11: URI or exec:COMMAND";
	rest += strspn(rest, " ");
	if (rest[0] == '\0')
		return "nothing follows the colon; write file:PATH, vault:URL, a pkcs11: URI or exec:COMMAND";
	copy(name->target, rest);
	switch (name->kind) {
	case KEY_KIND_FILE:
		return check_file(rest);
	case KEY_KIND_VAULT:
		return parse_vault(rest, &name->vault);
	case KEY_KIND_PKCS11:
		return check_pkcs11(rest);
	case KEY_KIND_EXEC:
		break;
	}
	return NULL;
}
