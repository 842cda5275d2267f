/* Refuses the requests for an unfilled policy (UF1 of policy/map/unfilled.h). The checks are rows of the lists in
 * server/node/gateway/stages.h, and also run on reactors. */
#ifndef DOMICILE_SERVER_NODE_RESTORE_UNFILLED_H
#define DOMICILE_SERVER_NODE_RESTORE_UNFILLED_H

#include "policy/map/map.h"

enum { UNFILLED_TEXT_MAX = 256 };

/* For a read that has not found `key` in `policy`. If the key is a row that locates a subject which may be in an
 * awaited home, returns a text in `out` that says so, and otherwise nothing. See old_client_send(). */
struct bytes unfilled_explain_miss(
	const struct cluster_map *map, uint64_t policy, struct bytes key, char out[UNFILLED_TEXT_MAX]);

#endif
