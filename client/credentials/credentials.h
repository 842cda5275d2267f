/* A client's TLS identity: loaded from files or text, and replaced when it is renewed. Its cluster and place never
 * change, because routing and residency checks depend on them. A client embedded in a node uses the node's identity,
 * and its `credentials` are NULL. */
#ifndef DOMICILE_CLIENT_CREDENTIALS_H
#define DOMICILE_CLIENT_CREDENTIALS_H

#include "client/client_internal.h"

/* Sets the identity and the seeds. Runs on the connecting thread, before the loop starts. On failure, `client->why` has
 * the reason. */
enum status credentials_open(struct dom_client *client, const dom_connect_options *options) MUST;
void credentials_close(struct dom_client *client); /* Wipes the text of the key. May be repeated. */
/* On the loop: reloads files that have changed, and warns of expiry. */
void credentials_tend(struct dom_client *client);

#define CREDENTIALS_EXPIRED "this client's certificate has expired; renew it"
/* From this time on, in seconds since 1970, no request may be sent with the current certificate. 0: no limit. */
int64_t credentials_cutoff_s(const struct dom_client *client);
bool credentials_past(int64_t cutoff_s);

#endif
