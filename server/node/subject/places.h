/* The residency checks that requests under a subject binding need besides read_from and write_from. See rules SO1 and
 * SO3 in docs/internals/subjects.md. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_SUBJECT_PLACES_H
#define DOMICILE_SERVER_NODE_SUBJECT_PLACES_H

#include "server/node/core.h"

struct subject_route;

/* For a move or an erasure whose sender may write to `home`. If not, `why` has the reason. */
bool subject_job_is_allowed(struct node *node, const struct policy *home, const struct peer_identity *who,
	const struct message_request *ask, char *why, size_t why_size) MUST;

/* Whether this reads the marker in an owned home from a place that may write there. A refused write would return the
 * marker as well, so this needs no read access. */
bool subject_marker_read_by_writer(struct node *node, const struct policy *home, const struct peer_identity *who,
	const struct message_request *ask, const struct subject_route *route);

#endif
