/* See base/resolve.h. One mutex guards the table of names and every request's `state`. No other lock is taken under it,
 * and it is not held during a lookup. A name is never forgotten while it has a lookup or a request. */
#include "base/resolve.h"

#include <assert.h>
#include <errno.h>
#include <netdb.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/list.h"
#include "base/time_units.h"

enum { HOST_SIZE = 256, ERROR_SIZE = 48, WAIT_SLICE_MS = 25 };

struct known_address {
	union socket_address address; /* With port 0. */
	uint64_t demoted;	      /* Value of table.demotions when it last failed; 0 if it never did. */
};

struct name {
	struct list link;	/* In table.names. */
	struct list queue_link; /* In table.queue while its lookup waits for a thread. */
	struct list requests;
	bool pending;		/* A lookup is queued or running. */
	uint64_t started_ns;	/* Of the latest lookup. */
	char error[ERROR_SIZE]; /* Why the last finished lookup failed; empty if it succeeded. */
	struct known_address known[RESOLVE_ADDRESSES_MAX]; /* The last good answer, least recently demoted first. */
	unsigned known_count;
	union socket_address hint; /* AF_UNSPEC if there is none. */
	char host[HOST_SIZE];
};

struct resolve {
	struct name *name; /* NULL for a numeric host. */
	struct list link;  /* In name->requests. */
	enum resolve_state state;
	int fd;
	uint16_t port;
	union socket_address numeric;
};

static struct {
	pthread_mutex_t lock;
	struct list names; /* Least recently used first. */
	struct list queue;
	unsigned name_count, threads;
	uint64_t demotions;
} table;

/* --- Addresses --- */

socklen_t socket_address_size(const union socket_address *address)
{
	return address->any.sa_family == AF_INET6 ? sizeof(address->v6) : sizeof(address->v4);
}

bool socket_address_equal(const union socket_address *a, const union socket_address *b)
{
	return memcmp(a, b, socket_address_size(a)) == 0;
}

void socket_address_format(const union socket_address *address, char text[SOCKET_ADDRESS_TEXT_SIZE])
{
	char host[SOCKET_ADDRESS_TEXT_SIZE - 8] = "", port[6] = "";

	getnameinfo(&address->any, socket_address_size(address), host, sizeof(host), port, sizeof(port),
		NI_NUMERICHOST | NI_NUMERICSERV);
	snprintf(text, SOCKET_ADDRESS_TEXT_SIZE, address->any.sa_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host, port);
}

static union socket_address with_port(union socket_address address, uint16_t port)
{
	if (address.any.sa_family == AF_INET6)
		address.v6.sin6_port = htons(port);
	else
		address.v4.sin_port = htons(port);
	return address;
}

static bool split(const char *address, char host_out[HOST_SIZE], uint16_t *port)
{
	const char *host = address, *colon = strrchr(address, ':');
	if (!colon)
		return false;
	size_t host_size = (size_t)(colon - address), port_size = strlen(colon + 1);
	if (address[0] == '[') {
		if (host_size < 3 || address[host_size - 1] != ']')
			return false;
		host++;
		host_size -= 2;
	} else if (memchr(address, ':', host_size)) {
		return false; /* an IPv6 address without brackets: which colon is it? */
	}
	if (host_size == 0 || host_size >= HOST_SIZE)
		return false;
	if (port_size == 0 || port_size > 5 || strspn(colon + 1, "0123456789") != port_size)
		return false;
	const unsigned long number = strtoul(colon + 1, NULL, 10);
	if (number > UINT16_MAX)
		return false;
	memcpy(host_out, host, host_size);
	host_out[host_size] = '\0';
	*port = (uint16_t)number;
	return true;
}

bool resolve_well_formed(const char *address)
{
	char host[HOST_SIZE];
	uint16_t port;

	return split(address, host, &port);
}

static const struct addrinfo *next_in_family(const struct addrinfo *at, int family, bool same)
{
	while (at && (at->ai_family == family) != same)
		at = at->ai_next;
	return at;
}

