/* Access checks for the second half of an erasure, in which a node rewrites its files and excludes the erased keys from
 * backups. The deletions before it are checked like any others. Pure. */
#ifndef DOMICILE_SERVER_NODE_ACCESS_ERASE_RIGHTS_H
#define DOMICILE_SERVER_NODE_ACCESS_ERASE_RIGHTS_H

#include "policy/access/evaluate.h"
#include "policy/erasure/request.h"

/* `name` is the erased key or prefix. It is empty on nodes that may not learn it. */
bool erase_rights_admit(const struct access_caller *caller, struct bytes name);
/* Whether the caller has shown that it may write what the request would exclude from this policy's backups. */
bool erase_rights_cover(const struct cluster_map *map, const struct access_caller *caller,
	const struct erase_request *request, struct bytes name, uint64_t policy);

#endif
