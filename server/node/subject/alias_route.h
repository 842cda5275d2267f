/* Checks requests for the rows of aliases against the map. Pure. See docs/internals/subjects.md. */
#ifndef DOMICILE_SERVER_NODE_SUBJECT_ALIAS_ROUTE_H
#define DOMICILE_SERVER_NODE_SUBJECT_ALIAS_ROUTE_H

#include "policy/subject/alias.h"
#include "wire/message.h"

/* Both return why the request is invalid, or NULL. */

/* For a request whose first key is that of an index row of this binding. */
const char *alias_index_refusal(
	const struct cluster_map *map, const struct map_binding *binding, const struct message_request *ask);
/* For any well-formed transaction. It looks only at text rows. */
const char *alias_rows_refusal(const struct cluster_map *map, const struct message_request *ask);

#endif