/* Returns getaddrinfo()'s result. The address families alternate (RFC 8305, section 4). */
static int look_up(const char *host, int flags, union socket_address *addresses, unsigned capacity, unsigned *count)
{
	const struct addrinfo hints = { .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV | flags };
	struct addrinfo *found;
	const int error = getaddrinfo(host, "0", &hints, &found);

	*count = 0;
	if (error != 0)
		return error;
	const struct addrinfo *next[2] = { found, next_in_family(found, found->ai_family, false) };

	for (unsigned side = 0; (next[0] || next[1]) && *count < capacity; side ^= 1) {
		if (!next[side])
			continue;
		assert(next[side]->ai_addrlen <= sizeof(*addresses));
		memset(&addresses[*count], 0, sizeof(*addresses));
		memcpy(&addresses[(*count)++], next[side]->ai_addr, next[side]->ai_addrlen);
		next[side] = next_in_family(next[side]->ai_next, found->ai_family, side == 0);
	}
	freeaddrinfo(found);
	return 0;
}

static bool parse_numeric(const char *host, union socket_address *address)
{
	unsigned count;

	return look_up(host, AI_NUMERICHOST, address, 1, &count) == 0;
}

/* --- The table of names --- */

/* A child of fork() has none of the lookup threads, and one of them may have been changing the table. */
static void reset_table(void)
{
	pthread_mutex_init(&table.lock, NULL);
	list_init(&table.names);
	list_init(&table.queue);
	table.name_count = table.threads = 0;
}

static void install_table(void)
{
	reset_table();
	pthread_atfork(NULL, NULL, reset_table);
}

static void lock_table(void)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;

	pthread_once(&once, install_table);
	pthread_mutex_lock(&table.lock);
}

static void unlock_table(void)
{
	pthread_mutex_unlock(&table.lock);
}

static struct name *name_find(const char *host)
{
	LIST_EACH_SAFE(link, &table.names)
	{
		struct name *name = LIST_ENTRY(link, struct name, link);

		if (strcmp(name->host, host) == 0)
			return name;
	}
	return NULL;
}

static void forget_idle_names(void)
{
	LIST_EACH_SAFE(link, &table.names)
	{
		struct name *name = LIST_ENTRY(link, struct name, link);

		if (table.name_count < RESOLVE_NAMES_MAX)
			return;
		if (name->pending || !list_empty(&name->requests))
			continue;
		list_remove(&name->link);
		table.name_count--;
		free(name);
	}
}

/* Finds or adds the name, and marks it as the most recently used. NULL: out of memory. */
static struct name *name_use(const char *host)
{
	struct name *name = name_find(host);

	if (!name) {
		forget_idle_names();
		name = calloc(1, sizeof(*name));
		if (!name)
			return NULL;
		list_init(&name->link);
		list_init(&name->queue_link);
		list_init(&name->requests);
		snprintf(name->host, sizeof(name->host), "%s", host);
		table.name_count++;
	}
	list_remove(&name->link);
	list_push_back(&table.names, &name->link);
	return name;
}

static struct known_address *known_find(struct name *name, const union socket_address *address)
{
	for (unsigned i = 0; i < name->known_count; i++)
		if (socket_address_equal(&name->known[i].address, address))
			return &name->known[i];
	return NULL;
}

/* Stable, so that addresses that never failed keep the resolver's order. */
static void known_sort(struct name *name)
{
	for (unsigned i = 1; i < name->known_count; i++) {
		const struct known_address moving = name->known[i];
		unsigned at = i;

		for (; at > 0 && name->known[at - 1].demoted > moving.demoted; at--)
			name->known[at] = name->known[at - 1];
		name->known[at] = moving;
	}
}

static void known_replace(struct name *name, const union socket_address *addresses, unsigned count)
{
	struct known_address fresh[RESOLVE_ADDRESSES_MAX];

	for (unsigned i = 0; i < count; i++) {
		const struct known_address *before = known_find(name, &addresses[i]);

		fresh[i] = (struct known_address){ .address = addresses[i], .demoted = before ? before->demoted : 0 };
	}
	memcpy(name->known, fresh, count * sizeof(*fresh));
	name->known_count = count;
	known_sort(name);
}

