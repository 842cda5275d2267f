/* Watches the process's resources: keeps every port's connection limit in line with the file descriptor limit, and
 * reports rejected connections, dropped log lines and a lack of BBR as node conditions and metrics. Event loop only. */
#ifndef DOMICILE_SERVER_DAEMON_RESOURCES_H
#define DOMICILE_SERVER_DAEMON_RESOURCES_H

#include "server/daemon/server.h"

struct metrics;
struct resources;

/* Fails if the file descriptor limit is too low to open the replicas in the data directory. Call it before they open.
 * It lets them keep only few table files open until the first update. */
bool resources_check_limit(const char *data, struct server_failure *failure) MUST;
/* Call once the node and its ports are open. Returns NULL if out of memory. */
struct resources *resources_new(struct server *server);
/* Derives and applies the limits now. This also happens once a second. */
void resources_update(struct resources *resources);
/* As of the last update. Returns 0 for NULL, that is, while the node starts. */
uint64_t resources_replicas_max(const struct resources *resources);
void resources_metrics(const struct resources *resources, struct metrics *metrics);
void resources_free(struct resources *resources); /* Accepts NULL. */

#endif
