/* Turns host:port into socket addresses, and remembers the last good addresses of each name for the whole process.
 *
 * A numeric host is answered at once. A name is looked up by getaddrinfo(3) on another thread, because that call blocks
 * and nothing else honours the machine's configuration (nsswitch, hosts, search domains). Everyone who asks for a name
 * meanwhile shares that lookup, and its answer is remembered even if nobody waits for it any more.
 *
 * Any thread may call these functions, but one `struct resolve` belongs to one thread. */
#ifndef DOMICILE_BASE_RESOLVE_H
#define DOMICILE_BASE_RESOLVE_H

#include <netinet/in.h>
#include <sys/socket.h>

#include "base/status.h"

#define RESOLVE_FAULT "DNS lookup of " /* Part of every reason that blames DNS. */

enum {
	RESOLVE_ADDRESSES_MAX = 32, /* Of one name; further ones are ignored. */
	RESOLVE_THREADS_MAX = 64,   /* Further lookups wait in a queue. */
	RESOLVE_NAMES_MAX = 4096,   /* Above this, the least recently used idle name is forgotten. */
	RESOLVE_SLOW_MS = 1000,	    /* A lookup that takes longer counts as a fault of DNS. */
	/* A healthy resolver answers within this time. Waiting for it means that an outdated address is never tried. */
	RESOLVE_HEAD_START_MS = 50,
	RESOLVE_WHY_SIZE = 160,
	SOCKET_ADDRESS_TEXT_SIZE = 72,
};

struct resolve;

union socket_address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};
socklen_t socket_address_size(const union socket_address *address);
bool socket_address_equal(const union socket_address *a, const union socket_address *b);
void socket_address_format(const union socket_address *address, char text[SOCKET_ADDRESS_TEXT_SIZE]); /* host:port */

enum resolve_state { RESOLVE_PENDING, RESOLVE_ANSWERED, RESOLVE_FAILED };

struct resolve_answer {
	enum resolve_state state;
	uint64_t usable_ns; /* Try no address before this time, by clock_boot_ns(). See RESOLVE_HEAD_START_MS. */
	bool faulty;	    /* Not answered, and this lookup failed or is slow, or the previous one failed. */
	/* In the order to try. Unless `state` is ANSWERED, these are the last good addresses and then the hint. */
	union socket_address addresses[RESOLVE_ADDRESSES_MAX + 1];
	unsigned count;
	char why[RESOLVE_WHY_SIZE]; /* What to report if there is no answer. Empty if `state` is ANSWERED. */
};

/* INVALID: not host:port or [v6]:port. NO_MEMORY. CANNOT_CONNECT: out of descriptors. */
enum status resolve_start(const char *address, struct resolve **resolve) MUST;
bool resolve_well_formed(const char *address); /* resolve_start() would not answer INVALID. */
/* Borrowed. Readable when resolve_read() has news. -1 for a numeric host. */
int resolve_fd(const struct resolve *resolve);
void resolve_read(struct resolve *resolve, struct resolve_answer *answer); /* What is known now. Never waits. */
void resolve_release(struct resolve *resolve);				   /* At any time. NULL is fine. */

struct resolve_wait {
	uint32_t timeout_ms;
	bool accept_last_good;
	bool (*is_cancelled)(void *arg); /* May be NULL. */
	void *arg;
};
/* Blocks until there are addresses to try. False: there are none, and answer->why says why. */
bool resolve_wait(const char *address, const struct resolve_wait *wait, struct resolve_answer *answer) MUST;

/* Puts one address of the name in `address` behind its others, also in later answers. */
void resolve_demote(const char *address, const union socket_address *failed);
/* Records that the host named in `address` was seen at `source`, a numeric host:port whose port is ignored. It is the
 * last resort while DNS gives no answer. */
void resolve_hint(const char *address, const char *source);

#endif
