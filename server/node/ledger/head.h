/* Signs the end of a node's ledger for its archive. Defined in node_ledger.c. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_COMPLIANCE_LEDGER_HEAD_H
#define DOMICILE_SERVER_NODE_COMPLIANCE_LEDGER_HEAD_H

#include "policy/ledger_record.h"

struct node;

/* With OK the head covers every record so far, including the certificate that the node signs with now.
 * BUSY: records are on their way to the disk. DENIED: the node cannot sign. */
enum status node_ledger_head(struct node *node, struct ledger_head *head) MUST;
bool node_ledger_is_synced(const struct node *node); /* Whether every appended record is durable. */

#endif
