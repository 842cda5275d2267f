/* Serves subject exports. An export's snapshot is an engine iterator that the replica keeps between pages. Every page
 * passes the checks of a strong scan first. Runs on the event loop. See docs/internals/requests.md. */
#ifndef DOMICILE_SERVER_NODE_SCAN_EXPORT_H
#define DOMICILE_SERVER_NODE_SCAN_EXPORT_H

#include "policy/map/subject.h"
#include "server/node/core.h"

/* The longest beginning of `key` that all keys of its subject share. */
struct bytes export_prefix(const struct subject *subject, struct bytes key);
/* Like a request handler's `read`. */
bool export_read(struct node *node, struct hosted *hosted, struct pending *pending, uint64_t token);
void exports_expire(struct node *node);
void exports_end(struct node *node, struct hosted *hosted); /* Before its engine closes. */

#endif
