/* The machine that a node runs on. Nodes report it from FEATURE_HOSTS on. It is not attested, so it only chooses among
 * placements that a policy allows. Pure. */
#ifndef DOMICILE_POLICY_HOST_H
#define DOMICILE_POLICY_HOST_H

#include "policy/map/map.h"

#define HOST_CHARACTERS "abcdefghijklmnopqrstuvwxyz0123456789.-_"

/* Stores `name` in lower case. A name that is too long, or has other characters than HOST_CHARACTERS, is shortened and
 * ends in a hash of the whole, so that different names stay different. */
void host_from_name(const char *name, char host[HOST_TEXT_MAX]);
bool host_is_valid(const char *host);				    /* False for "". */
void host_codec(struct codec codec, char host[HOST_TEXT_MAX]);	    /* The host must not be "". */
void host_tail_codec(struct codec codec, char host[HOST_TEXT_MAX]); /* The last field of a record, left out if "". */

/* Equal for the nodes of one host. Names are compared within a region, since each region names its own machines.
 * 0 if the node has reported no host; it then counts as alone on its machine. */
uint64_t host_id(const struct map_node *node);
bool host_any_shared(const struct cluster_map *map); /* Whether some host has several nodes. */

static inline bool host_shared(uint64_t first_id, uint64_t second_id)
{
	return first_id != 0 && first_id == second_id;
}

#endif
