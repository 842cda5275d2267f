/* The secret under which nodes store alias index rows. The first node that needs it proposes one. Runs on the event
 * loop. */
#ifndef DOMICILE_SERVER_NODE_DIRECTORY_ALIAS_SECRET_H
#define DOMICILE_SERVER_NODE_DIRECTORY_ALIAS_SECRET_H

#include "base/status.h"

struct node;

/* Whether the active map has the secret. If not, meta is asked to add one, and the caller tries again later. */
bool alias_secret_ready(struct node *node) MUST;

#endif
