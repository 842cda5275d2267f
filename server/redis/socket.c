/* See server/redis/socket.h. */
#include "server/redis/socket.h"

#include <errno.h>
#include <event2/event.h>
#include <sys/socket.h>
#include <unistd.h>

#include "wire/tls.h"

enum { WIRE_READ_MAX = 16 << 10 }; /* Encrypted bytes per read. */

static bool receive_plain(const struct redis_socket *socket, struct reader *reader)
{
	size_t room;
	uint8_t *to = reader_room(reader, &room);
	const ssize_t got = to ? read(socket->fd, to, room) : 0;

	if (got > 0)
		reader_filled(reader, (size_t)got);
	return got > 0 || (got < 0 && (errno == EAGAIN || errno == EINTR));
}

/* Decrypts all that was read, because bytes left in the TLS layer would raise no event. */
static bool receive_encrypted(const struct redis_socket *socket, struct reader *reader)
{
	uint8_t wire[WIRE_READ_MAX];
	const char *why;
	const ssize_t got = read(socket->fd, wire, sizeof(wire));

	if (got < 0 && (errno == EAGAIN || errno == EINTR))
		return true;
	const bool fed = got > 0 && tls_feed(socket->tls, bytes_of(wire, (size_t)got), &why) == STATUS_OK;
	for (;;) {
		size_t room;
		uint8_t *to = reader_room(reader, &room);
		const size_t size = to ? tls_read(socket->tls, to, room) : 0;

		if (size == 0)
			return fed && to && tls_status(socket->tls, &why) == STATUS_OK;
		reader_filled(reader, size);
	}
}

bool socket_receive(const struct redis_socket *socket, struct reader *reader)
{
	return socket->tls ? receive_encrypted(socket, reader) : receive_plain(socket, reader);
}

/* Adds the number of bytes that the socket took to *sent. */
static bool send_bytes(const struct redis_socket *socket, struct bytes bytes, size_t *sent)
{
	for (size_t at = 0; at < bytes.size;) {
		const ssize_t took = send(socket->fd, (const uint8_t *)bytes.data + at, bytes.size - at, MSG_NOSIGNAL);

		if (took < 0 && errno == EINTR)
			continue;
		if (took < 0 && errno == EAGAIN)
			return event_add(socket->writable, NULL) == 0;
		if (took <= 0)
			return false;
		at += (size_t)took;
		*sent += (size_t)took;
	}
	return true;
}

/* Also sends handshake messages. */
static bool send_encrypted(const struct redis_socket *socket, const struct writer *output, size_t *sent)
{
	const char *why;

	for (;;) {
		size_t took = 0;

		*sent += tls_write(socket->tls, output_unsent(output, *sent));
		const struct bytes wire = tls_pending(socket->tls);
		if (wire.size == 0)
			return tls_status(socket->tls, &why) == STATUS_OK;
		if (!send_bytes(socket, wire, &took))
			return false;
		tls_consumed(socket->tls, took);
		if (took < wire.size)
			return true;
	}
}

static bool has_pending_records(const struct redis_socket *socket)
{
	return socket->tls && tls_pending(socket->tls).size > 0;
}

void output_trim(struct writer *output, size_t *sent)
{
	if (*sent < output->size && *sent <= output->size / 2)
		return;
	if (*sent < output->size)
		writer_skip(output, *sent);
	else if (output->capacity > OUTPUT_KEPT)
		writer_free(output);
	else
		writer_clear(output);
	*sent = 0;
}

bool socket_send(const struct redis_socket *socket, struct writer *output, size_t *sent)
{
	const bool alive = socket->tls ? send_encrypted(socket, output, sent)
				       : send_bytes(socket, output_unsent(output, *sent), sent);

	/* A buffer that TLS has taken whole is kept, and so counted, until the socket has taken the records. */
	if (*sent < output->size || !has_pending_records(socket))
		output_trim(output, sent);
	return alive;
}

bool socket_has_sent_all(const struct redis_socket *socket, const struct writer *output)
{
	return output->size == 0 && !has_pending_records(socket);
}

void socket_close(struct redis_socket *socket)
{
	if (socket->writable)
		event_free(socket->writable);
	if (socket->tls) {
		tls_shutdown(socket->tls); /* Best effort: a full socket gets no close_notify. */
		const struct bytes last = tls_pending(socket->tls);
		const ssize_t sent = last.size > 0 ? send(socket->fd, last.data, last.size, MSG_NOSIGNAL) : 0;
		(void)sent;
		tls_free(socket->tls);
	}
	close(socket->fd);
}
