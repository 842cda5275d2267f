/* See server/redis/read_ahead.h. */
#include "server/redis/read_ahead.h"

#include <event2/buffer.h>
#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "base/log.h"
#include "server/redis/redis_internal.h"

/* A connection stores no more than remains free, so it leaves at least half of the room to the others. */
bool read_ahead_is_allowed(const struct caller *caller)
{
	const struct redis *redis = caller->redis;

	return caller_is_held(caller) && caller->user != NULL && !caller->ended && !caller->ending &&
	       caller->reader.error == NULL &&
	       caller->ahead.counted + redis->read_ahead + redis->buffers < redis->memory_max / 2;
}

static bool store(struct read_ahead *ahead, const struct reader *piece)
{
	if (piece->size == 0)
		return true;
	if (ahead->input == NULL)
		ahead->input = evbuffer_new();
	return ahead->input != NULL && evbuffer_add(ahead->input, piece->data, piece->size) == 0;
}

bool read_ahead_receive(struct caller *caller)
{
	struct reader piece;

	reader_init(&piece);
	const bool open = socket_receive(&caller->socket, &piece);
	if (!store(&caller->ahead, &piece))
		caller->output.failed = true;
	reader_free(&piece);
	return open;
}

static void drop_input(struct read_ahead *ahead)
{
	if (ahead->input != NULL)
		evbuffer_free(ahead->input);
	ahead->input = NULL;
}

bool read_ahead_refill(struct caller *caller)
{
	struct evbuffer *input = caller->ahead.input;
	size_t room;

	if (input == NULL)
		return false;
	uint8_t *to = reader_room(&caller->reader, &room);
	const int size = to != NULL ? evbuffer_remove(input, to, room) : -1;
	if (size < 0) {
		caller->output.failed = true;
		return false;
	}
	reader_filled(&caller->reader, (size_t)size);
	if (evbuffer_get_length(input) == 0)
		drop_input(&caller->ahead);
	return true;
}

void read_ahead_count(struct caller *caller)
{
	struct read_ahead *ahead = &caller->ahead;
	const size_t size = caller->relay != NULL  ? relay_read_ahead(caller->relay)
			    : ahead->input != NULL ? evbuffer_get_length(ahead->input)
						   : 0;

	caller->redis->read_ahead += size - ahead->counted;
	ahead->counted = size;
}

void read_ahead_free(struct caller *caller)
{
	drop_input(&caller->ahead);
	caller->redis->read_ahead -= caller->ahead.counted;
	caller->ahead.counted = 0;
}

/* Whether the socket has both unread input and unsent output, and no byte has moved since the last tick. The kernel is
 * asked because a socket becomes writable only after megabytes, which a slow reader needs minutes for. */
static bool is_blocked(struct caller *caller)
{
	const uint64_t before = caller->ahead.transferred;
	struct tcp_info info = { 0 };
	socklen_t size = sizeof(info);
	int unread = 0;

	if (ioctl(caller->socket.fd, FIONREAD, &unread) != 0 || unread == 0 ||
		getsockopt(caller->socket.fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0)
		return false;
	caller->ahead.transferred = info.tcpi_bytes_acked + info.tcpi_bytes_received;
	return info.tcpi_notsent_bytes > 0 && caller->ahead.transferred == before;
}

void read_ahead_tick(struct redis *redis)
{
	LIST_EACH_SAFE(link, &redis->callers)
	{
		struct caller *caller = LIST_ENTRY(link, struct caller, of_redis);
		struct read_ahead *ahead = &caller->ahead;

		if (!caller_waits_for_client(caller)) {
			ahead->blocked_ticks = 0;
			continue;
		}
		redis_tick_soon(redis);
		ahead->blocked_ticks = is_blocked(caller) ? ahead->blocked_ticks + 1 : 0;
		if (read_ahead_is_allowed(caller)) {
			redis_dirty(caller);
		} else if (ahead->blocked_ticks >= DEADLOCK_TICKS) {
			log_error("closing a Redis connection that sends commands but reads no replies",
				LOG_S("from", caller->address), LOG_U("queued_bytes", ahead->counted),
				LOG_S("cure", "send shorter pipelines, or raise memory"));
			caller_free(caller);
		}
	}
}
