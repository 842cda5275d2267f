/* Before an erasure on demand rewrites the journal, has the node's replicas flush and trim their logs, so that few
 * entries are left to copy. Runs on the event loop. */
#ifndef DOMICILE_SERVER_NODE_COMPLIANCE_ERASE_JOURNAL_H
#define DOMICILE_SERVER_NODE_COMPLIANCE_ERASE_JOURNAL_H

#include <stdbool.h>

struct node;

/* True: rewrite the journal now. False: flushes are running, so call it again. If `urgent`, it waits for none. */
bool erase_journal_prepare(struct node *node, bool urgent);

#endif