/* Gives the waiting requests their new state, and wakes them. */
static void notify(struct name *name, enum resolve_state state)
{
	LIST_EACH_SAFE(link, &name->requests)
	{
		struct resolve *resolve = LIST_ENTRY(link, struct resolve, link);

		if (resolve->state != RESOLVE_PENDING)
			continue;
		resolve->state = state;
		eventfd_write(resolve->fd, 1);
	}
}

/* --- Lookups --- */

/* `error` is empty after a success. A failure keeps the last good addresses, even if DNS denies that the name exists:
 * a broken resolver says so too, and the certificate decides who is at an address. */
static void lookup_finish(struct name *name, const char *error)
{
	assert(name->pending);
	name->pending = false;
	snprintf(name->error, sizeof(name->error), "%s", error);
	notify(name, error[0] ? RESOLVE_FAILED : RESOLVE_ANSWERED);
}

static void *run_lookups(void *arg)
{
	lock_table();
	for (struct list *link; (link = list_pop_front(&table.queue));) {
		struct name *name = LIST_ENTRY(link, struct name, queue_link);
		union socket_address addresses[RESOLVE_ADDRESSES_MAX];
		unsigned count;

		unlock_table();
		const int error = look_up(name->host, AI_ADDRCONFIG, addresses, RESOLVE_ADDRESSES_MAX, &count);

		lock_table();
		if (error == 0)
			known_replace(name, addresses, count);
		lookup_finish(name, error == 0 ? "" : gai_strerror(error));
	}
	table.threads--;
	unlock_table();
	return arg;
}

/* Signals belong to the main thread. */
static bool start_thread(void)
{
	pthread_t thread;
	pthread_attr_t attributes;
	sigset_t all, before;
	if (pthread_attr_init(&attributes) != 0)
		return false;
	pthread_attr_setdetachstate(&attributes, PTHREAD_CREATE_DETACHED);
	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	bool started = pthread_create(&thread, &attributes, run_lookups, NULL) == 0;
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	pthread_attr_destroy(&attributes);
	return started;
}

static void lookup_start(struct name *name)
{
	name->pending = true;
	name->started_ns = clock_boot_ns();
	if (table.threads < RESOLVE_THREADS_MAX && start_thread())
		table.threads++;
	if (table.threads > 0)
		list_push_back(&table.queue, &name->queue_link);
	else
		lookup_finish(name, "cannot start a thread");
}

/* --- Requests --- */

static enum status join_lookup(struct resolve *resolve, const char *host)
{
	resolve->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
	if (resolve->fd < 0)
		return STATUS_CANNOT_CONNECT;
	lock_table();
	resolve->name = name_use(host);
	if (resolve->name) {
		list_push_back(&resolve->name->requests, &resolve->link);
		if (!resolve->name->pending)
			lookup_start(resolve->name);
	}
	unlock_table();
	return resolve->name ? STATUS_OK : STATUS_NO_MEMORY;
}

enum status resolve_start(const char *address, struct resolve **out)
{
	char host[HOST_SIZE];
	uint16_t port;

	*out = NULL;
	if (!split(address, host, &port))
		return STATUS_INVALID;
	struct resolve *resolve = malloc(sizeof(*resolve));

	if (!resolve)
		return STATUS_NO_MEMORY;
	*resolve = (struct resolve){ .state = RESOLVE_PENDING, .fd = -1, .port = port };
	list_init(&resolve->link);
	const enum status status = parse_numeric(host, &resolve->numeric) ? STATUS_OK : join_lookup(resolve, host);

	if (status == STATUS_OK)
		*out = resolve;
	else
		resolve_release(resolve);
	return status;
}

int resolve_fd(const struct resolve *resolve)
{
	return resolve->fd;
}

