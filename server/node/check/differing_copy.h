/* What follows when the copy check finds that this node's copy of a shard differs from the others. Event loop only. */
#ifndef DOMICILE_SERVER_NODE_CHECK_DIFFERING_COPY_H
#define DOMICILE_SERVER_NODE_CHECK_DIFFERING_COPY_H

#include <stdint.h>

struct hosted;
struct node;

/* Records a DAMAGE_MISMATCH that names the suspect backups. `clean_us` is the cluster time of the last check that the
 * copy passed, or 0. */
void differing_copy_found(struct node *node, struct hosted *hosted, uint64_t clean_us);

#endif
