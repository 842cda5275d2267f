/* An LD_PRELOAD shim that gives a process on loopback the network of a machine of its own, without privileges.
 *
 * A name in the domain `test` never reaches the machine's name servers. With REROUTE_NAME_SERVER, the C library's
 * resolver asks that address at REROUTE_NAME_PORT, with its default timeouts. Without it, 127-0-0-2.test is 127.0.0.2.
 *
 * A connection to the port REROUTE_PORT comes from the address REROUTE_SOURCE. With REROUTE_PROXY_PORT it goes to that
 * port of the same host instead, as under a service mesh. */
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dlfcn.h>
#include <fnmatch.h>
#include <netdb.h>
#include <nss.h>
#include <resolv.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static int (*next_getaddrinfo)(const char *, const char *, const struct addrinfo *, struct addrinfo **);
static int (*next_connect)(int, __CONST_SOCKADDR_ARG, socklen_t);

__attribute__((constructor)) static void set_up(void)
{
	*(void **)&next_getaddrinfo = dlsym(RTLD_NEXT, "getaddrinfo");
	*(void **)&next_connect = dlsym(RTLD_NEXT, "connect");
	/* Otherwise nscd or systemd-resolved could answer in place of the resolver. */
	if (getenv("REROUTE_NAME_SERVER") != NULL && __nss_configure_lookup("hosts", "files dns") != 0)
		abort();
}

/* In network byte order; 0 if the variable is not set. */
static in_port_t port_from(const char *variable)
{
	const char *text = getenv(variable);

	return text != NULL ? htons((uint16_t)strtoul(text, NULL, 10)) : 0;
}

static struct sockaddr_in address_from(const char *variable, in_port_t port)
{
	const char *text = getenv(variable);
	struct sockaddr_in address = { .sin_family = AF_INET, .sin_port = port };

	if (text == NULL || inet_pton(AF_INET, text, &address.sin_addr) != 1)
		abort();
	return address;
}

/* The resolver's settings belong to the calling thread. */
static void use_name_server(void)
{
	if (res_init() != 0)
		abort();
	_res.nsaddr_list[0] = address_from("REROUTE_NAME_SERVER", port_from("REROUTE_NAME_PORT"));
	_res.nscount = 1;
	_res.retrans = RES_TIMEOUT;
	_res.retry = RES_DFLRETRY;
	_res.options = RES_INIT | RES_RECURSE;
}

int getaddrinfo(const char *name, const char *service, const struct addrinfo *req, struct addrinfo **pai)
{
	char numeric[INET_ADDRSTRLEN];

	if (name == NULL || fnmatch("*.test", name, 0) != 0)
		return next_getaddrinfo(name, service, req, pai);
	if (getenv("REROUTE_NAME_SERVER") != NULL) {
		use_name_server();
		return next_getaddrinfo(name, service, req, pai);
	}
	snprintf(numeric, sizeof(numeric), "%.*s", (int)strcspn(name, "."), name);
	for (char *dash = strchr(numeric, '-'); dash != NULL; dash = strchr(dash, '-'))
		*dash = '.';
	return inet_addr(numeric) == INADDR_NONE ? EAI_NONAME : next_getaddrinfo(numeric, service, req, pai);
}

int connect(int fd, __CONST_SOCKADDR_ARG addr, socklen_t len)
{
	const in_port_t port = port_from("REROUTE_PORT"), proxy_port = port_from("REROUTE_PROXY_PORT");

	if (port == 0 || addr.__sockaddr__->sa_family != AF_INET || addr.__sockaddr_in__->sin_port != port)
		return next_connect(fd, addr, len);

	const struct sockaddr_in source = address_from("REROUTE_SOURCE", 0);
	struct sockaddr_in destination = *addr.__sockaddr_in__;

	if (bind(fd, (const struct sockaddr *)&source, sizeof(source)) != 0)
		return -1;
	if (proxy_port != 0)
		destination.sin_port = proxy_port;
	return next_connect(fd, (const struct sockaddr *)&destination, sizeof(destination));
}
