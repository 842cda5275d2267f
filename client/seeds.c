/* See seeds.h. */
#include "client/seeds.h"

#include "base/resolve.h"
#include "base/time_units.h"

enum { ROUND_PAUSE_MS = 250, SEEDS_PER_TICK = 4 };

/* Takes the first address from the list, which becomes NULL after the last. False: it is empty or too long. */
static bool next_address(const char **list, char address[ADDRESS_SIZE_MAX])
{
	const char *text = *list + strspn(*list, " ");
	size_t size = strcspn(text, ",");

	*list = text[size] == ',' ? text + size + 1 : NULL;
	while (size > 0 && text[size - 1] == ' ')
		size--;
	if (size == 0 || size >= ADDRESS_SIZE_MAX)
		return false;
	memcpy(address, text, size);
	address[size] = '\0';
	return true;
}

bool seeds_parse(struct dom_client *client, const char *list)
{
	while (list)
		if (client->bootstrap_count == BOOTSTRAPS_MAX ||
			!next_address(&list, client->bootstraps[client->bootstrap_count++]))
			return false;
	return client->bootstrap_count > 0;
}

bool seeds_well_formed(const char *list)
{
	char address[ADDRESS_SIZE_MAX];

	for (unsigned count = 0; list; count++)
		if (count == BOOTSTRAPS_MAX || !next_address(&list, address) || !resolve_well_formed(address))
			return false;
	return true;
}

void seeds_retry(struct dom_client *client)
{
	const uint64_t now_ns = client_now();

	if (client->bootstrap_next < client->bootstrap_count || now_ns < client->seeds_due_ns)
		return;
	client->bootstrap_next = 0;
	client->seeds_due_ns = now_ns + ROUND_PAUSE_MS * MS_NS;
	LIST_EACH_SAFE(link, &client->endpoints)
	{
		struct endpoint *endpoint = LIST_ENTRY(link, struct endpoint, link);

		if (endpoint->unmapped)
			endpoint_ping(endpoint); /* The reply shows whether it has a map by now. */
	}
}

static unsigned count_in_family(const struct resolve_answer *answer, sa_family_t family)
{
	unsigned count = 0;

	for (unsigned i = 0; i < answer->count; i++)
		count += answer->addresses[i].any.sa_family == family;
	return count;
}

void seeds_dial_other_addresses(struct dom_client *client, const char *seed)
{
	char address[SOCKET_ADDRESS_TEXT_SIZE];
	struct resolve_answer answer;
	struct resolve *resolve;

	if (resolve_start(seed, &resolve) != STATUS_OK)
		return;
	resolve_read(resolve, &answer);
	resolve_release(resolve);
	/* One address of each family is one machine. */
	if (count_in_family(&answer, AF_INET) < 2 && count_in_family(&answer, AF_INET6) < 2)
		return;
	for (unsigned i = 0; i < answer.count; i++) {
		socket_address_format(&answer.addresses[i], address);
		(void)endpoint_of_address(client, address);
	}
}

void seeds_tend(struct dom_client *client)
{
	if (!client->node_unreachable || client->bootstrap_count == 0)
		return;
	client->node_unreachable = false;
	endpoints_map_changed(client); /* A seed that is still connected may be the missing node. */
	struct endpoint *connected = endpoint_any(client, NULL);

	if (connected && connected->node != 0) {
		endpoint_ping(connected); /* Every reply has the epoch of the node's map. */
		return;
	}
	for (uint32_t i = 0; i < SEEDS_PER_TICK && i < client->bootstrap_count && !client->closing; i++) {
		const char *address = client->bootstraps[client->bootstrap_next++ % client->bootstrap_count];
		struct endpoint *seed = endpoint_of_address(client, address);

		if (seed)
			endpoint_ping(seed);
	}
}
