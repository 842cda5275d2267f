/* server/notify.c: see server/notify.h. */
#include "server/daemon/notify.h"

#include <assert.h>
#include <event2/event.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "base/units.h"

enum { STATE_TEXT_MAX = 256, AGAIN_MS = 200, BEATS = 3 /* in one WATCHDOG_USEC: two may come late */ };

struct notify {
	int fd;
	struct sockaddr_un manager;
	socklen_t manager_size;
	uint64_t watchdog_us; /* 0: there is none */
	struct event *timer;  /* the next beat, or the next attempt */
	char state[STATE_TEXT_MAX];
	bool told;     /* the manager has state */
	bool ready;    /* READY=1 has been sent. */
	bool stopping; /* said last: what comes after it is of no interest */
};

/* A path, or with '@' a name that is in no file system. */
static bool address_take(struct notify *notify, const char *text)
{
	size_t size = strlen(text);
	if ((text[0] != '/' && text[0] != '@') || size < 2 || size >= sizeof(notify->manager.sun_path))
		return false;
	notify->manager.sun_family = AF_UNIX;
	memcpy(notify->manager.sun_path, text, size);
	if (text[0] == '@')
		notify->manager.sun_path[0] = '\0';
	notify->manager_size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size);
	return true;
}

/* 0: none is wanted, or of another process. */
static uint64_t watchdog_wanted(void)
{
	const char *period = getenv("WATCHDOG_USEC"), *process = getenv("WATCHDOG_PID");
	uint64_t us, pid;
	if (!period || !parse_u64(period, &us))
		return 0;
	if (process && (!parse_u64(process, &pid) || pid != (uint64_t)getpid()))
		return 0;
	return us;
}

static bool send_text(const struct notify *notify, const char *text)
{
	return sendto(notify->fd, text, strlen(text), MSG_DONTWAIT | MSG_NOSIGNAL,
		       (const struct sockaddr *)&notify->manager, notify->manager_size) >= 0;
}

/* Sends what the manager does not have yet, or else a beat, and sees to the next one. */
static void beat(struct notify *notify)
{
	if (!notify->told)
		notify->told = send_text(notify, notify->state);
	notify->ready |= notify->told && strncmp(notify->state, "READY=1", 7) == 0;
	/* Any beat starts systemd's watchdog. Starting and stopping block the loop, for a key or for the disk. */
	uint64_t delay_us = notify->ready && !notify->stopping ? notify->watchdog_us / BEATS : 0;
	if (delay_us > 0)
		send_text(notify, "WATCHDOG=1");
	if (!notify->told && (delay_us == 0 || delay_us > AGAIN_MS * 1000))
		delay_us = AGAIN_MS * 1000;
	struct timeval delay = { (time_t)(delay_us / 1000000), (suseconds_t)(delay_us % 1000000) };
	if (delay_us > 0)
		event_add(notify->timer, &delay);
}

static void on_timer(evutil_socket_t fd, short what, void *arg)
{
	(void)fd;
	(void)what;
	beat(arg);
}

enum status notify_new(struct event_base *base, struct notify **out)
{
	const char *address = getenv("NOTIFY_SOCKET");
	*out = NULL;
	if (!address || !address[0])
		return STATUS_OK;
	struct notify *notify = calloc(1, sizeof(*notify));
	if (!notify)
		return STATUS_NO_MEMORY;
	notify->told = true;
	notify->watchdog_us = watchdog_wanted();
	notify->fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	notify->timer = event_new(base, -1, 0, on_timer, notify);
	if (notify->fd < 0 || !notify->timer) {
		notify_free(notify);
		return STATUS_NO_MEMORY;
	}
	if (!address_take(notify, address)) {
		log_warn("service manager notifications are disabled: NOTIFY_SOCKET must be an absolute path or @NAME");
		notify_free(notify);
		return STATUS_OK;
	}
	*out = notify;
	return STATUS_OK;
}

void notify_say(struct notify *notify, enum notify_phase phase, const char *what)
{
	char state[STATE_TEXT_MAX], since[64] = "";
	struct timespec now;
	if (!notify || notify->stopping)
		return;
	assert(strchr(what, '\n') == NULL);
	if (phase == NOTIFY_RELOADING && clock_gettime(CLOCK_MONOTONIC, &now) == 0)
		snprintf(since, sizeof(since), "MONOTONIC_USEC=%lld\n",
			(long long)now.tv_sec * 1000000 + now.tv_nsec / 1000);
	snprintf(state, sizeof(state), "%s%sSTATUS=%s",
		phase == NOTIFY_READY	    ? "READY=1\n"
		: phase == NOTIFY_RELOADING ? "RELOADING=1\n"
		: phase == NOTIFY_STOPPING  ? "STOPPING=1\n"
					    : "",
		since, what);
	if (strcmp(state, notify->state) == 0)
		return;
	memcpy(notify->state, state, sizeof(state));
	notify->told = false;
	notify->stopping = phase == NOTIFY_STOPPING;
	beat(notify);
}

void notify_free(struct notify *notify)
{
	if (!notify)
		return;
	if (notify->timer)
		event_free(notify->timer);
	if (notify->fd >= 0)
		close(notify->fd);
	free(notify);
}
