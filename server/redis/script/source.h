/* A script's text: its SHA-1 name and its optional `#!lua flags=...` first line. Pure. */
#ifndef DOMICILE_SERVER_REDIS_SCRIPT_SOURCE_H
#define DOMICILE_SERVER_REDIS_SCRIPT_SOURCE_H

#include "server/redis/script/protocol.h"

struct script_sha {
	char hex[SCRIPT_SHA_SIZE + 1]; /* Lower case, NUL-terminated. */
};

struct script_sha script_sha_of(struct bytes source);
/* False if `text` does not have the length of a SHA-1 name. */
bool script_sha_parse(struct bytes text, struct script_sha *sha) MUST;

struct script_header {
	size_t size; /* Bytes before the Lua code. The line's newline is left in the code, to keep line numbers. */
	bool no_writes;
};

/* False: an error reply is written. */
bool script_header_parse(struct bytes source, struct script_header *header, struct writer *error) MUST;

#endif
