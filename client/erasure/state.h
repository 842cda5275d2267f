/* The state of a subject's erasure, as the nodes that its receipt would list report it. Works from any thread and in
 * the embedded client. Not exported from the shared library. */
#ifndef DOMICILE_CLIENT_ERASURE_STATE_H
#define DOMICILE_CLIENT_ERASURE_STATE_H

#include "client/domicile.h"

/* Changes nothing. Call it for a subject that has no home, or whose home is erasing it. It ends with DOM_OK and an
 * encoded struct erase_state as its value, in which a node that did not answer is a wait of every stage. */
DOM_MUST dom_call *client_erasure_state(dom_client *client, dom_bytes subject);
/* The same, but at level 5 the nodes also list the backup targets, which takes longer. */
DOM_MUST dom_call *client_erasure_state_with_targets(dom_client *client, dom_bytes subject);

#endif
