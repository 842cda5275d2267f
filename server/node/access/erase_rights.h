/* Access checks for the second half of an erasure, in which a node rewrites its files and excludes the erased keys from
 * backups. The deletions before it are checked like any others. Pure. */
#ifndef DOMICILE_SERVER_NODE_ACCESS_ERASE_RIGHTS_H
#define DOMICILE_SERVER_NODE_ACCESS_ERASE_RIGHTS_H

#include "policy/access/evaluate.h"
#include "policy/erasure/request.h"

/* The right that the caller lacks for the request, or 0. `name` is the erased key or prefix. It is empty on nodes that
 * may not learn it. */
uint8_t erase_rights_missing(
	const struct access_caller *caller, const struct erase_request *request, struct bytes name);
/* Whether the caller has shown that it may write what the request would exclude from this policy's backups. */
bool erase_rights_cover(const struct cluster_map *map, const struct access_caller *caller,
	const struct erase_request *request, struct bytes name, uint64_t policy);

#endif
