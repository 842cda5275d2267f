/* Looks through a replica's feed rows for names that its keys no longer have, and at the leader removes their pending
 * changes. One scan serves many names. Runs on the event loop; rows are read on the block pool. See
 * docs/internals/feeds.md. */
#ifndef DOMICILE_SERVER_NODE_COMPLIANCE_ERASE_SCRUB_H
#define DOMICILE_SERVER_NODE_COMPLIANCE_ERASE_SCRUB_H

#include "server/node/erasure/lookup.h"

struct erase_scrub;
struct hosted;
struct node;

/* Call it before the names are looked up: only rows that exist by now are removed. The lookups must outlive the scrub.
 * NULL: no memory. */
struct erase_scrub *erase_scrub_new(
	struct node *node, struct hosted *hosted, struct erase_lookup *const *lookups, size_t count) MUST;
/* Call it once the lookups have their results, until it returns something other than BUSY. It then has set `queued` and
 * `kept` in those that found nothing. The engine must be readable. */
enum status erase_scrub_run(struct erase_scrub *scrub) MUST;
void erase_scrub_free(struct erase_scrub *scrub); /* Accepts NULL. Its job must not be running. */

#endif
