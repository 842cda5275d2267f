/* The seeds are the addresses that the caller gave. They lead to the cluster map, which has all other addresses. */
#ifndef DOMICILE_CLIENT_SEEDS_H
#define DOMICILE_CLIENT_SEEDS_H

#include "client/client_internal.h"

#define SEEDS_FORMAT "a comma-separated list of 1 to 64 host:port addresses"

bool seeds_parse(struct dom_client *client, const char *list) MUST; /* A malformed address fails only when dialled. */
bool seeds_well_formed(const char *list);
/* For DOM_CONNECT_WAIT: starts another round over the seeds when one is due. */
void seeds_retry(struct dom_client *client);
/* The node that answered for this seed has no map. If the seed's name may stand for other nodes too, dials them. */
void seeds_dial_other_addresses(struct dom_client *client, const char *seed);
/* Once a second. If a node was unreachable, looks for a newer map: at a connected node, or else at the seeds. */
void seeds_tend(struct dom_client *client);

#endif
