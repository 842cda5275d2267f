/* Serves the admin verbs of wire/rebuild.h. None of them needs meta. The node keeps no state between requests except
 * its fence, so an interrupted recovery is simply run again. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_RECOVERY_REBUILD_VERBS_H
#define DOMICILE_SERVER_NODE_RECOVERY_REBUILD_VERBS_H

#include "server/node/node.h"

bool rebuild_verb_known(struct bytes verb);
void rebuild_verb_requested(
	struct node *node, uint64_t connection, const struct peer_identity *who, const struct message *message);

#endif
