/* Checks a request for keys under a subject binding against the map, and says what kind of row it addresses. Pure. */
#ifndef DOMICILE_SERVER_NODE_SUBJECT_ROUTE_H
#define DOMICILE_SERVER_NODE_SUBJECT_ROUTE_H

#include "policy/map/subject.h"
#include "wire/message.h"

enum route_kind {
	ROUTE_PLAIN,   /* No marker applies: keys outside subject bindings, or a GET of a marker or job. */
	ROUTE_ENTRIES, /* Directory entries. */
	ROUTE_SUBJECT, /* The keys of one subject, or a job for it. */
	ROUTE_ALIAS,   /* One row of the alias index. */
};

struct subject_route {
	enum route_kind kind;
	struct subject subject; /* ROUTE_SUBJECT; with ROUTE_ALIAS, the binding and the token. */
	const char *invalid;	/* Why this map refuses the request at every shard, or NULL. */
};

extern const char subject_entry_replaced[]; /* The reason for refusing such a write. */

/* Whether the request is valid under a subject binding and belongs to this shard. Its sizes are already checked. */
bool subject_route_of(const struct cluster_map *map, const struct map_shard *shard, const struct message_request *ask,
	struct subject_route *route);

#endif
