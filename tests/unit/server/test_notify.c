/* What the service manager hears of a server: on a socket of the test's own, the whole life of one that waits for its
 * cluster; a manager whose socket is full; and environments that are not meant for us. */
#include <setjmp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <signal.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#include "server/daemon/notify.h"
#include "tests/unit/server/shell.h"

static int manager = -1;
static char heard[4096];

/* A name that is in no file system, or the path. */
static void listen_at(const char *path)
{
	struct sockaddr_un at = { .sun_family = AF_UNIX };
	char name[108];
	if (path)
		snprintf(name, sizeof(name), "%s", path);
	else
		snprintf(name, sizeof(name), "@domicile-notify-%d", (int)getpid());
	size_t size = strlen(name);
	memcpy(at.sun_path, name, size);
	if (!path)
		at.sun_path[0] = '\0';
	manager = socket(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	assert_int_equal(
		bind(manager, (struct sockaddr *)&at, (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size)), 0);
	assert_int_equal(setenv("NOTIFY_SOCKET", name, 1), 0);
}

static void hang_up(void)
{
	close(manager);
	manager = -1;
	unsetenv("NOTIFY_SOCKET");
	unsetenv("WATCHDOG_USEC");
	unsetenv("WATCHDOG_PID");
}

/* All that has come and was not heard yet, a '|' behind each message. Gives the number of messages. */
static unsigned hear(void)
{
	size_t size = 0;
	unsigned count = 0;
	for (; size < sizeof(heard) - 1; count++) {
		ssize_t got = recv(manager, heard + size, sizeof(heard) - size - 1, 0);
		if (got < 0)
			break;
		size += (size_t)got;
		heard[size++] = '|';
	}
	heard[size] = '\0';
	return count;
}

static bool hears(const char *part)
{
	return hear() > 0 && strstr(heard, part) != NULL;
}

static void turn(struct event_base *base)
{
	event_base_loop(base, EVLOOP_NONBLOCK);
}

/* --- a server's life -------------------------------------------------------------------------------------- */

static int begin_told(void **state)
{
	listen_at(NULL);
	return set_up(state);
}

static int end_told(void **state)
{
	hang_up();
	return tear_down(state);
}

static void a_server_tells_its_life(void **state)
{
	struct timespec now;
	long long since_us = 0;
	(void)state;
	hear();
	assert_string_equal(
		heard, "STATUS=opening the data directory|READY=1\nSTATUS=waiting for `domctl cluster init`|");
	turn(server->base);
	assert_int_equal(hear(), 0); /* nothing new, and no watchdog */
	const struct tls_context *before = server->tls;
	raise(SIGHUP);
	UNTIL(server->tls != before);
	assert_true(hears("READY=1\nSTATUS=waiting"));
	assert_int_equal(sscanf(heard, "RELOADING=1\nMONOTONIC_USEC=%lld\nSTATUS=reloading", &since_us), 1);
	clock_gettime(CLOCK_MONOTONIC, &now);
	assert_in_range(
		(uint64_t)since_us, (uint64_t)(now.tv_sec - 10) * 1000000, (uint64_t)(now.tv_sec + 1) * 1000000);
	raise(SIGTERM);
	assert_int_equal(server_run(server), 0);
	assert_true(hears("STOPPING=1\nSTATUS=transferring"));
	assert_null(strstr(heard, "READY"));
}

/* --- the messenger alone ------------------------------------------------------------------------------------ */

/* More than its queue holds, and it does not read: the last word comes through all the same, once it does. */
static void a_busy_manager_is_told_later(void **state)
{
	struct event_base *base = event_base_new();
	struct notify *notify;
	char what[32];
	(void)state;
	listen_at(NULL);
	assert_int_equal(notify_new(base, &notify), STATUS_OK);
	for (unsigned i = 0; i < 2000; i++) {
		snprintf(what, sizeof(what), "%u", i);
		notify_say(notify, NOTIFY_STARTING, what);
	}
	notify_say(notify, NOTIFY_READY, "at last");
	while (hear() > 0)
		assert_null(strstr(heard, "READY"));
	event_base_loop(base, EVLOOP_ONCE);
	assert_true(hears("READY=1\nSTATUS=at last|"));
	notify_say(notify, NOTIFY_STOPPING, "over");
	notify_say(notify, NOTIFY_READY, "not any more");
	hear();
	assert_string_equal(heard, "STOPPING=1\nSTATUS=over|");
	notify_free(notify);
	event_base_free(base);
	hang_up();
}

static void the_loop_feeds_the_watchdog(void **state)
{
	struct event_base *base = event_base_new();
	struct notify *notify;
	char own[16];
	(void)state;
	listen_at(NULL);
	snprintf(own, sizeof(own), "%d", (int)getpid());
	setenv("WATCHDOG_PID", own, 1);
	setenv("WATCHDOG_USEC", "30000", 1);
	assert_int_equal(notify_new(base, &notify), STATUS_OK);
	notify_say(notify, NOTIFY_STARTING, "waiting for a key");
	event_base_loop(base, EVLOOP_ONCE);
	hear();
	assert_string_equal(heard, "STATUS=waiting for a key|"); /* A beat would start the watchdog. */
	notify_say(notify, NOTIFY_READY, "serving");
	hear();
	assert_string_equal(heard, "READY=1\nSTATUS=serving|WATCHDOG=1|");
	for (unsigned i = 0; i < 5; i++) {
		assert_int_equal(hear(), 0); /* a loop that stands still is silent */
		event_base_loop(base, EVLOOP_ONCE);
		hear();
		assert_string_equal(heard, "WATCHDOG=1|");
	}
	notify_say(notify, NOTIFY_STOPPING, "flushing");
	event_base_loop(base, EVLOOP_ONCE);
	hear();
	assert_string_equal(heard, "STOPPING=1\nSTATUS=flushing|");
	notify_free(notify);
	/* Meant for another process: no beats, but the rest. */
	setenv("WATCHDOG_PID", "1", 1);
	assert_int_equal(notify_new(base, &notify), STATUS_OK);
	notify_say(notify, NOTIFY_READY, "serving");
	hear();
	assert_string_equal(heard, "READY=1\nSTATUS=serving|");
	notify_free(notify);
	event_base_free(base);
	hang_up();
}

static void a_path_is_an_address_and_other_things_are_none(void **state)
{
	static const char *const wrong[] = { "", "/", "relative", "vsock:2:1234" };
	struct event_base *base = event_base_new();
	struct notify *notify;
	char path[108], longer[200];
	(void)state;
	snprintf(path, sizeof(path), "/tmp/domicile-notify-%d", (int)getpid());
	listen_at(path);
	assert_int_equal(notify_new(base, &notify), STATUS_OK);
	notify_say(notify, NOTIFY_READY, "serving");
	assert_true(hears("READY=1"));
	notify_free(notify);
	unlink(path);
	for (unsigned i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
		setenv("NOTIFY_SOCKET", wrong[i], 1);
		assert_int_equal(notify_new(base, &notify), STATUS_OK);
		assert_null(notify);
	}
	memset(longer, '/', sizeof(longer) - 1);
	longer[sizeof(longer) - 1] = '\0';
	setenv("NOTIFY_SOCKET", longer, 1);
	assert_int_equal(notify_new(base, &notify), STATUS_OK);
	assert_null(notify);
	notify_say(notify, NOTIFY_READY, "to nobody");
	notify_free(notify);
	event_base_free(base);
	hang_up();
}

int main(void)
{
	const struct CMUnitTest life[] = { cmocka_unit_test(a_server_tells_its_life) };
	const struct CMUnitTest alone[] = {
		cmocka_unit_test(a_busy_manager_is_told_later),
		cmocka_unit_test(the_loop_feeds_the_watchdog),
		cmocka_unit_test(a_path_is_an_address_and_other_things_are_none),
	};
	int failed = cmocka_run_group_tests_name("server", life, begin_told, end_told);
	return failed + cmocka_run_group_tests_name("notify", alone, NULL, NULL);
}
