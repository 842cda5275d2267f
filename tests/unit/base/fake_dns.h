/* Replaces getaddrinfo() for a whole test program, so that no lookup leaves the process. One name has addresses at a
 * time, and the lookups of all others fail. Numeric hosts go to the C library. Include it in one file only. */
#ifndef DOMICILE_TESTS_UNIT_BASE_FAKE_DNS_H
#define DOMICILE_TESTS_UNIT_BASE_FAKE_DNS_H

#include <dlfcn.h>
#include <netdb.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static struct {
	pthread_mutex_t lock; /* Guards `name` and `addresses`. */
	char name[64], addresses[256];
	atomic_bool held;
	atomic_uint lookups, running;
} fake_dns = { .lock = PTHREAD_MUTEX_INITIALIZER };

/* `addresses` is separated by spaces. If it is empty, lookups fail. */
static inline void fake_dns_set(const char *name, const char *addresses)
{
	pthread_mutex_lock(&fake_dns.lock);
	snprintf(fake_dns.name, sizeof(fake_dns.name), "%s", name);
	snprintf(fake_dns.addresses, sizeof(fake_dns.addresses), "%s", addresses);
	pthread_mutex_unlock(&fake_dns.lock);
}

static inline void fake_dns_await_running(unsigned count)
{
	while (fake_dns.running != count)
		usleep(200);
}

/* While held, lookups hang. They answer with what is set when they are released. */
static inline void fake_dns_hold(bool held)
{
	fake_dns.held = held;
	if (!held)
		fake_dns_await_running(0);
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *req, struct addrinfo **pai)
{
	int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
	const struct addrinfo numeric = { .ai_flags = AI_NUMERICHOST, .ai_socktype = SOCK_STREAM };
	char addresses[sizeof(fake_dns.addresses)] = "", *rest = NULL;
	struct addrinfo **last = pai;

	*(void **)&real = dlsym(RTLD_NEXT, "getaddrinfo");
	if (req && (req->ai_flags & AI_NUMERICHOST))
		return real(name, service, req, pai);
	fake_dns.lookups++;
	fake_dns.running++;
	while (fake_dns.held)
		usleep(1000);
	pthread_mutex_lock(&fake_dns.lock);
	if (strcmp(name, fake_dns.name) == 0)
		memcpy(addresses, fake_dns.addresses, sizeof(addresses));
	pthread_mutex_unlock(&fake_dns.lock);
	fake_dns.running--;
	*pai = NULL;
	for (char *host = strtok_r(addresses, " ", &rest); host; host = strtok_r(NULL, " ", &rest))
		if (real(host, service, &numeric, last) == 0)
			last = &(*last)->ai_next;
	return *pai ? 0 : EAI_AGAIN;
}

#endif
