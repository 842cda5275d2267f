/* A Redis client's socket, plain or TLS. One thread uses it: the main loop, or the reactor that serves the client. */
#ifndef DOMICILE_SERVER_REDIS_SOCKET_H
#define DOMICILE_SERVER_REDIS_SOCKET_H

#include "server/redis/resp/reader.h"
#include "server/redis/resp/writer.h"

struct event;
struct tls;

enum { OUTPUT_KEPT = 64 << 10 }; /* Bytes. An empty output buffer is freed if it is larger. */

struct redis_socket {
	int fd;
	struct tls *tls;	/* NULL: plain. */
	struct event *writable; /* Added whenever the socket does not take everything. */
};

/* Reads once. False: no more input will come. */
bool socket_receive(const struct redis_socket *socket, struct reader *reader) MUST;
/* Sends as much as possible of the output after its first `*sent` bytes, then trims it. False: the connection is lost.
 */
bool socket_send(const struct redis_socket *socket, struct writer *output, size_t *sent) MUST;
bool socket_has_sent_all(const struct redis_socket *socket, const struct writer *output);
/* Also frees `tls` and `writable`. */
void socket_close(struct redis_socket *socket);

static inline struct bytes output_unsent(const struct writer *output, size_t sent)
{
	return bytes_of((const uint8_t *)writer_bytes(output).data + sent, output->size - sent);
}

/* Drops the sent bytes once they are the larger part. */
void output_trim(struct writer *output, size_t *sent);

#endif
