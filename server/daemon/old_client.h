/* Serves clients that are older than the cluster's feature level. A client stores nothing and replicates nothing, so a
 * node can talk to it at any level that both support. Nodes get no such translation. Runs on the event loop. */
#ifndef DOMICILE_SERVER_OLD_CLIENT_H
#define DOMICILE_SERVER_OLD_CLIENT_H

#include "policy/map/map.h"
#include "wire/connection.h"
#include "wire/message.h"

/* The level at which to serve the sender of a HELLO on the client protocol. 0 if there is no translation: the sender is
 * up to date, or is a node that wants to join. */
uint8_t old_client_level(const struct message_hello *hello);

/* Why a client of `level` cannot use this map, or NULL if it can. Level 0 means a current client. */
const char *old_client_refusal(const struct cluster_map *map, uint8_t level);

enum { OLD_CLIENT_REASON_MAX = 160 };
/* Why a client of `level` may not send this admin request, or NULL if it may. A client that cannot see a protected
 * field, such as `encrypted`, must not remove it, or approve its removal, unawares. The text may be in `reason`. */
const char *old_client_change_refusal(const struct cluster_map *map, uint8_t level, const struct message *message,
	char reason[OLD_CLIENT_REASON_MAX]);

/* Returns the request to serve: `message`, or a copy in `copy`. A delta cannot be re-encoded, so a client that is older
 * than the map gets all of it. A client that cannot see `follow: auto` leaves it as it is. The caller sets *memory to
 * NULL, and frees it once the request is served. */
const struct message *old_client_request(const struct cluster_map *map, uint8_t level, const struct message *message,
	struct message *copy, void **memory);

/* Like connection_send(), but a map above `level` is first re-encoded at that level. Level 0 changes nothing. */
enum status old_client_send(struct connection *connection, uint8_t level, const struct message *message) MUST;

#endif
