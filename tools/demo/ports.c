/* Chooses the ports of a local cluster. A resumed node gets the ports in its previous configuration file, so that its
 * peers find it and applications keep their settings. */
#include <arpa/inet.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/random.h"
#include "base/units.h"
#include "config/server.h"
#include "tools/demo/demo.h"

#define LOOPBACK "127.0.0.1:"

/* The range is below the ports that the kernel assigns to outgoing connections. */
enum { PORT_FIRST = 10240, PORT_LAST = 32000, ATTEMPTS_MAX = 200 };

/* Binds the port, without listening, until domctl exits. A node can still listen on it through SO_REUSEADDR, but
 * another demo looking for a new port finds it taken. `reuse` tolerates the TIME_WAIT sockets of an earlier run.
 * Returns 0 or an errno value. */
static int reserve_port(uint16_t port, bool reuse)
{
	const struct sockaddr_in address = {
		.sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)
	};
	const int before = reuse, after = 1;
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	if (fd < 0)
		return errno;
	if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &before, sizeof(before)) == 0 &&
		bind(fd, (const struct sockaddr *)&address, sizeof(address)) == 0 &&
		setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &after, sizeof(after)) == 0)
		return 0;
	int error = errno;
	close(fd);
	return error;
}

static bool parse_port(const char *address, uint16_t *port)
{
	const char *colon = address == NULL ? NULL : strrchr(address, ':');
	uint64_t number;

	if (colon == NULL || colon == address || !parse_u64(colon + 1, &number) || number > UINT16_MAX)
		return false;
	*port = (uint16_t)number;
	return true;
}

/* Reserves the port of the `previous` address or, unless peers depend on that one, any free port. */
static int choose_port(const struct demo *demo, const char *previous, bool used_by_peers, uint16_t *port)
{
	if (parse_port(previous, port)) {
		if (reserve_port(*port, true) == 0)
			return EXIT_OK;
		if (used_by_peers)
			return fail(demo->invocation, "DOM-D001", "a port of this cluster is in use",
				"stop the process that listens on it", "the nodes reach each other at %s", previous);
		fprintf(stderr, "domctl: %s is now in use; choosing another port\n", previous);
	}
	for (unsigned i = 0; i < ATTEMPTS_MAX && random_bytes(port, sizeof(*port)) == STATUS_OK; i++) {
		*port = (uint16_t)(PORT_FIRST + *port % (PORT_LAST - PORT_FIRST));
		if (reserve_port(*port, false) == 0)
			return EXIT_OK;
	}
	return fail(demo->invocation, "DOM-D001", "no free port on 127.0.0.1", NULL, NULL);
}

/* Uses the host of `requested`. Its port applies only to the first node, and only if it is not 0. */
static int choose_address(
	const struct demo *demo, const char *requested, const char *previous, bool first, char out[ADDRESS_TEXT_MAX])
{
	uint16_t port = 0;
	int code = EXIT_OK;

	if (!first || !parse_port(requested, &port) || port == 0)
		code = choose_port(demo, previous, false, &port);
	snprintf(out, ADDRESS_TEXT_MAX, "%.*s:%u", (int)(strrchr(requested, ':') - requested), requested, port);
	return code;
}

int demo_check_address(const struct demo *demo, const char *flag)
{
	const char *address = flag_text(demo->invocation, flag);
	uint16_t port;

	if (address == NULL)
		return EXIT_OK;
	if (!parse_port(address, &port) || strlen(address) >= ADDRESS_TEXT_MAX - 8 ||
		strpbrk(address, "\"\\/ \n") != NULL)
		return fail(demo->invocation, "DOM-U003", "invalid address", "use HOST:PORT, such as 127.0.0.1:7479",
			"--%s %s", flag, address);
	return EXIT_OK;
}

/* The node itself reports a failure to listen on any other host. */
static int reserve_requested(const struct demo *demo, const char *flag)
{
	const char *address = flag_text(demo->invocation, flag);
	uint16_t port;

	if (!parse_port(address, &port) || port == 0 || strncmp(address, LOOPBACK, strlen(LOOPBACK)) != 0)
		return EXIT_OK;
	int error = reserve_port(port, true);
	if (error != 0)
		return fail(demo->invocation, "DOM-D001", "cannot listen on the address",
			"choose another port, or 0 for any free port", "--%s %s: %s", flag, address, strerror(error));
	return EXIT_OK;
}

static int choose_proxy_ports(const struct demo *demo, struct demo_node *node, const struct address_list *previous)
{
	int code = EXIT_OK;

	for (uint32_t i = 0; i < demo->topology.region_count && code == EXIT_OK; i++) {
		const struct place *from = &demo->topology.regions[i].site.place;

		/* A node with only a default address was last configured to run without the proxy. */
		code = choose_port(
			demo, previous->count > 1 ? address_for(previous, from) : NULL, true, &node->from_port[i]);
	}
	return code;
}

static int choose_node_ports(struct demo *demo, uint32_t index)
{
	static struct server_config previous;
	static struct config_errors errors;
	struct demo_node *node = &demo->nodes[index];
	const char *http = index == 0 ? flag_text(demo->invocation, "http") : NULL;
	char path[PKI_PATH_MAX];
	/* The last run may have failed because of its --redis address; that must not hide the other ports. */
	char *const overrides[] = { "--redis.listen=off", "--http.listen=off", NULL }, *const none[] = { NULL };

	snprintf(path, sizeof(path), "%s/domiciled.yaml", node->dir);
	config_errors_init(&errors);
	if (!config_server_load(path, none, NULL, &previous, &errors) &&
		!config_server_load(path, overrides, NULL, &previous, &errors))
		memset(&previous, 0, sizeof(previous));
	int code = choose_port(demo, previous.listen, demo->node_count > 1, &node->port);
	if (code == EXIT_OK)
		code = choose_address(
			demo, http != NULL ? http : LOOPBACK "0", previous.http_listen, index == 0, node->http);
	if (code == EXIT_OK && demo->options.redis != NULL && index % demo->nodes_per_region == 0)
		code = choose_address(
			demo, demo->options.redis, previous.redis_listen, index == 0, demo->redis[node->region]);
	if (code == EXIT_OK && demo->proxied && demo->keep)
		code = choose_proxy_ports(demo, node, &previous.advertise);
	return code;
}

int demo_choose_ports(struct demo *demo)
{
	int code = reserve_requested(demo, "http");

	if (code == EXIT_OK)
		code = reserve_requested(demo, "redis");
	for (uint32_t i = 0; i < demo->node_count && code == EXIT_OK; i++)
		code = choose_node_ports(demo, i);
	return code;
}