static void read_name(const struct resolve *resolve, struct resolve_answer *answer)
{
	struct name *name = resolve->name;

	answer->state = resolve->state;
	for (unsigned i = 0; i < name->known_count; i++)
		answer->addresses[answer->count++] = with_port(name->known[i].address, resolve->port);
	if (resolve->state == RESOLVE_ANSWERED)
		return;
	answer->faulty = resolve->state == RESOLVE_FAILED || name->error[0] ||
			 clock_boot_ns() - name->started_ns >= RESOLVE_SLOW_MS * MS_NS;
	if (!answer->faulty)
		answer->usable_ns = name->started_ns + RESOLVE_HEAD_START_MS * MS_NS;
	if (name->hint.any.sa_family != AF_UNSPEC && (answer->faulty || answer->count == 0) &&
		!known_find(name, &name->hint))
		answer->addresses[answer->count++] = with_port(name->hint, resolve->port);
	if (resolve->state == RESOLVE_FAILED)
		snprintf(answer->why, sizeof(answer->why), RESOLVE_FAULT "%.80s failed: %s", name->host, name->error);
	else
		snprintf(answer->why, sizeof(answer->why), RESOLVE_FAULT "%.80s got no answer in time", name->host);
}

void resolve_read(struct resolve *resolve, struct resolve_answer *answer)
{
	eventfd_t wakeups;

	*answer = (struct resolve_answer){ .state = RESOLVE_ANSWERED };
	if (!resolve->name) {
		answer->addresses[answer->count++] = with_port(resolve->numeric, resolve->port);
		return;
	}
	eventfd_read(resolve->fd, &wakeups);
	lock_table();
	read_name(resolve, answer);
	unlock_table();
}

void resolve_release(struct resolve *resolve)
{
	if (!resolve)
		return;
	if (resolve->name) {
		lock_table();
		list_remove(&resolve->link);
		unlock_table();
	}
	if (resolve->fd >= 0)
		close(resolve->fd);
	free(resolve);
}

static bool satisfies(const struct resolve_answer *answer, const struct resolve_wait *wait)
{
	return answer->state == RESOLVE_ANSWERED ||
	       (wait->accept_last_good && answer->count > 0 && clock_boot_ns() >= answer->usable_ns);
}

bool resolve_wait(const char *address, const struct resolve_wait *wait, struct resolve_answer *answer)
{
	const uint64_t deadline_ns = clock_boot_ns() + wait->timeout_ms * MS_NS;
	struct resolve *resolve;
	const enum status status = resolve_start(address, &resolve);

	if (status != STATUS_OK) {
		*answer = (struct resolve_answer){ .state = RESOLVE_FAILED };
		snprintf(answer->why, sizeof(answer->why), "%s",
			status == STATUS_INVALID ? "the address must be host:port" : strerror(errno));
		return false;
	}
	resolve_read(resolve, answer);
	while (answer->state == RESOLVE_PENDING && !satisfies(answer, wait) && clock_boot_ns() < deadline_ns &&
		!(wait->is_cancelled && wait->is_cancelled(wait->arg))) {
		poll(&(struct pollfd){ .fd = resolve->fd, .events = POLLIN }, 1, WAIT_SLICE_MS);
		resolve_read(resolve, answer);
	}
	resolve_release(resolve);
	return satisfies(answer, wait);
}

void resolve_demote(const char *address, const union socket_address *failed)
{
	const union socket_address portless = with_port(*failed, 0);
	char host[HOST_SIZE];
	uint16_t port;

	if (!split(address, host, &port))
		return;
	lock_table();
	struct name *name = name_find(host);
	struct known_address *known = name ? known_find(name, &portless) : NULL;

	if (known) {
		known->demoted = ++table.demotions;
		known_sort(name);
	}
	unlock_table();
}

void resolve_hint(const char *address, const char *source)
{
	char host[HOST_SIZE], source_host[HOST_SIZE];
	union socket_address hint;
	uint16_t port;

	if (!split(address, host, &port) || parse_numeric(host, &hint) || !split(source, source_host, &port) ||
		!parse_numeric(source_host, &hint))
		return;
	lock_table();
	struct name *name = name_use(host);

	if (name) {
		name->hint = hint;
		notify(name, RESOLVE_PENDING);
	}
	unlock_table();
}
