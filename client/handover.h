/* Moves a client's connections to renewed credentials without failing a call.
 *
 * Beside each open connection, a standby is dialled with the new certificate. It takes over once the node has accepted
 * it. The old one is then retired: it gets no new requests, and closes when no call waits for it. So a certificate that
 * the nodes refuse does not cost a working connection. Runs on the loop. */
#ifndef DOMICILE_CLIENT_HANDOVER_H
#define DOMICILE_CLIENT_HANDOVER_H

#include "client/client_internal.h"

void handover_start(struct dom_client *client);	   /* `client->tls` was replaced. */
void handover_complete(struct endpoint *endpoint); /* Makes it the active endpoint of its node. */
/* Dials refused standbys again, and frees endpoints that are done. The caller must hold no pointer to an endpoint. */
void handover_tend(struct dom_client *client);

#endif
