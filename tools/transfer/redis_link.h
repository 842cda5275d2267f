/* A blocking, pipelined connection to a Redis server. hiredis connects, and encodes and parses the protocol. The bytes
 * go through OpenSSL's BIOs, because hiredis 0.14 has no TLS. After a failure, all calls do nothing. */
#ifndef DOMICILE_TOOLS_TRANSFER_REDIS_LINK_H
#define DOMICILE_TOOLS_TRANSFER_REDIS_LINK_H

#include <hiredis/hiredis.h>
#include <openssl/bio.h>

#include "base/bytes.h"
#include "tools/transfer/redis_url.h"

enum { REDIS_LINK_WORDS_MAX = 6 };

struct redis_link_options {
	const struct redis_url *url;
	const char *ca_file, *cert_file; /* For TLS; may be NULL. */
	uint32_t timeout_ms;
};

struct redis_link {
	redisContext *context;
	BIO *output;	 /* Buffers commands in front of `transport`, and owns it. */
	BIO *transport;	 /* The socket, or TLS over it. */
	char error[400]; /* The first failure; otherwise empty. */
	const char *fix; /* What to do about it. */
};

void redis_link_open(struct redis_link *link, const struct redis_link_options *options);
void redis_link_send(struct redis_link *link, const struct bytes words[], size_t count);
/* The next reply, for freeReplyObject(); NULL after a failure. */
redisReply *redis_link_receive(struct redis_link *link);
void redis_link_fail(struct redis_link *link, const char *fix, const char *format, ...)
	__attribute__((format(printf, 3, 4)));
void redis_link_close(struct redis_link *link);

static inline bool redis_link_failed(const struct redis_link *link)
{
	return link->error[0] != '\0';
}

#endif
