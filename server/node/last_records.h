/* Lets a decommissioned node archive the end of its ledger and access logs before it stops. Defined in
 * backup/log_archiver.c. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_LAST_RECORDS_H
#define DOMICILE_SERVER_NODE_LAST_RECORDS_H

#include "server/node/node.h"

/* Call it until it returns true: they are archived, or the targets have had 10 s to take them. */
bool node_archive_last_records(struct node *node) MUST;

#endif
